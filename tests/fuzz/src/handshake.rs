//! A TLS handshake in memory: two ends and the connection between them.

use std::ops::DerefMut;

use rustls::{ClientConnection, ConnectionCommon, ServerConnection, SideData};

/// A normal handshake needs three turns.
const TURNS_MAX: usize = 6;

/// The two ends after a handshake. An end is `None` unless it has completed the handshake without an error.
pub struct ConnectedEnds {
    pub server: Option<ServerConnection>,
    pub caller: Option<ClientConnection>,
}

/// Runs a handshake in which both ends send in turn, the caller first. `carry` receives the bytes sent in
/// each turn and returns those that arrive.
pub fn run_handshake(
    server: ServerConnection,
    caller: ClientConnection,
    mut carry: impl FnMut(usize, Vec<u8>) -> Vec<u8>,
) -> ConnectedEnds {
    let mut server = Some(server);
    let mut caller = Some(caller);

    for turn in 0..TURNS_MAX {
        let mut wire = Vec::new();
        if turn % 2 == 0 {
            if let Some(caller) = &mut caller {
                while caller.wants_write() {
                    caller.write_tls(&mut wire).expect("memory can be written");
                }
            }
            receive(&mut server, &carry(turn, wire));
        } else {
            if let Some(server) = &mut server {
                while server.wants_write() {
                    server.write_tls(&mut wire).expect("memory can be written");
                }
            }
            receive(&mut caller, &carry(turn, wire));
        }
    }

    ConnectedEnds {
        server: server.filter(|server| !server.is_handshaking()),
        caller: caller.filter(|caller| !caller.is_handshaking()),
    }
}

/// Passes received bytes to one end, and sets the end to `None` if it reports an error.
fn receive<End, Data>(end: &mut Option<End>, mut wire: &[u8])
where
    End: DerefMut<Target = ConnectionCommon<Data>>,
    Data: SideData,
{
    while let Some(connection) = end
        && !wire.is_empty()
    {
        let has_failed = connection.read_tls(&mut wire).is_err() || connection.process_new_packets().is_err();
        if has_failed {
            *end = None;
        }
    }
}

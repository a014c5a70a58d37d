//! Fuzzes TLS with arbitrary bytes before either end has authenticated, and with a normal handshake that is
//! modified in transit.

use std::{cell::OnceCell, sync::Arc};

use rustls::{ClientConfig, ClientConnection, ServerConfig, ServerConnection, pki_types::ServerName};

use crate::{der, handshake::run_handshake, pki, script::Script};

struct EndConfigs {
    server: Arc<ServerConfig>,
    /// A caller with a certificate and one with only a token, each with the server name that it expects.
    callers: [(Arc<ClientConfig>, ServerName<'static>); 2],
}

thread_local! {
    static ENDS: OnceCell<EndConfigs> = const { OnceCell::new() };
}

/// Checks that arbitrary bytes never authenticate anybody and never complete a handshake. If both ends accept
/// a modified handshake, they must really be connected to each other.
pub fn tls_bytes(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    ENDS.with(|ends| {
        let ends = ends.get_or_init(|| EndConfigs {
            server: pki::server(),
            callers: [
                (pki::caller(), trust::server_name(&pki::CLUSTER)),
                (trust::pinned_config(trust::hash_of(pki::AUTHORITY)), trust::joining_name()),
            ],
        });

        let scenario = script.below(3);
        let is_joiner = script.flag();
        let (config, name) = ends.callers[usize::from(is_joiner)].clone();
        let server = ServerConnection::new(ends.server.clone()).expect("its configuration is in order");
        let caller = ClientConnection::new(config, name).expect("its configuration is in order");

        match scenario {
            0 => feed_server(server, script),
            1 => feed_caller(caller, script),
            _ => tamper(server, caller, is_joiner, script),
        }
    });
}

fn feed_server(mut server: ServerConnection, script: Script<'_>) {
    let wire = wire(script);
    let mut rest = &wire[..];
    while !rest.is_empty() && server.read_tls(&mut rest).is_ok() {
        let Ok(state) = server.process_new_packets() else { break };
        assert_eq!(state.plaintext_bytes_to_read(), 0, "an unauthenticated peer is heard");
    }

    assert!(
        server.is_handshaking() && server.peer_certificates().is_none(),
        "bytes alone have proven something"
    );
    assert!(trust::exporter(&server).is_err(), "a secret shared with nobody");
}

fn feed_caller(mut caller: ClientConnection, script: Script<'_>) {
    let wire = wire(script);
    let mut rest = &wire[..];
    while !rest.is_empty() && caller.read_tls(&mut rest).is_ok() {
        let Ok(state) = caller.process_new_packets() else { break };
        assert_eq!(state.plaintext_bytes_to_read(), 0, "an unauthenticated peer is heard");
    }

    assert!(
        caller.is_handshaking() && caller.peer_certificates().is_none(),
        "bytes alone have proven something"
    );
}

/// Returns the bytes to send: the rest of the script, unchanged or divided into TLS records with correct
/// lengths.
fn wire(mut script: Script<'_>) -> Vec<u8> {
    if script.flag() {
        return script.rest().to_vec();
    }

    let mut wire = Vec::new();
    while !script.is_over() {
        let kind = script.byte();
        let data = script.long_bytes();
        let [high, low] = (data.len() as u16).to_be_bytes();
        wire.extend([&[kind, 3, 3, high, low], data].concat());
    }
    wire
}

/// Edits the bytes of one turn of a handshake. If both ends still connect, they must share a secret, and the
/// server must see the caller's real certificate, or none from a joiner.
fn tamper(server: ServerConnection, caller: ClientConnection, is_joiner: bool, mut script: Script<'_>) {
    let tampered_turn = script.below(4) as usize;
    let connected = run_handshake(server, caller, |turn, wire| {
        if turn == tampered_turn { der::edited_bytes(&wire, &mut script) } else { wire }
    });

    let (Some(server), Some(caller)) = (connected.server, connected.caller) else { return };
    assert_eq!(trust::exporter(&server), trust::exporter(&caller), "somebody sits between them");
    let peer_leaf = server.peer_certificates().map(|chain| chain[0].as_ref());
    assert_eq!(peer_leaf, (!is_joiner).then_some(pki::CLIENT), "somebody else is let in");
}

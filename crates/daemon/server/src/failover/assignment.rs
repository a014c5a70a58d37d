//! Tells the address service which address to hold, and tells the node how that service is doing.
//!
//! Each side writes once the connection is open, and then only at a change. The node sends five bytes: the
//! address and the router id, or zeros if there is no address. The service sends its [`AddressService`] state
//! as one byte. While the node is down, the service keeps the last assignment.

use std::{io, net::Ipv4Addr, sync::Arc, time::Duration};

use config::{Config, FailoverConfig, Network, is_shared_address};
use node::{Node, cluster::live_settings::AddressService, net};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        UnixStream,
        unix::{ReadHalf, WriteHalf},
    },
    sync::watch,
    task::JoinSet,
    time::sleep,
};

use super::socket::{self, CONNECTIONS_MAX, NodeSocket};

const CONNECT_PAUSE: Duration = Duration::from_millis(500);

type Message = [u8; 5];

/// The address to hold, and the VRRP router id under which the boards compete for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    pub address: Ipv4Addr,
    pub router_id: u8,
}

impl Assignment {
    /// Returns `None` if the settings have no shared address.
    fn of(shared: &FailoverConfig) -> Option<Assignment> {
        Some(Assignment { address: shared.address?, router_id: shared.effective_router_id()? })
    }

    fn encode(self) -> Message {
        let [a, b, c, d] = self.address.octets();
        [a, b, c, d, self.router_id]
    }

    /// Parses and validates a message. Returns `None` for zeros, and for an unusable address or router id.
    fn decode([address @ .., router_id]: Message) -> Option<Assignment> {
        let address = Ipv4Addr::from(address);
        (is_shared_address(&address.to_string()) && router_id != 0)
            .then_some(Assignment { address, router_id })
    }

    /// Merges the board's own settings, which win, with the node's assignment. The assignment is ignored if
    /// the board names another address or has turned the address off. `None` means that there is no address
    /// to hold.
    fn choose(own: &Network, assigned: Option<Assignment>) -> Option<Assignment> {
        let is_allowed = |assigned: &Assignment| {
            !own.turned_off.address && own.shared.address.is_none_or(|address| address == assigned.address)
        };
        match assigned.filter(is_allowed) {
            Some(assigned) => {
                Some(Assignment { router_id: own.shared.router_id.unwrap_or(assigned.router_id), ..assigned })
            }
            None => Assignment::of(&own.shared),
        }
    }
}

fn socket_name(config: &Config) -> String {
    format!("\0rusty-kv/{}/assignment", config.port)
}

/// Runs the node's side of the protocol until the node stops.
pub async fn serve(node: Arc<Node>) {
    tokio::select! {
        () = accept(&node) => {}
        () = node.stopped() => {}
    }
}

/// Serves the service's connections, and records the service as absent when the last one ends.
async fn accept(node: &Arc<Node>) {
    let listener = socket::bind(&socket_name(node.config())).await;
    let mut connections = JoinSet::new();

    loop {
        tokio::select! {
            (service, _) = net::accept(|| listener.accept()) => if connections.len() < CONNECTIONS_MAX {
                connections.spawn(serve_connection(node.clone(), service));
            },
            Some(_) = connections.join_next() => if connections.is_empty() {
                node.settings().set_service(AddressService::Absent);
            },
        }
    }
}

async fn serve_connection(node: Arc<Node>, mut service: UnixStream) -> io::Result<()> {
    let (reader, writer) = service.split();
    tokio::try_join!(send_assignments(&node, writer), read_states(&node, reader)).map(drop)
}

async fn send_assignments(node: &Node, mut service: WriteHalf<'_>) -> io::Result<()> {
    let current = || Assignment::of(&node.settings().shared());
    loop {
        let sent = current();
        service.write_all(&sent.map(Assignment::encode).unwrap_or_default()).await?;
        node.settings().until(|| current() != sent).await;
    }
}

async fn read_states(node: &Node, mut service: ReadHalf<'_>) -> io::Result<()> {
    loop {
        let state = AddressService::try_from(i32::from(service.read_u8().await?));
        node.settings().set_service(state.unwrap_or_default());
    }
}

/// Spawns the service's side of the protocol, which sends `state` to the node and reconnects for as long as
/// the runtime lives. Returns a channel with the assignment in effect; `None` if there is no address to hold.
pub(super) fn follow(
    config: &Config,
    mut state: watch::Receiver<AddressService>,
) -> watch::Receiver<Option<Assignment>> {
    let own = config.network.clone();
    let socket = NodeSocket { name: socket_name(config), data_dir: config.data_dir.clone() };
    let (sender, receiver) = watch::channel(Assignment::choose(&own, None));

    tokio::spawn(async move {
        let mut is_logged = false;
        loop {
            match socket.connect().await {
                Ok(mut node) => {
                    let (reader, writer) = node.split();
                    let _ = tokio::try_join!(
                        read_assignments(reader, &own, &sender),
                        send_states(writer, &mut state)
                    );
                    is_logged = false;
                }
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied && !is_logged => {
                    log::error!("{error}");
                    is_logged = true;
                }
                Err(_) => {}
            }
            sleep(CONNECT_PAUSE).await;
        }
    });

    receiver
}

async fn read_assignments(
    mut node: ReadHalf<'_>,
    own: &Network,
    assignments: &watch::Sender<Option<Assignment>>,
) -> io::Result<()> {
    let mut message = Message::default();
    loop {
        node.read_exact(&mut message).await?;
        assignments.send_replace(Assignment::choose(own, Assignment::decode(message)));
    }
}

async fn send_states(mut node: WriteHalf<'_>, state: &mut watch::Receiver<AddressService>) -> io::Result<()> {
    loop {
        let sent = *state.borrow();
        node.write_u8(sent as u8).await?;
        state.wait_for(|state| *state != sent).await.map_err(io::Error::other)?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_assignments_are_accepted() {
        let valid = [10, 0, 0, 50, 7];
        assert_eq!(Assignment::decode(valid).unwrap().encode(), valid);
        for invalid in [[0; 5], [127, 0, 0, 2, 7], [224, 0, 0, 18, 7], [10, 0, 0, 50, 0]] {
            assert_eq!(Assignment::decode(invalid), None);
        }
    }
}

//! Opening connections to other nodes.
//!
//! A slow dial goes on until [`DIAL_TIMEOUT`], while fresh ones start beside it. Requests must not wait that long
//! for a dead board, so a dial of a member ends after a second unless that member [is in contact](is_in_contact).

use std::{convert::identity, error::Error, io, iter::successors, pin::pin, sync::Arc, time::Duration};

use dial::{Cause, Channel, Meter, REDIAL_PERIOD};
use proto::v1::raft_client::RaftClient;
use raft::NodeId;
use tokio::{
    net::TcpStream,
    time::{Instant, timeout},
};
use tonic::transport::Endpoint;
use trust::Principal;

use crate::{
    Node,
    access::security::tls::Tls,
    blobs::local::push_links::PushLink,
    net::{
        socket::{PING_TIMEOUT, PeerSocket},
        staggered::Staggered,
        traffic::Traffic,
    },
    peers::{
        address_book::{Address, AddressBook},
        relay::LeaderConnection,
    },
};

/// The time limit for connecting to one address. TCP and TLS take a round trip each, which can be seconds.
pub const DIAL_TIMEOUT: Duration = Duration::from_secs(10);
/// A peer whose cable is pulled sends no reset, so a connection is pinged after this much silence.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// A connection ends after this long without a sign of life.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// The size limit of a message between nodes: an append of 512 KiB, or a single larger entry, with a margin.
pub const PEER_MESSAGE_MAX_BYTES: usize = 8 << 20;
/// The flow-control window for answers. The peer's own pings wait behind this much.
const WINDOW_BYTES: u32 = 256 << 10;

#[derive(Debug, thiserror::Error)]
#[error("{address}: {reason}")]
pub struct DialError {
    pub address: String,
    pub reason: String,
    /// The other end is not a node of this cluster.
    pub is_untrusted: bool,
}

impl DialError {
    fn no_answer(address: &Address) -> DialError {
        DialError { address: address.to_string(), reason: Cause::NoAnswer.to_string(), is_untrusted: false }
    }
}

/// A connection to the node that answers at an address.
pub struct PeerConnection {
    pub client: RaftClient<Channel>,
    /// The node named in its certificate; `None` in an open cluster, where nodes have no certificates.
    pub proven_id: Option<NodeId>,
    pub traffic: Traffic,
    meter: Meter,
}

/// Runs [`dial::race`]; `None` if no dial has ended within [`DIAL_TIMEOUT`].
pub async fn race_dials<F: Future>(dial: impl FnMut() -> F) -> Option<F::Output> {
    timeout(DIAL_TIMEOUT, dial::race(dial)).await.ok()
}

/// Connects to the Raft service of whichever node answers at `address`. The connection is pinged, and ends
/// when the peer goes silent.
pub async fn dial(tls: &Tls, address: &Address) -> Result<PeerConnection, DialError> {
    race_dials(|| dial_once(tls, address)).await.ok_or_else(|| DialError::no_answer(address))?
}

async fn dial_once(tls: &Tls, address: &Address) -> Result<PeerConnection, DialError> {
    let configure = |endpoint: Endpoint| {
        endpoint
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_while_idle(true)
            .keep_alive_timeout(PING_TIMEOUT)
            .initial_stream_window_size(WINDOW_BYTES)
    };

    let traffic = Traffic::default();
    let socket_traffic = traffic.clone();
    let meter = Meter::default();
    let socket_meter = meter.clone();
    let wrap = |socket| PeerSocket::tcp(socket, SILENCE_MAX, socket_meter, socket_traffic);
    let (channel, proven_id) = connect(tls, address, configure, wrap).await?;

    let client = RaftClient::new(channel)
        .max_decoding_message_size(PEER_MESSAGE_MAX_BYTES)
        .max_encoding_message_size(PEER_MESSAGE_MAX_BYTES);
    Ok(PeerConnection { client, proven_id, traffic, meter })
}

/// Whether this node has heard from a member within an election timeout. Followers exchange no messages with
/// each other, so between them an open stream counts as contact.
pub fn is_in_contact(node: &Node, id: NodeId) -> bool {
    let leader = node.member().and_then(|member| member.engine.status().leader);
    if leader == Some(node.id) || leader == Some(id) {
        node.book.nodes.since_contact(id).is_some_and(|since| since <= node.config.timing.election_max)
    } else {
        node.book.is_reached(id)
    }
}

/// Waits for a dial, and asks `is_alive` after each [`REDIAL_PERIOD`]. Returns `None` once that says no.
async fn while_alive<T>(is_alive: impl Fn() -> bool, dial: impl Future<Output = T>) -> Option<T> {
    let mut dial = pin!(dial);
    loop {
        if let Ok(result) = timeout(REDIAL_PERIOD, &mut dial).await {
            return Some(result);
        }
        if !is_alive() {
            return None;
        }
    }
}

/// Waits for a dial of `address`, and records its outcome in the book. A dial that takes over [`REDIAL_PERIOD`]
/// counts as failed until it succeeds, so that later requests need not wait for a silent address.
pub(super) async fn record_outcome<T, E>(
    book: &AddressBook,
    address: &Address,
    dial: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let mut dial = pin!(dial);
    let result = match timeout(REDIAL_PERIOD, &mut dial).await {
        Ok(result) => result,
        Err(_) => {
            book.record_failure(address);
            dial.await
        }
    };

    match result {
        Ok(_) => book.record_success(address),
        Err(_) => book.record_failure(address),
    }
    result
}

/// Opens a separate connection for blobs, so that a heartbeat never waits behind one. Fails if the
/// certificate at `address` names another node than `id`.
async fn dial_for_blobs(node: &Node, address: &Address, id: NodeId) -> Result<PushLink, DialError> {
    let connection = while_alive(|| is_in_contact(node, id), dial(&node.tls, address)).await;
    let connection = connection.ok_or_else(|| DialError::no_answer(address))??;
    match connection.proven_id {
        Some(other) if other != id => Err(DialError {
            address: address.to_string(),
            reason: format!("node {other} answers there, not {id}"),
            is_untrusted: false,
        }),
        _ => Ok(PushLink::new(connection.client, connection.traffic, connection.meter, id, address.clone())),
    }
}

/// Dials a node for blobs at each of its known addresses.
pub fn dial_links(node: &Node, id: NodeId) -> Staggered<'_, Result<PushLink, DialError>> {
    let dial_address = |address: Address| async move {
        record_outcome(&node.book, &address, dial_for_blobs(node, &address, id)).await
    };
    Staggered::new(node.book.addresses_of(id).into_iter().map(dial_address))
}

/// Connects to a node for blobs, at the known address that answers first. The error is the last one; `None` if
/// no address is known.
pub async fn dial_link(node: &Node, id: NodeId) -> Result<PushLink, Option<DialError>> {
    // A leader that is still heard, but accepts no connection, is probably behind a new firewall.
    let record_failure = |has_failed: bool| {
        if node.member().is_some_and(|member| member.engine.status().leader == Some(id)) {
            *node.relay.failed_connect.lock().unwrap() = has_failed.then(|| (id, Instant::now()));
        }
    };
    let mut first_link = pin!(async {
        let mut links = dial_links(node, id);
        let mut last_error = None;
        while let Some(link) = links.next().await {
            record_failure(link.is_err());
            match link {
                Ok(link) => return Ok(link),
                Err(error) => last_error = Some(error),
            }
        }
        Err(last_error)
    });

    // A slow dial counts as failed until it succeeds, because a camera may give up before it ends.
    if let Ok(result) = timeout(REDIAL_PERIOD, &mut first_link).await {
        return result;
    }
    record_failure(true);
    first_link.await
}

/// Like [`dial_link`], but returns only the gRPC client.
pub async fn dial_known(node: &Node, id: NodeId) -> Result<RaftClient<Channel>, Option<DialError>> {
    Ok(dial_link(node, id).await?.client)
}

/// Returns the connection to the leader that all relayed requests share, and dials it if there is none.
pub async fn leader_connection(
    node: &Node,
    leader: NodeId,
) -> Result<Arc<LeaderConnection>, Option<DialError>> {
    if let Some(connection) = node.relay.connection_to(leader) {
        return Ok(connection);
    }

    // Another request may dial while this one waits for its turn.
    let _dialing = node.relay.dialing.lock().await;
    if let Some(connection) = node.relay.connection_to(leader) {
        return Ok(connection);
    }

    let PushLink { client, address, .. } = Box::pin(dial_link(node, leader)).await?;
    let connection = Arc::new(LeaderConnection { leader, address, client, stream: Default::default() });
    *node.relay.leader.lock().unwrap() = Some(connection.clone());
    Ok(connection)
}

/// Connects to a node for small requests. The connection is never pinged, so each request needs a timeout.
pub async fn dial_services(node: &Node, id: NodeId) -> Option<Channel> {
    let dial_address = |address: Address| async move {
        let dials = race_dials(|| connect(&node.tls, &address, identity, identity));
        let channel = async {
            match while_alive(|| is_in_contact(node, id), dials).await.flatten() {
                Some(Ok((channel, proven_id))) if proven_id.is_none_or(|proven_id| proven_id == id) => {
                    Ok(channel)
                }
                _ => Err(()),
            }
        };
        record_outcome(&node.book, &address, channel).await
    };

    let mut connections = Staggered::new(node.book.addresses_of(id).into_iter().map(dial_address));
    while let Some(connection) = connections.next().await {
        if let Ok(channel) = connection {
            return Some(channel);
        }
    }
    None
}

/// Opens a channel, with TLS in a closed cluster. Also returns the node that the peer's certificate names, or
/// `None` in an open cluster. `configure` adjusts the endpoint, and `wrap` wraps the TCP socket.
pub(super) async fn connect<S: dial::Socket>(
    tls: &Tls,
    address: &Address,
    configure: impl FnOnce(Endpoint) -> Endpoint,
    wrap: impl FnOnce(TcpStream) -> S + Clone + Send + 'static,
) -> Result<(Channel, Option<NodeId>), DialError> {
    let to_dial_error = |error: &(dyn Error + 'static)| DialError {
        address: address.to_string(),
        reason: dial::cause(error).to_string(),
        is_untrusted: is_tls_failure(error),
    };
    // This timeout is for the channel's own reconnects.
    let endpoint = Endpoint::from_shared(address.uri())
        .map_err(|error| to_dial_error(&error))?
        .connect_timeout(DIAL_TIMEOUT);

    Ok(match tls.current() {
        None => (
            dial::plain_wrapped(configure(endpoint), wrap).await.map_err(|error| to_dial_error(&error))?,
            None,
        ),
        Some(tls_configs) => {
            let name = trust::server_name(&tls_configs.cluster_id);
            let connection =
                dial::tls_wrapped(configure(endpoint), tls_configs.client.clone(), name, wrap).await;
            let (channel, proof) = connection
                .inspect_err(|error| tls.refused_at(address, &dial::cause(error)))
                .map_err(|error| to_dial_error(&error))?;

            // The TLS configuration accepts only nodes of this cluster.
            let subject = trust::subject_of(&proof.chain[0]).map_err(|error| to_dial_error(&error))?;
            let Principal::Node(id) = subject.who else {
                let reason = "a client's certificate answers there".into();
                return Err(DialError { address: address.to_string(), reason, is_untrusted: true });
            };
            (channel, Some(NodeId(id)))
        }
    })
}

/// Whether the other side did not speak TLS, or failed to prove the expected identity. A closed connection
/// does not count, because a node that is too busy closes connections as well.
fn is_tls_failure(error: &(dyn Error + 'static)) -> bool {
    successors(Some(error), |error| (*error).source())
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|error| error.kind() == io::ErrorKind::InvalidData)
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test]
    async fn an_overdue_address_is_last_until_its_dial_succeeds() {
        let book = AddressBook::new(NodeId(1), config::FailoverConfig::default());
        let [first, second] = ["10.0.0.1:7", "10.0.0.2:7"].map(|text| Address::from(text.to_owned()));
        book.restore(NodeId(2), "pi2".into(), None, [first.clone(), second.clone()]);

        let slow_dial = async {
            while book.addresses_of(NodeId(2))[0] != second {
                sleep(REDIAL_PERIOD / 10).await;
            }
            Ok::<(), ()>(())
        };
        timeout(DIAL_TIMEOUT, record_outcome(&book, &first, slow_dial)).await.unwrap().unwrap();
        assert_eq!(book.addresses_of(NodeId(2))[0], first);
    }

    #[tokio::test]
    async fn a_slow_dial_goes_on_only_to_a_live_member() {
        let slow = while_alive(|| true, race_dials(|| sleep(REDIAL_PERIOD * 3 / 2)));
        let dead = while_alive(|| false, race_dials(pending::<()>));
        assert_eq!(tokio::join!(slow, dead), (Some(Some(())), None));
    }
}

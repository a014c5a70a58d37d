//! Opening connections to other nodes.

use std::{convert::identity, error::Error, io, iter::successors, time::Duration};

use dial::Channel;
use proto::v1::{admin_client::AdminClient, raft_client::RaftClient};
use raft::NodeId;
use tokio::{net::TcpStream, time::Instant};
use tonic::transport::Endpoint;
use trust::Principal;

use super::socket::PeerSocket;
use crate::{
    Node, address_book::Address, local_blobs::push_links::PushLink, net::traffic::Traffic, security::tls::Tls,
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// A peer whose cable is pulled sends no reset, so a connection is pinged after this much silence.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// How long a ping may wait behind data. [`PeerSocket`] notices a dead peer long before.
const PING_TIMEOUT: Duration = Duration::from_secs(600);
/// The size limit of a message between nodes: an append of 512 KiB, or a single larger entry, with a margin.
pub const PEER_MESSAGE_MAX_BYTES: usize = 8 << 20;
/// The flow-control window for answers. The peer's own pings wait behind this much, and it gives them 10 s.
const WINDOW_BYTES: u32 = 256 << 10;

#[derive(Debug, thiserror::Error)]
#[error("{address}: {reason}")]
pub struct DialError {
    pub address: String,
    pub reason: String,
    /// The other end is not a node of this cluster.
    pub is_untrusted: bool,
}

/// A connection to the node that answers at an address.
pub struct PeerConnection {
    pub client: RaftClient<Channel>,
    /// The node named in its certificate; `None` in an open cluster, where nodes have no certificates.
    pub proven_id: Option<NodeId>,
    pub traffic: Traffic,
}

/// Connects to the Raft service of whichever node answers at `address`. The connection is pinged, and ends
/// when the peer goes silent.
pub async fn dial(tls: &Tls, address: &Address) -> Result<PeerConnection, DialError> {
    let configure = |endpoint: Endpoint| {
        endpoint
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_while_idle(true)
            .keep_alive_timeout(PING_TIMEOUT)
            .initial_stream_window_size(WINDOW_BYTES)
    };

    let traffic = Traffic::default();
    let socket_traffic = traffic.clone();
    let (channel, proven_id) =
        connect(tls, address, configure, |socket| PeerSocket::new(socket, socket_traffic)).await?;

    let client = RaftClient::new(channel)
        .max_decoding_message_size(PEER_MESSAGE_MAX_BYTES)
        .max_encoding_message_size(PEER_MESSAGE_MAX_BYTES);
    Ok(PeerConnection { client, proven_id, traffic })
}

/// Opens a separate connection for blobs, so that a heartbeat never waits behind one. Fails if the
/// certificate at `address` names another node than `id`.
pub async fn dial_for_blobs(tls: &Tls, address: &Address, id: NodeId) -> Result<PushLink, DialError> {
    let connection = dial(tls, address).await?;
    match connection.proven_id {
        Some(other) if other != id => Err(DialError {
            address: address.to_string(),
            reason: format!("node {other} answers there, not {id}"),
            is_untrusted: false,
        }),
        _ => Ok(PushLink::new(connection.client, connection.traffic, id)),
    }
}

/// Connects to a node for blobs, at the first of its known addresses where it answers. The error is that of
/// the last address; `None` if no address is known.
pub async fn dial_link(node: &Node, id: NodeId) -> Result<PushLink, Option<DialError>> {
    let mut last_error = None;
    for address in node.book.addresses_of(id) {
        let link = dial_for_blobs(&node.tls, &address, id).await;
        // A leader that is still heard, but accepts no connection, is probably behind a new firewall.
        if node.member().is_some_and(|member| member.engine.status().leader == Some(id)) {
            *node.relay.failed_connect.lock().unwrap() = link.is_err().then(|| (id, Instant::now()));
        }

        match link {
            Ok(link) => return Ok(link),
            Err(error) => last_error = Some(error),
        }
    }
    Err(last_error)
}

/// Like [`dial_link`], but returns only the gRPC client.
pub async fn dial_known(node: &Node, id: NodeId) -> Result<RaftClient<Channel>, Option<DialError>> {
    Ok(dial_link(node, id).await?.client)
}

/// Connects to a node for its status.
pub(super) async fn dial_admin(node: &Node, id: NodeId) -> Option<AdminClient<Channel>> {
    dial_services(node, id).await.map(AdminClient::new)
}

/// Connects to a node for small requests. The connection is never pinged, so each request needs a timeout.
pub async fn dial_services(node: &Node, id: NodeId) -> Option<Channel> {
    for address in node.book.addresses_of(id) {
        let connection = connect(&node.tls, &address, identity, identity).await;
        if let Ok((channel, proven_id)) = connection
            && proven_id.is_none_or(|proven_id| proven_id == id)
        {
            return Some(channel);
        }
    }
    None
}

/// Opens a channel, with TLS in a closed cluster. Also returns the node that the peer's certificate names, or
/// `None` in an open cluster. `configure` adjusts the endpoint, and `wrap` wraps the TCP socket.
async fn connect<S: dial::Socket>(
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
    let endpoint = Endpoint::from_shared(address.uri())
        .map_err(|error| to_dial_error(&error))?
        .connect_timeout(CONNECT_TIMEOUT);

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

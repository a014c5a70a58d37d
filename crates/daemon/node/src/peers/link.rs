//! The stream of Raft messages to one peer: dial, check both identities, send, and reconnect when it breaks.
//!
//! Messages are never kept for later: those that wait while there is no stream are dropped when one opens.
//! Raft repeats what still matters, and outdated messages would only load the network.
//!
//! A stream moves to an address that is much faster, such as that of a cable which is plugged in again. The old
//! stream carries the messages until the new one is open, so a move that fails costs nothing.
//!
//! A peer below the floor of feature levels gets no stream, because it would exit on the entries. To Raft this is
//! a partition, so the peer keeps its data, and catches up once it is upgraded.

use std::{collections::BTreeSet, pin::pin, sync::Arc, time::Duration};

use ::dial::REDIAL_PERIOD;
use proto::{
    details,
    v1::{self as wire, Reason},
};
use raft::{Envelope, NodeId};
use replica::Input;
use storage::StartHistory;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::{
    DialError, PeerConnection,
    backlog::{Backlog, FRAME_MESSAGES},
    dial::{dial, record_outcome},
};
use crate::{
    Node,
    convert::{Identity, PROTOCOL_VERSION},
    engine::Inbox,
    monitoring::events,
    net::traffic::{Traffic, unless_stalled},
    peers::address_book::{Address, StreamGuard},
};

const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Replaces `RETRY_PAUSE` after a failure that will last.
const LASTING_PAUSE: Duration = Duration::from_secs(1);
/// The time limit for the round trip that opens a stream on a new connection.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// A stream is closed if frames wait for it and it carries nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
const FRAMES_QUEUED: usize = 4;

/// One peer, and what this node needs to connect to it.
pub struct Link {
    pub peer: NodeId,
    pub cluster_id: [u8; 16],
    pub node: Arc<Node>,
    /// The engine's inbox. It is notified of each new stream, so that the Raft core does not rely on messages
    /// that were in flight on the old one.
    pub inbox: Arc<Inbox>,
}

/// The dials in progress, at most one for each address.
#[derive(Default)]
struct Dials {
    addresses: BTreeSet<Address>,
    tasks: JoinSet<(Address, Result<PeerConnection, DialError>)>,
}

impl Dials {
    /// Dials `address`, unless that is in progress, and waits up to [`REDIAL_PERIOD`] for any dial to end.
    /// Returns its connection if it has succeeded. The other dials go on.
    async fn advance(&mut self, node: &Arc<Node>, address: &Address) -> Option<(Address, PeerConnection)> {
        if self.addresses.insert(address.clone()) {
            let node = node.clone();
            let address = address.clone();
            self.tasks.spawn(async move {
                let connection = record_outcome(&node.book, &address, dial(&node.tls, &address)).await;
                (address, connection)
            });
        }

        let (address, connection) = timeout(REDIAL_PERIOD, self.tasks.join_next()).await.ok()??.ok()?;
        self.addresses.remove(&address);
        Some((address, connection.ok()?))
    }
}

/// A stream that the peer has accepted.
struct Stream {
    address: Address,
    frames: mpsc::Sender<wire::PeerFrame>,
    /// The peer sends nothing after its welcome, so this only tells when the stream ends.
    welcomes: Streaming<wire::PeerWelcome>,
    traffic: Traffic,
    /// Keeps the stream registered as up, with the feature level that the peer has reported on it.
    _guard: StreamGuard,
}

/// Why a stream did not open, or has ended.
enum StreamError {
    /// The peer is below the floor, or takes this node for an old copy. Holds the message for the user.
    Lasting(String),
    Broken(String),
}

impl From<&str> for StreamError {
    fn from(reason: &str) -> StreamError {
        StreamError::Broken(reason.into())
    }
}

impl Link {
    /// Sends the messages of `outbound`, trying the peer's known addresses in turn. Runs as long as the
    /// engine has a queue for this peer.
    pub async fn run(self, mut outbound: mpsc::Receiver<Envelope>) {
        let mut changes = self.node.book.changes();
        let mut is_up = false;
        let mut dials = Dials::default();
        let mut logged_failure = None;
        while !outbound.is_closed() {
            let addresses = self.node.book.addresses_of(self.peer);
            let mut pause = RETRY_PAUSE;
            for address in &addresses {
                if let Some((mut address, connection)) = dials.advance(&self.node, address).await {
                    let stream =
                        self.run_stream(&mut address, connection, &mut dials, &mut outbound, &mut is_up);
                    match stream.await {
                        Ok(()) => return,
                        Err(StreamError::Lasting(message)) => {
                            if logged_failure.as_ref() != Some(&message) {
                                log::warn!(peer:% = self.peer, address:%; "{message}");
                                logged_failure = Some(message);
                            }
                            pause = LASTING_PAUSE;
                        }
                        // The address is not marked as asked, so that `locate` soon finds out which node listens
                        // there now. It may be the same board under a new id.
                        Err(StreamError::Broken(reason)) => {
                            if std::mem::take(&mut is_up) {
                                self.node.book.record_stream_end(self.peer, &address);
                                log::warn!(message_id = events::PEER_LOST, peer:% = self.peer, address:%, reason = reason.as_str(); "lost the stream to a peer");
                            }
                        }
                    }
                }

                // Skips the remaining addresses if another one is preferred by now. Where addresses
                // change every day, many are known, and each attempt costs a second.
                if self.node.book.addresses_of(self.peer).first() != addresses.first() {
                    break;
                }
            }

            tokio::select! {
                () = sleep(pause) => {}
                _ = changes.changed() => {}
            }
            while outbound.try_recv().is_ok() {}
        }
    }

    /// Opens a stream on the connection, ends the other `dials`, sets `is_up`, and sends until the stream
    /// breaks. Returns `Ok` when the engine has closed `outbound`, or else the reason for the failure.
    /// `address` follows the stream when it moves.
    async fn run_stream(
        &self,
        address: &mut Address,
        connection: PeerConnection,
        dials: &mut Dials,
        outbound: &mut mpsc::Receiver<Envelope>,
        is_up: &mut bool,
    ) -> Result<(), StreamError> {
        let mut stream = self.open_stream(address, connection).await?;

        // Drop the messages that were queued while there was no stream.
        while outbound.try_recv().is_ok() {}
        *dials = Dials::default();
        *is_up = true;
        log::info!(peer:% = self.peer, address:%; "stream to a peer is up");

        loop {
            self.inbox.complete([Input::Connected(self.peer)]);
            stream = tokio::select! {
                result = stream.welcomes.message() => {
                    return Err(result.as_ref().err().map_or("the peer closed it", |status| status.message()).into());
                }
                result = forward(outbound, &stream.frames, &stream.traffic) => return result.map_err(StreamError::from),
                faster = self.open_faster_stream(address) => faster,
            };

            address.clone_from(&stream.address);
            log::info!(peer:% = self.peer, address:%; "moved the stream to a faster address");
        }
    }

    /// Waits until the peer has an address that is much faster than `current`, and opens a stream there.
    /// Meanwhile it applies the same rule to the other connections to the peer.
    async fn open_faster_stream(&self, current: &Address) -> Stream {
        let Node { book, tls, .. } = &*self.node;
        let mut changes = book.changes();
        loop {
            self.forget_slow_connections();
            if let Some(address) = book.faster_address(self.peer, current)
                && let Ok(connection) = record_outcome(book, &address, dial(tls, &address)).await
                && let Ok(stream) = self.open_stream(&address, connection).await
            {
                return stream;
            }
            changes.changed().await.expect("the book outlives its links");
        }
    }

    /// Makes the next blobs and relayed writes dial anew, if the peer has a much faster address than theirs. Those
    /// on their way finish where they are.
    fn forget_slow_connections(&self) {
        let Node { book, blobs, relay, .. } = &*self.node;
        let is_slow = |address: &Address| book.faster_address(self.peer, address).is_some();

        blobs.links.forget_if(self.peer, is_slow);
        if let Some(connection) = relay.connection_to(self.peer)
            && is_slow(&connection.address)
        {
            relay.discard(&connection);
        }
    }

    /// Sends the hello, and checks by the welcome that the peer is the expected node, and not too old.
    async fn open_stream(
        &self,
        address: &Address,
        connection: PeerConnection,
    ) -> Result<Stream, StreamError> {
        let (frames, stream) = mpsc::channel(FRAMES_QUEUED);
        let hello = wire::PeerFrame { part: Some(wire::peer_frame::Part::Hello(self.hello())) };
        frames.try_send(hello).expect("the queue is new");

        timeout(HELLO_TIMEOUT, async {
            let PeerConnection { mut client, proven_id, traffic, .. } = connection;
            if proven_id.is_some_and(|proven_id| proven_id != self.peer) {
                return Err(StreamError::from("another node answers there now"));
            }

            let answer = client.converse(ReceiverStream::new(stream)).await;
            let answer = answer.map_err(|refusal| self.record_refusal(&refusal, proven_id.is_some()))?;
            let mut welcomes = answer.into_inner();
            let welcome = welcomes.message().await.map_err(|status| StreamError::from(status.message()))?;
            let identity = welcome.and_then(|welcome| welcome.me).ok_or("no welcome")?;
            let identity = crate::convert::identity_from_wire(identity)
                .map_err(|malformed| StreamError::Broken(malformed.to_string()))?;

            let is_other_node = identity.id != self.peer;
            let too_old = identity.too_old();
            let Identity { level, boot, .. } = identity;
            if proven_id.is_none_or(|proven_id| proven_id == identity.id) {
                self.node.book.record_identity(address, identity);
            }
            if is_other_node {
                Err("another node answers there now".into())
            } else if let Some(message) = too_old {
                Err(StreamError::Lasting(message))
            } else {
                if self.node.book.record_stream(self.peer, boot) {
                    self.node.timekeeper.request_entry();
                }
                let _guard = self.node.book.streams.open(self.peer, level);
                Ok(Stream { address: address.clone(), frames, welcomes, traffic, _guard })
            }
        })
        .await
        .map_err(|_| "no welcome in time")?
    }

    /// Passes on what the peer's refusal of a stream says about this node, and returns it as an error. `is_proven` is
    /// false in an open cluster, where anybody could claim that this node was removed.
    fn record_refusal(&self, refusal: &tonic::Status, is_proven: bool) -> StreamError {
        match details::read(refusal.details()).map(|detail| detail.reason()) {
            // If another stream is up, this refusal comes from a copy of the peer.
            Some(Reason::OldCopy) if !self.node.book.is_reached(self.peer) => {
                self.inbox.complete([Input::RefusedAsOldCopy(self.peer)]);
                self.node.starts.refused.notify_one();
                let message =
                    "a peer refuses this node, because one of the two runs on an old copy of its data";
                return StreamError::Lasting(message.into());
            }
            Some(Reason::Removed) if is_proven => self.node.record_removal_claim(self.peer, false),
            // Only a recovery moves a node to another cluster, and it removes all other members.
            Some(Reason::OtherCluster) if is_proven => self.node.record_removal_claim(self.peer, true),
            _ => {}
        }
        refusal.message().into()
    }

    fn hello(&self) -> wire::peer_frame::Hello {
        let me = self.node.identity();
        let starts = self.node.starts.own.as_ref().map(StartHistory::to_parts);
        wire::peer_frame::Hello {
            protocol_version: PROTOCOL_VERSION,
            cluster_id: self.cluster_id.to_vec().into(),
            from: me.id.0,
            to: self.peer.0,
            boot_nonce: me.boot,
            port: me.port.into(),
            name: me.name,
            cluster_name: me.cluster_name,
            starts: starts.map(|(series, count, boots)| wire::StartHistory { series, count, boots }),
        }
    }
}

/// Moves the engine's messages to the stream, in frames. Returns `Ok` when the engine has closed `outbound`.
async fn forward(
    outbound: &mut mpsc::Receiver<Envelope>,
    frames: &mpsc::Sender<wire::PeerFrame>,
    traffic: &Traffic,
) -> Result<(), &'static str> {
    let mut backlog = Backlog::default();
    let mut received = Vec::new();
    loop {
        // Keep draining the engine's queue into the backlog while waiting for space on the stream.
        let mut space = pin!(unless_stalled(STALL_TIMEOUT, || traffic.bytes(), frames.reserve()));
        let space = loop {
            tokio::select! {
                biased;
                space = &mut space, if !backlog.is_empty() => break space,
                count = outbound.recv_many(&mut received, FRAME_MESSAGES) => {
                    if count == 0 {
                        return Ok(());
                    }
                    backlog.extend(received.drain(..));
                }
            }
        };

        let space = space.map_err(|_| "it accepted no data for too long")?;
        let permit = space.map_err(|_| "the peer closed it")?;
        permit.send(wire::PeerFrame { part: Some(wire::peer_frame::Part::Messages(backlog.take_frame())) });
    }
}

//! The gRPC service that other nodes call: identity, Raft messages, relayed writes, blobs and snapshots.
//!
//! raft.proto describes the calls. All but `Identify` require a caller of this cluster; see `member_of`.

mod relayed;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures_util::stream::BoxStream;
use proto::v1::{self as wire, Reason, raft_server};
use raft::NodeId;
use replica::state::{self, BlobRef};
use storage::{BlobHash, OldCopy, StartHistory};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::{
    Error, Member, Node,
    access::security::caller::{Caller, ProvenIdentity},
    blobs::{
        is_here,
        local::{BlobWriteError, BlobWriter, CHUNK_BYTES, serve},
    },
    cluster::{starts::WitnessedStream, unformed::Hello},
    convert::PROTOCOL_VERSION,
    engine::requests::{blocking, leads, member, read_state},
    error::{malformed, not_executed, rejected, stopping},
    net::{
        stream::{Reply, ResponseStream, response_stream},
        traffic::Incoming,
    },
    peers::{
        address_book::{Address, Origin},
        listen,
        locate::reached_addresses,
        suspect_split,
    },
    repair::{
        snapshots,
        state_repair::{TransferSlot, serve_state},
        value_repair::serve_copy,
    },
    space::retention::{answer_claim, space_report},
};

/// How long to wait for the first message of a `Converse` or `Relay` stream.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// A blob transfer from a peer fails if it makes no progress for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How many pages of a snapshot may wait between their reader and the response stream.
const PAGES_QUEUED: usize = 1;

#[derive(Clone)]
pub struct RaftService {
    node: Arc<Node>,
    /// Which board with a damaged state may receive a new one.
    transfer_slot: TransferSlot,
}

impl RaftService {
    pub fn new(node: Arc<Node>) -> RaftService {
        RaftService { node, transfer_slot: TransferSlot::default() }
    }

    /// Checks that the caller is node `from` of the same cluster, and returns this node's part in the
    /// cluster.
    ///
    /// Any node of the cluster may send messages unless it was removed; the Raft configuration decides which
    /// nodes count. Otherwise a node that was off while others were replaced could never catch up.
    async fn member_of(&self, caller: &Caller, cluster_id: &[u8], from: NodeId) -> Result<&Member, Error> {
        self.check_caller(caller, from)?;

        let member = self
            .node
            .member()
            .ok_or_else(|| not_executed(Reason::Unformed, "this node belongs to no cluster yet"))?;
        if crate::convert::cluster_id(cluster_id).map_err(malformed)? != member.cluster_id {
            return Err(rejected(
                Reason::OtherCluster,
                format!("this node belongs to another cluster named \"{}\"", self.node.config.cluster_name),
            ));
        }

        if from == self.node.id {
            return Err(rejected(
                Reason::OtherCluster,
                "the caller has this node's own id, but must be another node",
            ));
        }
        self.check_not_removed(caller, from).await?;
        Ok(member)
    }

    /// Checks that the connection has proven the caller to be node `id`. A failure is counted.
    fn check_caller(&self, caller: &Caller, id: NodeId) -> Result<(), Error> {
        caller.is_node(id).inspect_err(|refusal| self.record_refusal(caller, refusal.message()))
    }

    /// Checks that the caller meant to reach this node, and not one that had its address before.
    fn check_recipient(&self, to: u64) -> Result<(), Error> {
        if to == self.node.id.0 {
            Ok(())
        } else {
            Err(rejected(Reason::OtherCluster, format!("here is node {}, not {to:016x}", self.node.id)))
        }
    }

    fn record_refusal(&self, caller: &Caller, why: &str) {
        if let Some(remote) = caller.remote {
            self.node.tls.record_refusal(remote.ip(), why);
        }
    }

    async fn check_not_removed(&self, caller: &Caller, from: NodeId) -> Result<(), Error> {
        // If a worn SD card cannot be read, a healthy member must not be told that it was removed.
        if read_state(&self.node, move |state| state::is_removed(state, from)).await? {
            if let Some(remote) = caller.remote {
                self.node.tls.refused_removed(remote.ip());
            }
            return Err(rejected(
                Reason::Removed,
                format!(
                    "node {from} was removed from this cluster; move its data directory away: it then has a new id"
                ),
            ));
        }
        Ok(())
    }

    /// Checks the hello that opens a stream of Raft messages. A node that has neither a cluster nor a
    /// certificate records the hello before it refuses the stream.
    async fn admit(
        &self,
        caller: &Caller,
        hello: &wire::peer_frame::Hello,
    ) -> Result<WitnessedStream, Error> {
        self.check_caller(caller, NodeId(hello.from))?;
        if hello.protocol_version != PROTOCOL_VERSION {
            let message = format!(
                "node {:016x} speaks protocol version {}, this node {PROTOCOL_VERSION}; upgrade the older \
                 one",
                hello.from, hello.protocol_version
            );
            return Err(rejected(Reason::ProtocolVersion, message));
        }
        self.check_recipient(hello.to)?;
        check_floor(&self.node, hello)?;

        if self.node.member().is_none() && self.node.tls.current().is_none() {
            let cluster_id = crate::convert::cluster_id(&hello.cluster_id).map_err(malformed)?;
            self.node.unformed.record_hello(Hello {
                from: NodeId(hello.from),
                cluster_id,
                cluster_name: hello.cluster_name.clone(),
            });
        }

        self.member_of(caller, &hello.cluster_id, NodeId(hello.from)).await?;
        check_starts(&self.node, hello)
    }

    /// Adds the address where a caller may itself listen to the address book, and returns it. `None` if the
    /// caller's IP address or port is missing or invalid.
    fn record_caller_address(&self, remote: Option<SocketAddr>, port: u32) -> Option<Address> {
        let port = u16::try_from(port).ok().filter(|port| *port != 0)?;
        let address = Address::from(SocketAddr::new(remote?.ip(), port));
        self.node.book.suggest(address.clone(), Origin::Heard);
        Some(address)
    }
}

#[tonic::async_trait]
impl raft_server::Raft for RaftService {
    type ConverseStream = ReceiverStream<Result<wire::PeerWelcome, Status>>;
    type PullSnapshotStream = ResponseStream<wire::PullSnapshotResponse>;
    type RelayStream = BoxStream<'static, Result<wire::RelayResponse, Status>>;
    type PullBlobStream = ResponseStream<wire::PullBlobResponse>;
    type RenewStateStream = ResponseStream<wire::RenewStateResponse>;

    async fn identify(&self, request: Request<wire::IdentifyRequest>) -> Reply<wire::IdentifyResponse> {
        let caller = Caller::of(&request);
        let remote = caller.remote;
        let identity = request.into_inner().me.map(crate::convert::identity_from_wire).transpose();

        // This comes before the refusal of removed nodes, which the old boards of a recovered cluster are.
        if let (Some(remote), Ok(Some(identity))) = (remote, &identity)
            && caller.is_node(identity.id).is_ok()
        {
            let is_certified = matches!(caller.proven, ProvenIdentity::Node(_));
            let address = SocketAddr::new(remote.ip(), identity.port).into();
            suspect_split(&self.node, address, identity, is_certified);
        }

        match &caller.proven {
            ProvenIdentity::Open => {}
            ProvenIdentity::Node(id) => self.check_not_removed(&caller, *id).await?,
            _ => self.check_caller(&caller, self.node.id)?,
        }

        let identity = identity.map_err(malformed)?;
        let member_addresses = reached_addresses(&self.node, identity.as_ref().map(|caller| caller.id));
        if let Some(identity) = identity {
            self.check_caller(&caller, identity.id)?;
            // A clone may have heard this node's announcement, while this node has missed the clone's.
            if let Some(remote) = remote
                && self.node.is_cloned_by(&identity)
            {
                self.node.book.clones.suspect(
                    SocketAddr::new(remote.ip(), identity.port).into(),
                    (),
                    std::time::Instant::now(),
                );
            }
            if identity.id != self.node.id
                && !self.node.is_other_cluster(&identity.cluster_name, identity.cluster_id)
                && let Some(address) = self.record_caller_address(remote, identity.port.into())
            {
                self.node.book.record_caller(address, identity);
            }
        }

        Ok(Response::new(wire::IdentifyResponse {
            me: Some(crate::convert::identity_to_wire(&self.node.identity())),
            member_addresses,
        }))
    }

    async fn converse(&self, request: Request<Streaming<wire::PeerFrame>>) -> Reply<Self::ConverseStream> {
        let caller = Caller::of(&request);
        let remote = caller.remote;
        let mut frames = Incoming::of(request);
        let first = timeout(HELLO_TIMEOUT, frames.messages.message()).await;
        let hello = match first.map_err(|_| rejected(Reason::TooSlow, "no hello in time"))?? {
            Some(wire::PeerFrame { part: Some(wire::peer_frame::Part::Hello(hello)) }) => hello,
            _ => return Err(malformed("no hello: a stream between nodes must start with one").into()),
        };

        let from = NodeId(hello.from);
        let witnessed = self.admit(&caller, &hello).await.inspect_err(|refusal| {
            log::debug!(peer:% = from, reason = refusal.message(); "refused a stream");
        })?;
        self.record_caller_address(remote, hello.port);

        let (welcomes, stream) = mpsc::channel(1);
        let welcome = wire::PeerWelcome { me: Some(crate::convert::identity_to_wire(&self.node.identity())) };
        welcomes.try_send(Ok(welcome)).expect("the queue is new");

        let node = self.node.clone();
        tokio::spawn(async move {
            let result = tokio::select! {
                result = listen(&node, from, frames) => result,
                refusal = until_below_floor(&node, &hello) => Err(refusal.into()),
                () = node.stopped() => Err(stopping().into()),
            };
            drop(witnessed);
            if let Err(status) = result {
                let _ = welcomes.send(Err(status)).await;
            }
        });
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn push_blob(&self, request: Request<Streaming<wire::PushBlobRequest>>) -> Reply<wire::Have> {
        use wire::push_blob_request::Part;

        let caller = Caller::of(&request);
        let mut parts = Incoming::of(request);
        let Some(Part::Header(header)) = next_part(&mut parts).await? else {
            return Err(malformed("no header: a blob transfer must start with one").into());
        };
        self.member_of(&caller, &header.cluster_id, NodeId(header.from)).await?;
        self.check_recipient(header.to)?;

        let open = || BlobWriter::open(&self.node.blobs, &self.node.fatal);
        let mut writer = None;
        let mut received_bytes = 0;
        let push = self.node.blobs.downlink.begin_push(Instant::now());
        loop {
            // This is checked for each chunk, because a long transfer could fill the disk.
            if !self.node.disk.accepts_data(received_bytes, &self.node.blobs.files).await {
                return Err(not_executed(Reason::NoRoom, "this node is short of disk space").into());
            }

            match next_part(&mut parts).await? {
                Some(Part::Chunk(chunk)) if chunk.len() <= CHUNK_BYTES => {
                    received_bytes += chunk.len() as u64;
                    push.record_chunk(chunk.len(), Instant::now());
                    writer.get_or_insert_with(open).write(chunk).await.map_err(|error| not_stored(&error))?
                }
                Some(Part::End(question)) => {
                    let hash = crate::convert::hash(&question.hash).map_err(malformed)?;
                    let blob = BlobRef { hash, size: question.size };
                    let promise = || self.promise(BlobHash(hash), question.collect);

                    let mut is_promised = false;
                    if writer.is_some() || !is_here(&self.node, blob).await {
                        // A request without chunks only asks whether the blob is here, unless the blob is
                        // empty.
                        if writer.is_none() && blob.size > 0 {
                            let message = format!("blob {} is not on this disk", BlobHash(hash));
                            return Err(not_executed(Reason::BlobMissing, message).into());
                        }
                        let writer = writer.unwrap_or_else(open);
                        let promise = promise();
                        let stored = writer.finish(BlobHash(hash), || matches!(promise(), Ok(true))).await;
                        is_promised = stored.map_err(|error| not_stored(&error))?;
                    }

                    // Promise a blob that was here already. If the promise failed above, this second attempt
                    // gives the reason.
                    if !is_promised && !blocking(promise()).await? {
                        let message = "this node has yet to apply the last collection";
                        return Err(not_executed(Reason::NotCaughtUp, message).into());
                    }

                    let have = wire::Have {
                        node_id: self.node.id.0,
                        term: question.term,
                        collect: question.collect,
                        hash: question.hash,
                    };
                    return Ok(Response::new(have));
                }
                Some(_) => {
                    return Err(malformed(
                        "unexpected message: a blob must be one header, chunks, and one end",
                    )
                    .into());
                }
                None => {
                    return Err(
                        not_executed(Reason::Truncated, "the transfer ended before its end marker").into()
                    );
                }
            }
        }
    }

    async fn pull_blob(&self, request: Request<wire::PullBlobRequest>) -> Reply<Self::PullBlobStream> {
        let caller = Caller::of(&request);
        let request = request.into_inner();
        self.member_of(&caller, &request.cluster_id, NodeId(request.from)).await?;

        let hash = BlobHash(crate::convert::hash(&request.hash).map_err(malformed)?);
        let blobs = self.node.blobs.files.clone();
        // The caller treats a blob that no voter has as lost, so a read error must not look like a missing
        // blob.
        let size = blocking(move || Ok(blobs.has(&hash)?)).await?;
        let size = size
            .ok_or_else(|| not_executed(Reason::BlobMissing, format!("blob {hash} is not on this disk")))?;

        // The range is not cut to `size`, so that a request beyond the end of a truncated file finds the
        // damage.
        let end = if request.length == 0 { u64::MAX } else { request.offset.saturating_add(request.length) };
        let chunks = serve(self.node.blobs.clone(), hash, request.offset..end, !self.node.disk.is_full());
        let (parts, stream) = response_stream();
        tokio::spawn(async move {
            let part = |chunk: Result<_, storage::Error>| match chunk {
                Ok(chunk) => Ok(wire::PullBlobResponse { chunk, size }),
                Err(error) => Err(not_executed(Reason::HashMismatch, error.to_string())),
            };
            parts.send_all(chunks, part).await;
        });
        Ok(Response::new(stream))
    }

    async fn relay(&self, request: Request<Streaming<wire::RelayRequest>>) -> Reply<Self::RelayStream> {
        let caller = Caller::of(&request);
        let mut requests = request.into_inner();
        let header = timeout(HELLO_TIMEOUT, requests.message()).await;
        let header = header.map_err(|_| not_executed(Reason::TooSlow, "no header in time"))??;
        let header = header.ok_or_else(|| malformed("no header: relayed writes must start with one"))?;
        let from = NodeId(header.from);
        self.member_of(&caller, &header.cluster_id, from).await?;

        let service = self.clone();
        let write = move |request| {
            let service = service.clone();
            let caller = caller.clone();
            async move {
                // The stream may outlast the sender's membership.
                if !member(&service.node)?.engine.status().membership.members().any(|id| id == from) {
                    service.check_not_removed(&caller, from).await?;
                }
                relayed::write(&service.node, request).await
            }
        };

        let node = self.node.clone();
        let stopped = async move { node.stopped().await };
        Ok(Response::new(Box::pin(relayed::responses(requests, stopped, write))))
    }

    async fn tell_room(&self, request: Request<wire::TellRoomRequest>) -> Reply<wire::TellRoomResponse> {
        let caller = Caller::of(&request);
        let request = request.into_inner();
        self.member_of(&caller, &request.cluster_id, NodeId(request.from)).await?;

        if request.wants_capacity {
            self.node.disk.request_capacity();
        }
        if let Some(fits) = request.data_fits {
            self.node.disk.record_fit(fits);
        }
        Ok(Response::new(space_report(&self.node)))
    }

    async fn claim_space(
        &self,
        request: Request<wire::ClaimSpaceRequest>,
    ) -> Reply<wire::ClaimSpaceResponse> {
        let caller = Caller::of(&request);
        let request = request.into_inner();
        self.member_of(&caller, &request.cluster_id, NodeId(request.from)).await?;

        leads(&self.node)?;
        Ok(Response::new(answer_claim(&self.node, &request).await))
    }

    async fn tell_expiry_time(
        &self,
        request: Request<wire::TellExpiryTimeRequest>,
    ) -> Reply<wire::TellExpiryTimeResponse> {
        let caller = Caller::of(&request);
        let request = request.into_inner();
        self.member_of(&caller, &request.cluster_id, NodeId(request.from)).await?;

        leads(&self.node)?;
        let time = self.node.timekeeper.state().clock.exact(Instant::now());
        Ok(Response::new(wire::TellExpiryTimeResponse { time_ms: time.as_millis() as u64 }))
    }

    async fn fetch_value(
        &self,
        request: Request<wire::FetchValueRequest>,
    ) -> Reply<wire::FetchValueResponse> {
        let caller = Caller::of(&request);
        let request = request.into_inner();
        let member = self.member_of(&caller, &request.cluster_id, NodeId(request.from)).await?;
        Ok(Response::new(serve_copy(&self.node, member, request).await?))
    }

    async fn pull_snapshot(
        &self,
        request: Request<wire::PullSnapshotRequest>,
    ) -> Reply<Self::PullSnapshotStream> {
        let caller = Caller::of(&request);
        let request = request.into_inner();
        let member = self.member_of(&caller, &request.cluster_id, NodeId(request.from)).await?;

        let mark = request
            .mark
            .map(crate::convert::log_id_from_wire)
            .ok_or_else(|| malformed("a snapshot without a position"))?;
        let copy = member.engine.offered().get(mark);
        let copy = copy.ok_or_else(|| {
            not_executed(Reason::UnknownNode, format!("there is no snapshot at {mark} here (any more)"))
        })?;

        let (pages, page_queue) = mpsc::channel(PAGES_QUEUED);
        tokio::spawn(snapshots::send_offered_copy(self.node.clone(), copy, request.after.to_vec(), pages));
        let (parts, stream) = response_stream();
        tokio::spawn(async move { parts.send_all(page_queue, |page| page).await });
        Ok(Response::new(stream))
    }

    async fn renew_state(&self, request: Request<wire::RenewStateRequest>) -> Reply<Self::RenewStateStream> {
        let caller = Caller::of(&request);
        let request = request.into_inner();
        let from = NodeId(request.from);
        self.member_of(&caller, &request.cluster_id, from).await?;
        Ok(Response::new(serve_state(&self.node, &self.transfer_slot, from, request.asks_only).await?))
    }
}

impl RaftService {
    /// Returns a closure that promises to keep a blob until a collection newer than the entry at `collect`.
    /// The closure blocks on the disk. It returns false if that entry is not applied yet, or the blob is
    /// missing.
    fn promise(&self, hash: BlobHash, collect: u64) -> impl FnOnce() -> Result<bool, replica::Error> + use<> {
        let node = self.node.clone();
        move || {
            let has_applied = state::collect(&*node.state.get())? >= collect;
            Ok(has_applied && node.blobs.files.promise(&hash, collect)?.is_some())
        }
    }
}

/// Fails if the sender of this hello runs on an old copy of its data (safety rule 9).
fn check_starts(node: &Node, hello: &wire::peer_frame::Hello) -> Result<WitnessedStream, Error> {
    let parse = |starts: wire::StartHistory| {
        StartHistory::from_parts((starts.series, starts.count, starts.boots))
            .ok_or_else(|| malformed("an impossible history of starts"))
    };
    let history = hello.starts.clone().map(parse).transpose()?;

    node.starts.admit(NodeId(hello.from), hello.boot_nonce, history).map_err(|OldCopy| {
        rejected(
            Reason::OldCopy,
            "the caller runs on an old copy of its data: it lacks a start that this node has seen",
        )
    })
}

/// Fails if the sender of this hello is known to be below the floor of feature levels.
fn check_floor(node: &Node, hello: &wire::peer_frame::Hello) -> Result<(), Error> {
    let too_old = node.book.too_old(NodeId(hello.from), hello.boot_nonce);
    too_old.map_or(Ok(()), |message| Err(rejected(Reason::ProtocolVersion, message)))
}

/// Returns once [`check_floor`] fails. A hello has no level, so this node may learn it only after the stream has
/// opened.
async fn until_below_floor(node: &Node, hello: &wire::peer_frame::Hello) -> Error {
    let mut changes = node.book.changes();
    loop {
        if let Err(refusal) = check_floor(node, hello) {
            return refusal;
        }
        changes.changed().await.expect("the node keeps its address book");
    }
}

/// Waits for the next message of a blob transfer; `None` if the stream has ended or the message is empty.
async fn next_part(
    parts: &mut Incoming<wire::PushBlobRequest>,
) -> Result<Option<wire::push_blob_request::Part>, Status> {
    let next = parts.next(STALL_TIMEOUT).await;
    Ok(next
        .map_err(|_| not_executed(Reason::TooSlow, "the transfer stalled for too long"))??
        .and_then(|request| request.part))
}

/// Logs that a peer's blob could not be stored, and returns the error for the peer.
fn not_stored(error: &BlobWriteError) -> Error {
    log::warn!(error:%; "a blob from a peer could not be stored");
    not_executed(Reason::NoRoom, error.to_string())
}

//! A member that returns with a version below the floor of feature levels gets no Raft messages, is named, and
//! catches up once it is upgraded. The test plays that version, so it needs no old program.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use e2e::{Cluster, eventually};
use proto::v1::peer_frame::{Hello, Part};
use proto::v1::raft_server::{Raft, RaftServer};
use proto::v1::{self, Identity};
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

const TOO_OLD: &str = "attic runs rusty-kv 0.5.0, which cannot work beside";

type Reply<T> = Result<Response<T>, Status>;
type Stream<T> = ReceiverStream<Result<T, Status>>;

/// Welcomes every stream, and counts the frames on them.
#[derive(Clone)]
struct OldNode {
    identity: Identity,
    hellos: Arc<AtomicUsize>,
    other_frames: Arc<AtomicUsize>,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn gets_no_messages_and_catches_up_after_its_upgrade() {
    let mut cluster = Cluster::of_three("old-peer").await;
    let leader = cluster.settled().await;
    let old = cluster.followers(leader)[0];
    let status = cluster.kv(old).status().await.unwrap();
    let leader_id = status.leader_id;
    cluster.nodes[old].kill();

    let identity = Identity {
        protocol_version: discovery::PROTOCOL_VERSION.into(),
        node_id: status.node_id,
        boot_nonce: 7,
        cluster_name: status.cluster_name,
        cluster_id: status.cluster_id,
        name: "attic".into(),
        version: "0.5.0".into(),
        port: cluster.nodes[old].port.into(),
        feature_level: 9,
        ..Identity::default()
    };
    let node = OldNode { identity: identity.clone(), hellos: Arc::default(), other_frames: Arc::default() };
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let address = cluster.nodes[old].address().parse().unwrap();
    let server = tonic::transport::Server::builder();
    let service = RaftServer::new(node.clone());
    tokio::spawn(server.serve_with_shutdown(address, service, async { drop(stopped.await) }));

    // The others go on, and keep asking for its version.
    cluster.nodes[leader].logged(TOO_OLD, 20).await;
    cluster.cli(&["set", "meanwhile", "1"], 0);
    let hellos = node.hellos.load(Ordering::Relaxed);
    let count_hellos = async || node.hellos.load(Ordering::Relaxed);
    eventually(20, "more hellos", count_hellos, |count| *count > hellos + 1).await;
    assert_eq!(node.other_frames.load(Ordering::Relaxed), 0);
    assert_eq!(cluster.nodes[leader].count_logged(TOO_OLD), 1);

    // Its own streams are refused too, but not those of its next process.
    for (boot_nonce, is_refused) in [(identity.boot_nonce, true), (8, false)] {
        let hello = Hello {
            protocol_version: identity.protocol_version,
            cluster_id: identity.cluster_id.clone(),
            from: identity.node_id,
            to: leader_id,
            boot_nonce,
            ..Hello::default()
        };
        let frames = tokio_stream::once(v1::PeerFrame { part: Some(Part::Hello(hello)) });
        let refusal = cluster.kv(leader).raft().converse(frames).await.err();
        assert_eq!(refusal.map(|status| status.message().contains(TOO_OLD)), is_refused.then_some(true));
    }

    drop(stop);
    cluster.nodes[old].start();
    cluster.settled().await;
    cluster.converged().await;
}

fn unimplemented<T>() -> Reply<T> {
    Err(Status::unimplemented(""))
}

#[tonic::async_trait]
impl Raft for OldNode {
    type ConverseStream = Stream<v1::PeerWelcome>;
    type PullBlobStream = Stream<v1::PullBlobResponse>;
    type PullSnapshotStream = Stream<v1::PullSnapshotResponse>;
    type RelayStream = Stream<v1::RelayResponse>;
    type RenewStateStream = Stream<v1::RenewStateResponse>;

    async fn identify(&self, _: Request<v1::IdentifyRequest>) -> Reply<v1::IdentifyResponse> {
        Ok(Response::new(v1::IdentifyResponse { me: Some(self.identity.clone()), ..Default::default() }))
    }

    async fn converse(&self, request: Request<Streaming<v1::PeerFrame>>) -> Reply<Self::ConverseStream> {
        let (welcomes, stream) = mpsc::channel(1);
        let node = self.clone();
        tokio::spawn(async move {
            let _ = welcomes.send(Ok(v1::PeerWelcome { me: Some(node.identity) })).await;
            let mut frames = request.into_inner();
            while let Some(Ok(frame)) = frames.next().await {
                let is_hello = matches!(frame.part, Some(Part::Hello(_)));
                (if is_hello { &node.hellos } else { &node.other_frames }).fetch_add(1, Ordering::Relaxed);
            }
        });
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn push_blob(&self, _: Request<Streaming<v1::PushBlobRequest>>) -> Reply<v1::Have> {
        unimplemented()
    }

    async fn pull_blob(&self, _: Request<v1::PullBlobRequest>) -> Reply<Self::PullBlobStream> {
        unimplemented()
    }

    async fn pull_snapshot(&self, _: Request<v1::PullSnapshotRequest>) -> Reply<Self::PullSnapshotStream> {
        unimplemented()
    }

    async fn renew_state(&self, _: Request<v1::RenewStateRequest>) -> Reply<Self::RenewStateStream> {
        unimplemented()
    }

    async fn relay(&self, _: Request<Streaming<v1::RelayRequest>>) -> Reply<Self::RelayStream> {
        unimplemented()
    }

    async fn tell_room(&self, _: Request<v1::TellRoomRequest>) -> Reply<v1::TellRoomResponse> {
        unimplemented()
    }

    async fn claim_space(&self, _: Request<v1::ClaimSpaceRequest>) -> Reply<v1::ClaimSpaceResponse> {
        unimplemented()
    }

    async fn tell_expiry_time(
        &self,
        _: Request<v1::TellExpiryTimeRequest>,
    ) -> Reply<v1::TellExpiryTimeResponse> {
        unimplemented()
    }

    async fn fetch_value(&self, _: Request<v1::FetchValueRequest>) -> Reply<v1::FetchValueResponse> {
        unimplemented()
    }
}

//! A stand-in for a member of an open cluster. It identifies itself and accepts Raft streams, but sends no Raft
//! messages.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use e2e::Cluster;
use proto::v1::peer_frame::Part;
use proto::v1::raft_server::{Raft, RaftServer};
use proto::v1::{self, Identity};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

type Reply<T> = Result<Response<T>, Status>;
type Stream<T> = ReceiverStream<Result<T, Status>>;

/// Welcomes every stream, and counts the frames on them.
#[derive(Clone, Default)]
pub struct FakePeer {
    pub identity: Identity,
    /// The addresses that it names as those of other members.
    pub member_addresses: Vec<String>,
    pub hellos: Arc<AtomicUsize>,
    pub other_frames: Arc<AtomicUsize>,
}

impl FakePeer {
    /// Kills a node, and returns a stand-in with its identity, which does not listen yet.
    pub async fn instead_of(cluster: &mut Cluster, index: usize) -> FakePeer {
        let status = cluster.kv(index).status().await.unwrap();
        cluster.nodes[index].kill();

        let identity = Identity {
            protocol_version: discovery::PROTOCOL_VERSION.into(),
            node_id: status.node_id,
            boot_nonce: 7,
            cluster_name: status.cluster_name,
            cluster_id: status.cluster_id,
            name: status.name,
            version: status.version,
            port: cluster.nodes[index].port.into(),
            feature_level: status.feature_level,
            ..Identity::default()
        };
        FakePeer { identity, ..FakePeer::default() }
    }

    /// Listens at `address` until the returned sender is dropped.
    pub fn serve(&self, address: &str) -> oneshot::Sender<()> {
        let (stop, stopped) = oneshot::channel();
        let (address, service) = (address.parse().unwrap(), RaftServer::new(self.clone()));
        let server = tonic::transport::Server::builder();
        tokio::spawn(server.serve_with_shutdown(address, service, async { drop(stopped.await) }));
        stop
    }
}

fn unimplemented<T>() -> Reply<T> {
    Err(Status::unimplemented(""))
}

#[tonic::async_trait]
impl Raft for FakePeer {
    type ConverseStream = Stream<v1::PeerWelcome>;
    type PullBlobStream = Stream<v1::PullBlobResponse>;
    type PullSnapshotStream = Stream<v1::PullSnapshotResponse>;
    type RelayStream = Stream<v1::RelayResponse>;
    type RenewStateStream = Stream<v1::RenewStateResponse>;

    async fn identify(&self, _: Request<v1::IdentifyRequest>) -> Reply<v1::IdentifyResponse> {
        let (me, member_addresses) = (Some(self.identity.clone()), self.member_addresses.clone());
        Ok(Response::new(v1::IdentifyResponse { me, member_addresses }))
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

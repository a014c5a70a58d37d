//! Tries a selection of a node's gRPC calls, one by one, to see which of them a caller may make.

use bytes::Bytes;
use proto::v1::{self, Reason};
use tokio_stream::once;
use tonic::Status;
use trust::KeyPair;

use crate::kv::{Failure, Kv};
use crate::raw::call_raw;

/// A call and its result.
#[derive(Debug)]
pub struct Probe {
    pub name: &'static str,
    pub answer: Result<(), Failure>,
}

impl Probe {
    /// Whether the node refused the call because the caller is not authorized. Any other answer, including a
    /// refusal for another reason, means that the caller was let in.
    pub fn is_denied(&self) -> bool {
        match &self.answer {
            Ok(()) => false,
            Err(failure) => {
                // An error of the transport, such as a refused handshake, has the reason `Unspecified`.
                matches!(
                    failure.reason,
                    Reason::Unspecified | Reason::Permission | Reason::Removed | Reason::LocalOnly
                )
            }
        }
    }
}

/// Makes calls of the `Raft` service as node `me`, to the node whose status is `to`. The terms and log
/// indexes are far ahead of the cluster's, so that an accepted message would be noticed.
pub async fn probe_as_node(kv: &Kv, me: u64, to: &v1::StatusResponse) -> Vec<Probe> {
    let mut raft = kv.raft();
    let cluster_id = to.cluster_id.clone();
    let identity = v1::Identity {
        protocol_version: u32::from(discovery::PROTOCOL_VERSION),
        node_id: me,
        cluster_name: to.cluster_name.clone(),
        cluster_id: cluster_id.clone(),
        name: "board".into(),
        port: 50_051,
        ..Default::default()
    };

    let term = to.term + 1_000;
    let frames = {
        use v1::peer_frame::{Hello, Part};
        use v1::peer_message::{Append, Campaign, Kind, PreVote, Vote};

        let last = Some(v1::LogId { term, index: to.last_index + 1_000 });
        let noop = v1::LogEntry {
            term,
            index: to.last_index + 1,
            payload: Some(v1::log_entry::Payload::Noop(true)),
            crc: 0,
        };
        let prev = Some(v1::LogId { term: to.term, index: to.last_index });
        let append = Append { prev, entries: vec![noop], commit: to.last_index + 1, ..Default::default() };
        let kinds = [
            Kind::Append(append),
            Kind::PreVote(PreVote { last }),
            Kind::Vote(Vote { last }),
            Kind::Campaign(Campaign {}),
        ];
        let messages = kinds.map(|kind| v1::PeerMessage { term, kind: Some(kind) }).into();

        let hello = Hello {
            protocol_version: u32::from(discovery::PROTOCOL_VERSION),
            cluster_id: cluster_id.clone(),
            from: me,
            to: to.node_id,
            port: 50_051,
            name: "board".into(),
            cluster_name: to.cluster_name.clone(),
            ..Default::default()
        };
        [Part::Hello(hello), Part::Messages(v1::PeerMessages { messages })]
            .map(|part| v1::PeerFrame { part: Some(part) })
    };

    let header = v1::push_blob_request::Header { cluster_id: cluster_id.clone(), from: me, to: to.node_id };
    let push = v1::PushBlobRequest { part: Some(v1::push_blob_request::Part::Header(header)) };
    let mark = Some(v1::LogId { term: to.term, index: to.snapshot_index });
    let snapshot =
        v1::PullSnapshotRequest { cluster_id: cluster_id.clone(), from: me, mark, after: Default::default() };
    let relay = v1::RelayRequest { cluster_id: cluster_id.clone(), from: me, ..Default::default() };
    let blob = v1::PullBlobRequest { cluster_id, from: me, hash: vec![7; 32].into(), offset: 0, length: 0 };

    vec![
        probe(
            "Raft.Identify",
            raft.identify(v1::IdentifyRequest { me: Some(identity), ..Default::default() }).await,
        ),
        // The result is the answer to the hello. The messages after it are sent in any case.
        probe("Raft.Converse", raft.converse(tokio_stream::iter(frames)).await),
        probe("Raft.PushBlob", raft.push_blob(once(push)).await),
        probe("Raft.PullBlob", raft.pull_blob(blob).await),
        probe("Raft.PullSnapshot", raft.pull_snapshot(snapshot).await),
        probe("Raft.Relay", raft.relay(once(relay)).await),
    ]
}

/// Makes calls that are meant for users and administrators.
pub async fn probe_as_user(kv: &Kv) -> Vec<Probe> {
    let csr = KeyPair::make().and_then(|key| key.csr()).expect("there is randomness");
    let mut admin = v1::admin_client::AdminClient::new(kv.channel());
    let kv_probe = |answer: Result<(), Failure>, name| Probe { name, answer };

    vec![
        probe("Health.Check", call_raw(kv.channel(), "/grpc.health.v1.Health/Check", Bytes::new()).await),
        probe("Admin.Status", kv.status().await),
        kv_probe(kv.get(b"load/0").await.map(drop), "Kv.Get"),
        kv_probe(kv.set(b"mine", "now").await, "Kv.Set"),
        kv_probe(kv.delete(b"load/0").await.map(drop), "Kv.Delete"),
        probe("Kv.List", kv.service().list(v1::ListRequest::default()).await),
        probe("Admin.ChangeMember", admin.change_member(v1::ChangeMemberRequest::default()).await),
        probe("Admin.TransferLeader", admin.transfer_leader(v1::TransferLeaderRequest::default()).await),
        probe("Admin.Compact", admin.compact(v1::CompactRequest {}).await),
        probe("Trust.NewToken", kv.trust().new_token(v1::NewTokenRequest::default()).await),
        probe("Trust.ListTokens", kv.trust().list_tokens(v1::ListTokensRequest {}).await),
        probe("Trust.Renew", kv.trust().renew(v1::RenewRequest { csr: csr.clone().into() }).await),
        probe("Trust.CreateCluster", kv.trust().create_cluster(v1::CreateClusterRequest { voters: 1 }).await),
        probe(
            "Trust.RecreateCluster",
            kv.trust().recreate_cluster(v1::RecreateClusterRequest::default()).await,
        ),
        probe("Trust.SaveAuthority", kv.trust().save_authority(v1::SaveAuthorityRequest {}).await),
        probe("Trust.JoinCluster", kv.trust().join_cluster(v1::JoinClusterRequest::default()).await),
        probe("Trust.LeaveCluster", kv.trust().leave_cluster(v1::LeaveClusterRequest::default()).await),
        probe("Trust.LocalLogin", kv.trust().local_login(v1::RenewRequest { csr: csr.into() }).await),
    ]
}

fn probe<T>(name: &'static str, answer: Result<T, Status>) -> Probe {
    Probe { name, answer: answer.map(drop).map_err(Failure::from) }
}

//! The JSON form of members, pending nodes and lost blobs.

use proto::v1::Role;
use serde::Serialize;
use serde_json::{Map, Value};

use super::bytes;
use crate::terminal::text::timestamp;
use client::view::{ClusterView, Intent, LostView, MemberView, PendingView, Standing, UploadView};

/// A blob of which no board has an intact copy.
#[derive(Serialize)]
pub struct LostBlob {
    pub hash: String,
    /// Some of the keys that refer to the blob, each `{"key"}` or `{"key_b64"}`.
    pub keys: Vec<Map<String, Value>>,
    /// Some of the incomplete uploads that have the blob as a part, each `{"upload", "key"}` or
    /// `{"upload", "key_b64"}`. `upload` is the number with which the upload's id in S3 begins.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub uploads: Vec<Map<String, Value>>,
}

/// A member of the cluster. The fields of its `SelfReport` are included only while it answers.
#[derive(Serialize)]
pub struct Member {
    pub node_id: String,
    pub name: String,
    pub addresses: Vec<String>,
    pub voter: bool,
    /// `voter`, `learner` or `outgoing` (a voter until the change in progress is done).
    pub kind: &'static str,
    /// Only for a learner: `stay`, `promote` or `replace`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub intent: Option<&'static str>,
    /// Only for a learner that will replace a voter: the id of that voter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// Whether the member answered this client.
    pub reachable: bool,
    /// Why the member is not reachable, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why_unreachable: Option<String>,
    /// The time since the leader heard from the member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_contact_ms: Option<u64>,
    /// When the member went down by the boards' clocks; absent while it is up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down_since: Option<String>,
    /// The number of entries by which the member lags behind the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// The applied index up to which the member has every blob.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub whole_index: Option<u64>,
    pub snapshot_under_way: bool,
    /// The highest feature level that its version understands.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<u32>,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub own: Option<SelfReport>,
}

/// What a member reports about itself.
#[derive(Serialize)]
pub struct SelfReport {
    /// `follower`, `candidate` or `leader`.
    pub role: &'static str,
    pub term: u64,
    pub version: String,
    pub free_bytes: u64,
    /// The free space below which new data is refused.
    pub low_mark_bytes: u64,
    /// The free space above the low mark, as in `df`.
    pub available_bytes: u64,
    /// Whether the node is short of disk space.
    pub room_low: bool,
    /// The disk space that the store uses; present only while the node is short of space.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub store_bytes: Option<u64>,
    /// The disk space that other files use; present together with `store_bytes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other_bytes: Option<u64>,
    /// Values in its database that are damaged and not repaired yet.
    pub values_damaged: u64,
    /// Whether the tables of its database are damaged.
    pub database_damaged: bool,
    pub last_index: u64,
    /// The last entry that a recovery from this node would keep; absent if the node does not report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reach_term: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reach_index: Option<u64>,
    pub durable_index: u64,
    pub commit_index: u64,
    pub applied_index: u64,
    /// The hash of the state at `applied_index`.
    pub state_hash: String,
    pub blobs_missing: u64,
    /// The number of missing blobs fetched so far; present only while the node fetches them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blobs_fetched: Option<u64>,
    /// The estimated seconds until all missing blobs are fetched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refill_left_s: Option<u64>,
    /// Whether the node serves the network without encryption or authentication.
    pub insecure: bool,
    /// Whether clients and other nodes have to prove their identity to it.
    pub closed: bool,
    /// Seconds of cluster time until its certificate expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_left_s: Option<u64>,
    /// The number of clients and nodes that have failed to authenticate since the node's start.
    pub refused: u64,
    pub entries_sent: u64,
    pub leader_changes: u64,
    /// The log begins after this index.
    pub mark_index: u64,
    pub log_bytes: u64,
    /// How long the current write to the Raft log has taken so far; 0 if none is in progress.
    pub disk_waits_ms: u64,
    /// The index of the newest snapshot; 0 if there is none.
    pub snapshot_index: u64,
    /// Why the node must not count in a quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suspect: Option<String>,
    /// A message if the nodes' states differ, and it is unknown which is right.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alarm: Option<String>,
}

/// A node that belongs to no cluster.
#[derive(Serialize)]
pub struct PendingNode {
    pub node_id: String,
    pub name: String,
    pub address: String,
    pub why: String,
    /// Whether it was a member and has been removed. Its id can never be used again, but its board can join
    /// under a new id.
    pub removed: bool,
    /// The unreachable voter that it most likely should replace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier_id: Option<String>,
}

impl From<&LostView> for LostBlob {
    fn from(lost: &LostView) -> LostBlob {
        let upload = |upload: &UploadView| {
            let mut fields = bytes("key", &upload.key);
            fields.insert("upload".into(), upload.number.into());
            fields
        };
        LostBlob {
            hash: hex::encode(&lost.hash),
            keys: lost.keys.iter().map(|key| bytes("key", key)).collect(),
            uploads: lost.uploads.iter().map(upload).collect(),
        }
    }
}

impl Member {
    pub(crate) fn new(member: &MemberView, view: &ClusterView) -> Member {
        let (kind, intent, replaces) = match member.standing {
            Standing::Voter => ("voter", None, None),
            Standing::Outgoing => ("outgoing", None, None),
            Standing::Learner(Intent::Stay) => ("learner", Some("stay"), None),
            Standing::Learner(Intent::Promote) => ("learner", Some("promote"), None),
            Standing::Learner(Intent::Replace(old)) => ("learner", Some("replace"), Some(node_id(old))),
        };
        Member {
            node_id: node_id(member.node_id),
            name: member.name.clone(),
            addresses: member.addresses.clone(),
            voter: member.voter,
            kind,
            intent,
            replaces,
            reachable: member.status.is_some(),
            why_unreachable: member.why_silent.clone(),
            last_contact_ms: member.last_contact_ms,
            down_since: view.down_since_ms(member.node_id).map(timestamp),
            lag: member.lag,
            whole_index: member.whole_index,
            snapshot_under_way: member.snapshot_under_way,
            feature_level: member.feature_level,
            own: member.status.as_ref().map(SelfReport::from),
        }
    }
}

impl From<&proto::v1::StatusResponse> for SelfReport {
    fn from(status: &proto::v1::StatusResponse) -> SelfReport {
        SelfReport {
            role: role(status.role()),
            term: status.term,
            version: status.version.clone(),
            free_bytes: status.free_bytes,
            low_mark_bytes: status.low_mark_bytes,
            available_bytes: status.available_bytes(),
            room_low: status.room_low,
            store_bytes: status.disk_usage.map(|usage| usage.store_bytes),
            other_bytes: status.disk_usage.map(|usage| usage.other_bytes),
            values_damaged: status.values_damaged,
            database_damaged: status.database_damaged,
            last_index: status.last_index,
            reach_term: status.reach_term,
            reach_index: status.reach_index,
            durable_index: status.durable_index,
            commit_index: status.commit_index,
            applied_index: status.applied_index,
            state_hash: hex::encode(&status.state_hash),
            blobs_missing: status.blobs_missing,
            blobs_fetched: status.refill.map(|refill| refill.fetched),
            refill_left_s: status.refill.and_then(|refill| refill.left_s),
            insecure: status.insecure,
            closed: status.closed,
            certificate_left_s: status.certificate_left_s,
            refused: status.refused,
            entries_sent: status.entries_sent,
            leader_changes: status.leader_changes,
            mark_index: status.mark_index,
            log_bytes: status.log_bytes,
            disk_waits_ms: status.disk_waits_ms,
            snapshot_index: status.snapshot_index,
            suspect: Some(status.suspect.clone()).filter(|why| !why.is_empty()),
            alarm: Some(status.alarm.clone()).filter(|alarm| !alarm.is_empty()),
        }
    }
}

impl From<&PendingView> for PendingNode {
    fn from(pending: &PendingView) -> PendingNode {
        PendingNode {
            node_id: node_id(pending.node_id),
            name: pending.name.clone(),
            address: pending.address.clone(),
            why: pending.why.clone(),
            removed: pending.removed,
            earlier_id: pending.earlier.map(node_id),
        }
    }
}

pub fn role(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Candidate => "candidate",
        Role::Follower => "follower",
        Role::Unspecified => "unknown",
    }
}

pub fn node_id(id: u64) -> String {
    format!("{id:016x}")
}

//! A leader never removes entries from its own log.

use raft::{Batch, NodeId};

use super::{Property, Verdict};

/// Checks that a leader's batch neither truncates its log nor installs a snapshot.
pub fn leader_append_only(id: NodeId, batch: &Batch) -> Verdict {
    let removes_entries = batch.truncate.is_some() || batch.install.is_some();
    Property::LeaderAppendOnly.holds(!removes_entries, || format!("leader {id:?} hands out {batch:?}"))
}

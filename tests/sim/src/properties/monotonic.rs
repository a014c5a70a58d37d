//! A member's term never decreases, not even after a crash. Its commit index and applied index never decrease
//! while its process runs.

use std::collections::BTreeMap;

use raft::{Index, NodeId, Term};

use super::{Property, Verdict};

#[derive(Debug, Default)]
pub struct Monotonic {
    members: BTreeMap<NodeId, SeenProgress>,
}

/// A member's progress at its last check.
#[derive(Clone, Copy, Debug, Default)]
struct SeenProgress {
    /// The newest term that the member has sent to others.
    sent: Term,
    boot: u64,
    term: Term,
    commit: Index,
    applied: Index,
}

impl Monotonic {
    /// Records a member's progress, and checks that it has neither gone back nor applied uncommitted entries.
    /// `boot` tells its processes apart: after a restart, only a term that it has sent must survive.
    pub fn check_progress(
        &mut self,
        id: NodeId,
        boot: u64,
        term: Term,
        commit: Index,
        applied: Index,
    ) -> Verdict {
        let seen = self.members.entry(id).or_default();
        let before = *seen;
        let sent = before.sent;
        *seen = SeenProgress { sent, boot, term, commit, applied };

        let same_run = before.boot == boot;
        let forward =
            !same_run || (term >= before.term && commit >= before.commit && applied >= before.applied);
        Property::Monotonic.holds(forward && term >= sent && applied <= commit, || {
            format!("{id:?} goes from {before:?} to {term:?}, commit {commit}, applied {applied}")
        })
    }

    /// Records the term of an outgoing message, and checks that the member has not sent a later one before.
    pub fn check_sent(&mut self, id: NodeId, term: Term) -> Verdict {
        let seen = self.members.entry(id).or_default();
        let forward = term >= seen.sent;
        seen.sent = term;
        Property::Monotonic.holds(forward, || format!("{id:?} speaks in {term:?} after a later term"))
    }
}

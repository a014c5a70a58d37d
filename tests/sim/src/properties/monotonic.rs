//! A member's term never decreases, not even after a crash. Its commit index and applied index never decrease
//! while its process runs.

use std::collections::BTreeMap;

use raft::{Index, NodeId, Term};

use super::{Property, Verdict};

#[derive(Debug, Default)]
pub struct Monotonic {
    members: BTreeMap<NodeId, SeenProgress>,
}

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

    /// Checks a term that the member sends to others.
    pub fn check_sent(&mut self, id: NodeId, term: Term) -> Verdict {
        let seen = self.members.entry(id).or_default();
        let forward = term >= seen.sent;
        seen.sent = term;
        Property::Monotonic.holds(forward, || format!("{id:?} speaks in {term:?} after a later term"))
    }
}

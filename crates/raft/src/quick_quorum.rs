//! Saves messages and syncs while a quorum answers in less than a tick.
//!
//! Clients that ask again as soon as they have their answers cause many commits or read rounds in each tick, and only
//! the first quorum's answers matter for each. So for the rest of that tick:
//! - the peers that were late get no new entries and no rounds. The next tick brings them all of these entries in one
//!   message, for one sync;
//! - new entries gather while a peer syncs earlier ones, because it could not begin with them anyway.
//!
//! Invariants:
//! - this only delays messages, as a network may. It has no say in what counts as committed or confirmed;
//! - nothing is held back beyond the next tick. So a member of the quorum that fails costs one tick at most;
//! - nothing is held back where answers take longer than a tick;
//! - nothing is held back from a peer that has asked for a read index in this tick: its clients wait for the entries
//!   and for the commit index.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Index, NodeId, progress::Progress};

/// So many entries are worth a message of their own, which can travel while the peer syncs.
pub const GATHERED_ENTRIES_MAX: u64 = 64;

/// What a leader has learned about the speed of its peers in the current tick.
#[derive(Clone, Debug)]
pub struct QuickQuorum {
    entries: Race,
    rounds: Race,
    /// Whether the previous tick committed an entry that it had appended.
    was_quick: bool,
    /// The peers that have asked for a read index.
    readers: BTreeSet<NodeId>,
}

/// The answers to entries or to rounds. They are kept apart, because only the former wait for a disk.
#[derive(Clone, Debug)]
struct Race {
    /// The last index or round number from before this tick.
    before: u64,
    /// The peers that the latest quorum did without; `None` until a quorum has answered something of this tick.
    late: Option<Vec<NodeId>>,
}

impl QuickQuorum {
    /// Only answers beyond this index and this round tell who is quick.
    pub fn after(index: Index, round: u64) -> QuickQuorum {
        let after = |before| Race { before, late: None };
        QuickQuorum {
            entries: after(index),
            rounds: after(round),
            was_quick: false,
            readers: BTreeSet::new(),
        }
    }

    /// A tick begins with this last index and this latest round.
    pub fn tick(&mut self, index: Index, round: u64) {
        *self = QuickQuorum { was_quick: self.entries.late.is_some(), ..QuickQuorum::after(index, round) };
    }

    pub fn committed(&mut self, index: Index, peers: &BTreeMap<NodeId, Progress>) {
        self.entries.won(index, peers, Progress::standing);
    }

    pub fn confirmed(&mut self, round: u64, peers: &BTreeMap<NodeId, Progress>) {
        self.rounds.won(round, peers, |peer| peer.round);
    }

    pub fn note_reader(&mut self, id: NodeId) {
        self.readers.insert(id);
    }

    /// Whether the entries up to `last` that this peer lacks can wait.
    pub fn holds_entries(&self, id: NodeId, peer: &Progress, last: Index) -> bool {
        let are_new = peer.next > self.entries.before;
        let is_quick = self.was_quick || self.entries.late.is_some();
        let gathers = is_quick && peer.has_inflight() && last + 1 < peer.next + GATHERED_ENTRIES_MAX;
        are_new && !self.readers.contains(&id) && (gathers || self.entries.late().contains(&id))
    }

    /// Whether a new round leaves this peer out.
    pub fn rounds_skip(&self, id: NodeId) -> bool {
        self.rounds.late().contains(&id) && !self.readers.contains(&id)
    }

    /// Whether rounds may leave some peer out.
    pub fn rounds_skip_any_peer(&self) -> bool {
        !self.rounds.late().is_empty()
    }
}

impl Race {
    /// A quorum has reached this index or round number. `standing` tells how far a peer is.
    fn won(&mut self, number: u64, peers: &BTreeMap<NodeId, Progress>, standing: fn(&Progress) -> u64) {
        if number > self.before {
            self.late =
                Some(peers.iter().filter(|(_, peer)| standing(peer) < number).map(|(id, _)| *id).collect());
        }
    }

    fn late(&self) -> &[NodeId] {
        self.late.as_deref().unwrap_or_default()
    }
}

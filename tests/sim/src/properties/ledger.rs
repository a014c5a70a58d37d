//! The committed log. Each entry is recorded as the first member to commit it had it.

use raft::{Entry, Index, LogId, Membership, NodeId, Payload, Term};
use replica::state::Outcome;

#[derive(Debug, Default)]
pub struct Ledger {
    entries: Vec<CommittedEntry>,
    memberships: Vec<(Index, Membership)>,
}

#[derive(Debug)]
pub struct CommittedEntry {
    pub id: LogId,
    pub digest: u64,
    /// The term of the member that committed it.
    pub by: Term,
    /// The nodes that had it on their disks at that time.
    pub holders: Vec<NodeId>,
    /// The outcome according to a plain map; `None` if the entry is no command.
    pub outcome: Option<Outcome>,
}

impl Ledger {
    /// Creates the empty ledger of a cluster that starts with this configuration.
    pub fn started(membership: Membership) -> Ledger {
        Ledger { entries: Vec::new(), memberships: vec![(0, membership)] }
    }

    /// The index of the last committed entry; 0 if there is none.
    pub fn end(&self) -> Index {
        self.entries.len() as Index
    }

    pub fn at(&self, index: Index) -> Option<&CommittedEntry> {
        self.entries.get(index.checked_sub(1)? as usize)
    }

    pub fn all(&self) -> &[CommittedEntry] {
        &self.entries
    }

    /// All configurations; the newest is the last.
    pub fn memberships(&self) -> &[(Index, Membership)] {
        &self.memberships
    }

    /// The newest committed configuration.
    pub fn membership(&self) -> &Membership {
        &self.memberships.last().expect("there is one from the start").1
    }

    pub fn push(&mut self, entry: &Entry, committed: CommittedEntry) {
        assert_eq!(entry.id.index, self.end() + 1, "entries are committed in order");
        if let Payload::Membership(membership) = &entry.payload {
            self.memberships.push((entry.id.index, membership.clone()));
        }
        self.entries.push(committed);
    }
}

/// A fast, non-cryptographic hash of an entry's term and payload, for comparing copies of the entry.
pub fn digest(entry: &Entry) -> u64 {
    let mut hash = entry.id.term.0 ^ 0xcbf2_9ce4_8422_2325;
    let mut mix = |word: u64| hash = (hash ^ word).wrapping_mul(0x0100_0000_01b3).rotate_left(23);

    match &entry.payload {
        Payload::Noop => mix(1),
        Payload::Command(bytes) => {
            mix(2);
            let (words, rest) = bytes.as_chunks::<8>();
            words.iter().for_each(|word| mix(u64::from_le_bytes(*word)));
            rest.iter().for_each(|byte| mix(u64::from(*byte)));
        }
        Payload::Membership(membership) => {
            mix(3);
            for set in [&membership.voters, &membership.outgoing] {
                mix(set.len() as u64);
                set.iter().for_each(|id| mix(id.0));
            }
            for (id, intent) in &membership.learners {
                mix(id.0);
                mix(match intent {
                    raft::Intent::Stay => 0,
                    raft::Intent::Promote => 1,
                    raft::Intent::Replace(old) => 2 + old.0,
                });
            }
        }
    }
    hash
}

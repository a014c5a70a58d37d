//! Two logs that contain the same entry (same index and term) are equal up to that entry.
//!
//! This follows by induction if every copy of an entry has the same content and the same term in the entry
//! before it.

use raft::{Entry, LogId, Term};

use super::{Property, Verdict, digest};

#[derive(Debug, Default)]
pub struct LogMatching {
    /// All entries that any log ever contained, by index.
    seen: Vec<Vec<SeenEntry>>,
}

#[derive(Clone, Copy, Debug)]
struct SeenEntry {
    term: Term,
    prev_term: Term,
    digest: u64,
}

impl LogMatching {
    /// Records an entry that a member appends, and checks it against the first copy with the same id.
    /// `prev_term` is the term of the entry before it in that member's log.
    pub fn appended(&mut self, entry: &Entry, prev_term: Term) -> Verdict {
        let index = entry.id.index as usize;
        let term = entry.id.term;
        if self.seen.len() <= index {
            self.seen.resize_with(index + 1, Vec::new);
        }

        let digest = digest(entry);
        match self.seen[index].iter().find(|seen| seen.term == term) {
            None => {
                self.seen[index].push(SeenEntry { term, prev_term, digest });
                Ok(())
            }
            Some(seen) => {
                let same = seen.prev_term == prev_term && seen.digest == digest;
                Property::LogMatching.holds(same, || {
                    format!(
                        "entry {} stands behind {:?} here and {prev_term:?} there, or holds something else",
                        entry.id, seen.prev_term
                    )
                })
            }
        }
    }

    /// The digest of the entry with this id; `None` if no member has appended it.
    pub fn digest_of(&self, id: LogId) -> Option<u64> {
        self.seen.get(id.index as usize)?.iter().find(|seen| seen.term == id.term).map(|seen| seen.digest)
    }
}

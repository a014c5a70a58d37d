//! Lock leases: when the leader last had contact with each holder. No I/O.

use std::{collections::HashMap, time::Duration};

use raft::Index;
use replica::state::Lock;
use tokio::time::Instant;

/// The leases known to one leader in one term.
#[derive(Debug, Default)]
pub struct Leases {
    term: u64,
    /// By fencing number, which is unique to each lock.
    holders: HashMap<Index, Holder>,
}

#[derive(Debug)]
struct Holder {
    name: String,
    lease: Duration,
    heard: Instant,
    is_given_up: bool,
}

/// A lock to free, and the term in which its holder was silent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Silent {
    pub name: String,
    pub fence: Index,
    pub term: u64,
}

impl Leases {
    /// Records which locks are held, as read by this leader of `term`. The lease of a lock that is new here
    /// starts now.
    ///
    /// `now` is called here, because it must not be earlier than any call of [`Leases::hear`] that did not find
    /// the lock.
    pub fn see(&mut self, term: u64, held: Vec<Lock>, now: impl FnOnce() -> Instant) {
        if term != self.term {
            *self = Leases { term, holders: HashMap::new() };
        }
        let now = now();
        let new = |lock: Lock| Holder {
            name: lock.name,
            lease: Duration::from_secs(lock.silence_s.into()),
            heard: now,
            is_given_up: false,
        };
        let mut known = std::mem::take(&mut self.holders);
        let holder = |lock: Lock| (lock.fence, known.remove(&lock.fence).unwrap_or_else(|| new(lock)));
        self.holders = held.into_iter().map(holder).collect();
    }

    /// Records a renewal of this fencing number at the leader of `term`. False if it is too late, because the
    /// lock is being freed.
    pub fn hear(&mut self, term: u64, fence: Index, now: Instant) -> bool {
        // A lock that expired in an earlier term may not have been freed, and another leader may have renewed it
        // since.
        if term != self.term {
            return true;
        }
        // The lease of a lock that is not known here starts later.
        let Some(holder) = self.holders.get_mut(&fence) else { return true };
        holder.heard = holder.heard.max(now);
        !holder.is_given_up
    }

    /// The locks whose leases have expired. From now on they cannot be renewed. They are returned again until
    /// they are free.
    pub fn give_up(&mut self, now: Instant) -> Vec<Silent> {
        let mut silent = Vec::new();
        for (fence, holder) in &mut self.holders {
            holder.is_given_up |= now.saturating_duration_since(holder.heard) > holder.lease;
            if holder.is_given_up {
                silent.push(Silent { name: holder.name.clone(), fence: *fence, term: self.term });
            }
        }
        silent
    }
}

#[cfg(test)]
mod tests {
    use replica::WallTime;

    use super::*;

    fn lock(fence: Index) -> Lock {
        let since = WallTime { ms: 0, is_certain: false };
        Lock { name: format!("lock {fence}"), holder: [0; 16], who: "pi".into(), silence_s: 10, since, fence }
    }

    fn fences(silent: &[Silent]) -> Vec<Index> {
        let mut fences: Vec<Index> = silent.iter().map(|silent| silent.fence).collect();
        fences.sort_unstable();
        fences
    }

    #[test]
    fn only_the_locks_of_silent_holders_are_given_up_and_then_for_good() {
        let (start, at) = (Instant::now(), |s| Duration::from_secs(s));
        let mut leases = Leases::default();
        leases.see(1, vec![lock(5), lock(6)], || start);
        assert!(leases.hear(1, 6, start + at(4)));
        assert_eq!(leases.give_up(start + at(10)), [], "the last instant still belongs to the holder");
        assert_eq!(fences(&leases.give_up(start + at(11))), [5]);
        assert!(!leases.hear(1, 5, start + at(11)), "it may be free at any moment");
        assert_eq!(fences(&leases.give_up(start + at(12))), [5], "until an entry has freed it");
        leases.see(1, vec![lock(6)], || start + at(12));
        assert_eq!(fences(&leases.give_up(start + at(14))), []);
        assert_eq!(fences(&leases.give_up(start + at(15))), [6]);
    }

    #[test]
    fn new_term_restarts_all_leases() {
        let (start, at) = (Instant::now(), |s| Duration::from_secs(s));
        let mut leases = Leases::default();
        leases.see(1, vec![lock(5)], || start);
        assert_eq!(fences(&leases.give_up(start + at(60))), [5]);
        // Another node has led meanwhile, and renewed the lock.
        assert!(leases.hear(3, 5, start + at(60)), "it is not lost, although this node gave it up once");
        leases.see(3, vec![lock(5)], || start + at(60));
        assert!(leases.hear(3, 5, start + at(61)));
        assert_eq!(leases.give_up(start + at(71)), []);
        let expected = Silent { name: "lock 5".into(), fence: 5, term: 3 };
        assert_eq!(leases.give_up(start + at(72)), [expected]);
    }
}

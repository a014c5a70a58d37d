//! Lock leases: when the leader last had contact with each holder. No I/O.

use std::{collections::HashMap, time::Duration};

use raft::Index;
use replica::state::Lock;
use tokio::time::Instant;

/// The leases known to one leader in one term.
#[derive(Debug, Default)]
pub struct Leases {
    term: u64,
    /// The holders by fencing number, which is unique to each acquisition of a lock.
    holders: HashMap<Index, Holder>,
}

#[derive(Debug)]
struct Holder {
    name: String,
    lease: Duration,
    renewed_at: Instant,
    is_expired: bool,
}

/// A lock to free, and the term in which its holder was silent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredLease {
    pub name: String,
    pub fence: Index,
    pub term: u64,
}

impl Leases {
    /// Records which locks are held, as read by this leader of `term`. The lease of a lock that is new here
    /// starts now.
    ///
    /// `now` is called here, because it must not be earlier than any call of [`Leases::renew`] that did not
    /// find the lock.
    pub fn set_held_locks(&mut self, term: u64, held: Vec<Lock>, now: impl FnOnce() -> Instant) {
        if term != self.term {
            *self = Leases { term, holders: HashMap::new() };
        }

        let now = now();
        let new_holder = |lock: Lock| Holder {
            name: lock.name,
            lease: Duration::from_secs(lock.silence_s.into()),
            renewed_at: now,
            is_expired: false,
        };
        let mut known = std::mem::take(&mut self.holders);
        let holder = |lock: Lock| (lock.fence, known.remove(&lock.fence).unwrap_or_else(|| new_holder(lock)));
        self.holders = held.into_iter().map(holder).collect();
    }

    /// Records a renewal of this fencing number at the leader of `term`. False if it is too late, because the
    /// lock is being freed.
    pub fn renew(&mut self, term: u64, fence: Index, now: Instant) -> bool {
        // A lock that expired in an earlier term may not have been freed, and another leader may have renewed
        // it since.
        if term != self.term {
            return true;
        }

        // The lease of a lock that is not known here starts later.
        let Some(holder) = self.holders.get_mut(&fence) else { return true };
        holder.renewed_at = holder.renewed_at.max(now);
        !holder.is_expired
    }

    /// The locks whose leases have expired. From now on they cannot be renewed. They are returned again until
    /// they are free.
    pub fn expire(&mut self, now: Instant) -> Vec<ExpiredLease> {
        let mut expired = Vec::new();
        for (fence, holder) in &mut self.holders {
            holder.is_expired |= now.saturating_duration_since(holder.renewed_at) > holder.lease;
            if holder.is_expired {
                expired.push(ExpiredLease { name: holder.name.clone(), fence: *fence, term: self.term });
            }
        }
        expired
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

    fn fences(expired: &[ExpiredLease]) -> Vec<Index> {
        let mut fences: Vec<Index> = expired.iter().map(|expired| expired.fence).collect();
        fences.sort_unstable();
        fences
    }

    #[test]
    fn only_the_locks_of_silent_holders_are_given_up_and_then_for_good() {
        let start = Instant::now();
        let at = |s| Duration::from_secs(s);
        let mut leases = Leases::default();
        leases.set_held_locks(1, vec![lock(5), lock(6)], || start);
        assert!(leases.renew(1, 6, start + at(4)));
        assert_eq!(leases.expire(start + at(10)), [], "the last instant still belongs to the holder");
        assert_eq!(fences(&leases.expire(start + at(11))), [5]);
        assert!(!leases.renew(1, 5, start + at(11)), "it may be free at any moment");
        assert_eq!(fences(&leases.expire(start + at(12))), [5], "until an entry has freed it");
        leases.set_held_locks(1, vec![lock(6)], || start + at(12));
        assert_eq!(fences(&leases.expire(start + at(14))), []);
        assert_eq!(fences(&leases.expire(start + at(15))), [6]);
    }

    #[test]
    fn new_term_restarts_all_leases() {
        let start = Instant::now();
        let at = |s| Duration::from_secs(s);
        let mut leases = Leases::default();
        leases.set_held_locks(1, vec![lock(5)], || start);
        assert_eq!(fences(&leases.expire(start + at(60))), [5]);
        // Another node has led meanwhile, and renewed the lock.
        assert!(leases.renew(3, 5, start + at(60)), "it is not lost, although this node gave it up once");
        leases.set_held_locks(3, vec![lock(5)], || start + at(60));
        assert!(leases.renew(3, 5, start + at(61)));
        assert_eq!(leases.expire(start + at(71)), []);
        let expected = ExpiredLease { name: "lock 5".into(), fence: 5, term: 3 };
        assert_eq!(leases.expire(start + at(72)), [expected]);
    }
}

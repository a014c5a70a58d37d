//! The wait queues of locks, in order of arrival at the leader.
//!
//! A caller waits for a limited time and then asks again. It keeps its position if it returns soon.
//! Meanwhile, a lock that becomes free goes to the next waiter that is present.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use tokio::{sync::Notify, time::Instant};

/// The most waiters in all queues together.
const WAITERS_MAX: usize = 1_000;
/// How long an absent caller keeps its position.
const POSITION_KEPT: Duration = Duration::from_secs(5);

pub type HolderId = [u8; 16];

#[derive(Debug, Default)]
pub struct WaitQueues {
    /// The queues by lock name. No queue is empty.
    waiters: HashMap<String, VecDeque<Waiter>>,
    /// The number of the latest call of `join`. It tells a holder's calls apart.
    last_call: u64,
}

#[derive(Debug)]
struct Waiter {
    holder: HolderId,
    /// A description of the waiter, for people.
    who: String,
    caller: Presence,
}

/// Whether a waiter has a call in progress, or else when its last call ended.
#[derive(Debug)]
enum Presence {
    Here { call: u64, wakeup: Arc<Notify> },
    Gone(Instant),
}

/// Identifies one waiting call in the queue of the lock `name`.
#[derive(Debug)]
pub struct Ticket {
    pub name: String,
    call: u64,
    /// Notified when it may be the caller's turn.
    pub wakeup: Arc<Notify>,
}

impl WaitQueues {
    /// Adds a caller to the queue, or restores its position. `None` if there are too many waiters.
    pub fn join(&mut self, name: &str, holder: HolderId, who: &str) -> Option<Ticket> {
        self.last_call += 1;
        let call = self.last_call;
        let wakeup = Arc::new(Notify::new());
        let caller = Presence::Here { call, wakeup: wakeup.clone() };

        let waiter_count = self.waiters.values().map(VecDeque::len).sum::<usize>();
        let waiters = self.waiters.get_mut(name);
        match waiters.and_then(|waiters| waiters.iter_mut().find(|waiter| waiter.holder == holder)) {
            Some(waiter) => waiter.caller = caller,
            None if waiter_count >= WAITERS_MAX => return None,
            None => self.waiters.entry(name.into()).or_default().push_back(Waiter {
                holder,
                who: who.into(),
                caller,
            }),
        }
        Some(Ticket { name: name.into(), call, wakeup })
    }

    /// Describes the present waiters for a lock, the next holder first.
    pub fn waiters(&self, name: &str) -> Vec<String> {
        let waiters = self.waiters.get(name).into_iter().flatten();
        let present = waiters.filter(|waiter| matches!(waiter.caller, Presence::Here { .. }));
        present.map(|waiter| waiter.who.clone()).collect()
    }

    /// Whether no present waiter has waited longer.
    pub fn is_first(&self, ticket: &Ticket) -> bool {
        self.first_present(&ticket.name).is_none_or(|(call, _)| call == ticket.call)
    }

    /// Whether a caller that is not waiting may take the lock: no other waiter is present, or all of them are
    /// behind the position that this caller has from an earlier call.
    pub fn may_go_first(&self, name: &str, holder: HolderId) -> bool {
        let is_here = |waiter: &&Waiter| matches!(waiter.caller, Presence::Here { .. });
        let next = |waiters: &VecDeque<Waiter>| {
            waiters
                .iter()
                .find(|waiter| waiter.holder == holder || is_here(waiter))
                .map(|waiter| waiter.holder)
        };
        self.waiters.get(name).and_then(next).is_none_or(|next| next == holder)
    }

    /// Ends a caller's wait. If it `is_served`, it gives up its position; otherwise it keeps that for
    /// `POSITION_KEPT`.
    pub fn leave(&mut self, ticket: &Ticket, is_served: bool, now: Instant) {
        let Some(waiters) = self.waiters.get_mut(&ticket.name) else { return };
        let is_of_call =
            |waiter: &Waiter| matches!(waiter.caller, Presence::Here { call, .. } if call == ticket.call);
        // If the same holder has asked again meanwhile, the position belongs to that call.
        let Some(at) = waiters.iter().position(is_of_call) else { return };

        if is_served {
            waiters.remove(at);
            if waiters.is_empty() {
                self.waiters.remove(&ticket.name);
            }
        } else {
            waiters[at].caller = Presence::Gone(now);
            // The caller may have left just when it was its turn.
            self.wake(&ticket.name);
        }
    }

    /// Wakes the first present waiter, because the lock may be free.
    pub fn wake(&self, name: &str) {
        if let Some((_, wakeup)) = self.first_present(name) {
            wakeup.notify_one();
        }
    }

    /// Wakes the first present waiter of each free lock.
    pub fn wake_free(&self, is_free: impl Fn(&str) -> bool) {
        self.waiters.keys().filter(|name| is_free(name)).for_each(|name| self.wake(name));
    }

    pub fn wake_all(&self) {
        for waiter in self.waiters.values().flatten() {
            if let Presence::Here { wakeup, .. } = &waiter.caller {
                wakeup.notify_one();
            }
        }
    }

    /// Removes the callers that have not come back.
    pub fn remove_absent(&mut self, now: Instant) {
        let is_kept = |waiter: &Waiter| match waiter.caller {
            Presence::Here { .. } => true,
            Presence::Gone(since) => now.saturating_duration_since(since) < POSITION_KEPT,
        };
        self.waiters.retain(|_, waiters| {
            waiters.retain(is_kept);
            !waiters.is_empty()
        });
    }

    /// Returns the call number and the wake-up signal of the first waiter that is present.
    fn first_present(&self, name: &str) -> Option<(u64, &Arc<Notify>)> {
        self.waiters.get(name)?.iter().find_map(|waiter| match &waiter.caller {
            Presence::Here { call, wakeup } => Some((*call, wakeup)),
            Presence::Gone(_) => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::timeout;

    use super::*;

    async fn is_woken(ticket: &Ticket) -> bool {
        timeout(Duration::ZERO, ticket.wakeup.notified()).await.is_ok()
    }

    #[tokio::test]
    async fn the_first_one_who_is_here_gets_its_turn() {
        let mut queue = WaitQueues::default();
        let now = Instant::now();
        let [first, second, other] =
            [("a", 1), ("a", 2), ("b", 3)].map(|(name, holder)| queue.join(name, [holder; 16], "").unwrap());
        queue.wake("a");
        assert!(is_woken(&first).await && !is_woken(&second).await && !is_woken(&other).await);
        assert!(queue.is_first(&first) && !queue.is_first(&second) && queue.is_first(&other));

        queue.leave(&first, false, now);
        assert!(is_woken(&second).await, "the first one may have left the free lock behind");
        let again = queue.join("a", [1; 16], "").unwrap();
        assert!(queue.is_first(&again), "it was back soon");
        queue.leave(&first, false, now);
        assert!(queue.is_first(&again), "the end of its old call changes nothing");

        queue.leave(&again, true, now);
        assert!(queue.is_first(&second));
        queue.wake_free(|name| name == "b");
        assert!(is_woken(&other).await && !is_woken(&second).await);
    }

    #[test]
    fn who_does_not_wait_overtakes_nobody_who_does() {
        let mut queue = WaitQueues::default();
        let now = Instant::now();
        assert!(queue.may_go_first("a", [1; 16]));
        let [first, second] = [2, 3].map(|holder| queue.join("a", [holder; 16], "").unwrap());
        assert!(!queue.may_go_first("a", [1; 16]) && queue.may_go_first("b", [1; 16]));
        queue.leave(&first, false, now);
        assert!(queue.may_go_first("a", [2; 16]), "it has waited for longer than all others");
        assert!(!queue.may_go_first("a", [1; 16]), "the second one is still here");
        queue.leave(&second, false, now);
        assert!(queue.may_go_first("a", [1; 16]), "a free lock waits for nobody who has gone");
    }

    #[test]
    fn waiters_are_limited_and_forgotten() {
        let mut queue = WaitQueues::default();
        let now = Instant::now();
        let holder = |number: usize| [(number >> 8) as u8, number as u8].repeat(8).try_into().unwrap();
        let tickets: Vec<Ticket> =
            (0..WAITERS_MAX).map(|n| queue.join("a", holder(n), "").unwrap()).collect();
        assert!(queue.join("b", holder(WAITERS_MAX), "").is_none());
        assert!(queue.join("a", holder(7), "").is_some(), "it is queued");
        queue.leave(&tickets[0], false, now);
        queue.remove_absent(now);
        assert!(queue.join("b", holder(WAITERS_MAX), "").is_none(), "the position is still kept");
        queue.remove_absent(now + POSITION_KEPT);
        assert!(queue.join("b", holder(WAITERS_MAX), "").is_some());
    }
}

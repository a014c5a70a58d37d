//! Lets one board at a time receive the state.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use raft::NodeId;

/// Cheap to clone; all clones share the same turn.
#[derive(Clone, Default)]
pub struct Turns(Arc<Mutex<Taken>>);

#[derive(Default)]
struct Taken {
    by: Option<(NodeId, Instant)>,
    /// Counts the turns, so that the end of an earlier one does not end the current one.
    number: u64,
}

/// One board's turn. It ends when this is dropped, or when its time is over.
pub struct Turn {
    turns: Turns,
    number: u64,
}

impl Turns {
    /// `None` if another board has the turn. A board that asks again restarts its turn.
    pub fn take(&self, node: NodeId, now: Instant, lasts: Duration) -> Option<Turn> {
        let mut taken = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if taken.by.is_some_and(|(by, until)| by != node && now < until) {
            return None;
        }
        taken.by = Some((node, now + lasts));
        taken.number += 1;
        Some(Turn { turns: self.clone(), number: taken.number })
    }
}

impl Turn {
    /// Keeps the turn for its board until the time is over.
    pub fn reserve(self) {
        std::mem::forget(self);
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut taken = self.turns.0.lock().unwrap_or_else(PoisonError::into_inner);
        if taken.number == self.number {
            taken.by = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LASTS: Duration = Duration::from_secs(60);

    #[test]
    fn one_board_at_a_time_has_the_turn_until_it_is_done_or_takes_too_long() {
        let (turns, now) = (Turns::default(), Instant::now());
        let first = turns.take(NodeId(1), now, LASTS).unwrap();
        assert!(turns.take(NodeId(2), now, LASTS).is_none());
        drop(first);
        let second = turns.take(NodeId(2), now, LASTS).unwrap();
        assert!(turns.take(NodeId(1), now + LASTS / 2, LASTS).is_none());
        let third = turns.take(NodeId(1), now + LASTS, LASTS).unwrap();
        drop(second);
        assert!(
            turns.take(NodeId(2), now + LASTS, LASTS).is_none(),
            "a late end is not the end of another's turn"
        );
        drop(third);
    }

    #[test]
    fn a_board_that_may_stop_finds_its_turn_kept_when_it_is_back() {
        let (turns, now) = (Turns::default(), Instant::now());
        turns.take(NodeId(1), now, LASTS).unwrap().reserve();
        assert!(turns.take(NodeId(2), now, LASTS).is_none());
        let back = turns.take(NodeId(1), now, LASTS).unwrap();
        assert!(turns.take(NodeId(2), now, LASTS).is_none());
        drop(back);
        assert!(turns.take(NodeId(2), now, LASTS).is_some());
    }
}

//! Makes the syncs of large uploads take turns, so that a picture's sync finds the card's queue short.
//!
//! A card serves its writes in order, and a picture needs several flushes, one after the other. Each of them waits
//! for all bytes that were handed to the card before it. Bytes that stay in the page cache delay nobody.
//!
//! Invariants:
//! - The running syncs cover at most [`SYNCING_MAX_BYTES`] together, unless one runs alone.
//! - They begin in the order of their arrival, so none waits for more than the unsynced bytes of the others.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// The bytes that large uploads may have on their way to the card: a fifth of a second on one of class A1.
const SYNCING_MAX_BYTES: u64 = 4 << 20;

#[derive(Debug, Default)]
pub(super) struct SyncQueue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// How many syncs have arrived, and how many of them have begun.
    arrived: u64,
    begun: u64,
    syncing_bytes: u64,
}

/// The right to sync, until this is dropped.
pub(super) struct Turn<'a> {
    queue: &'a SyncQueue,
    bytes: u64,
}

impl SyncQueue {
    /// Blocks until a sync of so many bytes may begin.
    pub fn wait_for_turn(&self, bytes: u64) -> Turn<'_> {
        let mut state = self.lock();
        let position = state.arrived;
        state.arrived += 1;

        let must_wait = |state: &mut State| {
            state.begun < position
                || state.syncing_bytes > 0 && state.syncing_bytes + bytes > SYNCING_MAX_BYTES
        };
        let mut state = self.changed.wait_while(state, must_wait).unwrap_or_else(PoisonError::into_inner);
        state.begun += 1;
        state.syncing_bytes += bytes;
        self.changed.notify_all();
        Turn { queue: self, bytes }
    }

    /// How many syncs wait for their turn.
    pub fn waiting(&self) -> u64 {
        let state = self.lock();
        state.arrived - state.begun
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.queue.lock().syncing_bytes -= self.bytes;
        self.queue.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn syncs_beyond_the_limit_wait_and_none_overtakes() {
        let queue = &SyncQueue::default();
        let order = &Mutex::new(Vec::new());
        let sizes = [2 * SYNCING_MAX_BYTES, 1, SYNCING_MAX_BYTES];
        thread::scope(|scope| {
            let _running = [queue.wait_for_turn(SYNCING_MAX_BYTES / 2), queue.wait_for_turn(1)];
            for (earlier, bytes) in (0..).zip(sizes) {
                scope.spawn(move || {
                    let _turn = queue.wait_for_turn(bytes);
                    order.lock().unwrap().push(bytes);
                });
                while queue.waiting() == earlier && order.lock().unwrap().is_empty() {
                    thread::yield_now();
                }
            }
            assert_eq!(queue.waiting(), 3);
        });
        assert_eq!(*order.lock().unwrap(), sizes);
    }
}

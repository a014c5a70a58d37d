//! Makes the syncs of large uploads take turns, so that a picture's sync finds the card's queue short.
//!
//! A card serves its writes in order, and a picture needs several flushes, one after the other. Each of them waits
//! for all bytes that were handed to the card before it. Bytes that stay in the page cache delay nobody.
//!
//! Invariants:
//! - The running syncs cover at most [`SYNCING_MAX_BYTES`] together, unless one runs alone. After a picture, none
//!   begins beyond the lower [`BESIDE_PICTURES_MAX_BYTES`].
//! - They begin in the order of their arrival, so none waits for more than the unsynced bytes of the others.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

/// The bytes that large uploads may have on their way to the card. Syncs that run together share the commits of the
/// file system's journal, so a lower limit costs a tenth of their rate.
const SYNCING_MAX_BYTES: u64 = 16 << 20;
/// That limit while pictures arrive: a fifth of a second on a card of class A1.
const BESIDE_PICTURES_MAX_BYTES: u64 = 4 << 20;
/// For how many bytes of large uploads the lower limit holds after a picture: ten seconds on such a card.
const AFTER_PICTURE_BYTES: u64 = 200 << 20;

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
    /// For how many more bytes the lower limit holds.
    restricted_bytes: u64,
}

impl State {
    fn has_room_for(&self, bytes: u64) -> bool {
        let max_bytes = if self.restricted_bytes > 0 { BESIDE_PICTURES_MAX_BYTES } else { SYNCING_MAX_BYTES };
        self.syncing_bytes == 0 || self.syncing_bytes + bytes <= max_bytes
    }
}

/// The right to sync, until this is dropped.
pub(super) struct Turn<'a> {
    queue: &'a SyncQueue,
    bytes: u64,
}

impl SyncQueue {
    /// Lowers the limit for a while, because a picture is about to be synced. It takes no turn itself.
    pub fn make_way(&self) {
        self.lock().restricted_bytes = AFTER_PICTURE_BYTES;
    }

    /// Blocks until a sync of so many bytes may begin.
    pub fn wait_for_turn(&self, bytes: u64) -> Turn<'_> {
        let mut state = self.lock();
        let position = state.arrived;
        state.arrived += 1;

        let must_wait = |state: &mut State| state.begun < position || !state.has_room_for(bytes);
        let mut state = self.changed.wait_while(state, must_wait).unwrap_or_else(PoisonError::into_inner);
        state.begun += 1;
        state.syncing_bytes += bytes;
        state.restricted_bytes = state.restricted_bytes.saturating_sub(bytes);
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

    #[test]
    fn a_picture_lowers_the_limit_for_a_while() {
        let queue = SyncQueue::default();
        let has_room_beside_one = || {
            let _running = queue.wait_for_turn(BESIDE_PICTURES_MAX_BYTES);
            queue.lock().has_room_for(1)
        };

        assert!(has_room_beside_one());
        queue.make_way();
        assert!(!has_room_beside_one());
        drop(queue.wait_for_turn(AFTER_PICTURE_BYTES));
        assert!(has_room_beside_one());
    }

    #[test]
    fn only_a_small_upload_counts_as_a_picture() {
        let dir = tempfile::tempdir().unwrap();
        let blobs = crate::Blobs::open(dir.path()).unwrap();
        let is_restricted_after = |size: usize| {
            let mut upload = blobs.create().unwrap();
            upload.write(&vec![7; size]).unwrap();
            upload.finish().unwrap();
            blobs.0.sync_queue.lock().restricted_bytes > 0
        };

        assert!(!is_restricted_after(1 << 20));
        assert!(is_restricted_after((1 << 20) - 1));
    }
}

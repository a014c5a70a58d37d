//! Lets one board at a time receive the state.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use raft::NodeId;
use tokio::time::Instant;

/// How long a permit lasts unless it is renewed: enough for a board to restart and request the state.
pub const PERMIT_TIME: Duration = Duration::from_secs(120);

/// The right to receive the state from this node. Cheap to clone; all clones share the same slot.
#[derive(Clone, Default)]
pub struct TransferSlot(Arc<Mutex<SlotState>>);

#[derive(Default)]
struct SlotState {
    /// The board that has the slot, and when its permit expires.
    holder: Option<(NodeId, Instant)>,
    /// Counts the permits, so that the end of an earlier one does not end the current one.
    number: u64,
}

/// One board's use of the slot. It ends when this is dropped, or when it is not renewed in time.
pub struct TransferPermit {
    transfer_slot: TransferSlot,
    node: NodeId,
    number: u64,
}

impl TransferSlot {
    /// Gives `node` the slot for [`PERMIT_TIME`]. Returns `None` if another board has it. A board that
    /// asks again gets a new permit.
    pub fn take(&self, node: NodeId, now: Instant) -> Option<TransferPermit> {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if state.holder.is_some_and(|(holder, until)| holder != node && now < until) {
            return None;
        }
        state.holder = Some((node, now + PERMIT_TIME));
        state.number += 1;
        Some(TransferPermit { transfer_slot: self.clone(), node, number: state.number })
    }
}

impl TransferPermit {
    /// Keeps the slot for another [`PERMIT_TIME`]. Returns false if a newer permit has replaced this one.
    pub fn renew(&self, now: Instant) -> bool {
        let mut state = self.transfer_slot.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_current = state.number == self.number;
        if is_current {
            state.holder = Some((self.node, now + PERMIT_TIME));
        }
        is_current
    }

    /// Keeps the slot for its board until the time is over.
    pub fn reserve(self) {
        std::mem::forget(self);
    }
}

impl Drop for TransferPermit {
    fn drop(&mut self) {
        let mut state = self.transfer_slot.0.lock().unwrap_or_else(PoisonError::into_inner);
        if state.number == self.number {
            state.holder = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_board_at_a_time_has_the_turn_until_it_is_done_or_stalls() {
        let transfer_slot = TransferSlot::default();
        let now = Instant::now();
        let first = transfer_slot.take(NodeId(1), now).unwrap();
        assert!(transfer_slot.take(NodeId(2), now).is_none());
        drop(first);
        let second = transfer_slot.take(NodeId(2), now).unwrap();
        assert!(transfer_slot.take(NodeId(1), now + PERMIT_TIME / 2).is_none());
        let third = transfer_slot.take(NodeId(1), now + PERMIT_TIME).unwrap();
        assert!(!second.renew(now + PERMIT_TIME));
        drop(second);
        assert!(
            transfer_slot.take(NodeId(2), now + PERMIT_TIME).is_none(),
            "a late end is not the end of another's turn"
        );
        drop(third);
    }

    #[test]
    fn a_board_that_may_stop_finds_its_turn_kept_when_it_is_back() {
        let transfer_slot = TransferSlot::default();
        let now = Instant::now();
        transfer_slot.take(NodeId(1), now).unwrap().reserve();
        assert!(transfer_slot.take(NodeId(2), now).is_none());
        let back = transfer_slot.take(NodeId(1), now).unwrap();
        assert!(transfer_slot.take(NodeId(2), now).is_none());
        drop(back);
        assert!(transfer_slot.take(NodeId(2), now).is_some());
    }
}

//! Writes that wait for free space.
//!
//! When a disk is nearly full, buckets that allow it evict their oldest values, and the space is reclaimed within
//! seconds. A camera that writes faster than that would hit a full disk in the meantime. Its writes wait instead
//! of being refused, which throttles it to the speed of the disks.
//!
//! Invariants:
//! - a write waits for [`SPACE_TIMEOUT`] at most, and at most [`WRITES_MAX`] wait; others are refused as usual;
//! - a waiting write has not been proposed, so it can still be refused.

use std::{collections::VecDeque, sync::Arc, time::Instant};

use replica::{
    Command, Operation,
    state::{Check, TransactionWrite},
};

use super::Request;
use crate::space::disk::{SPACE_TIMEOUT, eviction::Eviction};

/// The most writes that may wait. Each is at most 64 KiB, unless it is a transaction.
const WRITES_MAX: usize = 512;
/// Limit on the total size of the waiting transactions, which stay here even if their clients have given up.
const TRANSACTIONS_MAX_BYTES: usize = 16 << 20;

#[derive(Debug, Default)]
pub struct BlockedWrites {
    eviction: Arc<Eviction>,
    /// The waiting writes with their times of arrival, oldest first.
    writes: VecDeque<(Instant, Request)>,
}

impl BlockedWrites {
    pub fn new(eviction: Arc<Eviction>) -> BlockedWrites {
        BlockedWrites { eviction, writes: VecDeque::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Holds back a write that would be refused for lack of space, and returns any other request. `is_refusing`
    /// is called only when needed, because it checks all voters.
    pub fn block_if_full(
        &mut self,
        request: Request,
        is_refusing: impl FnOnce() -> bool,
        now: Instant,
    ) -> Option<Request> {
        if self.eviction.get().is_reclaiming
            && self.writes.len() < WRITES_MAX
            && matches!(&request, Request::Write { command, .. } if command.operation.spec().needs_space())
            && is_refusing()
            && self.has_room_for(&request)
        {
            self.writes.push_back((now, request));
            return None;
        }
        Some(request)
    }

    /// Returns whether holding `request` keeps the queue within `TRANSACTIONS_MAX_BYTES`.
    fn has_room_for(&self, request: &Request) -> bool {
        let bytes = transaction_bytes(request);
        let held = self.writes.iter().map(|(_, held)| transaction_bytes(held));
        bytes == 0 || bytes + held.sum::<usize>() <= TRANSACTIONS_MAX_BYTES
    }

    /// Removes and returns the writes whose wait has ended: those that have timed out, or all of them once
    /// the node no longer refuses new data.
    pub fn take_unblocked(&mut self, is_refusing: impl FnOnce() -> bool, now: Instant) -> Vec<Request> {
        let overdue = self.writes.iter().take_while(|(since, _)| now.duration_since(*since) >= SPACE_TIMEOUT);
        let count = if self.writes.is_empty() || is_refusing() { overdue.count() } else { self.writes.len() };
        self.writes.drain(..count).map(|(_, request)| request).collect()
    }
}

/// Returns the size of a transaction's keys and values, or 0 for any other request.
fn transaction_bytes(request: &Request) -> usize {
    let Request::Write { command: Command { operation: Operation::Transact(transaction), .. }, .. } = request
    else {
        return 0;
    };

    let conditions = transaction.conditions().iter().map(|(key, check)| match check {
        Check::Value(value) => key.as_bytes().len() + value.len(),
        _ => key.as_bytes().len(),
    });
    let writes = transaction.writes().iter().map(|(key, write)| match write {
        TransactionWrite::Put { value, .. } => key.as_bytes().len() + value.len(),
        TransactionWrite::Delete => key.as_bytes().len(),
    });
    conditions.chain(writes).sum()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use replica::{Condition, Key, Metadata, Value, state::Transaction};
    use tokio::sync::mpsc::unbounded_channel;

    use super::*;
    use crate::engine::ReplyTo;
    use crate::space::disk::eviction::EvictionState;

    fn request(operation: Operation) -> Request {
        let reply = ReplyTo::Queue(0, unbounded_channel().0);
        Request::Write {
            command: Command { session: None, operation, origin: None },
            acks: None,
            login: None,
            reply,
        }
    }

    fn put() -> Request {
        let key = Key::new(b"front".to_vec()).unwrap();
        let value = Value::Inline(vec![7; 100]);
        request(Operation::Put { key, value, condition: Condition::Always, expires: None })
    }

    fn reclaiming() -> Arc<Eviction> {
        let eviction = Arc::new(Eviction::default());
        eviction.publish(EvictionState { is_reclaiming: true, ..EvictionState::default() });
        eviction
    }

    #[test]
    fn writes_wait_briefly_for_reclaimed_space() {
        let eviction = Arc::new(Eviction::default());
        let mut waiting = BlockedWrites::new(eviction.clone());
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        assert!(
            waiting.block_if_full(put(), || true, start).is_some(),
            "nothing frees space, so it is refused at once"
        );

        eviction.publish(reclaiming().get());
        assert!(waiting.block_if_full(put(), || false, start).is_some(), "there is space");
        let read = Request::Read { reply: ReplyTo::Queue(0, unbounded_channel().0) };
        assert!(waiting.block_if_full(read, || true, start).is_some());
        let key = Key::new(b"front".to_vec()).unwrap();
        let delete = Operation::Delete { key, condition: Condition::Always };
        assert!(waiting.block_if_full(request(delete), || true, start).is_some(), "it frees space");

        assert!(waiting.block_if_full(put(), || true, start).is_none());
        assert!(waiting.block_if_full(put(), || true, after(3)).is_none());
        assert_eq!(waiting.take_unblocked(|| true, after(4)).len(), 0);
        assert_eq!(waiting.take_unblocked(|| true, after(5)).len(), 1, "it is refused then");
        assert_eq!(waiting.take_unblocked(|| false, after(6)).len(), 1, "there is space again");
    }

    #[test]
    fn only_so_many_writes_wait() {
        let mut waiting = BlockedWrites::new(reclaiming());
        let now = Instant::now();
        let refused =
            (0..WRITES_MAX + 3).filter(|_| waiting.block_if_full(put(), || true, now).is_some()).count();
        assert_eq!(refused, 3);
    }

    #[test]
    fn waiting_transactions_are_limited_in_bytes() {
        const BYTES: usize = 128 << 10;
        let key = Key::new(b"k".to_vec()).unwrap();
        let value = vec![7; BYTES / 2 - 1];
        let conditions = vec![(key.clone(), Check::Value(value.clone()))];
        let writes = vec![(key, TransactionWrite::Put { value, expires: None })];
        let large = Operation::Transact(Transaction::new(conditions, writes, Metadata::default()).unwrap());

        let mut waiting = BlockedWrites::new(reclaiming());
        let now = Instant::now();
        let held =
            (0..WRITES_MAX).filter(|_| waiting.block_if_full(request(large.clone()), || true, now).is_none());
        assert_eq!(held.count(), TRANSACTIONS_MAX_BYTES / BYTES);
        assert!(waiting.block_if_full(put(), || true, now).is_none(), "a camera's write still waits");
    }
}

//! Future events, ordered by virtual time. Events at the same time keep the order in which they were posted.

use std::{cmp::Ordering, collections::BinaryHeap};

#[derive(Debug)]
pub struct Queue<E> {
    heap: BinaryHeap<Slot<E>>,
    posted: u64,
}

#[derive(Debug)]
struct Slot<E> {
    at: u64,
    /// The position in the order of posting, which breaks ties.
    number: u64,
    event: E,
}

impl<E> Default for Queue<E> {
    fn default() -> Queue<E> {
        Queue { heap: BinaryHeap::new(), posted: 0 }
    }
}

impl<E> Queue<E> {
    pub fn post(&mut self, at: u64, event: E) {
        self.posted += 1;
        self.heap.push(Slot { at, number: self.posted, event });
    }

    /// Removes the earliest event, and returns it with its time.
    pub fn pop(&mut self) -> Option<(u64, E)> {
        self.heap.pop().map(|slot| (slot.at, slot.event))
    }

    /// All future events, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = &E> {
        self.heap.iter().map(|slot| &slot.event)
    }
}

impl<E> PartialEq for Slot<E> {
    fn eq(&self, other: &Slot<E>) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<E> Eq for Slot<E> {}

impl<E> PartialOrd for Slot<E> {
    fn partial_cmp(&self, other: &Slot<E>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The earliest event compares as the greatest, because the heap returns its greatest element first.
impl<E> Ord for Slot<E> {
    fn cmp(&self, other: &Slot<E>) -> Ordering {
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

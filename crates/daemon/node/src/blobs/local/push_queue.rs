//! Limits the pushes to one peer, and decides which of them wait.
//!
//! A *push* sends a blob to a peer. It is a *stream* while the client is still sending: then its size is unknown,
//! and it lasts as long as the client likes. Any other push sends a complete blob from this disk.
//!
//! Invariants:
//! - At most [`PUSHES_MAX`] pushes run, which bounds the peer's memory, threads and connections.
//! - Each size class has slots that no larger blob and no stream can take, so a picture never waits for the end
//!   of a video. Within a class, the blob that came first goes first.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::push_pacing::{LARGE_MIN_BYTES, PushPacer};
use crate::net::traffic::Traffic;

pub const PUSHES_MAX: usize = 16;
pub const STREAMS_MAX: usize = 8;

/// The size as which a stream counts.
const STREAM_BYTES: u64 = u64::MAX;
/// The limits on the running pushes, largest blobs first. A push needs a permit of each limit that it reaches.
const LIMITS: [Limit; 6] = [
    Limit { min_bytes: STREAM_BYTES, pushes_max: STREAMS_MAX },
    Limit { min_bytes: 32 << 20, pushes_max: 10 },
    // The smallest part of a video that an S3 client sends.
    Limit { min_bytes: 5 << 20, pushes_max: 11 },
    Limit { min_bytes: 2 << 20, pushes_max: 12 },
    Limit { min_bytes: LARGE_MIN_BYTES, pushes_max: 13 },
    Limit { min_bytes: 0, pushes_max: PUSHES_MAX },
];

/// At most `pushes_max` of the running pushes have `min_bytes` or more.
struct Limit {
    min_bytes: u64,
    pushes_max: usize,
}

/// The slots for the pushes to one peer.
#[derive(Debug)]
pub struct PushQueue {
    /// The permits for each of `LIMITS`.
    permits: [Arc<Semaphore>; LIMITS.len()],
    /// The bytes that the peer has taken, of all pushes together.
    pub delivered: Traffic,
    /// Shares the link among the running pushes.
    pub pacer: Arc<PushPacer>,
}

/// The right to run one push, until this is dropped. It has the permits for the last few of `LIMITS`.
#[derive(Debug)]
pub struct PushSlot(Vec<OwnedSemaphorePermit>);

impl Default for PushQueue {
    fn default() -> PushQueue {
        let permits = LIMITS.map(|limit| Arc::new(Semaphore::new(limit.pushes_max)));
        PushQueue { permits, delivered: Traffic::default(), pacer: Arc::default() }
    }
}

impl PushQueue {
    /// Takes a slot for a stream, unless it would have to wait.
    pub fn try_stream(&self) -> Option<PushSlot> {
        let permits = self.permits.iter().map(|permits| permits.clone().try_acquire_owned().ok());
        permits.collect::<Option<_>>().map(PushSlot)
    }

    /// Waits for a slot for a blob of this size.
    pub async fn wait_for_slot(&self, size: u64) -> PushSlot {
        // The scarcest permit comes first, so that a waiting blob holds none that smaller ones need.
        let mut slot = PushSlot(Vec::new());
        for permits in &self.permits[LIMITS.len() - limits_reached(size)..] {
            slot.0.push(permits.clone().acquire_owned().await.expect("nothing closes it"));
        }
        slot
    }
}

impl PushSlot {
    /// Turns a stream's slot into one for a blob of this size, when its client has sent the last byte.
    pub fn shrink_to(&mut self, size: u64) {
        self.0.drain(..self.0.len().saturating_sub(limits_reached(size)));
    }
}

fn limits_reached(size: u64) -> usize {
    LIMITS.iter().filter(|limit| size >= limit.min_bytes).count()
}

#[cfg(test)]
mod tests {
    use std::{iter, pin::Pin};

    use futures_util::FutureExt as _;
    use tokio::task::unconstrained;

    use super::*;

    const SIZES: [u64; 5] = [300_000, 1 << 20, 4 << 20, 5 << 20, 4 << 30];

    #[test]
    fn a_finished_stream_makes_room_for_the_next() {
        let queue = PushQueue::default();
        let mut slots: Vec<_> = iter::from_fn(|| queue.try_stream()).collect();
        assert_eq!(slots.len(), STREAMS_MAX);

        slots.iter_mut().for_each(|slot| slot.shrink_to(SIZES[0]));
        slots.extend(iter::from_fn(|| queue.try_stream()));
        assert_eq!(slots.len(), PUSHES_MAX);
        assert!(queue.wait_for_slot(0).now_or_never().is_none());
    }

    /// Streams and blobs come and go at random. Whenever a blob waits, one that is no larger must be running, so
    /// the wait ends even if no stream and no larger blob ever does.
    #[test]
    fn a_blob_never_depends_on_the_end_of_a_larger_one() {
        type Waiting<'a> = Pin<Box<dyn Future<Output = PushSlot> + 'a>>;

        for seed in 0..200 {
            let mut random = fastrand::Rng::with_seed(seed);
            let queue = PushQueue::default();
            let mut running: Vec<(u64, PushSlot)> = Vec::new();
            let mut waiting: Vec<(u64, Waiting<'_>)> = Vec::new();

            for _ in 0..200 {
                let size = SIZES[random.usize(..SIZES.len())];
                match random.u8(..4) {
                    0 => running.extend(queue.try_stream().map(|slot| (STREAM_BYTES, slot))),
                    1 if !running.is_empty() => drop(running.swap_remove(random.usize(..running.len()))),
                    _ => waiting.push((size, Box::pin(unconstrained(queue.wait_for_slot(size))))),
                }
                for _ in LIMITS {
                    waiting.retain_mut(|(size, slot)| {
                        slot.now_or_never().map(|slot| running.push((*size, slot))).is_none()
                    });
                }

                let streams = running.iter().filter(|(size, _)| *size == STREAM_BYTES).count();
                assert!(running.len() <= PUSHES_MAX && streams <= STREAMS_MAX, "seed {seed}");
                for (size, _) in &waiting {
                    assert!(running.iter().any(|(other, _)| other <= size), "seed {seed}: {size} waits");
                }
            }
        }
    }
}

//! How blobs share the link to this node: a slow link carries few at a time, and none twice.
//!
//! A blob arrives by a *fetch*, which this node requests, or by a *push*, which a peer starts.

use std::{
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use tokio::time::Instant;

/// The most blobs that are fetched at a time.
pub const FETCHES_MAX: usize = 16;
/// A link is busy if a chunk takes this long. More transfers would only starve each other, and the log.
const SLOW_CHUNK: Duration = Duration::from_secs(1);
/// Nothing waits for a push that has brought no chunk for this long.
const PUSH_SILENCE_MAX: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub struct Downlink {
    fetches_max: AtomicUsize,
    pushes: Mutex<Vec<Weak<Mutex<PushProgress>>>>,
}

/// A blob that a peer is sending. The push counts as running until this is dropped.
pub struct IncomingPush(Arc<Mutex<PushProgress>>);

#[derive(Debug)]
struct PushProgress {
    began: Instant,
    last_chunk: Instant,
    bytes: u64,
}

impl Default for Downlink {
    fn default() -> Downlink {
        Downlink { fetches_max: AtomicUsize::new(1), pushes: Mutex::default() }
    }
}

impl Downlink {
    /// How many fetches the link can carry at a time.
    pub fn fetches_max(&self) -> usize {
        self.fetches_max.load(Ordering::Relaxed)
    }

    /// Records how long a fetch has waited for a chunk. A short wait allows one more fetch at a time, and a
    /// long one halves their number.
    pub fn record_wait(&self, waited: Duration) {
        let before = self.fetches_max();
        let after = if waited < SLOW_CHUNK { before + 1 } else { before / 2 };
        self.fetches_max.store(after.clamp(1, FETCHES_MAX), Ordering::Relaxed);
    }

    pub fn begin_push(&self, now: Instant) -> IncomingPush {
        let progress = Arc::new(Mutex::new(PushProgress { began: now, last_chunk: now, bytes: 0 }));
        let mut pushes = self.pushes.lock().unwrap();
        pushes.retain(|push| push.strong_count() > 0);
        pushes.push(Arc::downgrade(&progress));
        IncomingPush(progress)
    }

    pub fn has_push(&self) -> bool {
        self.pushes.lock().unwrap().iter().any(|push| push.strong_count() > 0)
    }

    /// Whether a push that began by `due` may be bringing a blob of this size. A push names its blob only at
    /// its end.
    pub fn may_bring(&self, size: u64, due: Instant, now: Instant) -> bool {
        self.pushes.lock().unwrap().iter().filter_map(Weak::upgrade).any(|push| {
            let push = push.lock().unwrap();
            push.began <= due && push.bytes <= size && now < push.last_chunk + PUSH_SILENCE_MAX
        })
    }
}

impl IncomingPush {
    pub fn record_chunk(&self, bytes: usize, now: Instant) {
        let mut progress = self.0.lock().unwrap();
        progress.bytes += bytes as u64;
        progress.last_chunk = now;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_fetches_follows_the_link() {
        let link = Downlink::default();
        for (waited, expected) in [(SLOW_CHUNK / 2, FETCHES_MAX), (SLOW_CHUNK, 1)] {
            (0..2 * FETCHES_MAX).for_each(|_| link.record_wait(waited));
            assert_eq!(link.fetches_max(), expected);
        }
    }

    #[test]
    fn a_fetch_waits_only_for_a_push_that_may_bring_its_blob() {
        let link = Downlink::default();
        let earlier = Instant::now();
        let began = earlier + Duration::from_secs(1);
        let now = began + PUSH_SILENCE_MAX;
        let push = link.begin_push(began);
        assert!(!link.may_bring(100, began, now), "it is silent");
        push.record_chunk(100, now);
        assert!(link.may_bring(100, began, now));
        assert!(!link.may_bring(99, began, now), "it is too large");
        assert!(!link.may_bring(100, earlier, now), "it began too late");
        drop(push);
        assert!(!link.may_bring(100, began, now), "it has ended");
    }
}

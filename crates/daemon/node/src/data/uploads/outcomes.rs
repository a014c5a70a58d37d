//! Tracks whether the uploads at this node succeed or fail, whatever the cause. The alerts and the choice of
//! the board with the shared address depend on it.
//!
//! - Failures form a streak until an upload is stored. Small and large files have a streak each, because a
//!   board can fail at one kind alone.
//! - Only time in which an upload waits for this node counts, not time in which the node waits for the
//!   client. A blob that is moving to the peers does not hang, however long that takes.
//! - Time is an argument, and nothing here reads or writes a disk.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use proto::v1 as wire;
use replica::INLINE_VALUE_MAX_BYTES;

use crate::blobs::local::progress::BlobProgress;

/// A step that takes this long counts as hung.
const HANGS_AFTER: Duration = Duration::from_secs(10);
/// A client that leaves after this time has given up waiting. Cameras do so after a few seconds.
const GIVEN_UP_AFTER: Duration = Duration::from_secs(1);
/// The rate at which a slow card syncs. Both limits above grow by the time that the file needs at this rate.
const SYNC_BYTES_PER_S: u64 = 1 << 20;
/// A streak ends this long after its last failure.
const STREAK_TIMEOUT: Duration = Duration::from_secs(15 * 60);
const HUNG_CAUSE: &str = "uploads hang";

#[derive(Debug, Default)]
pub struct UploadOutcomes(Mutex<OutcomesState>);

#[derive(Debug, Default)]
struct OutcomesState {
    /// Small files, and large ones.
    classes: [SizeClass; 2],
    /// The running steps by id: at most one for each upload in flight.
    steps: BTreeMap<u64, Step>,
    next_id: u64,
}

/// The recent outcomes of either small or large files.
#[derive(Clone, Debug, Default)]
struct SizeClass {
    /// When an upload last succeeded.
    stored_at: Option<Instant>,
    streak: Option<Streak>,
}

/// Failures without a stored upload between them.
#[derive(Clone, Debug)]
pub struct Streak {
    pub first: Instant,
    pub last: Instant,
    /// The latest failure.
    pub failure: Failure,
}

#[derive(Clone, Debug)]
pub struct Failure {
    pub cause: String,
    /// Whether the cause lies with this board, so that another might have stored the upload.
    pub is_local: bool,
    /// Whether the upload hung while it waited only for other boards, which a busy link can cause.
    pub is_wait_for_peers: bool,
}

/// A part of an upload during which the client waits for this node.
#[derive(Debug)]
pub struct Step {
    pub began_at: Instant,
    /// The size of the file so far.
    pub bytes: u64,
    /// Whether the step is a request to the leader: a read barrier, or the write of the key.
    pub is_at_leader: bool,
    /// The progress of the upload's blob; `None` if it has none in this step.
    pub progress: Option<BlobProgress>,
}

/// Names a running step.
#[derive(Clone, Copy, Debug)]
pub struct StepId(u64);

/// How a step has ended.
#[derive(Debug)]
pub enum StepEnd {
    /// The step says nothing about this node: the upload continues, or failed by the client's mistake.
    Neutral,
    Failed(Failure),
    /// The client has left.
    Dropped,
}

/// Returns the index of a file's size class: 0 for a value that is stored inline, 1 for a larger one.
fn class_of(bytes: u64) -> usize {
    usize::from(bytes > INLINE_VALUE_MAX_BYTES as u64)
}

impl Step {
    /// Returns whether the step has lasted for `time`, plus the time allowed for syncing its file.
    fn has_waited(&self, time: Duration, now: Instant) -> bool {
        now - self.began_at >= time + Duration::from_secs(self.bytes / SYNC_BYTES_PER_S)
    }

    fn is_waiting_for_peers(&self) -> bool {
        self.is_at_leader || self.progress.as_ref().is_some_and(BlobProgress::is_waiting_for_peers)
    }

    fn is_hung(&self, now: Instant) -> bool {
        let moved_at = self.progress.as_ref().and_then(BlobProgress::moved_at);
        let is_moving = moved_at.is_some_and(|at| now - at.into_std() < HANGS_AFTER);
        self.has_waited(HANGS_AFTER, now) && !(is_moving && self.is_waiting_for_peers())
    }

    /// Returns the failure of a step that hangs, or whose client has given up.
    fn hang(&self) -> Failure {
        Failure { cause: HUNG_CAUSE.into(), is_local: true, is_wait_for_peers: self.is_waiting_for_peers() }
    }
}

impl SizeClass {
    /// Extends the streak, or starts one. A streak never reaches back beyond the last stored upload.
    fn record_failure(&mut self, began_at: Instant, failure: Failure, now: Instant) {
        let began_at = self.stored_at.map_or(began_at, |stored_at| stored_at.max(began_at));
        let ongoing = self.streak.take().filter(|streak| now - streak.last < STREAK_TIMEOUT);
        let first = ongoing.map_or(began_at, |streak| streak.first.min(began_at));
        self.streak = Some(Streak { first, last: now, failure });
    }
}

impl UploadOutcomes {
    /// Starts a step. The caller must pass its id to [`UploadOutcomes::end`].
    pub fn begin(&self, step: Step) -> StepId {
        let mut inner = self.0.lock().unwrap();
        inner.next_id += 1;
        let id = inner.next_id;
        inner.steps.insert(id, step);
        StepId(id)
    }

    /// Ends a step. It counts as a failure if it failed, or if the client gave up waiting.
    pub fn end(&self, id: StepId, end: StepEnd, now: Instant) {
        let mut inner = self.0.lock().unwrap();
        let step = inner.steps.remove(&id.0).expect("a step ends once");
        let failure = match end {
            StepEnd::Failed(failure) => failure,
            StepEnd::Dropped if step.has_waited(GIVEN_UP_AFTER, now) => step.hang(),
            StepEnd::Dropped | StepEnd::Neutral => return,
        };
        inner.classes[class_of(step.bytes)].record_failure(step.began_at, failure, now);
    }

    /// Records a stored upload, which ends the streak of its size class. A large file ends both streaks,
    /// because it has also passed every stage that a small one must.
    pub fn record_stored(&self, bytes: u64, now: Instant) {
        self.0.lock().unwrap().classes[..=class_of(bytes)]
            .fill(SizeClass { stored_at: Some(now), streak: None });
    }

    pub fn streaks(&self, now: Instant) -> impl Iterator<Item = Streak> {
        self.classes(now).into_iter().filter_map(|class| class.streak)
    }

    pub(crate) fn to_wire(&self, now: Instant) -> Vec<wire::UploadOutcomes> {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let to_wire = |(SizeClass { stored_at, streak }, large)| wire::UploadOutcomes {
            large,
            stored_ms_ago: stored_at.map(|at| ms(now - at)),
            failed_ms_ago: streak.as_ref().map(|streak| ms(now - streak.last)),
            failing_ms: streak.as_ref().map_or(0, |streak| ms(streak.last - streak.first)),
            cause: streak.map(|streak| streak.failure.cause).unwrap_or_default(),
        };
        self.classes(now).into_iter().zip([false, true]).map(to_wire).collect()
    }

    /// Returns the size classes as of `now`, without expired streaks. A hung step counts as a failure at
    /// `now`, unless an upload of its class was stored recently.
    fn classes(&self, now: Instant) -> [SizeClass; 2] {
        let inner = self.0.lock().unwrap();
        let mut classes = inner.classes.clone();

        for step in inner.steps.values().filter(|step| step.is_hung(now)) {
            let class = &mut classes[class_of(step.bytes)];
            if class.stored_at.is_none_or(|stored_at| now - stored_at >= HANGS_AFTER) {
                class.record_failure(step.began_at, step.hang(), now);
            }
        }

        for class in &mut classes {
            class.streak.take_if(|streak| now - streak.last >= STREAK_TIMEOUT);
        }
        classes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: u64 = INLINE_VALUE_MAX_BYTES as u64;
    const LARGE: u64 = SMALL + 1;
    const NONE: [u64; 0] = [];

    /// A node's outcomes, and the instant from which the test counts its seconds.
    struct Node(UploadOutcomes, Instant);

    impl Node {
        fn new() -> Node {
            Node(UploadOutcomes::default(), Instant::now())
        }

        fn at(&self, seconds: u64) -> Instant {
            self.1 + Duration::from_secs(seconds)
        }

        fn begin(&self, bytes: u64, at_s: u64) -> StepId {
            self.0.begin(Step { began_at: self.at(at_s), bytes, is_at_leader: false, progress: None })
        }

        fn fail(&self, bytes: u64, at_s: u64) {
            let end = StepEnd::Failed(Failure {
                cause: "no space".into(),
                is_local: true,
                is_wait_for_peers: false,
            });
            self.0.end(self.begin(bytes, at_s), end, self.at(at_s));
        }

        /// The length of each streak.
        fn failing_s(&self, at_s: u64) -> Vec<u64> {
            self.0.streaks(self.at(at_s)).map(|streak| (streak.last - streak.first).as_secs()).collect()
        }
    }

    #[test]
    fn small_files_do_not_hide_that_large_ones_fail() {
        let node = Node::new();
        for at_s in 0..=7 {
            node.fail(LARGE, at_s);
            node.0.record_stored(SMALL, node.at(at_s));
        }
        assert_eq!(node.failing_s(8), [7]);
        node.fail(SMALL, 8);
        node.0.record_stored(LARGE, node.at(9));
        assert_eq!(node.failing_s(9), NONE);
    }

    #[test]
    fn streak_ends_without_attempts() {
        let node = Node::new();
        let timeout_s = STREAK_TIMEOUT.as_secs();
        node.fail(SMALL, 0);
        node.fail(SMALL, timeout_s - 1);
        assert_eq!(node.failing_s(2 * timeout_s - 2), [timeout_s - 1]);
        assert_eq!(node.failing_s(2 * timeout_s - 1), NONE);
        node.fail(SMALL, 2 * timeout_s);
        assert_eq!(node.failing_s(2 * timeout_s), [0]);
    }

    #[test]
    fn step_hangs_unless_its_file_is_huge_or_others_are_stored() {
        let node = Node::new();
        node.begin(100 << 20, 0);
        assert_eq!((node.failing_s(109), node.failing_s(110)), (vec![], vec![110]));
        node.0.record_stored(LARGE, node.at(110));
        assert_eq!((node.failing_s(119), node.failing_s(120)), (vec![], vec![10]));
    }

    #[test]
    fn client_that_gives_up_is_a_failure_and_one_that_leaves_at_once_is_not() {
        let node = Node::new();
        node.0.end(node.begin(SMALL, 0), StepEnd::Dropped, node.at(0));
        node.0.end(node.begin(SMALL, 0), StepEnd::Neutral, node.at(60));
        assert_eq!(node.failing_s(60), NONE);
        node.0.end(node.begin(SMALL, 60), StepEnd::Dropped, node.at(62));
        assert_eq!(node.failing_s(90), [2]);
    }

    #[test]
    fn moving_blob_hangs_only_if_it_waits_for_this_disk() {
        let progress = BlobProgress::default();
        progress.record_queueing(raft::NodeId(2), 1_000);
        let moved_at = progress.moved_at().unwrap().into_std();
        let began_at = moved_at - HANGS_AFTER;
        let outcomes = UploadOutcomes::default();
        outcomes.begin(Step {
            began_at,
            bytes: LARGE,
            is_at_leader: false,
            progress: Some(progress.clone()),
        });
        let is_wait_for_peers =
            |now| outcomes.streaks(now).next().map(|streak| streak.failure.is_wait_for_peers);

        assert_eq!(is_wait_for_peers(moved_at), Some(false));
        progress.set_waiting_for_peers(true);
        assert_eq!([moved_at, moved_at + HANGS_AFTER].map(is_wait_for_peers), [None, Some(true)]);
    }
}

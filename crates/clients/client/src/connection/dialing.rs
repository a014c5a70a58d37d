//! A dial that runs in the background, so that all requests share it, and none has to wait for its end.
//!
//! A dial is *overdue* when it has reached no further stage for some time. Its waiters then try other
//! addresses, but it goes on as long as they keep asking for its result, because the link may only be slow.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::connection::node::Node;
use crate::fault::{Effect, Fault, NodeError};

/// How much longer than the earlier ones a stage may take before a dial is overdue. This is what a board without
/// power costs.
pub const DIAL_PATIENCE: Duration = Duration::from_secs(1);
/// The most time that is expected of a stage. A longer one was held up by a drop-out.
const STAGE_TIME_MAX: Duration = Duration::from_secs(3);
/// How long a dial goes on without a waiter: longer than an attempt at another node takes.
const LINGER_TIME: Duration = Duration::from_secs(5);

pub type DialResult = Result<Arc<Node>, NodeError>;

/// How far a dial has come. Each stage takes at most one round trip.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DialStage {
    Started,
    /// The TCP connection is open.
    Connected,
    /// The TLS handshake is done, if there is one.
    Secured,
    /// The node has answered. The remaining steps have their own time limits.
    Identified,
}

/// A handle on a dial. Clones share it.
#[derive(Clone)]
pub struct Dial {
    pub started_at: Instant,
    state: Arc<watch::Sender<DialState>>,
    /// When a waiter last asked for the result.
    wanted_at: Arc<Mutex<Instant>>,
}

struct DialState {
    stage: DialStage,
    stage_reached_at: Instant,
    /// How long the slowest stage took. On a slow link, the next one takes about as long.
    stage_time: Duration,
    result: Option<DialResult>,
}

/// Reports the stages of a dial. A channel may keep it, whereas a `Dial` would keep its own channel open for ever.
#[derive(Clone)]
pub struct StageReporter(Weak<watch::Sender<DialState>>);

/// Fails an unfinished dial when it is dropped, as it is if its task ends with its runtime.
pub struct DialGuard(pub Dial);

impl Dial {
    pub fn new() -> Dial {
        let now = Instant::now();
        let state = DialState {
            stage: DialStage::Started,
            stage_reached_at: now,
            stage_time: Duration::ZERO,
            result: None,
        };
        Dial {
            started_at: now,
            state: Arc::new(watch::Sender::new(state)),
            wanted_at: Arc::new(Mutex::new(now)),
        }
    }

    pub fn reporter(&self) -> StageReporter {
        StageReporter(Arc::downgrade(&self.state))
    }

    /// Hands the result to all waiters. Only the first result counts.
    pub fn finish(&self, result: DialResult) {
        self.state.send_modify(|state| {
            state.result.get_or_insert(result);
        });
    }

    pub fn is_finished(&self) -> bool {
        self.state.borrow().result.is_some()
    }

    /// Whether a machine has answered at the address.
    pub fn is_connected(&self) -> bool {
        self.state.borrow().stage >= DialStage::Connected
    }

    /// Whether somebody waits for the result, or has done so lately.
    pub fn is_wanted(&self) -> bool {
        self.state.receiver_count() > 0 || self.wanted_at.lock().unwrap().elapsed() < LINGER_TIME
    }

    /// Whether the dial is unfinished, and its next stage is late by `patience`.
    pub fn is_overdue(&self, patience: Duration) -> bool {
        self.overdue_at(patience).is_some_and(|overdue_at| overdue_at <= Instant::now())
    }

    /// Returns the failure to report for a dial that has not finished in time.
    pub fn no_answer(&self) -> NodeError {
        let is_secured = self.state.borrow().stage >= DialStage::Secured;
        let why = if is_secured { Fault::timed_out(Effect::None).message } else { "no answer".into() };
        NodeError::Unreachable(why)
    }

    /// Waits for the result, without a time limit.
    pub async fn result(&self) -> DialResult {
        *self.wanted_at.lock().unwrap() = Instant::now();
        let mut updates = self.state.subscribe();
        let state = updates.wait_for(|state| state.result.is_some()).await.expect("`self` has a sender");
        state.result.clone().expect("it was waited for")
    }

    /// Waits for the result. Returns `None` once the dial is overdue by `patience`.
    pub async fn result_unless_overdue(&self, patience: Duration) -> Option<DialResult> {
        while let Some(overdue_at) = self.overdue_at(patience) {
            if timeout_at(overdue_at, self.result()).await.is_err() && self.is_overdue(patience) {
                return None;
            }
        }
        Some(self.result().await)
    }

    fn overdue_at(&self, patience: Duration) -> Option<Instant> {
        let state = self.state.borrow();
        (state.result.is_none() && state.stage < DialStage::Identified)
            .then(|| state.stage_reached_at + state.stage_time + patience)
    }
}

impl StageReporter {
    /// Records a stage, unless an earlier connection of this dial has reached it already.
    pub fn reach(&self, stage: DialStage) {
        let Some(state) = self.0.upgrade() else { return };
        state.send_modify(|state| {
            if stage > state.stage {
                state.stage = stage;
                state.stage_time = state.stage_reached_at.elapsed().clamp(state.stage_time, STAGE_TIME_MAX);
                state.stage_reached_at = Instant::now();
            }
        });
    }
}

impl Drop for DialGuard {
    fn drop(&mut self) {
        self.0.finish(Err(self.0.no_answer()));
    }
}

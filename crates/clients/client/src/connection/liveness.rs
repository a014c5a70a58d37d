//! Tells a slow connection from a dead one, and a slow request from a stuck one. It does no I/O.
//!
//! A connection shows *life* when bytes arrive, or when the node acknowledges bytes that had to wait for the
//! link. Prompt acknowledgements prove nothing, because the kernel sends them for a frozen process too. Without
//! life, it is *silent*, and an *inquiry* finds out whether a new connection answers.
//!
//! Invariants:
//! - A silent connection is kept as long as no new one answers, because then the network is down.
//! - A connection that drains cannot be pinged, so its node's answers over another one count as life. They do so
//!   only as long as the node's own pings arrive on it.
//! - Requests share their connection, and may wait behind each other's bytes. So any bytes but pings excuse a
//!   wait, but only as many as the requests can have had on their way. A stuck request thus times out beside
//!   others that move.

use std::time::Duration;

use dial::{ByteCounts, PROGRESS_MIN_BYTES};
use tokio::time::Instant;

use crate::connection::time_limit::PAUSE_MIN;

/// How often a silent connection with an open stream is pinged. A node that loses power closes nothing.
pub const PING_INTERVAL: Duration = Duration::from_secs(2);
/// The silence after which an inquiry begins, if an answer is due.
const INQUIRY_AFTER: Duration = Duration::from_millis(500);
/// The shortest silence that ends a watch, or a request that is expensive to repeat.
pub const SILENCE_MAX: Duration = Duration::from_secs(5);
/// The longest silence of a healthy connection that drains: a node pings after 10 s without a byte.
const DRAINING_SILENCE_MAX: Duration = Duration::from_secs(15);
/// A node has closed a connection whose link was down for this long.
const DROPOUT_MAX: Duration = Duration::from_secs(30);
/// The least time that a silent connection gets to show life after a new one has answered.
const GRACE_MIN: Duration = Duration::from_secs(2);
/// The time before the deadline that a request keeps for an attempt over the new connection.
const NEXT_ATTEMPT_TIME: Duration = Duration::from_secs(2);
/// The rate at which bytes excuse a wait in full. A trickle of other requests only slows the clock a little.
const RATE_MIN_BYTES_PER_S: f64 = 4_096.0;
/// The shortest time between two samples of a connection, however many requests wait on it.
const SAMPLE_PERIOD: Duration = Duration::from_millis(50);

/// What is known about one connection. Only waiting requests update it, so an idle one is never given up.
#[derive(Clone, Copy, Debug)]
pub struct Liveness {
    counts: ByteCounts,
    sampled_at: Instant,
    /// The bytes that have moved in either direction, without pings and prompt acknowledgements.
    pub moved_bytes: u64,
    /// When life was last noticed, and when last on this very connection.
    pub heard_at: Instant,
    heard_here_at: Instant,
    /// A time after which bytes have moved. Those of an idle connection may be much older than their sample.
    pub moved_after: Instant,
    /// Whether the connection takes no new calls.
    pub is_draining: bool,
    /// When a request last waited on the connection.
    pub awaited_at: Instant,
    /// The inquiry into the current silence, if one has begun.
    pub inquiry: Option<Inquiry>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inquiry {
    pub started_at: Instant,
    /// When a new connection first answered, to any node.
    pub answered_at: Option<Instant>,
}

/// How long a request stays at a node that is alive, but does not serve it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// For this long without progress, because another node can take over at little cost.
    Brief(Duration),
    /// Until its time limit.
    Full,
    /// Until its time limit, and the answer may rightly take long, as for a lock. Only a missing answer to a
    /// ping is then a reason for an inquiry.
    LongPoll,
}

/// One request's wait for its next step: an answer, a message, or room for its next chunk.
pub struct Wait {
    patience: Patience,
    checked_at: Instant,
    /// The connection's `moved_bytes` at the last check; `None` before the first.
    moved_bytes: Option<u64>,
    /// How many more of the connection's bytes may excuse this wait.
    allowance_bytes: u64,
    /// The time that no bytes have excused, and the part of it in which the node was alive.
    stalled: Duration,
    stalled_while_alive: Duration,
}

/// What a waiting request does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Stay,
    /// Stay, and start an inquiry.
    Inquire,
    Leave,
}

impl Liveness {
    pub fn new(now: Instant) -> Liveness {
        Liveness {
            counts: ByteCounts::default(),
            sampled_at: now,
            moved_bytes: 0,
            heard_at: now,
            heard_here_at: now,
            moved_after: now,
            is_draining: false,
            awaited_at: now,
            inquiry: None,
        }
    }

    /// Whether the connection has left a ping unanswered.
    pub fn is_silent(&self, now: Instant) -> bool {
        self.inquiry.is_some() || now - self.heard_at >= PING_INTERVAL + INQUIRY_AFTER
    }

    pub fn is_sample_due(&self, now: Instant) -> bool {
        now >= self.sampled_at + SAMPLE_PERIOD
    }

    pub fn record(&mut self, now: Instant, counts: ByteCounts) {
        let last = std::mem::replace(&mut self.counts, counts);
        let last_sampled_at = std::mem::replace(&mut self.sampled_at, now);

        let read_bytes = counts.read.saturating_sub(last.read);
        let backlog_bytes = counts.acknowledged.min(last.written).saturating_sub(last.acknowledged);
        let has_moved = read_bytes + backlog_bytes >= PROGRESS_MIN_BYTES;
        if has_moved {
            self.moved_bytes += read_bytes + backlog_bytes;
        }
        if has_moved || read_bytes > 0 {
            self.moved_after = last_sampled_at;
            self.record_life(now);
        }
    }

    pub fn record_life(&mut self, now: Instant) {
        self.heard_at = now;
        self.heard_here_at = now;
        self.inquiry = None;
    }

    /// Records that the node has answered over another connection.
    pub fn record_answer_elsewhere(&mut self, now: Instant) {
        if self.is_draining && now - self.heard_here_at < DRAINING_SILENCE_MAX {
            self.heard_at = now;
            self.inquiry = None;
        }
    }
}

impl Wait {
    pub fn new(now: Instant, patience: Patience) -> Wait {
        Wait {
            patience,
            checked_at: now,
            moved_bytes: None,
            allowance_bytes: u64::MAX,
            stalled: Duration::ZERO,
            stalled_while_alive: Duration::ZERO,
        }
    }

    /// Accounts for the time since the last call, and returns how much time the moved bytes excuse.
    /// `in_flight_bytes` is the most that all requests on the connection can have on their way.
    pub fn record(&mut self, now: Instant, connection: &Liveness, in_flight_bytes: u64) -> Duration {
        let elapsed = PAUSE_MIN.min(now - std::mem::replace(&mut self.checked_at, now));
        let moved_before = self.moved_bytes.replace(connection.moved_bytes).unwrap_or(connection.moved_bytes);
        let bytes = (connection.moved_bytes - moved_before).min(self.allowance_bytes);
        // The factor leaves room for framing, and for later requests that share the link.
        self.allowance_bytes = (self.allowance_bytes - bytes).min(2 * in_flight_bytes);

        let excused = Duration::from_secs_f64(bytes as f64 / RATE_MIN_BYTES_PER_S);
        self.stalled = (self.stalled + elapsed).saturating_sub(excused);
        if connection.inquiry.is_none() {
            self.stalled_while_alive = (self.stalled_while_alive + elapsed).saturating_sub(excused);
        }
        excused
    }

    /// Decides whether to go on waiting. `deadline` is that of the whole request.
    pub fn verdict(&self, now: Instant, connection: &Liveness, deadline: Instant) -> Verdict {
        let exceeds_patience = |stalled| matches!(self.patience, Patience::Brief(limit) if stalled >= limit);
        if now >= deadline || exceeds_patience(self.stalled_while_alive) {
            return Verdict::Leave;
        }

        let silence = now - connection.heard_at;
        let Some(inquiry) = connection.inquiry else {
            let usual = if self.patience == Patience::LongPoll { PING_INTERVAL } else { Duration::ZERO };
            return if silence >= usual + INQUIRY_AFTER { Verdict::Inquire } else { Verdict::Stay };
        };
        let Some(answered_at) = inquiry.answered_at else { return Verdict::Stay };

        // TCP doubles its pauses, so after a drop-out it may take as long again to resume.
        let dropout = answered_at - inquiry.started_at;
        let resumes_by =
            answered_at + GRACE_MIN + if dropout < DROPOUT_MAX { dropout } else { Duration::ZERO };
        let is_dead = silence >= SILENCE_MAX && (now >= resumes_by || now + NEXT_ATTEMPT_TIME >= deadline);
        if is_dead || exceeds_patience(self.stalled) { Verdict::Leave } else { Verdict::Stay }
    }
}

#[cfg(test)]
mod tests;

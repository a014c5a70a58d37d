//! Lets transfers wait for a network that is down, as it is while a router restarts.
//!
//! *Contact* is any sign of a machine at one of the addresses, even a connection that a board refuses. A *drop-out* is a time
//! without contact, after there was some. So boards that refuse or hang are no drop-out, and neither is a cluster
//! that was never reached. During a drop-out, the clock of a stall limit stands still, if the caller has asked for
//! that.
//!
//! Invariant: a request ends at most `WAIT_MAX` after a drop-out has begun, and also waits no longer than that over
//! several drop-outs between which it makes no progress.

use std::collections::BTreeSet;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use discovery::Peer;
use tokio::time::Instant;

use crate::connection::time_limit::TimeLimit;

pub const WAIT_MAX: Duration = Duration::from_mins(5);
/// How long a request must have waited without contact. By then it has dialled every address several times.
const NOTICE_AFTER: Duration = Duration::from_secs(5);

type Notify = Box<dyn Fn(&str) + Send + Sync>;

/// The contacts of one pool.
#[derive(Default)]
pub struct Dropouts {
    /// Tells the user of a drop-out. Requests wait only if this is set.
    notify: OnceLock<Notify>,
    state: Mutex<Contact>,
    /// The addresses at which a node has answered. Others may lead to this very machine, which always refuses.
    boards: Mutex<BTreeSet<Peer>>,
}

#[derive(Default)]
struct Contact {
    last_at: Option<Instant>,
    /// When the current drop-out began, once a request has noticed it.
    lost_at: Option<Instant>,
}

impl Dropouts {
    /// Makes requests wait from now on. `notify` gets a message when a drop-out begins, and when it ends.
    pub fn wait_out(&self, notify: Notify) {
        self.notify.get_or_init(|| notify);
    }

    pub fn record_board(&self, peer: &Peer) {
        self.boards.lock().unwrap().insert(peer.clone());
    }

    /// Records that nothing listens at `peer`.
    pub fn record_refusal(&self, peer: &Peer, at: Instant) {
        if self.boards.lock().unwrap().contains(peer) {
            self.record_contact(at);
        }
    }

    pub fn record_contact(&self, at: Instant) {
        let mut contact = self.state.lock().unwrap();
        if Some(at) <= contact.last_at.max(contact.lost_at) {
            return;
        }

        let earlier = std::mem::replace(&mut *contact, Contact { last_at: Some(at), lost_at: None });
        drop(contact);
        if let (Some(_), Some(notify)) = (earlier.lost_at, self.notify.get()) {
            notify("the network is back; going on");
        }
    }

    /// Returns how long the current drop-out has lasted, if requests have waited for its end.
    pub fn length(&self, now: Instant) -> Option<Duration> {
        Some(now - self.state.lock().unwrap().lost_at?)
    }

    /// Gives a waiting request back the time of the current drop-out. Returns false if none is waited out.
    pub fn excuse(&self, now: Instant, limit: &mut TimeLimit) -> bool {
        let Some(notify) = self.notify.get().filter(|_| !limit.is_hard()) else { return false };

        let mut contact = self.state.lock().unwrap();
        let Some(last_at) = contact.last_at else { return false };
        // Nobody dials while the client is idle, so only the time in which this request has waited proves anything.
        let unanswered_since = last_at.max(limit.since());
        let is_news = contact.lost_at.is_none();
        if is_news && now - unanswered_since < NOTICE_AFTER {
            return false;
        }
        let lost_at = *contact.lost_at.get_or_insert(unanswered_since);
        drop(contact);

        if is_news {
            let minutes = WAIT_MAX.as_secs() / 60;
            notify(&format!("no board can be reached; waiting up to {minutes} minutes for the network"));
        }
        // The limit's own time is the last part of the wait.
        let pause_max = WAIT_MAX.saturating_sub(limit.time());
        limit.pause(lost_at..now.min(lost_at + pause_max), pause_max);
        true
    }
}

//! The browsers that have logged out of the web page (feature level 12).
//!
//! A *browser login* begins when a browser presents an access key's secret or a login link. Nothing is stored
//! then: the browser keeps a signed token with the login's id, a copy for each board that it visits. A *logout*
//! is stored, so that all boards refuse those copies. `access` applies the command that adds one.
//!
//! Invariants:
//! - a logout is dropped for its age only by a synchronized clock, when the tokens of its login have expired;
//! - an access key has at most [`LOGOUTS_MAX`] logouts. An overflow revives no login: it drops the logout of the
//!   oldest login, and ends all logins of that access key that are as old;
//! - the logouts of an access key exist only as long as its secret, which signs the tokens.

use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{ApplyBatch, Table, layout};
use crate::{Error, WallTime};

/// How many logouts are stored for one access key.
pub const LOGOUTS_MAX: usize = 128;
/// How long a logout is stored: the 90 days of a token, and one day for a renewal that was under way, or was
/// made by a board whose clock is ahead.
pub const LOGOUT_KEPT_S: u64 = 91 * 86_400;

pub(super) const LOGOUTS: Table<str, Logouts> = Table::new(layout::LOGOUTS, "list of logouts");

/// The id of a browser login. Older logins sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BrowserLogin {
    /// When the login began, in milliseconds since 1970.
    pub started_ms: u64,
    pub random: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logout {
    pub login: BrowserLogin,
    /// When the token that asked for the logout expires, in seconds since 1970. A wrong clock may have made
    /// that later than `LOGOUT_KEPT_S`.
    pub until_s: u64,
    /// The first time at which a synchronized clock has seen the logout; `None` if none has yet.
    pub at_s: Option<u64>,
}

/// The browser logins of one access key that have ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logouts {
    /// All logins that started before this time have ended; 0 until the first overflow.
    pub ended_before_ms: u64,
    /// The logouts of later logins. In the state, they are sorted by login.
    pub recent: Vec<Logout>,
}

/// Returns the logouts of the access key `id`, which are empty if there is no such key.
pub fn logouts(store: &dyn StateStore, id: &str) -> Result<Logouts, Error> {
    Ok(LOGOUTS.get(store, id)?.unwrap_or_default())
}

impl Logouts {
    pub fn has_ended(&self, login: BrowserLogin) -> bool {
        login.started_ms < self.ended_before_ms || self.recent.iter().any(|logout| logout.login == login)
    }

    /// Returns the id for a login that begins now. No overflow has ended it, even if the clock is behind.
    pub fn new_login(&self, now_ms: u64, random: u64) -> BrowserLogin {
        BrowserLogin { started_ms: now_ms.max(self.ended_before_ms), random }
    }

    /// Adds other logouts, and drops those that have expired or exceed [`LOGOUTS_MAX`].
    pub(super) fn merge(&mut self, other: Logouts, now: WallTime) {
        self.ended_before_ms = self.ended_before_ms.max(other.ended_before_ms);
        self.recent.extend(other.recent);
        // The sort is stable, so a login keeps its first logout.
        self.recent.sort_by_key(|logout| logout.login);
        self.recent.dedup_by_key(|logout| logout.login);

        if now.is_certain {
            let now_s = now.ms / 1_000;
            self.recent.retain_mut(|logout| {
                let at_s = *logout.at_s.get_or_insert(now_s);
                now_s < at_s.saturating_add(LOGOUT_KEPT_S).max(logout.until_s)
            });
        }

        if let Some(newest_dropped) = self.recent.iter().nth_back(LOGOUTS_MAX) {
            let after_dropped_ms = newest_dropped.login.started_ms.saturating_add(1);
            self.ended_before_ms = self.ended_before_ms.max(after_dropped_ms);
        }
        self.recent.retain(|logout| logout.login.started_ms >= self.ended_before_ms);
        // A time that cannot be exceeded must not lift the limit.
        self.recent.truncate(LOGOUTS_MAX);
    }
}

impl ApplyBatch<'_> {
    /// Deletes the logouts of an access key that loses its secret.
    pub(super) fn forget_logouts(&mut self, id: &str) -> Result<(), Error> {
        // Delete only a record that exists: nodes below level 12 have none, and must compute the same writes.
        if LOGOUTS.get(self.store, id)?.is_some() {
            self.writes.push(LOGOUTS.delete(id));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_S: u64 = 1_800_000_000;

    fn login(started_ms: u64) -> BrowserLogin {
        BrowserLogin { started_ms, random: 7 }
    }

    fn clock(now_s: u64, is_certain: bool) -> WallTime {
        WallTime { ms: now_s * 1_000, is_certain }
    }

    fn log_out(logouts: &mut Logouts, started_ms: u64, until_s: u64, now: WallTime) {
        let logout = Logout { login: login(started_ms), until_s, at_s: None };
        logouts.merge(Logouts { ended_before_ms: 0, recent: vec![logout] }, now);
    }

    #[test]
    fn logout_is_stored_until_its_tokens_have_expired() {
        let mut logouts = Logouts::default();
        log_out(&mut logouts, 1, 0, clock(NOW_S, true));
        log_out(&mut logouts, 2, NOW_S + LOGOUT_KEPT_S + 1, clock(NOW_S, true));
        assert!(!logouts.has_ended(BrowserLogin { random: 8, ..login(1) }));

        for (after_s, expected) in [
            (LOGOUT_KEPT_S - 1, [true, true]),
            (LOGOUT_KEPT_S, [false, true]),
            (LOGOUT_KEPT_S + 1, [false, false]),
        ] {
            log_out(&mut logouts, 3, 0, clock(NOW_S + after_s, true));
            assert_eq!([1, 2].map(|started_ms| logouts.has_ended(login(started_ms))), expected);
        }
    }

    #[test]
    fn wrong_clock_shortens_no_logout() {
        let mut logouts = Logouts::default();
        log_out(&mut logouts, 1, 0, clock(0, false));
        log_out(&mut logouts, 2, 0, clock(NOW_S, true));
        log_out(&mut logouts, 3, 0, clock(2 * NOW_S, false));
        log_out(&mut logouts, 4, 0, clock(NOW_S + LOGOUT_KEPT_S - 1, true));
        assert_eq!(logouts.recent.len(), 4);
    }

    #[test]
    fn overflow_ends_only_older_logins() {
        let mut logouts = Logouts::default();
        // The oldest of these logins logs out last.
        for number in (1..=LOGOUTS_MAX as u64).rev() {
            log_out(&mut logouts, 10 * number, 0, clock(NOW_S, true));
        }
        assert!(!logouts.has_ended(login(9)));

        log_out(&mut logouts, 15, 0, clock(NOW_S, true));
        assert_eq!(logouts.recent.len(), LOGOUTS_MAX);
        let has_ended = [9, 10, 11, 15].map(|started_ms| logouts.has_ended(login(started_ms)));
        assert_eq!(has_ended, [true, true, false, true]);
        assert!(!logouts.has_ended(logouts.new_login(0, 7)), "a board whose clock is behind still logs in");
    }
}

//! Sessions, which allow a write to be sent more than once and still take effect only once.
//!
//! A session consists of a random id, an applied index that a node reported before the session was opened,
//! and a serial number for each of its writes. The cluster remembers a session's last serial number and its
//! result, so a repeated number is answered and not executed again. Opening a session needs no request: its
//! first write creates it.
//!
//! Invariants:
//! - A session carries one write at a time. It is taken out for the write and comes back only when the result
//!   is known. If a write is given up with an unknown outcome, or by its caller, its session is given up with
//!   it.
//! - A write keeps its serial number over all attempts; the next write has a larger one.
//! - The index at which a session was opened never changes.
//! - Sessions belong to one cluster, as the [`Pool`](crate::connection::pool::Pool) that owns them does.
//! - The session used last is taken first, so few writers need few sessions. At most [`IDLE_MAX`] sessions
//!   are idle. Those unused for the longest time are forgotten first, as in the cluster.

use std::collections::VecDeque;
use std::sync::Mutex;

use proto::v1;

use crate::connection::planted::{Bug, is_planted};
use crate::error::{Error, Kind};

/// The maximum number of idle sessions: enough for the calls of four full streams, and less than half of the
/// number that a cluster remembers.
const IDLE_MAX: usize = 4_096;

/// A session, which carries one write at a time.
#[derive(Debug, PartialEq, Eq)]
pub struct Session {
    id: u64,
    /// The newest applied index that was known when the session was opened.
    opened: u64,
    /// The serial number of the write in flight, or of the last one.
    serial: u64,
    /// The newest index known when the result of its last write arrived.
    last_used_index: u64,
}

/// A pool of idle sessions for one cluster.
#[derive(Default)]
pub struct Sessions {
    state: Mutex<SessionsState>,
}

#[derive(Default)]
struct SessionsState {
    /// The largest index that a node is known to have applied.
    applied: u64,
    /// The sessions that carry no write, the least recently used first.
    idle: VecDeque<Session>,
}

impl Session {
    /// Returns the stamp that each attempt at the write carries, by which the cluster recognises a retry.
    pub fn stamp(&self) -> v1::Session {
        v1::Session { id: self.id, opened: self.opened, serial: self.serial }
    }
}

impl Sessions {
    /// Records that a node of the cluster has applied this index.
    pub fn observe(&self, index: u64) {
        let mut state = self.state.lock().unwrap();
        state.applied = state.applied.max(index);
    }

    /// Takes the most recently used session and advances its serial number, or opens a new session if none is
    /// idle.
    pub fn take(&self) -> Result<Session, Error> {
        let opened = {
            let mut state = self.state.lock().unwrap();
            if let Some(session) = state.idle.pop_back() {
                return Ok(Session { serial: session.serial + 1, ..session });
            }
            state.applied
        };

        let id = getrandom::u64().map_err(|error| {
            Error::new(
                Kind::NotExecuted,
                format!("cannot generate a random id for the write: {error}"),
                "try again",
            )
        })?;
        Ok(Session { id, opened, serial: 1, last_used_index: 0 })
    }

    /// Takes back a session whose write has a known result. `applied` is an index applied by then, or 0 if
    /// none was reported.
    pub fn release(&self, session: Session, applied: u64) {
        let mut state = self.state.lock().unwrap();
        state.applied = state.applied.max(applied);
        let last_used_index = state.applied;
        state.idle.push_back(Session { last_used_index, ..session });
        if state.idle.len() > IDLE_MAX {
            state.idle.pop_front();
        }
    }

    /// Returns the session for retrying a failed write, which is normally the same one. If the cluster has
    /// forgotten it, `expired` has the index with which to [`replace`](Sessions::replace) it.
    pub fn for_retry(&self, session: Session, expired: Option<u64>) -> Result<Session, Error> {
        match expired {
            Some(index) => self.replace(&session, index),
            None if is_planted(Bug::NewSerialOnRetry) => {
                Ok(Session { serial: session.serial + 1, ..session })
            }
            None => Ok(session),
        }
    }

    /// Replaces a session that the cluster has forgotten. The cluster names `index` for opening a new one.
    /// Sessions last used no later than the expired one are forgotten as well.
    pub fn replace(&self, expired: &Session, index: u64) -> Result<Session, Error> {
        {
            let mut state = self.state.lock().unwrap();
            state.applied = state.applied.max(index);
            state.idle.retain(|idle| idle.last_used_index > expired.last_used_index);
        }
        self.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_session_used_last_is_taken_first_with_the_next_number() {
        let sessions = Sessions::default();
        sessions.observe(7);
        let a = sessions.take().unwrap();
        let b = sessions.take().unwrap();
        assert_ne!(a.id, b.id);
        assert_eq!((a.opened, a.serial, b.opened, b.serial), (7, 1, 7, 1));

        let first = a.id;
        let second = b.id;
        sessions.release(a, 8);
        sessions.release(b, 9);

        let again = sessions.take().unwrap();
        assert_eq!((again.id, again.opened, again.serial), (second, 7, 2));
        let other = sessions.take().unwrap();
        assert_eq!((other.id, other.opened, other.serial), (first, 7, 2));
        assert_eq!(sessions.take().unwrap().opened, 9, "a new one is opened at the newest index observed");
    }

    #[test]
    fn applied_index_never_decreases() {
        let sessions = Sessions::default();
        sessions.observe(9);
        sessions.observe(3);
        assert_eq!(sessions.take().unwrap().opened, 9);
    }

    #[test]
    fn of_too_many_idle_sessions_those_unused_for_longest_are_forgotten() {
        let sessions = Sessions::default();
        let taken: Vec<Session> = (0..=IDLE_MAX).map(|_| sessions.take().unwrap()).collect();
        let oldest = taken[0].id;
        for session in taken {
            sessions.release(session, 0);
        }
        let idle: Vec<u64> =
            (0..IDLE_MAX).map(|_| sessions.take().unwrap()).map(|session| session.id).collect();
        assert!(!idle.contains(&oldest));
        assert_eq!(sessions.take().unwrap().serial, 1, "no more than the bound were kept");
    }

    #[test]
    fn expiry_drops_only_older_sessions() {
        let sessions = Sessions::default();
        let [before, expiring, after] = [(); 3].map(|()| sessions.take().unwrap());
        let survivor = after.id;
        sessions.release(before, 10);
        sessions.release(expiring, 11);
        let expiring = sessions.take().unwrap();
        sessions.release(after, 12);

        let new = sessions.replace(&expiring, 50).unwrap();
        assert_eq!((new.id, new.serial), (survivor, 2));
        let new = sessions.replace(&new, 50).unwrap();
        assert_eq!((new.opened, new.serial), (50, 1));
    }
}

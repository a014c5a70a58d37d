//! Sessions, which make a retried write take effect once.
//!
//! A session is a random id and the applied index that some node gave its client when the session was opened.
//! Its writes are numbered, and one is in progress at a time. The state remembers the last number and answer
//! of each session. Opening a session costs nothing: it comes into being with its first write.
//!
//! Invariants:
//! - a write with the last number again is answered from memory. The outcome of a smaller number is no longer
//!   known here. A larger number is executed;
//! - a write of an unknown session is executed only if the session cannot have been forgotten: it was opened
//!   at or after the floor and before this very entry. The floor is at least the last index of every session
//!   ever evicted;
//! - the table is limited. The least recently used sessions (by log index) are evicted, a tenth of the table
//!   at a time, because finding them means reading the whole table.

use std::collections::{BTreeMap, HashMap};

use raft::{
    Index,
    planted::{Bug, is_planted},
};
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use super::{ApplyBatch, Outcome, layout::SESSIONS};
use crate::{Error, Malformed, Stamp};

const RECORD_FORMAT: u8 = 1;
/// The capacity reserved for an encoded session. It suffices unless the outcome has a blob's hash.
const RECORD_BYTES: usize = 64;
/// One session in this many is evicted at once from a full table.
const EVICTED_SHARE: usize = 10;
const PAGE_ITEMS: usize = 1_024;

/// A session as the state remembers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Session {
    /// The applied index that the client was given when it opened the session.
    opened: Index,
    /// The serial number of the last write.
    serial: u64,
    /// The log index of the last write.
    last: Index,
    outcome: Outcome,
}

/// A cache of the sessions that apply has written, by id; `None` if evicted.
pub(super) type Sessions = HashMap<u64, Option<Session>>;

/// Whether to execute a write of a session, or to answer it with a known outcome. `opens` is true for the
/// first write of a new session.
pub(super) enum SessionAction {
    Execute { opens: bool },
    Answer(Outcome),
}

impl ApplyBatch<'_> {
    /// Decides whether the write with this stamp is executed at `index`, by the rules at the top of this
    /// file.
    pub(super) fn check_session(&self, stamp: &Stamp, index: Index) -> Result<SessionAction, Error> {
        let expired = SessionAction::Answer(Outcome::Expired { index });
        Ok(match self.session(stamp.session)? {
            Some(known) if known.opened != stamp.opened => expired,
            Some(known) if stamp.serial == known.serial && !is_planted(Bug::RetryAppliedTwice) => {
                SessionAction::Answer(known.outcome)
            }
            Some(known) if stamp.serial < known.serial => SessionAction::Answer(Outcome::Superseded),
            Some(_) => SessionAction::Execute { opens: false },
            None if self.counters.floor <= stamp.opened && stamp.opened < index => {
                SessionAction::Execute { opens: true }
            }
            None => expired,
        })
    }

    /// Remembers the outcome of a stamped write. `opens` is true if the session was unknown before it.
    pub(super) fn record_outcome(
        &mut self,
        stamp: &Stamp,
        opens: bool,
        index: Index,
        outcome: Outcome,
    ) -> Result<(), Error> {
        if opens {
            if self.counters.sessions >= self.rules.sessions_max as u64 {
                self.evict()?;
            }
            self.counters.sessions += 1;
        }

        let session = Session { opened: stamp.opened, serial: stamp.serial, last: index, outcome };
        self.sessions.insert(stamp.session, Some(session));
        let key = self.buffers.concat(SESSIONS, &stamp.session.to_be_bytes());
        self.writes.push(Write::Put(key, session.encode_into(self.buffers.take())));
        Ok(())
    }

    fn session(&self, id: u64) -> Result<Option<Session>, Error> {
        match self.sessions.get(&id) {
            Some(known) => Ok(*known),
            None => Ok(self.store.peek(&session_key(id), Session::decode)?.transpose()?),
        }
    }

    /// Evicts the least recently used sessions, and raises the floor so that their retries are refused.
    fn evict(&mut self) -> Result<(), Error> {
        // The store lacks this batch's changes, which the cache has.
        let mut all = read_all(self.store)?;
        for (id, session) in &self.sessions {
            match session {
                Some(session) => drop(all.insert(*id, *session)),
                None => drop(all.remove(id)),
            }
        }

        let mut by_age: Vec<(Index, u64)> = all.into_iter().map(|(id, session)| (session.last, id)).collect();
        by_age.sort_unstable();
        by_age.truncate((self.rules.sessions_max / EVICTED_SHARE).max(1));

        for (last, id) in by_age {
            if !is_planted(Bug::SessionFloorForgotten) {
                self.counters.floor = self.counters.floor.max(last);
            }
            self.counters.sessions -= 1;
            self.sessions.insert(id, None);
            self.writes.push(Write::Delete(session_key(id)));
        }
        Ok(())
    }
}

impl Session {
    /// `bytes`: an empty buffer.
    fn encode_into(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        bytes.reserve_exact(RECORD_BYTES);
        bytes.push(RECORD_FORMAT);
        postcard::serialize_with_flavor(self, bytes).expect("a session always has a form")
    }

    fn decode(bytes: &[u8]) -> Result<Session, Malformed> {
        match bytes.split_first() {
            Some((&RECORD_FORMAT, body)) => postcard::from_bytes(body).map_err(|_| Malformed("session")),
            _ => Err(Malformed("session of an unknown format")),
        }
    }
}

fn read_all(store: &dyn StateStore) -> Result<BTreeMap<u64, Session>, Error> {
    let mut sessions = BTreeMap::new();
    let mut start = vec![SESSIONS];
    loop {
        let page = store.scan(&Scan {
            start,
            end: Some(vec![SESSIONS + 1]),
            max_items: PAGE_ITEMS,
            max_bytes: usize::MAX,
        })?;
        let Some((last, _)) = page.last() else { return Ok(sessions) };
        start = [&last[..], &[0]].concat();

        for (key, record) in &page {
            let id = key[1..].try_into().map_err(|_| Malformed("session id"))?;
            sessions.insert(u64::from_be_bytes(id), Session::decode(record)?);
        }
    }
}

fn session_key(id: u64) -> Vec<u8> {
    [&[SESSIONS], &id.to_be_bytes()[..]].concat()
}

//! Keys with a time to live.
//!
//! The leader stamps a value with its *expiry time*, a reading of the replicated expiry clock. The entry that
//! advances that clock to this time deletes the key. So a key expires at the same log index on all members,
//! whatever their own clocks say. The *expiry index* lists the keys by that time.

use raft::{
    Index,
    planted::{Bug, is_planted},
};
use storage::{Scan, StateStore, Write};

use super::{ApplyBatch, DeleteReason, Outcome, features, layout::EXPIRIES};
use crate::{Error, Malformed, levels};

/// The most keys that one clock entry deletes. The rest are left to the next one.
const EXPIRED_MAX: usize = 1_000;

/// Returns the earliest expiry time of any key; `None` if no key has a time to live.
pub fn next_expiry(store: &dyn StateStore) -> Result<Option<u64>, Error> {
    let start = vec![EXPIRIES];
    let end = Some(vec![EXPIRIES + 1]);
    let earliest = store.scan(&Scan { start, end, max_items: 1, max_bytes: usize::MAX })?;
    Ok(earliest.first().map(|(key, _)| split_expiry_key(key)).transpose()?.map(|(at, _)| at))
}

impl ApplyBatch<'_> {
    /// Deletes expired keys, the earliest first. `at` is the time in the clock entry; if the leader was slow
    /// and the stored clock is past it already, the stored time counts.
    pub(super) fn expire(&mut self, index: Index, at: u64) -> Result<Outcome, Error> {
        let now = at.max(features::expiry_time(self.store)?);
        let now = now.saturating_add(u64::from(is_planted(Bug::KeyExpiresEarly)));
        let end = now.checked_add(1).map_or(vec![EXPIRIES + 1], |next| expiry_key(next, b""));
        let scan =
            Scan { start: vec![EXPIRIES], end: Some(end), max_items: EXPIRED_MAX, max_bytes: usize::MAX };

        for (entry, _) in self.store.scan(&scan)? {
            let (at, key) = split_expiry_key(&entry)?;
            let header = self.header(key)?.filter(|header| header.expires == Some(at));
            let Some(header) = header else { return Err(Malformed("end of a key").into()) };
            self.remove(index, key, header, DeleteReason::Expired)?;
        }
        Ok(Outcome::Housekeeping)
    }

    /// Adds the key to the expiry index, if it has a time to live.
    pub(super) fn index_by_expiry(&mut self, key: &[u8], expires: Option<u64>) -> Result<(), Error> {
        if let Some(at) = expires
            && self.has_expiry_index()?
        {
            self.writes.push(Write::Put(expiry_key(at, key), Vec::new()));
        }
        Ok(())
    }

    /// Removes a value that is being replaced or deleted from the expiry index.
    pub(super) fn unindex_expiry(&mut self, key: &[u8], expires: Option<u64>) -> Result<(), Error> {
        if let Some(at) = expires
            && !is_planted(Bug::ReplacedStillExpires)
            && self.has_expiry_index()?
        {
            self.writes.push(Write::Delete(expiry_key(at, key)));
        }
        Ok(())
    }

    /// Whether the active level has the expiry index. Older members only store a time to live, so below that
    /// level all members must do the same.
    fn has_expiry_index(&self) -> Result<bool, Error> {
        Ok(features::level(self.store)? >= levels::EXPIRY)
    }
}

fn expiry_key(at: u64, key: &[u8]) -> Vec<u8> {
    [&[EXPIRIES], &at.to_be_bytes()[..], key].concat()
}

/// Splits a database key of the expiry index into the expiry time and the client's key.
fn split_expiry_key(entry: &[u8]) -> Result<(u64, &[u8]), Malformed> {
    let (at, key) = entry[1..].split_first_chunk().ok_or(Malformed("end of a key"))?;
    Ok((u64::from_be_bytes(*at), key))
}

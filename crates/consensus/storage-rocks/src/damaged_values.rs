//! Reads past damage in value files (see `separate`).
//!
//! Such damage affects only single values, because the keys are in the tables. A read that meets a damaged
//! value asks the *fallback* for a peer's copy, and changes nothing on the disk.

use std::{
    path::Path,
    sync::{Arc, OnceLock},
};

use raft::LogId;
use rocksdb::{ReadOptions, Snapshot};
use storage::{Error, Fallback, FallbackResult, engine};

use crate::{APPLIED_KEY, KEY_MAX_BYTES, engine_error};

/// The fallback that all generations of a state share. It is set only after they are opened, once the node
/// can reach its peers.
pub(super) type SharedFallback = Arc<OnceLock<Arc<dyn Fallback>>>;

/// The fallback of a stopped node. With it, a damaged value does not count as damage of the whole state.
pub(super) struct NoCopies;

impl Fallback for NoCopies {
    fn fetch(&self, _key: &[u8], _applied: raft::Index) -> FallbackResult {
        FallbackResult::NoCopy
    }
}

/// One consistent view of the database in `path`. All keys here include `DATA_PREFIX`.
pub(super) struct SnapshotView<'a> {
    pub snapshot: Snapshot<'a>,
    pub path: &'a Path,
    pub fallback: &'a SharedFallback,
}

impl SnapshotView<'_> {
    /// Returns a key's value, from the fallback if the local copy is damaged.
    pub fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let error = match self.snapshot.get(key).map_err(engine_error("cannot read", self.path)) {
            Err(error) if is_value_damage(&error) => error,
            read => return read,
        };

        let Some(fallback) = self.fallback.get() else { return Err(error) };
        // The fallback knows keys without their prefix.
        match fallback.fetch(&key[1..], self.applied()?.index) {
            FallbackResult::Copy(value) => Ok(Some(value)),
            FallbackResult::NoCopy => Err(narrow_to_value(&key[1..], error)),
            FallbackResult::StateDamaged => Err(error),
        }
    }

    /// Returns the first key at or after `from`, even if its value is damaged, or `None` if there is no such
    /// key.
    ///
    /// An iterator fails at a damaged value without showing its key. But it checks its upper bound before it
    /// reads the value, so a binary search over that bound finds the key, byte by byte.
    pub fn first_key(&self, from: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let mut key = Vec::new();
        while key.len() <= KEY_MAX_BYTES {
            let has_key_below = |byte: u8| self.has_key(from.max(&key), &[&key[..], &[byte]].concat());
            if has_key_below(0)? {
                return Ok(Some(key));
            }

            // The next byte is the largest one that has no key below it.
            let mut next = 0_u8;
            for bit in (0..u8::BITS).rev() {
                if !has_key_below(next | 1 << bit)? {
                    next |= 1 << bit;
                }
            }
            key.push(next);
        }
        Ok(None)
    }

    /// Returns the last key before `end`, found in the same way as by [`first_key`](SnapshotView::first_key).
    /// If there is no such key, the result is an empty key, not `None`.
    pub fn last_key(&self, end: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let mut key = Vec::new();
        while key.len() <= KEY_MAX_BYTES {
            let has_key_from = |byte: u8| self.has_key(&[&key[..], &[byte]].concat(), end);
            if !has_key_from(0)? {
                return Ok(Some(key));
            }

            // The next byte is the largest one that has a key at or above it.
            let mut next = 0_u8;
            for bit in (0..u8::BITS).rev() {
                if has_key_from(next | 1 << bit)? {
                    next |= 1 << bit;
                }
            }
            key.push(next);
        }
        Ok(None)
    }

    /// Returns whether there is a key in `start..end`. A key with a damaged value counts.
    pub fn has_key(&self, start: &[u8], end: &[u8]) -> Result<bool, Error> {
        if start >= end {
            return Ok(false);
        }

        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(end);
        let mut pairs = self.snapshot.raw_iterator_opt(options);
        pairs.seek(start);

        match pairs.status().map_err(engine_error("cannot read", self.path)) {
            Err(error) if is_value_damage(&error) => Ok(true),
            status => status.map(|()| pairs.valid()),
        }
    }

    fn applied(&self) -> Result<LogId, Error> {
        let bytes = self.snapshot.get(APPLIED_KEY).map_err(engine_error("cannot read", self.path))?;
        bytes.map_or(Ok(LogId::ZERO), |bytes| engine::decode_applied(self.path, &bytes))
    }
}

/// Returns whether an error reports damage in a value file, as opposed to the rest of the database.
pub(super) fn is_value_damage(error: &Error) -> bool {
    let Error::DamagedTables { path, detail } = error else { return false };

    // RocksDB says so only in the message. Ignore the database's path there, which may contain any word.
    let detail = detail.replace(&*path.to_string_lossy(), "").to_lowercase();
    // The second message is about a damaged field in the header of a value file.
    detail.contains("blob") || detail.contains("column family id mismatch")
}

/// Turns damage in a value file into `Error::DamagedValue` for `key`. Any other error is returned unchanged.
pub(super) fn narrow_to_value(key: &[u8], error: Error) -> Error {
    let is_in_value_file = is_value_damage(&error);
    match error {
        Error::DamagedTables { detail, .. } if is_in_value_file => {
            Error::DamagedValue { key: key.to_vec(), detail }
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        sync::atomic::{AtomicBool, Ordering},
    };

    use raft::{Index, Term};
    use storage::{Pair, Scan, StateGenerations as _, StateStore, Write, testing::Scratch};

    use super::*;
    use crate::{RocksGenerations, RocksTuning, tests::noise};

    const VALUE_BYTES: usize = 5_000;
    const APPLIED: Index = 7;
    /// Keys that are prefixes of each other, and the lowest and the highest byte.
    const KEYS: [&[u8]; 6] = [b"", b"a", b"a\0", b"a\0\xff", b"b", b"\xff\xff"];

    fn pairs() -> Vec<Pair> {
        (0..).zip(KEYS).map(|(seed, key)| (key.to_vec(), noise(seed, VALUE_BYTES))).collect()
    }

    /// Scans in both directions, which must give the same pairs or the same error.
    fn scan(state: &dyn StateStore) -> Result<Vec<Pair>, Error> {
        let all = Scan { start: Vec::new(), end: None, max_items: usize::MAX, max_bytes: usize::MAX };
        let (forward, reverse) = (state.scan(&all), state.scan_reverse(&all));
        match (&forward, &reverse) {
            (Ok(forward), Ok(reverse)) => assert!(forward.iter().eq(reverse.iter().rev())),
            _ => assert_eq!(format!("{:?}", forward.as_ref().err()), format!("{:?}", reverse.err())),
        }
        forward
    }

    /// A fallback that has a copy of every value while its flag is set, and none otherwise.
    struct Peer(AtomicBool);

    impl Fallback for Peer {
        fn fetch(&self, key: &[u8], applied: Index) -> FallbackResult {
            assert_eq!(applied, APPLIED);
            let (_, value) = pairs().into_iter().find(|(known, _)| known == key).unwrap();
            if self.0.load(Ordering::Relaxed) { FallbackResult::Copy(value) } else { FallbackResult::NoCopy }
        }
    }

    /// Creates a state with one flipped bit in its value file. `at` picks the byte from the file's contents.
    fn damaged_state(scratch: &Path, at: impl Fn(&[u8]) -> usize) -> RocksGenerations {
        // The path must not decide the kind of damage.
        let generations = RocksGenerations::new(&scratch.join("blob"), RocksTuning::default());
        let state = generations.open(0).unwrap();
        let puts = pairs().into_iter().map(|(key, value)| Write::Put(key, value));
        state.write(&puts.collect::<Vec<_>>(), LogId::new(Term(1), APPLIED)).unwrap();
        state.flush().unwrap();
        drop(state);

        let mut files = fs::read_dir(scratch.join("blob/state.0")).unwrap().map(|item| item.unwrap().path());
        let path = files.find(|path| path.extension().is_some_and(|kind| kind == "blob")).unwrap();
        let mut bytes = fs::read(&path).unwrap();
        let at = at(&bytes);
        bytes[at] ^= 1;
        fs::write(path, bytes).unwrap();
        generations
    }

    fn start_of(value: &[u8], file: &[u8]) -> usize {
        file.windows(32).position(|bytes| bytes == &value[..32]).unwrap()
    }

    #[test]
    fn damaged_value_is_named_served_and_repaired() {
        // In the value itself, and in the header before it.
        for ((key, value), offset) in pairs().into_iter().flat_map(|pair| [(pair.clone(), 100), (pair, -20)])
        {
            let scratch = Scratch::create();
            let generations =
                damaged_state(&scratch, |file| start_of(&value, file).saturating_add_signed(offset));
            let peer = Arc::new(Peer(AtomicBool::new(false)));
            generations.set_fallback(peer.clone());
            let (state, copy) = (generations.open(0).unwrap(), generations.checkpoint(0).unwrap());

            let is_named = |error| matches!(error, Error::DamagedValue { key: named, .. } if named == key);
            assert!(is_named(scan(&*state).unwrap_err()) && is_named(state.get(&key).unwrap_err()));

            peer.0.store(true, Ordering::Relaxed);
            assert!(scan(&*state).unwrap() == pairs() && scan(&*copy).unwrap() == pairs());
            assert!(state.get(&key).unwrap() == Some(value.clone()));
            assert!(is_named(state.get_local(&key).unwrap_err()), "reading repairs nothing");

            state.write(&[Write::Put(key.clone(), value)], state.applied().unwrap()).unwrap();
            state.flush().unwrap();
            peer.0.store(false, Ordering::Relaxed);
            assert!(scan(&*state).unwrap() == pairs());
            assert_eq!(state.damage(), None);
        }
    }

    #[test]
    fn damage_outside_the_range_does_not_fail_a_scan() {
        let scratch = Scratch::create();
        let state = damaged_state(&scratch, |file| start_of(&pairs()[2].1, file) + 100).open(0).unwrap();
        let all = Scan { start: Vec::new(), end: None, max_items: usize::MAX, max_bytes: usize::MAX };
        let before = Scan { end: Some(KEYS[2].to_vec()), ..all.clone() };
        let after = Scan { start: KEYS[3].to_vec(), ..all.clone() };
        for (scan, count) in [(before, 2), (after, 3), (Scan { max_items: 2, ..all }, 2)] {
            assert_eq!(state.scan(&scan).unwrap().len(), count);
            assert_eq!(state.scan_reverse(&scan).unwrap().len(), count);
        }
    }

    #[test]
    fn damaged_file_header_affects_only_values() {
        let scratch = Scratch::create();
        let generations = damaged_state(&scratch, |_| 0);
        generations.set_fallback(Arc::new(Peer(AtomicBool::new(true))));
        let state = generations.open(0).unwrap();
        assert!(scan(&*state).unwrap() == pairs());
        assert_eq!(state.damage(), None);
    }

    #[test]
    fn without_a_fallback_the_state_is_damaged() {
        let scratch = Scratch::create();
        let state = damaged_state(&scratch, |file| file.len() / 2).open(0).unwrap();
        assert!(matches!(scan(&*state), Err(Error::DamagedTables { .. })));
        assert!(state.damage().is_some());
    }

    #[test]
    fn path_does_not_blame_a_value() {
        let error =
            |detail: &str| Error::DamagedTables { path: "/blobs/state.0".into(), detail: detail.into() };
        assert!(!is_value_damage(&error("block checksum mismatch in /blobs/state.0/000008.sst")));
        assert!(is_value_damage(&error(
            "While pread offset 7: /blobs/state.0/000009.blob: Input/output error"
        )));
    }
}

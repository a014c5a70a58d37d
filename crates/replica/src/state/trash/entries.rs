//! The entries of the trashes, sorted by key and then by id, and their lists in other orders.
//!
//! An id is unique in the cluster, and grows with the time of the deletion.

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use crate::{
    Actor, Error, Malformed, WallTime,
    state::{
        Head, Record, apart, bucket_of, buckets, decode, encode, end_of_prefix, head,
        layout::{TRASH_ENTRIES, TRASH_LISTS},
        moves::Kept,
        record::Held,
    },
};

/// Moves that are followed to find the bytes of an entry. Beyond that, it counts as deleted.
const MOVES_MAX: usize = 8;
/// Ends a key, in which each zero is followed by [`ESCAPE`]. So the entries of one key are adjacent.
const KEY_END: [u8; 2] = [0, 0];
const ESCAPE: u8 = 0xff;

/// A value that a key has had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrashEntry {
    pub id: u64,
    pub key: Vec<u8>,
    pub head: Head,
    /// When the key lost it.
    pub at: WallTime,
    pub by: Actor,
    /// Present if another value has taken over its position in the order of age.
    pub departure: Option<Departure>,
    pub(super) expiry_time: u64,
    pub(super) kept: Kept,
    /// As it was stored under its key.
    pub(in crate::state) record: Vec<u8>,
}

/// The key that got the bytes of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    pub key: Vec<u8>,
    /// By a restore, rather than by the move that made the entry.
    pub is_restore: bool,
}

type Stored = (WallTime, Actor, Option<Departure>, u64, Kept, Vec<u8>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrashList {
    /// By id.
    All,
    /// By the arrival of their values in the bucket.
    ByAge,
    /// Those whose key has an earlier entry, by id.
    Later,
}

/// One page of the entries whose keys begin with `prefix`, after the one with this key and id.
pub fn trash_entries(
    store: &dyn StateStore,
    prefix: &[u8],
    after: Option<(&[u8], u64)>,
    max_items: usize,
    max_bytes: usize,
) -> Result<Vec<TrashEntry>, Error> {
    let first = escaped(prefix);
    let end = end_of_prefix(&first);
    let start =
        after.map(|(key, id)| [&entry_key(key, id)[..], &[0]].concat()).unwrap_or_default().max(first);
    let page = store.scan(&Scan { start, end, max_items, max_bytes })?;
    page.iter().map(|(key, record)| Ok(TrashEntry::decode(key, record)?)).collect()
}

/// An entry in the trash of this bucket.
pub fn trash_entry(store: &dyn StateStore, name: &str, id: u64) -> Result<Option<TrashEntry>, Error> {
    let Some(key) = store.get(&list_key(name.as_bytes(), TrashList::All, &[id]))? else { return Ok(None) };
    let key = entry_key(&key, id);
    let mut entry = TrashEntry::decode(&key, &store.get(&key)?.ok_or(Malformed("list of a trash"))?)?;
    // The bucket may have got its first rules since.
    if entry.kept.at.is_none() {
        let written = entry.head.about.as_ref().map(|about| about.written);
        entry.kept.at = buckets::ruled(store, name.as_bytes())?.map(|ruled| ruled.expiry_time_of(written));
    }
    Ok(Some(entry))
}

/// The first ids on a list.
pub fn oldest_trash_ids(
    store: &dyn StateStore,
    name: &str,
    list: TrashList,
    max_items: usize,
) -> Result<Vec<u64>, Error> {
    let start = list_key(name.as_bytes(), list, &[]);
    let scan = Scan { end: end_of_prefix(&start), start, max_items, max_bytes: usize::MAX };
    store.scan(&scan)?.iter().map(|(key, _)| Ok(id_of(key)?)).collect()
}

/// The last ids below `before`, in descending order.
pub fn newest_trash_ids(
    store: &dyn StateStore,
    name: &str,
    before: u64,
    max_items: usize,
) -> Result<Vec<u64>, Error> {
    let [start, end] = [0, before].map(|id| list_key(name.as_bytes(), TrashList::All, &[id]));
    let scan = Scan { start, end: Some(end), max_items, max_bytes: usize::MAX };
    store.scan_reverse(&scan)?.iter().map(|(key, _)| Ok(id_of(key)?)).collect()
}

/// The key that has the bytes of this entry now: its own, or one to which they were moved or restored.
pub fn live_copy(store: &dyn StateStore, entry: &TrashEntry) -> Result<Option<Vec<u8>>, Error> {
    let hash = entry.head.hash();
    let has_bytes = |key: &[u8]| Ok::<_, Error>(head(store, key)?.is_some_and(|head| head.hash() == hash));
    if has_bytes(&entry.key)? {
        return Ok(Some(entry.key.clone()));
    }
    let (mut departure, mut id) = (entry.departure.clone(), entry.id);
    for _ in 0..MOVES_MAX {
        let Some(Departure { key, .. }) = departure else { break };
        if has_bytes(&key)? {
            return Ok(Some(key));
        }
        // The first of them may be the value that the move has replaced.
        let mut later = entries_of(store, &key, id, 2)?.into_iter();
        let Some(next) = later.find(|next| next.head.hash() == hash) else { break };
        (departure, id) = (next.departure, next.id);
    }
    Ok(None)
}

/// The record of an entry with its value, which may be damaged.
pub fn trashed_record(store: &dyn StateStore, entry: &TrashEntry) -> Result<Record, Error> {
    let value = apart::rest(&entry.record).map(|key| store.get(&key)).transpose()?.flatten();
    Ok(Record::decode(&[&entry.record[..], &value.unwrap_or_default()].concat())?.owned())
}

/// The first entries of one key whose ids are above `after`.
pub(super) fn entries_of(
    store: &dyn StateStore,
    key: &[u8],
    after: u64,
    max_items: usize,
) -> Result<Vec<TrashEntry>, Error> {
    let [start, end] = [after.saturating_add(1), u64::MAX].map(|id| entry_key(key, id));
    let page = store.scan(&Scan { start, end: Some(end), max_items, max_bytes: usize::MAX })?;
    page.iter().map(|(key, record)| Ok(TrashEntry::decode(key, record)?)).collect()
}

impl TrashEntry {
    /// The revision with which its value arrived in the bucket.
    pub fn arrival(&self) -> Index {
        self.kept.arrival.0
    }

    /// Its size, unless it shares a blob with the key to which that was moved or restored.
    pub fn own_bytes(&self) -> u64 {
        if self.departure.is_some() && self.head.meta.blob.is_some() { 0 } else { self.head.meta.size }
    }

    /// The expiry time at which it entered the trash.
    pub fn trashed_at(&self) -> i64 {
        i64::try_from(self.expiry_time).unwrap_or(i64::MAX)
    }

    /// The expiry time at which its value was written, if its bucket has rules.
    pub fn written_at(&self) -> Option<i64> {
        self.kept.at
    }

    pub(super) fn held(&self) -> Result<Held, Malformed> {
        Record::held(&self.record)
    }

    pub(super) fn put(&self) -> Write {
        let stored = (self.at, &self.by, &self.departure, self.expiry_time, self.kept, &self.record);
        Write::Put(self.own_key(), encode(&stored))
    }

    pub(super) fn own_key(&self) -> Vec<u8> {
        entry_key(&self.key, self.id)
    }

    pub(super) fn list_key(&self, list: TrashList) -> Vec<u8> {
        let name = bucket_of(&self.key).unwrap_or_default();
        match list {
            TrashList::ByAge => list_key(name, list, &[self.arrival(), self.id]),
            TrashList::All | TrashList::Later => list_key(name, list, &[self.id]),
        }
    }

    pub(in crate::state) fn decode(stored_key: &[u8], stored: &[u8]) -> Result<TrashEntry, Malformed> {
        let (at, by, departure, expiry_time, kept, record): Stored = decode(stored, "entry of a trash")?;
        let id = id_of(stored_key)?;
        let mut rest = stored_key.iter().skip(TRASH_ENTRIES.len()).copied();
        let next = || rest.next().filter(|byte| *byte != 0 || rest.next() == Some(ESCAPE));
        let key: Vec<u8> = std::iter::from_fn(next).collect();
        // Otherwise paging through a trash might never end.
        if entry_key(&key, id) != stored_key {
            return Err(Malformed("entry of a trash"));
        }
        Ok(TrashEntry { id, key, head: Head::decode(&record)?, at, by, departure, expiry_time, kept, record })
    }
}

fn escaped(key: &[u8]) -> Vec<u8> {
    let mut bytes = TRASH_ENTRIES.to_vec();
    for byte in key {
        bytes.push(*byte);
        bytes.extend((*byte == 0).then_some(ESCAPE));
    }
    bytes
}

fn entry_key(key: &[u8], id: u64) -> Vec<u8> {
    [&escaped(key)[..], &KEY_END, &id.to_be_bytes()].concat()
}

fn list_key(name: &[u8], list: TrashList, position: &[u64]) -> Vec<u8> {
    let mut key = [TRASH_LISTS, name, b"/", &[list as u8]].concat();
    key.extend(position.iter().flat_map(|number| number.to_be_bytes()));
    key
}

/// Every key of an entry or of a list ends with it.
fn id_of(key: &[u8]) -> Result<u64, Malformed> {
    key.last_chunk().map(|id| u64::from_be_bytes(*id)).ok_or(Malformed("id in a trash"))
}

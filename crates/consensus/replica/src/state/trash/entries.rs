//! The entries of the trashes, sorted by key and then by id, and their lists in other orders.
//!
//! An id is unique in the cluster, and grows with the time of the deletion.

use raft::Index;
use storage::{Scan, StateStore, Write};

use super::formats::{Departure, EntryV1, EntryV2, EntryV3};
use crate::{
    Actor, Error, Malformed, WallTime,
    state::{
        Head, Record, bucket_of, bucket_record, end_of_prefix,
        formats::Versioned,
        head,
        layout::{TRASH_ENTRIES, TRASH_LISTS, TRASH_REFERENCES},
        moves::InheritedAge,
        record::{RecordHeader, value_key},
    },
};

/// The number of low bits in an id that count the values which one log entry deletes. The high bits are the
/// index of that log entry.
const NUMBER_BITS: u32 = 16;
/// How many moves `follow` follows before it gives up.
const MOVES_MAX: usize = 8;
/// Ends the user's key within a database key. Each zero in the user's key is followed by [`ESCAPE`], so the
/// entries of one key are adjacent.
const KEY_END: [u8; 2] = [0, 0];
const ESCAPE: u8 = 0xff;

/// A former value of a key, which was deleted, replaced or moved away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrashEntry {
    pub id: u64,
    pub key: Vec<u8>,
    pub head: Head,
    /// When the key lost the value.
    pub at: WallTime,
    pub by: Actor,
    /// Where the value was moved or restored to, if anywhere. The entry has then given up its place in the
    /// age index.
    pub departure: Option<Departure>,
    /// The target of the move to another bucket that has deleted the value. Such an entry counts and expires
    /// as that of any deleted file, because the other bucket may have no trash.
    pub copied_to: Option<Vec<u8>>,
    /// Set if the key's versions just before this one were purged for space: the time at which the last of
    /// them had been replaced.
    pub gap_until: Option<WallTime>,
    /// Whether the entry shares its separate value with the key in `departure`.
    pub(super) shares_value: bool,
    /// The time on the expiry clock at which the value entered the trash.
    pub(super) expiry_time: u64,
    pub(super) inherited: InheritedAge,
    /// The encoded record of the value, as it was stored under its key.
    pub(in crate::state) record: Vec<u8>,
}

/// The place of an entry on a list: its arrival if the list is by age or else 0, and its id.
pub type TrashPosition = (Index, u64);

/// One of the ordered lists of a trash's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrashList {
    /// All entries, by id.
    All,
    /// All entries, by the arrival of their values in the bucket.
    ByAge,
    /// The entries whose key has an earlier entry, by id.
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
    let first = entry_prefix(prefix);
    let end = end_of_prefix(&first);
    let start =
        after.map(|(key, id)| [&entry_key(key, id)[..], &[0]].concat()).unwrap_or_default().max(first);
    let page = store.scan(&Scan { start, end, max_items, max_bytes })?;
    page.iter().map(|(key, record)| Ok(TrashEntry::decode(key, record)?)).collect()
}

/// Looks up an entry by its id in the trash of the bucket `name`.
pub fn trash_entry(store: &dyn StateStore, name: &str, id: u64) -> Result<Option<TrashEntry>, Error> {
    let Some(key) = store.get(&list_key(name.as_bytes(), TrashList::All, &[id]))? else { return Ok(None) };
    let mut entry = entry_of(store, &key, id)?.ok_or(Malformed("list of a trash"))?;

    // The bucket may have got its first rules since.
    if entry.inherited.at.is_none() {
        let written = entry.head.metadata.as_ref().map(|metadata| metadata.written);
        entry.inherited.at = bucket_record::read_rules(store, name.as_bytes())?
            .map(|stored_rules| stored_rules.expiry_time_of(written));
    }
    Ok(Some(entry))
}

/// The first ids after this place on a list.
pub fn trash_ids_after(
    store: &dyn StateStore,
    name: &str,
    list: TrashList,
    after: TrashPosition,
    max_items: usize,
) -> Result<Vec<u64>, Error> {
    let start = [&position_key(name.as_bytes(), list, after)[..], &[0]].concat();
    let end = end_of_prefix(&list_key(name.as_bytes(), list, &[]));
    let page = store.scan(&Scan { start, end, max_items, max_bytes: usize::MAX })?;
    page.iter().map(|(key, _)| Ok(id_of(key)?)).collect()
}

/// The first entry after this place on a list.
pub fn next_trash_entry(
    store: &dyn StateStore,
    name: &str,
    list: TrashList,
    after: TrashPosition,
) -> Result<Option<TrashEntry>, Error> {
    let next = trash_ids_after(store, name, list, after, 1)?.pop();
    next.map_or(Ok(None), |id| trash_entry(store, name, id))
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

/// Where the bytes of an entry have ended up, after moves and restores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Whereabouts {
    LiveAt(Vec<u8>),
    /// The last key that had them lost them through this actor.
    DeletedBy(Actor),
    /// The bytes were moved too often, or an entry on their way has been purged.
    Unknown,
}

/// Follows an entry's moves and restores within its bucket to the key that has its bytes now, or to their
/// deletion.
pub fn whereabouts(store: &dyn StateStore, entry: &TrashEntry) -> Result<Whereabouts, Error> {
    follow(store, entry, |entry| Some(entry.departure.as_ref()?.key.clone()))
}

/// Like [`live_copy`], but also follows moves to other buckets.
pub fn moved_copy(store: &dyn StateStore, entry: &TrashEntry) -> Result<Option<Vec<u8>>, Error> {
    let next_key = |entry: &TrashEntry| {
        entry.departure.as_ref().map(|departure| &departure.key).or(entry.copied_to.as_ref()).cloned()
    };
    Ok(follow(store, entry, next_key)?.live_key())
}

/// Follows the bytes of an entry from key to key. `next_key` returns the key that got an entry's bytes, or
/// `None` if they were deleted.
fn follow(
    store: &dyn StateStore,
    entry: &TrashEntry,
    next_key: impl Fn(&TrashEntry) -> Option<Vec<u8>>,
) -> Result<Whereabouts, Error> {
    let hash = entry.head.hash();
    let mut key = entry.key.clone();
    let mut trashed = Some((entry.id, next_key(entry), entry.by.clone()));

    for _ in 0..=MOVES_MAX {
        if head(store, &key)?.is_some_and(|head| head.hash() == hash) {
            return Ok(Whereabouts::LiveAt(key));
        }

        let Some((id, target, by)) = trashed else { break };
        let Some(target) = target else { return Ok(Whereabouts::DeletedBy(by)) };
        key = target;
        // Read two entries, because the first may be the value that the move has replaced.
        let next = entries_of(store, &key, id, 2)?.into_iter().find(|next| next.head.hash() == hash);
        trashed = next.map(|next| (next.id, next_key(&next), next.by));
    }
    Ok(Whereabouts::Unknown)
}

impl Whereabouts {
    fn live_key(self) -> Option<Vec<u8>> {
        match self {
            Whereabouts::LiveAt(key) => Some(key),
            Whereabouts::DeletedBy(_) | Whereabouts::Unknown => None,
        }
    }
}

/// Returns the newest entry, in any trash, that has the same blob as `entry`. `None` if that has no blob of its own.
pub fn newest_entry_with_blob(
    store: &dyn StateStore,
    entry: &TrashEntry,
) -> Result<Option<TrashEntry>, Error> {
    let Some(hash) = entry.header()?.own_blob() else { return Ok(None) };
    let start = [&[TRASH_REFERENCES], &hash[..]].concat();
    let prefix_bytes = start.len();
    let scan = Scan { end: end_of_prefix(&start), start, max_items: 1, max_bytes: usize::MAX };
    let Some((reference, _)) = store.scan_reverse(&scan)?.pop() else { return Ok(None) };

    let (id, key) = reference[prefix_bytes..].split_first_chunk().ok_or(Malformed("blob reference"))?;
    entry_of(store, key, u64::from_be_bytes(*id))
}

/// The key that has the bytes of this entry now: its own, or one to which they were moved or restored.
pub fn live_copy(store: &dyn StateStore, entry: &TrashEntry) -> Result<Option<Vec<u8>>, Error> {
    Ok(whereabouts(store, entry)?.live_key())
}

/// Reads an entry's record including a separate value. This can fail because that value is damaged.
pub fn trashed_record(store: &dyn StateStore, entry: &TrashEntry) -> Result<Record, Error> {
    let value = value_key(&entry.record).map(|key| store.get(&key)).transpose()?.flatten();
    Ok(Record::decode(&[&entry.record[..], &value.unwrap_or_default()].concat())?.owned())
}

/// The id of the first value that the log entry at `index` deletes.
pub(in crate::state) fn first_id_at(index: Index) -> u64 {
    index << NUMBER_BITS
}

pub(in crate::state) fn entry_of(
    store: &dyn StateStore,
    key: &[u8],
    id: u64,
) -> Result<Option<TrashEntry>, Error> {
    let key = entry_key(key, id);
    Ok(store.peek(&key, |record| TrashEntry::decode(&key, record))?.transpose()?)
}

/// The first entry of a key whose id is above `after`.
pub(in crate::state) fn entry_after(
    store: &dyn StateStore,
    key: &[u8],
    after: u64,
) -> Result<Option<TrashEntry>, Error> {
    Ok(entries_of(store, key, after, 1)?.pop())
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
    /// Returns the revision with which the value arrived in the bucket.
    pub fn arrival(&self) -> Index {
        self.inherited.arrival.0
    }

    /// Returns the value's size, or 0 if the entry shares its bytes with the key to which they were moved or
    /// restored.
    pub fn own_bytes(&self) -> u64 {
        let is_shared = self.shares_value || self.head.meta.blob.is_some();
        if self.departure.is_some() && is_shared { 0 } else { self.head.meta.size }
    }

    /// Returns the time on the expiry clock at which the value entered the trash.
    pub fn trashed_at(&self) -> i64 {
        i64::try_from(self.expiry_time).unwrap_or(i64::MAX)
    }

    /// Returns the time on the expiry clock at which the value was written; `None` if its bucket has no
    /// rules.
    pub fn written_at(&self) -> Option<i64> {
        self.inherited.at
    }

    pub fn position(&self, list: TrashList) -> TrashPosition {
        (if list == TrashList::ByAge { self.arrival() } else { 0 }, self.id)
    }

    pub(in crate::state) fn header(&self) -> Result<RecordHeader, Malformed> {
        Record::decode_header(&self.record)
    }

    /// Returns the write that stores this entry in the format of the feature level `level`.
    pub(super) fn put(&self, level: u32) -> Write {
        let first = EntryV1 {
            at: self.at,
            by: self.by.clone(),
            departure: self.departure.clone(),
            expiry_time: self.expiry_time,
            inherited: self.inherited,
            record: self.record.clone(),
        };
        let second = EntryV2 { first, shares_value: self.shares_value, gap_until: self.gap_until };
        let stored = EntryV3 { second, copied_to: self.copied_to.clone() };
        Write::Put(self.own_key(), stored.encode_at(level))
    }

    pub(super) fn own_key(&self) -> Vec<u8> {
        entry_key(&self.key, self.id)
    }

    pub(super) fn list_key(&self, list: TrashList) -> Vec<u8> {
        position_key(bucket_of(&self.key).unwrap_or_default(), list, self.position(list))
    }

    pub(in crate::state) fn decode(stored_key: &[u8], stored: &[u8]) -> Result<TrashEntry, Malformed> {
        let EntryV3 { second, copied_to } = EntryV3::decode_any(stored, "entry of a trash")?;
        let EntryV2 { first, shares_value, gap_until } = second;
        let EntryV1 { at, by, departure, expiry_time, inherited, record } = first;

        let id = id_of(stored_key)?;
        // Unescape the user's key. It ends at the first zero that no `ESCAPE` follows.
        let mut rest = stored_key.iter().skip(TRASH_ENTRIES.len()).copied();
        let next = || rest.next().filter(|byte| *byte != 0 || rest.next() == Some(ESCAPE));
        let key: Vec<u8> = std::iter::from_fn(next).collect();
        // The key must encode to the same bytes again, or paging through a trash might never end.
        if entry_key(&key, id) != stored_key {
            return Err(Malformed("entry of a trash"));
        }

        let head = Head::decode(&record)?;
        Ok(TrashEntry {
            id,
            key,
            head,
            at,
            by,
            departure,
            copied_to,
            gap_until,
            shares_value,
            expiry_time,
            inherited,
            record,
        })
    }
}

/// Returns the database prefix of all entries whose keys begin with `key`.
fn entry_prefix(key: &[u8]) -> Vec<u8> {
    let mut bytes = TRASH_ENTRIES.to_vec();
    for byte in key {
        bytes.push(*byte);
        if *byte == 0 {
            bytes.push(ESCAPE);
        }
    }
    bytes
}

fn entry_key(key: &[u8], id: u64) -> Vec<u8> {
    [&entry_prefix(key)[..], &KEY_END, &id.to_be_bytes()].concat()
}

fn position_key(name: &[u8], list: TrashList, (arrival, id): TrashPosition) -> Vec<u8> {
    match list {
        TrashList::ByAge => list_key(name, list, &[arrival, id]),
        TrashList::All | TrashList::Later => list_key(name, list, &[id]),
    }
}

fn list_key(name: &[u8], list: TrashList, position: &[u64]) -> Vec<u8> {
    let mut key = [TRASH_LISTS, name, b"/", &[list as u8]].concat();
    key.extend(position.iter().flat_map(|number| number.to_be_bytes()));
    key
}

/// Returns the id at the end of the database key of an entry or of a list item.
fn id_of(key: &[u8]) -> Result<u64, Malformed> {
    key.last_chunk().map(|id| u64::from_be_bytes(*id)).ok_or(Malformed("id in a trash"))
}

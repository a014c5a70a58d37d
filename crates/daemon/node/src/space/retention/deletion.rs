//! Builds one deletion of files and trash entries, and counts the bytes that it frees.
//!
//! A *content* is a blob or value that is stored once, however many *holders* (keys, trash entries, uploads)
//! refer to it. It takes space until its last holder is deleted, so it belongs to the holder with the
//! strongest [`Claim`]. A [`Deletion`] applies that rule to the files and entries that are deleted next, and
//! `account` to all that could be.

use std::collections::{BTreeMap, BTreeSet};

use raft::Index;
use replica::{
    Error,
    state::{self, AgeEntry, Bucket, BucketChange, Content, Holder, PurgeCause, TrashEntry},
};
use storage::StateStore;

use super::buckets::evicting_buckets;
use crate::space::disk::planted::{Bug, is_planted};

/// The approximate size of a trash entry's records in the database. With tiny values, these fill the disk.
pub const ENTRY_BYTES: u64 = 200;
/// A deletion is full with this many files and entries. All members apply it in one step, and requests wait
/// meanwhile.
pub const DELETED_MAX: usize = 250;
/// The limit on reading the holders of one content. A content that has more never counts as freed.
pub const HOLDERS_MAX: usize = 4 * DELETED_MAX;

/// Why stored bytes stay on the disks, the weakest reason first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    #[default]
    None,
    Trash,
    /// A file in a bucket with `delete-oldest`.
    Evictable,
    /// Any other key, or an open upload.
    Permanent,
}

/// The names of the buckets whose files may be evicted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EvictingBuckets(BTreeSet<Vec<u8>>);

impl EvictingBuckets {
    pub fn among(buckets: &[Bucket]) -> EvictingBuckets {
        EvictingBuckets(evicting_buckets(buckets).map(|bucket| bucket.name.clone().into_bytes()).collect())
    }

    /// Returns the claim that `holder` has on its content.
    pub fn claim(&self, holder: &Holder) -> Claim {
        match holder {
            Holder::Entry { .. } if is_planted(Bug::EntryPassesForCopy) => Claim::Permanent,
            Holder::Entry { .. } => Claim::Trash,
            Holder::Key(key) if state::bucket_of(key).is_some_and(|name| self.0.contains(name)) => {
                Claim::Evictable
            }
            Holder::Key(_) | Holder::Upload => Claim::Permanent,
        }
    }
}

/// The next changes that the leader should propose.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Choice {
    /// Empty if the search of a long list has paused, and continues with the next choice.
    pub changes: Vec<BucketChange>,
    /// The number of files and trash entries that the changes delete.
    pub values: usize,
    /// The bytes that the changes free.
    pub bytes: u64,
    /// The live bytes that the buckets with `delete-oldest` lose for disk space.
    pub evicted_bytes: u64,
    /// Whether the changes purge only short-lived versions, such as a webcam's old frames.
    pub is_short_lived: bool,
}

/// Collects the files and trash entries that are deleted together, and counts the bytes that this frees.
pub struct Deletion<'a> {
    state: &'a dyn StateStore,
    evicting: EvictingBuckets,
    cause: PurgeCause,
    /// A cache of each content's holders, including those that this deletion removes.
    holders: BTreeMap<Content, Vec<Holder>>,
    /// The keys of the files to delete.
    keys: BTreeSet<Vec<u8>>,
    /// The revisions of these keys, by bucket.
    revisions: BTreeMap<String, BTreeSet<Index>>,
    /// The ids of the trash entries to purge, with their buckets.
    entries: BTreeMap<u64, String>,
    /// The ids of those that are purged as short-lived versions.
    short_lived: BTreeSet<u64>,
    /// How many of the entries are tiny.
    pub tiny_entries: usize,
    /// The contents that are counted in `freed_bytes`.
    freed: BTreeSet<Content>,
    pub freed_bytes: u64,
    /// See `Choice::evicted_bytes`.
    pub evicted_bytes: u64,
}

impl<'a> Deletion<'a> {
    pub fn new(state: &'a dyn StateStore, buckets: &[Bucket], cause: PurgeCause) -> Deletion<'a> {
        Deletion {
            state,
            evicting: EvictingBuckets::among(buckets),
            cause,
            holders: BTreeMap::new(),
            keys: BTreeSet::new(),
            revisions: BTreeMap::new(),
            entries: BTreeMap::new(),
            short_lived: BTreeSet::new(),
            tiny_entries: 0,
            freed: BTreeSet::new(),
            freed_bytes: 0,
            evicted_bytes: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether the deletion has more than tiny entries.
    pub fn has_others(&self) -> bool {
        self.len() > self.tiny_entries
    }

    /// Returns whether the deletion is full. The caller limits the tiny entries, which do not count here.
    pub fn is_full(&self) -> bool {
        self.len() - self.tiny_entries >= DELETED_MAX
    }

    /// Adds a file. If it is the last live copy and is evicted for space, the entries that share its bytes
    /// are deleted with it.
    pub fn add_file(&mut self, bucket: &Bucket, file: &AgeEntry) -> Result<(), Error> {
        self.keys.insert(file.key.clone());
        self.revisions.entry(bucket.name.clone()).or_default().insert(file.revision);

        let contents = BTreeSet::from_iter(state::contents_of_key(self.state, &file.key)?);
        let goes_to_trash = bucket.trash.as_ref().is_some_and(|trash| trash.takes_retired(bucket.rules));
        if self.cause == PurgeCause::Space {
            let hash = state::head(self.state, &file.key)?.map(|head| head.hash());
            self.evicted_bytes += if contents.is_empty() { file.size } else { 0 };
            for content in contents.iter().copied() {
                if self.remaining_claim(content)? <= Claim::Trash {
                    self.evicted_bytes += content.size;
                    if !goes_to_trash {
                        self.add_entries_of(content, hash)?;
                    }
                }
            }
        }

        if goes_to_trash { Ok(()) } else { self.count_freed(contents, file.size) }
    }

    /// Adds a trash entry, unless the deletion already has it.
    pub fn add_entry(&mut self, entry: &TrashEntry) -> Result<(), Error> {
        if self.entries.insert(entry.id, bucket_name(&entry.key)).is_some() {
            return Ok(());
        }
        if is_tiny(entry) {
            self.tiny_entries += 1;
            return Ok(());
        }

        self.freed_bytes += ENTRY_BYTES;
        let contents = BTreeSet::from_iter(state::contents_of_entry(self.state, entry)?);
        self.count_freed(contents, entry.head.meta.size)
    }

    /// Adds a trash entry that is purged as a short-lived version, whatever the cause of the deletion is.
    pub fn add_short_lived(&mut self, entry: &TrashEntry) -> Result<(), Error> {
        self.short_lived.insert(entry.id);
        self.add_entry(entry)
    }

    /// Returns whether keys or uploads that outlast this deletion hold all bytes of `entry`.
    pub fn is_live(&mut self, entry: &TrashEntry) -> Result<bool, Error> {
        let contents = state::contents_of_entry(self.state, entry)?;
        for content in &contents {
            if self.remaining_claim(*content)? <= Claim::Trash {
                return Ok(false);
            }
        }
        Ok(!contents.is_empty())
    }

    /// Turns the deletion into changes, or returns `None` if nothing was added. Files are deleted first, so
    /// that an interruption leaves too many trash entries rather than too few.
    pub fn finish(self) -> Option<Choice> {
        let values = self.len();
        let mut changes = Vec::new();
        for (name, revisions) in self.revisions {
            changes.push(BucketChange::Retire { name, revisions: Vec::from_iter(revisions) });
        }

        let mut purges: BTreeMap<(String, bool), Vec<u64>> = BTreeMap::new();
        for (id, name) in self.entries {
            purges.entry((name, self.short_lived.contains(&id))).or_default().push(id);
        }
        for ((name, is_short_lived), ids) in purges {
            let cause = if is_short_lived { PurgeCause::ShortLived } else { self.cause };
            for ids in ids.chunks(rules::TRASH_PURGED_MAX) {
                changes.push(BucketChange::Purge { name: name.clone(), ids: ids.to_vec(), cause });
            }
        }

        (values > 0).then_some(Choice {
            changes,
            is_short_lived: self.short_lived.len() == values,
            values,
            bytes: self.freed_bytes,
            evicted_bytes: self.evicted_bytes,
        })
    }

    fn len(&self) -> usize {
        self.keys.len() + self.entries.len()
    }

    /// Counts the bytes that are freed by the holder that was just added. A value without `contents` shares
    /// nothing, so it frees its whole `size`.
    fn count_freed(&mut self, contents: BTreeSet<Content>, size: u64) -> Result<(), Error> {
        if contents.is_empty() {
            self.freed_bytes += size;
        }
        for content in contents {
            if self.remaining_claim(content)? == Claim::None && self.freed.insert(content) {
                self.freed_bytes += content.size;
            }
        }
        Ok(())
    }

    /// Adds the trash entries that hold `content` and whose whole value has this `hash`. An entry that merely
    /// shares a part stays. `remaining_claim` must have cached the holders.
    fn add_entries_of(&mut self, content: Content, hash: Option<[u8; 32]>) -> Result<(), Error> {
        for holder in self.holders[&content].clone() {
            if let Holder::Entry { key, id, .. } = holder
                && let Some(entry) = state::trash_entry(self.state, &bucket_name(&key), id)?
                && Some(entry.head.hash()) == hash
            {
                self.add_entry(&entry)?;
            }
        }
        Ok(())
    }

    /// Returns the strongest claim on `content` among the holders that outlast this deletion.
    fn remaining_claim(&mut self, content: Content) -> Result<Claim, Error> {
        if !self.holders.contains_key(&content) {
            self.holders.insert(content, state::holders(self.state, content, HOLDERS_MAX + 1)?);
        }

        let holders = &self.holders[&content];
        let staying = holders.iter().filter(|holder| match holder {
            Holder::Key(key) => !self.keys.contains(key),
            Holder::Entry { id, .. } => !self.entries.contains_key(id),
            Holder::Upload => true,
        });

        // Holders that were not read have at least the claim of a trash entry.
        let unread_claim = if holders.len() > HOLDERS_MAX { Claim::Trash } else { Claim::None };
        Ok(staying.map(|holder| self.evicting.claim(holder)).fold(unread_claim, Claim::max))
    }
}

/// Returns whether an entry is *tiny*. Purging it counts as freeing nothing, because its space comes back only with a
/// compaction, after very many others.
pub fn is_tiny(entry: &TrashEntry) -> bool {
    entry.head.meta.size < storage::COUNTED_MIN_BYTES && !is_planted(Bug::TinyEntriesCount)
}

fn bucket_name(key: &[u8]) -> String {
    String::from_utf8_lossy(state::bucket_of(key).unwrap_or_default()).into_owned()
}

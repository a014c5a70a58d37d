//! The lists of parts that uploads and large values have, at every log index. They are computed with plain
//! tables, implemented independently of the state machine.
//!
//! The id of an upload, and of its list, is the index of the entry that began it.

use std::collections::{BTreeMap, BTreeSet};

use replica::{
    Key, Metadata, Value,
    state::{ObjectOutcome, PARTS_MAX, PartSet, UploadChange},
};

use super::blobs_are_held::Hash;

/// The blobs of a list, by their part numbers.
pub type List = BTreeMap<u16, Hash>;

#[derive(Clone, Debug, Default)]
pub struct Uploads {
    open: BTreeMap<u64, OpenUpload>,
    /// For each list: the index of every change, in ascending order, and the parts from then on. A list is
    /// empty once no upload or value refers to it.
    lists: BTreeMap<u64, Vec<(u64, List)>>,
}

/// An upload that is neither completed nor aborted.
#[derive(Clone, Debug)]
pub struct OpenUpload {
    pub key: Key,
    pub metadata: Metadata,
    /// Index of the entry that changed it last.
    pub changed: u64,
}

impl Uploads {
    /// The uploads that clients can choose from, the oldest first.
    pub fn open(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.open.keys().copied()
    }

    pub fn get(&self, upload: u64) -> Option<&OpenUpload> {
        self.open.get(&upload)
    }

    /// The parts of a list when `index` was the last applied index.
    pub fn list_at(&self, list: u64, index: u64) -> Option<&List> {
        let changes = self.lists.get(&list)?;
        changes[..changes.partition_point(|(at, _)| *at <= index)].last().map(|(_, parts)| parts)
    }

    /// The blobs of all lists when `index` was the last applied index.
    pub fn blobs_at(&self, index: u64) -> BTreeSet<Hash> {
        let lists = self.lists.keys().filter_map(|list| self.list_at(*list, index));
        lists.flat_map(List::values).copied().collect()
    }

    /// Applies a committed change, and returns the expected outcome. It must not be a completion, which
    /// `ExactlyOnce` handles as a write to a key.
    pub(super) fn change(&mut self, index: u64, change: &UploadChange) -> ObjectOutcome {
        match change {
            UploadChange::Begin { key, metadata } => {
                self.open.insert(
                    index,
                    OpenUpload { key: key.clone(), metadata: metadata.clone(), changed: index },
                );
                self.set(index, index, List::new());
                ObjectOutcome::Begun { upload: index }
            }
            UploadChange::Part { upload, number, hash, .. } => {
                let Some(open) = self.open.get_mut(upload) else { return ObjectOutcome::NoUpload };
                if *number == 0 || *number > PARTS_MAX {
                    return ObjectOutcome::TooMany;
                }

                open.changed = index;
                let mut parts = self.list_at(*upload, index).cloned().unwrap_or_default();
                parts.insert(*number, *hash);
                self.set(*upload, index, parts);
                ObjectOutcome::Changed
            }
            UploadChange::Abort { upload } => {
                if self.open.remove(upload).is_none() {
                    return ObjectOutcome::NoUpload;
                }
                self.forget(*upload, index);
                ObjectOutcome::Changed
            }
            UploadChange::Header { upload, name, value } => {
                let Some(open) = self.open.get_mut(upload) else { return ObjectOutcome::NoUpload };
                open.metadata.set_header(name, value.clone());
                ObjectOutcome::Changed
            }
            UploadChange::Complete { .. } => unreachable!("a write to a key"),
        }
    }

    /// Ends the upload, and keeps only the `chosen` parts in its list.
    pub(super) fn complete(&mut self, upload: u64, index: u64, chosen: &PartSet) {
        self.open.remove(&upload);
        let mut parts = self.list_at(upload, index).cloned().unwrap_or_default();
        parts.retain(|number, _| chosen.has(*number));
        self.set(upload, index, parts);
    }

    /// Returns a copy of the value. A value in parts gets a new list with the same parts, whose id is
    /// `index`.
    pub(super) fn copy(&mut self, value: &Value, index: u64) -> Value {
        let Value::Parts { hash, size, list } = *value else { return value.clone() };
        let parts = self.list_at(list, index).cloned().unwrap_or_default();
        self.set(index, index, parts);
        Value::Parts { hash, size, list: index }
    }

    /// Empties a list from `index` on, which releases its blobs.
    pub(super) fn forget(&mut self, list: u64, index: u64) {
        self.set(list, index, List::new());
    }

    fn set(&mut self, list: u64, index: u64, parts: List) {
        self.lists.entry(list).or_default().push((index, parts));
    }
}

//! An ideal store on one card. Tests give it the same history as the real store, and compare how much stays.
//!
//! It shares no code with `node::space::retention`. It stores each content once, needs no space for records, frees deleted
//! bytes at once, and never deletes ahead of need. When less than the low mark and the margin is free, it takes:
//!
//! 1. versions in a trash that were live for under an hour, and are neither the earliest nor the newest of their key;
//! 2. the oldest files and entries of the buckets with `delete-oldest`; files only down to half of their peak;
//! 3. the rest of the trash, later versions first.
//!
//! It takes nothing if the card would stay below the low mark. An entry whose bytes are live frees nothing, so it
//! stays until the last live copy is evicted. The model has no `--keep` and no `--max`, and a trash never expires.

mod eviction;
mod ledger;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use ledger::{Content, Holder, Ledger};

/// The size of the disk, and its thresholds of free space.
#[derive(Clone, Copy, Debug)]
pub struct Card {
    pub bytes: u64,
    /// A write that would leave less free space is refused.
    pub low_mark_bytes: u64,
    /// Eviction keeps this much free above the low mark.
    pub margin_bytes: u64,
    /// The space above the low mark, free or deletable, that other buckets must leave to those with
    /// `delete-oldest`.
    pub working_bytes: u64,
}

#[derive(Clone, Copy, Debug)]
pub struct Bucket {
    pub deletes_oldest: bool,
    pub has_trash: bool,
}

#[derive(Clone, Copy, Debug)]
struct File {
    content: Content,
    /// The file's place in the order of writes. The lowest is evicted first.
    order: u64,
    live_since: Duration,
}

/// A deleted or replaced file in the trash.
#[derive(Clone, Copy, Debug)]
struct Entry {
    file: File,
    live_for: Duration,
}

/// The ideal store. Keys have the form `BUCKET/NAME`. An operation that returns false has changed nothing.
#[derive(Clone, Debug)]
pub struct Model {
    card: Card,
    /// The space that the files of other programs take.
    other_bytes: u64,
    buckets: BTreeMap<String, Bucket>,
    files: BTreeMap<String, File>,
    /// The trash entries of all buckets, by key and then by the order of deletion.
    trash: BTreeMap<(String, u64), Entry>,
    ledger: Ledger,
    /// The highest `history_bytes` so far, lowered when users remove files from the history.
    peak_bytes: u64,
    /// For each key, how much its last deletion lowered the peak. Restoring the key undoes that.
    peak_reductions: BTreeMap<String, u64>,
    /// The highest peak before one of these deletions.
    former_peak_bytes: u64,
    last_order: u64,
    now: Duration,
}

impl Model {
    pub fn new(card: Card) -> Model {
        Model {
            card,
            other_bytes: 0,
            buckets: BTreeMap::new(),
            files: BTreeMap::new(),
            trash: BTreeMap::new(),
            ledger: Ledger::default(),
            peak_bytes: 0,
            peak_reductions: BTreeMap::new(),
            former_peak_bytes: 0,
            last_order: 0,
            now: Duration::ZERO,
        }
    }

    pub fn create_bucket(&mut self, name: &str, bucket: Bucket) {
        assert!(self.buckets.insert(name.into(), bucket).is_none(), "{name} exists");
    }

    /// Advances the model's clock.
    pub fn pass(&mut self, time: Duration) {
        self.now += time;
    }

    /// Sets how much of the card the files of other programs take.
    pub fn set_other_bytes(&mut self, bytes: u64) {
        self.other_bytes = bytes;
        self.make_space();
    }

    /// Stores new contents, which differ from all others. Returns false if no deletion can make them fit.
    pub fn put(&mut self, key: &str, bytes: u64) -> bool {
        let is_reserving = self.buckets.values().any(|bucket| bucket.deletes_oldest);
        let is_other = is_reserving && !self.bucket(key).deletes_oldest;
        let reserved_bytes = if is_other { self.card.working_bytes } else { 0 };
        if !self.can_free(bytes + reserved_bytes) {
            return false;
        }

        self.free_up(bytes);
        let content = self.ledger.new_content(bytes);
        let order = self.next_order();
        self.change(|model| model.link(key, content, order));
        true
    }

    /// Copies a file. The copy shares the bytes, and counts as written now. Returns false if there is no such
    /// file.
    pub fn copy(&mut self, from: &str, to: &str) -> bool {
        let Some(file) = self.files.get(from).copied() else { return false };
        let order = self.next_order();
        self.change(|model| model.link(to, file.content, order));
        true
    }

    /// Moves a file. It keeps its age only within its bucket. Returns false if there is no such file.
    pub fn rename(&mut self, from: &str, to: &str) -> bool {
        let Some(file) = self.files.get(from).copied() else { return false };
        let order = if bucket_name(from) == bucket_name(to) { file.order } else { self.next_order() };
        self.change(|model| {
            model.discard(from);
            model.link(to, file.content, order);
        });
        true
    }

    /// Returns false if there is no such file.
    pub fn delete(&mut self, key: &str) -> bool {
        if !self.contains(key) {
            return false;
        }
        let peak_bytes = self.peak_bytes;
        self.former_peak_bytes = self.former_peak_bytes.max(peak_bytes);
        self.change(|model| model.discard(key));
        self.peak_reductions.insert(key.into(), peak_bytes.saturating_sub(self.peak_bytes));
        true
    }

    /// Restores the key's newest trash entry with its original age, replacing any live file. Returns false if
    /// the key has no entry.
    pub fn restore(&mut self, key: &str) -> bool {
        let Some(file) = self.entries(key).last().map(|entry| entry.file) else { return false };
        let regained = self.peak_reductions.remove(key).unwrap_or(0);
        self.peak_bytes = (self.peak_bytes + regained).min(self.former_peak_bytes).max(self.peak_bytes);
        self.change(|model| model.link(key, file.content, file.order));
        true
    }

    /// The cameras' history: the distinct bytes that are live in buckets with `delete-oldest`, and in no other.
    pub fn history_bytes(&self) -> u64 {
        self.ledger.history_bytes
    }

    /// The distinct bytes that live files or trash entries hold.
    pub fn stored_bytes(&self) -> u64 {
        self.ledger.stored_bytes
    }

    pub fn free_bytes(&self) -> u64 {
        self.card.bytes.saturating_sub(self.other_bytes + self.stored_bytes())
    }

    /// Returns the eviction limit: files are evicted only while `history_bytes` is above it.
    pub fn limit_bytes(&self) -> u64 {
        self.peak_bytes / 2
    }

    pub fn contains(&self, key: &str) -> bool {
        self.files.contains_key(key)
    }

    /// The key and the size of each live file, in the order of the keys.
    pub fn files(&self) -> impl Iterator<Item = (&str, u64)> {
        self.files.iter().map(|(key, file)| (key.as_str(), file.content.bytes))
    }

    /// The sizes of the key's entries in the trash, the earliest first.
    pub fn versions(&self, key: &str) -> Vec<u64> {
        self.entries(key).map(|entry| entry.file.content.bytes).collect()
    }

    fn entries(&self, key: &str) -> impl Iterator<Item = &Entry> {
        self.trash.range((key.to_owned(), 0)..=(key.to_owned(), u64::MAX)).map(|(_, entry)| entry)
    }

    /// Makes a user's change. Unlike an eviction, it lowers the peak by what it takes from the history.
    fn change(&mut self, change: impl FnOnce(&mut Model)) {
        let before = self.ledger.history_bytes;
        change(self);
        let after = self.ledger.history_bytes;
        if after < before {
            // The limit falls at least to what the buckets still hold.
            self.peak_bytes = (self.peak_bytes - (before - after)).min(2 * after);
        }
        self.peak_bytes = self.peak_bytes.max(after);
        self.make_space();
    }

    /// Stores a file under the key, and discards the key's previous file.
    fn link(&mut self, key: &str, content: Content, order: u64) {
        self.discard(key);
        self.ledger.hold(content, Holder::file_in(self.bucket(key)));
        self.files.insert(key.into(), File { content, order, live_since: self.now });
    }

    /// Removes the key's file, if it has one, and puts it into the trash, if the bucket has one.
    fn discard(&mut self, key: &str) {
        let Some(file) = self.unlink(key) else { return };
        let bucket = self.bucket(key);
        if bucket.has_trash {
            let order = self.next_order();
            self.ledger.hold(file.content, Holder::Entry);
            self.trash.insert((key.into(), order), Entry { file, live_for: self.now - file.live_since });
        }
    }

    /// Removes and returns the key's file, bypassing the trash.
    fn unlink(&mut self, key: &str) -> Option<File> {
        let file = self.files.remove(key)?;
        self.ledger.release(file.content, Holder::file_in(self.bucket(key)));
        Some(file)
    }

    fn bucket(&self, key: &str) -> Bucket {
        *self.buckets.get(bucket_name(key)).unwrap_or_else(|| panic!("{key} is in no bucket"))
    }

    fn next_order(&mut self) -> u64 {
        self.last_order += 1;
        self.last_order
    }
}

fn bucket_name(key: &str) -> &str {
    key.split_once('/').map_or("", |(name, _)| name)
}

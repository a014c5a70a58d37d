//! Chooses the files and trash entries that the model deletes to free space, in the order that the crate's
//! documentation gives.

use std::time::Duration;

use crate::ledger::Holder;
use crate::{Entry, Model, bucket_name};

/// A version that was live for less than this is *brief*, like a webcam's old frame or the beginning of a
/// growing video.
const BRIEF_LIFETIME: Duration = Duration::from_secs(3_600);

/// Identifies a trash entry by its key and its place in the order of deletions.
type EntryId = (String, u64);

/// The live file or the trash entry to delete next.
enum Victim {
    File(String),
    Entry(EntryId),
}

impl Model {
    /// Restores the margin as far as it can, unless the card would stay below the low mark.
    pub(crate) fn make_space(&mut self) {
        if self.can_free(0) {
            self.free_up(self.card.margin_bytes);
        }
    }

    /// Whether deletions could leave `bytes` free above the low mark.
    pub(crate) fn can_free(&self, bytes: u64) -> bool {
        self.has_spare(bytes) || self.clone().free_up(bytes)
    }

    /// Deletes until `bytes` are free above the low mark. Returns false if it runs out of victims first.
    pub(crate) fn free_up(&mut self, bytes: u64) -> bool {
        while !self.has_spare(bytes) {
            let victim = self.brief_version().or_else(|| self.oldest()).or_else(|| self.rest_of_trash());
            match victim {
                Some(Victim::File(key)) => self.evict(&key),
                Some(Victim::Entry(id)) => self.purge(&id),
                None => return false,
            }
        }
        true
    }

    fn has_spare(&self, bytes: u64) -> bool {
        self.other_bytes + self.stored_bytes() + self.card.low_mark_bytes + bytes <= self.card.bytes
    }

    /// Chooses the first-deleted brief version that is neither the earliest nor the newest entry of its key.
    fn brief_version(&self) -> Option<Victim> {
        let brief =
            self.dead_entries().filter(|(_, entry)| entry.live_for < BRIEF_LIFETIME).map(|(id, _)| id);
        let between = brief.filter(|id| !self.is_earliest(id) && !self.is_newest(id));
        between.min_by_key(|(_, deleted)| *deleted).cloned().map(Victim::Entry)
    }

    /// Chooses the oldest file or dead entry of the buckets with `delete-oldest`. Files count only while the
    /// history is above its limit.
    fn oldest(&self) -> Option<Victim> {
        let entries = self.dead_entries().filter(|((key, _), _)| self.bucket(key).deletes_oldest);
        let entry = entries.min_by_key(|(_, entry)| entry.file.order);
        let entry = entry.map(|(id, entry)| (entry.file.order, Victim::Entry(id.clone())));

        let is_above_limit = self.history_bytes() > self.limit_bytes();
        let buckets = self.buckets.iter().filter(|(_, bucket)| bucket.deletes_oldest && is_above_limit);
        let files = buckets.filter_map(|(name, _)| self.oldest_file(name));
        files.chain(entry).min_by_key(|(order, _)| *order).map(|(_, victim)| victim)
    }

    /// Returns the bucket's oldest file, with its place in the order of writes. Returns `None` if the bucket
    /// has fewer than two files, because the last one stays.
    fn oldest_file(&self, bucket: &str) -> Option<(u64, Victim)> {
        let files: Vec<_> = self.files.iter().filter(|(key, _)| bucket_name(key) == bucket).collect();
        let (key, file) = files.iter().min_by_key(|(_, file)| file.order)?;
        (files.len() > 1).then(|| (file.order, Victim::File(key.to_string())))
    }

    /// Chooses among all dead entries in the order of deletion, but leaves each key's earliest entry for
    /// last.
    fn rest_of_trash(&self) -> Option<Victim> {
        let rest = self.dead_entries();
        rest.map(|(id, _)| id).min_by_key(|id| (self.is_earliest(id), id.1)).cloned().map(Victim::Entry)
    }

    /// Returns the *dead* trash entries: those whose content no live file shares.
    fn dead_entries(&self) -> impl Iterator<Item = (&EntryId, &Entry)> {
        self.trash.iter().filter(|(_, entry)| !self.ledger.holders(entry.file.content).is_live())
    }

    fn is_earliest(&self, id: &EntryId) -> bool {
        self.trash.range(..id).next_back().is_none_or(|((key, _), _)| *key != id.0)
    }

    fn is_newest(&self, id: &EntryId) -> bool {
        self.trash.range(id..).nth(1).is_none_or(|((key, _), _)| *key != id.0)
    }

    /// Deletes a file without moving it to the trash. If it was the last live copy, also purges the entries
    /// that share its content.
    fn evict(&mut self, key: &str) {
        let content = self.unlink(key).expect("it was just chosen").content;
        if self.ledger.holders(content).is_live() {
            return;
        }
        let sharing = self.trash.iter().filter(|(_, entry)| entry.file.content == content);
        let sharing: Vec<EntryId> = sharing.map(|(id, _)| id.clone()).collect();
        sharing.iter().for_each(|id| self.purge(id));
    }

    fn purge(&mut self, id: &EntryId) {
        let entry = self.trash.remove(id).expect("it was just chosen");
        self.ledger.release(entry.file.content, Holder::Entry);
    }
}

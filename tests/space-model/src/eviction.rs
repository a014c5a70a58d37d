//! The order in which the model takes space.

use std::time::Duration;

use crate::ledger::Holder;
use crate::{Entry, Model, bucket_name};

/// A version that was replaced sooner is a webcam's old frame, or the beginning of a growing video.
const BRIEF_LIFETIME: Duration = Duration::from_secs(3_600);

type EntryId = (String, u64);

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

    /// Whether deletions could leave this much free above the low mark.
    pub(crate) fn can_free(&self, bytes: u64) -> bool {
        self.has_spare(bytes) || self.clone().free_up(bytes)
    }

    /// Deletes until this much is free above the low mark. Returns false if nothing more may be deleted before that.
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

    fn brief_version(&self) -> Option<Victim> {
        let brief =
            self.dead_entries().filter(|(_, entry)| entry.live_for < BRIEF_LIFETIME).map(|(id, _)| id);
        let between = brief.filter(|id| !self.is_earliest(id) && !self.is_newest(id));
        between.min_by_key(|(_, deleted)| *deleted).cloned().map(Victim::Entry)
    }

    fn oldest(&self) -> Option<Victim> {
        let entries = self.dead_entries().filter(|((key, _), _)| self.bucket(key).deletes_oldest);
        let entry = entries.min_by_key(|(_, entry)| entry.file.order);
        let entry = entry.map(|(id, entry)| (entry.file.order, Victim::Entry(id.clone())));
        let is_above_limit = self.history_bytes() > self.limit_bytes();
        let buckets = self.buckets.iter().filter(|(_, bucket)| bucket.deletes_oldest && is_above_limit);
        let files = buckets.filter_map(|(name, _)| self.oldest_file(name));
        files.chain(entry).min_by_key(|(order, _)| *order).map(|(_, victim)| victim)
    }

    /// With its place in the order of writes. The last file of a bucket stays.
    fn oldest_file(&self, bucket: &str) -> Option<(u64, Victim)> {
        let files: Vec<_> = self.files.iter().filter(|(key, _)| bucket_name(key) == bucket).collect();
        let (key, file) = files.iter().min_by_key(|(_, file)| file.order)?;
        (files.len() > 1).then(|| (file.order, Victim::File(key.to_string())))
    }

    fn rest_of_trash(&self) -> Option<Victim> {
        let rest = self.dead_entries();
        rest.map(|(id, _)| id).min_by_key(|id| (self.is_earliest(id), id.1)).cloned().map(Victim::Entry)
    }

    /// The entries whose bytes no file has.
    fn dead_entries(&self) -> impl Iterator<Item = (&EntryId, &Entry)> {
        self.trash.iter().filter(|(_, entry)| !self.ledger.holders(entry.file.content).is_live())
    }

    fn is_earliest(&self, id: &EntryId) -> bool {
        self.trash.range(..id).next_back().is_none_or(|((key, _), _)| *key != id.0)
    }

    fn is_newest(&self, id: &EntryId) -> bool {
        self.trash.range(id..).nth(1).is_none_or(|((key, _), _)| *key != id.0)
    }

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

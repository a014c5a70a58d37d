//! Lists the entries of the trashes in the order of deletion, which is the order of their ids.
//!
//! Each lookup reads a bounded number of entries, however many are hidden or outside the principal's prefix.

use std::collections::BinaryHeap;

use replica::{Key, state};

use crate::{error::Result, keys::bucket_of, principal::Access, trash::TrashedFile, view::View};

/// The maximum number of entries that one page reads, including those that it leaves out.
const READ_ENTRIES_MAX: usize = 500;

/// One page of trash entries.
pub struct RecentlyTrashed {
    /// The entries with the names of their buckets, the newest first.
    pub entries: Vec<(String, TrashedFile)>,
    /// The `before` argument for the next page; `None` after the last. A page may be empty without being the
    /// last.
    pub next: Option<u64>,
}

impl View<'_> {
    /// Returns one page of the entries with ids below `before` that are readable and not hidden. If `bucket`
    /// is `None`, the page covers all buckets. Fails for a bucket that the principal may not know of, whose
    /// trash would otherwise seem to be off.
    pub fn recently_trashed(
        self,
        bucket: Option<&str>,
        before: u64,
        max_items: usize,
    ) -> Result<RecentlyTrashed> {
        bucket.map_or(Ok(()), |name| self.principal.check_bucket(name))?;

        // To merge the trashes, the heap holds the newest unread id of each.
        let mut next_ids = BinaryHeap::new();
        for trash in self.trashes()? {
            if bucket.is_none_or(|name| name == trash.name) {
                next_ids.extend(self.newest_id(&trash.name, before)?.map(|id| (id, trash.name)));
            }
        }

        let mut entries = Vec::new();
        let mut last_id = before;
        for _ in 0..READ_ENTRIES_MAX {
            if entries.len() == max_items {
                break;
            }
            let Some((id, name)) = next_ids.pop() else { break };
            last_id = id;
            next_ids.extend(self.newest_id(&name, id)?.map(|id| (id, name.clone())));

            let entry = state::trash_entry(self.state, &name, id)?;
            let readable = entry.filter(|entry| self.principal.may(Access::Read, &entry.key));
            let file = readable.map(|entry| self.to_trashed_file(entry)).transpose()?;
            entries.extend(file.filter(|file| !file.is_hidden).map(|file| (name, file)));
        }

        Ok(RecentlyTrashed { entries, next: (!next_ids.is_empty()).then_some(last_id) })
    }

    /// Returns whether a deletion of this key would leave an entry.
    pub fn has_trash(self, key: &Key) -> Result<bool> {
        self.check(Access::Read, key.as_bytes())?;
        Ok(state::trash(self.state, &bucket_of(key.as_bytes()))?.is_some_and(|trash| trash.keep_s > 0))
    }

    /// Returns the entry of the value that `key` had at `revision`.
    ///
    /// This is a binary search, because a camera that always uses one name leaves very many entries. The
    /// revisions of one key's entries grow with their ids.
    pub fn trashed_revision(self, key: &Key, revision: u64) -> Result<Option<TrashedFile>> {
        let key = key.as_bytes();

        // The wanted id is above `low`, and at most `high`.
        let mut low = 0;
        let mut high = self.newest_id(&bucket_of(key), u64::MAX)?.unwrap_or_default();
        while low < high {
            let middle = low.midpoint(high);
            let next = self.trashed(key, Some((key, middle)), 1, usize::MAX)?.pop();
            match next.filter(|entry| entry.key == key) {
                Some(entry) if entry.revision == revision => return Ok(Some(entry)),
                Some(entry) if entry.revision < revision => low = entry.id,
                _ => high = middle,
            }
        }
        Ok(None)
    }

    fn newest_id(self, bucket: &str, before: u64) -> Result<Option<u64>> {
        Ok(state::newest_trash_ids(self.state, bucket, before, 1)?.pop())
    }
}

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
    /// is `None`, the page covers all buckets.
    pub fn recently_trashed(
        self,
        bucket: Option<&str>,
        before: u64,
        max_items: usize,
    ) -> Result<RecentlyTrashed> {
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

    /// Returns an id below those of all future deletions in this key's bucket, or `None` if its trash is off.
    pub fn trash_position(self, key: &Key) -> Result<Option<u64>> {
        self.check(Access::Read, key.as_bytes())?;
        let name = bucket_of(key.as_bytes());
        if state::trash(self.state, &name)?.is_none_or(|trash| trash.keep_s == 0) {
            return Ok(None);
        }
        Ok(Some(self.newest_id(&name, u64::MAX)?.unwrap_or_default()))
    }

    /// Returns the entry of the first value that was deleted or replaced at `key` since a
    /// [`View::trash_position`].
    pub fn trashed_since(self, key: &Key, position: u64) -> Result<Option<TrashedFile>> {
        let key = key.as_bytes();
        Ok(self.trashed(key, Some((key, position)), 1, usize::MAX)?.pop().filter(|entry| entry.key == key))
    }

    fn newest_id(self, bucket: &str, before: u64) -> Result<Option<u64>> {
        Ok(state::newest_trash_ids(self.state, bucket, before, 1)?.pop())
    }
}

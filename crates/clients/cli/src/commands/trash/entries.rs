//! Lists the trash entries that match a name on the command line, a page at a time.

use std::collections::VecDeque;

use proto::v1::TrashEntry;

use crate::{
    cluster::folders::{as_folder, bucket_of, buckets_for_hint},
    messages::undo::trash_command,
    terminal::{escape::escape, quote::quote},
};
use client::{Client, Error};

/// A cursor over trash entries. They are sorted by key, and the oldest entry of each key comes first.
pub struct TrashListing<'a> {
    client: &'a Client,
    prefix: Vec<u8>,
    /// Whether `prefix` is a whole key, so that longer keys do not match.
    is_key: bool,
    page: VecDeque<TrashEntry>,
    /// The last entry fetched, after which the next page begins.
    last: Option<TrashEntry>,
    /// The time of the latest page, by a board's clock.
    pub now_ms: u64,
}

impl<'a> TrashListing<'a> {
    /// Lists the entries of all keys that begin with `prefix`.
    pub async fn with_prefix(client: &'a Client, prefix: Vec<u8>) -> Result<TrashListing<'a>, Error> {
        let mut entries =
            TrashListing { client, prefix, is_key: false, page: VecDeque::new(), last: None, now_ms: 0 };
        entries.fetch_page().await?;
        Ok(entries)
    }

    /// Lists the entries that a command may change: those of the key or folder `name`, or with `is_prefix`,
    /// those of all keys that begin with `name`.
    pub async fn selected(
        client: &'a Client,
        name: Vec<u8>,
        is_prefix: bool,
    ) -> Result<TrashListing<'a>, Error> {
        let entries = TrashListing::with_prefix(client, name).await?;
        if is_prefix { Ok(entries) } else { entries.narrowed().await }
    }

    /// Lists the entries of the key or folder `name`. If there are none, `name` counts as a prefix. That is only
    /// for display: `photos/ann` then matches `photos/anna/`.
    pub async fn searched(client: &'a Client, name: Vec<u8>) -> Result<TrashListing<'a>, Error> {
        let entries = TrashListing::selected(client, name.clone(), false).await?;
        if entries.is_key && !entries.starts_with_key() {
            return TrashListing::with_prefix(client, name).await;
        }
        Ok(entries)
    }

    /// Narrows a new listing to the key that equals its prefix. If the trash lacks that key, but has a folder
    /// of that name, narrows it to the folder.
    async fn narrowed(mut self) -> Result<TrashListing<'a>, Error> {
        if self.prefix.is_empty() || self.prefix.ends_with(b"/") {
            return Ok(self);
        }

        if !self.page.is_empty() && !self.starts_with_key() {
            let folder = TrashListing::with_prefix(self.client, as_folder(self.prefix.clone())).await?;
            if !folder.page.is_empty() {
                return Ok(folder);
            }
        }
        self.is_key = true;
        Ok(self)
    }

    /// Returns whether the listing is that of one key, rather than of a folder or a prefix.
    pub fn is_key(&self) -> bool {
        self.is_key
    }

    /// Returns whether the next entry's key equals the prefix.
    fn starts_with_key(&self) -> bool {
        self.page.front().is_some_and(|first| first.key == self.prefix)
    }

    /// Returns a hint if a new listing has no entries, although longer keys begin with its name.
    pub fn longer_keys_hint(&self) -> Option<String> {
        (self.is_key && !self.page.is_empty() && !self.starts_with_key()).then(|| {
            let name = quote(&escape(&self.prefix));
            format!("the trash has no key or folder {name}, only longer names; --prefix selects those")
        })
    }

    /// Returns a new listing of the same keys, which fetches the entries afresh from the beginning.
    pub fn restarted(&self) -> TrashListing<'a> {
        TrashListing { prefix: self.prefix.clone(), page: VecDeque::new(), last: None, ..*self }
    }

    pub async fn next(&mut self) -> Result<Option<TrashEntry>, Error> {
        if self.page.is_empty() {
            self.fetch_page().await?;
        }
        Ok(self.page.pop_front().filter(|entry| !self.is_key || entry.key == self.prefix))
    }

    async fn fetch_page(&mut self) -> Result<(), Error> {
        let page = self.client.list_trash_entries(&self.prefix, self.last.as_ref()).await?;
        self.last = page.entries.last().cloned().or(self.last.take());
        self.page = page.entries.into();
        self.now_ms = page.now.unwrap_or_default().ms;
        Ok(())
    }

    /// Returns whether the listing can include keys of this bucket.
    pub fn covers(&self, bucket: &str) -> bool {
        let folder = as_folder(bucket.into());
        if self.is_key {
            return as_folder(self.prefix.clone()).starts_with(&folder);
        }
        self.prefix.starts_with(&folder) || folder.starts_with(&self.prefix)
    }

    /// Describes what is listed, for messages, such as "the trash of photos/".
    pub fn scope(&self) -> String {
        match escape(&self.prefix) {
            all if all.is_empty() => "all trashes".into(),
            name if self.is_key || name.ends_with('/') => format!("the trash of {name}"),
            prefix => format!("the trash of all keys that begin with {prefix}"),
        }
    }

    /// Returns the message for a listing without matches. If the bucket has no trash, the message says so.
    pub async fn empty_message(&self, has_since: bool) -> String {
        let buckets = buckets_for_hint(self.client).await.unwrap_or_default();
        match bucket_of(&buckets, &as_folder(self.prefix.clone())).filter(|bucket| bucket.trash_s == 0) {
            Some(bucket) => format!(
                "the bucket {} has no trash, so only a backup has what was deleted there; for the next time: {}",
                quote(&bucket.name),
                trash_command(&bucket.name)
            ),
            None => format!("nothing is in {}{}", self.scope(), if has_since { " since then" } else { "" }),
        }
    }
}

pub fn deleted_ms(entry: &TrashEntry) -> u64 {
    entry.deleted.unwrap_or_default().ms
}

pub fn written_ms(entry: &TrashEntry) -> u64 {
    entry.written.unwrap_or_default().ms
}

pub fn bucket_name(entry: &TrashEntry) -> String {
    String::from_utf8_lossy(entry.key.split(|byte| *byte == b'/').next().unwrap_or_default()).into_owned()
}

//! Reads the entries that a name on the command line stands for, a page at a time.

use std::collections::VecDeque;

use proto::v1::TrashEntry;

use crate::{
    folders::{as_folder, bucket_of, buckets_for_hint},
    terminal::{escape::escape, quote::quote},
    undo::trash_command,
};
use client::{Client, Error};

/// By key, and the oldest of each key first.
pub struct TrashListing<'a> {
    client: &'a Client,
    prefix: Vec<u8>,
    /// The prefix is a whole key, and longer ones do not count.
    is_key: bool,
    page: VecDeque<TrashEntry>,
    last: Option<TrashEntry>,
    /// By a board's clock.
    pub now_ms: u64,
}

impl<'a> TrashListing<'a> {
    /// The name is a folder or a key if there is one, so that it does not take its neighbours along.
    pub async fn named(client: &'a Client, name: Vec<u8>) -> Result<TrashListing<'a>, Error> {
        let mut entries = TrashListing {
            client,
            prefix: name,
            is_key: false,
            page: VecDeque::new(),
            last: None,
            now_ms: 0,
        };
        entries.fetch_page().await?;
        if entries.prefix.is_empty() || entries.prefix.ends_with(b"/") {
            return Ok(entries);
        }
        entries.is_key = entries.page.front().is_some_and(|first| first.key == entries.prefix);
        let mut folder = TrashListing { prefix: as_folder(entries.prefix.clone()), ..entries.restarted() };
        if !entries.is_key && !entries.page.is_empty() {
            folder.fetch_page().await?;
        }
        Ok(if folder.page.is_empty() { entries } else { folder })
    }

    /// From the beginning, as they are now.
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

    /// Whether the name stands for any keys of this bucket.
    pub fn covers(&self, bucket: &str) -> bool {
        let folder = as_folder(bucket.into());
        self.prefix.starts_with(&folder) || folder.starts_with(&self.prefix)
    }

    /// For messages.
    pub fn scope(&self) -> String {
        match escape(&self.prefix) {
            all if all.is_empty() => "all trashes".into(),
            name if self.is_key || name.ends_with('/') => format!("the trash of {name}"),
            prefix => format!("the trash of all keys that begin with {prefix}"),
        }
    }

    /// Says that there are none, and why if the bucket has no trash.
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

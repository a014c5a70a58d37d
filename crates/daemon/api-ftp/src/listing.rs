//! Derives the entries of a folder from the keys under its prefix.

use std::collections::BTreeMap;

use store::{Handle, Head, View, WallTime, visible};

use crate::{paths::is_name, session_files::SentFile};

/// The most entries of a folder that are in memory at once. A longer listing is read in several pages.
pub const PAGE_ENTRIES_MAX: usize = 20_000;

/// The attributes of a file or a folder that a listing shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryFacts {
    pub is_folder: bool,
    pub size: u64,
    /// When the file was written; a folder has the time of some file in it. An unknown time, as for a value
    /// written below feature level 1, is shown as 1970.
    pub written: WallTime,
}

/// The entries of a folder, keyed by name and `is_folder`: a file and a folder may have the same name.
pub type Listing = BTreeMap<(String, bool), EntryFacts>;

impl EntryFacts {
    pub fn folder(written: WallTime) -> EntryFacts {
        EntryFacts { is_folder: true, size: 0, written }
    }
}

impl From<&Head> for EntryFacts {
    fn from(head: &Head) -> EntryFacts {
        let written = head.metadata.as_ref().map(|metadata| metadata.written).unwrap_or_default();
        EntryFacts { is_folder: false, size: head.meta.size, written }
    }
}

impl From<&SentFile> for EntryFacts {
    fn from(sent: &SentFile) -> EntryFacts {
        EntryFacts { is_folder: false, size: sent.size, written: sent.written }
    }
}

/// The listing of one folder, page by page. No entry is in two pages.
pub struct Pages {
    store: Handle,
    folder: Vec<u8>,
    /// The key at which the stored entries continue; `None` once all are read.
    start: Option<Vec<u8>>,
    /// The session's own entries that no page has had so far. They join the last page.
    own: Listing,
}

impl Pages {
    /// Begins to list `folder`, which ends with a slash or is `""`. Without `with_stored`, only `own` is listed.
    pub fn new(store: Handle, folder: Vec<u8>, with_stored: bool, own: Listing) -> Pages {
        Pages { store, folder, start: with_stored.then(Vec::new), own }
    }

    /// Returns whether another page follows the one that `next` has returned.
    pub fn has_more(&self) -> bool {
        self.start.is_some()
    }

    pub async fn next(&mut self) -> store::Result<Listing> {
        let mut page = Listing::new();
        if let Some(start) = self.start.clone() {
            let folder = self.folder.clone();
            (page, self.start) = self.store.view(move |view| read(view, &folder, &start)).await?;
        }

        self.own.retain(|entry, _| !page.contains_key(entry));
        if !self.has_more() {
            page.append(&mut self.own);
        }
        Ok(page)
    }
}

/// Reads one page of the files and subfolders of `folder`, from the key `start` on. Also returns the start of the
/// next page, if there is one. If `folder` is `""`, lists the buckets.
fn read(view: View<'_>, folder: &[u8], start: &[u8]) -> store::Result<(Listing, Option<Vec<u8>>)> {
    if folder.is_empty() {
        let buckets = view.buckets()?.into_iter();
        return Ok((
            buckets.map(|bucket| ((bucket.name, true), EntryFacts::folder(bucket.made))).collect(),
            None,
        ));
    }

    let mut listing = Listing::new();
    let entries = visible(view.list_dir(folder, b"/"))?.map(|entries| entries.starting_at(start));
    for (number, entry) in entries.into_iter().flatten().enumerate() {
        let entry = entry?;
        if number == PAGE_ENTRIES_MAX {
            return Ok((listing, Some(entry.key)));
        }
        add_entry(&mut listing, folder, &entry.key, EntryFacts::from(&entry.head));
    }
    Ok((listing, None))
}

/// Adds the entry that represents `key` in `folder`: the file itself, or the subfolder that contains it.
/// Ignores keys outside `folder`, and names that cannot be shown.
pub fn add_entry(listing: &mut Listing, folder: &[u8], key: &[u8], facts: EntryFacts) {
    let Some(rest) = key.strip_prefix(folder) else { return };
    let slash = rest.iter().position(|byte| *byte == b'/');
    let name = str::from_utf8(&rest[..slash.unwrap_or(rest.len())]).ok().filter(|name| is_name(name));
    let facts = if slash.is_some() { EntryFacts::folder(facts.written) } else { facts };
    if let Some(name) = name {
        listing.entry((name.to_owned(), facts.is_folder)).or_insert(facts);
    }
}

#[cfg(test)]
mod tests {
    use store::{AccessRole, fixture::Fixture};

    use super::*;

    /// Lists `folder` with an access key for `prefix`. The names of subfolders end with a slash.
    fn listed(keys: &[&str], prefix: &str, folder: &str) -> Vec<String> {
        let fixture = Fixture::named(keys.iter().copied()).with_access_key(AccessRole::Read, prefix);
        let (listing, next) = read(fixture.view(), folder.as_bytes(), b"").unwrap();
        assert_eq!(next, None);
        let name = |((name, is_folder), facts): ((String, bool), EntryFacts)| {
            assert_eq!((facts.written.ms, facts.size), (1, if is_folder { 0 } else { 5 }));
            if is_folder { format!("{name}/") } else { name }
        };
        listing.into_iter().map(name).collect()
    }

    #[test]
    fn a_folder_has_files_and_folders_once() {
        let keys = [
            "cams/1.jpg",
            "cams/a",
            "cams/a/1.jpg",
            "cams/a/b/2.jpg",
            "cams/a0",
            "cams/a/3.jpg",
            "cams/new\nline",
            "cams//nameless",
            "cams2/1.jpg",
        ];

        assert_eq!(listed(&keys, "", "cams/"), ["1.jpg", "a", "a/", "a0"]);
        assert_eq!(listed(&keys, "cams/a/", "cams/a/"), ["1.jpg", "3.jpg", "b/"]);
        assert_eq!(listed(&keys, "cams/a", "cams/"), ["a", "a/", "a0"]);
        assert_eq!(listed(&keys, "photos/", "cams/"), [""; 0]);
        assert_eq!(listed(&keys, "", "cams2/"), [""; 0], "it is no bucket");
    }

    #[test]
    fn a_large_folder_below_is_one_step() {
        let many: Vec<String> = (0..1_000).map(|number| format!("cams/a/{number}")).collect();
        let keys: Vec<&str> = many.iter().map(String::as_str).chain(["cams/b"]).collect();
        assert_eq!(listed(&keys, "cams/", "cams/"), ["a/", "b"]);
    }
}

//! Derives the entries of a folder from the keys under its prefix.

use std::collections::BTreeMap;

use store::{Head, View, WallTime, visible};

use crate::{paths::is_name, session_files::SentFile};

/// The most entries that are read for a listing, which is built in memory. Further ones are omitted.
const LISTED_MAX: usize = 20_000;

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

/// Lists the files and subfolders of `folder`, which ends with a slash. If `folder` is `""`, lists the
/// buckets.
pub fn read(view: View<'_>, folder: &[u8]) -> store::Result<Listing> {
    if folder.is_empty() {
        return Ok(view
            .buckets()?
            .into_iter()
            .map(|bucket| ((bucket.name, true), EntryFacts::folder(bucket.made)))
            .collect());
    }

    let mut listing = Listing::new();
    for entry in visible(view.list_dir(folder, b"/"))?.into_iter().flatten() {
        let entry = entry?;
        add_entry(&mut listing, folder, &entry.key, EntryFacts::from(&entry.head));
        if listing.len() == LISTED_MAX {
            break;
        }
    }
    Ok(listing)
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
        let listing = read(fixture.view(), folder.as_bytes()).unwrap();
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

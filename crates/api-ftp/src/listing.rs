//! What lies in a folder, and what a client is told of it.

use std::collections::BTreeMap;

use api_http::Visitor;
use replica::{
    WallTime,
    state::{self, Head},
};
use storage::StateStore;

use super::{own::OwnFile, paths::is_name};

/// A listing is built in memory, so a longer one ends here.
const LISTED_MAX: usize = 20_000;
/// What is read at a time. Small values are read with their keys.
const SCAN_ITEMS: usize = 256;
const SCAN_BYTES: usize = 1 << 20;

/// What a client is told of a file or a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Facts {
    pub is_folder: bool,
    pub size: u64,
    /// For a folder, that of some file in it. Of values that were written below feature level 1, it is not
    /// known, and shown as 1970.
    pub written: WallTime,
}

/// By name, and whether it is a folder: a file and a folder may have the same name.
pub type Listing = BTreeMap<(String, bool), Facts>;

impl Facts {
    pub fn folder(written: WallTime) -> Facts {
        Facts { is_folder: true, size: 0, written }
    }
}

impl From<&Head> for Facts {
    fn from(head: &Head) -> Facts {
        let written = head.about.as_ref().map(|about| about.written).unwrap_or_default();
        Facts { is_folder: false, size: head.meta.size, written }
    }
}

impl From<&OwnFile> for Facts {
    fn from(own: &OwnFile) -> Facts {
        Facts { is_folder: false, size: own.size, written: own.written }
    }
}

/// The files and folders in a folder, which ends with a slash; all buckets if it is empty.
pub fn read(store: &dyn StateStore, visitor: &Visitor, folder: &[u8]) -> Result<Listing, replica::Error> {
    let mut listing = Listing::new();
    if folder.is_empty() {
        for bucket in state::buckets(store)?.into_iter().filter(|bucket| visitor.knows_bucket(&bucket.name)) {
            listing.insert((bucket.name, true), Facts::folder(bucket.made));
        }
        return Ok(listing);
    }
    let Some(readable) = visitor.readable(folder) else { return Ok(listing) };
    if !state::has_bucket(store, folder)? {
        return Ok(listing);
    }
    let mut from = readable.to_vec();
    while listing.len() < LISTED_MAX {
        let page = state::heads(store, readable, &from, SCAN_ITEMS, SCAN_BYTES)?;
        if page.is_empty() {
            break;
        }
        for (key, head) in page {
            if key >= from {
                show(&mut listing, folder, &key, Facts::from(&head));
                from = behind(folder, &key);
            }
        }
    }
    Ok(listing)
}

/// Adds a key as what it is in this folder: a file, or the folder that it lies in.
pub fn show(listing: &mut Listing, folder: &[u8], key: &[u8], facts: Facts) {
    let Some(rest) = key.strip_prefix(folder) else { return };
    let slash = rest.iter().position(|byte| *byte == b'/');
    let name = str::from_utf8(&rest[..slash.unwrap_or(rest.len())]).ok().filter(|name| is_name(name));
    let facts = if slash.is_some() { Facts::folder(facts.written) } else { facts };
    if let Some(name) = name {
        listing.entry((name.to_owned(), facts.is_folder)).or_insert(facts);
    }
}

/// The first key after this one that is shown as something else.
fn behind(folder: &[u8], key: &[u8]) -> Vec<u8> {
    match key[folder.len()..].iter().position(|byte| *byte == b'/') {
        Some(slash) => [&key[..folder.len() + slash], &[b'/' + 1]].concat(),
        None => [key, &[0]].concat(),
    }
}

#[cfg(test)]
mod tests {
    use raft::{Entry, LogId, Payload, Term};
    use replica::{
        About, Command, Condition, Key, Operation, Value,
        state::{AccessKey, AccessRole, BucketChange},
    };
    use storage::MemState;

    use super::*;

    fn visitor(prefix: &str) -> Visitor {
        let key = AccessKey {
            id: "id".into(),
            secret: "secret".into(),
            name: "camera".into(),
            role: AccessRole::Read,
            prefix: prefix.into(),
            allow_http: true,
            made: WallTime::default(),
        };
        Visitor { key, is_signed: false }
    }

    /// What is in a folder, with slashes behind the folders.
    fn listed(keys: &[&str], prefix: &str, folder: &str) -> Vec<String> {
        let store = MemState::new();
        let operation = |key: &&str| Operation::Store {
            key: Key::new(*key).unwrap(),
            value: Value::Inline(b"value".to_vec()),
            condition: Condition::Always,
            about: About::written(WallTime { ms: 1, is_certain: true }),
            in_bucket: false,
        };
        let bucket = Operation::Bucket(BucketChange::Make { name: "cams".into(), at: WallTime::default() });
        let entries: Vec<Entry> = (1..)
            .zip([bucket].into_iter().chain(keys.iter().map(operation)))
            .map(|(index, operation)| Entry {
                id: LogId::new(Term(1), index),
                payload: Payload::Command(Command { session: None, operation }.encode().into()),
            })
            .collect();
        state::apply(&store, &entries).unwrap();
        let listing = read(&store, &visitor(prefix), folder.as_bytes()).unwrap();
        let name = |((name, is_folder), facts): ((String, bool), Facts)| {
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
        let many: Vec<String> = (0..3 * SCAN_ITEMS).map(|number| format!("cams/a/{number}")).collect();
        let keys: Vec<&str> = many.iter().map(String::as_str).chain(["cams/b"]).collect();
        assert_eq!(listed(&keys, "cams/", "cams/"), ["a/", "b"]);
    }
}

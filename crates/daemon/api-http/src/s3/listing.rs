//! Reads one page of a bucket's listing: objects, and the folders into which a delimiter groups their keys.
//!
//! - A folder is listed once, and its contents are skipped: a folder of 100,000 pictures is one step.
//! - Keys that no S3 request could name are omitted: those that are not UTF-8, or longer than S3 allows.
//!   Clients of other protocols may have written them.
//! - Keys that the response's XML cannot represent are omitted too. A wrong name would be worse than none,
//!   because clients continue after the last name that they received.

use s3s::dto::ETag;
use store::{
    Head, Key, View, WallTime,
    keys::{OBJECT_KEY_MAX_BYTES, common_prefix, prefix_end, successor},
    optional,
};

use super::{
    conditions::{listed_etag, written},
    xml_escape::KeyEncoding,
};

#[derive(Debug)]
pub struct ListQuery {
    /// The bucket's key prefix: its name and a slash.
    pub bucket: String,
    /// The prefix of the requested keys, without the bucket.
    pub prefix: String,
    /// The text that ends a folder's name. If it is empty, there are no folders.
    pub delimiter: String,
    /// The first key to look at, without the bucket.
    pub from: Vec<u8>,
    /// The most entries on the page, objects and folders together.
    pub max: usize,
    /// How the response encodes keys.
    pub encoding: KeyEncoding,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    Object { key: String, size: u64, etag: ETag, written: WallTime },
    Folder(String),
}

#[derive(Debug, PartialEq, Eq)]
pub struct ObjectPage {
    pub entries: Vec<Entry>,
    /// Where the next page begins, without the bucket; `None` after the last one.
    pub next: Option<Vec<u8>>,
}

pub fn page(view: View<'_>, query: &ListQuery) -> store::Result<ObjectPage> {
    let ListQuery { bucket, prefix, delimiter, max, .. } = query;
    let prefix = format!("{bucket}{prefix}");
    let from = [bucket.as_bytes(), &query.from].concat();
    let mut dir = view.list_dir(prefix.as_bytes(), delimiter.as_bytes())?.starting_at(&from);

    let mut entries = Vec::new();
    while *max > 0
        && let position = dir.position()[bucket.len()..].to_vec()
        && let Some(dir_entry) = dir.next().transpose()?
    {
        let name = query.name(&dir_entry.folder().unwrap_or(&dir_entry.key)[bucket.len()..]);
        let entry = match name {
            Some(name) if dir_entry.folder().is_none() => {
                object_entry(view, &dir_entry.key, name, dir_entry.head)?
            }
            name => name.map(Entry::Folder),
        };

        // End a full page only when another entry follows, so that the next page is not empty.
        if entry.is_some() && entries.len() == *max {
            return Ok(ObjectPage { entries, next: Some(position) });
        }
        entries.extend(entry);
    }

    Ok(ObjectPage { entries, next: None })
}

/// Returns the position at which a listing continues after this key or folder. If `after` is in a folder, the
/// whole folder counts as listed.
pub fn resume(after: &str, prefix: &str, delimiter: &str) -> Vec<u8> {
    match common_prefix(after.as_bytes(), prefix.as_bytes(), delimiter.as_bytes()) {
        Some(folder) => prefix_end(folder),
        None if after.is_empty() => Vec::new(),
        None => successor(after.as_bytes()),
    }
}

/// Builds the entry for `key`, which is listed as `name`. Reads the value if the ETag must be computed from
/// it. Returns `None` if the object was deleted meanwhile.
fn object_entry(view: View<'_>, key: &[u8], name: String, mut head: Head) -> store::Result<Option<Entry>> {
    let mut etag = listed_etag(&head);
    if etag.is_none()
        && let Ok(key) = Key::new(key)
        && let Some(record) = optional(view.get(&key))?
    {
        head = record.into();
        etag = listed_etag(&head);
    }

    let size = head.meta.size;
    let written = written(head.metadata.as_ref());
    Ok(etag.map(|etag| Entry::Object { key: name, size, etag, written }))
}

impl ListQuery {
    /// Returns the name under which a key is listed, or `None` if it is omitted. `key` is without the bucket.
    fn name(&self, key: &[u8]) -> Option<String> {
        let has_valid_length = (1..=OBJECT_KEY_MAX_BYTES).contains(&key.len());
        let name = str::from_utf8(key).ok().filter(|name| has_valid_length && self.encoding.can_hold(name));
        name.map(str::to_owned)
    }
}

#[cfg(test)]
mod tests {
    use store::{AccessRole, fixture::Fixture};

    use super::*;

    fn store(keys: &[&[u8]]) -> Fixture {
        Fixture::named(keys.iter().copied())
    }

    fn query(prefix: &str, delimiter: &str, max: usize) -> ListQuery {
        ListQuery {
            bucket: "cams/".into(),
            prefix: prefix.into(),
            delimiter: delimiter.into(),
            from: Vec::new(),
            max,
            encoding: KeyEncoding::Encoded,
        }
    }

    /// Returns all pages of a listing, each as the names of its entries.
    fn pages(store: &Fixture, mut query: ListQuery) -> Vec<Vec<String>> {
        let mut pages = Vec::new();
        loop {
            let page = page(store.view(), &query).unwrap();
            let names = page.entries.into_iter().map(|entry| match entry {
                Entry::Object { key, .. } | Entry::Folder(key) => key,
            });
            pages.push(names.collect());
            match page.next {
                Some(next) => query.from = next,
                None => return pages,
            }
        }
    }

    const KEYS: [&[u8]; 8] = [
        b"camera",
        b"cams/a",
        b"cams/back/1",
        b"cams/back/2",
        b"cams/front/1",
        b"cams/front/day/1",
        b"cams/z",
        b"cams0",
    ];

    #[test]
    fn a_listing_shows_the_keys_of_one_bucket() {
        let all = ["a", "back/1", "back/2", "front/1", "front/day/1", "z"];
        assert_eq!(pages(&store(&KEYS), query("", "", 1_000)), [all]);
        assert_eq!(pages(&store(&KEYS), query("front/", "", 1_000)), [["front/1", "front/day/1"]]);
        assert_eq!(pages(&store(&KEYS), query("none", "", 1_000)), [[""; 0]]);
    }

    #[test]
    fn a_delimiter_makes_folders() {
        assert_eq!(pages(&store(&KEYS), query("", "/", 1_000)), [["a", "back/", "front/", "z"]]);
        assert_eq!(pages(&store(&KEYS), query("front/", "/", 1_000)), [["front/1", "front/day/"]]);
        assert_eq!(pages(&store(&KEYS), query("front", "/", 1_000)), [["front/"]]);
        assert_eq!(pages(&store(&KEYS), query("", "t/d", 1_000))[0][4], "front/d");
        assert_eq!(pages(&store(&KEYS), query("", "t/", 1_000))[0][3], "front/");
    }

    #[test]
    fn pages_of_any_size_show_everything_once_and_none_is_empty() {
        for delimiter in ["", "/"] {
            let whole = pages(&store(&KEYS), query("", delimiter, 1_000)).concat();
            for max in 1..=whole.len() {
                let pages = pages(&store(&KEYS), query("", delimiter, max));
                assert_eq!(pages.concat(), whole);
                assert_eq!(pages.len(), whole.len().div_ceil(max));
            }
        }
        assert_eq!(pages(&store(&KEYS), query("", "", 0)), [[""; 0]]);
    }

    #[test]
    fn a_named_key_or_folder_is_where_the_next_page_begins() {
        let after = |marker: &str, delimiter| {
            let from = resume(marker, "", delimiter);
            pages(&store(&KEYS), ListQuery { from, ..query("", delimiter, 1_000) }).concat()
        };
        assert_eq!(after("", "/"), ["a", "back/", "front/", "z"]);
        assert_eq!(after("a", "/"), ["back/", "front/", "z"]);
        assert_eq!(after("back/", "/"), ["front/", "z"]);
        assert_eq!(after("back/1", "/"), ["front/", "z"]);
        assert_eq!(after("back/1", ""), ["back/2", "front/1", "front/day/1", "z"]);
    }

    #[test]
    fn keys_that_no_request_could_name_are_left_out() {
        let long = [&b"cams/b"[..], &[b'b'; OBJECT_KEY_MAX_BYTES]].concat();
        let keys = store(&[b"cams/", b"cams/a", &long, b"cams/\xff", b"cams/\xff/1"]);
        assert_eq!(pages(&keys, query("", "", 1)), [["a"]]);
        assert_eq!(pages(&keys, query("", "/", 1)), [["a"]]);
    }

    #[test]
    fn keys_that_the_answer_cannot_hold_are_left_out_and_paging_ends() {
        let keys = store(&[b"cams/a", b"cams/b\x01", b"cams/b\x01/1", b"cams/c", b"cams/d\x1b", b"cams/e"]);
        let plain = |max| ListQuery { encoding: KeyEncoding::Plain, ..query("", "/", max) };
        assert_eq!(pages(&keys, plain(1)), [["a"], ["c"], ["e"]]);
        assert_eq!(pages(&keys, plain(3)), [["a", "c", "e"]]);
        assert_eq!(pages(&keys, query("", "/", 1_000))[0].len(), 6);

        // A client of `ListObjects` continues after the last key that it received.
        let from = resume("a", "", "/");
        assert_eq!(pages(&keys, ListQuery { from, ..plain(1) }), [["c"], ["e"]]);
    }

    #[test]
    fn a_caller_sees_only_what_it_may_read() {
        let own = store(&KEYS).with_access_key(AccessRole::Read, "cams/front/day");
        assert_eq!(pages(&own, query("", "/", 1_000)), [["front/"]]);
    }
}

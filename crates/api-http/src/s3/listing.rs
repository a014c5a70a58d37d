//! One page of a bucket, as S3 shows it: objects, and the folders that a delimiter makes of their keys.
//!
//! - A folder is shown once, and what is in it is jumped over: a folder of 100,000 pictures is one step.
//! - Keys that no request could name are left out: those that are not UTF-8, and those that are longer than
//!   S3 allows. Other clients may have written them. So are keys that the answer could not hold: a wrong name
//!   would be worse than none, and clients go on from the last one that they were told.

use replica::{
    Key, WallTime,
    state::{self, Head},
};
use s3s::dto::ETag;
use storage::StateStore;

use super::{
    conditions::{listed_etag, written},
    text::Text,
};
use crate::keys::{OBJECT_KEY_MAX_BYTES, behind_all};

/// What is read at a time. Small values are read with their keys, because their ETags are not stored.
const SCAN_ITEMS: usize = 256;
const SCAN_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub struct Question {
    /// The keys of the bucket begin with it: its name and a slash.
    pub bucket: String,
    /// Beginning of the keys that are asked for, without the bucket.
    pub prefix: String,
    /// Empty: no folders.
    pub delimiter: String,
    /// Beginning of the keys that the caller may see, with the bucket. It goes on from `prefix`.
    pub readable: Vec<u8>,
    /// The first key to look at, without the bucket.
    pub from: Vec<u8>,
    pub max: usize,
    /// How the answer shows keys.
    pub text: Text,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    Object { key: String, size: u64, etag: ETag, written: WallTime },
    Folder(String),
}

#[derive(Debug, PartialEq, Eq)]
pub struct Page {
    pub entries: Vec<Entry>,
    /// Where the next page begins, without the bucket; `None` after the last one.
    pub next: Option<Vec<u8>>,
}

pub fn page(store: &dyn StateStore, question: &Question) -> Result<Page, replica::Error> {
    let Question { bucket, prefix, delimiter, readable, max, .. } = question;
    let mut entries = Vec::new();
    // Every key before it is dealt with.
    let mut from = [bucket.as_bytes(), &question.from].concat();
    loop {
        let heads = state::heads(store, readable, &from, SCAN_ITEMS, SCAN_BYTES)?;
        if heads.is_empty() || *max == 0 {
            return Ok(Page { entries, next: None });
        }
        for (key, head) in heads {
            if key < from {
                continue;
            }
            let name = &key[bucket.len()..];
            let (entry, behind) = match folder(name, prefix, delimiter) {
                Some(folder) => {
                    let whole = &key[..bucket.len() + folder.len()];
                    (question.name(folder).map(Entry::Folder), behind_all(whole))
                }
                None => match question.name(name) {
                    Some(name) => (object(store, &key, name, head)?, behind(&key)),
                    None => (None, behind(&key)),
                },
            };
            if entry.is_some() && entries.len() == *max {
                return Ok(Page { entries, next: Some(from.split_off(bucket.len())) });
            }
            entries.extend(entry);
            from = behind;
        }
    }
}

/// Where a listing goes on after a key or a folder that the client names. What is in a folder counts as
/// listed with it.
pub fn resume(after: &str, prefix: &str, delimiter: &str) -> Vec<u8> {
    match folder(after.as_bytes(), prefix, delimiter) {
        Some(folder) => behind_all(folder),
        None if after.is_empty() => Vec::new(),
        None => behind(after.as_bytes()),
    }
}

/// The beginning of a key that is shown in its place, if it has a delimiter after the prefix.
pub fn folder<'a>(key: &'a [u8], prefix: &str, delimiter: &str) -> Option<&'a [u8]> {
    if delimiter.is_empty() {
        return None;
    }
    let rest = key.strip_prefix(prefix.as_bytes())?;
    let at = rest.windows(delimiter.len()).position(|part| part == delimiter.as_bytes())?;
    Some(&key[..prefix.len() + at + delimiter.len()])
}

/// `name`: the key as it is shown. `None` if the object was deleted meanwhile.
fn object(
    store: &dyn StateStore,
    key: &[u8],
    name: String,
    mut head: Head,
) -> Result<Option<Entry>, replica::Error> {
    let mut etag = listed_etag(&head);
    if etag.is_none()
        && let Ok(key) = Key::new(key)
        && let Some(record) = state::get(store, &key)?
    {
        head = record.into();
        etag = listed_etag(&head);
    }
    let (size, written) = (head.meta.size, written(head.about.as_ref()));
    Ok(etag.map(|etag| Entry::Object { key: name, size, etag, written }))
}

impl Question {
    /// The text of a key that a request could name and the answer can hold.
    fn name(&self, key: &[u8]) -> Option<String> {
        let is_short = (1..=OBJECT_KEY_MAX_BYTES).contains(&key.len());
        let name = str::from_utf8(key).ok().filter(|name| is_short && self.text.can_hold(name));
        name.map(str::to_owned)
    }
}

/// The first key after this one.
fn behind(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use raft::{Entry as LogEntry, LogId, Payload, Term};
    use replica::{Command, Condition, Key, Operation, Value};
    use storage::{MemState, Pair, Rest, Scan, Write};

    use super::*;

    fn store(keys: &[&[u8]]) -> MemState {
        let store = MemState::new();
        let command = |key: &[u8]| Command {
            session: None,
            operation: Operation::Put {
                key: Key::new(key).unwrap(),
                value: Value::Inline(key.to_vec()),
                condition: Condition::Always,
                expires: None,
            },
        };
        let entries: Vec<LogEntry> = (1..)
            .zip(keys)
            .map(|(index, key)| LogEntry {
                id: LogId::new(Term(1), index),
                payload: Payload::Command(command(key).encode().into()),
            })
            .collect();
        state::apply(&store, &entries).unwrap();
        store
    }

    fn question(prefix: &str, delimiter: &str, max: usize) -> Question {
        Question {
            bucket: "cams/".into(),
            prefix: prefix.into(),
            delimiter: delimiter.into(),
            readable: format!("cams/{prefix}").into(),
            from: Vec::new(),
            max,
            text: Text::Encoded,
        }
    }

    /// All pages of a listing, each as the names that it shows.
    fn pages(store: &dyn StateStore, mut question: Question) -> Vec<Vec<String>> {
        let mut pages = Vec::new();
        loop {
            let page = page(store, &question).unwrap();
            let names = page.entries.into_iter().map(|entry| match entry {
                Entry::Object { key, .. } | Entry::Folder(key) => key,
            });
            pages.push(names.collect());
            match page.next {
                Some(next) => question.from = next,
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
        assert_eq!(pages(&store(&KEYS), question("", "", 1_000)), [all]);
        assert_eq!(pages(&store(&KEYS), question("front/", "", 1_000)), [["front/1", "front/day/1"]]);
        assert_eq!(pages(&store(&KEYS), question("none", "", 1_000)), [[""; 0]]);
    }

    #[test]
    fn a_delimiter_makes_folders() {
        assert_eq!(pages(&store(&KEYS), question("", "/", 1_000)), [["a", "back/", "front/", "z"]]);
        assert_eq!(pages(&store(&KEYS), question("front/", "/", 1_000)), [["front/1", "front/day/"]]);
        assert_eq!(pages(&store(&KEYS), question("front", "/", 1_000)), [["front/"]]);
        assert_eq!(pages(&store(&KEYS), question("", "t/d", 1_000))[0][4], "front/d");
        assert_eq!(pages(&store(&KEYS), question("", "t/", 1_000))[0][3], "front/");
    }

    #[test]
    fn pages_of_any_size_show_everything_once_and_none_is_empty() {
        for delimiter in ["", "/"] {
            let whole = pages(&store(&KEYS), question("", delimiter, 1_000)).concat();
            for max in 1..=whole.len() {
                let pages = pages(&store(&KEYS), question("", delimiter, max));
                assert_eq!(pages.concat(), whole);
                assert_eq!(pages.len(), whole.len().div_ceil(max));
            }
        }
        assert_eq!(pages(&store(&KEYS), question("", "", 0)), [[""; 0]]);
    }

    #[test]
    fn a_named_key_or_folder_is_where_the_next_page_begins() {
        let after = |marker: &str, delimiter| {
            let from = resume(marker, "", delimiter);
            pages(&store(&KEYS), Question { from, ..question("", delimiter, 1_000) }).concat()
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
        assert_eq!(pages(&keys, question("", "", 1)), [["a"]]);
        assert_eq!(pages(&keys, question("", "/", 1)), [["a"]]);
    }

    #[test]
    fn keys_that_the_answer_cannot_hold_are_left_out_and_paging_ends() {
        let keys = store(&[b"cams/a", b"cams/b\x01", b"cams/b\x01/1", b"cams/c", b"cams/d\x1b", b"cams/e"]);
        let plain = |max| Question { text: Text::Plain, ..question("", "/", max) };
        assert_eq!(pages(&keys, plain(1)), [["a"], ["c"], ["e"]]);
        assert_eq!(pages(&keys, plain(3)), [["a", "c", "e"]]);
        assert_eq!(pages(&keys, question("", "/", 1_000))[0].len(), 6);
        // A client of the first version goes on from the last key that it was told.
        let from = resume("a", "", "/");
        assert_eq!(pages(&keys, Question { from, ..plain(1) }), [["c"], ["e"]]);
    }

    #[test]
    fn a_caller_sees_only_what_it_may_read() {
        let own = Question { readable: b"cams/front/day".to_vec(), ..question("", "/", 1_000) };
        assert_eq!(pages(&store(&KEYS), own), [["front/"]]);
    }

    /// A state that counts the records read from it.
    struct Counted {
        state: MemState,
        read: AtomicUsize,
    }

    impl StateStore for Counted {
        fn scan_joined(&self, scan: &Scan, rest: &Rest<'_>) -> Result<Vec<Pair>, storage::Error> {
            let found = self.state.scan_joined(scan, rest)?;
            self.read.fetch_add(found.len(), Ordering::Relaxed);
            Ok(found)
        }

        fn scan_reverse(&self, scan: &Scan) -> Result<Vec<Pair>, storage::Error> {
            let found = self.state.scan_reverse(scan)?;
            self.read.fetch_add(found.len(), Ordering::Relaxed);
            Ok(found)
        }

        fn applied(&self) -> Result<LogId, storage::Error> {
            self.state.applied()
        }

        fn applied_durable(&self) -> Result<LogId, storage::Error> {
            self.state.applied_durable()
        }

        fn show(&self, key: &[u8], look: &mut dyn FnMut(&[u8])) -> Result<(), storage::Error> {
            self.state.show(key, look)
        }

        fn write(&self, writes: Vec<Write>, applied: LogId) -> Result<(), storage::Error> {
            self.state.write(writes, applied)
        }

        fn flush(&self) -> Result<(), storage::Error> {
            self.state.flush()
        }

        fn check(&self) -> Result<(), storage::Error> {
            self.state.check()
        }
    }

    #[test]
    fn a_large_folder_is_one_step() {
        let pictures: Vec<Vec<u8>> = (0..5_000).map(|n| format!("cams/front/{n:05}").into_bytes()).collect();
        let keys: Vec<&[u8]> = pictures.iter().map(Vec::as_slice).chain([&b"cams/z"[..]]).collect();
        let counted = Counted { state: store(&keys), read: AtomicUsize::new(0) };
        assert_eq!(pages(&counted, question("", "/", 1_000)), [["front/", "z"]]);
        assert_eq!(counted.read.into_inner(), SCAN_ITEMS + 1);
    }
}

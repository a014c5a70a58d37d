//! One page of a folder, from its beginning or from its end.
//!
//! A folder below is one entry, and what is in it is jumped over. Keys that no request could name are left
//! out.

use replica::state;
use serde::Serialize;

use super::{File, Folder, SCAN_BYTES, View, last_before};
use crate::keys::behind_all;

/// The most that is read at a time.
const SCAN_ITEMS: usize = 64;
/// Keys and folders that one page passes. A page may end here with fewer entries than asked for, even without
/// any.
const PASSED_MAX: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Entry {
    Folder { folder: String },
    File(File),
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Page {
    pub entries: Vec<Entry>,
    /// The limit at which the next page begins; `None` after the last one.
    pub next: Option<Vec<u8>>,
}

/// The first entries from the key `from` on and before `end`.
pub fn forwards(
    view: &View<'_>,
    folder: &Folder<'_>,
    from: &[u8],
    end: &[u8],
    most: usize,
) -> Result<Page, replica::Error> {
    let (mut entries, mut from, mut passed) = (Vec::new(), from.to_vec(), 0);
    // Little is read if the end is near.
    let mut items = 2;
    'scans: loop {
        let heads = state::heads(view.state, folder.readable, &from, items, SCAN_BYTES)?;
        if heads.is_empty() {
            return Ok(Page { entries, next: None });
        }
        for (key, head) in heads {
            if &key[..] >= end {
                return Ok(Page { entries, next: None });
            }
            if entries.len() == most || passed == PASSED_MAX {
                return Ok(Page { entries, next: Some(key) });
            }
            passed += 1;
            if let Some(below) = folder.below(&key) {
                entries.extend(entry_of(below));
                from = behind_all(below);
                continue 'scans;
            }
            entries.extend(File::of(view, &key, &head).map(Entry::File));
            from = [&key[..], &[0]].concat();
        }
        items = (2 * items).min(SCAN_ITEMS);
    }
}

/// The last entries before `end` and from the key `from` on, the last one first. There may be a few more or
/// less than asked for.
pub fn backwards(
    view: &View<'_>,
    folder: &Folder<'_>,
    from: &[u8],
    end: &[u8],
    most: usize,
) -> Result<Page, replica::Error> {
    let (mut entries, mut end) = (Vec::new(), end.to_vec());
    for _ in 0..PASSED_MAX {
        if entries.len() >= most {
            break;
        }
        let last = last_before(view.state, folder.readable, &end)?.filter(|(key, _)| &key[..] >= from);
        let Some((last, _)) = last else { return Ok(Page { entries, next: None }) };
        if let Some(below) = folder.below(&last) {
            entries.extend(entry_of(below));
            end = below.to_vec();
            continue;
        }
        let (last_ones, begin) = together(view, folder, from, &last, &end, most - entries.len())?;
        entries.extend(last_ones.into_iter().rev());
        end = begin;
    }
    Ok(Page { entries, next: Some(end) })
}

/// The entries before `end` whose names begin as that of the last one does, and where they begin.
///
/// The store reads forward only. So the beginning is shortened as long as few enough names have it. Of names
/// that tell the time, these are those of the same second, minute, hour and so on.
fn together(
    view: &View<'_>,
    folder: &Folder<'_>,
    from: &[u8],
    last: &[u8],
    end: &[u8],
    most: usize,
) -> Result<(Vec<Entry>, Vec<u8>), replica::Error> {
    let mut begin = last.to_vec();
    let mut entries = forwards(view, folder, &begin, end, 1)?.entries;
    for length in (folder.name.len()..last.len()).rev() {
        if entries.len() >= most || &begin[..] <= from {
            break;
        }
        let earlier = (&last[..length]).max(from);
        let mut page = forwards(view, folder, earlier, &begin, most)?;
        if page.next.is_some() {
            break;
        }
        page.entries.append(&mut entries);
        (entries, begin) = (page.entries, earlier.to_vec());
    }
    Ok((entries, begin))
}

fn entry_of(folder: &[u8]) -> Option<Entry> {
    str::from_utf8(folder).ok().map(|folder| Entry::Folder { folder: folder.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folders::samples;

    fn names(entries: &[Entry]) -> Vec<String> {
        let name = |entry: &Entry| match entry {
            Entry::Folder { folder } => folder.clone(),
            Entry::File(file) => file.key.clone(),
        };
        entries.iter().map(name).collect()
    }

    /// All entries, read page by page in both directions.
    fn listed(keys: &[&str], most: usize) -> (Vec<String>, Vec<String>) {
        let store = samples::named(keys.iter().copied());
        let (view, folder) = (View::new(&store, None, 0), Folder::new(b"cams/", b"cams/"));
        let (mut up, mut from) = (Vec::new(), Some(b"cams/".to_vec()));
        while let Some(next) = from {
            let page = forwards(&view, &folder, &next, b"cams0", most).unwrap();
            assert!(page.entries.len() <= most);
            up.extend(names(&page.entries));
            from = page.next;
        }
        let (mut down, mut end) = (Vec::new(), Some(b"cams0".to_vec()));
        while let Some(next) = end {
            let page = backwards(&view, &folder, b"cams/", &next, most).unwrap();
            down.extend(names(&page.entries));
            end = page.next;
        }
        down.reverse();
        (up, down)
    }

    #[test]
    fn both_directions_show_the_same_and_each_folder_once() {
        let keys = [
            "cam/1.jpg",
            "cams/1.jpg",
            "cams/10.jpg",
            "cams/11.jpg",
            "cams/2-1.jpg",
            "cams/2/1.jpg",
            "cams/2/2.jpg",
            "cams/20.jpg",
            "cams/20/a/b.jpg",
            "cams/\u{202e}gpj.exe",
            "cams0/1.jpg",
        ];
        let expected = [
            "cams/1.jpg",
            "cams/10.jpg",
            "cams/11.jpg",
            "cams/2-1.jpg",
            "cams/2/",
            "cams/20.jpg",
            "cams/20/",
            "cams/\u{202e}gpj.exe",
        ];
        for most in 1..12 {
            let (up, down) = listed(&keys, most);
            assert_eq!(up, expected, "{most}");
            assert_eq!(down, expected, "{most}");
        }
        assert_eq!(listed(&[], 5), (vec![], vec![]));
    }

    #[test]
    fn the_end_of_a_large_folder_is_found_without_reading_it() {
        let keys = samples::minutes("cams/", 1..=14);
        let store = samples::named(keys.iter().map(String::as_str));
        let (view, folder) = (View::new(&store, None, 0), Folder::new(b"cams/", b"cams/"));
        let begin = b"cams/2026-12-13T20-30";
        let (mut found, mut end, mut pages) = (Vec::new(), Some(b"cams/2026-12-14T00-30".to_vec()), 0);
        while let Some(next) = end {
            let page = backwards(&view, &folder, begin, &next, 60).unwrap();
            assert!(
                page.next.is_none() || (60..=120).contains(&page.entries.len()),
                "{}",
                page.entries.len()
            );
            found.extend(names(&page.entries));
            (end, pages) = (page.next, pages + 1);
        }
        let expected: Vec<String> = keys[13 * 1_440 - 210..13 * 1_440 + 30].iter().rev().cloned().collect();
        assert_eq!(found, expected);
        assert!(pages <= 5, "{pages}");
    }
}

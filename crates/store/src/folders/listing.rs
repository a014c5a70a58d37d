//! One page of a folder, from its beginning or from its end.
//!
//! A folder below is one entry, and what is in it is jumped over. Keys that no request could name are left
//! out.

use serde::Serialize;

use super::{File, Folder};
use crate::{dir::Dir, error::Result, view::View};

/// The most that is read at a time.
const SCAN_ITEMS: usize = 64;
/// Keys that one page leaves out at most. A page may end here with fewer entries than asked for, even without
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
pub fn forwards(view: View<'_>, folder: &Folder<'_>, from: &[u8], end: &[u8], most: usize) -> Result<Page> {
    page(view, folder.list(view)?.starting_at(from).before(end), most)
}

/// The last entries before `end` and from the key `from` on, the last one first.
pub fn backwards(view: View<'_>, folder: &Folder<'_>, from: &[u8], end: &[u8], most: usize) -> Result<Page> {
    page(view, folder.list(view)?.starting_at(from).before(end).reversed(), most)
}

fn page(view: View<'_>, dir: Dir<'_>, most: usize) -> Result<Page> {
    let (mut dir, mut entries, mut passed) = (dir.scanning(SCAN_ITEMS.min(most + 1)), Vec::new(), 0);
    loop {
        let position = dir.position().to_vec();
        let Some(entry) = dir.next().transpose()? else { return Ok(Page { entries, next: None }) };
        if entries.len() == most || passed == PASSED_MAX {
            return Ok(Page { entries, next: Some(position) });
        }
        let entry = match entry.folder() {
            Some(folder) => String::from_utf8(folder.to_vec()).ok().map(|folder| Entry::Folder { folder }),
            None => File::of(view, &entry.key, &entry.head)?.map(Entry::File),
        };
        passed += usize::from(entry.is_none());
        entries.extend(entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    fn names(entries: &[Entry]) -> Vec<String> {
        let name = |entry: &Entry| match entry {
            Entry::Folder { folder } => folder.clone(),
            Entry::File(file) => file.key.clone(),
        };
        entries.iter().map(name).collect()
    }

    /// All entries, read page by page in both directions.
    fn listed(keys: &[&str], most: usize) -> (Vec<String>, Vec<String>) {
        let store = Fixture::named(keys.iter().copied());
        let (view, folder) = (store.view(), Folder { name: b"cams/", readable: b"cams/" });
        let (mut up, mut from) = (Vec::new(), Some(b"cams/".to_vec()));
        while let Some(next) = from {
            let page = forwards(view, &folder, &next, b"cams0", most).unwrap();
            assert!(page.entries.len() <= most);
            up.extend(names(&page.entries));
            from = page.next;
        }
        let (mut down, mut end) = (Vec::new(), Some(b"cams0".to_vec()));
        while let Some(next) = end {
            let page = backwards(view, &folder, b"cams/", &next, most).unwrap();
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
}

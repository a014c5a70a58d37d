//! Lists a folder by name, page by page, in either direction.
//!
//! A subfolder is one entry, and its contents are skipped. Keys that no request could name are left out.

use serde::Serialize;

use super::{Folder, GalleryFile};
use crate::{error::Result, folders::FolderIter, view::View};

/// The maximum number of keys that one scan reads.
const SCAN_ITEMS: usize = 64;
/// The maximum number of keys that one page leaves out. At this limit the page ends early, even if it is
/// empty.
const SKIPPED_MAX: usize = 1_000;
/// The maximum number of entries of a folder that is listed at once.
const WHOLE_ENTRIES_MAX: usize = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum ListingEntry {
    Folder { folder: String },
    File(GalleryFile),
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct ListingPage {
    pub entries: Vec<ListingEntry>,
    /// The bound at which the next page begins; `None` after the last page.
    pub next: Option<Vec<u8>>,
}

/// Returns the first entries in the key range `from..end`.
pub fn forwards(
    view: View<'_>,
    folder: &Folder<'_>,
    from: &[u8],
    end: &[u8],
    max_items: usize,
) -> Result<ListingPage> {
    page(view, folder.list(view)?.starting_at(from).before(end), max_items)
}

/// Returns the last entries in the key range `from..end`, in descending order.
pub fn backwards(
    view: View<'_>,
    folder: &Folder<'_>,
    from: &[u8],
    end: &[u8],
    max_items: usize,
) -> Result<ListingPage> {
    page(view, folder.list(view)?.starting_at(from).before(end).reversed(), max_items)
}

/// Returns all entries of a folder, for a caller that sorts them; `None` if there are too many.
pub fn whole(view: View<'_>, folder: &Folder<'_>) -> Result<Option<ListingPage>> {
    Ok(Some(page(view, folder.list(view)?, WHOLE_ENTRIES_MAX)?).filter(|page| page.next.is_none()))
}

fn page(view: View<'_>, dir: FolderIter<'_>, max_items: usize) -> Result<ListingPage> {
    let mut dir = dir.scanning(SCAN_ITEMS.min(max_items + 1));
    let mut entries = Vec::new();
    let mut skipped = 0;

    loop {
        // Read one entry ahead, to learn whether there is a next page.
        let position = dir.position().to_vec();
        let Some(entry) = dir.next().transpose()? else { return Ok(ListingPage { entries, next: None }) };
        if entries.len() == max_items || skipped == SKIPPED_MAX {
            return Ok(ListingPage { entries, next: Some(position) });
        }

        let entry = match entry.folder() {
            Some(folder) => {
                String::from_utf8(folder.to_vec()).ok().map(|folder| ListingEntry::Folder { folder })
            }
            None => GalleryFile::of(view, &entry.key, &entry.head)?.map(ListingEntry::File),
        };
        skipped += usize::from(entry.is_none());
        entries.extend(entry);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    fn names(entries: &[ListingEntry]) -> Vec<String> {
        let name = |entry: &ListingEntry| match entry {
            ListingEntry::Folder { folder } => folder.clone(),
            ListingEntry::File(file) => file.key.clone(),
        };
        entries.iter().map(name).collect()
    }

    /// Lists all entries page by page, forwards and backwards. Both results are in ascending order.
    fn list_both_ways(keys: &[&str], max_items: usize) -> (Vec<String>, Vec<String>) {
        let store = Fixture::named(keys.iter().copied());
        let view = store.view();
        let folder = Folder { name: b"cams/", readable: b"cams/" };

        let mut up = Vec::new();
        let mut from = Some(b"cams/".to_vec());
        while let Some(next) = from {
            let page = forwards(view, &folder, &next, b"cams0", max_items).unwrap();
            assert!(page.entries.len() <= max_items);
            up.extend(names(&page.entries));
            from = page.next;
        }

        let mut down = Vec::new();
        let mut end = Some(b"cams0".to_vec());
        while let Some(next) = end {
            let page = backwards(view, &folder, b"cams/", &next, max_items).unwrap();
            down.extend(names(&page.entries));
            end = page.next;
        }
        down.reverse();

        (up, down)
    }

    #[test]
    fn only_a_small_folder_is_listed_whole() {
        for (files, listed) in [(WHOLE_ENTRIES_MAX, Some(WHOLE_ENTRIES_MAX)), (WHOLE_ENTRIES_MAX + 1, None)] {
            let store = Fixture::named((0..files).map(|number| format!("cams/{number}.txt")));
            let page = whole(store.view(), &Folder { name: b"cams/", readable: b"cams/" }).unwrap();
            assert_eq!(page.map(|page| page.entries.len()), listed);
        }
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

        for max_items in 1..12 {
            let (up, down) = list_both_ways(&keys, max_items);
            assert_eq!(up, expected, "{max_items}");
            assert_eq!(down, expected, "{max_items}");
        }
        assert_eq!(list_both_ways(&[], 5), (vec![], vec![]));
    }
}

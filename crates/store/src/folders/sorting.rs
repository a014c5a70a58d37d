//! How the files of a folder are put in the order of time.
//!
//! - A small folder is read in full, so names of all kinds do: a file without a time in its name has that of
//!   its last write.
//! - A large one is not. Its files are found by their names. That is the order of time if all names have a timestamp
//!   in the same form, as those of one camera do. Otherwise each form has days of its own.

use super::{Browser, File, Folder, Stamp, Timeline, last_by_name};
use crate::error::Result;

/// The most files of a small folder.
const FILES_MAX: usize = 5_000;
/// Maximum number of scans per folder, and of its subfolders.
const READS_MAX: usize = 200;
const READ_ITEMS: usize = 128;
/// With more files than this, it is worth asking whether the names alone give the order.
const FEW_FILES: usize = 100;

#[derive(Debug)]
pub enum Sorting {
    ByTime {
        timeline: Timeline,
        folders: Vec<String>,
    },
    /// `is_mixed`: names have several forms, or no timestamp.
    ByName {
        is_mixed: bool,
    },
}

pub fn sorting(browser: &Browser<'_>, folder: &Folder<'_>) -> Result<Sorting> {
    let mut dir = folder.list(browser.view)?.scanning(READ_ITEMS);
    let (mut files, mut folders) = (Vec::new(), Vec::new());
    let sorting = loop {
        let Some(entry) = dir.next().transpose()? else {
            break Sorting::ByTime { timeline: Timeline::new(files, browser.utc_offset_s), folders };
        };
        if let Some(below) = entry.folder() {
            folders.extend(String::from_utf8(below.to_vec()));
        } else if let Some(file) = File::of(browser, &entry.key, &entry.head) {
            files.push(file);
            if files.len() == FEW_FILES + 1 && has_one_form(browser, folder, &files[0])? {
                break Sorting::ByName { is_mixed: false };
            }
        }
        if files.len() > FILES_MAX || dir.scans().max(folders.len()) >= READS_MAX {
            break Sorting::ByName { is_mixed: true };
        }
    };
    browser.reads.set(browser.reads.get() + dir.scans());
    Ok(sorting)
}

/// Whether the first and the last file have timestamps in the same form. Then so do those between them.
fn has_one_form(browser: &Browser<'_>, folder: &Folder<'_>, first: &File) -> Result<bool> {
    let form = |file: &File| {
        let name = &file.key.as_bytes()[folder.name.len()..];
        Stamp::of(name).map(|stamp| stamp.form(name))
    };
    let Some(first) = form(first) else { return Ok(false) };
    Ok(last_by_name(browser, folder, |_| true)?.and_then(|last| form(&last)) == Some(first))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;
    use crate::folders::samples;

    /// `None` if the folder was read in full.
    fn is_mixed(keys: impl IntoIterator<Item = String>) -> Option<bool> {
        let store = Fixture::named(keys);
        let browser = Browser::new(store.view(), 0);
        let folder = Folder::new(b"cams/", b"cams/").of_camera(store.view()).unwrap();
        match sorting(&browser, &folder).unwrap() {
            Sorting::ByTime { .. } => None,
            Sorting::ByName { is_mixed } => Some(is_mixed),
        }
    }

    #[test]
    fn only_small_mixed_folders_are_read_in_full() {
        let numbered = |count: usize| (0..count).map(|number| format!("cams/IMG_{number:05}.jpg"));
        let dated = || samples::minutes("cams/", 1..=2);
        assert_eq!(is_mixed([]), None);
        assert_eq!(is_mixed(numbered(FILES_MAX)), None);
        assert_eq!(is_mixed(numbered(FILES_MAX + READ_ITEMS)), Some(true));
        assert_eq!(is_mixed(dated()), Some(false));
        assert_eq!(is_mixed(dated().into_iter().take(FEW_FILES)), None);
        assert_eq!(is_mixed(dated().into_iter().chain(["cams/snapshot.jpg".to_owned()])), None);
        assert_eq!(is_mixed(dated().into_iter().chain(["cams/thumbs/1.jpg".to_owned()])), Some(false));
        assert_eq!(is_mixed(samples::minutes("cams/", 1..=4).into_iter().chain(numbered(1))), Some(true));
    }

    #[test]
    fn folders_below_are_named_and_not_read() {
        let keys = (0..50).flat_map(|album| (0..200).map(move |at| format!("cams/{album:02}/{at}.jpg")));
        let store = Fixture::named(keys.chain(["cams/beach.jpg".to_owned()]));
        let browser = Browser::new(store.view(), 0);
        let Sorting::ByTime { timeline, folders } =
            sorting(&browser, &Folder::new(b"cams/", b"cams/")).unwrap()
        else {
            panic!("it is small")
        };
        assert_eq!((folders.len(), &folders[7][..], browser.reads.get()), (50, "cams/07/", 52));
        assert_eq!(timeline.all(1).unwrap()[0].key, "cams/beach.jpg");
    }
}

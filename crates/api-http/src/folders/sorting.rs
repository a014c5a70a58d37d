//! How the files of a folder are put in the order of time.
//!
//! - A small folder is read whole, so names of all kinds do: a file without a time in its name has that of
//!   its last write.
//! - A large one is not. Its files are found by their names. That is the order of time if all names tell it
//!   in the same form, as those of one camera do. Otherwise each form has days of its own.

use replica::state;

use super::{File, Folder, Stamp, Timeline, View, last_by_name};
use crate::keys::behind_all;

/// The most files of a small folder.
const FILES_MAX: usize = 5_000;
/// How often it is read on at most. Each folder below takes a read, and small values are read with their
/// keys.
const READS_MAX: usize = 200;
const READ_ITEMS: usize = 128;
const READ_BYTES: usize = 128 << 10;
/// With more files than this, it is worth asking whether the names alone tell the order.
const FEW_FILES: usize = 100;

#[derive(Debug)]
pub enum Sorting {
    ByTime {
        timeline: Timeline,
        folders: Vec<String>,
    },
    /// `is_mixed`: names have several forms, or tell no time.
    ByName {
        is_mixed: bool,
    },
}

pub fn sorting(view: &View<'_>, folder: &Folder<'_>) -> Result<Sorting, replica::Error> {
    let (mut files, mut folders, mut from) = (Vec::new(), Vec::new(), folder.readable.to_vec());
    let mut is_asked = false;
    for _ in 0..READS_MAX {
        view.reads.set(view.reads.get() + 1);
        let heads = state::heads(view.state, folder.readable, &from, READ_ITEMS, READ_BYTES)?;
        let Some((last, _)) = heads.last() else {
            return Ok(Sorting::ByTime { timeline: Timeline::new(files, view.ahead_s), folders });
        };
        from = [last, &[0][..]].concat();
        for (key, head) in heads {
            if let Some(below) = folder.below(&key) {
                folders.extend(String::from_utf8(below.to_vec()));
                from = behind_all(below);
                break;
            }
            files.extend(File::of(view, &key, &head));
        }
        if files.len() > FEW_FILES && !is_asked {
            is_asked = true;
            if has_one_form(view, folder, &files[0])? {
                return Ok(Sorting::ByName { is_mixed: false });
            }
        }
        if files.len() > FILES_MAX {
            break;
        }
    }
    Ok(Sorting::ByName { is_mixed: true })
}

/// Whether the first and the last file tell their times in the same form. Then so do those between them.
fn has_one_form(view: &View<'_>, folder: &Folder<'_>, first: &File) -> Result<bool, replica::Error> {
    let form = |file: &File| {
        let name = &file.key.as_bytes()[folder.name.len()..];
        Stamp::of(name).map(|stamp| stamp.form(name))
    };
    let Some(first) = form(first) else { return Ok(false) };
    Ok(last_by_name(view, folder, |_| true)?.and_then(|last| form(&last)) == Some(first))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folders::samples;

    /// `None` if the folder was read whole.
    fn is_mixed(keys: impl IntoIterator<Item = String>) -> Option<bool> {
        let store = samples::named(keys);
        let view = View::new(&store, None, 0);
        let folder = Folder::new(b"cams/", b"cams/").of_camera(&store).unwrap();
        match sorting(&view, &folder).unwrap() {
            Sorting::ByTime { .. } => None,
            Sorting::ByName { is_mixed } => Some(is_mixed),
        }
    }

    #[test]
    fn a_folder_is_read_whole_unless_it_is_large_or_one_camera_has_filled_it() {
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
        let store = samples::named(keys.chain(["cams/beach.jpg".to_owned()]));
        let view = View::new(&store, None, 0);
        let Sorting::ByTime { timeline, folders } = sorting(&view, &Folder::new(b"cams/", b"cams/")).unwrap()
        else {
            panic!("it is small")
        };
        assert_eq!((folders.len(), &folders[7][..], view.reads.get()), (50, "cams/07/", 52));
        assert_eq!(timeline.all(1).unwrap()[0].key, "cams/beach.jpg");
    }
}

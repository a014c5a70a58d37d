//! The newest picture of a folder. In a large folder whose names tell no time, it is the last one by name.

use super::{File, Folder, Kind, Sorting, View, last_before, sorting};
use crate::keys::behind_all;

/// From the end of a folder: how many files that are not wanted, and folders, are passed.
const PASSED_MAX: usize = 64;

pub fn newest(view: &View<'_>, folder: &Folder<'_>) -> Result<Option<File>, replica::Error> {
    match sorting(view, folder)? {
        Sorting::ByTime { timeline, .. } => Ok(timeline.newest_picture()),
        Sorting::ByName { .. } => last_by_name(view, folder, |file| file.kind == Kind::Picture),
    }
}

/// The last file by name that is wanted, if there is one among the last ones.
pub fn last_by_name(
    view: &View<'_>,
    folder: &Folder<'_>,
    is_wanted: impl Fn(&File) -> bool,
) -> Result<Option<File>, replica::Error> {
    let mut end = match folder.is_deep {
        // Folders of other names may come behind those of the days.
        true => behind_all(&folder.first_of_a_time()).max(folder.readable.to_vec()),
        false => behind_all(folder.readable),
    };
    for _ in 0..PASSED_MAX {
        let Some((key, head)) = last_before(view.state, folder.readable, &end)? else { return Ok(None) };
        if let Some(below) = folder.below(&key) {
            end = below.to_vec();
            continue;
        }
        if let Some(file) = File::of(view, &key, &head).filter(&is_wanted) {
            return Ok(Some(file));
        }
        end = key;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::folders::samples;

    /// The newest picture in `cams/` for one who may read what begins with `readable`. The keys are written
    /// at these times.
    fn latest(keys: impl IntoIterator<Item = (String, u64)>, readable: &str) -> Option<String> {
        let store = samples::store(keys);
        let folder = Folder::new(b"cams/", readable.as_bytes());
        newest(&View::new(&store, None, 0), &folder).unwrap().map(|file| file.key)
    }

    fn named(keys: &[(&str, u64)]) -> Vec<(String, u64)> {
        keys.iter().map(|(key, ms)| ((*key).to_owned(), *ms)).collect()
    }

    #[test]
    fn in_a_small_folder_it_is_the_one_written_last() {
        let keys = named(&[
            ("cams/a.jpg", 5),
            ("cams/b.jpg", 9),
            ("cams/below/z.jpg", 99),
            ("cams/c.jpg", 7),
            ("cams/note.txt", 99),
            ("other/z.jpg", 99),
        ]);
        assert_eq!(latest(keys.clone(), "cams/").as_deref(), Some("cams/b.jpg"));
        assert_eq!(latest(keys, "cams/c").as_deref(), Some("cams/c.jpg"));
        assert_eq!(latest(named(&[("cams/below/z.jpg", 1), ("cams/note.txt", 1)]), "cams/"), None);
        assert_eq!(latest([], "cams/"), None);
        let photos = (0..4_000).map(|number| (format!("cams/IMG_{number:04}.jpg"), (number * 7) % 4_001));
        assert_eq!(latest(photos, "cams/").as_deref(), Some("cams/IMG_1143.jpg"));
    }

    #[test]
    fn in_a_small_folder_the_time_in_a_name_counts_more_than_that_of_the_upload() {
        let keys = named(&[
            ("cams/2026-12-21T00-23-00.000Z.jpg", 3_000),
            ("cams/IMG_20261220_150200.jpg", 9_000),
            ("cams/beach.jpg", 9_000),
        ]);
        assert_eq!(latest(keys, "cams/").as_deref(), Some("cams/2026-12-21T00-23-00.000Z.jpg"));
    }

    #[test]
    fn in_a_large_folder_it_is_the_last_by_name() {
        let pictures = (0..6_000_u64).map(|number| (format!("cams/{:07}.jpg", number * 37), 9_000 - number));
        let around = named(&[("cam", 99), ("cams0.jpg", 99), ("cams/z/1.jpg", 99), ("cams/zz.txt", 99)]);
        assert_eq!(latest(pictures.chain(around), "cams/").as_deref(), Some("cams/0221963.jpg"));
    }

    #[test]
    fn with_a_folder_for_each_day_it_is_the_last_of_the_last_day() {
        let pictures =
            (1..=28).flat_map(|day| (0..9).map(move |hour| format!("cams/2026/12/{day:02}/{hour}.jpg")));
        let store = samples::named(pictures.chain(["cams/thumbs/1.jpg".to_owned()]));
        let folder = Folder::new(b"cams/", b"cams/").of_camera(&store).unwrap();
        let newest = newest(&View::new(&store, None, 0), &folder).unwrap().unwrap();
        assert_eq!(newest.key, "cams/2026/12/28/8.jpg");
    }
}

//! The newest picture of a folder, for `latest` and for the web page.
//!
//! It comes from the index. Where that cannot answer, a small folder is read in full, and in a large one the last
//! picture by name counts. A JPEG without its end marker gives way to the picture before it, if that one is complete.

use replica::state::{self, Head};

use super::{
    Browser, File, Folder, Kind, Sorting, camera_of,
    index::{self, Search},
    sorting,
};
use crate::{error::Result, handle::Handle, keys::prefix_end, truncation};

/// From the end of a folder: how many files that are not wanted, and folders, are passed.
const PASSED_MAX: usize = 64;
/// How many pictures are examined for a cover. Each takes a disk read.
const COVERS_MAX: usize = 8;
/// Enough to recognize a picture.
const SIGNATURE_BYTES: usize = 12;
const SCAN_ITEMS: usize = 4;

impl Handle {
    /// The newest picture of a folder.
    pub async fn newest(&self, folder: String) -> Result<Option<File>> {
        self.view(move |view| {
            newest(&Browser::new(view, 0), &Folder::open(view, folder.as_bytes())?.of_camera(view)?)
        })
        .await
    }

    /// As [`Handle::newest`], for a client that reads the picture next. That counts as a read, and so does
    /// finding none.
    pub async fn latest(&self, folder: String) -> Result<Option<File>> {
        match self.newest(folder).await {
            Ok(Some(file)) => Ok(Some(file)),
            none => self.counted(none),
        }
    }
}

pub fn newest(browser: &Browser<'_>, folder: &Folder<'_>) -> Result<Option<File>> {
    if index::covers(browser.view, folder)? {
        let search = Search { browser, is_wanted: &|_, _| true, passed_max: PASSED_MAX };
        let found = search.in_folder(folder.name)?;
        if !found.gave_up {
            return unless_truncated(browser, folder, found.file(), |last| before(&search, folder, last));
        }
    }
    match sorting(browser, folder)? {
        Sorting::ByTime { timeline, .. } => {
            unless_truncated(browser, folder, timeline.newest_picture(), |_| {
                Ok(timeline.second_newest_picture())
            })
        }
        Sorting::ByName { .. } => {
            let is_picture = |file: &File| file.kind == Kind::Picture;
            unless_truncated(browser, folder, last_by_name(browser, folder, is_picture)?, |last| {
                last_by_name(browser, folder, |file| is_picture(file) && file.key != last.key)
            })
        }
    }
}

/// `last`, or the picture before it if only `last` lacks its end marker. It looks no further back, so a camera that
/// never writes the marker still shows its newest picture.
fn unless_truncated(
    browser: &Browser<'_>,
    folder: &Folder<'_>,
    last: Option<File>,
    before: impl FnOnce(&File) -> Result<Option<File>>,
) -> Result<Option<File>> {
    let Some(last) = last else { return Ok(None) };
    let head = |file: &File| state::head(browser.view.state, file.key.as_bytes());
    let is_truncated = |head: &Head| truncation::is_marked(head.about.as_ref());
    let Some(Head { meta, .. }) = head(&last)?.filter(is_truncated) else { return Ok(Some(last)) };
    let Some(earlier) = before(&last)? else { return Ok(Some(last)) };
    // Of a camera that keeps overwriting one key, the picture before is gone.
    let is_overwritten = meta.created < meta.modified && earlier.revision < meta.created;
    // Folders such as `thumbs/` do not count beside a camera's own pictures.
    let is_own = |file: &File| camera_of(file.key.as_bytes()) == folder.name;
    let is_predecessor = !is_overwritten && (is_own(&earlier) || !is_own(&last));
    let is_complete = head(&earlier)?.is_some_and(|head| !is_truncated(&head));
    Ok(Some(if is_predecessor && is_complete { earlier } else { last }))
}

/// What the search would find without `last`.
fn before(search: &Search<'_>, folder: &Folder<'_>, last: &File) -> Result<Option<File>> {
    let is_wanted = |key: &[u8], head: &Head| key != last.key.as_bytes() && (search.is_wanted)(key, head);
    let found = Search { is_wanted: &is_wanted, ..*search }.in_folder(folder.name)?;
    Ok(if found.gave_up { None } else { found.file() })
}

/// The newest picture. If that cannot have a thumbnail, one shortly before it that can.
pub(super) fn cover(browser: &Browser<'_>, folder: &Folder<'_>) -> Result<Option<File>> {
    let can_be_shown = |key: &[u8], head: &Head| {
        // A blob that is not on this disk yet will be fetched.
        let bytes = || browser.view.first_bytes(key, &head.value, SIGNATURE_BYTES);
        head.meta.size <= thumbnails::FILE_MAX_BYTES as u64
            && bytes().is_none_or(|bytes| thumbnails::is_picture(&bytes))
    };
    if index::covers(browser.view, folder)? {
        let search = Search { browser, is_wanted: &can_be_shown, passed_max: COVERS_MAX };
        let found = search.in_folder(folder.name)?;
        if !found.gave_up
            && let Some(file) = found.file()
        {
            return unless_truncated(browser, folder, Some(file), |last| before(&search, folder, last));
        }
    }
    newest(browser, folder)
}

/// The last file by name that is wanted, if there is one among the last ones.
pub fn last_by_name(
    browser: &Browser<'_>,
    folder: &Folder<'_>,
    is_wanted: impl Fn(&File) -> bool,
) -> Result<Option<File>> {
    let end = match folder.is_deep {
        // Folders of other names may come after those of the days.
        true => prefix_end(&folder.first_dated_key()).max(folder.readable.to_vec()),
        false => prefix_end(folder.readable),
    };
    for entry in folder.list(browser.view)?.before(&end).reversed().scanning(SCAN_ITEMS).take(PASSED_MAX) {
        let entry = entry?;
        if entry.folder().is_none()
            && let Some(file) = File::of(browser, &entry.key, &entry.head).filter(&is_wanted)
        {
            return Ok(Some(file));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    /// The newest picture in `cams/` for one who may read what begins with `readable`. The keys are written
    /// at these times.
    fn latest(keys: impl IntoIterator<Item = (String, u64)>, readable: &str) -> Option<String> {
        let store = Fixture::written(keys);
        let folder = Folder::new(b"cams/", readable.as_bytes());
        newest(&Browser::new(store.view(), 0), &folder).unwrap().map(|file| file.key)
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
        let store = Fixture::named(pictures.chain(["cams/thumbs/1.jpg".to_owned()]));
        let folder = Folder::new(b"cams/", b"cams/").of_camera(store.view()).unwrap();
        let newest = newest(&Browser::new(store.view(), 0), &folder).unwrap().unwrap();
        assert_eq!(newest.key, "cams/2026/12/28/8.jpg");
    }
}

//! The newest picture of a folder, for `latest` and for the web page.
//!
//! It comes from the index. Where that cannot answer, the last files by name are read. A JPEG without its end marker gives
//! way to the picture before it, if that one is complete.

use node::media::SIGNATURE_BYTES;
use replica::state::{self, Head, camera_of};

use super::{
    FileType, Folder, GalleryFile,
    index::{self, PictureSearch},
};
use crate::{error::Result, handle::Handle, truncation, view::View};

/// From the end of a list: how many files that turn out to be no pictures are passed.
pub(super) const EXAMINED_MAX: usize = 64;
/// How many pictures are examined for a cover. Each takes a disk read.
const COVERS_MAX: usize = 8;
/// Files and subfolders that are read where the index cannot answer.
const READ_MAX: usize = 5_000;
const SCAN_ITEMS: usize = 16;

impl Handle {
    /// The newest picture of a folder.
    pub async fn newest(&self, folder: String) -> Result<Option<GalleryFile>> {
        self.view(move |view| newest(view, &Folder::open(view, folder.as_bytes())?)).await
    }

    /// As [`Handle::newest`], for a client that reads the picture next. That counts as a read, and so does
    /// finding none.
    pub async fn latest(&self, folder: String) -> Result<Option<GalleryFile>> {
        match self.newest(folder).await {
            Ok(Some(file)) => Ok(Some(file)),
            result => self.count_read(result),
        }
    }
}

pub fn newest(view: View<'_>, folder: &Folder<'_>) -> Result<Option<GalleryFile>> {
    if index::covers(view, folder)? {
        let search = PictureSearch { view, is_wanted: &|_, _| true, examined_max: EXAMINED_MAX };
        let result = search.in_folder(folder.name)?;
        if !result.gave_up {
            return unless_truncated(view, folder, result.file(), |last| {
                newest_except(&search, folder, last)
            });
        }
    }
    let is_picture = |file: &GalleryFile| file.kind == FileType::Picture;
    unless_truncated(view, folder, by_reading(view, folder, &is_picture)?, |last| {
        by_reading(view, folder, &|file| is_picture(file) && file.key != last.key)
    })
}

/// `last`, or the picture before it if only `last` lacks its end marker. It looks no further back, so a camera that
/// never writes the marker still shows its newest picture.
pub(super) fn unless_truncated(
    view: View<'_>,
    folder: &Folder<'_>,
    last: Option<GalleryFile>,
    find_previous: impl FnOnce(&GalleryFile) -> Result<Option<GalleryFile>>,
) -> Result<Option<GalleryFile>> {
    let Some(last) = last else { return Ok(None) };
    let head = |file: &GalleryFile| state::head(view.state, file.key.as_bytes());
    let is_truncated = |head: &Head| truncation::is_marked(head.metadata.as_ref());
    let Some(Head { meta, .. }) = head(&last)?.filter(is_truncated) else { return Ok(Some(last)) };
    let Some(earlier) = find_previous(&last)? else { return Ok(Some(last)) };
    // Of a camera that keeps overwriting one key, the picture before is gone.
    let is_overwritten = meta.created < meta.modified && earlier.revision < meta.created;
    // Folders such as `thumbs/` do not count beside a camera's own pictures.
    let is_own = |file: &GalleryFile| camera_of(file.key.as_bytes()) == folder.name;
    let is_predecessor = !is_overwritten && (is_own(&earlier) || !is_own(&last));
    let is_complete = head(&earlier)?.is_some_and(|head| !is_truncated(&head));
    Ok(Some(if is_predecessor && is_complete { earlier } else { last }))
}

/// What the search would find without `last`.
fn newest_except(
    search: &PictureSearch<'_>,
    folder: &Folder<'_>,
    last: &GalleryFile,
) -> Result<Option<GalleryFile>> {
    let is_wanted = |key: &[u8], head: &Head| key != last.key.as_bytes() && (search.is_wanted)(key, head);
    let result = PictureSearch { is_wanted: &is_wanted, ..*search }.in_folder(folder.name)?;
    Ok(if result.gave_up { None } else { result.file() })
}

/// The newest picture in the index that can have a thumbnail, if it is among the last few.
pub(super) fn cover(view: View<'_>, folder: &Folder<'_>) -> Result<Option<GalleryFile>> {
    if !index::covers(view, folder)? {
        return Ok(None);
    }
    let search = PictureSearch {
        view,
        is_wanted: &|key, head| has_thumbnail(view, key, head),
        examined_max: COVERS_MAX,
    };
    let result = search.in_folder(folder.name)?;
    let file = if result.gave_up { None } else { result.file() };
    unless_truncated(view, folder, file, |last| newest_except(&search, folder, last))
}

/// A blob that is not on this disk yet will be fetched.
pub(super) fn has_thumbnail(view: View<'_>, key: &[u8], head: &Head) -> bool {
    head.meta.size <= thumbnails::FILE_MAX_BYTES as u64
        && view
            .first_bytes(key, &head.value, SIGNATURE_BYTES)
            .is_none_or(|bytes| thumbnails::is_picture(&bytes))
}

/// The newest wanted file among the last ones by name, in the folder and in its folders for each day.
pub(super) fn by_reading(
    view: View<'_>,
    folder: &Folder<'_>,
    is_wanted: &dyn Fn(&GalleryFile) -> bool,
) -> Result<Option<GalleryFile>> {
    let order = |file: &GalleryFile| (file.time.map(|time| time.local_ms(0)), file.revision);
    let mut newest = None::<GalleryFile>;
    let mut entries = view.list_dir(folder.name, b"")?.reversed();
    for _ in 0..READ_MAX {
        let Some(entry) = entries.next().transpose()? else { break };
        let camera = camera_of(&entry.key);
        if camera.len() > folder.name.len() {
            // Skips this subfolder.
            entries = view.list_dir(folder.name, b"")?.before(camera).reversed().scanning(SCAN_ITEMS);
            continue;
        }
        let file =
            GalleryFile::of(view, &entry.key, &entry.head)?.filter(|file| file.size > 0 && is_wanted(file));
        newest = newest.into_iter().chain(file).max_by_key(order);
    }
    Ok(newest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Fixture;

    /// The newest picture in `cams/` for one who may read what begins with `readable`. The keys are written
    /// at these times.
    fn latest(keys: impl IntoIterator<Item = (String, u64)>, readable: &str) -> Option<String> {
        let store = Fixture::written(keys).with_access_key(state::AccessRole::Read, readable);
        newest(store.view(), &Folder::open(store.view(), b"cams/").unwrap()).unwrap().map(|file| file.key)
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
            ("cams/2026-12-21T00-23-00.000Z.jpg", 1_800_000_003_000),
            ("cams/IMG_20261220_150200.jpg", 1_800_000_009_000),
            ("cams/beach.jpg", 9_000),
        ]);
        assert_eq!(latest(keys, "cams/").as_deref(), Some("cams/2026-12-21T00-23-00.000Z.jpg"));
    }

    #[test]
    fn in_a_large_folder_only_the_last_names_count() {
        let pictures = (0..6_000_u64).map(|number| (format!("cams/{:07}.jpg", number * 37), 9_000 - number));
        let around = named(&[("cam", 99), ("cams0.jpg", 99), ("cams/z/1.jpg", 99), ("cams/zz.txt", 99)]);
        assert_eq!(latest(pictures.chain(around), "cams/").as_deref(), Some("cams/0037074.jpg"));
    }

    #[test]
    fn with_a_folder_for_each_day_it_is_the_last_of_the_last_day() {
        let pictures =
            (1..=28).flat_map(|day| (0..9).map(move |hour| format!("cams/2026/12/{day:02}/{hour}.jpg")));
        let store = Fixture::named(pictures.chain(["cams/thumbs/1.jpg".to_owned()]));
        let newest = newest(store.view(), &Folder::open(store.view(), b"cams/").unwrap()).unwrap().unwrap();
        assert_eq!(newest.key, "cams/2026/12/28/8.jpg");
    }
}

//! Finds the newest picture of a folder, for `latest` and for the web page.
//!
//! The picture comes from the index. Where the index cannot answer, the last files by name are read. If the
//! newest picture is a JPEG without its end marker, the one before it is chosen, provided that one is
//! complete.

use node::data::media::SIGNATURE_BYTES;
use replica::state::{self, Head, camera_of};

use super::{
    FileType, Folder, GalleryFile,
    index::{self, PictureSearch, Rank},
};
use crate::{error::Result, handle::Handle, truncation, view::View};

/// How many entries at the end of an index list are examined, since some may turn out not to be pictures.
pub(super) const EXAMINED_MAX: usize = 64;
/// How many pictures are examined for a cover. Each takes a disk read.
const COVERS_MAX: usize = 8;
/// The maximum number of files and subfolders that are read where the index cannot answer.
const READ_MAX: usize = 5_000;
/// How many keys are read at a time once a subfolder has been skipped.
const SCAN_ITEMS: usize = 16;

impl Handle {
    /// The newest picture of a folder.
    pub async fn newest(&self, folder: String) -> Result<Option<GalleryFile>> {
        self.view(move |view| newest(view, &Folder::open(view, folder.as_bytes())?)).await
    }

    /// Like [`Handle::newest`], for a client that fetches the picture next. That fetch counts as a read, so
    /// this call counts one only if it finds no picture.
    pub async fn latest(&self, folder: String) -> Result<Option<GalleryFile>> {
        match self.newest(folder).await {
            Ok(Some(file)) => Ok(Some(file)),
            result => self.count_read(result),
        }
    }
}

/// Returns the newest picture in the readable part of a folder, or `None` if it finds none.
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

/// Returns `last`, or the picture before it if only `last` lacks its end marker. This looks no further back,
/// so a camera that never writes the marker still shows its newest picture.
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

    // If a camera keeps overwriting one key, its previous picture is gone, and `earlier` is unrelated.
    let is_overwritten = meta.created < meta.modified && earlier.revision < meta.created;
    // Folders such as `thumbs/` do not count beside a camera's own pictures.
    let rank = |file: &GalleryFile| Rank::of(folder.name, file.key.as_bytes());
    let is_predecessor = !is_overwritten && rank(&earlier) >= rank(&last);
    let is_complete = head(&earlier)?.is_some_and(|head| !is_truncated(&head));
    Ok(Some(if is_predecessor && is_complete { earlier } else { last }))
}

/// Repeats a search without the picture `last`. Returns `None` if it finds no other, or gives up.
fn newest_except(
    search: &PictureSearch<'_>,
    folder: &Folder<'_>,
    last: &GalleryFile,
) -> Result<Option<GalleryFile>> {
    let is_wanted = |key: &[u8], head: &Head| key != last.key.as_bytes() && (search.is_wanted)(key, head);
    let result = PictureSearch { is_wanted: &is_wanted, ..*search }.in_folder(folder.name)?;
    Ok(if result.gave_up { None } else { result.file() })
}

/// Returns the newest picture in the index that can have a thumbnail, if it is among the last `COVERS_MAX`.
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

/// Returns whether a file's size and format allow a thumbnail. A blob that is not on this disk yet is assumed
/// to be a picture, because it will be fetched.
pub(super) fn has_thumbnail(view: View<'_>, key: &[u8], head: &Head) -> bool {
    head.meta.size <= thumbnails::FILE_MAX_BYTES as u64
        && view
            .first_bytes(key, &head.value, SIGNATURE_BYTES)
            .is_none_or(|bytes| thumbnails::is_picture(&bytes))
}

/// Finds the newest wanted file without the index, among the last `READ_MAX` names in the folder and its date
/// folders.
pub(super) fn by_reading(
    view: View<'_>,
    folder: &Folder<'_>,
    is_wanted: &dyn Fn(&GalleryFile) -> bool,
) -> Result<Option<GalleryFile>> {
    let order = |file: &GalleryFile| (file.time.map(|time| time.as_utc_ms()), file.revision);
    let mut newest = None::<GalleryFile>;
    let mut entries = view.list_dir(folder.name, b"")?.reversed();

    for _ in 0..READ_MAX {
        let Some(entry) = entries.next().transpose()? else { break };
        let camera = camera_of(&entry.key);
        if camera.len() > folder.name.len() {
            // This subfolder is not a date folder, so skip all of its keys.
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

    /// Writes the keys at the given times, and returns the newest picture in `cams/` for an access key with
    /// the prefix `readable`.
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

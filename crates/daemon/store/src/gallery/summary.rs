//! Computes how much a camera has stored, and when it last wrote. The cost is bounded, however many files it
//! has.

use replica::{WallTime, state};

use super::{FileType, Folder, GalleryFile, index, newest};
use crate::{error::Result, keys::successor, view::View};

/// The number of keys after which a scan stops, where the index cannot answer.
const KEYS_MAX: usize = 5_000;
const SCAN_ITEMS: usize = 250;
const SCAN_BYTES: usize = 256 << 10;
/// How many albums of a folder are searched for its oldest file, in the order of their names.
const ALBUMS_MAX: usize = 256;
const DAY_MS: u64 = 86_400_000;

/// The totals of the pictures and videos in a folder and in all folders below it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FolderSummary {
    /// The picture that `latest` returns.
    pub newest: Option<GalleryFile>,
    pub files: u64,
    pub bytes: u64,
    /// The number of pictures in the last 24 hours.
    pub pictures_per_day: u64,
    pub last_write: Option<WallTime>,
    /// False if the folder was too large to count. The counts and the last write are then lower bounds.
    pub is_complete: bool,
}

/// Summarizes the readable part of a folder, from the index if possible.
pub fn summary(view: View<'_>, folder: &[u8], now: WallTime) -> Result<FolderSummary> {
    let folder = Folder::open(view, folder)?;
    let mut summary = FolderSummary { newest: newest(view, &folder)?, ..FolderSummary::default() };
    if !index::covers(view, &folder)? {
        return summarize_by_scan(view, &folder, now, summary);
    }

    let (cameras, is_complete) = index::cameras_in(view, folder.name)?;
    for (camera, totals) in &cameras {
        summary.add(totals.files, totals.bytes, totals.last_write);
        if totals.last_write.ms.saturating_add(DAY_MS) >= now.ms {
            summary.pictures_per_day += state::pictures_in_last_day(view.state, camera, now.ms)?;
        }
    }
    Ok(FolderSummary { is_complete, ..summary })
}

/// Returns when the oldest picture or video below `folder` was stored. Only the first file of each album's timelines
/// is considered. The principal must be allowed to read the whole folder.
pub fn oldest_write(view: View<'_>, folder: &[u8]) -> Result<Option<WallTime>> {
    let all_times = [&(i64::MIN, Vec::new()), &(i64::MAX, Vec::new())];
    let mut writes = Vec::new();
    for album in state::albums(view.state, folder, b"", ALBUMS_MAX)? {
        for is_utc in [false, true] {
            for first in state::timeline(view.state, (&album, is_utc), all_times, false, 1)? {
                let head = state::head(view.state, &[&album[..], &first.sort_key.1].concat())?;
                writes.extend(head.and_then(|head| head.metadata).map(|metadata| metadata.written));
            }
        }
    }
    Ok(writes.into_iter().filter(|written| written.ms > 0).min())
}

/// Fills in the totals of `summary` without the index, by reading the folder's first keys.
fn summarize_by_scan(
    view: View<'_>,
    folder: &Folder<'_>,
    now: WallTime,
    mut summary: FolderSummary,
) -> Result<FolderSummary> {
    let written =
        |head: &state::Head| head.metadata.as_ref().map(|metadata| metadata.written).unwrap_or_default();

    // The scan may reach only old keys, so take the newest picture into account for the last write.
    if let Some(newest) = &summary.newest
        && let Some(head) = state::head(view.state, newest.key.as_bytes())?
    {
        summary.add(0, 0, written(&head));
    }

    let mut from = Vec::new();
    let mut keys_read = 0;
    while keys_read <= KEYS_MAX {
        let page = view.list(folder.readable, &from, SCAN_ITEMS, SCAN_BYTES)?;
        let Some((last, _)) = page.last() else { return Ok(FolderSummary { is_complete: true, ..summary }) };
        from = successor(last);
        keys_read += page.len();

        for (key, head) in &page {
            let kind = GalleryFile::of(view, key, head)?.map_or(FileType::Other, |file| file.kind);
            if kind != FileType::Other && head.meta.size > 0 {
                summary.add(1, head.meta.size, written(head));
                let is_recent = written(head).ms.saturating_add(DAY_MS) > now.ms;
                summary.pictures_per_day += u64::from(kind == FileType::Picture && is_recent);
            }
        }
    }
    Ok(summary)
}

impl FolderSummary {
    fn add(&mut self, files: u64, bytes: u64, written: WallTime) {
        self.files += files;
        self.bytes = self.bytes.saturating_add(bytes);
        // Values from before feature level 1 have no time.
        self.last_write = self.last_write.max(Some(written).filter(|written| written.ms > 0));
    }
}

//! Finds a camera's newest picture in the index (`replica::state::pictures`), with a bounded number of reads.
//!
//! The index lists pictures by the time that they carry, or by arrival if that time is missing or implausible.
//! The newest picture is at the end of one of these lists, unless the camera's clock was set back. That looks like
//! a late upload at first, and is recognized when later pictures keep pace with the boards' clocks.

use std::cmp::Reverse;

use replica::state::{self, CameraTotals, CaptureTime, IndexEntry, Picture, PictureList, camera_of};

use super::{DisplayTime, FileType, Folder, GalleryFile};
use crate::{error::Result, view::View};

/// Folders below one folder whose totals are read.
const FOLDERS_MAX: usize = 4_096;
/// Of these, how many are searched: the ones that were written last.
const SEARCHED_MAX: usize = 16;
/// How many of the last arrivals are examined for a clock that was set back.
const ARRIVALS_MAX: usize = 16;
/// Two pictures show the pace of their camera's clock if they arrived at least so far apart.
const PACE_MIN_MS: u64 = 60_000;
/// They keep pace if the interval between their times differs from that by a tenth at most, and by at most this.
/// Two late uploads can do so by chance. They then count until the camera's next picture.
const JITTER_MAX_MS: u64 = 30_000;

type TotalsByCamera = Vec<(Vec<u8>, CameraTotals)>;

/// Whether the index may answer for this folder. It knows nothing of parts of a camera, such as one day, or what
/// an access key with a longer prefix may see.
pub(super) fn covers(view: View<'_>, folder: &Folder<'_>) -> Result<bool> {
    let is_camera = folder.readable == folder.name && camera_of(folder.name) == folder.name;
    Ok(is_camera && state::has_picture_index(view.state)?)
}

/// The cameras in and below a folder that the index covers, the one written last first, and whether these are all.
pub(super) fn cameras_in(view: View<'_>, folder: &[u8]) -> Result<(TotalsByCamera, bool)> {
    let mut cameras = state::camera_totals(view.state, folder, FOLDERS_MAX + 1)?;
    let is_complete = cameras.len() <= FOLDERS_MAX;
    cameras.sort_by_key(|(_, totals)| Reverse(totals.last_write.ms));
    Ok((cameras, is_complete))
}

/// One search for the newest picture that is wanted.
pub(super) struct PictureSearch<'a> {
    pub view: View<'a>,
    pub is_wanted: &'a dyn Fn(&[u8], &state::Head) -> bool,
    /// How many pictures it looks at on each list.
    pub examined_max: usize,
}

#[derive(Default)]
pub(super) struct NewestPicture {
    pub newest: Option<(Picture, GalleryFile)>,
    /// It is the newest one of its camera because the clock was set back.
    pub is_set_back: bool,
    /// A list has more unwanted pictures at its end than the search may pass.
    pub gave_up: bool,
}

impl NewestPicture {
    /// A time in its name that did not count is not shown either.
    pub fn file(self) -> Option<GalleryFile> {
        let (picture, mut file) = self.newest?;
        if picture.taken == CaptureTime::Unknown && file.is_dated {
            file.time = i64::try_from(picture.written.ms).ok().and_then(DisplayTime::of_unix_ms);
            file.is_dated = false;
        }
        Some(file)
    }

    /// Keeps the later one of two pictures, by `time`.
    fn keep_later(&mut self, other: Option<(Picture, GalleryFile)>, time: fn(&Picture) -> u64) {
        let both = self.newest.take().into_iter().chain(other);
        self.newest = both.max_by_key(|(picture, _)| (time(picture), picture.revision, picture.ordinal));
    }
}

impl PictureSearch<'_> {
    /// The folder's own pictures count, with those in its day folders. Only if it has none, the folders below count:
    /// many cameras create one with their serial number.
    pub fn in_folder(&self, folder: &[u8]) -> Result<NewestPicture> {
        let mut result = self.in_camera(folder)?;
        if result.newest.is_none() && !result.gave_up {
            for (camera, _) in cameras_in(self.view, folder)?.0.iter().take(SEARCHED_MAX) {
                // Arrivals are comparable only within one camera.
                let taken_by_ms = |picture: &Picture| {
                    picture.written.ms.saturating_sub(picture.arrival_ms - picture.taken_by_ms())
                };
                result.keep_later(self.in_camera(camera)?.newest, taken_by_ms);
            }
        }
        Ok(result)
    }

    pub fn in_camera(&self, camera: &[u8]) -> Result<NewestPicture> {
        let mut result = NewestPicture::default();
        for list in [PictureList::Undated, PictureList::Local, PictureList::Utc] {
            let last = self.last_wanted(camera, list)?;
            result.gave_up |= last.gave_up;
            result.keep_later(last.newest, Picture::taken_by_ms);
        }
        let keeps_pace =
            |earlier: &IndexEntry, later: &IndexEntry| Ok(keeps_pace(&earlier.picture, &later.picture));
        if let Some((newest, _)) = &result.newest
            && let Some((later, file)) =
                self.last_at_pace(camera, PictureList::Arrivals, newest.arrival_ms, &keeps_pace)?
        {
            result.newest = Some((Picture { taken: CaptureTime::Unknown, ..later }, file));
            result.is_set_back = true;
        }
        Ok(result)
    }

    fn last_wanted(&self, camera: &[u8], list: PictureList) -> Result<NewestPicture> {
        let mut before = None;
        for _ in 0..self.examined_max {
            let Some(entry) = self.last_before(camera, list, before.as_deref())? else {
                return Ok(NewestPicture::default());
            };
            if let Some(file) = self.wanted_file(&entry)? {
                return Ok(NewestPicture { newest: Some((entry.picture, file)), ..NewestPicture::default() });
            }
            before = Some(entry.position);
        }
        Ok(NewestPicture { gave_up: true, ..NewestPicture::default() })
    }

    /// The last picture that keeps pace with an earlier one, if both arrived after `since_ms`. `list` is one by arrival.
    pub fn last_at_pace(
        &self,
        camera: &[u8],
        list: PictureList,
        since_ms: u64,
        keeps_pace: &dyn Fn(&IndexEntry, &IndexEntry) -> Result<bool>,
    ) -> Result<Option<(Picture, GalleryFile)>> {
        let mut before = None;
        for _ in 0..ARRIVALS_MAX {
            let Some(entry) = self.last_before(camera, list, before.as_deref())? else {
                break;
            };
            let until_ms = entry.picture.arrival_ms.saturating_sub(PACE_MIN_MS);
            if until_ms <= since_ms {
                break;
            }
            let earlier = self.last_before(camera, list, Some(&(until_ms + 1).to_be_bytes()))?;
            let Some(earlier) = earlier.filter(|earlier| earlier.picture.arrival_ms > since_ms) else {
                break;
            };
            if keeps_pace(&earlier, &entry)?
                && let Some(file) = self.wanted_file(&entry)?
            {
                return Ok(Some((entry.picture, file)));
            }
            before = Some(entry.position);
        }
        Ok(None)
    }

    fn last_before(
        &self,
        camera: &[u8],
        list: PictureList,
        before: Option<&[u8]>,
    ) -> Result<Option<IndexEntry>> {
        Ok(state::pictures(self.view.state, camera, list, before, 1)?.pop())
    }

    /// `None` also if it has just been deleted, or turns out to be no picture.
    fn wanted_file(&self, entry: &IndexEntry) -> Result<Option<GalleryFile>> {
        let Some(head) = state::head(self.view.state, &entry.key)? else { return Ok(None) };
        let file = GalleryFile::of(self.view, &entry.key, &head)?;
        Ok(file.filter(|file| file.kind == FileType::Picture && (self.is_wanted)(&entry.key, &head)))
    }
}

fn keeps_pace(earlier: &Picture, later: &Picture) -> bool {
    let ((CaptureTime::Local(from_ms), CaptureTime::Local(to_ms))
    | (CaptureTime::Utc(from_ms), CaptureTime::Utc(to_ms))) = (earlier.taken, later.taken)
    else {
        return false;
    };
    is_same_pace(to_ms.saturating_sub(from_ms), earlier, later)
}

/// Whether a camera's clock, which advanced by so much between two pictures, ran as fast as the boards' clocks.
pub(super) fn is_same_pace(advance_ms: u64, earlier: &Picture, later: &Picture) -> bool {
    let elapsed_ms = later.arrival_ms - earlier.arrival_ms;
    advance_ms.abs_diff(elapsed_ms) <= JITTER_MAX_MS.min(elapsed_ms / 10)
}

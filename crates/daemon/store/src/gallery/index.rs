//! Finds a camera's newest picture in the index (`replica::state::pictures`), with a bounded number of reads.
//!
//! The index lists pictures by the time that they carry, or by arrival if that time is missing or
//! implausible. The newest picture is at the end of one of these lists, unless the camera's clock was set
//! back. That looks like a late upload at first, and is recognized when later pictures keep pace with the
//! boards' clocks.
//!
//! Here a *camera* is any folder together with its date folders; see `camera_of`.

use std::cmp::Reverse;

use replica::state::{self, CameraTotals, CaptureTime, IndexEntry, Picture, PictureList, camera_of};
use rules::media::is_in_thumbnail_folder;

use super::{DisplayTime, FileType, Folder, GalleryFile, parent};
use crate::{error::Result, view::View};

/// The maximum number of cameras in a folder for which the totals count as complete.
const FOLDERS_MAX: usize = 4_096;
/// How many of a folder's cameras are searched. The most recently written ones are chosen.
const SEARCHED_MAX: usize = 16;
/// How many of the last arrivals are examined for a clock that was set back.
const ARRIVALS_MAX: usize = 16;
/// How far apart two pictures must arrive to show the pace of their camera's clock.
const PACE_MIN_MS: u64 = 60_000;
/// Two pictures keep pace if the interval between their times differs from the interval between their
/// arrivals by at most a tenth, and by at most this limit. Two late uploads can do so by chance; they then
/// count until the camera's next picture.
const JITTER_MAX_MS: u64 = 30_000;

type TotalsByCamera = Vec<(Vec<u8>, CameraTotals)>;

/// Returns whether the index can answer for this folder. The index must be complete, and knows only whole
/// cameras: neither a single day, nor the part that an access key with a longer prefix may see.
pub(super) fn covers(view: View<'_>, folder: &Folder<'_>) -> Result<bool> {
    let is_camera = folder.readable == folder.name && camera_of(folder.name) == folder.name;
    Ok(is_camera && state::has_picture_index(view.state)?)
}

/// Returns the cameras in and below a folder that the index covers, the most recently written first, and
/// whether the list is complete.
pub(super) fn cameras_in(view: View<'_>, folder: &[u8]) -> Result<(TotalsByCamera, bool)> {
    let mut cameras = state::camera_totals(view.state, folder, FOLDERS_MAX + 1)?;
    let is_complete = cameras.len() <= FOLDERS_MAX;
    cameras.sort_by_key(|(_, totals)| Reverse(totals.last_write.ms));
    Ok((cameras, is_complete))
}

/// How much a picture counts for the newest one of a folder, the least first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// It is below a subfolder such as `thumbs/`.
    Thumbnail,
    /// It is in another subfolder, and in no date folder.
    Other,
    /// It is in the folder itself, or in a date folder at any depth.
    Own,
}

impl Rank {
    /// Ranks a key below `folder`.
    pub fn of(folder: &[u8], key: &[u8]) -> Rank {
        if is_in_thumbnail_folder(&key[folder.len()..]) {
            Rank::Thumbnail
        } else if parent(key) == folder || camera_of(key) != parent(key) {
            Rank::Own
        } else {
            Rank::Other
        }
    }
}

/// A search for the newest picture that `is_wanted` accepts.
pub(super) struct PictureSearch<'a> {
    pub view: View<'a>,
    pub is_wanted: &'a dyn Fn(&[u8], &state::Head) -> bool,
    /// How many pictures the search examines on each list before it gives up.
    pub examined_max: usize,
}

/// The result of a `PictureSearch`.
#[derive(Default)]
pub(super) struct NewestPicture {
    pub newest: Option<(Picture, GalleryFile)>,
    /// Whether the picture is its camera's newest because the clock was set back.
    pub is_set_back: bool,
    /// Whether the last `examined_max` pictures of some list were all unwanted, so that `newest` may be
    /// wrong.
    pub gave_up: bool,
}

impl NewestPicture {
    /// Returns the picture's file. If the search has ignored the time in its name, the file shows the time of
    /// its write instead.
    pub fn file(self) -> Option<GalleryFile> {
        let (picture, mut file) = self.newest?;
        if picture.taken == CaptureTime::Unknown && file.is_dated {
            file.time = i64::try_from(picture.written.ms).ok().and_then(DisplayTime::of_unix_ms);
            file.is_dated = false;
        }
        Some(file)
    }

    /// Replaces the newest picture with `other` if that is later by `time`. The order of the writes breaks a
    /// tie.
    fn keep_later(&mut self, other: Option<(Picture, GalleryFile)>, time: fn(&Picture) -> u64) {
        let both = self.newest.take().into_iter().chain(other);
        self.newest = both.max_by_key(|(picture, _)| (time(picture), picture.revision, picture.ordinal));
    }
}

impl PictureSearch<'_> {
    /// Finds the newest of a folder's own pictures, and of those in subfolders that contain date folders:
    /// many cameras create such a subfolder with their serial number. If the folder has no pictures of its
    /// own, all subfolders count. Thumbnails count only if there is nothing else.
    pub fn in_folder(&self, folder: &[u8]) -> Result<NewestPicture> {
        let mut result = self.in_camera(folder)?;
        if result.gave_up {
            return Ok(result);
        }

        let has_own = result.newest.is_some();
        let cameras = cameras_in(self.view, folder)?.0.into_iter().map(|(camera, _)| camera);
        let (thumbnails, others): (Vec<_>, Vec<_>) = cameras
            .filter(|camera| camera != folder)
            .partition(|camera| Rank::of(folder, camera) == Rank::Thumbnail);

        // Arrival times are comparable only within one camera, so convert to the boards' clocks.
        let taken_by_ms =
            |picture: &Picture| picture.written.ms.saturating_sub(picture.arrival_ms - picture.taken_by_ms());
        for camera in others.iter().take(SEARCHED_MAX) {
            if !has_own || self.has_date_folders(camera)? {
                result.keep_later(self.in_camera(camera)?.newest, taken_by_ms);
            }
        }
        if result.newest.is_none() {
            for camera in thumbnails.iter().take(SEARCHED_MAX) {
                result.keep_later(self.in_camera(camera)?.newest, taken_by_ms);
            }
        }
        Ok(result)
    }

    /// Returns whether any of a camera's lists ends with a picture in a date folder.
    fn has_date_folders(&self, camera: &[u8]) -> Result<bool> {
        for list in [PictureList::Local, PictureList::Undated, PictureList::Utc] {
            if self.last_before(camera, list, None)?.is_some_and(|entry| parent(&entry.key) != camera) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finds the newest picture of one camera.
    pub fn in_camera(&self, camera: &[u8]) -> Result<NewestPicture> {
        let mut result = NewestPicture::default();
        for list in [PictureList::Undated, PictureList::Local, PictureList::Utc] {
            let last = self.last_wanted(camera, list)?;
            result.gave_up |= last.gave_up;
            result.keep_later(last.newest, Picture::taken_by_ms);
        }

        // If later arrivals have older times that keep pace, the camera's clock was set back.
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

    /// Finds the last wanted picture on one of a camera's lists.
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

    /// Returns the last wanted picture that keeps pace with an earlier one, if both arrived after `since_ms`.
    /// `list` must be sorted by arrival.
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

            // Compare with the last picture that arrived at least `PACE_MIN_MS` earlier.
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

    /// Returns a list's last entry before the position `before`, or its very last entry for `None`.
    fn last_before(
        &self,
        camera: &[u8],
        list: PictureList,
        before: Option<&[u8]>,
    ) -> Result<Option<IndexEntry>> {
        Ok(state::pictures(self.view.state, camera, list, before, 1)?.pop())
    }

    /// Returns the file of an entry, or `None` if it is unwanted, has just been deleted, or is not a picture
    /// after all.
    fn wanted_file(&self, entry: &IndexEntry) -> Result<Option<GalleryFile>> {
        let Some(head) = state::head(self.view.state, &entry.key)? else { return Ok(None) };
        let file = GalleryFile::of(self.view, &entry.key, &head)?;
        Ok(file.filter(|file| file.kind == FileType::Picture && (self.is_wanted)(&entry.key, &head)))
    }
}

/// Returns whether two pictures' own times are about as far apart as their arrivals. The times must both be
/// local, or both be in UTC.
fn keeps_pace(earlier: &Picture, later: &Picture) -> bool {
    let ((CaptureTime::Local(from_ms), CaptureTime::Local(to_ms))
    | (CaptureTime::Utc(from_ms), CaptureTime::Utc(to_ms))) = (earlier.taken, later.taken)
    else {
        return false;
    };
    is_same_pace(to_ms.saturating_sub(from_ms), earlier, later)
}

/// Returns whether a camera's clock, which advanced by `advance_ms` between two pictures, ran as fast as the
/// boards' clocks.
pub(super) fn is_same_pace(advance_ms: u64, earlier: &Picture, later: &Picture) -> bool {
    let elapsed_ms = later.arrival_ms - earlier.arrival_ms;
    advance_ms.abs_diff(elapsed_ms) <= JITTER_MAX_MS.min(elapsed_ms / 10)
}

//! The pictures and videos of an album in the order of time, for a viewer in some time zone.
//!
//! The index has two lists for an album: the files with a local time, and those with a time in UTC. A
//! timeline merges them. A *position* is an encoded sort key (a time on the viewer's clock, and a name), so
//! it stays valid while files come and go.

use replica::state::{self, SortKey};
use serde::Serialize;

use super::{FileType, GalleryFile, ListingEntry, ListingPage, Zone, ZonedTime, newest};
use crate::{error::Result, keys::successor, view::View};

const DAY_MS: i64 = 86_400_000;
/// How many files are examined for a cover.
const COVERS_MAX: usize = 8;
/// An album with more files than this is shown as a list of days.
const GRID_FILES_MAX: usize = 500;
/// The same limit for a camera, whose pictures are looked for by their time.
const CAMERA_GRID_FILES_MAX: usize = 30;
/// A day with more files than this has no count, because counting reads them all.
const COUNTED_FILES_MAX: usize = 300;
/// A bound beyond every file's time, to which a time zone's offset can be added without overflow.
const FOREVER_MS: i64 = i64::MAX / 2;

/// One album, for a viewer in `zone`.
pub struct Timeline<'a> {
    view: View<'a>,
    album: &'a str,
    zone: Zone,
}

/// The files that represent one day on the viewer's clock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DaySummary {
    pub first: GalleryFile,
    /// The first picture after noon, when there is most to see. Falls back to the last picture before noon,
    /// and then to `last`.
    pub noon: GalleryFile,
    pub last: GalleryFile,
    /// The number of files; `None` for a camera, and above `COUNTED_FILES_MAX`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<usize>,
}

/// The `[from, end]` bounds of a scan: first for the list by local time, then for the list by UTC.
#[derive(Clone)]
struct ScanRange([[SortKey; 2]; 2]);

impl<'a> Timeline<'a> {
    /// Opens an album's timeline. Returns `None` if the index is incomplete, the folder is not an album, or
    /// the principal may read only a part of it.
    pub fn open(view: View<'a>, album: &'a str, zone: Zone) -> Result<Option<Timeline<'a>>> {
        let is_listed = view.readable(album.as_bytes())? == album.as_bytes()
            && state::has_albums(view.state)?
            && state::album_size(view.state, album.as_bytes())? > 0;
        Ok(is_listed.then_some(Timeline { view, album, zone }))
    }

    /// Returns the number of files in the album.
    pub fn size(&self) -> Result<u64> {
        Ok(state::album_size(self.view.state, self.album.as_bytes())?)
    }

    /// Returns whether the album is too large for one grid, and is shown as a list of days.
    pub fn has_days(&self) -> Result<bool> {
        let files_max = if self.is_camera() { CAMERA_GRID_FILES_MAX } else { GRID_FILES_MAX };
        Ok(self.size()? > files_max as u64)
    }

    /// Returns the files of an album without days, the newest first.
    pub fn grid(&self) -> Result<Vec<GalleryFile>> {
        let files = self.scan(&self.between(-FOREVER_MS, FOREVER_MS), true, GRID_FILES_MAX)?;
        Ok(files.into_iter().map(|(_, file)| file).collect())
    }

    pub(super) fn is_camera(&self) -> bool {
        self.album.starts_with("cams/")
    }

    /// Returns one page of files, the newest first. If given, `span` limits their times, and `before` is the
    /// position at which the previous page ended. `max_items` must not be 0.
    pub fn page(
        &self,
        span: Option<[&ZonedTime; 2]>,
        before: Option<&[u8]>,
        max_items: usize,
    ) -> Result<ListingPage> {
        let range = span.map_or_else(|| self.between(-FOREVER_MS, FOREVER_MS), ScanRange::of);
        let range = self.end_before(range, before.and_then(decode_position));
        let mut files = self.scan(&range, true, max_items + 1)?;

        let next = (files.len() > max_items).then(|| encode_position(&files[max_items - 1].0));
        files.truncate(max_items);
        Ok(ListingPage {
            entries: files.into_iter().map(|(_, file)| ListingEntry::File(file)).collect(),
            next,
        })
    }

    /// Returns the last file before a span of time, and the first file after it.
    pub fn around(&self, span: [&ZonedTime; 2]) -> Result<[Option<GalleryFile>; 2]> {
        let ScanRange(lists) = ScanRange::of(span);
        let earlier = ScanRange(lists.clone().map(|[from, _]| [(-FOREVER_MS, Vec::new()), from]));
        let later = ScanRange(lists.map(|[_, end]| [end, (FOREVER_MS, Vec::new())]));
        Ok([self.first(&earlier, true)?, self.first(&later, false)?])
    }

    /// Returns the files just before and after `file`, which need not be on the timeline itself.
    pub fn beside(&self, file: &GalleryFile) -> Result<[Option<GalleryFile>; 2]> {
        let name = file.key.as_bytes().get(self.album.len()..).unwrap_or_default();
        let in_index = (file.time.map_or(0, |time| time.as_utc_ms()), name.to_vec());
        let (ms, name) = self.to_local(in_index, file.time.is_some_and(|time| time.is_utc));

        let later = self.range((ms, successor(&name)), (FOREVER_MS, Vec::new()));
        let earlier = self.range((-FOREVER_MS, Vec::new()), (ms, name));
        Ok([self.first(&earlier, true)?, self.first(&later, false)?])
    }

    /// Returns one page of the days with files, the newest first, and the `before` argument for the next
    /// page, which is `None` after the last.
    pub fn days(
        &self,
        before: Option<&[u8]>,
        max_items: usize,
    ) -> Result<(Vec<DaySummary>, Option<Vec<u8>>)> {
        let mut days = Vec::new();
        let mut end_ms = before.and_then(decode_position).map_or(FOREVER_MS, |(ms, _)| ms);
        loop {
            // The last file before `end_ms` determines the next day, which skips days without files.
            let last = self.scan(&self.between(-FOREVER_MS, end_ms), true, 1)?.into_iter().next();
            let Some(((last_ms, _), last)) = last else { return Ok((days, None)) };
            if days.len() == max_items {
                return Ok((days, Some(encode_position(&(end_ms, Vec::new())))));
            }

            let midnight = last_ms.div_euclid(DAY_MS) * DAY_MS;
            let first = self.first(&self.between(midnight, end_ms), false)?.unwrap_or_else(|| last.clone());

            let noon_ms = (midnight + DAY_MS / 2).min(end_ms);
            let noon = match self.first_picture(&self.between(noon_ms, end_ms), false)? {
                None => self.first_picture(&self.between(midnight, noon_ms), true)?,
                after_noon => after_noon,
            };

            let count = self.count(&self.between(midnight, end_ms))?;
            days.push(DaySummary { first, noon: noon.unwrap_or_else(|| last.clone()), last, count });
            end_ms = midnight;
        }
    }

    /// Counts the files of a day, if that is cheap. A camera usually has too many, so none are read for it.
    fn count(&self, day: &ScanRange) -> Result<Option<usize>> {
        if self.is_camera() {
            return Ok(None);
        }
        let count = self.scan(day, false, COUNTED_FILES_MAX + 1)?.len();
        Ok((count <= COUNTED_FILES_MAX).then_some(count))
    }

    /// Returns the newest of the last few pictures that can have a thumbnail, or else the last file.
    pub(super) fn cover(&self) -> Result<Option<GalleryFile>> {
        let files = self.scan(&self.between(-FOREVER_MS, FOREVER_MS), true, COVERS_MAX)?;
        for (_, file) in files.iter().filter(|(_, file)| file.kind == FileType::Picture) {
            let key = file.key.as_bytes();
            if state::head(self.view.state, key)?
                .is_some_and(|head| newest::has_thumbnail(self.view, key, &head))
            {
                return Ok(Some(file.clone()));
            }
        }
        Ok(files.into_iter().next().map(|(_, file)| file))
    }

    /// Returns the first picture in the direction of the scan, if there is one among the first few files.
    fn first_picture(&self, range: &ScanRange, is_reversed: bool) -> Result<Option<GalleryFile>> {
        let mut files = self.scan(range, is_reversed, COVERS_MAX)?.into_iter().map(|(_, file)| file);
        Ok(files.find(|file| file.kind == FileType::Picture))
    }

    fn first(&self, range: &ScanRange, is_reversed: bool) -> Result<Option<GalleryFile>> {
        Ok(self.scan(range, is_reversed, 1)?.into_iter().next().map(|(_, file)| file))
    }

    /// Reads up to `max_items` files from each list, and merges them by the viewer's local time. Only the
    /// first `max_items` files of the result are sure to have no gaps.
    fn scan(
        &self,
        ScanRange(lists): &ScanRange,
        is_reversed: bool,
        max_items: usize,
    ) -> Result<Vec<(SortKey, GalleryFile)>> {
        let mut files = Vec::new();
        for (is_utc, [from, end]) in [false, true].into_iter().zip(lists) {
            let list = (self.album.as_bytes(), is_utc);
            for item in state::timeline(self.view.state, list, [from, end], is_reversed, max_items)? {
                let key = format!("{}{}", self.album, String::from_utf8_lossy(&item.sort_key.1));
                let file = GalleryFile::of_media(key, item.size, item.revision, &item.media);
                files.push((self.to_local(item.sort_key, is_utc), file));
            }
        }

        files.sort_by(|(a, _), (b, _)| if is_reversed { b.cmp(a) } else { a.cmp(b) });
        Ok(files)
    }

    /// Converts a sort key from one of the two lists to the viewer's local time.
    fn to_local(&self, sort_key: SortKey, is_utc: bool) -> SortKey {
        if is_utc { self.zone.to_local(sort_key) } else { sort_key }
    }

    fn between(&self, from_ms: i64, end_ms: i64) -> ScanRange {
        self.range((from_ms, Vec::new()), (end_ms, Vec::new()))
    }

    /// Converts bounds in the viewer's local time to bounds on both lists.
    fn range(&self, from: SortKey, end: SortKey) -> ScanRange {
        let in_utc = [&from, &end].map(|bound| self.zone.to_utc(bound));
        ScanRange([[from, end], in_utc])
    }

    /// Shortens a range so that it ends before `sort_key`, if one is given.
    fn end_before(&self, ScanRange(mut lists): ScanRange, sort_key: Option<SortKey>) -> ScanRange {
        if let Some(sort_key) = sort_key {
            for ([_, end], [_, limit]) in lists.iter_mut().zip(self.range(sort_key.clone(), sort_key).0) {
                *end = limit.min(end.clone());
            }
        }
        ScanRange(lists)
    }
}

impl ScanRange {
    /// Returns the range for a span of time, each end of which has its own offset from UTC.
    fn of(span: [&ZonedTime; 2]) -> ScanRange {
        let lists = [span.map(|at| at.local), span.map(|at| at.in_utc)];
        ScanRange(lists.map(|ends| ends.map(|at| (at.as_utc().unix_timestamp() * 1_000, Vec::new()))))
    }
}

fn encode_position((ms, name): &SortKey) -> Vec<u8> {
    [&ms.to_be_bytes()[..], name].concat()
}

fn decode_position(position: &[u8]) -> Option<SortKey> {
    let (ms, name) = position.split_first_chunk()?;
    Some((i64::from_be_bytes(*ms).clamp(-FOREVER_MS, FOREVER_MS), name.to_vec()))
}

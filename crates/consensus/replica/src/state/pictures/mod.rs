//! The picture index. It keeps each camera's totals and its pictures in the order of time, so that `latest`
//! can find the newest one (feature level 6). For the web page, it has the same files by album (`albums`,
//! level 8). A *camera* here is any folder with pictures or videos, as `camera_of` derives it from their
//! keys.
//!
//! Invariants:
//! - a picture or video that is written from level 6 on is in the index until it is replaced or deleted.
//!   Older ones are backfilled in steps, in the order of their keys. A file is in the index if it has a
//!   record under `INDEX_KEYS`;
//! - other values cause no write here, and small ones without headers or an extension cause no read;
//! - from level 8 on, commands carry the classification of their values ([`Media`]). `kind` and `names`
//!   decide for commands that do not, so their rules are frozen.

mod albums;
mod kind;
mod names;

use std::collections::HashMap;

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

pub use self::albums::{
    AlbumStep, FileTime, Media, SortKey, TimelineItem, album_build, album_size, albums, has_albums,
    is_indexed, media, timeline,
};
use self::kind::MediaKind;
pub use self::names::{CaptureTime, EXIF_TIME, camera_of};
use super::{
    ApplyBatch, HeadValue, MOVED_ORDINAL, Outcome, RecordHeader, decode, encode, end_of_prefix, features,
    heads,
    layout::{INDEX_BUILD, INDEX_CAMERAS, INDEX_HOURS, INDEX_KEYS, INDEX_LISTS},
    record::Head,
};
use crate::{Error, Malformed, Metadata, Value, WallTime, levels};

const HOUR_MS: u64 = 3_600_000;
/// How many bytes of records one step of the backfill reads.
const STEP_BYTES: usize = 4 << 20;
/// How many cameras' totals are read at a time.
const TOTALS_PAGE_ITEMS: usize = 1_000;

/// The records of the index that a batch has written or deleted since its last commit.
pub(super) type PendingIndexWrites = HashMap<Vec<u8>, Option<Vec<u8>>>;

/// When a picture was taken and written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Picture {
    pub taken: CaptureTime,
    pub written: WallTime,
    /// The time of the write on a logical clock per camera, which does not go back when the boards' clocks
    /// do.
    pub arrival_ms: u64,
    pub revision: Index,
    pub ordinal: u16,
}

/// One of a camera's lists of pictures. Times of different kinds cannot be compared exactly, so each kind has
/// its own list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PictureList {
    /// Pictures without a plausible time, by arrival.
    Undated = 0,
    /// Pictures with a local time or only a day, by that time.
    Local = 1,
    /// Pictures with a time in UTC, by that time.
    Utc = 2,
    /// The pictures of `Local` and `Utc` again, by arrival.
    Arrivals = 3,
}

/// The number and total size of a camera's pictures and videos.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CameraTotals {
    pub files: u64,
    pub bytes: u64,
    /// When the file that arrived last was written, even if it has been deleted since.
    pub last_write: WallTime,
    last_arrival_ms: u64,
}

/// A picture on a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexEntry {
    pub key: Vec<u8>,
    pub picture: Picture,
    /// The position from which [`pictures`] continues after this entry.
    pub position: Vec<u8>,
}

/// The record of how a file was indexed, from which a delete finds the file's other index records.
#[derive(Serialize, Deserialize)]
enum IndexedFile {
    Picture(Picture),
    Video,
    /// A file that is in an album, too. The picture is `None` for a video.
    InAlbum(Option<Picture>, Media),
}

impl IndexedFile {
    fn picture(&self) -> Option<Picture> {
        match self {
            IndexedFile::Picture(picture) => Some(*picture),
            IndexedFile::Video => None,
            IndexedFile::InAlbum(picture, _) => *picture,
        }
    }
}

/// The progress of a backfill: the key at which it continues, unless it is complete.
#[derive(Serialize, Deserialize)]
enum BuildProgress {
    From(Vec<u8>),
    Complete,
}

/// Whether the index has all pictures. Once it does, it always will.
pub fn has_picture_index(store: &dyn StateStore) -> Result<bool, Error> {
    Ok(matches!(build_progress(store, INDEX_BUILD)?, BuildProgress::Complete))
}

/// Returns the last pictures of a list in descending order. `before` is an exclusive bound: the position of
/// an entry, or a time in big-endian bytes.
pub fn pictures(
    store: &dyn StateStore,
    camera: &[u8],
    list: PictureList,
    before: Option<&[u8]>,
    max_items: usize,
) -> Result<Vec<IndexEntry>, Error> {
    let start = camera_key(INDEX_LISTS, camera, &[list as u8]);
    let position_offset = start.len();
    let end = before.map_or_else(|| end_of_prefix(&start), |before| Some([&start[..], before].concat()));

    let decode_entry = |(key, record): (Vec<u8>, Vec<u8>)| {
        let (picture, name): (Picture, Vec<u8>) = decode(&record, "picture in the index")?;
        Ok(IndexEntry { key: [camera, &name].concat(), picture, position: key[position_offset..].to_vec() })
    };
    store
        .scan_reverse(&Scan { start, end, max_items, max_bytes: usize::MAX })?
        .into_iter()
        .map(decode_entry)
        .collect()
}

/// Returns the totals of the cameras whose folders begin with `prefix`, in the order of their names.
pub fn camera_totals(
    store: &dyn StateStore,
    prefix: &[u8],
    max_items: usize,
) -> Result<Vec<(Vec<u8>, CameraTotals)>, Error> {
    let start = [INDEX_CAMERAS, prefix].concat();
    let end = end_of_prefix(&start);
    let page = store.scan(&Scan { start, end, max_items, max_bytes: usize::MAX })?;
    let totals = |(key, record): (Vec<u8>, Vec<u8>)| {
        Ok((key[INDEX_CAMERAS.len()..].to_vec(), decode(&record, "totals of a camera")?))
    };
    page.into_iter().map(totals).collect()
}

/// Returns the total size of the pictures and videos whose cameras' folders begin with `prefix`.
pub fn indexed_bytes(store: &dyn StateStore, prefix: &[u8]) -> Result<u64, Error> {
    let mut start = [INDEX_CAMERAS, prefix].concat();
    let end = end_of_prefix(&start);
    let mut bytes = 0_u64;
    loop {
        let scan = Scan { start, end: end.clone(), max_items: TOTALS_PAGE_ITEMS, max_bytes: usize::MAX };
        let page = store.scan(&scan)?;
        for (_, record) in &page {
            bytes = bytes.saturating_add(decode::<CameraTotals>(record, "totals of a camera")?.bytes);
        }
        let Some((last, _)) = page.get(TOTALS_PAGE_ITEMS - 1) else { return Ok(bytes) };
        start = [&last[..], &[0]].concat();
    }
}

/// Estimates how many of a camera's pictures were taken in the 24 hours before `now_ms`. Counts are kept per
/// hour, so the first hour counts in proportion.
pub fn pictures_in_last_day(store: &dyn StateStore, camera: &[u8], now_ms: u64) -> Result<u64, Error> {
    let since_ms = now_ms.saturating_sub(24 * HOUR_MS);
    let first = hour_key(camera, since_ms);
    let end = Some(hour_key(camera, now_ms.saturating_add(HOUR_MS)));

    let mut sum = 0_u64;
    for (key, record) in
        store.scan(&Scan { start: first.clone(), end, max_items: 25, max_bytes: usize::MAX })?
    {
        let count: u64 = decode(&record, "pictures of an hour")?;
        let before = if key == first { count.saturating_mul(since_ms % HOUR_MS) / HOUR_MS } else { 0 };
        sum = sum.saturating_add(count - before);
    }
    Ok(sum)
}

/// Returns how many of a camera's pictures were taken in each of the 24 full hours before `ms`. Hours without
/// any are left out.
pub fn pictures_per_hour(store: &dyn StateStore, camera: &[u8], ms: u64) -> Result<Vec<u64>, Error> {
    let start = hour_key(camera, ms.saturating_sub(24 * HOUR_MS));
    let end = Some(hour_key(camera, ms));
    let page = store.scan(&Scan { start, end, max_items: 24, max_bytes: usize::MAX })?;
    page.iter().map(|(_, record)| Ok(decode(record, "pictures of an hour")?)).collect()
}

impl Picture {
    /// Returns the latest time at which the picture can have been taken, on the clock of `arrival_ms`.
    pub fn taken_by_ms(&self) -> u64 {
        self.arrival_ms.saturating_sub(self.taken.min_delay_ms(self.written))
    }

    /// Returns the picture's database key on each list that it belongs to.
    fn list_keys(&self, camera: &[u8]) -> Vec<Vec<u8>> {
        let key = |list: PictureList, ms: u64| {
            let numbers = [ms, self.arrival_ms, self.revision].map(u64::to_be_bytes).concat();
            camera_key(
                INDEX_LISTS,
                camera,
                &[&[list as u8], &numbers[..], &self.ordinal.to_be_bytes()].concat(),
            )
        };

        let (list, ms) = match self.taken {
            CaptureTime::Unknown => return vec![key(PictureList::Undated, self.arrival_ms)],
            CaptureTime::Day(ms) | CaptureTime::Local(ms) => (PictureList::Local, ms),
            CaptureTime::Utc(ms) => (PictureList::Utc, ms),
        };
        vec![key(list, ms), key(PictureList::Arrivals, self.arrival_ms)]
    }

    fn hour_key(&self, camera: &[u8]) -> Vec<u8> {
        hour_key(camera, self.written.ms.saturating_sub(self.taken.min_delay_ms(self.written)))
    }
}

impl CameraTotals {
    /// Records a write on the camera's logical clock, and returns its `Picture::arrival_ms`.
    ///
    /// An inherited arrival is kept. An old file, from a backup or from before the index, is placed by its
    /// own time. Any other file comes after all so far, whatever the receiving board's clock says.
    fn arrive(&mut self, written: WallTime, file: &IndexCandidate<'_>) -> u64 {
        let arrival_ms = match file.arrival_ms {
            Some(inherited) => inherited,
            None if file.is_old => written.ms,
            None => self.last_arrival_ms.saturating_add(written.ms.saturating_sub(self.last_write.ms)),
        };

        if arrival_ms >= self.last_arrival_ms && written.ms > 0 {
            self.last_write = written;
            self.last_arrival_ms = arrival_ms;
        }
        arrival_ms
    }
}

/// A value that may be added to the index.
pub(super) struct IndexCandidate<'a> {
    pub key: &'a [u8],
    pub revision: Index,
    pub ordinal: u16,
    pub size: u64,
    /// The bytes of the value; `None` if apply does not have them at hand, as for a blob.
    pub bytes: Option<&'a [u8]>,
    pub metadata: Option<&'a Metadata>,
    /// See [`RecordHeader::is_plain`].
    pub is_plain: bool,
    /// Whether the value was first written before this entry: it is being restored or backfilled.
    pub is_old: bool,
    /// The arrival that the value keeps if it was in the index before, as in a move.
    pub arrival_ms: Option<u64>,
}

impl ApplyBatch<'_> {
    /// Adds a value that is written now, if it is a picture or a video.
    pub(super) fn index_picture(&mut self, file: &IndexCandidate<'_>) -> Result<(), Error> {
        if self.origin.media.as_ref().is_some_and(Vec::is_empty)
            || !kind::may_be_indexed(file.key, file.is_plain)
        {
            return Ok(());
        }

        let ordinal = if file.ordinal == MOVED_ORDINAL { 0 } else { file.ordinal };
        let media = match &self.origin.media {
            Some(decided) => decided.iter().find(|(at, _)| *at == ordinal).map(|(_, media)| *media),
            None => Media::by_frozen_rules(file),
        };
        let Some(media) = media else { return Ok(()) };

        let level = self.level()?;
        if level < levels::PICTURES {
            return Ok(());
        }
        self.add_to_index(file, media, level >= levels::ALBUMS)
    }

    /// Returns when a value arrived, or `None` if it is not in the index. No arrival is stored for a video,
    /// so `written` stands in.
    pub(super) fn picture_arrival_ms(
        &self,
        key: &[u8],
        written: Option<WallTime>,
    ) -> Result<Option<u64>, Error> {
        let indexed: Option<IndexedFile> = self.index_record(&[INDEX_KEYS, key].concat())?;
        let written_ms = written.unwrap_or_default().ms;
        Ok(indexed.map(|indexed| indexed.picture().map_or(written_ms, |picture| picture.arrival_ms)))
    }

    /// Removes a value that is being replaced or deleted from the index, if it is there.
    pub(super) fn unindex_picture(&mut self, key: &[u8], header: RecordHeader) -> Result<(), Error> {
        if !kind::may_be_indexed(key, header.is_plain) {
            return Ok(());
        }
        let own_key = [INDEX_KEYS, key].concat();
        let Some(indexed) = self.index_record::<IndexedFile>(&own_key)? else { return Ok(()) };
        self.write_index(own_key, None);

        let camera = camera_of(key);
        let totals_key = [INDEX_CAMERAS, camera].concat();
        let mut totals: CameraTotals = self.index_record(&totals_key)?.unwrap_or_default();
        totals.files = minus(totals.files, 1)?;
        totals.bytes = totals.bytes.saturating_sub(header.meta.size);
        self.write_index(totals_key, (totals.files > 0).then(|| encode(&totals)));

        if let IndexedFile::InAlbum(_, media) = &indexed {
            self.remove_from_album(key, media)?;
        }

        if let Some(picture) = indexed.picture() {
            self.writes.extend(picture.list_keys(camera).into_iter().map(Write::Delete));
            let hour_key = picture.hour_key(camera);
            let count = minus(self.index_record(&hour_key)?.unwrap_or(0), 1)?;
            self.write_index(hour_key, (count > 0).then(|| encode(&count)));
        }
        Ok(())
    }

    /// Applies `Operation::IndexPictures`, which has no effect below feature level 6.
    pub(super) fn index_older_pictures(&mut self, keys: u16) -> Result<Outcome, Error> {
        if features::level(self.store)? >= levels::PICTURES {
            self.build_index(keys)?;
        }
        Ok(Outcome::Housekeeping)
    }

    /// Runs one step of the backfill: scans up to `keys` more keys, and adds the files that the index lacks.
    /// A step of 0 keys completes the index of a state without keys, so a new cluster needs no entry for
    /// that.
    pub(super) fn build_index(&mut self, keys: u16) -> Result<(), Error> {
        let BuildProgress::From(mut from) = build_progress(self.store, INDEX_BUILD)? else { return Ok(()) };

        for (key, head) in heads(self.store, b"", &from, keys.into(), STEP_BYTES)? {
            let Head { meta, metadata, value, ordinal } = &head;
            let bytes =
                if let HeadValue::Whole(Value::Inline(bytes)) = value { Some(&bytes[..]) } else { None };
            let revision = meta.modified;
            let size = meta.size;
            let metadata = metadata.as_ref();
            let file = IndexCandidate {
                key: &key,
                revision,
                ordinal: *ordinal,
                size,
                bytes,
                metadata,
                is_plain: false,
                is_old: true,
                arrival_ms: None,
            };

            if let Some(media) = Media::by_frozen_rules(&file)
                && self.index_record::<IndexedFile>(&[INDEX_KEYS, &key].concat())?.is_none()
            {
                self.add_to_index(&file, media, false)?;
            }
            from = [&key[..], &[0]].concat();
        }

        let is_complete = heads(self.store, b"", &from, 1, usize::MAX)?.is_empty();
        let progress = if is_complete { BuildProgress::Complete } else { BuildProgress::From(from) };
        self.writes.push(Write::Put(INDEX_BUILD.to_vec(), encode(&progress)));
        Ok(())
    }

    /// Adds a file to its camera's totals and, if `in_album`, to its album. A picture is also added to the
    /// camera's lists and hourly counts. Empty files are skipped.
    fn add_to_index(&mut self, file: &IndexCandidate<'_>, media: Media, in_album: bool) -> Result<(), Error> {
        // Some cameras create an empty file before they send the picture.
        if file.size == 0 {
            return Ok(());
        }

        let camera = camera_of(file.key);
        let written = file.metadata.map(|metadata| metadata.written).unwrap_or_default();
        let totals_key = [INDEX_CAMERAS, camera].concat();
        let mut totals: CameraTotals = self.index_record(&totals_key)?.unwrap_or_default();
        // A file that only becomes a picture by its new name, as after an upload under a temporary one,
        // arrives now.
        self.record_arrival(file.key, written, file.is_old || file.arrival_ms.is_some())?;
        let arrival_ms = totals.arrive(written, file);
        totals.files = totals.files.saturating_add(1);
        totals.bytes = totals.bytes.saturating_add(file.size);
        self.write_index(totals_key, Some(encode(&totals)));

        let taken = media.taken;
        let revision = file.revision;
        let ordinal = file.ordinal;
        let picture = (!media.is_video).then_some(Picture { taken, written, arrival_ms, revision, ordinal });
        if let Some(picture) = picture {
            for key in picture.list_keys(camera) {
                self.writes.push(Write::Put(key, encode(&(picture, &file.key[camera.len()..]))));
            }
            let hour_key = picture.hour_key(camera);
            let count: u64 = self.index_record(&hour_key)?.unwrap_or(0);
            self.write_index(hour_key, Some(encode(&count.saturating_add(1))));
        }

        let indexed = if in_album {
            self.add_to_album(file, media)?;
            IndexedFile::InAlbum(picture, media)
        } else {
            picture.map_or(IndexedFile::Video, IndexedFile::Picture)
        };
        self.write_index([INDEX_KEYS, file.key].concat(), Some(encode(&indexed)));
        Ok(())
    }

    /// Reads a record of the index, including this batch's changes through `write_index`.
    pub(super) fn index_record<T: for<'de> Deserialize<'de>>(&self, key: &[u8]) -> Result<Option<T>, Error> {
        let read = |record: &[u8]| decode(record, "index of pictures");
        let record = match self.pictures.get(key) {
            Some(pending) => pending.as_deref().map(read),
            None => self.store.peek(key, read)?,
        };
        Ok(record.transpose()?)
    }

    /// Writes a record of the index, or deletes it if `record` is `None`, so that `index_record` sees the
    /// change at once.
    pub(super) fn write_index(&mut self, key: Vec<u8>, record: Option<Vec<u8>>) {
        self.pictures.insert(key.clone(), record.clone());
        self.writes.push(match record {
            Some(record) => Write::Put(key, record),
            None => Write::Delete(key),
        });
    }
}

fn build_progress(store: &dyn StateStore, key: &[u8]) -> Result<BuildProgress, Error> {
    let progress = store.peek(key, |record| decode(record, "progress of the index of pictures"))?;
    Ok(progress.transpose()?.unwrap_or(BuildProgress::From(Vec::new())))
}

/// Subtracts from a count. An underflow means that the state is damaged.
fn minus(count: u64, less: u64) -> Result<u64, Malformed> {
    count.checked_sub(less).ok_or(Malformed("number of pictures"))
}

/// Builds the database key of a camera's record. It includes the length of the folder, to keep a camera's
/// records apart from those of the cameras below it.
fn camera_key(kind: &[u8], camera: &[u8], rest: &[u8]) -> Vec<u8> {
    [kind, &(camera.len() as u16).to_be_bytes(), camera, rest].concat()
}

fn hour_key(camera: &[u8], ms: u64) -> Vec<u8> {
    camera_key(INDEX_HOURS, camera, &(ms / HOUR_MS).to_be_bytes())
}

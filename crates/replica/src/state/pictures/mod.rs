//! The index of pictures. For `latest`: each camera's pictures in the order of time, and its totals (feature level 6).
//! For the web page: the same files by album (`albums`, level 8).
//!
//! Invariants:
//! - a picture or video that is written at level 6 is in the index until it is replaced or deleted. Older ones are
//!   added in steps, in the order of their keys. Its record under `INDEX_KEYS` says whether one is there already;
//! - other values cause no write here, and small ones without headers or an extension no read;
//! - from level 8 on, commands carry what the index needs ([`Media`]). `kind` and `names` decide for those that do not,
//!   so they are frozen.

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
pub(super) use self::kind::has_picture_signature;
pub use self::names::{CaptureTime, EXIF_TIME, camera_of};
use super::{
    ApplyBatch, HeadValue, MOVED_ORDINAL, Outcome, RecordHeader, decode, encode, end_of_prefix, features,
    heads,
    layout::{INDEX_BUILD, INDEX_CAMERAS, INDEX_HOURS, INDEX_KEYS, INDEX_LISTS},
    record::Head,
};
use crate::{Error, Malformed, Metadata, Value, WallTime, levels};

const HOUR_MS: u64 = 3_600_000;
/// How many bytes of older keys one entry reads.
const STEP_BYTES: usize = 4 << 20;

/// The records of the index that a batch has written or deleted since its last commit.
pub(super) type PendingIndexWrites = HashMap<Vec<u8>, Option<Vec<u8>>>;

/// When a picture was taken and written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Picture {
    pub taken: CaptureTime,
    pub written: WallTime,
    /// The time of the write on a clock of its camera's own, which never goes back when the boards' clocks do.
    pub arrival_ms: u64,
    pub revision: Index,
    pub ordinal: u16,
}

/// Times of different kinds cannot be compared exactly, so each kind has its own list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PictureList {
    /// Pictures without a plausible time, by arrival.
    Undated = 0,
    /// By local time.
    Local = 1,
    /// By UTC.
    Utc = 2,
    /// The pictures of `Local` and `Utc` again, by arrival.
    Arrivals = 3,
}

/// The pictures and videos of a camera.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CameraTotals {
    pub files: u64,
    pub bytes: u64,
    /// Of the file that arrived last, even if it has been deleted since.
    pub last_write: WallTime,
    last_arrival_ms: u64,
}

/// A picture on a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexEntry {
    pub key: Vec<u8>,
    pub picture: Picture,
    /// Where [`pictures`] continues after it.
    pub position: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
enum IndexedFile {
    Picture(Picture),
    Video,
    /// It is in an album, too.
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

#[derive(Serialize, Deserialize)]
enum BuildProgress {
    From(Vec<u8>),
    Complete,
}

/// Whether the index has all pictures. Once it does, it always will.
pub fn has_picture_index(store: &dyn StateStore) -> Result<bool, Error> {
    Ok(matches!(build_progress(store, INDEX_BUILD)?, BuildProgress::Complete))
}

/// The last pictures of a list before a position, the last one first. A time in big-endian is a position, too.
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

/// The cameras whose folders begin with `prefix`, in the order of their names.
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

/// How many of a camera's pictures were taken in the 24 hours before `now_ms`. The hour in which these begin
/// counts in proportion.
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

/// How many of a camera's pictures were taken in each of the 24 full hours before `ms`. Hours without any are left
/// out.
pub fn pictures_per_hour(store: &dyn StateStore, camera: &[u8], ms: u64) -> Result<Vec<u64>, Error> {
    let start = hour_key(camera, ms.saturating_sub(24 * HOUR_MS));
    let end = Some(hour_key(camera, ms));
    let page = store.scan(&Scan { start, end, max_items: 24, max_bytes: usize::MAX })?;
    page.iter().map(|(_, record)| Ok(decode(record, "pictures of an hour")?)).collect()
}

impl Picture {
    /// The latest time at which it can have been taken, on the clock of `arrival_ms`.
    pub fn taken_by_ms(&self) -> u64 {
        self.arrival_ms.saturating_sub(self.taken.min_delay_ms(self.written))
    }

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
    /// Returns the arrival of a write. An old one, from a backup or from before the index, is placed by its own
    /// time. Any other comes after all so far, whatever the clock of the board that received it says.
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

/// A value as the index sees it.
pub(super) struct IndexCandidate<'a> {
    pub key: &'a [u8],
    pub revision: Index,
    pub ordinal: u16,
    pub size: u64,
    /// `None` if apply cannot see them.
    pub bytes: Option<&'a [u8]>,
    pub metadata: Option<&'a Metadata>,
    /// See [`RecordHeader::is_plain`].
    pub is_plain: bool,
    /// It was first written before this entry.
    pub is_old: bool,
    /// The arrival that it had under the key from which it is moved.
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

    /// When a value arrived, if the index has it. Of a video only the time of its write is known.
    pub(super) fn picture_arrival_ms(
        &self,
        key: &[u8],
        written: Option<WallTime>,
    ) -> Result<Option<u64>, Error> {
        let indexed: Option<IndexedFile> = self.index_record(&[INDEX_KEYS, key].concat())?;
        let written_ms = written.unwrap_or_default().ms;
        Ok(indexed.map(|indexed| indexed.picture().map_or(written_ms, |picture| picture.arrival_ms)))
    }

    /// Removes a value that is replaced or deleted.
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

    /// Looks at the next `keys` keys, and adds the pictures among them that the index lacks.
    pub(super) fn index_older_pictures(&mut self, keys: u16) -> Result<Outcome, Error> {
        if features::level(self.store)? >= levels::PICTURES {
            self.build_index(keys)?;
        }
        Ok(Outcome::Housekeeping)
    }

    /// A step of 0 keys completes the index of a state without keys, so a new cluster needs no entry for that.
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

    fn add_to_index(&mut self, file: &IndexCandidate<'_>, media: Media, in_album: bool) -> Result<(), Error> {
        // Some cameras create an empty file before they send the picture.
        if file.size == 0 {
            return Ok(());
        }
        let camera = camera_of(file.key);
        let written = file.metadata.map(|metadata| metadata.written).unwrap_or_default();
        let totals_key = [INDEX_CAMERAS, camera].concat();
        let mut totals: CameraTotals = self.index_record(&totals_key)?.unwrap_or_default();
        // A file that only becomes a picture by its new name, as after an upload under a temporary one, arrives now.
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

    /// A record of the index as this batch has left it.
    pub(super) fn index_record<T: for<'de> Deserialize<'de>>(&self, key: &[u8]) -> Result<Option<T>, Error> {
        let read = |record: &[u8]| decode(record, "index of pictures");
        let record = match self.pictures.get(key) {
            Some(pending) => pending.as_deref().map(read),
            None => self.store.peek(key, read)?,
        };
        Ok(record.transpose()?)
    }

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

/// A state that counts wrongly is damaged.
fn minus(count: u64, less: u64) -> Result<u64, Malformed> {
    count.checked_sub(less).ok_or(Malformed("number of pictures"))
}

/// The length keeps the records of a camera apart from those of the cameras below it.
fn camera_key(kind: &[u8], camera: &[u8], rest: &[u8]) -> Vec<u8> {
    [kind, &(camera.len() as u16).to_be_bytes(), camera, rest].concat()
}

fn hour_key(camera: &[u8], ms: u64) -> Vec<u8> {
    camera_key(INDEX_HOURS, camera, &(ms / HOUR_MS).to_be_bytes())
}

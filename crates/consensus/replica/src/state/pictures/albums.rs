//! Albums (feature level 8). An album is a folder whose pictures and videos are indexed by time. A camera is
//! an album, too.
//!
//! A file's album and time come with its command, so no other file can change them. Each album has two lists,
//! or *timelines*: one for local times and one for UTC, because only the viewer's time zone relates the two.

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use super::{
    BuildProgress, CaptureTime, IndexCandidate, IndexedFile, MediaKind, build_progress, camera_key,
    camera_of, kind, minus,
};
use crate::{
    Error, Key, Malformed,
    state::{
        ApplyBatch, Outcome, decode, encode, end_of_prefix, head, heads,
        layout::{INDEX_ALBUM_BUILD, INDEX_ALBUMS, INDEX_CAMERAS, INDEX_KEYS, INDEX_TIMELINES},
    },
};

/// The classification of a picture or a video, normally made by the node that received it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Media {
    pub is_video: bool,
    /// The length of the prefix of the file's key that names its album.
    pub album_bytes: u16,
    pub time: FileTime,
    /// Whether the file's name contains the time of day.
    pub is_dated: bool,
    /// The time by which `latest` orders the file. It is separate from `time`, because `latest` prefers the
    /// time in the name.
    pub taken: CaptureTime,
}

/// The time by which an album orders a file, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileTime {
    /// The file has no time, and is listed at the local time 0.
    Unknown,
    /// A time in an unknown time zone.
    Local(i64),
    Utc(i64),
}

/// One step of backfilling the albums with files from before feature level 8. A file that has changed since
/// the leader read it is skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlbumStep {
    /// The key, revision and classification of each file. `None` takes the file out of the index.
    pub files: Vec<(Key, Index, Option<Media>)>,
    /// The key at which the next step begins; `None` after the last one.
    pub next: Option<Vec<u8>>,
}

/// A position on a timeline: a file's time, and its key without the album.
pub type SortKey = (i64, Vec<u8>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimelineItem {
    pub sort_key: SortKey,
    pub size: u64,
    pub revision: Index,
    pub media: Media,
}

impl FileTime {
    pub fn is_utc(self) -> bool {
        matches!(self, FileTime::Utc(_))
    }

    pub fn ms(self) -> i64 {
        match self {
            FileTime::Unknown => 0,
            FileTime::Local(ms) | FileTime::Utc(ms) => ms,
        }
    }
}

impl Media {
    pub fn album<'k>(&self, key: &'k [u8]) -> &'k [u8] {
        &key[..key.len().min(self.album_bytes.into())]
    }

    /// Classifies a file by the rules of feature level 6, for when no command carries a classification.
    /// Returns `None` if it is neither a picture nor a video.
    pub(super) fn by_frozen_rules(file: &IndexCandidate<'_>) -> Option<Media> {
        let kind = MediaKind::of(file)?;
        let camera = camera_of(file.key);
        let taken = CaptureTime::of(&file.key[camera.len()..], file.metadata);
        let time = match (taken, file.metadata) {
            (CaptureTime::Day(ms) | CaptureTime::Local(ms), _) => FileTime::Local(ms.cast_signed()),
            (CaptureTime::Utc(ms), _) => FileTime::Utc(ms.cast_signed()),
            (CaptureTime::Unknown, Some(metadata)) => FileTime::Utc(metadata.written.ms.cast_signed()),
            (CaptureTime::Unknown, None) => FileTime::Unknown,
        };

        Some(Media {
            is_video: kind == MediaKind::Video,
            album_bytes: camera.len() as u16,
            time,
            is_dated: false,
            taken,
        })
    }

    fn timeline_key(&self, key: &[u8]) -> Vec<u8> {
        let album = self.album(key);
        timeline_key(album, self.time.is_utc(), self.time.ms(), &key[album.len()..])
    }
}

/// Returns the key at which the backfill of the albums continues, or `None` once it is complete.
pub fn album_build(store: &dyn StateStore) -> Result<Option<Vec<u8>>, Error> {
    Ok(match build_progress(store, INDEX_ALBUM_BUILD)? {
        BuildProgress::From(key) => Some(key),
        BuildProgress::Complete => None,
    })
}

/// Returns whether the backfill of the albums is complete.
pub fn has_albums(store: &dyn StateStore) -> Result<bool, Error> {
    Ok(album_build(store)?.is_none())
}

pub fn is_indexed(store: &dyn StateStore, key: &[u8]) -> Result<bool, Error> {
    Ok(indexed_file(store, key)?.is_some())
}

/// Returns a file's classification, or `None` if it is in no album.
pub fn media(store: &dyn StateStore, key: &[u8]) -> Result<Option<Media>, Error> {
    Ok(if let Some(IndexedFile::InAlbum(_, media)) = indexed_file(store, key)? { Some(media) } else { None })
}

/// Lists the albums that begin with `prefix`, starting at `from`. Until the backfill is complete, this lists
/// the cameras of feature level 6 instead.
pub fn albums(
    store: &dyn StateStore,
    prefix: &[u8],
    from: &[u8],
    max_items: usize,
) -> Result<Vec<Vec<u8>>, Error> {
    let kind = if has_albums(store)? { INDEX_ALBUMS } else { INDEX_CAMERAS };
    let start = [kind, from.max(prefix)].concat();
    let end = end_of_prefix(&[kind, prefix].concat());
    if end.as_ref().is_some_and(|end| start >= *end) {
        return Ok(Vec::new());
    }

    let page = store.scan(&Scan { start, end, max_items, max_bytes: usize::MAX })?;
    Ok(page.into_iter().map(|(key, _)| key[kind.len()..].to_vec()).collect())
}

/// Returns the number of files in an album.
pub fn album_size(store: &dyn StateStore, album: &[u8]) -> Result<u64, Error> {
    let size = store.peek(&[INDEX_ALBUMS, album].concat(), |record| decode(record, "size of an album"))?;
    Ok(size.transpose()?.unwrap_or(0))
}

/// Lists the files in `from..before` on one of an album's two timelines: from the start of that range, or
/// backwards from its end if `is_reversed`.
pub fn timeline(
    store: &dyn StateStore,
    (album, is_utc): (&[u8], bool),
    [from, before]: [&SortKey; 2],
    is_reversed: bool,
    max_items: usize,
) -> Result<Vec<TimelineItem>, Error> {
    if from >= before {
        return Ok(Vec::new());
    }

    let [start, end] = [from, before].map(|(ms, name)| timeline_key(album, is_utc, *ms, name));
    let name_offset = start.len() - from.1.len();
    let scan = Scan { start, end: Some(end), max_items, max_bytes: usize::MAX };
    let page = if is_reversed { store.scan_reverse(&scan)? } else { store.scan(&scan)? };

    let item = |(key, record): (Vec<u8>, Vec<u8>)| {
        let (size, revision, media): (u64, Index, Media) = decode(&record, "file of an album")?;
        let name = key.get(name_offset..).ok_or(Malformed("file of an album"))?;
        Ok(TimelineItem { sort_key: (media.time.ms(), name.to_vec()), size, revision, media })
    };
    page.into_iter().map(item).collect()
}

impl ApplyBatch<'_> {
    pub(super) fn add_to_album(&mut self, file: &IndexCandidate<'_>, media: Media) -> Result<(), Error> {
        self.writes
            .push(Write::Put(media.timeline_key(file.key), encode(&(file.size, file.revision, media))));
        let size_key = [INDEX_ALBUMS, media.album(file.key)].concat();
        let size: u64 = self.index_record(&size_key)?.unwrap_or(0);
        self.write_index(size_key, Some(encode(&size.saturating_add(1))));
        Ok(())
    }

    pub(super) fn remove_from_album(&mut self, key: &[u8], media: &Media) -> Result<(), Error> {
        self.writes.push(Write::Delete(media.timeline_key(key)));
        let size_key = [INDEX_ALBUMS, media.album(key)].concat();
        let size = minus(self.index_record(&size_key)?.unwrap_or(0), 1)?;
        self.write_index(size_key, (size > 0).then(|| encode(&size)));
        Ok(())
    }

    /// Applies one step of the backfill. Each file keeps its order of arrival, so `latest` works throughout.
    pub(in crate::state) fn index_older_files(&mut self, step: AlbumStep) -> Result<Outcome, Error> {
        let Some(from) = album_build(self.store)? else { return Ok(Outcome::Housekeeping) };

        for (key, revision, media) in &step.files {
            let key = key.as_bytes();
            let header = self.header(key)?;
            let header = header.filter(|header| {
                header.meta.modified == *revision && kind::may_be_indexed(key, header.is_plain)
            });
            let Some(header) = header else { continue };

            let metadata = head(self.store, key)?.and_then(|head| head.metadata);
            let file = IndexCandidate {
                key,
                revision: *revision,
                ordinal: header.ordinal,
                size: header.meta.size,
                bytes: None,
                metadata: metadata.as_ref(),
                is_plain: header.is_plain,
                is_old: true,
                arrival_ms: self
                    .picture_arrival_ms(key, metadata.as_ref().map(|metadata| metadata.written))?,
            };

            self.unindex_picture(key, header)?;
            if let Some(media) = media {
                self.add_to_index(&file, *media, true)?;
            }
        }

        // The step of an earlier leader may arrive late.
        let progress = step.next.map_or(BuildProgress::Complete, |next| BuildProgress::From(next.max(from)));
        self.writes.push(Write::Put(INDEX_ALBUM_BUILD.to_vec(), encode(&progress)));
        Ok(Outcome::Housekeeping)
    }

    /// Marks the backfill as complete if the state has no keys, so that a new cluster needs no log entry for
    /// it.
    pub(in crate::state) fn complete_albums_if_empty(&mut self) -> Result<(), Error> {
        if heads(self.store, b"", b"", 1, usize::MAX)?.is_empty() {
            self.writes.push(Write::Put(INDEX_ALBUM_BUILD.to_vec(), encode(&BuildProgress::Complete)));
        }
        Ok(())
    }
}

fn indexed_file(store: &dyn StateStore, key: &[u8]) -> Result<Option<IndexedFile>, Error> {
    Ok(store.peek(&[INDEX_KEYS, key].concat(), |record| decode(record, "index of pictures"))?.transpose()?)
}

fn timeline_key(album: &[u8], is_utc: bool, ms: i64, name: &[u8]) -> Vec<u8> {
    // With the sign bit flipped, negative times sort before positive ones.
    let ordered = ms.cast_unsigned() ^ (1 << 63);
    camera_key(INDEX_TIMELINES, album, &[&[u8::from(is_utc)], &ordered.to_be_bytes()[..], name].concat())
}

//! The description of a file that the web page receives.

use node::data::media;
use replica::{
    Metadata,
    state::{self, Head, Media},
};
use serde::Serialize;

use super::DisplayTime;
use crate::{error::Result, keys::OBJECT_KEY_MAX_BYTES, view::View};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GalleryFile {
    pub key: String,
    pub size: u64,
    pub revision: u64,
    /// When the file was taken or written, if that is known.
    pub time: Option<DisplayTime>,
    /// Whether the file's name includes the time of day.
    pub is_dated: bool,
    pub kind: FileType,
    /// When the file arrived, if a camera's tile shows that instead of `time`; see
    /// [`GalleryFile::with_arrival`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arrived: Option<DisplayTime>,
    /// The length of the prefix of `key` that is its [`GalleryFile::album`].
    #[serde(skip)]
    album_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FileType {
    Picture,
    Video,
    Other,
}

impl GalleryFile {
    /// Describes a listed key. Returns `None` if no request could name the key: it is not UTF-8, or its part
    /// after the bucket is empty or too long.
    pub fn of(view: View<'_>, key: &[u8], head: &Head) -> Result<Option<GalleryFile>> {
        let is_addressable = |key: &&str| {
            key.split_once('/').is_some_and(|(_, name)| (1..=OBJECT_KEY_MAX_BYTES).contains(&name.len()))
        };
        let Some(name) = str::from_utf8(key).ok().filter(is_addressable) else { return Ok(None) };

        let size = head.meta.size;
        let revision = head.meta.modified;
        let no_metadata = Metadata::default();
        let metadata = head.metadata.as_ref().unwrap_or(&no_metadata);
        let media = match state::media(view.state, key)? {
            // Only the bytes tell whether a file without an extension is a picture.
            None if !state::has_albums(view.state)?
                && !name.rsplit('/').take(1).any(|name| name.contains('.')) =>
            {
                media::of_stored(view.state, view.blobs, key, head)
            }
            None => media::decide(key, metadata, &media::unread),
            from_index => from_index,
        };

        Ok(Some(match media {
            Some(media) => GalleryFile::of_media(name.to_owned(), size, revision, &media),
            None => {
                let (time, is_dated) = media::time_of(name, metadata, None, &media::unread);
                let time = DisplayTime::of(time);
                let album_bytes = media::album_of(name).len();
                GalleryFile {
                    key: name.to_owned(),
                    size,
                    revision,
                    time,
                    is_dated,
                    kind: FileType::Other,
                    arrived: None,
                    album_bytes,
                }
            }
        }))
    }

    /// Describes a file that is already classified as a picture or a video.
    pub(super) fn of_media(key: String, size: u64, revision: u64, media: &Media) -> GalleryFile {
        let kind = if media.is_video { FileType::Video } else { FileType::Picture };
        let time = DisplayTime::of(media.time);
        let album_bytes = media.album_bytes.into();
        GalleryFile { key, size, revision, time, is_dated: media.is_dated, kind, arrived: None, album_bytes }
    }

    /// Sets `arrived` if the file is a camera's, and its time has no zone and may be that of its arrival.
    /// Otherwise the age of a fresh picture would depend on the zones of the camera and of the viewer.
    pub fn with_arrival(mut self, view: View<'_>) -> Result<GalleryFile> {
        if let Some(time) = self.time.filter(|time| !time.is_utc)
            && media::is_camera_file(&self.key)
        {
            let arrival_ms = media::fresh_arrival_ms(time.as_utc_ms(), &self.metadata(view)?);
            self.arrived = arrival_ms.and_then(DisplayTime::of_unix_ms);
        }
        Ok(self)
    }

    /// Reads the file's metadata, which is empty if the file has just been deleted.
    pub(super) fn metadata(&self, view: View<'_>) -> Result<Metadata> {
        Ok(state::head(view.state, self.key.as_bytes())?.and_then(|head| head.metadata).unwrap_or_default())
    }

    /// Returns the folder of the file's camera or album.
    pub fn album(&self) -> &str {
        self.key.get(..self.album_bytes).unwrap_or_default()
    }
}

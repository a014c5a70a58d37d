//! What is shown of a file.

use node::media;
use replica::{
    Metadata,
    state::{self, Head, Media},
};
use serde::Serialize;

use super::Time;
use crate::{error::Result, keys::OBJECT_KEY_MAX_BYTES, view::View};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct File {
    pub key: String,
    pub size: u64,
    pub revision: u64,
    /// `None` if nobody knows.
    pub time: Option<Time>,
    /// The name includes the time of day.
    pub is_dated: bool,
    pub kind: Kind,
    /// See [`File::album`].
    #[serde(skip)]
    album_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Picture,
    Video,
    Other,
}

impl File {
    /// `None` if no request could name the key.
    pub fn of(view: View<'_>, key: &[u8], head: &Head) -> Result<Option<File>> {
        let has_name = |key: &&str| {
            key.split_once('/').is_some_and(|(_, name)| (1..=OBJECT_KEY_MAX_BYTES).contains(&name.len()))
        };
        let Some(name) = str::from_utf8(key).ok().filter(has_name) else { return Ok(None) };
        let (size, revision, unknown) = (head.meta.size, head.meta.modified, Metadata::default());
        let about = head.about.as_ref().unwrap_or(&unknown);
        let media = match state::media(view.state, key)? {
            // Only the bytes tell whether a file without an extension is a picture.
            None if !state::has_albums(view.state)?
                && !name.rsplit('/').take(1).any(|name| name.contains('.')) =>
            {
                media::of_stored(view.state, view.blobs, key, head)
            }
            None => media::decide(key, about, &media::unread),
            decided => decided,
        };
        Ok(Some(match media {
            Some(media) => File::of_media(name.to_owned(), size, revision, &media),
            None => {
                let (time, is_dated) = media::time_of(name, about, None, &media::unread);
                let (time, album_bytes) = (Time::of(time), media::album_of(name).len());
                File { key: name.to_owned(), size, revision, time, is_dated, kind: Kind::Other, album_bytes }
            }
        }))
    }

    pub(super) fn of_media(key: String, size: u64, revision: u64, media: &Media) -> File {
        let kind = if media.is_video { Kind::Video } else { Kind::Picture };
        let (time, album_bytes) = (Time::of(media.time), media.album_bytes.into());
        File { key, size, revision, time, is_dated: media.is_dated, kind, album_bytes }
    }

    /// The folder of its camera or album.
    pub fn album(&self) -> &str {
        self.key.get(..self.album_bytes).unwrap_or_default()
    }
}

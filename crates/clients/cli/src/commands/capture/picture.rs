//! Reads, names and stores one picture. Storing never overwrites an existing key.

use std::io;

use bytes::Bytes;
use rules::names;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::{clock, timestamp::CaptureTime};
use crate::cluster::folders::as_folder;
use client::{Client, Condition, Error, KEY_BYTES, Kind, Meta, Source, Value, Written};

/// The size limit for a picture, which is held in memory as a whole.
pub const PICTURE_MAX_BYTES: u64 = 64 << 20;
/// The room that a folder must leave in a key for the picture's name.
const NAME_MAX_BYTES: usize = "2026-12-20T09-38-12.345Z-100000.webp".len();

pub struct Picture {
    pub bytes: Bytes,
    pub captured_at: CaptureTime,
}

/// Why some output is not a picture.
pub enum PictureError {
    Empty,
    TooLarge,
    Unreadable(io::Error),
}

impl Picture {
    /// Reads `output` to its end. The picture gets the time of its first byte, because a camera may need
    /// seconds to start.
    pub async fn read(mut output: impl AsyncRead + Unpin) -> Result<Picture, PictureError> {
        let mut bytes = Vec::new();
        if output.read_buf(&mut bytes).await.map_err(PictureError::Unreadable)? == 0 {
            return Err(PictureError::Empty);
        }
        let captured_at = clock::read().into();

        output.take(PICTURE_MAX_BYTES).read_to_end(&mut bytes).await.map_err(PictureError::Unreadable)?;
        if bytes.len() as u64 > PICTURE_MAX_BYTES {
            return Err(PictureError::TooLarge);
        }
        bytes.shrink_to_fit();
        Ok(Picture { bytes: bytes.into(), captured_at })
    }

    /// Returns the picture's key in `folder`. `number` distinguishes pictures with the same time, from 1.
    pub fn key(&self, folder: &[u8], number: usize) -> Vec<u8> {
        let name = names::numbered(&names::stem(self.captured_at.ms), number, names::extension(&self.bytes));
        [folder, name.as_bytes()].concat()
    }

    /// Stores the picture under `key`, unless an earlier attempt has. Returns `None` if another picture has
    /// that key.
    pub async fn store(&self, client: &Client, key: &[u8]) -> Result<Option<Meta>, Error> {
        let source = Source::Bytes(self.bytes.clone());
        if let Written::Done(meta) = client.put(key, source, Some(Condition::Absent), &mut |_, _| {}).await? {
            return Ok(Some(meta));
        }

        // The key exists. If it holds the same bytes, an earlier attempt has succeeded.
        match client.get(key).await? {
            Some(Value::Inline(meta, bytes)) => Ok((bytes == self.bytes).then_some(meta)),
            Some(Value::Large(meta)) => {
                Ok((meta.hash == Some(blake3::hash(&self.bytes).into())).then_some(meta))
            }
            None => {
                Err(Error::new(Kind::NotExecuted, "the picture's key was deleted meanwhile", "try again"))
            }
        }
    }
}

/// Returns the prefix with a slash at its end. Fails if it is empty, or leaves no room for a picture's name.
pub fn folder(prefix: Vec<u8>) -> Result<Vec<u8>, Error> {
    let folder = as_folder(prefix);
    let max_bytes = KEY_BYTES - NAME_MAX_BYTES;
    if folder.is_empty() {
        return Err(Error::new(Kind::Usage, "the prefix is empty", "give one, for example cams/front/"));
    }
    if folder.len() > max_bytes {
        return Err(Error::new(
            Kind::Usage,
            "the prefix is too long",
            format!("use at most {max_bytes} bytes"),
        ));
    }
    Ok(folder)
}

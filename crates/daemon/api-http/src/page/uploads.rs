//! Uploads from the page. Each file takes two calls, and both can be repeated:
//! - `/-/prepare-upload?key=KEY&size=BYTES` reports in advance why the upload would be refused, because a
//!   browser that is still sending a large body does not read the response;
//! - `/-/upload?key=KEY&mtime_ms=N` has the file as its body, and returns the key that it got. It replaces
//!   nothing.
//!
//! Before that, `/-/album?in=FOLDER` tells in which album the files of a folder will be listed.

use hyper::{HeaderMap, body::Body as _, header::CONTENT_TYPE};
use node::data::media;
use serde::Serialize;
use store::{ADDED_NAME_MAX_BYTES, AddedFile, Error, Handle, Key, Metadata, media_probe::with_mtime, now};

use super::{
    error::{ErrorCode, PageError},
    params::Params,
};
use crate::{body::RequestBody, errors::to_s3};

/// The length limit of a content type. A longer one is not stored.
const TYPE_MAX_BYTES: usize = 100;

#[derive(Serialize)]
pub struct UploadResponse {
    key: String,
    /// False if the key had these bytes already.
    is_new: bool,
}

#[derive(Debug, Serialize)]
pub struct ListedAlbum {
    album: String,
}

/// Answers `/-/album`. Fails if the folder cannot have files, or if its pictures would be listed nowhere.
pub fn album_of_folder(params: &Params<'_>) -> Result<ListedAlbum, PageError> {
    let folder = params.text("in")?;
    let example = format!("{folder}picture.jpg");
    parse_album_key(&example)?;

    let media = media::decide(example.as_bytes(), &Metadata::default(), &media::unread).ok_or_else(|| {
        let line = "pictures in a folder of this name are not shown, because other programs keep their \
                    trash or their thumbnails there; choose another name";
        PageError::new(ErrorCode::Wrong, line)
    })?;
    Ok(ListedAlbum { album: example[..usize::from(media.album_bytes)].to_owned() })
}

/// Checks that the upload could begin. Creates a missing bucket if the viewer may do so.
pub async fn prepare(store: &Handle, params: &Params<'_>) -> Result<(), PageError> {
    let key = parse_album_key(&params.text("key")?)?;
    let size = params.number("size")?;
    check_not_empty(size)?;
    store.prepare_add(&key, size).await.map_err(error_with_advice)
}

/// Stores the body under `key`, or under a free name if that key has other contents.
pub async fn upload(
    store: &Handle,
    params: &Params<'_>,
    headers: &HeaderMap,
    mut body: RequestBody,
) -> Result<UploadResponse, PageError> {
    let name = params.text("key")?;
    let key = parse_album_key(&name)?;
    let mtime_ns = params.text("mtime_ms")?.parse::<i64>().ok().and_then(|ms| ms.checked_mul(1_000_000));

    // Check the rights and the bucket before reading the body.
    store.existing(&key).await.map_err(error_with_advice)?;

    let mut upload = store.upload(&key, body.size_hint().exact()).await?;
    while let Some(bytes) = body.next().await {
        upload.write(bytes.map_err(|_| broken_off())?).await?;
    }
    check_not_empty(upload.size())?;
    let mut uploaded = upload.finish(None).await?;

    let mut metadata = with_mtime(Metadata::written(now()), mtime_ns);
    metadata.set_header("content-type", media_type(headers));
    let AddedFile { key, is_new, .. } =
        store.add(&name, &mut uploaded, metadata).await.map_err(error_with_advice)?;
    Ok(UploadResponse { key, is_new })
}

/// Refuses an empty file. Phones hand those out for photographs that they have moved to a cloud.
fn check_not_empty(size: u64) -> Result<(), PageError> {
    if size == 0 {
        Err(PageError::new(ErrorCode::Wrong, "the file is empty; nothing was stored"))
    } else {
        Ok(())
    }
}

/// Parses the key for a new file. It must be a path inside a bucket that a URL can name.
pub fn parse_album_key(name: &str) -> Result<Key, PageError> {
    let is_path = name.contains('/') && name.split('/').all(|part| !matches!(part, "" | "." | ".."));
    if !is_path || name.contains('\0') {
        let line =
            "an album or a file cannot have this name: no part between slashes may be empty, or only dots";
        return Err(PageError::new(ErrorCode::Wrong, line));
    }

    let key = if name.len() <= ADDED_NAME_MAX_BYTES { Key::new(name).ok() } else { None };
    key.ok_or_else(|| PageError::new(ErrorCode::Wrong, "the name of the album or of the file is too long"))
}

/// Returns the request's content type, if it is that of a picture or a video.
fn media_type(headers: &HeaderMap) -> Option<String> {
    let content_type = headers.get(CONTENT_TYPE)?.to_str().ok()?;
    let is_media = rules::media::Kind::of_type(content_type).is_some();
    (is_media && content_type.len() <= TYPE_MAX_BYTES).then(|| content_type.to_owned())
}

/// Converts a store error. Unlike `PageError::from`, it keeps the advice on how to create a missing bucket.
pub fn error_with_advice(error: Error) -> PageError {
    to_s3(error).into()
}

fn broken_off() -> PageError {
    PageError::new(ErrorCode::Busy, "the file is incomplete, or came too slowly; nothing was stored")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_is_told_its_album_or_refused() {
        let album = |folder: &str| {
            let uri = format!("/?in={folder}").parse().unwrap();
            album_of_folder(&Params::of(&uri)).ok().map(|listed| listed.album)
        };
        assert_eq!(album("photos/2026-12-24%20Eve/").unwrap(), "photos/2026-12-24 Eve/");
        assert_eq!(album("photos/2026-12-24/").unwrap(), "photos/");
        assert_eq!(album("cams/door/best/").unwrap(), "cams/door/");
        for folder in ["photos/%23recycle/", "photos/@eaDir/a/", "photos/a//b/", "photos//", "photos/../"] {
            assert_eq!(album(folder), None, "{folder}");
        }
    }

    #[test]
    fn only_reachable_names_are_accepted() {
        assert!(parse_album_key("photos/Rome & <b>/.image.jpg").is_ok());
        let long = format!("photos/{}", "a".repeat(ADDED_NAME_MAX_BYTES));
        for name in
            ["", "a.jpg", "photos/", "/a.jpg", "photos//a.jpg", "photos/../a.jpg", "photos/a\0", &long]
        {
            assert!(parse_album_key(name).is_err(), "{name}");
        }
    }
}

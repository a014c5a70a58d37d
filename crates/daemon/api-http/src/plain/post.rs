//! `POST /BUCKET/PATH/`: stores a picture, or all files of a form, under their time of arrival.
//!
//! A key consists of the *stem* (the folder and the time), a number if needed, and an extension.
//!
//! Invariants:
//! - nothing is stored before the whole request has arrived;
//! - success means that every file is stored, also the event that some cameras send with their pictures;
//! - no key is replaced: if two pictures come at the same time, the second is `...-2`.

use std::collections::BTreeMap;

use bytes::Bytes;
use hyper::{
    HeaderMap, Request, Response, StatusCode,
    header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderValue, LOCATION},
};
use rules::{
    media::{is_picture, known_type},
    names::{numbered, stem},
};
use s3s::{Body, S3Error, s3_error};
use store::{
    Condition, Error, Handle, Key, Metadata, UploadedValue, WallTime, keys::OBJECT_KEY_MAX_BYTES, now,
};

use super::curl_data_check;
use crate::{
    body::RequestBody,
    errors::to_s3,
    form_reader::{FormReader, boundary_of, broken_off},
    parse::{
        form::PartHead,
        media_type::{EXTENSION_MAX_BYTES, extension},
        percent::{decoded, encoded},
    },
    responses::text_response,
};

/// How many pictures can have the same time in one folder.
const SAME_TIME_MAX: usize = 100;
/// The most files in one form. Small files stay in memory until the form ends.
const FILES_MAX: usize = 16;
/// The longest `Content-Type` that is stored. A longer one is dropped.
const TYPE_MAX_BYTES: usize = 100;
/// The bytes that a form is assumed to have besides its files, when estimating their size.
const FORM_EXTRA_BYTES: u64 = 1 << 20;
/// Longest name of a picture in its folder.
const NAME_MAX_BYTES: usize = "2026-12-20T09-38-12.345Z-100.".len() + EXTENSION_MAX_BYTES;

/// Handles a POST. The response lists the new keys, and its `Location` is the first picture, or else the
/// first file.
pub async fn store(store: &Handle, mut request: Request<RequestBody>) -> Result<Response<Body>, S3Error> {
    let arrived_at = now();
    let folder = folder(request.uri().path())?;
    let stem = format!("{folder}{}", stem(arrived_at.ms));
    let stem_key = key(&stem)?;

    // The bucket is checked before the picture is received, and again when it is stored.
    store.existing(&stem_key).await.map_err(to_s3)?;
    curl_data_check::refuse(&mut request).await?;

    let (head, body) = request.into_parts();
    let files = receive(store, &stem_key, &head.headers, body).await?;
    let is_picture_file =
        |file: &ReceivedFile| is_picture(&format!(".{}", file.extension), file.content_type.as_deref());
    let first_picture = files.iter().position(is_picture_file).unwrap_or(0);

    // Files with the same extension compete for the same names, so each extension has a counter.
    let mut names = Vec::new();
    let mut last_numbers = BTreeMap::new();
    for file in files {
        let number = last_numbers.entry(file.extension.clone()).or_insert(0);
        let name = store_under_free_name(store, &stem, number, arrived_at, file)
            .await
            .map_err(|error| with_stored_names(&names, error))?;
        names.push(name);
    }

    let mut response = text_response(StatusCode::CREATED, &stored_message(&names));
    let url = HeaderValue::try_from(format!("/{}", encoded(&names[first_picture])));
    response.headers_mut().insert(LOCATION, url.expect("an encoded path is ASCII"));
    Ok(response)
}

fn stored_message(names: &[String]) -> String {
    names.iter().map(|name| format!("stored as /{name}")).collect::<Vec<_>>().join("\n")
}

/// Adds to an error the names of the form's earlier files, which remain stored.
fn with_stored_names(names: &[String], mut error: S3Error) -> S3Error {
    if !names.is_empty() {
        let message = format!(
            "{}\nthe next file failed: {}",
            stored_message(names),
            error.message().unwrap_or_default()
        );
        error.set_message(message);
    }
    error
}

/// Returns the key prefix `BUCKET/PATH/` of the folder that a URL path names. Fails if the new keys could be
/// too long for a request to read them.
fn folder(path: &str) -> Result<String, S3Error> {
    let folder = decoded(path.strip_prefix('/').unwrap_or(path)).filter(|folder| folder.ends_with('/'));
    let folder = folder.filter(|folder| !folder.starts_with('/')).ok_or_else(|| {
        s3_error!(
            InvalidRequest,
            "this is not a folder: a picture must be posted to /BUCKET/PATH/ with a slash at the end. \
             PUT stores it by name"
        )
    })?;

    let (_, path) = folder.split_once('/').expect("it ends with a slash");
    if path.len() + NAME_MAX_BYTES > OBJECT_KEY_MAX_BYTES {
        return Err(s3_error!(KeyTooLongError, "the path of this folder is too long; nothing was stored"));
    }
    Ok(folder)
}

/// A file that has arrived, and has no key yet.
struct ReceivedFile {
    extension: String,
    content_type: Option<String>,
    uploaded: UploadedValue,
}

/// The files in a request's body, which is either one bare file or a multipart form.
enum FileSource {
    Bare { head: Option<PartHead>, body: RequestBody },
    Form(FormReader),
}

impl FileSource {
    /// Skips to the next file, and returns its head, or `None` after the last file.
    async fn next_file(&mut self) -> Result<Option<PartHead>, S3Error> {
        match self {
            FileSource::Bare { head, .. } => Ok(head.take()),
            FileSource::Form(form) => loop {
                match form.part().await? {
                    Some(part) if !part.is_file() => {}
                    file => return Ok(file),
                }
            },
        }
    }

    /// Returns the next bytes of the current file, or `None` once it is complete.
    async fn bytes(&mut self) -> Result<Option<Bytes>, S3Error> {
        match self {
            FileSource::Form(form) => form.bytes().await,
            FileSource::Bare { body, .. } => loop {
                match body.next().await.transpose().map_err(|_| broken_off())? {
                    Some(bytes) if bytes.is_empty() => {}
                    bytes => return Ok(bytes),
                }
            },
        }
    }
}

/// Receives all files of a request, at least one. Their keys will begin with `stem`.
async fn receive(
    store: &Handle,
    stem: &Key,
    headers: &HeaderMap,
    body: RequestBody,
) -> Result<Vec<ReceivedFile>, S3Error> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let (mut source, extra_bytes) = match boundary_of(headers) {
        Some(boundary) => (FileSource::Form(FormReader::new(boundary, body)), FORM_EXTRA_BYTES),
        None => {
            let head =
                PartHead { content_type: text(CONTENT_TYPE).map(str::to_owned), ..PartHead::default() };
            (FileSource::Bare { head: Some(head), body }, 0)
        }
    };

    // The first upload announces the size of all files together, so that a form that can never fit is
    // rejected at once.
    let mut min_size =
        text(CONTENT_LENGTH).and_then(|length| length.parse::<u64>().ok()?.checked_sub(extra_bytes));
    let mut files = Vec::new();
    while let Some(PartHead { file_name, content_type, .. }) = source.next_file().await? {
        // Browsers also send the fields in which no file was chosen.
        let Some(first_chunk) = source.bytes().await? else { continue };
        if files.len() == FILES_MAX {
            return Err(s3_error!(
                InvalidRequest,
                "too many files: a form must have at most {FILES_MAX}; nothing was stored"
            ));
        }

        let extension = extension(content_type.as_deref(), file_name.as_deref(), &first_chunk);
        let mut upload = store.upload(stem, min_size.take()).await.map_err(to_s3)?;
        let mut next = Some(first_chunk);
        while let Some(bytes) = next {
            upload.write(bytes).await.map_err(to_s3)?;
            next = source.bytes().await?;
        }
        files.push(ReceivedFile {
            extension,
            content_type,
            uploaded: upload.finish(None).await.map_err(to_s3)?,
        });
    }

    if !files.is_empty() {
        return Ok(files);
    }
    match source {
        FileSource::Bare { .. } => Err(s3_error!(InvalidRequest, "the picture is empty; nothing was stored")),
        FileSource::Form(_) => Err(s3_error!(
            InvalidRequest,
            "there is no file in this form, or an empty one; nothing was stored"
        )),
    }
}

fn key(name: &str) -> Result<Key, S3Error> {
    Key::new(name).map_err(|_| s3_error!(KeyTooLongError, "this URL is too long"))
}

fn new_metadata(arrived_at: WallTime, content_type: Option<&str>) -> Metadata {
    let is_short = |given: &&str| given.len() <= TYPE_MAX_BYTES;
    let content_type = known_type(content_type).filter(is_short);
    let headers = content_type.map(|given| ("content-type".to_owned(), given.to_owned()));
    Metadata { headers: headers.into_iter().collect(), ..Metadata::written(arrived_at) }
}

/// Stores the file under the first free name with a number above `number`, and returns that name. Advances
/// `number` to the one that was used.
async fn store_under_free_name(
    store: &Handle,
    stem: &str,
    number: &mut usize,
    arrived_at: WallTime,
    file: ReceivedFile,
) -> Result<String, S3Error> {
    let ReceivedFile { extension, content_type, mut uploaded } = file;
    let metadata = new_metadata(arrived_at, content_type.as_deref());

    while *number < SAME_TIME_MAX {
        *number += 1;
        let name = numbered(stem, *number, &extension);
        match store.put(key(&name)?, &mut uploaded, Condition::Absent, metadata.clone()).await {
            Ok(_) => return Ok(name),
            Err(Error::ConditionFalse(_)) => {}
            Err(error) => return Err(to_s3(error)),
        }
    }

    Err(s3_error!(SlowDown, "too many pictures came at the same time; send it again"))
}

#[cfg(test)]
mod tests {
    use s3s::S3ErrorCode;

    use super::*;

    #[test]
    fn a_picture_is_posted_to_a_folder_of_a_bucket() {
        assert_eq!(folder("/cams/").unwrap(), "cams/");
        assert_eq!(folder("/cams/back%20yard/").unwrap(), "cams/back yard/");
        for wrong in ["/", "//", "/cams", "/cams/1.jpg", "/cams/%ff/"] {
            assert!(folder(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_folder_whose_pictures_nobody_could_read_takes_none() {
        let path = |bytes: usize| format!("/cams/{}/", "a".repeat(bytes - 1));
        let longest = OBJECT_KEY_MAX_BYTES - NAME_MAX_BYTES;
        assert!(folder(&path(longest)).is_ok());
        assert_eq!(*folder(&path(longest + 1)).unwrap_err().code(), S3ErrorCode::KeyTooLongError);
    }
}

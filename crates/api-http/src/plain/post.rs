//! `POST /BUCKET/PATH/`: stores a picture under its time of arrival.
//!
//! Invariants:
//! - an incomplete picture is not stored, nor is one of several in a form: their sender would
//!   take the others for stored, too;
//! - no key is replaced: if two pictures come at the same time, the second is `...-2`.

use bytes::Bytes;
use hyper::{
    HeaderMap, Request, Response, StatusCode,
    header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderValue, LOCATION},
};
use s3s::{Body, S3Error, s3_error};
use store::{
    About, Condition, Error, Handle, Key, Upload, Uploaded, WallTime, keys::OBJECT_KEY_MAX_BYTES, now,
};

use super::{damage, names::stem};
use crate::{
    body::RequestBody,
    errors::to_s3,
    parse::{
        form::{Form, Malformed, Step, boundary},
        media_type::{EXTENSION_MAX_BYTES, extension, known_type},
        percent::{decoded, encoded},
    },
    responses::text_response,
};

/// How many pictures can have the same time in one folder.
const SAME_TIME_MAX: usize = 100;
const TYPE_MAX_BYTES: usize = 100;
/// Assumed for all of a form but its file.
const FORM_EXTRA_BYTES: u64 = 1 << 20;
/// Longest name of a picture in its folder.
const NAME_MAX_BYTES: usize = "2026-12-20T09-38-12.345Z-100.".len() + EXTENSION_MAX_BYTES;

pub async fn store(store: &Handle, mut request: Request<RequestBody>) -> Result<Response<Body>, S3Error> {
    let came = now();
    let folder = folder(request.uri().path())?;
    let stem = format!("{folder}{}", stem(came));
    let stem_key = key(&stem)?;
    // The bucket is checked before the picture is received, and again when it is stored.
    store.existing(&stem_key).await.map_err(to_s3)?;
    damage::refuse(&mut request).await?;
    let (head, body) = request.into_parts();
    let mut picture = Picture::open(&head.headers, body).await?;
    let Some(first) = picture.next().await? else {
        return Err(s3_error!(InvalidRequest, "the picture is empty; nothing was stored"));
    };
    let extension = extension(picture.content_type.as_deref(), picture.name.as_deref(), &first);
    let upload = store.upload(&stem_key, picture.least_size(&head.headers)).await.map_err(to_s3)?;
    let uploaded = receive(upload, first, &mut picture).await?;
    let key = keep(store, &stem, &extension, about(came, picture.content_type.as_deref()), uploaded).await?;
    let mut answer = text_response(StatusCode::CREATED, &format!("stored as /{key}"));
    let url = HeaderValue::try_from(format!("/{}", encoded(&key))).expect("an encoded path is ASCII");
    answer.headers_mut().insert(LOCATION, url);
    Ok(answer)
}

/// The beginning of the keys in the folder that a URL names. An error if nobody could read them, because
/// they are too long.
fn folder(path: &str) -> Result<String, S3Error> {
    let folder = decoded(path.strip_prefix('/').unwrap_or(path)).filter(|folder| folder.ends_with('/'));
    let folder = folder.filter(|folder| !folder.starts_with('/')).ok_or_else(|| {
        s3_error!(
            InvalidRequest,
            "a picture is posted to a folder: /BUCKET/PATH/ with a slash at the end. PUT stores it by name"
        )
    })?;
    let (_, path) = folder.split_once('/').expect("it ends with a slash");
    if path.len() + NAME_MAX_BYTES > OBJECT_KEY_MAX_BYTES {
        return Err(s3_error!(KeyTooLongError, "the path of this folder is too long; nothing was stored"));
    }
    Ok(folder)
}

/// A picture on its way in, by itself or in a form.
struct Picture {
    name: Option<String>,
    content_type: Option<String>,
    body: RequestBody,
    form: Option<Form>,
}

impl Picture {
    /// The size by the request's length, less what the rest of a form may take.
    fn least_size(&self, headers: &HeaderMap) -> Option<u64> {
        let length: u64 = headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()?;
        length.checked_sub(if self.form.is_some() { FORM_EXTRA_BYTES } else { 0 })
    }

    async fn open(headers: &HeaderMap, body: RequestBody) -> Result<Picture, S3Error> {
        let given = headers.get(CONTENT_TYPE).and_then(|given| given.to_str().ok());
        let Some(boundary) = given.and_then(boundary) else {
            return Ok(Picture { name: None, content_type: given.map(str::to_owned), body, form: None });
        };
        let form = Some(Form::new(boundary));
        let mut picture = Picture { name: None, content_type: None, body, form };
        match picture.step().await? {
            Step::File(file) => (picture.name, picture.content_type) = (file.name, file.content_type),
            step => unreachable!("a form begins with its file and not with {step:?}"),
        }
        Ok(picture)
    }

    /// The next bytes; `None` at the end of a complete picture.
    async fn next(&mut self) -> Result<Option<Bytes>, S3Error> {
        loop {
            let bytes = if self.form.is_none() {
                self.body.next().await.transpose().map_err(|_| broken_off())?
            } else if let Step::Bytes(bytes) = self.step().await? {
                Some(bytes)
            } else {
                None
            };
            if bytes.as_ref().is_none_or(|bytes| !bytes.is_empty()) {
                return Ok(bytes);
            }
        }
    }

    async fn step(&mut self) -> Result<Step, S3Error> {
        let form = self.form.as_mut().expect("the picture is in a form");
        loop {
            match form.step() {
                Ok(Step::More) => {}
                Ok(step) => return Ok(step),
                Err(Malformed::NoFile) => {
                    return Err(s3_error!(
                        InvalidRequest,
                        "there is no file in this form, or an empty one; nothing was stored"
                    ));
                }
                Err(Malformed::SecondFile) => {
                    return Err(s3_error!(
                        InvalidRequest,
                        "this form has several files; send one picture a request. Nothing was stored"
                    ));
                }
                Err(Malformed::Head) => return Err(s3_error!(InvalidRequest, "this form cannot be read")),
            }
            match self.body.next().await {
                Some(Ok(bytes)) => form.take(&bytes),
                None if form.may_end() => return Ok(Step::End),
                _ => return Err(broken_off()),
            }
        }
    }
}

fn key(name: &str) -> Result<Key, S3Error> {
    Key::new(name).map_err(|_| s3_error!(KeyTooLongError, "this URL is too long"))
}

fn broken_off() -> S3Error {
    s3_error!(IncompleteBody, "the picture is incomplete, or came too slowly; nothing was stored")
}

async fn receive(mut upload: Upload, first: Bytes, picture: &mut Picture) -> Result<Uploaded, S3Error> {
    let mut bytes = Some(first);
    while let Some(part) = bytes {
        upload.write(part).await.map_err(to_s3)?;
        bytes = picture.next().await?;
    }
    upload.finish(None).await.map_err(to_s3)
}

fn about(came: WallTime, content_type: Option<&str>) -> About {
    let is_short = |given: &&str| given.len() <= TYPE_MAX_BYTES;
    let content_type = known_type(content_type).filter(is_short);
    let headers = content_type.map(|given| ("content-type".to_owned(), given.to_owned()));
    About { headers: headers.into_iter().collect(), ..About::written(came) }
}

/// Writes the picture under the first free name, and returns it.
async fn keep(
    store: &Handle,
    stem: &str,
    extension: &str,
    about: About,
    mut uploaded: Uploaded,
) -> Result<String, S3Error> {
    for number in 1..=SAME_TIME_MAX {
        let name =
            if number == 1 { format!("{stem}.{extension}") } else { format!("{stem}-{number}.{extension}") };
        match store.put(key(&name)?, &mut uploaded, Condition::Absent, about.clone()).await {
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

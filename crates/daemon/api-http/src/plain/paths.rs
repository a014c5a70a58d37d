//! Explains the mistake when a plain request names a bucket or a folder instead of a file.
//!
//! In S3, a PUT or DELETE of a bucket's URL creates or deletes the bucket. A client with a password has only
//! forgotten the rest of the URL, so nothing is changed, and the error shows the correct form.

use hyper::{Method, Uri};
use s3s::{S3Error, s3_error};
use store::{Handle, Key, visible};

use crate::{errors::to_s3, parse::percent::decoded};

/// Fails if the request would create or delete a bucket.
pub fn reject_bucket_url(method: &Method, uri: &Uri) -> Result<(), S3Error> {
    if !path(uri).is_some_and(|path| names_bucket(&path)) {
        return Ok(());
    }

    match *method {
        Method::PUT => Err(s3_error!(
            InvalidRequest,
            "this names a bucket; write /BUCKET/PATH to store a file, or /BUCKET/ with a slash so that curl \
             adds the file's name"
        )),
        Method::DELETE => Err(s3_error!(
            InvalidRequest,
            "this names a bucket; write /BUCKET/PATH to delete a file. `rusty-kv bucket delete NAME` deletes \
             an empty bucket"
        )),
        _ => Ok(()),
    }
}

/// Fails with a hint at `latest` if the URL names a folder that contains keys, and is not a key itself.
pub async fn explain_folder(store: &Handle, uri: &Uri) -> Result<(), S3Error> {
    let folder = path(uri).filter(|path| path.ends_with('/') && !names_bucket(path));
    let Some(folder) = folder else { return Ok(()) };
    let Ok(key) = Key::new(folder.as_str()) else { return Ok(()) };

    // A denial or a missing bucket is ignored here, because the read that follows reports it.
    let is_folder = store.view(move |view| {
        Ok(visible(view.head(&key))?.is_none() && visible(view.first(key.as_bytes()))?.flatten().is_some())
    });
    if is_folder.await.map_err(to_s3)? {
        return Err(s3_error!(
            NoSuchKey,
            "this is a folder, not a file; {}latest shows its newest picture",
            uri.path()
        ));
    }
    Ok(())
}

/// Returns the URL's decoded path without its leading slash, or `None` if it is malformed.
pub fn path(uri: &Uri) -> Option<String> {
    decoded(uri.path().strip_prefix('/')?)
}

/// Returns whether the path is just `BUCKET` or `BUCKET/`.
fn names_bucket(path: &str) -> bool {
    match path.split_once('/') {
        None => !path.is_empty(),
        Some((_, rest)) => rest.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_stored_and_deleted_and_a_bucket_is_not() {
        let is_spared = |method, url: &str| reject_bucket_url(&method, &url.parse().unwrap()).is_err();
        for url in ["/cams", "/cams/", "/picture.jpg", "/cams?versioning", "/c%61ms%2F"] {
            assert!(is_spared(Method::PUT, url) && is_spared(Method::DELETE, url), "{url}");
            assert!(!is_spared(Method::GET, url), "{url}");
        }
        for url in ["/cams/1.jpg", "/cams/front/", "/cams%2F1.jpg", "/cams//"] {
            assert!(!is_spared(Method::PUT, url) && !is_spared(Method::DELETE, url), "{url}");
        }
    }
}

//! URLs that name no file but a bucket or a folder.
//!
//! To S3, a request to store or delete what such a URL names creates or deletes a bucket. Whoever sends
//! a password has only forgotten the rest of the URL, so nothing happens and the answer says what to
//! write.

use hyper::{Method, Uri};
use s3s::{S3Error, s3_error};
use store::{Handle, Key, visible};

use crate::{errors::to_s3, parse::percent::decoded};

/// An error if the request would create or delete a bucket.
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

/// An error that says so if the URL is that of a folder with something in it, and not of a file.
pub async fn explain_folder(store: &Handle, uri: &Uri) -> Result<(), S3Error> {
    let folder = path(uri).filter(|path| path.ends_with('/') && !names_bucket(path));
    let Some(folder) = folder else { return Ok(()) };
    let Ok(key) = Key::new(folder.as_str()) else { return Ok(()) };
    // Reading the file reports a denial or a missing bucket.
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

/// The text after the first slash of a URL.
fn path(uri: &Uri) -> Option<String> {
    decoded(uri.path().strip_prefix('/')?)
}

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

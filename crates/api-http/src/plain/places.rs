//! Addresses that name no file but a bucket or a folder.
//!
//! To S3, a request to store or delete what such an address names creates or deletes a bucket. Whoever sends
//! a password has only forgotten the rest of the address, so nothing happens and the answer says what to
//! write.

use std::sync::Arc;

use hyper::{Method, Uri};
use node::{Node, requests::blocking};
use replica::{Key, state};
use s3s::{S3Error, s3_error};

use crate::{Visitor, failures::refused, parse::address::decoded};

/// An error if the request would create or delete a bucket.
pub fn spare_buckets(method: &Method, uri: &Uri) -> Result<(), S3Error> {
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

/// An error that says so if the address is that of a folder with something in it, and not of a file.
pub async fn explain_folder(node: &Arc<Node>, visitor: &Visitor, uri: &Uri) -> Result<(), S3Error> {
    let folder = path(uri).filter(|path| path.ends_with('/') && !names_bucket(path));
    let Some(folder) = folder else { return Ok(()) };
    let Ok(key) = Key::new(folder.as_str()) else { return Ok(()) };
    // Whoever may read nothing here is told so when the file is read.
    let Some(readable) = visitor.readable(folder.as_bytes()).map(<[u8]>::to_vec) else { return Ok(()) };
    let state = node.state();
    let is_folder = blocking(move || {
        Ok(state::get(&*state, &key)?.is_none()
            && state::has_bucket(&*state, folder.as_bytes())?
            && !state::list(&*state, &readable, &[], 1, usize::MAX)?.is_empty())
    });
    match is_folder.await.map_err(refused)? {
        true => Err(s3_error!(
            NoSuchKey,
            "this is a folder and no file; {}latest shows its newest picture",
            uri.path()
        )),
        false => Ok(()),
    }
}

/// The text after the first slash of an address.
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
        let is_spared = |method, address: &str| spare_buckets(&method, &address.parse().unwrap()).is_err();
        for address in ["/cams", "/cams/", "/picture.jpg", "/cams?versioning", "/c%61ms%2F"] {
            assert!(is_spared(Method::PUT, address) && is_spared(Method::DELETE, address), "{address}");
            assert!(!is_spared(Method::GET, address), "{address}");
        }
        for address in ["/cams/1.jpg", "/cams/front/", "/cams%2F1.jpg", "/cams//"] {
            assert!(!is_spared(Method::PUT, address) && !is_spared(Method::DELETE, address), "{address}");
        }
    }
}

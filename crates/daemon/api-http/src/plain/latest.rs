//! `/BUCKET/PATH/latest`: the newest picture of a folder, for pages and screens that always show it.
//!
//! A key of this name takes precedence.

use hyper::Uri;
use s3s::{S3Error, s3_error};
use store::{Handle, Key, LATEST_NAME, visible};

use crate::{errors::to_s3, parse::percent::decoded};

/// Returns the folder of a path that ends with `/latest`.
pub fn folder_of(path: &str) -> Option<&str> {
    path.strip_suffix(LATEST_NAME).filter(|folder| folder.ends_with('/'))
}

/// Resolves a URL that ends with `/latest` to the key of the folder's newest picture. Returns `None` for any
/// other URL, or if a key of that very name exists. Fails if the folder has no picture.
pub async fn find(store: &Handle, uri: &Uri) -> Result<Option<String>, S3Error> {
    let Some(path) = decoded(uri.path().trim_start_matches('/')) else { return Ok(None) };
    let Some(folder) = folder_of(&path) else { return Ok(None) };

    let Ok(key) = Key::new(path.as_str()) else { return Ok(None) };
    if visible(store.view(move |view| view.head(&key)).await).map_err(to_s3)?.is_some() {
        return Ok(None);
    }

    match store.latest(folder.to_owned()).await.map_err(to_s3)? {
        Some(picture) => Ok(Some(picture.key)),
        None => Err(s3_error!(NoSuchKey, "there is no picture in this folder")),
    }
}

//! `/BUCKET/PATH/latest`: the newest picture of a folder, for pages and screens that always show it.
//!
//! Only pictures that lie directly in the folder count, not those in folders below it. A key of this name goes
//! before.

use std::sync::Arc;

use hyper::Uri;
use node::{Node, requests::blocking};
use replica::{Key, state};
use s3s::{S3Error, s3_error};

use crate::{
    Visitor,
    failures::refused,
    folders::{Folder, View, newest},
    parse::address::decoded,
};

const NAME: &str = "latest";

/// The key that such an address stands for; `None` if it is an ordinary one.
pub async fn find(node: &Arc<Node>, visitor: &Visitor, uri: &Uri) -> Result<Option<String>, S3Error> {
    let Some(asked) = decoded(uri.path().trim_start_matches('/')) else { return Ok(None) };
    let Some(folder) = asked.strip_suffix(NAME).filter(|folder| folder.ends_with('/')) else {
        return Ok(None);
    };
    // Whoever may read nothing here is told so when the ordinary key is read.
    let (Some(readable), Ok(key)) = (visitor.readable(folder.as_bytes()), Key::new(asked.as_str())) else {
        return Ok(None);
    };
    let (state, blobs) = (node.state(), node.blobs().files.clone());
    let (folder, readable) = (folder.as_bytes().to_vec(), readable.to_vec());
    let found = blocking(move || {
        if state::get(&*state, &key)?.is_some() {
            return Ok(None);
        }
        let view = View::new(&*state, Some(&blobs), 0);
        Ok(Some(newest(&view, &Folder::new(&folder, &readable))?.map(|picture| picture.key)))
    });
    match found.await.map_err(refused)? {
        None => Ok(None),
        Some(Some(picture)) => Ok(Some(picture)),
        Some(None) => Err(s3_error!(NoSuchKey, "there is no picture in this folder")),
    }
}

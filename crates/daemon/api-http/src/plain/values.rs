//! `GET /BUCKET/FOLDER/?values`: the keys below a folder with their small values, as JSON, in pages.
//!
//! Each page shows one moment. Keys that are not UTF-8 are left out, because no URL can name them.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hyper::{Response, Uri};
use percent_encoding::percent_encode;
use s3s::{Body, S3Result, s3_error};
use serde::Serialize;
use store::{Handle, Record, Value, keys::successor};

use super::{parameters, paths};
use crate::{
    errors::to_s3,
    parse::percent::{ESCAPED, encoded},
    responses::json_response,
    s3::etag,
};

const PAGE_ITEMS_MAX: usize = 1_000;
/// A page ends with the item that takes its keys and values beyond this.
const PAGE_BYTES: usize = 256 << 10;

#[derive(Serialize)]
struct Page {
    items: Vec<Item>,
    /// The path and query of the next page; `None` on the last one.
    next: Option<String>,
}

#[derive(Serialize)]
struct Item {
    key: String,
    /// `None` for a large value.
    value: Option<String>,
    /// `base64` if the value is not text.
    #[serde(skip_serializing_if = "Option::is_none")]
    encoding: Option<&'static str>,
    size: u64,
    /// With its quotes, as `If-Match` takes it.
    etag: String,
    /// The seconds until the key expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl: Option<u64>,
}

pub fn is_requested(uri: &Uri) -> bool {
    parameters::find(uri, "values").is_some()
}

/// Returns the page that begins after the key in the parameter `after`, and has at most `limit` items.
pub async fn list(store: &Handle, uri: &Uri) -> S3Result<Response<Body>> {
    let folder = paths::path(uri).filter(|path| path.ends_with('/'));
    let folder = folder
        .ok_or_else(|| s3_error!(InvalidArgument, "values lists a folder, so end its path with a slash"))?;
    let limit = limit(uri)?;
    let from = parameters::find(uri, "after").map(|after| successor(&after)).unwrap_or_default();

    let prefix = folder.clone().into_bytes();
    let read = store.view(move |view| {
        let records = view.records(&prefix, &from, limit, PAGE_BYTES)?;
        let Some((last, _)) = records.last() else { return Ok((records, None)) };
        let has_more = !view.list(&prefix, &successor(last), 1, usize::MAX)?.is_empty();
        let resume_after = has_more.then(|| last.clone());
        Ok((records, resume_after))
    });
    let (records, resume_after) = read.await.map_err(to_s3)?;

    let mut items = Vec::new();
    for (key, record) in records {
        let Ok(key) = String::from_utf8(key) else { continue };
        items.push(item(key, store.time_to_live_s(&record).await, &record));
    }
    let next = resume_after.map(|key| {
        format!("/{}?values&limit={limit}&after={}", encoded(&folder), percent_encode(&key, ESCAPED))
    });
    Ok(json_response(&Page { items, next }))
}

fn limit(uri: &Uri) -> S3Result<usize> {
    let Some(text) = parameters::find(uri, "limit") else { return Ok(PAGE_ITEMS_MAX) };
    match String::from_utf8_lossy(&text).parse() {
        Ok(limit @ 1..) => Ok(PAGE_ITEMS_MAX.min(limit)),
        _ => Err(s3_error!(InvalidArgument, "limit must be a number above 0")),
    }
}

fn item(key: String, ttl: Option<u64>, record: &Record) -> Item {
    let (value, encoding) = match &record.value {
        Value::Inline(bytes) => match rules::as_text(bytes) {
            Some(text) => (Some(text.to_owned()), None),
            None => (Some(STANDARD.encode(bytes)), Some("base64")),
        },
        Value::Blob { .. } | Value::Parts { .. } => (None, None),
    };
    let etag = format!("\"{}\"", etag(record).value());
    Item { key, value, encoding, size: record.value.size(), etag, ttl }
}

//! Lists and measures the buckets for the cluster view. These calls need an access key that may read
//! everything and, like all reads of stored data, a read barrier.

use hyper::Response;
use s3s::Body;
use serde::Serialize;
use store::{Access, Bucket, Handle, View, WhenFull, keys::successor};

use super::{
    error::PageError,
    json::json,
    params::{Params, position},
};

/// How many keys one call counts before it returns a position to continue from.
const COUNT_KEYS_MAX: usize = 5_000;
/// The limit on keys in one batch of that count; `SCAN_BYTES` limits the batch's bytes.
const SCAN_KEYS: usize = 250;
const SCAN_BYTES: usize = 1 << 20;

#[derive(Serialize)]
struct ShownBucket {
    name: String,
    /// `None` unless the bucket has rules and is fully indexed. The page then calls `/-/bucket-size`.
    size: Option<BucketSize>,
    keep_s: Option<u64>,
    max_bytes: Option<u64>,
    deletes_oldest: bool,
}

#[derive(Debug, Default, PartialEq, Serialize)]
struct BucketSize {
    files: u64,
    bytes: u64,
    /// The position at which the next call continues; `None` if the count is complete.
    next: Option<String>,
}

/// Answers `/-/buckets` with each bucket's rules and, if known, its size.
pub async fn list(store: &Handle) -> Result<Response<Body>, PageError> {
    store.principal().check(Access::Read, b"")?;

    let show = |bucket: Bucket| {
        let usage = if bucket.is_being_indexed { None } else { bucket.usage };
        ShownBucket {
            name: bucket.name,
            size: usage.map(|usage| BucketSize { files: usage.values, bytes: usage.bytes, next: None }),
            keep_s: bucket.rules.keep_s,
            max_bytes: bucket.rules.max_bytes,
            deletes_oldest: bucket.rules.when_full == WhenFull::DeleteOldest,
        }
    };
    Ok(json(&store.buckets().await?.into_iter().map(show).collect::<Vec<_>>()))
}

/// Answers `/-/bucket-size`: counts one part of a bucket, from the position `from`.
pub async fn size(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    store.principal().check(Access::Read, b"")?;
    let prefix = format!("{}/", params.text("bucket")?);
    let from = params.position("from")?.unwrap_or_default();
    Ok(json(&store.view(move |view| count(view, prefix.as_bytes(), from, COUNT_KEYS_MAX)).await?))
}

/// Counts the files and bytes under `prefix`, starting at `from`. Stops after the batch that reaches
/// `keys_max`.
fn count(view: View<'_>, prefix: &[u8], mut from: Vec<u8>, keys_max: usize) -> store::Result<BucketSize> {
    let mut size = BucketSize::default();
    while size.files < keys_max as u64 {
        let heads = view.list(prefix, &from, SCAN_KEYS.min(keys_max), SCAN_BYTES)?;
        let Some((last, _)) = heads.last() else { return Ok(size) };
        from = successor(last);
        size.files += heads.len() as u64;
        size.bytes = heads.iter().fold(size.bytes, |sum, (_, head)| sum.saturating_add(head.meta.size));
    }
    Ok(BucketSize { next: Some(position(&from)), ..size })
}

#[cfg(test)]
mod tests {
    use store::fixture::Fixture;

    use super::*;

    #[test]
    fn count_continues_where_it_stopped() {
        let fixture = Fixture::named([&b"cams/a"[..], b"cams/b\xff", b"cams/c", b"cams2/d"]);
        let first = count(fixture.view(), b"cams/", Vec::new(), 2).unwrap();
        assert_eq!((first.files, first.bytes), (2, 10));
        let rest = count(fixture.view(), b"cams/", hex::decode(first.next.unwrap()).unwrap(), 2).unwrap();
        assert_eq!(rest, BucketSize { files: 1, bytes: 5, next: None });
    }
}

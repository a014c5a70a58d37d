//! `ListObjects` and `ListObjectsV2`. They differ in how a client asks for the next page: with the last key
//! that it has received (the marker), or with a continuation token, which is the next position in base64.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use s3s::{
    S3Request, S3Response, S3Result,
    dto::{
        CommonPrefix, ListObjectsInput, ListObjectsOutput, ListObjectsV2Input, ListObjectsV2Output, Object,
        ObjectStorageClass,
    },
    s3_error,
};
use store::Handle;

use super::{
    Reply,
    buckets::owner,
    conditions::{date, shown_etag},
    listing::{Entry, ListQuery, ObjectPage, page, resume},
    xml_escape::KeyEncoding,
};
use crate::errors::to_s3;

/// The most entries on one page of objects, uploads or parts.
pub const PAGE_ITEMS_MAX: i32 = 1_000;

pub async fn list_objects_v1(
    store: &Handle,
    request: S3Request<ListObjectsInput>,
) -> Reply<ListObjectsOutput> {
    let input = &request.input;
    let prefix = input.prefix.clone().unwrap_or_default();
    let delimiter = input.delimiter.clone().unwrap_or_default();
    let bucket = format!("{}/", input.bucket);
    let max = items_max(input.max_keys)?;
    let encoding = KeyEncoding::of(input.encoding_type.as_ref());
    let query = ListQuery {
        from: resume(input.marker.as_deref().unwrap_or_default(), &prefix, &delimiter),
        max: max as usize,
        bucket,
        prefix,
        delimiter,
        encoding,
    };

    let listing = store.view(move |view| page(view, &query)).await.map_err(to_s3)?;
    let is_truncated = listing.next.is_some();
    let next_marker = next_marker(&listing, input.delimiter.as_deref());
    let (contents, common_prefixes) = page_to_s3(listing, encoding, true, request.credentials.is_some());

    Ok(S3Response::new(ListObjectsOutput {
        name: Some(input.bucket.clone()),
        prefix: Some(encoding.encode(input.prefix.clone().unwrap_or_default())),
        marker: Some(encoding.encode(input.marker.clone().unwrap_or_default())),
        max_keys: Some(max),
        is_truncated: Some(is_truncated),
        contents: Some(contents),
        common_prefixes: Some(common_prefixes),
        delimiter: encoding.delimiter(input.delimiter.clone()),
        next_marker: next_marker.map(|marker| encoding.encode(marker)),
        encoding_type: input.encoding_type.clone(),
        ..Default::default()
    }))
}

pub async fn list_objects_v2(
    store: &Handle,
    request: S3Request<ListObjectsV2Input>,
) -> Reply<ListObjectsV2Output> {
    let input = &request.input;
    let prefix = input.prefix.clone().unwrap_or_default();
    let delimiter = input.delimiter.clone().unwrap_or_default();
    let from = match &input.continuation_token {
        Some(token) => URL_SAFE_NO_PAD
            .decode(token)
            .map_err(|_| s3_error!(InvalidArgument, "the continuation token is not one of this store"))?,
        None => resume(input.start_after.as_deref().unwrap_or_default(), &prefix, &delimiter),
    };

    let bucket = format!("{}/", input.bucket);
    let max = items_max(input.max_keys)?;
    let encoding = KeyEncoding::of(input.encoding_type.as_ref());
    let query = ListQuery { max: max as usize, bucket, prefix, delimiter, from, encoding };

    let listing = store.view(move |view| page(view, &query)).await.map_err(to_s3)?;
    let count = listing.entries.len();
    let next = listing.next.as_ref().map(|next| URL_SAFE_NO_PAD.encode(next));
    let (contents, common_prefixes) =
        page_to_s3(listing, encoding, input.fetch_owner.unwrap_or_default(), request.credentials.is_some());

    Ok(S3Response::new(ListObjectsV2Output {
        name: Some(input.bucket.clone()),
        prefix: Some(encoding.encode(input.prefix.clone().unwrap_or_default())),
        max_keys: Some(max),
        key_count: Some(count as i32),
        continuation_token: input.continuation_token.clone(),
        is_truncated: Some(next.is_some()),
        next_continuation_token: next,
        contents: Some(contents),
        common_prefixes: Some(common_prefixes),
        delimiter: encoding.delimiter(input.delimiter.clone()),
        encoding_type: input.encoding_type.clone(),
        start_after: input.start_after.clone().map(|after| encoding.encode(after)),
        ..Default::default()
    }))
}

/// Returns the page size for a request. `PAGE_ITEMS_MAX` is both the default and the limit.
pub fn items_max(requested: Option<i32>) -> S3Result<i32> {
    match requested.unwrap_or(PAGE_ITEMS_MAX) {
        requested @ 0.. => Ok(requested.min(PAGE_ITEMS_MAX)),
        _ => Err(s3_error!(InvalidArgument, "the page size must not be negative")),
    }
}

/// Returns the `NextMarker` of `ListObjects`: the last entry of a truncated page. As in S3, it is only sent
/// with a delimiter. Without one, clients continue after the page's last key.
fn next_marker(page: &ObjectPage, delimiter: Option<&str>) -> Option<String> {
    let is_sent = page.next.is_some() && delimiter.is_some_and(|delimiter| !delimiter.is_empty());
    if !is_sent {
        return None;
    }
    page.entries.last().map(|(Entry::Object { key, .. } | Entry::Folder(key))| key.clone())
}

/// Splits a page into S3's objects and common prefixes (folders).
fn page_to_s3(
    page: ObjectPage,
    encoding: KeyEncoding,
    with_owner: bool,
    is_signed: bool,
) -> (Vec<Object>, Vec<CommonPrefix>) {
    let mut objects = Vec::new();
    let mut folders = Vec::new();
    for entry in page.entries {
        match entry {
            Entry::Folder(prefix) => folders.push(CommonPrefix { prefix: Some(encoding.encode(prefix)) }),
            Entry::Object { key, size, etag, written } => objects.push(Object {
                key: Some(encoding.encode(key)),
                size: Some(size as i64),
                e_tag: Some(shown_etag(etag, is_signed)),
                last_modified: Some(date(written)),
                owner: with_owner.then(owner),
                storage_class: Some(ObjectStorageClass::from_static(ObjectStorageClass::STANDARD)),
                ..Default::default()
            }),
        }
    }
    (objects, folders)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_page_is_named_only_with_a_delimiter() {
        let page =
            |next| ObjectPage { entries: vec![Entry::Folder("a/".into()), Entry::Folder("b/".into())], next };
        assert_eq!(next_marker(&page(Some(b"c".to_vec())), Some("/")).as_deref(), Some("b/"));
        assert_eq!(next_marker(&page(None), Some("/")), None);
        for none in [None, Some("")] {
            assert_eq!(next_marker(&page(Some(b"c".to_vec())), none), None);
        }
    }

    #[test]
    fn a_page_has_at_most_a_thousand_entries() {
        assert_eq!(items_max(None).unwrap(), 1_000);
        assert_eq!(items_max(Some(0)).unwrap(), 0);
        assert_eq!(items_max(Some(5_000)).unwrap(), 1_000);
        assert!(items_max(Some(-1)).is_err());
    }
}

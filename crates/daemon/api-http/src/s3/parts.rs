//! The S3 calls that begin a multipart upload, add parts to it, or abort it. `super::complete` completes it.
//!
//! An access key that may only add objects can make all of these calls for a key that does not exist. It
//! cannot complete an upload that would replace an object.

use s3s::{
    S3Request, S3Response, S3Result,
    dto::{
        AbortMultipartUploadInput, AbortMultipartUploadOutput, CopyPartResult, CreateMultipartUploadInput,
        CreateMultipartUploadOutput, ETag, Range, UploadPartCopyInput, UploadPartCopyOutput, UploadPartInput,
        UploadPartOutput,
    },
    s3_error,
};
use store::{Access, Handle, Metadata, Multipart, PARTS_MAX, UploadedValue, now};
use tokio_stream::StreamExt as _;

use super::{
    Reply,
    checksums::{ExpectedChecksums, receive},
    conditions::{Precondition, ReadConditions, date},
    copy::{source, source_key},
    errors::older_than_bucket,
    headers::{kept, map},
    keys::{may, object_key},
    payload::Payload,
    xml_escape::KeyEncoding,
};
use crate::{errors::to_s3, parse::signature::sender_lag_ms};

pub async fn begin(
    store: &Handle,
    request: S3Request<CreateMultipartUploadInput>,
) -> Reply<CreateMultipartUploadOutput> {
    let input = &request.input;
    // The responses to this call and to `CompleteMultipartUpload` contain the key in XML, without URL
    // encoding.
    if !KeyEncoding::Plain.can_hold(&input.key) {
        return Err(s3_error!(
            InvalidArgument,
            "a key with control characters cannot be uploaded in parts; upload it in one request, or rename it"
        ));
    }

    if super::objects::must_rename(
        store,
        &format!("{}/{}", input.bucket, input.key),
        request.credentials.is_some(),
    ) {
        return Err(s3_error!(
            InvalidArgument,
            "latest is the address of the newest picture; choose another name"
        ));
    }

    let key = object_key(&input.bucket, &input.key)?;
    let precondition = Precondition::of(&request.headers, store, &key)?;
    let headers = kept(&request.headers, request.credentials.is_some())?;
    // Fail before any part is sent. The completion checks its own precondition.
    precondition.condition_for(store, &input.bucket, &key, &request.headers, None).await?;

    let metadata = Metadata { headers, ..Metadata::written(now()) };
    let lag_ms = sender_lag_ms(&request.headers, now().ms);
    if store.would_evict_newer(&key, None, &metadata, lag_ms).await.map_err(to_s3)? {
        return Err(older_than_bucket());
    }

    let id = store.begin_multipart(key, metadata).await.map_err(to_s3)?;
    Ok(S3Response::new(CreateMultipartUploadOutput {
        bucket: Some(input.bucket.clone()),
        key: Some(input.key.clone()),
        upload_id: Some(id),
        ..Default::default()
    }))
}

pub async fn put(store: &Handle, request: S3Request<UploadPartInput>) -> Reply<UploadPartOutput> {
    let input = &request.input;
    let key = object_key(&input.bucket, &input.key)?;
    may(store, Access::Add, &key)?;
    let number = number(input.part_number)?;
    let upload = store.multipart(Access::Add, &input.upload_id, &key).await.map_err(to_s3)?;

    let expected = ExpectedChecksums::of(&request.headers, request.trailing_headers.clone())?;
    let part = store.upload_part(&upload, number, expected.length).await.map_err(to_s3)?;
    let (value, checksum_headers) =
        receive(part, Payload::of(&request.extensions, request.input.body), expected).await?;

    let etag = add_part(store, &upload, number, value).await?;
    let output = UploadPartOutput { e_tag: Some(etag), ..Default::default() };
    Ok(S3Response::with_headers(output, map(&checksum_headers)))
}

/// Handles `UploadPartCopy`: makes a part from a range of an object. Unlike `CopyObject`, it copies the
/// bytes, because the range need not align with the source's blobs.
pub async fn copy(store: &Handle, request: S3Request<UploadPartCopyInput>) -> Reply<UploadPartCopyOutput> {
    let input = &request.input;
    let key = object_key(&input.bucket, &input.key)?;
    may(store, Access::Add, &key)?;
    let number = number(input.part_number)?;
    let upload = store.multipart(Access::Add, &input.upload_id, &key).await.map_err(to_s3)?;

    let from = source_key(store, &input.copy_source)?;
    let conditions = ReadConditions::of(&request.headers, "x-amz-copy-source-")?;
    let source = source(store, &from, &key, &conditions).await?;
    let (start, length) = copy_range(input.copy_source_range.as_deref(), source.record.value.size())?;

    let copying = async {
        let mut part = store.upload_part(&upload, number, Some(length)).await?;
        let mut chunks = store.download(&source, start, length).await?;
        while let Some(chunk) = chunks.next().await {
            part.write(chunk?).await?;
        }
        part.finish(None).await
    };
    let value = copying.await.map_err(to_s3)?;

    let etag = add_part(store, &upload, number, value).await?;
    let result = CopyPartResult { e_tag: Some(etag), last_modified: Some(date(now())), ..Default::default() };
    Ok(S3Response::new(UploadPartCopyOutput { copy_part_result: Some(result), ..Default::default() }))
}

pub async fn abort(
    store: &Handle,
    request: S3Request<AbortMultipartUploadInput>,
) -> Reply<AbortMultipartUploadOutput> {
    let input = &request.input;
    let key = object_key(&input.bucket, &input.key)?;

    let upload = store.multipart(Access::Add, &input.upload_id, &key).await.map_err(to_s3)?;
    store.abort_multipart(&upload).await.map_err(to_s3)?;
    Ok(S3Response::new(AbortMultipartUploadOutput::default()))
}

/// Adds a part to an upload, and returns its ETag.
async fn add_part(store: &Handle, upload: &Multipart, number: u16, part: UploadedValue) -> S3Result<ETag> {
    let etag = ETag::Strong(hex::encode(part.md5()));
    store.put_part(upload, number, part).await.map(|()| etag).map_err(to_s3)
}

/// Validates a part's number.
fn number(number: i32) -> S3Result<u16> {
    let valid_number = u16::try_from(number).ok().filter(|number| (1..=PARTS_MAX).contains(number));
    valid_number.ok_or_else(|| {
        s3_error!(InvalidArgument, "the part's number is {number}, but must be from 1 to {PARTS_MAX}")
    })
}

/// Returns the offset and the length to copy. Unlike the range of a download, this one must lie entirely
/// within the object.
fn copy_range(range: Option<&str>, size: u64) -> S3Result<(u64, u64)> {
    match range.map(Range::parse) {
        None => Ok((0, size)),
        Some(Ok(Range::Int { first, last: Some(last) })) if last < size => Ok((first, last - first + 1)),
        Some(Ok(_)) => Err(s3_error!(InvalidRange, "the range to copy is not in the object")),
        Some(Err(_)) => {
            Err(s3_error!(InvalidArgument, "the range to copy is malformed: it must be bytes=FIRST-LAST"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_have_numbers_from_one_to_ten_thousand() {
        assert_eq!(number(1).unwrap(), 1);
        assert_eq!(number(10_000).unwrap(), 10_000);
        for wrong in [-1, 0, 10_001, 65_537] {
            assert!(number(wrong).is_err());
        }
    }

    #[test]
    fn a_copied_range_lies_in_the_object() {
        assert_eq!(copy_range(None, 10).unwrap(), (0, 10));
        assert_eq!(copy_range(Some("bytes=2-9"), 10).unwrap(), (2, 8));
        for wrong in ["bytes=2-10", "bytes=2-", "bytes=-2", "2-9"] {
            assert!(copy_range(Some(wrong), 10).is_err(), "{wrong}");
        }
    }
}

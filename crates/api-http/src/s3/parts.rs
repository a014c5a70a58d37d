//! Calls that begin an upload in parts, add parts to it, or give it up.
//!
//! Access keys that only store new objects may do all of this, for keys that do not exist. What they cannot
//! do is to complete an upload in the place of an object.

use std::sync::Arc;

use node::{
    Node,
    clock::now,
    objects::{self, Intake, Received, outgoing},
    requests::blocking,
    retention::Limit,
};
use replica::{
    About, Key, Operation, Value,
    state::{self, ObjectOutcome, Outcome, PARTS_MAX, Upload, UploadChange},
};
use s3s::{
    S3Request, S3Response, S3Result,
    dto::{
        AbortMultipartUploadInput, AbortMultipartUploadOutput, CopyPartResult, CreateMultipartUploadInput,
        CreateMultipartUploadOutput, ETag, Range, UploadPartCopyInput, UploadPartCopyOutput, UploadPartInput,
        UploadPartOutput,
    },
    s3_error,
};

use super::{
    Door,
    access::{may, object_key, visitor},
    checks::{Promise, receive},
    conditions::{Conditions, Demand, date, hex},
    copying::Source,
    errors::{declined, refused},
    headers::{kept, map},
    text::Text,
};
use crate::Access;

pub async fn begin(
    door: &Door,
    request: S3Request<CreateMultipartUploadInput>,
) -> S3Result<S3Response<CreateMultipartUploadOutput>> {
    let input = &request.input;
    // The answers to this call and to the last one have the key in them.
    if !Text::Plain.can_hold(&input.key) {
        return Err(s3_error!(
            InvalidArgument,
            "a key with control characters cannot be uploaded in parts; upload it whole, or rename it"
        ));
    }
    let key = object_key(&input.bucket, &input.key)?;
    let demand = Demand::of(&request.headers, visitor(&request), &key)?;
    let headers = kept(&request.headers, visitor(&request).is_signed)?;
    door.condition(&input.bucket, &key, &demand).await?;
    let ids = door.upload_ids().await?;
    let about = About { headers, ..About::written(now()) };
    let change = Operation::Upload(UploadChange::Begin { key, about });
    match objects::write(&door.node, change, None).await.map_err(refused)? {
        Outcome::Object(ObjectOutcome::Begun { upload }) => {
            Ok(S3Response::new(CreateMultipartUploadOutput {
                bucket: Some(input.bucket.clone()),
                key: Some(input.key.clone()),
                upload_id: Some(ids.id(upload)),
                ..Default::default()
            }))
        }
        other => Err(declined(other)),
    }
}

pub async fn put(door: &Door, request: S3Request<UploadPartInput>) -> S3Result<S3Response<UploadPartOutput>> {
    let input = &request.input;
    let key = object_key(&input.bucket, &input.key)?;
    may(visitor(&request), Access::Add, &key)?;
    let number = number(input.part_number)?;
    let upload = door.upload(&input.upload_id, &key).await?.id;
    let promise = Promise::of(&request.headers, request.trailing_headers.clone())?;
    let limit = Limit::of_part(&door.node, key.as_bytes(), (upload, number), promise.length)
        .await
        .map_err(refused)?;
    let (received, sums) = receive(Intake::for_part(&door.node, limit), request.input.body, promise).await?;
    let etag = add(&door.node, upload, number, received).await?;
    let output = UploadPartOutput { e_tag: Some(etag), ..Default::default() };
    Ok(S3Response::with_headers(output, map(&sums)))
}

/// Makes a part of a range of another object. It gets bytes of its own, because it begins and ends anywhere.
pub async fn copy(
    door: &Door,
    request: S3Request<UploadPartCopyInput>,
) -> S3Result<S3Response<UploadPartCopyOutput>> {
    let input = &request.input;
    let key = object_key(&input.bucket, &input.key)?;
    may(visitor(&request), Access::Add, &key)?;
    let number = number(input.part_number)?;
    let upload = door.upload(&input.upload_id, &key).await?.id;
    let source = Source::of(&input.copy_source, visitor(&request))?;
    let conditions = Conditions::of(&request.headers, "x-amz-copy-source-")?;
    let record = door.source(&source, &conditions).await?;
    let (start, length) = copied(input.copy_source_range.as_deref(), record.meta().size)?;
    let _place = door.place().await?;
    let limit =
        Limit::of_part(&door.node, key.as_bytes(), (upload, number), Some(length)).await.map_err(refused)?;
    let mut intake = Intake::for_part(&door.node, limit);
    let mut chunks = outgoing(&door.node, &record.value, start, length).await.map_err(refused)?;
    while let Some(chunk) = chunks.recv().await {
        intake.write(chunk.map_err(refused)?).await.map_err(refused)?;
    }
    let received = intake.finish().await.map_err(refused)?;
    if received.size != length {
        return Err(s3_error!(ServiceUnavailable, "the object to copy could not be read whole; try again"));
    }
    let etag = add(&door.node, upload, number, received).await?;
    let result = CopyPartResult { e_tag: Some(etag), last_modified: Some(date(now())), ..Default::default() };
    Ok(S3Response::new(UploadPartCopyOutput { copy_part_result: Some(result), ..Default::default() }))
}

pub async fn abort(
    door: &Door,
    request: S3Request<AbortMultipartUploadInput>,
) -> S3Result<S3Response<AbortMultipartUploadOutput>> {
    let input = &request.input;
    let key = object_key(&input.bucket, &input.key)?;
    may(visitor(&request), Access::Add, &key)?;
    let upload = door.upload(&input.upload_id, &key).await?.id;
    let change = Operation::Upload(UploadChange::Abort { upload });
    match objects::write(&door.node, change, None).await.map_err(refused)? {
        Outcome::Object(ObjectOutcome::Changed) => Ok(S3Response::new(AbortMultipartUploadOutput::default())),
        other => Err(declined(other)),
    }
}

/// Adds a part to an upload, in the place of an earlier one of this number. Returns its ETag.
async fn add(node: &Arc<Node>, upload: u64, number: u16, received: Received) -> S3Result<ETag> {
    let Value::Blob { hash, size } = received.value else { unreachable!("a part is always a blob") };
    let change = UploadChange::Part { upload, number, hash, size, md5: received.md5, at: now() };
    match objects::write(node, Operation::Upload(change), received.blob).await.map_err(refused)? {
        Outcome::Object(ObjectOutcome::Changed) => Ok(ETag::Strong(hex(&received.md5))),
        other => Err(declined(other)),
    }
}

fn number(number: i32) -> S3Result<u16> {
    let known = u16::try_from(number).ok().filter(|number| (1..=PARTS_MAX).contains(number));
    known.ok_or_else(|| s3_error!(InvalidArgument, "the number of a part is from 1 to {PARTS_MAX}"))
}

/// First byte and length of what is copied. Unlike the range of a download, this one must lie in the object.
fn copied(range: Option<&str>, size: u64) -> S3Result<(u64, u64)> {
    match range.map(Range::parse) {
        None => Ok((0, size)),
        Some(Ok(Range::Int { first, last: Some(last) })) if last < size => Ok((first, last - first + 1)),
        Some(Ok(_)) => Err(s3_error!(InvalidRange, "the range to copy is not in the object")),
        Some(Err(_)) => Err(s3_error!(InvalidArgument, "the range to copy has the form bytes=FIRST-LAST")),
    }
}

impl Door {
    /// The upload that a client names, if it is open and is for this key.
    pub async fn upload(&self, id: &str, key: &Key) -> S3Result<Upload> {
        let missing = || s3_error!(NoSuchUpload, "there is no such upload");
        let number = self.upload_ids().await?.number(id).ok_or_else(missing)?;
        let state = self.node.state();
        let upload = blocking(move || state::upload(&*state, number)).await.map_err(refused)?;
        upload.filter(|upload| upload.key == *key).ok_or_else(missing)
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
        assert_eq!(copied(None, 10).unwrap(), (0, 10));
        assert_eq!(copied(Some("bytes=2-9"), 10).unwrap(), (2, 8));
        for wrong in ["bytes=2-10", "bytes=2-", "bytes=-2", "2-9"] {
            assert!(copied(Some(wrong), 10).is_err(), "{wrong}");
        }
    }
}

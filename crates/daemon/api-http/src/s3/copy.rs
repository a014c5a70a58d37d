//! `CopyObject`. No bytes are moved: the copy refers to the same blobs as its source.
//!
//! The source's revision is checked when the copy is applied. So a copy is never half old and half new, and
//! its blobs cannot be garbage-collected in between.

use s3s::{
    S3Request, S3Response, S3Result,
    dto::{CopyObjectInput, CopyObjectOutput, CopyObjectResult, CopySource, MetadataDirective},
    s3_error,
};
use store::{Access, Error, Handle, Key, Metadata, Object, Record, now, optional};

use super::{
    Reply,
    conditions::{ConditionResult, Precondition, ReadConditions, date, etag, shown_etag, written},
    errors::conflict,
    headers::{checksum, kept},
    keys::{may, no_version, object_key},
    objects::TRIES_MAX,
};
use crate::errors::to_s3;

/// Copies an object, and retries if the source or the target changes meanwhile. A copy onto itself changes
/// only the metadata, which is how programs set a file's time.
pub async fn copy(store: &Handle, request: S3Request<CopyObjectInput>) -> Reply<CopyObjectOutput> {
    let input = &request.input;
    let headers = &request.headers;
    let key = object_key(&input.bucket, &input.key)?;
    let precondition = Precondition::of(headers, store, &key)?;
    let from = source_key(store, &input.copy_source)?;

    let is_signed = request.credentials.is_some();
    let replaces_headers =
        input.metadata_directive.as_ref().map(MetadataDirective::as_str) == Some(MetadataDirective::REPLACE);
    let new_headers = if replaces_headers { Some(kept(headers, is_signed)?) } else { None };
    let conditions = ReadConditions::of(headers, "x-amz-copy-source-")?;

    for _ in 0..TRIES_MAX {
        let condition = precondition.condition(store, &input.bucket, &key).await?;
        let source = source(store, &from, &key, &conditions).await?;
        let metadata = metadata_of_copy(&source.record, new_headers.as_ref());
        let result = CopyObjectResult {
            e_tag: Some(shown_etag(etag(&source.record), is_signed)),
            last_modified: Some(date(metadata.written)),
            ..Default::default()
        };

        match store.copy(&source, key.clone(), condition, metadata).await {
            Ok(_) => {
                let output = CopyObjectOutput { copy_object_result: Some(result), ..Default::default() };
                return Ok(S3Response::new(output));
            }
            Err(Error::ConditionFalse(_) | Error::SourceChanged) => {}
            Err(error) => return Err(to_s3(error)),
        }
    }

    Err(conflict())
}

/// Returns the metadata for a copy, with the source's headers unless `new_headers` replaces them. The
/// checksum and the ETag always stay, because the bytes are the same.
fn metadata_of_copy(source: &Record, new_headers: Option<&Vec<(String, String)>>) -> Metadata {
    let old = source.metadata.clone().unwrap_or_default();
    let headers = match new_headers {
        Some(new_headers) => new_headers.iter().chain(checksum(&old)).cloned().collect(),
        None => old.headers.clone(),
    };
    Metadata { written: now(), etag: old.etag, headers }
}

/// Returns the key of the object to copy. Fails if the client may not read it.
pub fn source_key(store: &Handle, source: &CopySource) -> S3Result<Key> {
    let CopySource::Bucket { bucket, key, version_id } = source else {
        return Err(s3_error!(NotImplemented, "this source is not supported: it must be a bucket and a key"));
    };
    no_version(version_id.as_deref())?;
    let key = object_key(bucket, key)?;
    may(store, Access::Read, &key).map(|()| key)
}

/// Looks up the object to copy. Fails if it does not exist, or does not meet the conditions.
pub async fn source(store: &Handle, from: &Key, to: &Key, conditions: &ReadConditions) -> S3Result<Object> {
    let source = optional(store.copy_source(from, to).await).map_err(to_s3)?;
    let source = source.ok_or_else(|| s3_error!(NoSuchKey, "there is no object to copy"))?;
    match conditions.evaluate(&etag(&source.record), written(source.record.metadata.as_ref())) {
        ConditionResult::Fine => Ok(source),
        _ => Err(s3_error!(PreconditionFailed, "the object to copy does not meet the precondition")),
    }
}

#[cfg(test)]
mod tests {
    use store::{Etag, Value};

    use super::*;

    #[test]
    fn a_copy_with_new_headers_keeps_what_follows_from_the_bytes() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let headers = vec![pair("content-type", "text/plain"), pair("x-amz-checksum-crc32", "AAAAAA==")];
        let known = Metadata { headers, etag: Etag::Md5([1; 16]), ..Metadata::default() };
        let value = Value::Blob { hash: [2; 32], size: 3 };
        let source = Record {
            created: 1,
            modified: 1,
            expires: None,
            value,
            metadata: Some(known.clone()),
            ordinal: 0,
        };
        assert_eq!(metadata_of_copy(&source, None).headers, known.headers);

        let new = vec![pair("x-amz-meta-mtime", "1.5")];
        let copy = metadata_of_copy(&source, Some(&new));
        assert_eq!(copy.headers, [new[0].clone(), known.headers[1].clone()]);
        assert_eq!(copy.etag, known.etag);
    }
}

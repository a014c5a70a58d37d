//! Copies of objects. No byte is moved: the copy refers to the same blobs.
//!
//! Which value is copied is decided when the copy is applied, by the revision of its source. So a copy is
//! never half old and half new, and no collection comes between.

use node::{clock::now, objects, retention::Limit};
use replica::{
    About, Key, Operation,
    state::{ObjectOutcome, Outcome, Record},
};
use s3s::{
    S3Request, S3Response, S3Result,
    dto::{CopyObjectInput, CopyObjectOutput, CopyObjectResult, CopySource, MetadataDirective},
    s3_error,
};

use super::{
    Door,
    access::{may, no_version, object_key, visitor},
    conditions::{Conditions, Demand, Verdict, date, etag, written},
    errors::{conflict, declined, refused},
    headers::{checksum, kept},
    objects::TRIES_MAX,
};
use crate::{Access, Visitor};

/// A copy onto the object itself only changes its headers; so programs set the time of a file.
pub async fn copy(
    door: &Door,
    request: S3Request<CopyObjectInput>,
) -> S3Result<S3Response<CopyObjectOutput>> {
    let (input, headers) = (&request.input, &request.headers);
    let key = object_key(&input.bucket, &input.key)?;
    let demand = Demand::of(headers, visitor(&request), &key)?;
    let source = Source::of(&input.copy_source, visitor(&request))?;
    let is_new =
        input.metadata_directive.as_ref().map(MetadataDirective::as_str) == Some(MetadataDirective::REPLACE);
    let new = if is_new { Some(kept(headers, visitor(&request).is_signed)?) } else { None };
    let conditions = Conditions::of(headers, "x-amz-copy-source-")?;
    let mut condition = door.condition(&input.bucket, &key, &demand).await?;
    for _ in 0..TRIES_MAX {
        let record = door.source(&source, &conditions).await?;
        Limit::check_copy(&door.node, key.as_bytes(), record.value.size()).await.map_err(refused)?;
        let about = about(&record, new.as_ref());
        let result = CopyObjectResult {
            e_tag: Some(etag(&record)),
            last_modified: Some(date(about.written)),
            ..Default::default()
        };
        let from = source.key.clone();
        let operation =
            Operation::Copy { from, revision: record.modified, key: key.clone(), condition, about };
        match objects::write(&door.node, operation, None).await.map_err(refused)? {
            Outcome::Done(_) => {
                let output = CopyObjectOutput { copy_object_result: Some(result), ..Default::default() };
                return Ok(S3Response::new(output));
            }
            Outcome::ConditionFalse(_) | Outcome::Object(ObjectOutcome::SourceChanged) => {
                condition = door.condition_now(&input.bucket, &key, &demand).await?;
            }
            other => return Err(declined(other)),
        }
    }
    Err(conflict())
}

/// What is known of a copy: the same as of its source, or what the client says in its place. The bytes are
/// the same, and so are their checksum and ETag.
fn about(source: &Record, new: Option<&Vec<(String, String)>>) -> About {
    let old = source.about.clone().unwrap_or_default();
    let headers = match new {
        Some(new) => new.iter().chain(checksum(&old)).cloned().collect(),
        None => old.headers.clone(),
    };
    About { written: now(), etag: old.etag, headers }
}

/// An object that is copied, whole or in part.
pub struct Source {
    bucket: String,
    key: Key,
}

impl Source {
    /// An error if the caller may not read it.
    pub fn of(source: &CopySource, visitor: &Visitor) -> S3Result<Source> {
        let CopySource::Bucket { bucket, key, version_id } = source else {
            return Err(s3_error!(NotImplemented, "the source of a copy is a bucket and a key"));
        };
        no_version(version_id.as_deref())?;
        let key = object_key(bucket, key)?;
        may(visitor, Access::Read, &key)?;
        Ok(Source { bucket: bucket.to_string(), key })
    }
}

impl Door {
    /// The source as it is now, if it meets the conditions.
    pub async fn source(&self, source: &Source, conditions: &Conditions) -> S3Result<Record> {
        let record = self.find(&source.bucket, &source.key).await?;
        let record = record.ok_or_else(|| s3_error!(NoSuchKey, "there is no object to copy"))?;
        match conditions.judge(&etag(&record), written(record.about.as_ref())) {
            Verdict::Fine => Ok(record),
            _ => Err(s3_error!(PreconditionFailed, "the object to copy is not as demanded")),
        }
    }
}

#[cfg(test)]
mod tests {
    use replica::{Etag, Value};

    use super::*;

    #[test]
    fn a_copy_with_new_headers_keeps_what_follows_from_the_bytes() {
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let headers = vec![pair("content-type", "text/plain"), pair("x-amz-checksum-crc32", "AAAAAA==")];
        let known = About { headers, etag: Etag::Md5([1; 16]), ..About::default() };
        let value = Value::Blob { hash: [2; 32], size: 3 };
        let source =
            Record { created: 1, modified: 1, expires: None, value, about: Some(known.clone()), ordinal: 0 };
        assert_eq!(about(&source, None).headers, known.headers);
        let new = vec![pair("x-amz-meta-mtime", "1.5")];
        let copy = about(&source, Some(&new));
        assert_eq!(copy.headers, [new[0].clone(), known.headers[1].clone()]);
        assert_eq!(copy.etag, known.etag);
    }
}

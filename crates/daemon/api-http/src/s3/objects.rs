//! The S3 calls that store and delete objects. Presigned POST shares `write` with `PutObject`.

use std::time::Duration;

use hyper::{
    HeaderMap,
    header::{CONTENT_TYPE, LOCATION},
};
use s3s::{
    S3Error, S3ErrorCode, S3Request, S3Response, S3Result,
    dto::{
        DeleteObjectInput, DeleteObjectOutput, DeleteObjectsInput, DeleteObjectsOutput, DeletedObject, ETag,
        ETagCondition, Error, ObjectIdentifier, PutObjectInput, PutObjectOutput,
    },
    s3_error,
};
use store::{Access, CAMERA_BUCKET, Condition, Handle, Key, Metadata, now};
use tokio::task::JoinSet;

use super::{
    Reply,
    buckets::require_bucket,
    checksums::{BodySource, ExpectedChecksums, receive},
    conditions::{Precondition, etags},
    errors::{conflict, older_than_bucket},
    headers::{kept, map},
    keys::{may, no_version, object_key},
    payload::Payload,
    xml_escape::readable,
};
use crate::{
    errors::to_s3,
    parse::{percent::encoded, signature::sender_lag_ms},
};

/// The most attempts at a write whose object keeps changing concurrently.
pub const TRIES_MAX: usize = 5;
/// S3's limit for the keys in one `DeleteObjects` request.
const DELETED_MAX: usize = 1_000;
const CONCURRENT_DELETES_MAX: usize = 16;

/// A request extension: the time after which the object of a plain PUT is deleted.
#[derive(Clone, Copy)]
pub struct TimeToLive(pub Duration);

pub async fn put(store: &Handle, request: S3Request<PutObjectInput>) -> Reply<PutObjectOutput> {
    let input = request.input;
    let headers = &request.headers;
    let expected = ExpectedChecksums::of(headers, request.trailing_headers)?;
    let is_signed = request.credentials.is_some();
    let ttl = request.extensions.get().map(|TimeToLive(ttl)| *ttl);
    let object =
        NewObject { bucket: &input.bucket, name: &input.key, headers, is_signed, size: expected.length, ttl };

    let (md5, response_headers) =
        write(store, object, expected, Payload::of(&request.extensions, input.body)).await?;
    let output = PutObjectOutput { e_tag: Some(ETag::Strong(md5)), ..Default::default() };
    Ok(S3Response::with_headers(output, map(&response_headers)))
}

/// An object to be stored by one request.
pub struct NewObject<'a> {
    pub bucket: &'a str,
    /// The object's key without the bucket.
    pub name: &'a str,
    pub headers: &'a HeaderMap,
    /// False for a plain request, which has a password instead of a signature.
    pub is_signed: bool,
    /// A lower bound of the size in bytes, if one is known. It is exact for a PUT.
    pub size: Option<u64>,
    /// The time after which the object is deleted.
    pub ttl: Option<Duration>,
}

/// Receives and stores an object. Returns its MD5 in hex, and headers for the response: the verified
/// checksums, and `Location` if the object was stored under another name.
pub async fn write(
    store: &Handle,
    object: NewObject<'_>,
    expected: ExpectedChecksums,
    body: impl BodySource,
) -> S3Result<(String, Vec<(String, String)>)> {
    let NewObject { bucket, name, headers, is_signed, size, ttl } = object;
    let key = object_key(bucket, name)?;
    let precondition = Precondition::of(headers, store, &key)?;
    let mut metadata = Metadata { headers: kept(headers, is_signed)?, ..Metadata::written(now()) };

    // A camera that may only add files cannot choose another name if this one is taken, and would lose the
    // picture. So the node chooses one.
    let path = format!("{bucket}/{name}");
    let content_type = headers.get(CONTENT_TYPE);
    let must_rename = must_rename(store, &path, is_signed);
    let may_rename = must_rename
        || !is_signed
            && precondition == Precondition::Absent(S3ErrorCode::AccessDenied)
            && store.needs_free_name(&path, content_type.and_then(|given| given.to_str().ok()));

    // Check before receiving the body, so that the client does not send it in vain.
    let condition = if may_rename {
        store.existing(&key).await.map(|_| Condition::Absent).map_err(to_s3)?
    } else {
        precondition.condition_for(store, bucket, &key, headers, size).await?
    };
    if store
        .would_evict_newer(&key, size, &metadata, sender_lag_ms(headers, now().ms))
        .await
        .map_err(to_s3)?
    {
        return Err(older_than_bucket());
    }

    let upload = store.upload(&key, size).await.map_err(to_s3)?;
    let (mut uploaded, checksum_headers) = receive(upload, body, expected).await?;
    metadata.headers.extend(checksum_headers.iter().cloned());
    metadata.written = now();

    let mut response_headers = checksum_headers;
    let stored = match ttl {
        None if must_rename => Err(store::Error::ConditionFalse(None)),
        None => store.put(key.clone(), &mut uploaded, condition, metadata.clone()).await.map(drop),
        Some(ttl) => store.put_expiring(key.clone(), &uploaded, condition, metadata.clone(), ttl).await,
    };
    match stored {
        Err(store::Error::ConditionFalse(_)) if must_rename || may_rename && uploaded.size() > 0 => {
            let added = store.add(&path, &mut uploaded, metadata).await.map_err(to_s3)?;
            response_headers.push((LOCATION.to_string(), format!("/{}", encoded(&added.key))));
        }
        Err(store::Error::ConditionFalse(_)) => {
            // Report the precondition's own error if it no longer holds.
            precondition.condition(store, bucket, &key).await?;
            return Err(conflict());
        }
        result => result.map_err(to_s3)?,
    }

    Ok((hex::encode(uploaded.md5()), response_headers))
}

/// Returns whether an object may not have this key, because it would hide the newest picture. Outside of the cameras'
/// bucket, a signed request keeps the name, since the mirror of another cluster relies on that.
pub fn must_rename(store: &Handle, path: &str, is_signed: bool) -> bool {
    store.is_reserved_name(path) && (!is_signed || path.split('/').next() == Some(CAMERA_BUCKET))
}

/// Handles `DeleteObject`. A missing object is no error, unless the request has `If-Match`.
pub async fn delete(store: &Handle, request: S3Request<DeleteObjectInput>) -> Reply<DeleteObjectOutput> {
    let input = &request.input;
    no_version(input.version_id.as_deref())?;
    let precondition = etags(&request.headers, "if-match")?.map_or(Precondition::Nothing, Precondition::Same);
    let key = object_key(&input.bucket, &input.key)?;
    remove(store, &input.bucket, key, &precondition).await?;
    Ok(S3Response::new(DeleteObjectOutput::default()))
}

/// Handles `DeleteObjects`. Each key is deleted on its own, and the response lists those that failed.
pub async fn delete_many(
    store: &Handle,
    request: S3Request<DeleteObjectsInput>,
) -> Reply<DeleteObjectsOutput> {
    let DeleteObjectsInput { bucket, delete, .. } = request.input.clone();
    if delete.objects.len() > DELETED_MAX {
        return Err(s3_error!(MalformedXML, "too many objects: a request must name at most {DELETED_MAX}"));
    }
    require_bucket(store, &bucket).await?;

    let mut deleted = Vec::new();
    let mut errors = Vec::new();
    let mut record_result = |(key, result): (String, S3Result)| match result {
        Ok(()) => deleted.push(DeletedObject { key: Some(readable(key)), ..Default::default() }),
        Err(error) => errors.push(delete_error(key, &error)),
    };

    let mut tasks = JoinSet::new();
    for object in delete.objects {
        if tasks.len() == CONCURRENT_DELETES_MAX
            && let Some(outcome) = tasks.join_next().await
        {
            record_result(outcome.map_err(S3Error::internal_error)?);
        }
        let store = store.clone();
        let bucket = bucket.clone();
        tasks.spawn(async move {
            let result = delete_one(&store, &bucket, &object).await;
            (object.key, result)
        });
    }
    while let Some(outcome) = tasks.join_next().await {
        record_result(outcome.map_err(S3Error::internal_error)?);
    }

    let is_quiet = delete.quiet.unwrap_or_default();
    Ok(S3Response::new(DeleteObjectsOutput {
        deleted: Some(if is_quiet { Vec::new() } else { deleted }),
        errors: Some(errors),
        ..Default::default()
    }))
}

/// Deletes one object of a `DeleteObjects` request. The caller has checked that the bucket exists.
async fn delete_one(store: &Handle, bucket: &str, object: &ObjectIdentifier) -> S3Result {
    no_version(object.version_id.as_deref())?;
    if object.size.is_some() || object.last_modified_time.is_some() {
        return Err(s3_error!(NotImplemented, "only an ETag can be a condition"));
    }

    let key = object_key(bucket, &object.key)?;
    let precondition = object
        .e_tag
        .clone()
        .map_or(Precondition::Nothing, |etag| Precondition::Same(vec![ETagCondition::ETag(etag)]));
    remove(store, bucket, key, &precondition).await
}

/// Deletes a key if it meets the precondition, and retries if the object changes after the check.
async fn remove(store: &Handle, bucket: &str, key: Key, precondition: &Precondition) -> S3Result {
    may(store, Access::Change, &key)?;

    for _ in 0..TRIES_MAX {
        let condition = match precondition {
            Precondition::Nothing => Condition::Always,
            _ => precondition.condition(store, bucket, &key).await?,
        };
        match store.delete(key.clone(), condition).await {
            Ok(_) | Err(store::Error::NotFound) => return Ok(()),
            Err(store::Error::ConditionFalse(_)) => {}
            Err(error) => return Err(to_s3(error)),
        }
    }

    Err(conflict())
}

fn delete_error(key: String, error: &S3Error) -> Error {
    Error {
        key: Some(readable(key)),
        code: Some(error.code().as_str().to_owned()),
        message: error.message().map(str::to_owned),
        ..Default::default()
    }
}

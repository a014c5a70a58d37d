//! Calls that store and delete objects.

use node::{
    clock::now,
    objects::{self, Intake},
    retention::Limit,
};
use replica::{About, Condition, Key, Operation, state::Outcome};
use s3s::{
    S3Error, S3Request, S3Response, S3Result,
    dto::{
        DeleteObjectInput, DeleteObjectOutput, DeleteObjectsInput, DeleteObjectsOutput, DeletedObject, ETag,
        ETagCondition, Error, ObjectIdentifier, PutObjectInput, PutObjectOutput,
    },
    s3_error,
};
use tokio::task::JoinSet;

use super::{
    Door,
    access::{may, no_version, object_key, visitor},
    buckets::known,
    checks::{Promise, receive},
    conditions::{Demand, etags, hex},
    errors::{conflict, declined, refused},
    headers::{kept, map},
    text::readable,
};
use crate::{Access, Visitor};

/// How often a write is tried whose object changes all the time.
pub const TRIES_MAX: usize = 5;
/// Keys of one request, as S3 has it.
const DELETED_MAX: usize = 1_000;
/// How many of them are deleted at a time.
const AT_A_TIME: usize = 16;

pub async fn put(door: &Door, request: S3Request<PutObjectInput>) -> S3Result<S3Response<PutObjectOutput>> {
    let (bucket, headers) = (&request.input.bucket, &request.headers);
    let key = object_key(bucket, &request.input.key)?;
    let demand = Demand::of(headers, visitor(&request), &key)?;
    let mut own = kept(headers, visitor(&request).is_signed)?;
    // Looked at before the bytes come, so that none are sent in vain.
    let condition = door.condition(bucket, &key, &demand).await?;
    let promise = Promise::of(headers, request.trailing_headers.clone())?;
    let limit = Limit::of(&door.node, key.as_bytes(), promise.length).await.map_err(refused)?;
    let (received, sums) = receive(Intake::new(&door.node, limit), request.input.body, promise).await?;
    own.extend(sums.iter().cloned());
    let about = About { written: now(), etag: received.etag(), headers: own };
    let operation =
        Operation::Store { key: key.clone(), value: received.value, condition, about, in_bucket: true };
    match objects::write(&door.node, operation, received.blob).await.map_err(refused)? {
        Outcome::Done(_) => {}
        Outcome::ConditionFalse(_) => {
            door.condition_now(bucket, &key, &demand).await?;
            return Err(conflict());
        }
        other => return Err(declined(other)),
    }
    let output = PutObjectOutput { e_tag: Some(ETag::Strong(hex(&received.md5))), ..Default::default() };
    Ok(S3Response::with_headers(output, map(&sums)))
}

/// Deleting an object that does not exist is no error, unless it is demanded to be a certain one.
pub async fn delete(
    door: &Door,
    request: S3Request<DeleteObjectInput>,
) -> S3Result<S3Response<DeleteObjectOutput>> {
    let input = &request.input;
    no_version(input.version_id.as_deref())?;
    let demand = etags(&request.headers, "if-match")?.map_or(Demand::Nothing, Demand::Same);
    let key = object_key(&input.bucket, &input.key)?;
    may(visitor(&request), Access::Change, &key)?;
    let condition = door.condition(&input.bucket, &key, &demand).await?;
    remove(door, &input.bucket, key, &demand, condition).await?;
    Ok(S3Response::new(DeleteObjectOutput::default()))
}

pub async fn delete_many(
    door: &Door,
    request: S3Request<DeleteObjectsInput>,
) -> S3Result<S3Response<DeleteObjectsOutput>> {
    let DeleteObjectsInput { bucket, delete, .. } = request.input.clone();
    if delete.objects.len() > DELETED_MAX {
        return Err(s3_error!(MalformedXML, "a request deletes at most {DELETED_MAX} objects"));
    }
    known(door, visitor(&request), &bucket).await?;
    let (mut deleted, mut errors) = (Vec::new(), Vec::new());
    let mut note = |(key, result): (String, S3Result)| match result {
        Ok(()) => deleted.push(DeletedObject { key: Some(readable(key)), ..Default::default() }),
        Err(error) => errors.push(named(key, &error)),
    };
    let mut tasks = JoinSet::new();
    for object in delete.objects {
        if tasks.len() == AT_A_TIME
            && let Some(done) = tasks.join_next().await
        {
            note(done.map_err(S3Error::internal_error)?);
        }
        let (door, visitor, bucket) = (door.clone(), visitor(&request).clone(), bucket.clone());
        tasks.spawn(async move {
            let result = delete_one(&door, &visitor, &bucket, &object).await;
            (object.key, result)
        });
    }
    while let Some(done) = tasks.join_next().await {
        note(done.map_err(S3Error::internal_error)?);
    }
    let is_quiet = delete.quiet.unwrap_or_default();
    Ok(S3Response::new(DeleteObjectsOutput {
        deleted: Some(if is_quiet { Vec::new() } else { deleted }),
        errors: Some(errors),
        ..Default::default()
    }))
}

/// Deletes one of many, whose bucket exists.
async fn delete_one(door: &Door, visitor: &Visitor, bucket: &str, object: &ObjectIdentifier) -> S3Result {
    no_version(object.version_id.as_deref())?;
    if object.size.is_some() || object.last_modified_time.is_some() {
        return Err(s3_error!(NotImplemented, "only an ETag can be a condition"));
    }
    let key = object_key(bucket, &object.key)?;
    may(visitor, Access::Change, &key)?;
    match object.e_tag.clone().map(|etag| Demand::Same(vec![ETagCondition::ETag(etag)])) {
        None => remove(door, bucket, key, &Demand::Nothing, Condition::Always).await,
        Some(demand) => {
            let condition = door.condition(bucket, &key, &demand).await?;
            remove(door, bucket, key, &demand, condition).await
        }
    }
}

async fn remove(door: &Door, bucket: &str, key: Key, demand: &Demand, mut condition: Condition) -> S3Result {
    for _ in 0..TRIES_MAX {
        let operation = Operation::Delete { key: key.clone(), condition };
        match objects::write(&door.node, operation, None).await.map_err(refused)? {
            Outcome::Done(_) | Outcome::Absent => return Ok(()),
            Outcome::ConditionFalse(_) => condition = door.condition_now(bucket, &key, demand).await?,
            other => return Err(declined(other)),
        }
    }
    Err(conflict())
}

fn named(key: String, error: &S3Error) -> Error {
    Error {
        key: Some(readable(key)),
        code: Some(error.code().as_str().to_owned()),
        message: error.message().map(str::to_owned),
        ..Default::default()
    }
}

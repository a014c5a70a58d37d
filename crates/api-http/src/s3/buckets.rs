//! Calls for buckets.

use node::{clock, objects, requests::blocking};
use replica::{
    Operation,
    state::{self, Bucket, BucketChange, ObjectOutcome, Outcome},
};
use s3s::{
    S3Request, S3Response, S3Result,
    dto::{
        self, CreateBucketInput, CreateBucketOutput, DeleteBucketInput, DeleteBucketOutput,
        GetBucketLocationInput, GetBucketLocationOutput, GetBucketVersioningInput, GetBucketVersioningOutput,
        HeadBucketInput, HeadBucketOutput, ListBucketsInput, ListBucketsOutput, Owner,
    },
    s3_error,
};

use super::{
    Door,
    access::visitor,
    conditions::date,
    errors::{declined, refused},
    text::readable,
};
use crate::{Access, Visitor};

/// Clients may name any region and are told this one.
const REGION: &str = "us-east-1";

/// Whom everything belongs to, as S3 wants to name somebody.
pub fn owner() -> Owner {
    Owner { display_name: Some("rusty-kv".into()), id: Some("rusty-kv".into()) }
}

/// All buckets that the caller may know of. There are too few of them to show them in pages.
pub async fn list(
    door: &Door,
    request: S3Request<ListBucketsInput>,
) -> S3Result<S3Response<ListBucketsOutput>> {
    let state = door.node.state();
    let all = blocking(move || state::buckets(&*state)).await.map_err(refused)?;
    let prefix = request.input.prefix.clone().unwrap_or_default();
    let is_shown =
        |bucket: &Bucket| visitor(&request).knows_bucket(&bucket.name) && bucket.name.starts_with(&prefix);
    let shown = all.into_iter().filter(is_shown).map(|bucket| dto::Bucket {
        name: Some(bucket.name),
        creation_date: Some(date(bucket.made)),
        ..Default::default()
    });
    Ok(S3Response::new(ListBucketsOutput {
        buckets: Some(shown.collect()),
        owner: Some(owner()),
        prefix: request.input.prefix.clone().map(readable),
        ..Default::default()
    }))
}

pub async fn head(
    door: &Door,
    request: S3Request<HeadBucketInput>,
) -> S3Result<S3Response<HeadBucketOutput>> {
    known(door, visitor(&request), &request.input.bucket).await?;
    Ok(S3Response::new(HeadBucketOutput { bucket_region: Some(REGION.into()), ..Default::default() }))
}

/// Creating a bucket that exists changes nothing. Backup programs do it each time, also with access keys that
/// may not create any.
pub async fn create(
    door: &Door,
    request: S3Request<CreateBucketInput>,
) -> S3Result<S3Response<CreateBucketOutput>> {
    let name = request.input.bucket.clone();
    let created = S3Response::new(CreateBucketOutput { location: Some(format!("/{name}")) });
    if known(door, visitor(&request), &name).await.is_ok() {
        return Ok(created);
    }
    may_change_all(visitor(&request), &name)?;
    let change = BucketChange::Make { name, at: clock::now() };
    match objects::write(&door.node, Operation::Bucket(change), None).await.map_err(refused)? {
        Outcome::Object(ObjectOutcome::Changed | ObjectOutcome::Unchanged) => Ok(created),
        Outcome::Object(ObjectOutcome::TooMany) => {
            Err(s3_error!(TooManyBuckets, "the cluster has as many buckets as allowed"))
        }
        other => Err(declined(other)),
    }
}

/// Deletes a bucket that has no keys, also none that S3 does not show.
pub async fn delete(
    door: &Door,
    request: S3Request<DeleteBucketInput>,
) -> S3Result<S3Response<DeleteBucketOutput>> {
    let name = request.input.bucket.clone();
    may_change_all(visitor(&request), &name)?;
    let change = Operation::Bucket(BucketChange::Remove { name });
    match objects::write(&door.node, change, None).await.map_err(refused)? {
        Outcome::Object(ObjectOutcome::Changed) => Ok(S3Response::new(DeleteBucketOutput::default())),
        other => Err(declined(other)),
    }
}

/// The default region is told as nothing.
pub async fn location(
    door: &Door,
    request: S3Request<GetBucketLocationInput>,
) -> S3Result<S3Response<GetBucketLocationOutput>> {
    known(door, visitor(&request), &request.input.bucket).await?;
    Ok(S3Response::new(GetBucketLocationOutput::default()))
}

/// A bucket without a status never had versions.
pub async fn versioning(
    door: &Door,
    request: S3Request<GetBucketVersioningInput>,
) -> S3Result<S3Response<GetBucketVersioningOutput>> {
    known(door, visitor(&request), &request.input.bucket).await?;
    Ok(S3Response::new(GetBucketVersioningOutput::default()))
}

/// An error unless the bucket exists and the caller may know it.
pub async fn known(door: &Door, visitor: &Visitor, name: &str) -> S3Result<()> {
    if !visitor.knows_bucket(name) {
        return Err(visitor.refusal_elsewhere());
    }
    door.check_bucket(name).await
}

pub fn may_change_all(visitor: &Visitor, name: &str) -> S3Result<()> {
    match visitor.may(Access::Change, format!("{name}/").as_bytes()) {
        true => Ok(()),
        false => Err(visitor.refusal(Access::Change)),
    }
}

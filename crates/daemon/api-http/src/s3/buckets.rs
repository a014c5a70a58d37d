//! The S3 calls that list, create, delete and describe buckets.

use s3s::{
    S3Request, S3Response, S3Result,
    dto::{
        self, CreateBucketInput, CreateBucketOutput, DeleteBucketInput, DeleteBucketOutput,
        GetBucketLocationInput, GetBucketLocationOutput, GetBucketVersioningInput, GetBucketVersioningOutput,
        HeadBucketInput, HeadBucketOutput, ListBucketsInput, ListBucketsOutput, Owner,
    },
    s3_error,
};
use store::{Bucket, Error, Handle};

use super::{Reply, conditions::date, xml_escape::readable};
use crate::errors::to_s3;

/// Clients may name any region; responses name this one.
const REGION: &str = "us-east-1";

/// Returns the fixed owner of all buckets and objects, for the responses in which S3 requires one.
pub fn owner() -> Owner {
    Owner { display_name: Some("rusty-kv".into()), id: Some("rusty-kv".into()) }
}

/// Handles `ListBuckets`: returns the buckets that the caller may see. There are too few to need pages.
pub async fn list(store: &Handle, request: S3Request<ListBucketsInput>) -> Reply<ListBucketsOutput> {
    let buckets = store.buckets().await.map_err(to_s3)?;
    let prefix = request.input.prefix.clone().unwrap_or_default();
    let has_prefix = |bucket: &Bucket| bucket.name.starts_with(&prefix);
    let entries = buckets.into_iter().filter(has_prefix).map(|bucket| dto::Bucket {
        name: Some(bucket.name),
        creation_date: Some(date(bucket.made)),
        ..Default::default()
    });

    Ok(S3Response::new(ListBucketsOutput {
        buckets: Some(entries.collect()),
        owner: Some(owner()),
        prefix: request.input.prefix.clone().map(readable),
        ..Default::default()
    }))
}

pub async fn head(store: &Handle, request: S3Request<HeadBucketInput>) -> Reply<HeadBucketOutput> {
    require_bucket(store, &request.input.bucket).await?;
    Ok(S3Response::new(HeadBucketOutput { bucket_region: Some(REGION.into()), ..Default::default() }))
}

/// Handles `CreateBucket`, which succeeds without a change if the bucket exists. Backup programs call it on
/// every run, even with access keys that may not create buckets.
pub async fn create(store: &Handle, request: S3Request<CreateBucketInput>) -> Reply<CreateBucketOutput> {
    let name = request.input.bucket.clone();
    let response =
        S3Response::new(CreateBucketOutput { location: Some(format!("/{name}")), ..Default::default() });
    if require_bucket(store, &name).await.is_ok() {
        return Ok(response);
    }

    match store.create_bucket_with_trash(&name).await {
        Ok(_) => Ok(response),
        Err(Error::TooMany) => {
            Err(s3_error!(TooManyBuckets, "the cluster has the maximum number of buckets"))
        }
        Err(error) => Err(to_s3(error)),
    }
}

/// Handles `DeleteBucket`. The bucket must have no keys, not even keys that S3 listings omit.
pub async fn delete(store: &Handle, request: S3Request<DeleteBucketInput>) -> Reply<DeleteBucketOutput> {
    store.delete_bucket(&request.input.bucket).await.map_err(to_s3)?;
    Ok(S3Response::new(DeleteBucketOutput::default()))
}

/// Handles `GetBucketLocation`. The empty location means the default region.
pub async fn location(
    store: &Handle,
    request: S3Request<GetBucketLocationInput>,
) -> Reply<GetBucketLocationOutput> {
    require_bucket(store, &request.input.bucket).await?;
    Ok(S3Response::new(GetBucketLocationOutput::default()))
}

/// Handles `GetBucketVersioning`. The missing status means that versioning was never enabled.
pub async fn versioning(
    store: &Handle,
    request: S3Request<GetBucketVersioningInput>,
) -> Reply<GetBucketVersioningOutput> {
    require_bucket(store, &request.input.bucket).await?;
    Ok(S3Response::new(GetBucketVersioningOutput::default()))
}

/// Returns the bucket. Fails if it does not exist, or if the caller may not see it.
pub async fn require_bucket(store: &Handle, name: &str) -> S3Result<Bucket> {
    store.bucket(name).await.map_err(to_s3)
}

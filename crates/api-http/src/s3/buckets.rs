//! Calls for buckets.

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

/// Whom everything belongs to, as S3 wants to name somebody.
pub fn owner() -> Owner {
    Owner { display_name: Some("rusty-kv".into()), id: Some("rusty-kv".into()) }
}

/// All buckets that the caller may know of. There are too few of them to show them in pages.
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

/// Creating a bucket that exists changes nothing. Backup programs do it each time, also with access keys that
/// may not create any.
pub async fn create(store: &Handle, request: S3Request<CreateBucketInput>) -> Reply<CreateBucketOutput> {
    let name = request.input.bucket.clone();
    let response = S3Response::new(CreateBucketOutput { location: Some(format!("/{name}")) });
    if require_bucket(store, &name).await.is_ok() {
        return Ok(response);
    }
    match store.create_bucket(&name).await {
        Ok(_) => Ok(response),
        Err(Error::TooMany) => {
            Err(s3_error!(TooManyBuckets, "the cluster has the maximum number of buckets"))
        }
        Err(error) => Err(to_s3(error)),
    }
}

/// Deletes a bucket that has no keys, also none that S3 does not show.
pub async fn delete(store: &Handle, request: S3Request<DeleteBucketInput>) -> Reply<DeleteBucketOutput> {
    store.delete_bucket(&request.input.bucket).await.map_err(to_s3)?;
    Ok(S3Response::new(DeleteBucketOutput::default()))
}

/// The default region is reported as an empty location.
pub async fn location(
    store: &Handle,
    request: S3Request<GetBucketLocationInput>,
) -> Reply<GetBucketLocationOutput> {
    require_bucket(store, &request.input.bucket).await?;
    Ok(S3Response::new(GetBucketLocationOutput::default()))
}

/// A bucket without a status never had versions.
pub async fn versioning(
    store: &Handle,
    request: S3Request<GetBucketVersioningInput>,
) -> Reply<GetBucketVersioningOutput> {
    require_bucket(store, &request.input.bucket).await?;
    Ok(S3Response::new(GetBucketVersioningOutput::default()))
}

/// An error unless the bucket exists and the caller may know it.
pub async fn require_bucket(store: &Handle, name: &str) -> S3Result<Bucket> {
    store.bucket(name).await.map_err(to_s3)
}

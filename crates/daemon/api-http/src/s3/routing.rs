//! Rejects requests that `s3s` has routed to another call than their client meant.
//!
//! Only path-style addresses are served. With the bucket in the host name, a listing would be taken for the
//! list of buckets, and the first folder of a key for its bucket. Serving that form would be no safer: a
//! path-style client of `cams.pi1.lan` would then store its files under other keys.

use hyper::header::HOST;
use s3s::{S3Error, S3Result, access::S3AccessContext, s3_error};
use store::{Store, check_bucket_name};

use crate::{
    errors::to_s3,
    parse::{
        host::{HostSplit, splits},
        query::{lists_objects, may_be_for_bucket, unexpected},
    },
};

/// Fails if the request seems to have its bucket in the host name, or has a parameter of another call.
pub async fn check(store: &Store, request: &mut S3AccessContext<'_>) -> S3Result<()> {
    // A URL with a password was written by hand, so no S3 library has moved its bucket into the host name.
    if request.credentials().is_some() {
        check_host(store, request).await?;
    }

    let call = request.s3_op().name();
    match unexpected(call, request.uri()) {
        Some(name) => {
            Err(s3_error!(InvalidArgument, "{call} has no such parameter: {name}. Nothing was changed"))
        }
        None => Ok(()),
    }
}

/// Fails if the host name seems to begin with a bucket. Where that is uncertain, only calls that would return
/// a misleading listing, or create or delete a bucket, are rejected.
async fn check_host(store: &Store, request: &mut S3AccessContext<'_>) -> S3Result<()> {
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let config = store.node().config();
    let board_names = [config.node_name.as_str(), hostname.split('.').next().unwrap_or_default()];
    let shared = store.node().settings().shared();
    let lists_buckets = request.s3_op().name() == "ListBuckets";

    for HostSplit { bucket, is_before_own_name } in splits(host, &board_names, shared.name.as_deref()) {
        let is_rejected = match (is_before_own_name, bucket_exists(store, &bucket).await?) {
            // An existing bucket before one of the cluster's own names or an address.
            (true, true) => true,
            // A mistyped bucket, or an alias of this board.
            (true, false) if check_bucket_name(&bucket).is_ok() => {
                lists_buckets || changes_buckets(store, request).await?
            }
            // A bucket, or a host that has the name of one.
            (false, true) => {
                lists_buckets && may_be_for_bucket(request.uri()) || changes_buckets(store, request).await?
            }
            // The listing of a mistyped bucket must not look empty either.
            (_, false) => lists_buckets && lists_objects(request.uri()),
        };
        if is_rejected {
            return Err(not_path_style());
        }
    }

    Ok(())
}

/// Returns whether the call would create or delete a bucket. With the bucket in the host name, a PUT or
/// DELETE of a top-level object looks like that. Calls for other objects fail unless their path begins with a
/// bucket.
async fn changes_buckets(store: &Store, request: &mut S3AccessContext<'_>) -> S3Result<bool> {
    let bucket = request.s3_path().get_bucket_name().unwrap_or_default().to_owned();
    Ok(match request.s3_op().name() {
        "DeleteBucket" => true,
        // Backup programs create their bucket each time.
        "CreateBucket" => !bucket_exists(store, &bucket).await?,
        _ => false,
    })
}

async fn bucket_exists(store: &Store, bucket: &str) -> S3Result<bool> {
    store.local_keyring().has_bucket(bucket).await.map_err(to_s3)
}

pub fn not_path_style() -> S3Error {
    s3_error!(
        InvalidRequest,
        "the bucket seems to be in the host name, which is not supported. Set the client to path-style \
         addresses (for aws: `aws configure set s3.addressing_style path`), and use the board's own name or \
         its address as the endpoint"
    )
}

//! Rejects requests that `s3s` has routed to another call than their client meant.
//!
//! Only path-style addresses are served. With the bucket in the host name, a listing would be taken for the
//! list of buckets, and the first folder of a key for its bucket. Serving that form would be no safer: a
//! path-style client of `cams.pi1.lan` would then store its files under other keys.

use hyper::header::{CONTENT_LENGTH, HOST, HeaderName};
use s3s::{S3Error, S3Result, access::S3AccessContext, s3_error};
use store::{Store, check_bucket_name};

use crate::{
    errors::to_s3,
    parse::{
        host::{Endpoint, splits},
        query::unexpected,
        signature::is_in_url,
    },
};

/// Prefixes of headers that describe an object. A request for a new bucket without a body has none.
const OBJECT_HEADERS: [&str; 6] = [
    "content-md5",
    "x-amz-checksum-",
    "x-amz-copy-source",
    "x-amz-meta-",
    "x-amz-storage-class",
    "x-amz-trailer",
];

pub async fn check(store: &Store, request: &mut S3AccessContext<'_>) -> S3Result<()> {
    // Whoever sends a password has written the URL by hand.
    let is_signed = request.credentials().is_some();
    if is_signed {
        check_host(store, request).await?;
    }
    let (call, headers) = (request.s3_op().name(), request.headers());
    let is_about_object =
        |name: &HeaderName| OBJECT_HEADERS.iter().any(|start| name.as_str().starts_with(start));
    let is_empty = headers.get(CONTENT_LENGTH).is_none_or(|length| length == "0");
    match (call, unexpected(call, request.uri(), is_signed)) {
        ("ListBuckets", Some(_)) => Err(not_path_style()),
        ("CreateBucket", _) if is_empty && headers.keys().any(is_about_object) => Err(not_path_style()),
        (_, Some(name)) => {
            Err(s3_error!(InvalidArgument, "{call} has no such parameter: {name}. Nothing was changed"))
        }
        (_, None) => Ok(()),
    }
}

async fn check_host(store: &Store, request: &mut S3AccessContext<'_>) -> S3Result<()> {
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let hostname = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let own = [store.node().config().node_name.as_str(), hostname.split('.').next().unwrap_or_default()];
    // Nobody hands out a URL for making a bucket. It is for an upload, whose file is empty.
    let is_subdomain = host.matches('.').count() >= 2 && host.contains(char::is_alphabetic);
    if is_subdomain && request.s3_op().name() == "CreateBucket" && is_in_url(request.uri()) {
        return Err(not_path_style());
    }
    for (bucket, endpoint) in splits(host, &own, store.node().config().network.shared.name.as_deref()) {
        let is_rejected = match (endpoint, exists(store, &bucket).await?) {
            (Endpoint::Own | Endpoint::Private, true) => true,
            // A mistyped bucket or an alias of this board; a bucket, or a host that has the name of one.
            (Endpoint::Own, false) | (Endpoint::Public, true) => {
                check_bucket_name(&bucket).is_ok() && is_ambiguous(store, request).await?
            }
            (Endpoint::Private | Endpoint::Public, false) => false,
        };
        if is_rejected {
            return Err(not_path_style());
        }
    }
    Ok(())
}

/// Whether the call could succeed although it was meant for an object or a listing. Other calls fail unless
/// their path begins with a bucket.
async fn is_ambiguous(store: &Store, request: &mut S3AccessContext<'_>) -> S3Result<bool> {
    let bucket = request.s3_path().get_bucket_name().unwrap_or_default().to_owned();
    Ok(match request.s3_op().name() {
        "ListBuckets" | "DeleteBucket" => true,
        // Backup programs create their bucket each time.
        "CreateBucket" => !exists(store, &bucket).await?,
        _ => false,
    })
}

async fn exists(store: &Store, bucket: &str) -> S3Result<bool> {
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

//! The S3 API: the calls that backup tools, `aws` and the S3 libraries make.
//!
//! The object `PATH` of the bucket `NAME` is the key `NAME/PATH`. The crate `s3s` parses requests, checks
//! signatures and writes responses. It answers calls that have no handler here with `NotImplemented`.
//!
//! Before a handler runs:
//!
//! - `access` authenticates the request, and `routing` rejects it if it was meant as another call;
//! - `lenient_headers`, `framing` and `payload` adapt headers and bodies that `s3s` would reject or buffer.
//!
//! The handlers:
//!
//! - `buckets`, `lifecycle` and `cors`: buckets, and their expiration and CORS rules;
//! - `get`, `objects` and `copy`: reading, storing, deleting and copying objects;
//! - `list_objects`: listings, whose pages `listing` reads;
//! - `parts`, `complete` and `uploads`: multipart uploads;
//! - `form`: presigned POST, which bypasses the `s3s` service.
//!
//! Shared code:
//!
//! - `keys` and `endpoint`: an object's key and URL;
//! - `headers` and `conditions`: an object's metadata, and conditional requests;
//! - `checksums`: verification of uploaded bodies;
//! - `errors`, `xml_escape` and `early_response`: error messages and well-formed XML.

mod access;
mod buckets;
mod checksums;
mod complete;
mod conditions;
mod copy;
mod cors;
mod early_response;
mod endpoint;
mod errors;
mod form;
mod framing;
mod get;
mod headers;
mod keys;
mod lenient_headers;
mod lifecycle;
mod list_objects;
mod listing;
mod objects;
mod parts;
mod payload;
mod routing;
mod uploads;
mod xml_escape;

use std::sync::Arc;

use hyper::{Request, header::AUTHORIZATION};
use s3s::{
    Body, HttpResponse, S3, S3Request, S3Response, S3Result,
    config::{S3Config, StaticConfigProvider},
    dto::*,
    s3_error,
    service::S3ServiceBuilder,
};
use store::{Handle, Store, now};

use self::{access::Authenticator, errors::add_message};
pub use self::{
    conditions::{etag, etags, matches_any},
    endpoint::Endpoint,
    form::{SignedForm, is_form},
    objects::TimeToLive,
};
use crate::{body::RequestBody, parse::signature::is_version_2};

/// Longest XML of a request: enough to complete an upload of 10,000 parts, with a checksum for each.
const XML_MAX_BYTES: usize = 2 << 20;
/// How far the date of a signature may be from this board's clock.
const SKEW_MAX_S: u32 = 900;

/// The result of a handler.
type Reply<T> = S3Result<S3Response<T>>;

/// Serves the S3 calls of one store; see [`call`].
pub struct S3Service(pub Store);

/// Handles a request. Its extensions must have a [`Handle`] if it is authenticated already, or else a
/// [`store::Keyring`] to check its signature with.
pub async fn call(service: &S3Service, request: Request<RequestBody>) -> S3Result<HttpResponse> {
    let mut request = request.map(Body::http_body_unsync);
    let mut config = config();
    if request.extensions().get::<Handle>().is_some() {
        // `s3s` rejects every authorization that is not a signature.
        request.headers_mut().remove(AUTHORIZATION);
    } else {
        config.unsigned_amz_header_allowlist = access::prepare_signed(&mut request)?;
        payload::withhold(&mut request);
    }

    let is_version_2 = is_version_2(request.uri(), request.headers());
    lenient_headers::hide(&mut request);
    lifecycle::inspect(&mut request).await;

    let mut builder = S3ServiceBuilder::new(S3Handlers);
    builder.set_auth(Authenticator(service.0.clone()));
    builder.set_access(Authenticator(service.0.clone()));
    builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    let response = builder.build().call(framing::in_small_chunks(request)).await;
    let response = response.map_err(|_| s3_error!(InternalError, "the response could not be written"))?;
    Ok(early_response::declared_once(add_message(response, is_version_2)))
}

/// Returns the settings of `s3s` for a request that arrives now.
fn config() -> S3Config {
    let mut config = S3Config::default();
    config.xml_max_body_size = XML_MAX_BYTES;
    // Without a synchronized clock, dates cannot be checked: a board that boots in 1970 would refuse everybody.
    config.presigned_url_max_skew_time_secs = if now().is_certain { SKEW_MAX_S } else { u32::MAX };

    // Only the disks limit a value, and only its signer the life of a URL. `aws s3 presign` still makes version 2.
    config.put_object_max_size = None;
    config.presigned_url_max_expires_secs = u32::MAX;
    config.enable_sig_v2 = true;
    // The handlers check the length and the routing of a request as it was sent.
    config.normalize_content_length = false;
    config.operation_id_routing = false;

    // Forms that reach `s3s` are rejected anyway. These limits keep it from buffering them first.
    config.post_object_max_file_size = 0;
    config.form_max_field_size = 1 << 10;
    config.form_max_fields_size = 8 << 10;
    config.form_max_parts = 16;
    config
}

struct S3Handlers;

/// Implements the trait `S3` by forwarding each call to a handler, with the caller's authenticated `Handle`.
macro_rules! calls {
    ($($name:ident($input:ident) -> $output:ident = $function:path;)*) => {
        #[async_trait::async_trait]
        impl S3 for S3Handlers {
            $(async fn $name(&self, mut request: S3Request<$input>) -> Reply<$output> {
                lenient_headers::restore(&mut request);
                let store = request.extensions.remove::<Handle>().expect("the gate has authenticated it");
                $function(&store, request).await
            })*
        }
    };
}

calls! {
    list_buckets(ListBucketsInput) -> ListBucketsOutput = buckets::list;
    head_bucket(HeadBucketInput) -> HeadBucketOutput = buckets::head;
    create_bucket(CreateBucketInput) -> CreateBucketOutput = buckets::create;
    delete_bucket(DeleteBucketInput) -> DeleteBucketOutput = buckets::delete;
    get_bucket_location(GetBucketLocationInput) -> GetBucketLocationOutput = buckets::location;
    get_bucket_versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput = buckets::versioning;
    get_bucket_lifecycle_configuration(GetBucketLifecycleConfigurationInput) ->
        GetBucketLifecycleConfigurationOutput = lifecycle::get;
    put_bucket_lifecycle_configuration(PutBucketLifecycleConfigurationInput) ->
        PutBucketLifecycleConfigurationOutput = lifecycle::put;
    delete_bucket_lifecycle(DeleteBucketLifecycleInput) -> DeleteBucketLifecycleOutput = lifecycle::delete;
    get_bucket_cors(GetBucketCorsInput) -> GetBucketCorsOutput = cors::get;
    put_bucket_cors(PutBucketCorsInput) -> PutBucketCorsOutput = cors::put;
    delete_bucket_cors(DeleteBucketCorsInput) -> DeleteBucketCorsOutput = cors::delete;

    list_objects(ListObjectsInput) -> ListObjectsOutput = list_objects::list_objects_v1;
    list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output = list_objects::list_objects_v2;

    get_object(GetObjectInput) -> GetObjectOutput = get::get;
    head_object(HeadObjectInput) -> HeadObjectOutput = get::head;
    get_object_tagging(GetObjectTaggingInput) -> GetObjectTaggingOutput = get::tags;
    put_object(PutObjectInput) -> PutObjectOutput = objects::put;
    delete_object(DeleteObjectInput) -> DeleteObjectOutput = objects::delete;
    delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput = objects::delete_many;
    copy_object(CopyObjectInput) -> CopyObjectOutput = copy::copy;

    create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput = parts::begin;
    upload_part(UploadPartInput) -> UploadPartOutput = parts::put;
    upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput = parts::copy;
    abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput = parts::abort;
    complete_multipart_upload(CompleteMultipartUploadInput) -> CompleteMultipartUploadOutput =
        complete::complete;
    list_parts(ListPartsInput) -> ListPartsOutput = uploads::parts;
    list_multipart_uploads(ListMultipartUploadsInput) -> ListMultipartUploadsOutput = uploads::list;
}

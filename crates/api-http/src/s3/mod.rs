//! The API of S3: the calls that backup programs, `aws` and the libraries for S3 make.
//!
//! The object `PATH` of the bucket `NAME` is the key `NAME/PATH`. `s3s` parses requests, checks signatures
//! and writes answers; calls that are not here are answered with `NotImplemented`.
//!
//! - `access`: who asks; `aside`: headers that `s3s` would refuse; `framing`: bodies that come in pieces;
//!   `checks`: whether they came as they were sent; `begun`: answers that begin early;
//! - `routing`: requests that were meant as another call;
//! - `buckets`, `objects`, `reading`, `copying`: calls for buckets and objects;
//! - `lifecycle`: calls for the time that a bucket keeps its objects;
//! - `listing`: one page of a bucket; `lists`: the calls that show it; `text`: keys in XML;
//! - `parts`, `uploads`, `completing`, `upload_ids`: objects that are uploaded in parts;
//! - `headers`, `conditions`: what is known of an object, and what clients ask of it; `errors`.
//!
//! The caller of [`call`] has made a read barrier before, so what a call reads first is not outdated.

mod access;
mod aside;
mod begun;
mod buckets;
mod checks;
mod completing;
mod conditions;
mod copying;
mod errors;
mod framing;
mod headers;
mod lifecycle;
mod listing;
mod lists;
mod objects;
mod parts;
mod reading;
mod routing;
mod text;
mod upload_ids;
mod uploads;

use std::{sync::Arc, time::Duration};

use hyper::header::AUTHORIZATION;
use node::{Node, clock::now, requests::blocking};
use replica::{
    Key,
    state::{self, BucketRules, Record},
};
use s3s::{
    HttpError, HttpRequest, HttpResponse, S3, S3Request, S3Response, S3Result,
    config::{S3Config, S3ConfigProvider},
    dto::*,
    s3_error,
    service::{S3Service, S3ServiceBuilder},
};
use tokio::{
    sync::{OnceCell, OwnedSemaphorePermit, Semaphore},
    time::timeout,
};

use self::{
    access::Gate,
    errors::{explained, refused},
    upload_ids::UploadIds,
};
use crate::Visitor;

pub use errors::{declined, no_bucket};

/// Large values that are read at a time, to send them or to hash them.
const DOWNLOADS_MAX: usize = 24;
/// How long a download waits until one of those under way has ended.
const TURN_TIMEOUT_MS: u64 = 30_000;
/// Longest XML of a request: enough to complete an upload of 10,000 parts, with a checksum for each.
const XML_MAX_BYTES: usize = 2 << 20;
/// How far the date of a signature may be from this board's clock.
const SKEW_MAX_S: u32 = 900;

/// Answers requests whose caller is known, from a [`Visitor`] among the extensions or from a signature.
pub fn service(node: &Arc<Node>) -> S3Service {
    let door = Door {
        node: node.clone(),
        downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
        upload_ids: Arc::default(),
    };
    let mut service = S3ServiceBuilder::new(door);
    service.set_auth(Gate(node.clone()));
    service.set_access(Gate(node.clone()));
    service.set_config(Arc::new(Settings::default()));
    service.build()
}

/// Passes a request to the [`service`], in the form that it needs.
pub async fn call(service: &S3Service, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
    if request.extensions().get::<Visitor>().is_some() {
        // `s3s` refuses every authorization that is not a signature.
        request.headers_mut().remove(AUTHORIZATION);
    }
    aside::set_aside(&mut request);
    lifecycle::inspect(&mut request).await;
    service.call(framing::in_small_pieces(request)).await.map(explained).map(begun::declared_once)
}

/// Settings of `s3s`. Without a synchronized clock the dates of signatures cannot be judged: a board that
/// boots in 1970 would refuse everybody.
struct Settings {
    dates_judged: Arc<S3Config>,
    dates_ignored: Arc<S3Config>,
}

impl Default for Settings {
    fn default() -> Settings {
        let with_skew = |seconds| {
            let mut config = S3Config::default();
            config.xml_max_body_size = XML_MAX_BYTES;
            config.presigned_url_max_skew_time_secs = seconds;
            // Form uploads are refused, and these keep them from being read first.
            config.post_object_max_file_size = 0;
            config.form_max_field_size = 1 << 10;
            config.form_max_fields_size = 8 << 10;
            config.form_max_parts = 16;
            Arc::new(config)
        };
        Settings { dates_judged: with_skew(SKEW_MAX_S), dates_ignored: with_skew(u32::MAX) }
    }
}

impl S3ConfigProvider for Settings {
    fn snapshot(&self) -> Arc<S3Config> {
        if now().is_certain { self.dates_judged.clone() } else { self.dates_ignored.clone() }
    }
}

/// What the calls share.
#[derive(Clone)]
struct Door {
    node: Arc<Node>,
    downloads: Arc<Semaphore>,
    /// Known once somebody uploads in parts.
    upload_ids: Arc<OnceCell<UploadIds>>,
}

impl Door {
    /// The record of an object. An error if there is no such bucket: keys in no bucket are not seen here.
    async fn find(&self, bucket: &str, key: &Key) -> S3Result<Option<Record>> {
        self.find_with_rules(bucket, key).await.map(|(record, _)| record)
    }

    /// The same, and the rules of the bucket.
    async fn find_with_rules(&self, bucket: &str, key: &Key) -> S3Result<(Option<Record>, BucketRules)> {
        let (state, name, key) = (self.node.state(), bucket.to_owned(), key.clone());
        let found = blocking(move || match state::bucket(&*state, &name)? {
            Some(bucket) => Ok(Some((state::get(&*state, &key)?, bucket.rules))),
            None => Ok(None),
        });
        found.await.map_err(refused)?.ok_or_else(|| no_bucket(bucket))
    }

    async fn check_bucket(&self, bucket: &str) -> S3Result<()> {
        let (state, name) = (self.node.state(), bucket.to_owned());
        match blocking(move || state::bucket(&*state, &name)).await.map_err(refused)? {
            Some(_) => Ok(()),
            None => Err(no_bucket(bucket)),
        }
    }

    /// Waits for a place among those who read large values; dropping it releases it.
    async fn place(&self) -> S3Result<OwnedSemaphorePermit> {
        let turn = self.downloads.clone().acquire_owned();
        match timeout(Duration::from_millis(TURN_TIMEOUT_MS), turn).await {
            Ok(Ok(place)) => Ok(place),
            _ => Err(s3_error!(SlowDown, "as many downloads as allowed are under way; try again")),
        }
    }
}

/// Implements each call by the function of the same meaning in one of the modules.
macro_rules! calls {
    ($($name:ident($input:ident) -> $output:ident = $function:path;)*) => {
        #[tonic::async_trait]
        impl S3 for Door {
            $(async fn $name(&self, mut request: S3Request<$input>) -> S3Result<S3Response<$output>> {
                aside::give_back(&mut request);
                $function(self, request).await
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

    list_objects(ListObjectsInput) -> ListObjectsOutput = lists::first_version;
    list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output = lists::second_version;

    get_object(GetObjectInput) -> GetObjectOutput = reading::get;
    head_object(HeadObjectInput) -> HeadObjectOutput = reading::head;
    get_object_tagging(GetObjectTaggingInput) -> GetObjectTaggingOutput = reading::tags;
    put_object(PutObjectInput) -> PutObjectOutput = objects::put;
    delete_object(DeleteObjectInput) -> DeleteObjectOutput = objects::delete;
    delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput = objects::delete_many;
    copy_object(CopyObjectInput) -> CopyObjectOutput = copying::copy;

    create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput = parts::begin;
    upload_part(UploadPartInput) -> UploadPartOutput = parts::put;
    upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput = parts::copy;
    abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput = parts::abort;
    complete_multipart_upload(CompleteMultipartUploadInput) -> CompleteMultipartUploadOutput =
        completing::complete;
    list_parts(ListPartsInput) -> ListPartsOutput = uploads::parts;
    list_multipart_uploads(ListMultipartUploadsInput) -> ListMultipartUploadsOutput = uploads::list;
}

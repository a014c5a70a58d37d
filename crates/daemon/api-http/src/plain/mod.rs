//! Requests with a user name and a password, from cameras, browsers and scripts.
//!
//! These plain requests read, store and delete single keys through the S3 handlers, without signatures. They
//! differ from signed requests in these ways:
//!
//! - `post`: a POST stores pictures under names that the node chooses;
//! - `latest`: one URL always shows the newest picture of a folder;
//! - `ttl`, `wait` and `values`: URL `parameters` let a value expire, wait for a change, and list values;
//! - `paths`: buckets cannot be created or deleted;
//! - `curl_data_check`: pictures that curl has damaged are refused.

mod curl_data_check;
mod latest;
mod parameters;
mod paths;
mod post;
mod ttl;
mod values;
mod wait;

use hyper::{
    Method, Request, Response, Uri,
    header::{CACHE_CONTROL, CONTENT_LOCATION, HeaderValue, LOCATION},
};
use s3s::{Body, S3Error, s3_error};
use store::Handle;

pub use self::{ttl::refuse as refuse_ttl, wait::Wait};
use crate::{
    body::RequestBody,
    parse::percent::encoded,
    responses::text_response,
    s3::{self, S3Service},
};

/// Handles a request whose access key is authenticated.
pub async fn respond(
    s3: &S3Service,
    store: Handle,
    mut request: Request<RequestBody>,
) -> Result<Response<Body>, S3Error> {
    if matches!(*request.method(), Method::PUT | Method::POST) {
        ttl::apply(&mut request).await?;
    }

    let latest = match *request.method() {
        Method::POST => return post::store(&store, request).await,
        Method::GET | Method::HEAD if values::is_requested(request.uri()) => {
            return values::list(&store, request.uri()).await;
        }
        Method::GET | Method::HEAD => {
            paths::explain_folder(&store, request.uri()).await?;
            latest::find(&store, request.uri()).await?
        }
        Method::PUT | Method::DELETE => {
            paths::reject_bucket_url(request.method(), request.uri())?;
            curl_data_check::refuse(&mut request).await?;
            None
        }
        _ => {
            return Err(s3_error!(
                MethodNotAllowed,
                "the supported methods are GET, HEAD, PUT, POST and DELETE"
            ));
        }
    };

    parameters::keep_those_of_s3(request.uri_mut());
    // The handle tells the S3 service that the request needs no signature.
    request.extensions_mut().insert(store);
    let Some(picture) = latest else { return s3::call(s3, request).await.map(with_new_name) };

    // Serve the newest picture as if the client had requested it by name.
    let path = format!("/{}", encoded(&picture));
    *request.uri_mut() = Uri::try_from(path.as_str()).expect("an encoded path is a URL");
    let mut response = s3::call(s3, request).await?;

    // The same URL will soon show another picture.
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    let location = HeaderValue::try_from(path).expect("an encoded path is ASCII");
    response.headers_mut().insert(CONTENT_LOCATION, location);
    Ok(response)
}

/// If a PUT has stored the file under another name, repeats its `Location` in the body, as for a POST.
fn with_new_name(response: Response<Body>) -> Response<Body> {
    let Some(Ok(path)) = response.headers().get(LOCATION).map(HeaderValue::to_str) else { return response };
    let mut with_body = text_response(response.status(), &format!("stored as {path}"));
    with_body.headers_mut().extend(response.into_parts().0.headers);
    with_body
}

//! Requests with a user name and a password, from cameras, browsers and scripts.
//!
//! They read, store and delete single keys as S3 clients do, without signatures. For them alone there are
//! pictures that get their name here (`post`), and the newest picture of a folder (`latest`). Buckets are
//! left to signed requests (`places`), and pictures that curl has damaged are refused (`damage`).

mod damage;
mod latest;
mod names;
mod places;
mod post;

use std::sync::Arc;

use crate::parse::address::encoded;
use hyper::{
    Method, Request, Response, Uri,
    header::{CACHE_CONTROL, CONTENT_LOCATION, HeaderValue},
};
use node::Node;
use s3s::{Body, S3Error, s3_error, service::S3Service};

use super::{
    Visitor,
    listener::{Arrival, pass_to_s3},
};

/// Answers a visitor who has proven an access key, in a cluster of which all members understand objects.
pub async fn answer(
    node: &Arc<Node>,
    s3: &S3Service,
    visitor: Visitor,
    mut request: Request<Arrival>,
) -> Result<Response<Body>, S3Error> {
    let latest = match *request.method() {
        Method::POST => return post::store(node, &visitor, request).await,
        Method::GET | Method::HEAD => {
            places::explain_folder(node, &visitor, request.uri()).await?;
            latest::find(node, &visitor, request.uri()).await?
        }
        Method::PUT | Method::DELETE => {
            places::spare_buckets(request.method(), request.uri())?;
            damage::refuse(&mut request).await?;
            None
        }
        _ => return Err(s3_error!(MethodNotAllowed, "there are GET, HEAD, PUT, POST and DELETE")),
    };
    request.extensions_mut().insert(visitor);
    let Some(picture) = latest else { return pass_to_s3(s3, request).await };
    let path = format!("/{}", encoded(&picture));
    *request.uri_mut() = Uri::try_from(path.as_str()).expect("an encoded path is an address");
    let mut answer = pass_to_s3(s3, request).await?;
    // Another picture will soon be there.
    answer.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    let place = HeaderValue::try_from(path).expect("an encoded path is ASCII");
    answer.headers_mut().insert(CONTENT_LOCATION, place);
    Ok(answer)
}

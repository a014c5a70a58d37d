//! The channel that carries calls to a node.
//!
//! It removes error details that tonic cannot read: tonic panics if they are not base64, and a panic ends the
//! node. In an open cluster anyone can pose as a node and send such details.

use base64::{
    Engine as _, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use http::{HeaderMap, Response};
use http_body_util::BodyExt as _;
use tonic::{Status, body::Body, transport};
use tower::util::MapResponse;

/// A connection to a node, which may be replaced by a new one when it ends. Cheap to clone; all clones share
/// it.
pub type Channel = MapResponse<transport::Channel, fn(Response<Body>) -> Response<Body>>;

/// Decodes the details as tonic does, with or without padding.
const DETAILS_BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Wraps a tonic channel, so that error details which would make tonic panic are removed from its responses.
pub fn checked(channel: transport::Channel) -> Channel {
    MapResponse::new(channel, sanitize_response)
}

/// Removes unreadable details. They are in the headers if there is no body, otherwise in the trailers after
/// it.
fn sanitize_response(mut response: Response<Body>) -> Response<Body> {
    drop_unreadable_details(response.headers_mut());
    response.map(|body| {
        Body::new(body.map_frame(|mut frame| {
            if let Some(trailers) = frame.trailers_mut() {
                drop_unreadable_details(trailers);
            }
            frame
        }))
    })
}

/// Removes the details header unless it is valid base64. The status keeps its code and message.
fn drop_unreadable_details(headers: &mut HeaderMap) {
    let is_readable = |details: &http::HeaderValue| DETAILS_BASE64.decode(details).is_ok();
    if headers.get(Status::GRPC_STATUS_DETAILS).is_some_and(|details| !is_readable(details)) {
        headers.remove(Status::GRPC_STATUS_DETAILS);
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use tokio::net::TcpListener;
    use tokio_stream::wrappers::TcpListenerStream;
    use tonic::{
        Code,
        transport::{Endpoint, Server},
    };
    use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};
    use tower::util::MapResponseLayer;

    use super::*;

    /// Sets the status `FailedPrecondition`, with `details` as the raw value of the details header.
    fn set_error(headers: &mut HeaderMap, details: &'static str) {
        headers.insert(Status::GRPC_STATUS, HeaderValue::from_static("9"));
        headers.insert(Status::GRPC_STATUS_DETAILS, HeaderValue::from_static(details));
    }

    /// The status that a caller gets from a server that answers each call with these details, before or after
    /// the body.
    async fn received_status(details: &'static str, is_after_the_body: bool) -> Status {
        let (_, health) = tonic_health::server::health_reporter();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();

        let error_layer = MapResponseLayer::new(move |mut response: Response<Body>| {
            if !is_after_the_body {
                set_error(response.headers_mut(), details);
                return response;
            }
            response.map(|body| {
                Body::new(body.map_frame(move |mut frame| {
                    if let Some(trailers) = frame.trailers_mut() {
                        set_error(trailers, details);
                    }
                    frame
                }))
            })
        });
        let server = Server::builder().layer(error_layer).add_service(health);
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));

        let channel =
            crate::plain(Endpoint::from_shared(format!("http://{address}")).unwrap()).await.unwrap();
        HealthClient::new(channel)
            .check(HealthCheckRequest::default())
            .await
            .expect_err("the status is an error")
    }

    #[tokio::test]
    async fn details_that_are_not_base64_are_dropped() {
        for is_after_the_body in [false, true] {
            for details in ["!!!", "Y", "YQ==,YQ=="] {
                let status = received_status(details, is_after_the_body).await;
                assert_eq!(
                    (status.code(), status.details()),
                    (Code::FailedPrecondition, &b""[..]),
                    "{details}"
                );
            }
            for details in ["YWI", "YWI="] {
                let status = received_status(details, is_after_the_body).await;
                assert_eq!(
                    (status.code(), status.details()),
                    (Code::FailedPrecondition, &b"ab"[..]),
                    "{details}"
                );
            }
        }
    }
}

//! Converts the details of outgoing errors to the form that the caller understands; see `proto::details`.
//!
//! The bare form is for programs that use tonic directly, to which `error.proto` promises it. Their user agent
//! names that library, but not rusty-kv. All others get the standard form.
//!
//! An error is in the headers of a response, or in its trailers if data was sent before.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use proto::details;
use tonic::{
    Status,
    body::Body,
    codegen::http::{HeaderMap, Response, header::USER_AGENT},
};

use super::OpenStream;

const DETAILS_HEADER: &str = "grpc-status-details-bin";
/// How tonic names itself in a user agent.
const TONIC_PRODUCT: &[u8] = b"tonic/";

/// How the details of an error are encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DetailsFormat {
    /// A `google.rpc.Status` that contains the `ErrorDetail`.
    Standard,
    /// The `ErrorDetail` alone.
    Bare,
}

impl DetailsFormat {
    /// Returns the form that the sender of this request understands.
    pub fn for_request(headers: &HeaderMap) -> DetailsFormat {
        let agent = headers.get(USER_AGENT).map(|agent| agent.as_bytes()).unwrap_or_default();
        let has_product =
            |product: &[u8]| agent.split(|byte| *byte == b' ').any(|word| word.starts_with(product));
        if has_product(TONIC_PRODUCT) && !has_product(dial::PRODUCT.as_bytes()) {
            DetailsFormat::Bare
        } else {
            DetailsFormat::Standard
        }
    }

    /// Passes the response through. If it is an error, or ends with one, the details are converted to this
    /// form. `open_stream` lives as long as the response.
    pub fn convert_response(
        self,
        response: Response<Body>,
        open_stream: Option<OpenStream>,
    ) -> Response<Body> {
        let (mut head, body) = response.into_parts();
        self.rewrite(&mut head.headers);
        Response::from_parts(head, Body::new(ConvertedBody { body, format: self, _open_stream: open_stream }))
    }

    /// Re-encodes the error details in these headers or trailers. Unreadable details stay as they are.
    fn rewrite(self, headers: &mut HeaderMap) {
        if !headers.contains_key(DETAILS_HEADER) {
            return;
        }
        let Some(status) = Status::from_header_map(headers) else { return };
        // An error from another node may have either form.
        let Some(detail) = details::read(status.details()) else { return };

        let bytes = match self {
            DetailsFormat::Standard => details::standard(status.code() as i32, status.message(), &detail),
            DetailsFormat::Bare => details::bare(&detail),
        };
        headers.insert(
            DETAILS_HEADER,
            STANDARD_NO_PAD.encode(bytes).parse().expect("base64 is a header's value"),
        );
    }
}

/// A response body that converts the details of an error in its trailers.
struct ConvertedBody {
    body: Body,
    format: DetailsFormat,
    _open_stream: Option<OpenStream>,
}

impl hyper::body::Body for ConvertedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let format = self.format;
        Pin::new(&mut self.body).poll_frame(cx).map_ok(|mut frame| {
            if let Some(trailers) = frame.trailers_mut() {
                format.rewrite(trailers);
            }
            frame
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use hyper::body::Body as _;
    use proto::v1::{ErrorDetail, Reason};
    use tonic::Code;

    use super::*;
    use node::error::rejected;

    fn headers(agent: &str) -> HeaderMap {
        [(USER_AGENT, agent.parse().unwrap())].into_iter().collect()
    }

    #[test]
    fn only_who_names_the_library_of_the_first_release_alone_reads_the_bare_form() {
        assert_eq!(DetailsFormat::for_request(&HeaderMap::new()), DetailsFormat::Standard);
        for (agent, format) in [
            ("tonic/0.14.9", DetailsFormat::Bare),
            ("photos-of-my-cat/2 tonic/0.12.3", DetailsFormat::Bare),
            ("rusty-kv/0.1.0 tonic/0.14.9", DetailsFormat::Standard),
            ("grpc-go/1.64.0", DetailsFormat::Standard),
            ("grpc-python/1.86.1 grpc-c/55.0.0 (linux; chttp2)", DetailsFormat::Standard),
            ("supertonic/1", DetailsFormat::Standard),
            ("", DetailsFormat::Standard),
        ] {
            assert_eq!(DetailsFormat::for_request(&headers(agent)), format, "{agent}");
        }
    }

    /// Sends an error in `format`, and returns its details, both encoded and decoded.
    fn sent_details(format: DetailsFormat, status: Status) -> (Vec<u8>, ErrorDetail) {
        let response = format.convert_response(status.into_http(), None);
        let status = Status::from_header_map(response.headers()).unwrap();
        assert_eq!((status.code(), status.message()), (Code::InvalidArgument, "no: \u{e4}"));
        (status.details().to_vec(), details::read(status.details()).unwrap())
    }

    #[test]
    fn details_leave_in_the_form_of_the_caller_whatever_form_they_had() {
        let bare = rejected(Reason::Malformed, "no: \u{e4}");
        let expected = bare.detail().clone();
        let standard = details::standard(Code::InvalidArgument as i32, "no: \u{e4}", &expected);
        let from_a_peer = Status::with_details(Code::InvalidArgument, "no: \u{e4}", standard.clone().into());
        for status in [bare.into(), from_a_peer] {
            assert_eq!(
                sent_details(DetailsFormat::Standard, status.clone()),
                (standard.clone(), expected.clone())
            );
            assert_eq!(
                sent_details(DetailsFormat::Bare, status),
                (details::bare(&expected), expected.clone())
            );
        }
    }

    #[tokio::test]
    async fn an_error_at_the_end_of_an_answer_is_rewritten_too() {
        let error = rejected(Reason::Malformed, "m");
        let mut trailers = HeaderMap::new();
        Status::from(error.clone()).add_header(&mut trailers).unwrap();
        let frames = [Frame::data(Bytes::from_static(b"data")), Frame::trailers(trailers)];

        let response =
            DetailsFormat::Standard.convert_response(Response::new(Body::new(Frames(frames.into()))), None);
        let mut body = response.into_body();
        let mut next = async || std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await;

        assert_eq!(next().await.unwrap().unwrap().into_data().unwrap(), "data");
        let trailers = next().await.unwrap().unwrap().into_trailers().unwrap();
        let sent = Status::from_header_map(&trailers).unwrap();
        assert_eq!(sent.details(), details::standard(Code::InvalidArgument as i32, "m", error.detail()));
        assert!(next().await.is_none());
    }

    /// A body that yields the given frames.
    struct Frames(std::collections::VecDeque<Frame<Bytes>>);

    impl hyper::body::Body for Frames {
        type Data = Bytes;
        type Error = Status;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
            Poll::Ready(self.0.pop_front().map(Ok))
        }
    }
}

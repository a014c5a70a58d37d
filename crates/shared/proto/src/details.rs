//! Encodes an [`ErrorDetail`] for the header `grpc-status-details-bin` of a gRPC status.
//!
//! There are two forms:
//! - *standard*: a `google.rpc.Status` that carries the detail as an `Any`. The gRPC libraries of all
//!   languages read this form.
//! - *bare*: the bytes of the detail alone. The first release wrote and read only this form, so nodes still
//!   send it to such callers.
//!
//! [`read`] understands both.

use prost::Message;

use crate::v1::ErrorDetail;

const TYPE_URL: &str = "type.googleapis.com/rustykv.v1.ErrorDetail";

/// `google.rpc.Status`, as <https://github.com/googleapis/googleapis/blob/master/google/rpc/status.proto>
/// defines it.
#[derive(Clone, PartialEq, Message)]
struct RpcStatus {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`.
#[derive(Clone, PartialEq, Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// Encodes `detail` in the standard form. `code` and `message` must be those of the gRPC status.
pub fn standard(code: i32, message: &str, detail: &ErrorDetail) -> Vec<u8> {
    let detail = Any { type_url: TYPE_URL.into(), value: detail.encode_to_vec() };
    RpcStatus { code, message: message.into(), details: vec![detail] }.encode_to_vec()
}

/// Encodes `detail` in the bare form.
pub fn bare(detail: &ErrorDetail) -> Vec<u8> {
    detail.encode_to_vec()
}

/// Decodes a detail in either form. Returns `None` if the bytes hold none, for example because a proxy made
/// the status.
pub fn read(bytes: &[u8]) -> Option<ErrorDetail> {
    let standard = RpcStatus::decode(bytes).ok();
    let ours =
        standard.and_then(|status| status.details.into_iter().find(|detail| detail.type_url == TYPE_URL));

    match ours {
        Some(any) => ErrorDetail::decode(any.value.as_slice()).ok(),
        // Every bare detail has a reason. A status from another program does not: it has a text in the field
        // of the reason.
        None => ErrorDetail::decode(bytes).ok().filter(|detail| detail.reason != 0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::{Outcome, Reason};

    fn detail() -> ErrorDetail {
        ErrorDetail {
            outcome: Outcome::NotExecuted.into(),
            reason: Reason::NotLeader.into(),
            message: "node 7 leads".into(),
            leader_id: 7,
            leader_address: "192.0.2.7:50051".into(),
            ..ErrorDetail::default()
        }
    }

    #[test]
    fn both_forms_are_read() {
        assert_eq!(read(&standard(14, "node 7 leads", &detail())), Some(detail()));
        assert_eq!(read(&bare(&detail())), Some(detail()));
    }

    /// These bytes come from Python: `Status(code=14, message="m", details=[Any(...)])` with an `ErrorDetail`
    /// packed into it.
    #[test]
    fn the_standard_form_is_to_the_byte_what_other_libraries_write() {
        let detail = ErrorDetail { outcome: 1, reason: 2, ..Default::default() };
        let mut expected = b"\x08\x0e\x12\x01m\x1a\x32\x0a\x2a".to_vec();
        expected.extend(TYPE_URL.as_bytes());
        expected.extend(b"\x12\x04\x08\x01\x10\x02");
        assert_eq!(standard(14, "m", &detail), expected);
    }

    #[test]
    fn foreign_details_are_ignored() {
        let foreign =
            Any { type_url: "type.googleapis.com/google.rpc.ErrorInfo".into(), value: b"\x0a\x01x".to_vec() };
        for message in ["", "cancelled"] {
            for details in [vec![], vec![foreign.clone()]] {
                // The code of this status is also the number of one of our outcomes.
                let status = RpcStatus { code: 1, message: message.into(), details };
                assert_eq!(read(&status.encode_to_vec()), None, "{status:?}");
            }
        }
        assert_eq!(read(b""), None);
        assert_eq!(read(b"\xff\xff\xff"), None);
    }
}

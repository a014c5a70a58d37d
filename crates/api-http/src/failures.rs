//! What callers over HTTP are told when this node or the leader has not carried out their request.
//!
//! S3 clients act on the code and the status: they repeat a request after 500 and 503, and give up after most
//! others. The messages name no nodes, files or addresses.

use hyper::StatusCode;
use proto::v1::{self as wire, Reason};
use s3s::{S3Error, S3ErrorCode, s3_error};

pub fn refused(status: node::Error) -> S3Error {
    match (status.outcome(), status.reason()) {
        (wire::Outcome::Unknown, _) => fate_unknown(),
        // S3 never runs out of space and has no code for it. Most clients do not repeat a request after this
        // status, and the others do so a few times; after a 503 they would go on.
        (_, Reason::NoRoom) => with_status(
            StatusCode::INSUFFICIENT_STORAGE,
            "InsufficientStorage",
            "the cluster's disks or the bucket have no space for this; delete something, or raise the bucket's --max",
        ),
        (_, Reason::ValueSize) => s3_error!(
            EntityTooLarge,
            "the file is larger than its whole bucket; `rusty-kv bucket set NAME --max SIZE` raises the limit"
        ),
        (_, Reason::Overloaded | Reason::Busy) => {
            s3_error!(SlowDown, "as much as allowed is under way; try again")
        }
        (wire::Outcome::Rejected, _) => s3_error!(InvalidRequest, "the request is not valid"),
        _ => s3_error!(
            ServiceUnavailable,
            "this node cannot answer now, because it reaches too few others, has a full disk or is stopping; try \
             again, or another node"
        ),
    }
}

pub fn fate_unknown() -> S3Error {
    s3_error!(InternalError, "the request may or may not have taken effect; look before you repeat it")
}

/// An error with a code that `s3s` does not know.
pub fn with_status(status: StatusCode, code: &'static str, line: &'static str) -> S3Error {
    let mut error = S3Error::with_message(S3ErrorCode::Custom(code.into()), line);
    error.set_status_code(status);
    error
}

#[cfg(test)]
mod tests {
    use node::error::{not_executed, unknown};

    use super::*;

    #[test]
    fn clients_repeat_what_was_not_done_and_hear_of_doubt_and_of_full_disks() {
        let status = |status: node::Error| refused(status).status_code().unwrap().as_u16();
        assert_eq!(status(not_executed(Reason::NoLeader, "")), 503);
        assert_eq!(status(not_executed(Reason::Overloaded, "")), 503);
        assert_eq!(status(not_executed(Reason::NoRoom, "")), 507);
        assert_eq!(status(unknown(Reason::TimedOut, "")), 500);
    }

    #[test]
    fn messages_do_not_pass_on_what_nodes_tell_each_other() {
        let error = refused(not_executed(Reason::NoLeader, "node 7 at 10.0.0.7"));
        assert!(!error.to_string().contains("10.0.0.7"));
    }
}

//! Maps the store's errors to those of S3, which all responses over HTTP are based on.
//!
//! S3 clients act on the code and the status: they retry after 500 and 503, and give up after most others.
//! The messages name no nodes, files or addresses.

use std::borrow::Cow;

use hyper::StatusCode;
use proto::v1::{self as wire, Reason};
use s3s::{S3Error, S3ErrorCode, s3_error};
use store::{Error, check_bucket_name};

pub fn to_s3(error: Error) -> S3Error {
    match error {
        Error::Denied(message) => S3Error::with_message(S3ErrorCode::AccessDenied, message),
        Error::NotFound => s3_error!(NoSuchKey, "there is no such object"),
        Error::NoBucket(Some(name)) => no_bucket(&name),
        Error::NoBucket(None) => s3_error!(NoSuchBucket, "{error}"),
        Error::NoUpload => s3_error!(NoSuchUpload, "{error}"),
        Error::ConditionFalse(_) | Error::SourceChanged => {
            s3_error!(PreconditionFailed, "the object does not meet the precondition")
        }
        Error::BucketNotEmpty => {
            s3_error!(BucketNotEmpty, "the bucket has keys, of which S3 may not show all")
        }
        Error::BucketFull => no_space(
            "the bucket would be larger than its rules allow; raise its limit, or delete files if this one fits then",
        ),
        Error::BucketName(_) => s3_error!(InvalidBucketName, "{error}"),
        Error::KeptBucket | Error::NeedsBucket => s3_error!(InvalidRequest, "{error}"),
        Error::CannotExpire => s3_error!(
            InvalidArgument,
            "{error}. Nothing was stored. Leave ttl out, and give the bucket a retention rule: `rusty-kv bucket set \
             NAME --keep TIME`"
        ),
        // Clients must not retry this, or they would be busy for ever.
        Error::TooMany => s3_error!(InvalidRequest, "{error}; remove some"),
        Error::TooLarge(error) if error.kind() == node::error::Kind::BucketFull => to_s3(Error::BucketFull),
        Error::TooLarge(_) => s3_error!(
            EntityTooLarge,
            "the file is larger than its whole bucket; `rusty-kv bucket set NAME --max SIZE` raises the limit"
        ),
        Error::UnexpectedOutcome => outcome_unknown(),
        Error::Node(error) => node_error(&error),
    }
}

/// Maps a node's error by its outcome and reason. Its own message is dropped, as it may name other nodes.
fn node_error(error: &node::Error) -> S3Error {
    match (error.outcome(), error.reason()) {
        (wire::Outcome::Unknown, _) => outcome_unknown(),
        (_, Reason::RoomInUse) => s3_error!(SlowDown, "{}", error.message()),
        _ if error.is_space_reserved() => no_space(error.message().to_owned()),
        (_, Reason::NoRoom) => no_space(
            "this board's disk, the cluster's disks or the bucket have no space for this; see `rusty-kv status` and the bucket's --max",
        ),
        (_, Reason::Overloaded | Reason::Busy) => {
            s3_error!(SlowDown, "too many requests are in progress; try again")
        }
        (wire::Outcome::Rejected, _) => s3_error!(InvalidRequest, "the request is not valid"),
        _ => s3_error!(
            ServiceUnavailable,
            "this node cannot answer now, because it reaches too few others, has a full disk or is stopping; try \
             again, or another node"
        ),
    }
}

/// Builds the 507 error for a full disk or bucket, for which S3 has no code.
///
/// Most clients do not retry after a 507, and the others only a few times; after a 503 they would go on.
fn no_space(message: impl Into<Cow<'static, str>>) -> S3Error {
    with_status(StatusCode::INSUFFICIENT_STORAGE, "InsufficientStorage", message)
}

/// Builds the error for a missing bucket. If the name is valid, the message says how to create the bucket.
fn no_bucket(name: &str) -> S3Error {
    match check_bucket_name(name) {
        Ok(()) => {
            s3_error!(NoSuchBucket, "there is no bucket {name}; `rusty-kv bucket create {name}` makes it")
        }
        Err(_) => s3_error!(NoSuchBucket, "there is no such bucket, and none can have this name"),
    }
}

fn outcome_unknown() -> S3Error {
    s3_error!(InternalError, "the request may or may not have taken effect, and may still do so")
}

/// Builds an error with an explicit status. `s3s` need not know the code.
pub fn with_status(status: StatusCode, code: &'static str, message: impl Into<Cow<'static, str>>) -> S3Error {
    let mut error = S3Error::with_message(S3ErrorCode::Custom(code.into()), message);
    error.set_status_code(status);
    error
}

#[cfg(test)]
mod tests {
    use node::error::{not_executed, unknown};

    use super::*;

    #[test]
    fn clients_repeat_what_was_not_done_and_hear_of_doubt_and_of_full_disks() {
        let status = |error: node::Error| to_s3(error.into()).status_code().unwrap().as_u16();
        assert_eq!(status(not_executed(Reason::NoLeader, "")), 503);
        assert_eq!(status(not_executed(Reason::Overloaded, "")), 503);
        assert_eq!(status(not_executed(Reason::NoRoom, "")), 507);
        assert_eq!(status(node::error::room_in_use()), 503);
        assert_eq!(status(unknown(Reason::TimedOut, "")), 500);
    }

    #[test]
    fn a_missing_bucket_is_made_by_a_command_if_it_can_be() {
        let text = |name| no_bucket(name).message().unwrap().to_owned();
        assert!(text("cams").contains("`rusty-kv bucket create cams`"));
        assert!(!text("a b; c").contains("create"));
    }

    #[test]
    fn messages_hide_internal_addresses() {
        let error = to_s3(not_executed(Reason::NoLeader, "node 7 at 10.0.0.7").into());
        assert!(!error.to_string().contains("10.0.0.7"));
    }
}

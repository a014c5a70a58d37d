//! Converts errors to gRPC statuses. Each carries an `ErrorDetail`: what became of the request, why, and
//! which node is the leader.
//!
//! Here the details have the bare form. `listening/details` converts them to the form that the caller reads.

use proto::{
    details,
    v1::{ErrorDetail, Outcome, Reason},
};
use replica::Failure;
use tonic::{Code, Status};

use crate::{Node, blobs::UploadError};

/// The request was not executed and will not be.
pub fn not_executed(reason: Reason, message: impl Into<String>) -> Status {
    let code = match reason {
        Reason::Overloaded | Reason::NoRoom => Code::ResourceExhausted,
        _ => Code::Unavailable,
    };
    with_detail(code, about(Outcome::NotExecuted, reason, message.into()))
}

/// The request itself is wrong.
pub fn rejected(reason: Reason, message: impl Into<String>) -> Status {
    with_detail(Code::InvalidArgument, about(Outcome::Rejected, reason, message.into()))
}

/// The caller has not proven an identity with the necessary permission.
pub fn forbidden(message: impl Into<String>) -> Status {
    with_detail(Code::PermissionDenied, about(Outcome::Rejected, Reason::Permission, message.into()))
}

/// The token does not admit anybody, or no longer does.
pub fn not_admitted(message: impl Into<String>) -> Status {
    with_detail(Code::Unauthenticated, about(Outcome::Rejected, Reason::NotAdmitted, message.into()))
}

/// The write may or may not take effect.
pub fn unknown(reason: Reason, message: impl Into<String>) -> Status {
    with_detail(Code::Unknown, about(Outcome::Unknown, reason, message.into()))
}

/// The deadline that the caller set has passed, whatever the request was.
pub fn too_late() -> Status {
    let message = "the deadline of this request passed before it was done".into();
    with_detail(Code::DeadlineExceeded, about(Outcome::Unknown, Reason::TimedOut, message))
}

/// The session of a write is unknown or has expired. This attempt was not executed, whatever became of
/// earlier ones.
pub fn session_expired(index: raft::Index) -> Status {
    let message =
        format!("the session of this write is not known any more; a new one can be opened at index {index}");
    with_detail(
        Code::Unavailable,
        ErrorDetail { session_index: index, ..about(Outcome::NotExecuted, Reason::SessionExpired, message) },
    )
}

/// Changes that somebody wants to watch are not kept any more. Those after `begin_after` are.
pub fn too_old(begin_after: raft::Index) -> Status {
    let message =
        format!("this node only knows the changes after revision {begin_after}; another one may know more");
    with_detail(
        Code::OutOfRange,
        ErrorDetail { begin_after, ..about(Outcome::NotExecuted, Reason::TooOld, message) },
    )
}

/// The rules of a bucket forbid a write.
pub fn bucket_full() -> Status {
    not_executed(
        Reason::NoRoom,
        "the bucket would be larger than its rules allow (`rusty-kv bucket list`); raise its size with \
         `rusty-kv bucket set NAME --max SIZE`, or delete values",
    )
}

/// The cluster refused a request.
pub fn refused(node: &Node, failure: Failure) -> Status {
    match failure {
        Failure::NotLeader(leader) => not_leader(node, leader),
        Failure::Overloaded => {
            not_executed(Reason::Overloaded, "too many writes wait for their commit; try again")
        }
        Failure::NoSpace => not_executed(
            Reason::NoRoom,
            "the leader or a quorum of nodes is short of disk space (`rusty-kv status` shows which); delete \
             data or free space there. If none is, a quorum has not reported its space yet; try again",
        ),
        Failure::Overwritten => {
            not_executed(Reason::LeaderChanged, "the leader changed and the write was dropped; try again")
        }
        Failure::Busy => not_executed(
            Reason::Busy,
            "another change of the membership is under way, or the leader is new; try again",
        ),
        Failure::Invalid(why) => rejected(Reason::Malformed, why),
        Failure::BlobNotHeld => {
            not_executed(Reason::LeaderChanged, "the leader changed during the upload; try again")
        }
    }
}

pub fn not_leader(node: &Node, leader: Option<raft::NodeId>) -> Status {
    let Some(leader) = leader else {
        return not_executed(
            Reason::NoLeader,
            "no leader is known: an election is running, or fewer than a quorum of nodes are up",
        );
    };
    let address = if leader == node.id {
        Some(format!("127.0.0.1:{}", node.config.port))
    } else {
        node.book.addresses_of(leader).first().map(ToString::to_string)
    };
    let message = format!("node {leader} leads");
    with_detail(
        Code::Unavailable,
        ErrorDetail {
            leader_id: leader.0,
            leader_address: address.unwrap_or_default(),
            ..about(Outcome::NotExecuted, Reason::NotLeader, message)
        },
    )
}

/// An upload that ended before its manifest was proposed.
pub fn upload_failed(node: &Node, error: UploadError) -> Status {
    match &error {
        UploadError::HashMismatch { .. } => rejected(Reason::HashMismatch, error.to_string()),
        UploadError::NoQuorum => not_executed(Reason::TimedOut, error.to_string()),
        UploadError::Deposed => {
            not_leader(node, node.member().and_then(|member| member.engine.status().leader))
        }
        UploadError::NoSpace => not_executed(Reason::NoRoom, error.to_string()),
        UploadError::Disk(disk) => {
            not_executed(Reason::NoRoom, format!("this node could not store the value: {disk}"))
        }
    }
}

/// Reading the local state failed.
pub fn unreadable(error: &replica::Error) -> Status {
    // The repair has logged it once, and the rest of the state can be read.
    if error.is_damaged_value() {
        return not_executed(Reason::BlobMissing, error.to_string());
    }
    log::error!(error:%; "the state cannot be read");
    not_executed(Reason::Unreadable, format!("this node cannot read its state: {error}"))
}

/// Whether a peer reported that it does not have a blob, and not just that it could not answer.
pub fn is_blob_missing(status: &Status) -> bool {
    details::read(status.details()).is_some_and(|detail| detail.reason() == Reason::BlobMissing)
}

/// The detail of one of the statuses above, for streams that have one status for many requests.
pub fn detail(status: &Status) -> ErrorDetail {
    details::read(status.details()).expect("each status of ours has its detail")
}

fn about(outcome: Outcome, reason: Reason, message: String) -> ErrorDetail {
    ErrorDetail { outcome: outcome.into(), reason: reason.into(), message, ..Default::default() }
}

fn with_detail(code: Code, detail: ErrorDetail) -> Status {
    let bytes = details::bare(&detail).into();
    Status::with_details(code, detail.message, bytes)
}

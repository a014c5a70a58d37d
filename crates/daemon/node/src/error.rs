//! Why a request failed. Every error says whether the request was executed, why not, and what to do next. Each
//! protocol maps it to its own status codes.

use proto::{
    details, pinned_messages,
    v1::{Cause, ErrorDetail, Outcome, Reason},
};
use tonic::Code;

/// The failure of a request. The free functions of this module construct it.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{}", detail.message)]
pub struct Error {
    kind: Kind,
    detail: Box<ErrorDetail>,
}

/// The class of an error, from which each protocol derives its status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The request was not executed and will not be. It is safe to repeat.
    NotExecuted,
    /// Like `NotExecuted`, because of the size limit of a bucket. gRPC reports it like a full disk, but rejects a
    /// value that exceeds the whole bucket.
    BucketFull,
    /// The request itself is wrong.
    Invalid,
    /// The caller lacks the necessary permission.
    Forbidden,
    /// The caller's token or login is not accepted.
    Unauthenticated,
    /// The write may or may not take effect.
    Unknown,
    /// Like `Unknown`, because the caller's own deadline has passed.
    DeadlineExceeded,
}

impl Error {
    fn new(kind: Kind, reason: Reason, message: impl Into<String>) -> Error {
        let outcome = match kind {
            Kind::BucketFull if reason == Reason::ValueSize => Outcome::Rejected,
            Kind::NotExecuted | Kind::BucketFull => Outcome::NotExecuted,
            Kind::Invalid | Kind::Forbidden | Kind::Unauthenticated => Outcome::Rejected,
            Kind::Unknown | Kind::DeadlineExceeded => Outcome::Unknown,
        };

        let outcome = outcome.into();
        let reason = reason.into();
        let message = message.into();
        Error { kind, detail: Box::new(ErrorDetail { outcome, reason, message, ..Default::default() }) }
    }

    /// Decodes the error that another node has reported; `None` if the status comes from the transport.
    pub fn from_peer(status: &tonic::Status) -> Option<Error> {
        let mut detail = details::read(status.details())?;
        let kind = match (detail.outcome(), status.code()) {
            (Outcome::NotExecuted, _) => Kind::NotExecuted,
            (Outcome::Rejected, Code::PermissionDenied) => Kind::Forbidden,
            (Outcome::Rejected, Code::Unauthenticated) => Kind::Unauthenticated,
            (Outcome::Rejected, _) => Kind::Invalid,
            (_, Code::DeadlineExceeded) => Kind::DeadlineExceeded,
            _ => Kind::Unknown,
        };

        detail.message = status.message().to_owned();
        if detail.cause() == Cause::Unspecified {
            detail.set_cause(pinned_messages::cause_of(&detail.message));
        }
        Some(Error { kind, detail: Box::new(detail) })
    }

    pub fn with_cause(mut self, cause: Cause) -> Error {
        self.detail.set_cause(cause);
        self
    }

    /// Prefixes the message with the field of the request that has caused this error.
    pub fn in_field(mut self, field: &str) -> Error {
        self.detail.message = format!("`{field}`: {}", self.detail.message);
        self
    }

    pub fn kind(&self) -> Kind {
        self.kind
    }

    pub fn outcome(&self) -> Outcome {
        self.detail.outcome()
    }

    pub fn reason(&self) -> Reason {
        self.detail.reason()
    }

    pub fn cause(&self) -> Cause {
        self.detail.cause()
    }

    pub fn message(&self) -> &str {
        &self.detail.message
    }

    /// Whether this is [`space_reserved`], [`over_budget`] or [`room_in_use`], which are no fault of a board, and
    /// name none. It may come from a peer.
    pub fn is_space_reserved(&self) -> bool {
        self.reason() == Reason::RoomInUse || self.cause() == Cause::SpaceReserved
    }

    /// The error as it is sent to gRPC clients and peers.
    pub fn detail(&self) -> &ErrorDetail {
        &self.detail
    }
}

impl From<Error> for ErrorDetail {
    fn from(error: Error) -> ErrorDetail {
        *error.detail
    }
}

/// Converts an error to a gRPC status with its details in the bare form. The gRPC listener converts them to
/// the form that the caller understands.
impl From<Error> for tonic::Status {
    fn from(error: Error) -> tonic::Status {
        let code = match (error.kind, error.reason()) {
            (Kind::NotExecuted, Reason::Overloaded | Reason::NoRoom) | (Kind::BucketFull, _) => {
                Code::ResourceExhausted
            }
            (Kind::NotExecuted, Reason::TooOld) => Code::OutOfRange,
            (Kind::NotExecuted, _) => Code::Unavailable,
            (Kind::Invalid, _) => Code::InvalidArgument,
            (Kind::Forbidden, _) => Code::PermissionDenied,
            (Kind::Unauthenticated, _) => Code::Unauthenticated,
            (Kind::Unknown, _) => Code::Unknown,
            (Kind::DeadlineExceeded, _) => Code::DeadlineExceeded,
        };

        let bytes = details::bare(&error.detail).into();
        tonic::Status::with_details(code, error.detail.message, bytes)
    }
}

/// The request was not executed and will not be.
pub fn not_executed(reason: Reason, message: impl Into<String>) -> Error {
    Error::new(Kind::NotExecuted, reason, message)
}

pub fn stopping() -> Error {
    not_executed(Reason::Stopping, "this node is shutting down; ask another")
}

/// The request must go to this leader. `address` is empty if it is not known.
///
/// The message ends with the address, and programs that cannot read the details rely on its last words.
pub fn redirect(leader: raft::NodeId, address: String) -> Error {
    let message = if address.is_empty() {
        format!("node {leader} leads")
    } else {
        format!("node {leader} leads at {address}")
    };
    let mut error = not_executed(Reason::NotLeader, message);
    error.detail.leader_id = leader.0;
    error.detail.leader_address = address;
    error
}

/// The request itself is wrong.
pub fn rejected(reason: Reason, message: impl Into<String>) -> Error {
    Error::new(Kind::Invalid, reason, message)
}

/// The request is wrong in a way that has no [`Reason`] of its own.
pub fn malformed(message: impl ToString) -> Error {
    rejected(Reason::Malformed, message.to_string())
}

/// The caller has not proven an identity with the necessary permission.
pub fn forbidden(message: impl Into<String>) -> Error {
    Error::new(Kind::Forbidden, Reason::Permission, message)
}

/// The token or login does not admit anybody, or no longer does.
pub fn not_admitted(message: impl Into<String>) -> Error {
    Error::new(Kind::Unauthenticated, Reason::NotAdmitted, message)
}

/// The write may or may not take effect.
pub fn unknown(reason: Reason, message: impl Into<String>) -> Error {
    Error::new(Kind::Unknown, reason, message)
}

/// The caller's deadline has passed, for any kind of request.
pub fn too_late() -> Error {
    let message = "the deadline of this request passed before it was done";
    Error::new(Kind::DeadlineExceeded, Reason::TimedOut, message)
}

/// The session of a write is unknown or has expired. This attempt was not executed, whatever became of
/// earlier ones.
pub fn session_expired(index: raft::Index) -> Error {
    let message =
        format!("the session of this write is not known any more; a new one can be opened at index {index}");
    let mut error = not_executed(Reason::SessionExpired, message);
    error.detail.session_index = index;
    error
}

/// The changes that a watcher asks for are no longer retained. Those after `begin_after` are.
pub fn too_old(begin_after: raft::Index) -> Error {
    let message =
        format!("this node only knows the changes after revision {begin_after}; another one may know more");
    let mut error = not_executed(Reason::TooOld, message);
    error.detail.begin_after = begin_after;
    error
}

/// The rules of a bucket forbid a write.
pub fn bucket_full() -> Error {
    Error::new(
        Kind::BucketFull,
        Reason::NoRoom,
        "the bucket would be larger than its rules allow (`rusty-kv bucket list`); raise its size with \
         `rusty-kv bucket set NAME --max SIZE`, or delete values",
    )
}

/// A value is larger than its whole bucket. If the bucket `refuses` values when it is full, HTTP answers as for a
/// full one, which its clients rely on.
pub fn exceeds_bucket(max_bytes: u64, refuses: bool) -> Error {
    let message = format!(
        "the file is larger than its whole bucket ({max_bytes} bytes), so nothing was stored; raise the limit \
         with `rusty-kv bucket set NAME --max SIZE`, or use another bucket"
    );
    Error::new(if refuses { Kind::BucketFull } else { Kind::Invalid }, Reason::ValueSize, message)
}

/// A write would take the working space of the buckets that delete their oldest values.
pub fn space_reserved() -> Error {
    not_executed(Reason::NoRoom, pinned_messages::SPACE_RESERVED).with_cause(Cause::SpaceReserved)
}

/// An upload of unknown size would evict more than such uploads may.
pub fn over_budget() -> Error {
    not_executed(Reason::NoRoom, pinned_messages::OVER_BUDGET).with_cause(Cause::SpaceReserved)
}

/// Running uploads hold the space that an upload needs, and it returns when they succeed.
pub fn room_in_use() -> Error {
    let message = "the uploads that are running hold the disk space that this file needs; try again when they have ended";
    not_executed(Reason::RoomInUse, message)
}

/// Reading the local state failed.
pub fn unreadable(error: &replica::Error) -> Error {
    // The repair has logged it once, and the rest of the state can be read.
    if error.is_damaged_value() {
        return not_executed(Reason::BlobMissing, error.to_string());
    }
    log::error!(error:%; "the state cannot be read");
    not_executed(Reason::Unreadable, format!("this node cannot read its state: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_keep_their_grpc_codes_and_survive_a_peer() {
        for (error, code) in [
            (stopping(), Code::Unavailable),
            (redirect(raft::NodeId(7), "192.0.2.7:50051".into()), Code::Unavailable),
            (session_expired(9), Code::Unavailable),
            (not_executed(Reason::Overloaded, "m"), Code::ResourceExhausted),
            (bucket_full(), Code::ResourceExhausted),
            (too_old(3), Code::OutOfRange),
            (rejected(Reason::Permission, "m"), Code::InvalidArgument),
            (forbidden("m"), Code::PermissionDenied),
            (not_admitted("m"), Code::Unauthenticated),
            (unknown(Reason::TimedOut, "m"), Code::Unknown),
            (too_late(), Code::DeadlineExceeded),
        ] {
            let status = tonic::Status::from(error.clone());
            assert_eq!((status.code(), status.message()), (code, error.message()));
            let relayed = Error::from_peer(&status).unwrap();
            assert_eq!(relayed.detail(), error.detail());
            assert_eq!(tonic::Status::from(relayed).code(), code);
        }
    }

    #[test]
    fn cause_survives_other_words_and_a_peer_of_0_11_0() {
        let from_peer = |error: Error| Error::from_peer(&error.into()).unwrap();
        for error in [space_reserved(), over_budget()] {
            assert!(from_peer(error.clone().in_field("key")).is_space_reserved());
            assert!(from_peer(error.with_cause(Cause::Unspecified)).is_space_reserved());
        }
        assert!(!from_peer(not_executed(Reason::NoRoom, "the disk is full")).is_space_reserved());
    }

    #[test]
    fn a_transport_error_says_nothing_about_the_outcome() {
        assert!(Error::from_peer(&tonic::Status::unavailable("connection reset")).is_none());
    }
}

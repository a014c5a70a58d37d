//! Classifies failed attempts.
//!
//! The question is always whether the node may have executed the request. A status that carries an
//! [`ErrorDetail`] comes from a rusty-kv node and says so itself. Everything else comes from a broken
//! connection, another kind of server or a proxy, and is judged by what was sent:
//! - If nothing left this machine (the connection could not be opened), the request was not executed.
//! - If the request has no effect (a read, an upload without its end), it was not executed.
//! - If a write was sent, the outcome is unknown, unless the code can only mean that no handler took it.

use std::error::Error as _;
use std::fmt;

use proto::details;
use proto::v1::{ErrorDetail, Outcome, Reason};
use tonic::{Code, Status};

/// One failed attempt at one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub outcome: Outcome,
    pub reason: Reason,
    pub message: String,
    /// "host:port" of the leader, as far as the node that was asked knows it.
    pub leader: Option<String>,
    /// Set if the request was not executed because its session is unknown or forgotten. A new session can be
    /// opened at this index.
    pub expired: Option<u64>,
    /// Whether the connection can no longer be used.
    pub broken: bool,
}

/// Whether a request that got no answer may have had an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The request changes nothing, was not sent, or is safe to repeat. It counts as not executed.
    None,
    /// The request may have changed the state, so its outcome is unknown.
    Possible,
}

/// The text of [`NodeError::Foreign`] for the node on which `cluster recover` was run.
pub const RECOVERED: &str =
    "`cluster recover` has replaced this cluster with a new one, which may lack the latest writes";

/// The text of [`NodeError::Unreachable`] for a server that accepts a connection only to close it.
pub(crate) const CLOSED_AT_ONCE: &str = "it closes the connection at once";

/// Why a node cannot be used now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeError {
    /// Nothing answers at the address.
    Unreachable(String),
    /// The server at the address is not a compatible rusty-kv node, or does not belong to this cluster.
    Foreign(Reason, String),
    /// The node belongs to a closed cluster for which this user has no valid login.
    LockedOut(String),
    /// The node was reached, but it refused the request, or the attempt failed. With `Reason::NotAdmitted`, the
    /// user's login was revoked.
    Refused(Reason, String),
}

impl Effect {
    fn unanswered_outcome(self) -> Outcome {
        match self {
            Effect::None => Outcome::NotExecuted,
            Effect::Possible => Outcome::Unknown,
        }
    }
}

impl NodeError {
    /// Returns whether `cluster recover` has moved this node to a new cluster.
    pub(crate) fn is_recovered(&self) -> bool {
        matches!(self, NodeError::Foreign(Reason::ClusterRecovered, _))
    }

    /// Returns whether the server closes new connections, as a node does at its limit.
    pub(crate) fn closes_connections(&self) -> bool {
        matches!(self, NodeError::Unreachable(text) if text == CLOSED_AT_ONCE)
    }

    /// Returns whether a node of the login's own cluster has reported the login as revoked.
    pub(crate) fn is_revoked(&self) -> bool {
        matches!(self, NodeError::Refused(Reason::NotAdmitted, _))
    }
}

impl fmt::Display for NodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (NodeError::Unreachable(text)
        | NodeError::Foreign(_, text)
        | NodeError::LockedOut(text)
        | NodeError::Refused(_, text)) = self;
        f.write_str(text)
    }
}

impl Fault {
    /// Creates the fault for an attempt without an answer: it timed out, or the connection broke.
    pub fn silent(effect: Effect, message: impl Into<String>) -> Fault {
        Fault {
            outcome: effect.unanswered_outcome(),
            reason: Reason::Unspecified,
            message: message.into(),
            leader: None,
            expired: None,
            broken: true,
        }
    }

    pub fn timed_out(effect: Effect) -> Fault {
        Fault { reason: Reason::TimedOut, ..Fault::silent(effect, "no answer in time") }
    }

    /// Sets the outcome of an attempt without an answer.
    pub(crate) fn with_effect(self, effect: Effect) -> Fault {
        Fault { outcome: effect.unanswered_outcome(), ..self }
    }

    /// Returns whether the client stopped waiting. A node's own timeout is a response, and leaves the
    /// connection usable.
    pub(crate) fn is_client_timeout(&self) -> bool {
        self.reason == Reason::TimedOut && self.broken
    }

    /// Creates the fault for an answer that this version cannot read. `what` completes "its answer has ...".
    pub fn not_understood(what: &str) -> Fault {
        Fault {
            outcome: Outcome::Rejected,
            reason: Reason::ProtocolVersion,
            message: format!("its answer has {what}"),
            leader: None,
            expired: None,
            broken: false,
        }
    }

    /// Marks the outcome as unknown, because an unreadable answer to a write may have meant "done".
    pub fn of_write(self) -> Fault {
        Fault { outcome: Outcome::Unknown, ..self }
    }

    /// Converts a node's own report of a failure. If the report leaves the outcome open, `effect` decides it.
    pub fn from_detail(detail: ErrorDetail, effect: Effect) -> Fault {
        let outcome = match (detail.outcome(), effect) {
            (Outcome::NotExecuted, _) => Outcome::NotExecuted,
            (Outcome::Rejected, _) => Outcome::Rejected,
            (_, Effect::Possible) => Outcome::Unknown,
            (_, Effect::None) => Outcome::NotExecuted,
        };

        let expired = outcome == Outcome::NotExecuted && detail.reason() == Reason::SessionExpired;
        Fault {
            outcome,
            reason: detail.reason(),
            expired: expired.then_some(detail.session_index),
            leader: Some(detail.leader_address.clone()).filter(|leader| !leader.is_empty()),
            message: if detail.message.is_empty() {
                format!("{:?}", detail.reason())
            } else {
                detail.message
            },
            broken: false,
        }
    }

    /// Classifies a gRPC status by its `ErrorDetail`, or by its code if it has none.
    pub fn of(status: &Status, effect: Effect) -> Fault {
        match details::read(status.details()) {
            Some(detail) => Fault::from_detail(detail, effect),
            None => from_code(status, effect),
        }
    }
}

fn from_code(status: &Status, effect: Effect) -> Fault {
    let message = root_cause(status);
    let (outcome, reason) = if never_connected(status) {
        (Outcome::NotExecuted, Reason::Unspecified)
    } else {
        match status.code() {
            // A server that answers like this has executed nothing: it lacks the method, as an older
            // node may, or does not allow it to this client.
            Code::Unimplemented => (Outcome::Rejected, Reason::ProtocolVersion),
            Code::InvalidArgument | Code::PermissionDenied | Code::Unauthenticated => {
                (Outcome::Rejected, Reason::Unspecified)
            }
            // The answer is too large to decode. This excludes writes, whose answer may have been "done".
            Code::OutOfRange if effect == Effect::None => (Outcome::Rejected, Reason::ProtocolVersion),
            _ => (effect.unanswered_outcome(), Reason::Unspecified),
        }
    };
    Fault { outcome, reason, message, leader: None, expired: None, broken: true }
}

fn never_connected(status: &Status) -> bool {
    causes(status).any(|error| error.is::<tonic::ConnectError>())
}

/// Returns the most specific description of a failure, which is the last cause in the chain: "Connection
/// refused", not "transport error". Falls back to the status's message, and then to its code.
pub fn root_cause(status: &Status) -> String {
    match causes(status).last() {
        Some(cause) => cause.to_string(),
        None if status.message().is_empty() => status.code().to_string(),
        None => status.message().into(),
    }
}

fn causes(status: &Status) -> impl Iterator<Item = &(dyn std::error::Error + 'static)> {
    std::iter::successors(status.source(), |error: &&(dyn std::error::Error + 'static)| (*error).source())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a status whose details have the form of the first release.
    fn detailed(outcome: Outcome, reason: Reason) -> Status {
        let detail = ErrorDetail {
            outcome: outcome.into(),
            reason: reason.into(),
            leader_address: "pi2:50051".into(),
            ..Default::default()
        };
        Status::with_details(Code::Unavailable, "m", details::bare(&detail).into())
    }

    #[test]
    fn a_node_is_believed_whichever_form_its_details_have() {
        for outcome in [Outcome::NotExecuted, Outcome::Rejected, Outcome::Unknown] {
            let of_first_release = detailed(outcome, Reason::NotLeader);
            let detail = details::read(of_first_release.details()).unwrap();
            let code = Code::Unavailable;
            let status = Status::with_details(code, "m", details::standard(code as i32, "m", &detail).into());
            for status in [of_first_release, status] {
                let fault = Fault::of(&status, Effect::Possible);
                assert_eq!((fault.outcome, fault.reason), (outcome, Reason::NotLeader));
                assert_eq!(fault.leader.as_deref(), Some("pi2:50051"));
            }
        }
    }

    #[test]
    fn an_outcome_from_a_later_version_is_unknown_for_a_write_and_harmless_for_a_read() {
        let mut detail = ErrorDetail { message: "new".into(), ..Default::default() };
        (detail.outcome, detail.reason) = (99, 99);
        let status = Status::with_details(Code::Unavailable, "m", details::bare(&detail).into());
        assert_eq!(Fault::of(&status, Effect::Possible).outcome, Outcome::Unknown);
        assert_eq!(Fault::of(&status, Effect::None).outcome, Outcome::NotExecuted);
    }

    #[test]
    fn a_read_is_never_unknown() {
        assert_eq!(
            Fault::of(&detailed(Outcome::Unknown, Reason::TimedOut), Effect::None).outcome,
            Outcome::NotExecuted
        );
        for code in (0..17).map(Code::from_i32) {
            assert_ne!(
                Fault::of(&Status::new(code, "m"), Effect::None).outcome,
                Outcome::Unknown,
                "{code:?}"
            );
        }
    }

    #[test]
    fn write_without_error_details_is_unknown() {
        for code in [
            Code::Cancelled,
            Code::Unknown,
            Code::DeadlineExceeded,
            Code::ResourceExhausted,
            Code::OutOfRange,
            Code::Aborted,
            Code::Internal,
            Code::Unavailable,
            Code::DataLoss,
        ] {
            assert_eq!(
                Fault::of(&Status::new(code, "m"), Effect::Possible).outcome,
                Outcome::Unknown,
                "{code:?}"
            );
        }

        let garbage = Status::with_details(Code::Unavailable, "m", vec![0xff; 3].into());
        assert_eq!(Fault::of(&garbage, Effect::Possible).outcome, Outcome::Unknown);
    }

    #[test]
    fn unimplemented_means_rejected() {
        let fault = Fault::of(&Status::unimplemented("?"), Effect::Possible);
        assert_eq!((fault.outcome, fault.reason), (Outcome::Rejected, Reason::ProtocolVersion));
    }

    #[test]
    fn a_connection_that_never_opened_carried_nothing() {
        let refused =
            tonic::ConnectError(Box::new(std::io::Error::from(std::io::ErrorKind::ConnectionRefused)));
        let fault = Fault::of(&Status::from_error(Box::new(refused)), Effect::Possible);
        assert_eq!(fault.outcome, Outcome::NotExecuted);
        assert_eq!(fault.message, "connection refused");
    }
}

//! The error of a call: it says what went wrong, whether the request was executed, and what to do next.

use proto::v1::Reason;

/// The error of a call that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub kind: Kind,
    /// The reason that a node gave; `Unspecified` if none did.
    pub reason: Reason,
    /// What was tried and what happened.
    pub message: String,
    /// Advice for the user's next step; empty if there is none.
    pub next: String,
}

/// What an error means for a caller that has to decide whether to try again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Nothing happened and nothing will: safe to try again.
    NotExecuted,
    /// The request or the caller is wrong; trying again changes nothing.
    Rejected,
    /// The write may take effect, now or later, or never.
    Unknown,
    /// The request is incomplete, for instance it does not say which of two clusters is meant. Nothing was
    /// sent.
    Usage,
    /// A local file or stream failed.
    File,
    /// The program that reads our output has gone away.
    OutputClosed,
    /// The bytes are not those that were stored.
    Verification,
}

impl Error {
    pub fn new(kind: Kind, message: impl Into<String>, next: impl Into<String>) -> Error {
        Error { kind, reason: Reason::Unspecified, message: message.into(), next: next.into() }
    }

    /// Sets the error's reason.
    pub fn because(self, reason: Reason) -> Error {
        Error { reason, ..self }
    }

    /// Returns whether `cluster recover` has replaced this client's cluster. A new client reaches the new
    /// cluster, where revisions and fencing tokens may be issued a second time.
    pub fn is_cluster_recovered(&self) -> bool {
        self.reason == Reason::ClusterRecovered
    }

    /// Wraps the error of a local file or stream; `what` describes the operation. A broken pipe becomes
    /// `Kind::OutputClosed`.
    #[doc(hidden)]
    pub fn file(what: impl Into<String>, source: std::io::Error) -> Error {
        let kind =
            if source.kind() == std::io::ErrorKind::BrokenPipe { Kind::OutputClosed } else { Kind::File };
        Error::new(kind, format!("{}: {source}", what.into()), "")
    }
}

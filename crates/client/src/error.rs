//! What went wrong, what became of the request, and what to do now.

use proto::v1::Reason;

use crate::fault::RECOVERED;

/// The error of a call that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub kind: Kind,
    /// The reason that a node gave; `Unspecified` if none did.
    pub reason: Reason,
    /// What was tried and what happened.
    pub message: String,
    /// What the user can do; empty when there is nothing to add.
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

    pub fn because(self, reason: Reason) -> Error {
        Error { reason, ..self }
    }

    /// Whether `cluster recover` has ended the cluster of this client. A new client reaches the new cluster, where
    /// revisions and fencing tokens may be issued a second time.
    pub fn is_cluster_recovered(&self) -> bool {
        self.reason == Reason::OtherCluster && self.message == RECOVERED
    }

    /// A local file or stream failed; `what` describes the operation.
    #[doc(hidden)]
    pub fn file(what: impl Into<String>, source: std::io::Error) -> Error {
        let kind =
            if source.kind() == std::io::ErrorKind::BrokenPipe { Kind::OutputClosed } else { Kind::File };
        Error::new(kind, format!("{}: {source}", what.into()), "")
    }
}

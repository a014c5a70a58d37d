//! Exit codes, on which scripts rely.

use client::{Error, Kind, Reason, explain::next_step};

/// The outcome of a command, which determines its exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Done,
    /// The key is absent, or a condition is false.
    No,
    /// The user has declined a question. It has the code of `No`, but `rm -f` does not turn it into a success.
    Declined,
    Usage,
    /// The request had no effect, so it is safe to retry.
    NotExecuted,
    /// A write may or may not take effect.
    Unknown,
    /// The request was refused, and a retry would be too.
    Rejected,
    /// The bytes read are not those that were stored.
    Verification,
    /// A local file or stream failed.
    File,
    /// `status --check`, `alerts` or `doctor` found something that needs attention.
    Degraded,
    /// `can-stop` cannot confirm that it is safe to stop the node.
    MustNotStop,
    /// `status --check`, `alerts` or `doctor` found something broken.
    Unavailable,
    /// Ctrl+C, with the code that shells report for it.
    Interrupted,
    /// A code that is used as it is: that of a child process, or one of `lock`'s own.
    Passed(u8),
}

impl Exit {
    pub fn code(self) -> u8 {
        match self {
            Exit::Done => 0,
            Exit::No | Exit::Declined => 1,
            Exit::Usage => 2,
            Exit::NotExecuted => 3,
            Exit::Unknown => 4,
            Exit::Rejected => 5,
            Exit::Verification => 6,
            Exit::File => 7,
            Exit::Degraded | Exit::MustNotStop => 10,
            Exit::Unavailable => 11,
            Exit::Interrupted => 130,
            Exit::Passed(code) => code,
        }
    }
}

impl From<Kind> for Exit {
    fn from(kind: Kind) -> Exit {
        match kind {
            Kind::NotExecuted => Exit::NotExecuted,
            Kind::Rejected => Exit::Rejected,
            Kind::Unknown => Exit::Unknown,
            Kind::Usage => Exit::Usage,
            Kind::File => Exit::File,
            // `rusty-kv list | head` is not a failure.
            Kind::OutputClosed => Exit::Done,
            Kind::Verification => Exit::Verification,
        }
    }
}

/// Builds the error for a request that this program rejects itself. It has the same advice as if a node had
/// rejected the request.
pub fn rejected(message: impl Into<String>, reason: Reason) -> Error {
    Error::new(Kind::Rejected, message, next_step(Kind::Rejected, reason)).because(reason)
}

//! Exit codes, on which scripts rely.

use rustix::process::Signal;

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
    /// A signal has cut the command short. The code is the one that shells report for Ctrl+C.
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

    /// Returns which of the `received` signals the process must die of, or `None` if it exits with its code.
    ///
    /// After Ctrl+C, bash ends a script only if the running program dies of SIGINT; no exit code does that.
    pub fn fatal_signal(self, received: &[Signal]) -> Option<Signal> {
        match self {
            // A child process that handles Ctrl+C, such as an editor, decides for itself.
            Exit::Passed(code) if code != Exit::Interrupted.code() => None,
            _ if received.contains(&Signal::INT) => Some(Signal::INT),
            Exit::Interrupted => received.first().copied(),
            _ => None,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ctrl_c_is_fatal_unless_a_child_has_handled_it() {
        for exit in [Exit::Done, Exit::Interrupted, Exit::NotExecuted, Exit::Passed(130)] {
            assert_eq!(exit.fatal_signal(&[Signal::TERM, Signal::INT]), Some(Signal::INT), "{exit:?}");
            assert_eq!(exit.fatal_signal(&[]), None, "{exit:?}");
        }
        assert_eq!(Exit::Passed(0).fatal_signal(&[Signal::INT]), None);
    }

    #[test]
    fn another_signal_is_fatal_only_if_it_cut_the_command_short() {
        assert_eq!(Exit::Interrupted.fatal_signal(&[Signal::TERM]), Some(Signal::TERM));
        assert_eq!(Exit::Done.fatal_signal(&[Signal::TERM]), None);
    }
}

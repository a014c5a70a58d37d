//! The errors of FTP commands, each with its reply code (RFC 959, section 4.2).

use std::borrow::Cow;

use proto::v1::Reason;
use store::Error;

#[derive(Debug)]
pub struct FtpError {
    pub code: u16,
    /// The cause, for the log. It is also the text of the reply, unless `reply` is set.
    pub why: Cow<'static, str>,
    /// The text that the client gets instead of `why`, if the cause must not be revealed.
    pub reply: Option<&'static str>,
}

impl FtpError {
    pub fn new(code: u16, why: impl Into<Cow<'static, str>>) -> FtpError {
        // Errors of the cluster may name nodes and files, so the client gets a generic text.
        let reply = match code {
            451 => Some("Local error; try again"),
            452 => Some("Insufficient storage space"),
            _ => None,
        };
        FtpError { code, why: why.into(), reply }
    }

    /// Replaces the reply to the client, and keeps the cause for the log.
    pub fn replying(self, code: u16, reply: &'static str) -> FtpError {
        FtpError { code, why: self.why, reply: Some(reply) }
    }

    pub fn no_such_file() -> FtpError {
        FtpError::new(550, "there is no such file")
    }

    pub fn no_such_folder() -> FtpError {
        FtpError::new(550, "there is no such folder")
    }

    pub fn bad_name() -> FtpError {
        let why = "a file cannot have this name, or lies in no bucket. Names must be UTF-8 without \
                   control characters";
        FtpError::new(553, why)
    }

    pub fn aborted() -> FtpError {
        FtpError::new(426, "the client aborted the transfer; nothing was changed")
    }

    pub fn broken() -> FtpError {
        FtpError::new(426, "the connection broke, or was too slow; nothing was changed")
    }

    pub fn truncated_picture() -> FtpError {
        FtpError::new(426, "the picture is truncated (no end marker); nothing was stored")
    }

    /// The reply to a JPEG without an end marker that may be complete, and was stored under `name`.
    pub fn doubtful_picture(name: &str) -> FtpError {
        FtpError::new(426, format!("the picture may be truncated (no end marker); it was stored as {name}"))
    }

    pub fn changed() -> FtpError {
        FtpError::new(450, "the file has changed meanwhile")
    }

    /// Converts an error from the search for a free name, where `ConditionFalse` means that none is left.
    pub fn of_free_name(error: Error) -> FtpError {
        let why = "the file needs a name with a suffix, because its own is taken or it is incomplete; that name \
                   would be too long, or outside the prefix of the access key";
        if let Error::ConditionFalse(_) = error { FtpError::new(550, why) } else { error.into() }
    }

    pub fn forbidden() -> FtpError {
        let why = "role or prefix of the access key do not allow it; `rusty-kv key list` shows them";
        FtpError::new(550, why)
    }
}

impl From<Error> for FtpError {
    fn from(error: Error) -> FtpError {
        let code = match &error {
            Error::Denied(_) => return FtpError::forbidden(),
            Error::NotFound => return FtpError::no_such_file(),
            Error::NoBucket(_) => {
                return FtpError::new(550, "there is no such bucket; `rusty-kv bucket create` makes one");
            }
            Error::ConditionFalse(_) | Error::SourceChanged => return FtpError::changed(),
            Error::TooMany => {
                return FtpError::new(
                    550,
                    "the cluster has the maximum number of buckets; delete one, or use a folder in one",
                );
            }
            Error::BucketNotEmpty => 550,
            Error::BucketFull | Error::TooLarge(_) => 552,
            Error::BucketName(_) => 553,
            // These messages name no node and no file, and say what to do.
            Error::Node(error) if error.is_space_reserved() => {
                return FtpError { code: 452, why: error.to_string().into(), reply: None };
            }
            Error::Node(error) if error.reason() == Reason::NoRoom => 452,
            _ => 451,
        };
        FtpError::new(code, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use node::error::{not_executed, over_budget};

    use super::*;

    #[test]
    fn only_refusals_that_name_no_board_reach_the_client() {
        let advice = FtpError::from(Error::Node(over_budget()));
        assert!(advice.code == 452 && advice.reply.is_none() && advice.why.contains("rusty-kv upload"));

        let too_many = FtpError::from(Error::TooMany);
        assert!(too_many.code == 550 && too_many.reply.is_none(), "trying again does not help");

        let full_board = FtpError::from(Error::Node(not_executed(Reason::NoRoom, "pi2 is full")));
        assert_eq!((full_board.code, full_board.reply), (452, Some("Insufficient storage space")));
    }
}

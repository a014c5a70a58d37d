//! Why something was not done, with the reply code for it (RFC 959, section 4.2).

use std::borrow::Cow;

use proto::v1::Reason;
use replica::state::{ObjectOutcome, Outcome};

use crate::control::Reply;

#[derive(Debug)]
pub struct Refusal {
    pub code: u16,
    pub why: Cow<'static, str>,
}

impl Refusal {
    pub fn new(code: u16, why: impl Into<Cow<'static, str>>) -> Refusal {
        Refusal { code, why: why.into() }
    }

    pub fn no_such_file() -> Refusal {
        Refusal::new(550, "there is no such file")
    }

    pub fn no_such_folder() -> Refusal {
        Refusal::new(550, "there is no such folder")
    }

    pub fn bad_name() -> Refusal {
        let why =
            "a file cannot have this name, or lies in no bucket. Names are UTF-8 without control characters";
        Refusal::new(553, why)
    }

    pub fn aborted() -> Refusal {
        Refusal::new(426, "the client aborted the transfer; nothing was changed")
    }

    pub fn broken() -> Refusal {
        Refusal::new(426, "the connection broke, or was too slow; nothing was changed")
    }

    pub fn not_resumable() -> Refusal {
        Refusal::new(502, "an upload cannot be resumed, and nothing can be added to a file")
    }

    pub fn forbidden() -> Refusal {
        let why = "role or prefix of the access key do not allow it; `rusty-kv key list` shows them";
        Refusal::new(550, why)
    }
}

impl From<node::Error> for Refusal {
    fn from(status: node::Error) -> Refusal {
        let code = match status.reason() {
            Reason::NoRoom => 452,
            Reason::ValueSize => 552,
            _ => 451,
        };
        Refusal::new(code, status.message().to_owned())
    }
}

/// For an outcome that is not what the client wanted.
impl From<Outcome> for Refusal {
    fn from(outcome: Outcome) -> Refusal {
        match outcome {
            Outcome::Object(ObjectOutcome::NoBucket) => {
                Refusal::new(550, "there is no such bucket; `rusty-kv bucket create` makes one")
            }
            Outcome::Object(ObjectOutcome::BucketFull) => {
                Refusal::new(552, "the bucket would be larger than its rules allow")
            }
            Outcome::Object(ObjectOutcome::BucketNotEmpty) => Refusal::new(550, "the bucket is not empty"),
            Outcome::Object(ObjectOutcome::TooMany) => {
                Refusal::new(451, "the cluster has as many buckets as allowed")
            }
            Outcome::ConditionFalse(_) | Outcome::Object(ObjectOutcome::SourceChanged) => {
                Refusal::new(450, "the file has changed meanwhile")
            }
            Outcome::Absent => Refusal::no_such_file(),
            _ => Refusal::new(451, "nobody knows whether it was done; look for the file"),
        }
    }
}

impl From<Refusal> for Reply {
    /// Errors of the cluster may name nodes and files, so only the log has them.
    fn from(refusal: Refusal) -> Reply {
        match refusal.code {
            451 => Reply::new(451, "Local error; try again"),
            452 => Reply::new(452, "Insufficient storage space"),
            code => Reply::new(code, refusal.why),
        }
    }
}

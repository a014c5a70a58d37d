//! The outcomes of applying a command. Sessions store them and nodes exchange them, so their encoding must
//! stay stable.

use raft::Index;
use serde::{Deserialize, Serialize};

use super::{LockOutcome, Meta, TrustOutcome};
use crate::Malformed;

/// The outcome of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// Executed. Holds the key as it is now, or `None` after a delete.
    Done(Option<Meta>),
    /// The condition did not hold. Holds the key as it is.
    ConditionFalse(Option<Meta>),
    /// A delete of a key that does not exist.
    Absent,
    /// Not executed: the session is not known, or no longer. A new one can be opened at this index.
    Expired { index: Index },
    /// A later write of the session was applied first: the outcome of this one is no longer known here.
    Superseded,
    /// The command was for the members themselves, not for a client.
    Housekeeping,
    /// The outcome of a change of what the cluster trusts.
    Trust(TrustOutcome),
    /// Why nothing was written, or the outcome of a change of something other than a key.
    Object(ObjectOutcome),
    /// Level 3: the transaction was executed. Everything that it wrote has this revision.
    Committed { revision: Index },
    /// Level 3: a condition of the transaction did not hold; this is the index of the first such one.
    /// Nothing was written.
    ConditionFailed { condition: u16 },
    /// Level 3: the outcome of a change of a lock.
    Lock(LockOutcome),
}

impl Outcome {
    /// Encodes the outcome as the state stores it and as nodes send it to each other.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("an outcome always has a form")
    }

    pub fn decode(bytes: &[u8]) -> Result<Outcome, Malformed> {
        match postcard::take_from_bytes(bytes) {
            Ok((outcome, [])) => Ok(outcome),
            _ => Err(Malformed("outcome")),
        }
    }
}

/// The outcome of a change of buckets, uploads, access keys and similar records, or the reason why a value
/// was not written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectOutcome {
    Changed,
    /// The command had nothing to change.
    Unchanged,
    NoBucket,
    BucketNotEmpty,
    /// A multipart upload has begun, and has this id.
    Begun {
        upload: u64,
    },
    NoUpload,
    /// A record that the command relies on changed after it was read, such as the value to be copied or the
    /// parts to be joined.
    SourceChanged,
    /// A limit of the state is reached.
    TooMany,
    /// Level 2: the bucket has reached the size that its rules allow.
    BucketFull,
}

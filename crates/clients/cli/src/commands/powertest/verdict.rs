//! Compares the value of a key with its last acknowledged write. The parent module explains the rules.

use std::fmt;

use crate::commands::powertest::write_id::WriteId;

/// A write that the cluster acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcknowledgedWrite {
    pub write_id: WriteId,
    /// The write's index in the cluster's log.
    pub revision: u64,
}

/// What a linearizable read found under a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadResult {
    Nothing,
    Value {
        /// The write that stored the value; `None` if the test never wrote this value.
        write_id: Option<WriteId>,
        revision: u64,
    },
    /// The key exists, but its bytes are missing or damaged.
    Broken,
}

/// The verdict on a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyStatus {
    /// The key is as the last acknowledged write left it, or holds a later write whose outcome was unknown.
    Fine,
    /// An acknowledged write is gone.
    Lost,
    /// The test did not write this value, or not at this revision.
    Strange,
}

/// A key that is `Lost` or `Strange`, with the evidence.
pub struct KeyMismatch {
    pub key: String,
    pub verdict: KeyStatus,
    /// The last acknowledged write to the key, if there is one.
    pub last: Option<AcknowledgedWrite>,
    pub found: ReadResult,
}

/// Judges the result of a read against `last`, the last acknowledged write to the key, if there is one.
pub fn check_key(last: Option<AcknowledgedWrite>, found: ReadResult) -> KeyStatus {
    match (last, found) {
        (None, ReadResult::Nothing) | (None, ReadResult::Value { write_id: Some(_), .. }) => KeyStatus::Fine,
        (_, ReadResult::Value { write_id: None, .. }) => KeyStatus::Strange,
        (Some(_), ReadResult::Nothing) | (_, ReadResult::Broken) => KeyStatus::Lost,
        (Some(last), ReadResult::Value { write_id: Some(write_id), revision }) => {
            if write_id < last.write_id {
                KeyStatus::Lost
            } else if (write_id == last.write_id && revision == last.revision)
                || (write_id > last.write_id && revision > last.revision)
            {
                KeyStatus::Fine
            } else {
                KeyStatus::Strange
            }
        }
    }
}

impl fmt::Display for KeyMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.verdict == KeyStatus::Lost { "a write is lost" } else { "somebody else wrote" };
        write!(f, "{}: {what}: ", self.key)?;

        match self.last {
            Some(last) => {
                write!(f, "write {} was acknowledged (revision {}), ", last.write_id, last.revision)?
            }
            None => f.write_str("no write was acknowledged, ")?,
        }

        match self.found {
            ReadResult::Nothing => f.write_str("there is no such key"),
            ReadResult::Value { write_id: Some(write_id), revision } => {
                write!(f, "there is write {write_id} (revision {revision})")
            }
            ReadResult::Value { write_id: None, revision } => {
                write!(f, "there is a value that the test never wrote (revision {revision})")
            }
            ReadResult::Broken => f.write_str("its bytes are gone or damaged"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAST: Option<AcknowledgedWrite> =
        Some(AcknowledgedWrite { write_id: WriteId { run: 2, count: 5 }, revision: 70 });

    fn value(run: u32, count: u32, revision: u64) -> ReadResult {
        ReadResult::Value { write_id: Some(WriteId { run, count }), revision }
    }

    #[test]
    fn the_last_acknowledged_write_or_a_later_attempt_is_fine() {
        for found in [value(2, 5, 70), value(2, 6, 71), value(2, 9, 400), value(3, 1, 71)] {
            assert_eq!(check_key(LAST, found), KeyStatus::Fine, "{found:?}");
        }
    }

    #[test]
    fn before_anything_was_acknowledged_an_attempt_may_have_succeeded_or_not() {
        for found in [ReadResult::Nothing, value(1, 1, 3)] {
            assert_eq!(check_key(None, found), KeyStatus::Fine, "{found:?}");
        }
    }

    #[test]
    fn nothing_an_older_write_and_bytes_that_are_gone_are_losses() {
        // An older value is a loss even if it was written again, at a later revision.
        for found in
            [ReadResult::Nothing, value(2, 4, 69), value(1, 900, 60), value(2, 4, 71), ReadResult::Broken]
        {
            assert_eq!(check_key(LAST, found), KeyStatus::Lost, "{found:?}");
        }
    }

    #[test]
    fn what_the_test_did_not_write_or_not_at_this_revision_is_strange() {
        let foreign = ReadResult::Value { write_id: None, revision: 71 };
        for found in [value(2, 5, 71), value(2, 5, 69), value(2, 6, 70), value(2, 6, 12), foreign] {
            assert_eq!(check_key(LAST, found), KeyStatus::Strange, "{found:?}");
        }
        assert_eq!(check_key(None, foreign), KeyStatus::Strange);
    }
}

//! Converts the messages of the small calls: a client's request to a command for the engine, and the outcome
//! to the client's response.

use bytes::Bytes;
use node::{
    Error,
    error::{bucket_full, rejected},
};
use proto::v1::{self as wire, Reason};
use replica::{
    About, Command, Condition, INLINE_VALUE_MAX_BYTES, Key, Operation, Stamp, Value, WallTime,
    state::{Meta, ObjectOutcome, Outcome, Record},
};

/// Everything in a write except its value.
pub struct Put {
    key: Key,
    condition: Condition,
    session: Option<Stamp>,
}

impl Put {
    pub fn parse(
        key_bytes: &[u8],
        condition: Option<wire::Condition>,
        session: Option<wire::Session>,
    ) -> Result<Put, Error> {
        let condition = node::convert::condition(condition)
            .map_err(|malformed| rejected(Reason::Malformed, malformed.to_string()))?;
        Ok(Put { key: key(key_bytes)?, condition, session: node::convert::stamp(session) })
    }

    /// `written`: when, if all members keep such times.
    pub fn of(self, value: Value, written: Option<WallTime>) -> Command {
        self.with(value, written.map(About::written), None)
    }

    /// `about`: what is known of the value, if all members keep that. `expires`: the expiry time at which the
    /// key is deleted; all members must understand level 3 then.
    pub fn with(self, value: Value, about: Option<About>, expires: Option<u64>) -> Command {
        let Put { key, condition, session } = self;
        let operation = match (about, expires) {
            (Some(about), Some(expires)) => Operation::StoreUntil { key, value, condition, about, expires },
            (Some(about), None) => Operation::Store { key, value, condition, about, in_bucket: false },
            (None, expires) => Operation::Put { key, value, condition, expires },
        };
        Command { session, operation }
    }

    /// Takes the value from another key, which must still have this revision when the command is applied. The
    /// key must be in a bucket.
    pub fn copy_of(self, from: Key, revision: u64, about: About) -> Command {
        let Put { key, condition, session } = self;
        Command { session, operation: Operation::Copy { from, revision, key, condition, about } }
    }
}

pub fn set(request: wire::SetRequest, written: Option<WallTime>) -> Result<Command, Error> {
    if request.value.len() > INLINE_VALUE_MAX_BYTES {
        let message = format!(
            "a value of {} bytes is too large for Set ({INLINE_VALUE_MAX_BYTES}); use Upload",
            request.value.len()
        );
        return Err(rejected(Reason::ValueSize, message));
    }
    Ok(Put::parse(&request.key, request.condition, request.session)?
        .of(Value::Inline(request.value.to_vec()), written))
}

pub fn delete(request: wire::DeleteRequest) -> Result<Command, Error> {
    let Put { key, condition, session } = Put::parse(&request.key, request.condition, request.session)?;
    Ok(Command { session, operation: Operation::Delete { key, condition } })
}

pub fn key(bytes: &[u8]) -> Result<Key, Error> {
    node::convert::key(bytes).map_err(|size| rejected(Reason::KeySize, size.to_string()))
}

/// The outcome of a write, or an error if the rules of its bucket did not allow it.
pub fn accepted(outcome: Outcome) -> Result<Outcome, Error> {
    match outcome {
        Outcome::Object(ObjectOutcome::BucketFull) => Err(bucket_full()),
        outcome => Ok(outcome),
    }
}

pub fn was_set(outcome: Outcome) -> wire::SetResponse {
    let (result, meta) = written(outcome);
    wire::SetResponse { result: result.into(), meta }
}

pub fn was_deleted(outcome: Outcome) -> wire::DeleteResponse {
    let (result, meta) = written(outcome);
    wire::DeleteResponse { result: result.into(), meta }
}

pub fn found(record: Option<Record>) -> wire::GetResponse {
    let Some(record) = record else { return wire::GetResponse::default() };
    let meta = Some(node::convert::meta_to_wire(&record.meta()));
    let value = match record.value {
        Value::Inline(bytes) => bytes.into(),
        Value::Blob { .. } | Value::Parts { .. } => Bytes::new(),
    };
    wire::GetResponse { meta, value }
}

pub fn written(outcome: Outcome) -> (wire::WriteResult, Option<wire::Meta>) {
    let meta = |meta: Option<Meta>| meta.as_ref().map(node::convert::meta_to_wire);
    match outcome {
        Outcome::Done(now) => (wire::WriteResult::Done, meta(now)),
        Outcome::ConditionFalse(now) => (wire::WriteResult::ConditionFalse, meta(now)),
        Outcome::Absent => (wire::WriteResult::Absent, None),
        // The stamp was used for another kind of write before, so its outcome says nothing about this one.
        Outcome::Trust(_)
        | Outcome::Object(_)
        | Outcome::Committed { .. }
        | Outcome::Untrue { .. }
        | Outcome::Lock(_)
        | Outcome::Housekeeping => (wire::WriteResult::Unspecified, None),
        Outcome::Expired { .. } | Outcome::Superseded => {
            unreachable!("answered as what they are before")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_that_expires_keeps_what_is_known_of_it() {
        let known = About { headers: vec![("x-amz-meta-a".into(), "b".into())], ..About::default() };
        for (given, expires) in [(Some(known.clone()), Some(9)), (Some(known), None), (None, Some(9))] {
            let put = Put::parse(b"door/code", None, None).unwrap();
            let stored = put.with(Value::Inline(b"4711".to_vec()), given.clone(), expires);
            let found = match stored.operation {
                Operation::StoreUntil { about, expires, .. } => (Some(about), Some(expires)),
                Operation::Store { about, .. } => (Some(about), None),
                Operation::Put { expires, .. } => (None, expires),
                other => panic!("{other:?}"),
            };
            assert_eq!(found, (given, expires));
        }
    }
}

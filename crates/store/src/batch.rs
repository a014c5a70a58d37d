//! The commands of small writes, for gRPC's batched calls, which hand them to the engine themselves.

use replica::{
    About, Command, Condition, Key, Operation, Stamp, Value, WallTime,
    state::{Meta, Outcome},
};

use crate::{
    error::{Result, done},
    write::put_operation,
};

/// `written`: the time of the write, if all members keep such times.
pub fn set(
    key: Key,
    value: Vec<u8>,
    condition: Condition,
    session: Option<Stamp>,
    written: Option<WallTime>,
) -> Command {
    let operation =
        put_operation(key, Value::Inline(value), condition, written.map(About::written), None, false);
    Command { session, operation }
}

pub fn delete(key: Key, condition: Condition, session: Option<Stamp>) -> Command {
    Command { session, operation: Operation::Delete { key, condition } }
}

/// The result of either command.
pub fn result(outcome: Outcome) -> Result<Option<Meta>> {
    done(outcome)
}

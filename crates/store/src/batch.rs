//! The commands of small writes, for gRPC's batched calls, which hand them to the engine themselves.

use node::Node;
use replica::{
    Command, Condition, Key, Metadata, Operation, Stamp, Value, WallTime,
    state::{Meta, Outcome},
};

pub use crate::write::why_not_fitting;
use crate::{
    dates::{with_exif_time, with_mtime},
    error::{Result, done},
    truncation,
    write::put_operation,
};

/// `written`: the time of the write, if all members keep such times.
pub fn set(
    node: &Node,
    key: Key,
    value: Vec<u8>,
    condition: Condition,
    session: Option<Stamp>,
    written: Option<WallTime>,
    mtime_ns: Option<i64>,
) -> Command {
    let about = written.map(|at| with_exif_time(node, with_mtime(Metadata::written(at), mtime_ns), &value));
    let about = about.map(|about| truncation::mark(about, rules::jpeg::lacks_end(&value)));
    let operation = put_operation(key, Value::Inline(value), condition, about, None, false);
    Command { session, operation }
}

pub fn delete(key: Key, condition: Condition, session: Option<Stamp>) -> Command {
    Command { session, operation: Operation::Delete { key, condition } }
}

/// The result of either command.
pub fn result(outcome: Outcome) -> Result<Option<Meta>> {
    done(outcome)
}

//! Builds the commands of small writes for gRPC's batched calls.
//!
//! Those calls bypass `Handle`: they check the permissions, and submit the commands to the engine themselves.

use node::access::security::caller::Caller;
use replica::{
    Command, Condition, Key, Metadata, Operation, Origin, Stamp, Value, WallTime,
    state::{Meta, Outcome, bucket_of},
};

pub use crate::{camera_picture::CameraPicture, write::why_not_fitting};
use crate::{
    camera_picture::is_camera,
    error::{Result, write_result},
    media_probe::{ExifTimes, with_mtime},
    principal::Principal,
    truncation,
    write::delete_operation,
};

/// Builds the command that stores a small value, with the same headers as `Handle::set_file`.
pub fn set(
    node: &node::Node,
    key: Key,
    value: Vec<u8>,
    condition: Condition,
    session: Option<Stamp>,
    written: WallTime,
    mtime_ns: Option<i64>,
) -> Command {
    let metadata = ExifTimes::of(&value).mark(node, &key, with_mtime(Metadata::written(written), mtime_ns));
    let metadata = truncation::mark(metadata, rules::jpeg::lacks_end(&value));
    let operation =
        Operation::Store { key, value: Value::Inline(value), condition, metadata, in_bucket: false };
    Command { session, operation, origin: None }
}

/// Builds the command that deletes a key, as `Handle::delete_moved` does.
pub fn delete(key: Key, condition: Condition, moved_to: Option<Key>, session: Option<Stamp>) -> Command {
    Command { session, operation: delete_operation(key, condition, moved_to), origin: None }
}

/// Converts the outcome of a `set` or `delete` command. A successful delete yields `None`.
pub fn result(outcome: Outcome) -> Result<Option<Meta>> {
    write_result(outcome)
}

/// Adds the origin (who wrote, and when) to a command if a trash may record it.
pub fn with_origin(caller: &Caller, key: &[u8], at: WallTime, command: Command) -> Command {
    let origin = bucket_of(key).map(|_| Origin {
        actor: caller.actor(),
        // Only a change of a bucket's rules asks for an admin.
        is_admin: false,
        at,
        media: node::data::media::of_operation(&command.operation),
    });
    Command { origin, ..command }
}

/// Returns the camera's picture that a command stores, if any. The command must have its origin.
pub fn camera_picture(caller: &Caller, command: &Command) -> Option<CameraPicture> {
    CameraPicture::of(command, |key| is_camera(&Principal::Caller(caller.clone()), key))
}

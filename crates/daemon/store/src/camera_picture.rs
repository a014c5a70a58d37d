//! Announces the pictures of cameras, so that their thumbnails can be made in the background.

use node::Node;
use replica::{Command, Key, Operation, state::CAMERA_BUCKET};
use tokio::time::Instant;

use crate::{
    keys::bucket_of,
    principal::{Access, Principal},
};

/// A camera's picture that is being written.
pub struct CameraPicture(Key);

impl CameraPicture {
    /// Returns the picture that `command` stores, if a camera sends it. `is_camera` is asked only about the
    /// keys of pictures.
    pub(crate) fn of(command: &Command, is_camera: impl FnOnce(&Key) -> bool) -> Option<CameraPicture> {
        let (Operation::Store { key, .. } | Operation::Move { key, .. } | Operation::Copy { key, .. }) =
            &command.operation
        else {
            return None;
        };
        let [(_, media)] = command.origin.as_ref()?.media.as_deref()? else { return None };
        (!media.is_video && is_camera(key)).then(|| CameraPicture(key.clone()))
    }

    /// Queues the picture for its thumbnail. Call this once the write is committed.
    pub fn announce(self, node: &Node) {
        node.thumbnails().record_arrival(self.0, Instant::now().into_std());
    }
}

/// Returns whether a write counts as a camera's: it goes to their bucket, or its writer may only add files.
pub(crate) fn is_camera(principal: &Principal, key: &Key) -> bool {
    bucket_of(key.as_bytes()) == CAMERA_BUCKET || !principal.may(Access::Change, key.as_bytes())
}

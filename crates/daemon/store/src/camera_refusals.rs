//! Attributes an upload that a listener has refused to a camera, and counts the refusal for that camera.
//!
//! Unlike in `upload_outcomes`, the client's own mistakes count too, because nobody reads a camera's errors.

use std::{sync::Arc, time::Instant};

use node::{
    Node,
    access::security::caller::{Caller, ProvenIdentity},
};
use proto::v1::{ErrorDetail, Reason};
use replica::state::{self, CAMERA_BUCKET};
use tokio::task::spawn_blocking;

use crate::principal::{Access, Principal};

/// Records that an authenticated upload to the key `target` was refused. `target` is empty if it is unknown.
///
/// This never waits: the camera is looked up in the background, and the refusal is dropped if too many
/// lookups are in progress.
pub fn record_refusal(node: &Arc<Node>, principal: &Principal, target: &[u8], cause: &str) {
    let Some(name) = sending_camera(principal, target) else { return };
    // A lost quorum has its own alert.
    if !node.has_leader() {
        return;
    }
    let Some(permit) = node.uploads().refusals.begin_lookup() else { return };

    let node = node.clone();
    let name = name.to_owned();
    let cause = cause.to_owned();
    spawn_blocking(move || {
        // A state that cannot be read has its own alert too.
        if let Ok(Some(last_picture_ms)) = last_picture_ms(&node, &name) {
            node.uploads().refusals.record(name, last_picture_ms, &cause, Instant::now());
        }
        drop(permit);
    });
}

/// Like [`record_refusal`], for a gRPC client. Ignores errors that only tell the client to ask another node,
/// or to begin again.
pub fn record_failed_call(node: &Arc<Node>, principal: &Principal, target: &[u8], error: &ErrorDetail) {
    if !matches!(error.reason(), Reason::NotLeader | Reason::Stopping | Reason::SessionExpired) {
        record_refusal(node, principal, target, &error.message);
    }
}

/// Returns when the camera's last picture arrived: 0 if none has, and `None` if there is no such camera.
fn last_picture_ms(node: &Node, name: &str) -> Result<Option<u64>, replica::Error> {
    let state = node.state();
    let Some(camera) = state::camera(&*state, name)? else { return Ok(None) };
    let watch = state::camera_watch(&*state, &camera)?;
    Ok(Some(watch.last_writes.iter().map(|written| written.ms).max().unwrap_or(0)))
}

/// Returns the name of the camera to whose folder the principal is restricted. Otherwise returns the camera
/// whose folder contains `target`, if the principal may add that key.
fn sending_camera<'a>(principal: &'a Principal, target: &'a [u8]) -> Option<&'a str> {
    let prefix: &[u8] = match principal {
        Principal::Key(key) => &key.prefix,
        Principal::Caller(Caller { proven: ProvenIdentity::Client { grant, .. }, .. }) => &grant.prefix,
        Principal::Caller(_) => &[],
    };

    if let Some(name) = camera_name(prefix) {
        return Some(name);
    }
    let name = camera_name(target)?;
    principal.may(Access::Add, target).then_some(name)
}

/// Returns `NAME` for a key or prefix that begins with `cams/NAME/`.
fn camera_name(key: &[u8]) -> Option<&str> {
    let path = key.strip_prefix(CAMERA_BUCKET.as_bytes())?.strip_prefix(b"/")?;
    let end = path.iter().position(|byte| *byte == b'/')?;
    str::from_utf8(&path[..end]).ok()
}

#[cfg(test)]
mod tests {
    use replica::state::AccessRole;

    use super::*;
    use crate::fixture::access_key;

    #[test]
    fn nobody_is_taken_for_a_camera_outside_their_prefix() {
        for (prefix, target, camera) in [
            ("cams/front/", "", Some("front")),
            ("cams/front/", "cams/yard/1.jpg", Some("front")),
            ("cams/", "cams/yard/1.jpg", Some("yard")),
            ("cams/", "cams/1.jpg", None),
            ("", "album/yard/1.jpg", None),
            ("album/", "cams/yard/1.jpg", None),
        ] {
            let principal = Principal::Key(access_key(AccessRole::Add, prefix));
            assert_eq!(sending_camera(&principal, target.as_bytes()), camera, "{prefix} {target}");
        }
    }
}

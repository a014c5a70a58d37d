//! Cameras in a backup, and their restore. A camera that is known to be removed stays removed, and one that exists
//! stays as it is. Their access keys are restored like all others, so a camera may come back without one.

use std::collections::HashSet;

use proto::v1::{self, Reason};
use serde::{Deserialize, Serialize};

use crate::terminal::{console::Console, text::clean};
use client::{Client, Error};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Camera {
    pub name: String,
    pub prefix: String,
    pub key_id: String,
    /// 0: not set.
    pub silent_after_s: u64,
    pub added_ms: u64,
    pub clock_certain: bool,
}

impl From<&v1::Camera> for Camera {
    fn from(camera: &v1::Camera) -> Camera {
        let v1::Camera { name, prefix, key_id, silent_after_s, added } = camera.clone();
        let added = added.unwrap_or_default();
        Camera { name, prefix, key_id, silent_after_s, added_ms: added.ms, clock_certain: added.certain }
    }
}

impl From<&Camera> for v1::Camera {
    fn from(camera: &Camera) -> v1::Camera {
        let Camera { name, prefix, key_id, silent_after_s, added_ms, clock_certain } = camera.clone();
        let added = Some(v1::WallTime { ms: added_ms, certain: clock_certain });
        v1::Camera { name, prefix, key_id, silent_after_s, added }
    }
}

/// Returns how many came back. `removed`: names that are not restored if the cluster lacks them.
pub async fn restore(
    client: &Client,
    saved: &[&Camera],
    removed: &HashSet<String>,
    console: &Console,
) -> Result<u64, Error> {
    if saved.is_empty() {
        return Ok(0);
    }
    let present = match client.list_cameras().await {
        Err(error) if matches!(error.reason, Reason::Busy | Reason::ProtocolVersion) => {
            console.warn(
                "the list of cameras was not restored, because some nodes run an older version or are off; \
                 upgrade or start them, and run this command again",
            );
            return Ok(0);
        }
        listed => listed?.cameras,
    };
    let present: HashSet<String> =
        present.into_iter().filter_map(|status| Some(status.camera?.name)).collect();
    let mut done = 0;
    for camera in saved.iter().filter(|camera| !present.contains(&camera.name)) {
        if !removed.contains(&camera.name) && client.restore_camera((*camera).into()).await? {
            done += 1;
        } else {
            let name = clean(&camera.name);
            console.warn(&format!(
                "the camera {name} was removed, and stays removed; `rusty-kv camera add {name}` adds it again"
            ));
        }
    }
    Ok(done)
}

//! Cameras in a backup, and their restore. A camera that is known to be removed stays removed, and one that exists
//! stays as it is. Their access keys are restored like all others, so a camera may come back without one.

use proto::v1;
use serde::{Deserialize, Serialize};

use super::table::{RecordTable, RestoreTarget, TableRecord};
use client::Error;
use transfer::text::clean;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Camera {
    pub name: String,
    pub prefix: String,
    /// The id of the camera's access key.
    pub key_id: String,
    /// How long the camera may send no picture before it counts as silent; 0 lets the cluster choose.
    pub silent_after_s: u64,
    pub added_ms: u64,
    /// Whether `added_ms` comes from a synchronized clock.
    pub clock_certain: bool,
}

impl TableRecord for Camera {
    fn save(snapshot: &v1::FreezeResponse) -> Vec<Camera> {
        let save = |camera: &v1::Camera| {
            let v1::Camera { name, prefix, key_id, silent_after_s, added } = camera.clone();
            let added = added.unwrap_or_default();
            Camera { name, prefix, key_id, silent_after_s, added_ms: added.ms, clock_certain: added.certain }
        };
        snapshot.cameras.iter().map(save).collect()
    }

    fn id(&self) -> String {
        self.name.clone()
    }

    async fn restore(table: &RecordTable<Camera>, target: &RestoreTarget<'_>) -> Result<u64, Error> {
        if table.records.is_empty() {
            return Ok(0);
        }

        let listed = target.client.list_cameras().await?;
        let present: Vec<String> =
            listed.cameras.into_iter().filter_map(|status| Some(status.camera?.name)).collect();

        let mut restored_count = 0;
        for saved in table.records.iter().filter(|saved| !present.contains(&saved.name)) {
            let Camera { name, prefix, key_id, silent_after_s, added_ms, clock_certain } = saved.clone();
            let added = Some(v1::WallTime { ms: added_ms, certain: clock_certain });
            let camera = v1::Camera { name, prefix, key_id, silent_after_s, added };
            if !table.is_removed(saved, target) && target.client.restore_camera(camera).await? {
                restored_count += 1;
            } else {
                let name = clean(&saved.name);
                target.progress.warn(&format!(
                    "the camera {name} was removed, and stays removed; `rusty-kv camera add {name}` adds it again"
                ));
            }
        }
        Ok(restored_count)
    }
}

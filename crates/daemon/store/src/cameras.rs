//! Adds, removes and lists cameras. A camera has a folder, `cams/NAME/`, and an access key that adds files
//! there.
//!
//! Because of that key, only administrators change cameras. Whoever may read a camera's folder sees the
//! camera listed.

use node::{clock::now, engine::requests::fate_unknown};
use replica::{
    Operation, WallTime,
    state::{
        self, AccessKey, AccessRole, Bucket, CAMERA_BUCKET, CAMERA_NAME_MAX_BYTES, Camera, CameraChange,
    },
};

use crate::{
    error::{Error, Result, has_changed},
    gallery::{FolderSummary, WrongClock, oldest_write, summary, wrong_clock},
    handle::Handle,
    principal::Access,
    view::View,
};

/// A valid camera name. It needs no escaping in a key, a URL or a shell.
pub struct CameraName(String);

/// A request to add a camera, with the id and the secret of its new access key.
pub struct NewCamera {
    pub name: CameraName,
    pub key_id: String,
    pub secret: String,
    /// The time without pictures after which the camera counts as silent; `None` lets the cluster choose.
    pub silent_after_s: Option<u64>,
    /// The client's id of this request. A retry with the same id returns the camera that the first attempt
    /// added.
    pub request: Option<u64>,
}

/// The result of `Handle::add_camera`.
pub struct AddedCamera {
    pub camera: Camera,
    pub key: AccessKey,
    /// The cameras' bucket; `None` if somebody has deleted it meanwhile.
    pub bucket: Option<Bucket>,
    /// Whether the bucket was created together with this camera.
    pub is_bucket_new: bool,
    /// Whether the camera's folder already has files.
    pub is_adopted: bool,
}

/// A camera as it is listed, with the totals of its folder.
pub struct CameraStatus {
    /// The camera's settings. `key_id` is empty unless the principal is an administrator.
    pub camera: Camera,
    /// False if the camera's access key no longer exists.
    pub has_key: bool,
    pub summary: FolderSummary,
    /// When its oldest picture or video was stored.
    pub oldest_write: Option<WallTime>,
    /// The time without pictures after which the camera counts as silent; `None` if it is not watched.
    pub silence_limit_s: Option<u64>,
    pub wrong_clock: Option<WrongClock>,
}

impl CameraName {
    /// Validates a name. The error is the rule that the name breaks.
    pub fn new(name: &str) -> Result<CameraName, &'static str> {
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte)) {
            return Err("use only A-Z, a-z, 0-9, `.`, `_` and `-`");
        }
        if !(1..=CAMERA_NAME_MAX_BYTES).contains(&name.len()) {
            return Err("use 1 to 64 characters");
        }
        if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) {
            return Err("begin it with a letter or a digit");
        }
        if name.starts_with("20") && state::camera_of(format!("cams/{name}/").as_bytes()) == b"cams/" {
            return Err("it looks like a year or a date, as the folders inside a camera's folder do");
        }
        Ok(CameraName(name.to_owned()))
    }
}

impl Handle {
    /// Adds a camera and its access key, and creates the cameras' bucket if it is missing. Returns `None` if
    /// the name is taken.
    pub async fn add_camera(&self, new: NewCamera) -> Result<Option<AddedCamera>> {
        let NewCamera { name: CameraName(name), key_id, secret, silent_after_s, request } = new;
        let camera = Camera { name, key_id, silent_after_s, added: now(), request };
        let key = AccessKey {
            id: camera.key_id.clone(),
            secret,
            name: camera.name.clone(),
            role: AccessRole::Add,
            prefix: camera.folder().into_bytes(),
            allow_http: true,
            made: camera.added,
        };

        let is_added = self.change_cameras(CameraChange::Add { camera: camera.clone(), key }).await?;
        match self.view(move |view| view.added_camera(&camera)).await {
            // The entry has taken effect, so a failed read must not be reported as "not executed".
            Err(_) | Ok(None) if is_added => Err(Error::Node(fate_unknown())),
            Ok(Some(added)) if added.is_bucket_new => {
                self.enable_default_trash(state::CAMERA_BUCKET).await;
                Ok(Some(added))
            }
            result => result,
        }
    }

    /// Sets after how long a camera counts as silent; `None` lets the cluster choose. Returns false if there
    /// is no such camera.
    pub async fn set_camera(&self, name: CameraName, silent_after_s: Option<u64>) -> Result<bool> {
        self.principal().check_admin()?;
        self.change_cameras(CameraChange::Set { name: name.0, silent_after_s }).await
    }

    /// Removes a camera and revokes its access key, but keeps its pictures. Returns false if there is no such
    /// camera.
    pub async fn remove_camera(&self, name: CameraName) -> Result<bool> {
        self.change_cameras(CameraChange::Remove { name: name.0 }).await
    }

    /// Restores a camera from a backup. Returns false if the name is taken, or if the camera's access key was
    /// revoked in this cluster.
    pub async fn restore_camera(&self, camera: Camera) -> Result<bool> {
        self.change_cameras(CameraChange::Restore(camera)).await
    }

    /// The cameras whose folders the principal may read.
    pub async fn cameras(&self) -> Result<Vec<CameraStatus>> {
        self.principal().check_any(Access::Read)?;
        self.view(|view| view.camera_statuses()).await
    }

    async fn change_cameras(&self, change: CameraChange) -> Result<bool> {
        self.principal().check_admin()?;
        has_changed(self.commit(Operation::Camera(change), None).await?)
    }
}

impl View<'_> {
    /// Reads back the camera that this attempt, or an earlier one of the same request, has added. Returns
    /// `None` if the name belongs to another camera, or if the camera or its key is gone.
    fn added_camera(self, requested: &Camera) -> Result<Option<AddedCamera>> {
        let is_own = |existing: &Camera| {
            existing.key_id == requested.key_id
                || requested.request.is_some() && existing.request == requested.request
        };
        let Some(camera) = state::camera(self.state, &requested.name)?.filter(is_own) else {
            return Ok(None);
        };
        let Some(key) = state::access_key(self.state, &camera.key_id)? else { return Ok(None) };

        let bucket = state::bucket(self.state, CAMERA_BUCKET)?;
        // A log entry that creates both the bucket and the key gives them the same time. Unlike the entry's
        // outcome, these times are still available to a retry.
        let is_bucket_new = bucket.as_ref().is_some_and(|bucket| bucket.made == key.made);
        let is_adopted = self.first(&key.prefix)?.is_some();
        Ok(Some(AddedCamera { camera, key, bucket, is_bucket_new, is_adopted }))
    }

    /// The names and folders of the cameras whose folders the principal may read.
    pub fn camera_folders(self) -> Result<Vec<(String, String)>> {
        Ok(self.readable_cameras()?.iter().map(|camera| (camera.name.clone(), camera.folder())).collect())
    }

    fn readable_cameras(self) -> Result<Vec<Camera>> {
        let mut cameras = state::cameras(self.state)?;
        cameras.retain(|camera| self.principal.may(Access::Read, camera.folder().as_bytes()));
        Ok(cameras)
    }

    fn camera_statuses(self) -> Result<Vec<CameraStatus>> {
        let status = |mut camera: Camera| {
            let has_key = state::access_key(self.state, &camera.key_id)?.is_some();
            if self.principal.check_admin().is_err() {
                camera.key_id.clear();
            }

            let mut summary = summary(self, camera.folder().as_bytes(), now())?;
            let watch = state::camera_watch(self.state, &camera)?;
            let last_arrival = watch.last_writes.into_iter().filter(|written| written.ms > 0).max();
            summary.last_write = summary.last_write.max(last_arrival);

            let silence_limit_s = if has_key { rules::silence_limit_s(watch.limit_s) } else { None };
            let wrong_clock = wrong_clock(self, &camera.folder())?;
            let oldest_write = oldest_write(self, camera.folder().as_bytes())?;
            Ok(CameraStatus { camera, has_key, summary, oldest_write, silence_limit_s, wrong_clock })
        };

        self.readable_cameras()?.into_iter().map(status).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_one_plain_folder() {
        for name in ["front", "Front-door_2.a", "7", &"n".repeat(CAMERA_NAME_MAX_BYTES)] {
            assert!(CameraName::new(name).is_ok(), "{name}");
        }
        let long = "n".repeat(CAMERA_NAME_MAX_BYTES + 1);
        for name in ["", "..", "a/b", "front/", "a b", "-f", "a\n", "$(id)", "2026", "2026-12-25", &long] {
            assert!(CameraName::new(name).is_err(), "{name}");
        }
    }
}

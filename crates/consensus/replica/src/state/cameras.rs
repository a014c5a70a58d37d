//! Registered cameras (level 6). Each has a name, the folder `cams/NAME/`, and an access key for that folder.
//!
//! Invariants:
//! - one entry adds the camera, its access key and a missing bucket, or none of them;
//! - the bucket is set to delete its oldest values only if it is new and has no keys, so no existing file
//!   becomes deletable;
//! - an access key that a camera loses counts as revoked even if this cluster never had it, so that a later
//!   restore does not bring it back;
//! - a camera outlives its access key, and can then be added again with a new one.

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{
    AccessChange, AccessKey, ApplyBatch, BucketRules, ObjectOutcome, Table, WhenFull,
    access::{ACCESS_KEY_TEXTS_MAX_BYTES, is_revoked},
    access_key, layout,
};
use crate::{Error, WallTime};

/// The bucket that has the cameras' folders.
pub const CAMERA_BUCKET: &str = "cams";
/// How many cameras a cluster can have.
pub const CAMERAS_MAX: usize = 256;
pub const CAMERA_NAME_MAX_BYTES: usize = 64;

const CAMERAS: Table<str, Camera> = Table::new(layout::CAMERAS, "camera");

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CameraChange {
    /// Adds the camera and its access key. Has no effect while a camera of this name has an access key.
    Add { camera: Camera, key: AccessKey },
    /// Removes the camera and revokes its access key. Its files stay.
    Remove { name: String },
    /// Adds only the camera's record, from a backup, unless the name is taken or the access key was revoked.
    Restore(Camera),
    /// Changes when the camera counts as silent. Has no effect if there is no such camera.
    Set { name: String, silent_after_s: Option<u64> },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Camera {
    pub name: String,
    /// The id of the camera's access key. That key may have been revoked, or not restored.
    pub key_id: String,
    /// How long the camera may go without a picture before it counts as silent. With `None`,
    /// [`super::camera_watch`] derives the time from its usual pauses.
    pub silent_after_s: Option<u64>,
    pub added: WallTime,
    /// The client's id of the request that added it, by which a retry is recognized.
    pub request: Option<u64>,
}

impl Camera {
    /// Returns `cams/NAME/`, with the trailing slash.
    pub fn folder(&self) -> String {
        format!("{CAMERA_BUCKET}/{}/", self.name)
    }

    fn is_too_large(&self) -> bool {
        self.name.len() > CAMERA_NAME_MAX_BYTES || self.key_id.len() > ACCESS_KEY_TEXTS_MAX_BYTES
    }
}

/// All cameras, in order of their names.
pub fn cameras(store: &dyn StateStore) -> Result<Vec<Camera>, Error> {
    CAMERAS.list(store, CAMERAS_MAX)
}

pub fn camera(store: &dyn StateStore, name: &str) -> Result<Option<Camera>, Error> {
    CAMERAS.get(store, name)
}

impl ApplyBatch<'_> {
    pub(super) fn change_cameras(
        &mut self,
        index: Index,
        change: CameraChange,
    ) -> Result<ObjectOutcome, Error> {
        self.changes_access = true;

        match change {
            CameraChange::Add { camera, key } => {
                let first_write = self.writes.len();
                let outcome = self.add_camera(index, camera, key)?;
                if outcome != ObjectOutcome::Changed {
                    self.writes.truncate(first_write);
                }
                Ok(outcome)
            }
            CameraChange::Remove { name } => {
                let Some(existing) = camera(self.store, &name)? else { return Ok(ObjectOutcome::Unchanged) };
                self.revoke(&existing.key_id)?;
                self.writes.push(CAMERAS.delete(&name));
                self.remove_arrivals(&name)?;
                Ok(ObjectOutcome::Changed)
            }
            CameraChange::Restore(saved) => {
                if camera(self.store, &saved.name)?.is_some() || is_revoked(self.store, &saved.key_id)? {
                    return Ok(ObjectOutcome::Unchanged);
                }
                self.put_camera(&saved, true)
            }
            CameraChange::Set { name, silent_after_s } => match camera(self.store, &name)? {
                Some(existing) => self.put_camera(&Camera { silent_after_s, ..existing }, false),
                None => Ok(ObjectOutcome::Unchanged),
            },
        }
    }

    /// Adds the camera, its access key and, if it is missing, the bucket. The caller must drop the writes
    /// unless the outcome is `Changed`.
    fn add_camera(&mut self, index: Index, mut new: Camera, key: AccessKey) -> Result<ObjectOutcome, Error> {
        let existing = camera(self.store, &new.name)?;
        if let Some(existing) = &existing {
            let is_retry = existing.request.is_some() && existing.request == new.request;
            if is_retry || access_key(self.store, &existing.key_id)?.is_some() {
                return Ok(ObjectOutcome::Unchanged);
            }
            self.revoke(&existing.key_id)?;
            new.silent_after_s = new.silent_after_s.or(existing.silent_after_s);
        }

        let rules = BucketRules { when_full: WhenFull::DeleteOldest, ..BucketRules::default() };
        if self.make_bucket_with_rules_if_empty(index, CAMERA_BUCKET, key.made, rules)?
            == ObjectOutcome::TooMany
        {
            return Ok(ObjectOutcome::TooMany);
        }

        match self.change_access(AccessChange::Add(key))? {
            ObjectOutcome::Changed => self.put_camera(&new, existing.is_none()),
            refusal => Ok(refusal),
        }
    }

    /// Writes the camera's record, unless it is too large, or is new and would exceed `CAMERAS_MAX`.
    fn put_camera(&mut self, camera: &Camera, is_new: bool) -> Result<ObjectOutcome, Error> {
        if camera.is_too_large() || is_new && cameras(self.store)?.len() >= CAMERAS_MAX {
            return Ok(ObjectOutcome::TooMany);
        }
        self.writes.push(CAMERAS.put(&camera.name, camera));
        Ok(ObjectOutcome::Changed)
    }
}

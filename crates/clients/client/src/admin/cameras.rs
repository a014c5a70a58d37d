//! Manages cameras. Any node answers these requests.
//!
//! Every request is sent again if its response was lost; [`Client::add_camera`] then still returns the
//! secret.

use proto::v1;

use crate::client::Client;
use crate::connection::liveness::Patience;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;

impl Client {
    /// The value of `silent_after_s` with which a camera never counts as silent.
    pub const SILENT_AFTER_OFF_S: u64 = rules::SILENT_AFTER_OFF_S;

    /// Adds a camera with its access key, and the bucket `cams` if it is missing. A camera that has lost its
    /// access key gets a new one. Returns `None` if the name is taken.
    ///
    /// If `silent_after_s` is 0, the cluster chooses the time for a new camera, and an existing camera keeps
    /// its setting.
    pub async fn add_camera(
        &self,
        name: &str,
        silent_after_s: u64,
    ) -> Result<Option<v1::AddCameraResponse>, Error> {
        // Without an id, a retry finds the name taken, which does no harm.
        let request_id = getrandom::u64().unwrap_or(0);
        let request = v1::AddCameraRequest { name: name.into(), silent_after_s, request_id };

        let response = self.send_change(with_advice, request, async |node, request| {
            node.cameras().add_camera(request).await
        });
        response.await.map(|response| response.camera.is_some().then_some(response))
    }

    /// Lists the cameras whose folders this user may read.
    pub async fn list_cameras(&self) -> Result<v1::ListCamerasResponse, Error> {
        // One attempt may use all the time, because listing many folders that are not indexed yet is slow.
        let response = Retry::for_admin(&self.pool, self.options.timeout).send(
            Effect::None,
            Patience::LongPoll,
            v1::ListCamerasRequest {},
            async |node, request| node.cameras().list_cameras(request).await,
        );
        response.await
    }

    /// Sets the time after which a camera counts as silent; 0 lets the cluster choose. Returns false if there
    /// is no such camera.
    pub async fn set_camera(&self, name: &str, silent_after_s: u64) -> Result<bool, Error> {
        let request = v1::SetCameraRequest { name: name.into(), silent_after_s };
        let response = self.send_change(
            |error| error,
            request,
            async |node, request| node.cameras().set_camera(request).await,
        );
        response.await.map(|response| response.found)
    }

    /// Removes a camera and revokes its access key, but keeps its pictures. Returns whether the last attempt
    /// found the camera.
    pub async fn remove_camera(&self, name: &str) -> Result<bool, Error> {
        let request = v1::RemoveCameraRequest { name: name.into() };
        let response = self.send_change(with_advice, request, async |node, request| {
            node.cameras().remove_camera(request).await
        });
        response.await.map(|response| response.removed)
    }

    /// Adds a camera from a backup, without its access key. Returns false if the name is taken, or if the cluster
    /// has revoked that key.
    pub async fn restore_camera(&self, camera: v1::Camera) -> Result<bool, Error> {
        let request = v1::RestoreCameraRequest { camera: Some(camera) };
        let response = self.send_change(with_advice, request, async |node, request| {
            node.cameras().restore_camera(request).await
        });
        response.await.map(|response| response.restored)
    }
}

/// Replaces the general advice for an unknown outcome.
fn with_advice(error: Error) -> Error {
    if error.kind != Kind::Unknown {
        return error;
    }
    let next = "`rusty-kv camera list` shows whether it took effect; if a new camera's secret was lost, remove the \
                camera and add it again";
    Error { next: next.into(), ..error }
}

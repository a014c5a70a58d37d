//! The service `Cameras`: adds cameras with their access keys, and lists, changes and removes them.
//!
//! Any node serves it, reading at the read index and forwarding writes to the leader.

use node::{
    Error,
    convert::{bucket_to_wire, camera_to_wire, time_from_wire, time_to_wire},
    error::{malformed, rejected},
    net::stream::Reply,
    peers::{public_address, public_host},
};
use proto::v1::{self as wire, Reason, cameras_server};
use replica::state::{ACCESS_KEYS_MAX, BUCKETS_MAX, CAMERAS_MAX};
use store::{Camera, CameraName, CameraStatus, NewCamera};
use tonic::{Request, Response};

use super::{Services, access_keys::random_credentials, convert};

#[tonic::async_trait]
impl cameras_server::Cameras for Services {
    async fn add_camera(&self, request: Request<wire::AddCameraRequest>) -> Reply<wire::AddCameraResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();
        let (key_id, secret) = random_credentials(true)?;
        let new_camera = NewCamera {
            name: parse_name(&request.name)?,
            key_id,
            secret,
            silent_after_s: nonzero(request.silent_after_s),
            request: nonzero(request.request_id),
        };

        let Some(added) = store.add_camera(new_camera).await.map_err(camera_error)? else {
            // An empty response means that the name is taken.
            return Ok(Response::new(wire::AddCameraResponse::default()));
        };

        // The response also says where the camera can send its pictures.
        let node = store.node();
        let config = store.node().config();
        let [http_address, ftp_address] = [config.network.http, node.ftp_address()]
            .map(|listener| listener.map(|listener| public_address(node, listener)).unwrap_or_default());
        Ok(Response::new(wire::AddCameraResponse {
            camera: Some(camera_to_wire(added.camera)),
            secret: added.key.secret,
            bucket: added.bucket.map(bucket_to_wire),
            bucket_created: added.is_bucket_new,
            adopted: added.is_adopted,
            node_name: config.node_name.to_string(),
            host: public_host(node),
            http_address,
            ftp_address,
        }))
    }

    async fn list_cameras(
        &self,
        request: Request<wire::ListCamerasRequest>,
    ) -> Reply<wire::ListCamerasResponse> {
        let cameras = self.handle(&request).cameras().await.map_err(camera_error)?;
        Ok(Response::new(wire::ListCamerasResponse {
            cameras: cameras.into_iter().map(status_to_wire).collect(),
            now: Some(time_to_wire(store::now())),
        }))
    }

    async fn set_camera(&self, request: Request<wire::SetCameraRequest>) -> Reply<wire::SetCameraResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();
        let found = store.set_camera(parse_name(&request.name)?, nonzero(request.silent_after_s)).await;
        Ok(Response::new(wire::SetCameraResponse { found: found.map_err(camera_error)? }))
    }

    async fn remove_camera(
        &self,
        request: Request<wire::RemoveCameraRequest>,
    ) -> Reply<wire::RemoveCameraResponse> {
        let name = parse_name(&request.get_ref().name)?;
        let removed = self.handle(&request).remove_camera(name).await.map_err(camera_error)?;
        Ok(Response::new(wire::RemoveCameraResponse { removed }))
    }

    async fn restore_camera(
        &self,
        request: Request<wire::RestoreCameraRequest>,
    ) -> Reply<wire::RestoreCameraResponse> {
        let store = self.handle(&request);
        let saved = request.into_inner().camera.unwrap_or_default();
        parse_name(&saved.name)?;

        let camera = Camera {
            name: saved.name,
            key_id: saved.key_id,
            silent_after_s: nonzero(saved.silent_after_s),
            added: saved.added.map(time_from_wire).unwrap_or_default(),
            request: None,
        };
        let restored = store.restore_camera(camera).await.map_err(camera_error)?;
        Ok(Response::new(wire::RestoreCameraResponse { restored }))
    }
}

fn parse_name(name: &str) -> Result<CameraName, Error> {
    CameraName::new(name)
        .map_err(|rule| malformed(format!("\"{}\" cannot be a camera's name: {rule}", name.escape_debug())))
}

/// Converts a protobuf field in which 0 means "not set".
fn nonzero(number: u64) -> Option<u64> {
    (number > 0).then_some(number)
}

fn status_to_wire(
    CameraStatus { camera, has_key, summary, oldest_write, silence_limit_s, wrong_clock }: CameraStatus,
) -> wire::CameraStatus {
    wire::CameraStatus {
        camera: Some(camera_to_wire(camera)),
        has_key,
        last_picture: summary.newest.map(|file| file.key).unwrap_or_default(),
        last_write: summary.last_write.map(time_to_wire),
        oldest_write: oldest_write.map(time_to_wire),
        files: summary.files,
        bytes: summary.bytes,
        pictures_per_day: summary.pictures_per_day,
        counting: !summary.is_complete,
        silence_limit_s: Some(silence_limit_s.unwrap_or(0)),
        wrong_clock_time: wrong_clock.map(|clock| clock.time.to_string()).unwrap_or_default(),
    }
}

/// Like `convert::api_error`, with the errors that are specific to cameras.
fn camera_error(error: store::Error) -> Error {
    match error {
        store::Error::TooMany => {
            let message = format!(
                "the cluster has its maximum of {CAMERAS_MAX} cameras, {ACCESS_KEYS_MAX} access keys or \
                 {BUCKETS_MAX} buckets; remove one first: `rusty-kv camera list`, `key list`, `bucket list`"
            );
            rejected(Reason::Overloaded, message)
        }
        other => convert::api_error(other),
    }
}

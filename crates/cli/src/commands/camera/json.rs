//! What `camera` prints with `-o json`. Fields are only ever added.

use proto::v1;
use serde::Serialize;

use crate::json_output::date;
use client::Client;

/// A camera that was just added. The URLs and the address are those of the node that answered, and are absent if
/// it does not serve their protocol.
#[derive(Serialize)]
pub struct NewCamera {
    pub name: String,
    /// Its folder: `cams/NAME/`.
    pub prefix: String,
    /// Its access key.
    pub id: String,
    pub secret: String,
    /// Includes the id and the secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_url: Option<String>,
    /// `host:port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ftp_address: Option<String>,
    /// The folder had files already.
    pub adopted: bool,
    pub bucket_created: bool,
    /// The bucket has the rule `delete-oldest`.
    pub deletes_oldest: bool,
    /// Its silence raises an alert.
    pub watched: bool,
}

#[derive(Serialize)]
pub struct Camera {
    pub name: String,
    pub prefix: String,
    /// The id of its access key; only administrators get it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// False if its access key was revoked, or was not restored.
    pub has_key: bool,
    /// The time that was set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent_after_s: Option<u64>,
    /// Whether its silence raises an alert; absent if the node is too old to say.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watched: Option<bool>,
    /// After how long, whether that was set or chosen by the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silence_limit_s: Option<u64>,
    /// Whether the alert `camera-silent` holds for it; absent if the alerts could not be listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent: Option<bool>,
    /// Only if its clock is wrong: the time under which its newest picture is listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wrong_clock_time: Option<String>,
    /// The key of its newest picture.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_picture: Option<String>,
    /// When a picture or a video was last stored; absent if the clock was not synchronized then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_write: Option<String>,
    /// How long ago that was by the boards' clocks, synchronized or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_write_age_ms: Option<u64>,
    /// Pictures of the last 24 hours.
    pub pictures_per_day: u64,
    /// Pictures and videos.
    pub files: u64,
    pub bytes: u64,
    /// The folder is still being indexed, so the three numbers are lower bounds.
    pub counting: bool,
}

impl Camera {
    /// `now_ms`: the time at the node that answered.
    pub(crate) fn new(status: v1::CameraStatus, now_ms: u64, alerts: Option<&[v1::Alert]>) -> Camera {
        let camera = status.camera.unwrap_or_default();
        let is_silent = |alert: &v1::Alert| alert.alert == "camera-silent" && alert.subject == camera.name;
        Camera {
            silent: alerts.map(|alerts| alerts.iter().any(is_silent)),
            name: camera.name,
            prefix: camera.prefix,
            id: Some(camera.key_id).filter(|id| !id.is_empty()),
            has_key: status.has_key,
            silent_after_s: Some(camera.silent_after_s)
                .filter(|seconds| (1..Client::SILENT_AFTER_OFF_S).contains(seconds)),
            watched: status.silence_limit_s.map(|seconds| seconds > 0),
            silence_limit_s: status.silence_limit_s.filter(|seconds| *seconds > 0),
            wrong_clock_time: Some(status.wrong_clock_time).filter(|time| !time.is_empty()),
            last_picture: Some(status.last_picture).filter(|key| !key.is_empty()),
            last_write: date(status.last_write.as_ref()),
            last_write_age_ms: status.last_write.map(|time| now_ms.saturating_sub(time.ms)),
            pictures_per_day: status.pictures_per_day,
            files: status.files,
            bytes: status.bytes,
            counting: status.counting,
        }
    }
}

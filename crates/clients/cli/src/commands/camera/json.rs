//! The output of `camera` with `-o json`. Fields are only ever added.

use proto::v1;
use serde::Serialize;

use crate::json_output::date;
use client::Client;

/// A camera that was just added. The URLs and the FTP address are as the answering node reported them, and
/// are absent if it does not serve their protocol.
#[derive(Serialize)]
pub struct NewCamera {
    pub name: String,
    /// The camera's folder: `cams/NAME/`.
    pub prefix: String,
    /// The id of the camera's access key.
    pub id: String,
    pub secret: String,
    /// The URL to which the camera posts pictures. It includes the id and the secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_url: Option<String>,
    /// The URL of the camera's newest picture.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_url: Option<String>,
    /// The FTP server, as `host:port`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ftp_address: Option<String>,
    /// Whether the folder already had files.
    pub adopted: bool,
    pub bucket_created: bool,
    /// Whether the bucket has the rule `delete-oldest`.
    pub deletes_oldest: bool,
    /// Whether an alert is raised if the camera stops sending.
    pub watched: bool,
}

/// A camera in the output of `camera list`.
#[derive(Serialize)]
pub struct Camera {
    pub name: String,
    pub prefix: String,
    /// The id of its access key; only administrators get it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// False if its access key was revoked, or was not restored.
    pub has_key: bool,
    /// The time set with `--silent-after`; absent for `auto` and `off`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent_after_s: Option<u64>,
    /// Whether its silence raises an alert.
    pub watched: bool,
    /// The length of silence that raises the alert, whether the user or the cluster chose it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silence_limit_s: Option<u64>,
    /// Whether the alert `camera-silent` holds for it; absent if the alerts could not be listed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent: Option<bool>,
    /// The time under which its newest picture is listed; present only if the camera's clock is wrong.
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
    /// When its oldest picture or video was stored; absent if the clock was not synchronized then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_write: Option<String>,
    /// How long ago that was by the boards' clocks, synchronized or not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub oldest_write_age_ms: Option<u64>,
    /// The number of pictures in the last 24 hours.
    pub pictures_per_day: u64,
    /// The number of pictures and videos.
    pub files: u64,
    pub bytes: u64,
    /// True while the folder is still being indexed. The three numbers above are then lower bounds.
    pub counting: bool,
}

impl Camera {
    /// Converts a camera's status. `now_ms` is the time at the node that answered, and `alerts` is `None` if
    /// they could not be listed.
    pub(crate) fn new(status: v1::CameraStatus, now_ms: u64, alerts: Option<&[v1::Alert]>) -> Camera {
        let camera = status.camera.clone().unwrap_or_default();
        let is_silent = |alert: &v1::Alert| alert.alert == "camera-silent" && alert.subject == camera.name;

        Camera {
            silent: alerts.map(|alerts| alerts.iter().any(is_silent)),
            name: camera.name,
            prefix: camera.prefix,
            id: Some(camera.key_id).filter(|id| !id.is_empty()),
            has_key: status.has_key,
            silent_after_s: Some(camera.silent_after_s)
                .filter(|seconds| (1..Client::SILENT_AFTER_OFF_S).contains(seconds)),
            watched: status.silence_limit_s() > 0,
            silence_limit_s: status.silence_limit_s.filter(|seconds| *seconds > 0),
            wrong_clock_time: Some(status.wrong_clock_time).filter(|time| !time.is_empty()),
            last_picture: Some(status.last_picture).filter(|key| !key.is_empty()),
            last_write: date(status.last_write.as_ref()),
            last_write_age_ms: status.last_write.map(|time| now_ms.saturating_sub(time.ms)),
            oldest_write: date(status.oldest_write.as_ref()),
            oldest_write_age_ms: status.oldest_write.map(|time| now_ms.saturating_sub(time.ms)),
            pictures_per_day: status.pictures_per_day,
            files: status.files,
            bytes: status.bytes,
            counting: status.counting,
        }
    }
}

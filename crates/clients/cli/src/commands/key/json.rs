//! What `key` prints with `-o json`. Fields are only ever added.

use proto::v1;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::{
    commands::camera::NewCamera,
    json_output::{access_role, bytes, date},
    terminal::text::timestamp,
};
use client::NewAccessKey;

/// A new access key, with its secret.
#[derive(Serialize)]
pub struct NewKey {
    pub id: String,
    pub secret: String,
    /// `read`, `add` or `write`.
    pub role: &'static str,
    /// `prefix` or `prefix_b64`; empty if the key grants access to all buckets.
    #[serde(flatten)]
    pub prefix: Map<String, Value>,
}

/// An access key with its new secret.
#[derive(Serialize)]
pub struct RotatedKey {
    /// Always `done`.
    pub result: &'static str,
    #[serde(flatten)]
    pub key: NewKey,
    /// The name of the camera that uses the key. This field and the following ones, which are as in
    /// `camera add`, are absent for other keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub camera: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upload_url: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ftp_address: Option<String>,
}

/// An access key, without its secret.
#[derive(Serialize)]
pub struct AccessKey {
    pub id: String,
    pub name: String,
    /// `read`, `add` or `write`.
    pub role: &'static str,
    /// `prefix` or `prefix_b64`; empty if the key grants access to all buckets.
    #[serde(flatten)]
    pub prefix: Map<String, Value>,
    /// Whether the secret may cross the network unencrypted.
    pub allow_http: bool,
    /// When the key was created; absent if the clock of the node that created it was wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created: Option<String>,
    /// The first use on the last day with any, by the leader's clock, even if that was wrong. Absent if no
    /// use is recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_used: Option<String>,
    /// When this cluster last gave the key a new secret. This clock may have been wrong too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotated: Option<String>,
}

impl From<&NewAccessKey> for NewKey {
    fn from(new_key: &NewAccessKey) -> NewKey {
        NewKey {
            id: new_key.key.id.clone(),
            secret: new_key.secret.clone(),
            role: access_role(&new_key.key),
            prefix: bytes("prefix", &new_key.key.prefix),
        }
    }
}

impl RotatedKey {
    pub fn new(new_key: &NewAccessKey, camera: Option<NewCamera>) -> RotatedKey {
        let (camera, upload_url, ftp_address) = camera
            .map(|camera| (Some(camera.name), camera.upload_url, camera.ftp_address))
            .unwrap_or_default();
        RotatedKey { result: "done", key: new_key.into(), camera, upload_url, ftp_address }
    }
}

impl AccessKey {
    pub fn new(key: &v1::AccessKey, activity: Option<&v1::AccessKeyActivity>) -> AccessKey {
        let activity = activity.copied().unwrap_or_default();
        AccessKey {
            id: key.id.clone(),
            name: key.name.clone(),
            role: access_role(key),
            prefix: bytes("prefix", &key.prefix),
            allow_http: key.allow_http,
            created: date(key.created.as_ref()),
            last_used: activity.last_used.map(|time| timestamp(time.ms)),
            rotated: activity.rotated.map(|time| timestamp(time.ms)),
        }
    }
}

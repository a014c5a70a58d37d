//! What HTTP clients need: buckets and access keys.

use proto::v1::{self, AccessRole, WhenFull};
use serde::Serialize;
use serde_json::{Map, Value};

use super::{NewCamera, bytes};
use crate::terminal::text::timestamp;
use client::NewAccessKey;

/// A bucket. A rule that it does not have is absent.
#[derive(Serialize)]
pub struct Bucket {
    pub name: String,
    /// Absent if the clock of the node that created it was wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created: Option<String>,
    /// Objects that were written longer ago are deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_s: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
    /// `delete-oldest`; absent if new objects are refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub when_full: Option<&'static str>,
    /// How long its trash keeps what is deleted or replaced; absent if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trash_s: Option<u64>,
    /// What it holds; absent if it never had rules.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub usage: Option<BucketUsage>,
}

#[derive(Serialize)]
pub struct BucketUsage {
    pub objects: u64,
    pub bytes: u64,
    /// What the rules have deleted so far.
    pub deleted_objects: u64,
    pub deleted_bytes: u64,
    /// Older objects are still being counted.
    pub counting: bool,
}

/// An access key that was just made.
#[derive(Serialize)]
pub struct NewKey {
    pub id: String,
    pub secret: String,
    /// `read`, `add` or `write`.
    pub role: &'static str,
    /// `prefix` or `prefix_b64`; empty if it opens all buckets.
    #[serde(flatten)]
    pub prefix: Map<String, Value>,
}

/// An access key with its new secret.
#[derive(Serialize)]
pub struct RotatedKey {
    /// `done`.
    pub result: &'static str,
    #[serde(flatten)]
    pub key: NewKey,
    /// The name of the camera that has the key. Only then there are the following fields, as in `camera add`.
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
    /// `prefix` or `prefix_b64`; empty if it opens all buckets.
    #[serde(flatten)]
    pub prefix: Map<String, Value>,
    /// Whether the secret may cross the network unencrypted.
    pub allow_http: bool,
    /// Absent if the clock of the node that made it was wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created: Option<String>,
    /// The first use of that day, by the leader's clock, even a wrong one. Absent if no use is recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_used: Option<String>,
    /// When this cluster last gave it a new secret, also by any clock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotated: Option<String>,
}

/// What an access key allows.
pub fn access_role(key: &v1::AccessKey) -> &'static str {
    match key.role() {
        AccessRole::Read => "read",
        AccessRole::Add => "add",
        AccessRole::Write | AccessRole::Unspecified => "write",
    }
}

pub(super) fn date(time: Option<&v1::WallTime>) -> Option<String> {
    time.filter(|time| time.certain).map(|time| timestamp(time.ms))
}

impl From<&v1::Bucket> for Bucket {
    fn from(bucket: &v1::Bucket) -> Bucket {
        let rules = bucket.rules.unwrap_or_default();
        let usage = bucket.usage.map(|usage| BucketUsage {
            objects: usage.objects,
            bytes: usage.bytes,
            deleted_objects: usage.deleted_objects,
            deleted_bytes: usage.deleted_bytes,
            counting: usage.counting,
        });
        Bucket {
            name: bucket.name.clone(),
            created: date(bucket.created.as_ref()),
            keep_s: Some(rules.keep_s).filter(|keep| *keep > 0),
            max_bytes: Some(rules.max_bytes).filter(|max| *max > 0),
            when_full: (rules.when_full() == WhenFull::DeleteOldest).then_some("delete-oldest"),
            trash_s: Some(bucket.trash_s).filter(|keep| *keep > 0),
            usage,
        }
    }
}

impl From<&NewAccessKey> for NewKey {
    fn from(made: &NewAccessKey) -> NewKey {
        NewKey {
            id: made.key.id.clone(),
            secret: made.secret.clone(),
            role: access_role(&made.key),
            prefix: bytes("prefix", &made.key.prefix),
        }
    }
}

impl RotatedKey {
    pub fn new(made: &NewAccessKey, camera: Option<NewCamera>) -> RotatedKey {
        let (camera, upload_url, ftp_address) = camera
            .map(|camera| (Some(camera.name), camera.upload_url, camera.ftp_address))
            .unwrap_or_default();
        RotatedKey { result: "done", key: made.into(), camera, upload_url, ftp_address }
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

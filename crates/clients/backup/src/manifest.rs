//! The manifest of a backup: the snapshot's metadata, and the files that hold its keys.
//!
//! A backup is *incomplete* if it has keys without their values, and *stale* if it was read from one board,
//! without a quorum.

use std::collections::BTreeSet;

use proto::v1::{self, WhenFull};
use serde::{Deserialize, Serialize};

use crate::{
    access_keys::AccessKey,
    cameras::Camera,
    cors::{CorsRule, SavedCors},
    logins::Login,
    receivers::Receiver,
    record::{bytes_of, text_of},
    settings::SavedSettings,
    table::TableRecord,
};
use transfer::text::timestamp;

/// The format number of an ordinary manifest and its key files. Programs refuse numbers that they do not
/// know.
pub const FORMAT: u32 = 1;
/// The format number of a backup with `unsaved` values. Programs that do not know that field must not take
/// the backup for complete. They refuse to restore it, and delete nothing in its directory.
const FORMAT_UNSAVED: u32 = 2;
/// The format number of a stale backup, which programs that do not know `stale` must not take for the newest.
const FORMAT_STALE: u32 = 3;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub format: u32,
    /// The name of the cluster. A new cluster may have the same one.
    pub cluster: String,
    #[serde(default)]
    pub cluster_id: String,
    /// When the snapshot was taken, by its node's clock. For a stale backup, when its last value was written.
    pub time: String,
    /// The same in milliseconds since 1970; earlier versions did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ms: Option<u64>,
    /// The last log index that the snapshot includes.
    pub revision: u64,
    /// No lock had a fence above `revision` plus this.
    #[serde(default)]
    pub fence_offset: u64,
    /// The backup has only keys with this prefix, which is in `prefix_b64` instead if it is not valid UTF-8.
    /// If both are `None`, it has all keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    prefix_b64: Option<String>,
    pub keys: u64,
    /// The total size of the values.
    pub bytes: u64,
    /// The cluster's expiry clock at the snapshot, in seconds. A key's `expires` refers to this clock.
    pub expiry_time: u64,
    pub buckets: Vec<Bucket>,
    pub access_keys: Vec<AccessKey>,
    /// `None` if the program that made the backup did not know cameras.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cameras: Option<Vec<Camera>>,
    /// `None` if the program that made the backup did not know notifications.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub receivers: Option<Vec<Receiver>>,
    /// The cluster's logins, including the revoked ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logins: Vec<Login>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<SavedSettings>,
    /// Hashes of the files with the keys, in the order of the keys.
    pub files: Vec<String>,
    /// Hashes of blobs whose bytes no node had.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lost: BTreeSet<String>,
    /// Hashes of values that were too large for the disk.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unsaved: BTreeSet<String>,
    /// Set if the backup was read from one board, without a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stale: Option<Staleness>,
    /// The buckets whose keys were later removed from this backup, because the disk was full, or to
    /// archive it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trimmed: Vec<String>,
    /// Whether the backup has expired, and stays only for files that were deleted or overwritten after it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub archived: bool,
}

/// The origin of a stale backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Staleness {
    pub board: String,
    /// The entries after this one may never have been committed.
    pub committed_revision: u64,
}

/// A bucket's name and rules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    pub name: String,
    /// The age at which files are deleted; 0 keeps them for ever.
    pub keep_s: u64,
    /// The bucket's size limit; 0 if it has none.
    pub max_bytes: u64,
    /// Whether the bucket deletes its oldest files when it is full, rather than refusing new ones.
    pub deletes_oldest: bool,
    /// How long the bucket's trash keeps files; 0 if it has no trash. Files in the trash are not backed up.
    #[serde(default)]
    pub trash_s: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    cors: Vec<CorsRule>,
}

impl Manifest {
    /// Creates a manifest from the snapshot's header. The caller adds the key files and the totals.
    pub fn begin(head: &v1::FreezeResponse, cluster_id: String, key_prefix: &[u8]) -> Manifest {
        let (prefix, prefix_b64) = text_of(key_prefix);
        let cors = SavedCors::save(head);
        Manifest {
            format: FORMAT,
            cluster: head.cluster_name.clone(),
            cluster_id,
            time: timestamp(head.time.unwrap_or_default().ms),
            time_ms: head.time.map(|time| time.ms),
            revision: head.revision,
            fence_offset: head.fence_offset,
            prefix: prefix.filter(|prefix| !prefix.is_empty()),
            prefix_b64,
            keys: 0,
            bytes: 0,
            expiry_time: head.expiry_time,
            buckets: head.buckets.iter().map(|bucket| Bucket::new(bucket, &cors)).collect(),
            access_keys: AccessKey::save(head),
            cameras: Some(Camera::save(head)),
            receivers: Some(Receiver::save(head)),
            logins: Login::save(head),
            settings: SavedSettings::save(head),
            files: Vec::new(),
            trimmed: Vec::new(),
            archived: false,
            lost: BTreeSet::new(),
            unsaved: BTreeSet::new(),
            stale: head.stale.as_ref().map(|stale| Staleness {
                board: stale.node_name.clone(),
                committed_revision: stale.committed_revision,
            }),
        }
    }

    /// Returns whether the backup has the values of all its keys.
    pub fn is_complete(&self) -> bool {
        self.lost.is_empty() && self.unsaved.is_empty()
    }

    /// Whether the version that made this backup is known to write `retention.json`. All that save cameras do.
    pub fn implies_policy(&self) -> bool {
        self.cameras.is_some()
    }

    /// Whether this value was left out.
    pub fn lacks(&self, hash: &blake3::Hash) -> bool {
        let hash = hash.to_hex();
        self.lost.contains(&hash[..]) || self.unsaved.contains(&hash[..])
    }

    /// Returns the prefix that the backup is limited to; empty if it has all keys.
    pub fn prefix(&self) -> Vec<u8> {
        bytes_of(self.prefix.clone(), self.prefix_b64.clone()).unwrap_or_default().into()
    }

    /// Returns the manifest as JSON, with the lowest format number that its contents allow.
    pub fn encode(&self) -> Vec<u8> {
        let format = match self.stale {
            Some(_) => FORMAT_STALE,
            None if self.unsaved.is_empty() => FORMAT,
            None => FORMAT_UNSAVED,
        };
        let mut bytes =
            serde_json::to_vec_pretty(&Manifest { format, ..self.clone() }).expect("our own types are JSON");
        bytes.push(b'\n');
        bytes
    }

    /// Parses a manifest. The error says why the file cannot be used.
    pub fn decode(bytes: &[u8]) -> Result<Manifest, String> {
        #[derive(Deserialize)]
        struct Version {
            format: u32,
        }

        let version: Version = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        if ![FORMAT, FORMAT_UNSAVED, FORMAT_STALE].contains(&version.format) {
            return Err(format!("it has format {}, which requires a newer version", version.format));
        }
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }
}

impl Bucket {
    /// Converts a bucket of a snapshot. `cors` has the CORS rules of all buckets.
    fn new(bucket: &v1::Bucket, cors: &[SavedCors]) -> Bucket {
        let cors = cors
            .iter()
            .filter(|cors| cors.bucket == bucket.name)
            .flat_map(|cors| cors.rules.clone())
            .collect();
        let rules = bucket.rules.unwrap_or_default();
        let deletes_oldest = rules.when_full() == WhenFull::DeleteOldest;

        Bucket {
            name: bucket.name.clone(),
            keep_s: rules.keep_s,
            max_bytes: rules.max_bytes,
            deletes_oldest,
            trash_s: bucket.trash_s,
            cors,
        }
    }

    /// Returns the bucket's CORS rules, for a restore of the keys with this prefix; `None` if the bucket has
    /// no such rules, or cannot have such keys.
    pub fn cors(&self, prefix: &[u8]) -> Option<SavedCors> {
        let is_partial = !self.is_within(prefix);
        (self.overlaps(prefix) && !self.cors.is_empty()).then(|| SavedCors {
            bucket: self.name.clone(),
            rules: self.cors.clone(),
            is_partial,
        })
    }

    /// Returns whether the bucket can have keys with this prefix.
    pub fn overlaps(&self, prefix: &[u8]) -> bool {
        self.is_within(prefix) || prefix.starts_with(format!("{}/", self.name).as_bytes())
    }

    /// Returns whether all keys of the bucket have this prefix.
    pub fn is_within(&self, prefix: &[u8]) -> bool {
        format!("{}/", self.name).as_bytes().starts_with(prefix)
    }

    /// Whether the bucket may delete files by itself, for their age or for space.
    pub fn is_transient(&self) -> bool {
        self.keep_s > 0 || self.deletes_oldest
    }

    /// Whether the key is in this bucket.
    pub fn has_key(&self, key: &[u8]) -> bool {
        key.strip_prefix(self.name.as_bytes()).is_some_and(|rest| rest.starts_with(b"/"))
    }

    pub fn rules(&self) -> v1::BucketRules {
        let when_full = if self.deletes_oldest { WhenFull::DeleteOldest } else { WhenFull::Refuse };
        v1::BucketRules { keep_s: self.keep_s, max_bytes: self.max_bytes, when_full: when_full.into() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_rejects_newer_formats() {
        let created = Some(v1::WallTime { ms: 7, certain: true });
        let role = v1::AccessRole::Add.into();
        let key = v1::AccessKey {
            id: "RK1".into(),
            name: "gate".into(),
            role,
            prefix: vec![0xff].into(),
            allow_http: true,
            created,
        };
        let logout = v1::Logout { started_ms: 2, random: u64::MAX, until_s: 3, at_s: Some(4) };
        let logouts = Some(v1::Logouts { ended_before_ms: 1, recent: vec![logout] });
        let secret = v1::SecretAccessKey { key: Some(key), secret: "s".into(), logouts };
        let rules =
            Some(v1::BucketRules { keep_s: 60, max_bytes: 0, when_full: WhenFull::DeleteOldest.into() });
        let bucket = v1::Bucket { name: "cams".into(), rules, ..Default::default() };
        let head = v1::FreezeResponse {
            cluster_name: "home".into(),
            revision: 9,
            buckets: vec![bucket],
            access_keys: vec![secret.clone()],
            ..Default::default()
        };

        let made = Manifest::begin(&head, "c1".into(), b"cams/");
        let read = Manifest::decode(&made.encode()).unwrap();
        assert_eq!(read, made);
        assert_eq!((read.prefix(), read.access_keys[0].to_wire()), (b"cams/".to_vec(), secret));
        assert_eq!(Some(read.buckets[0].rules()), rules);
        assert!(Manifest::begin(&head, "c1".into(), b"").prefix().is_empty());

        let later = String::from_utf8(made.encode()).unwrap().replace("\"format\": 1", "\"format\": 4");
        assert!(Manifest::decode(later.as_bytes()).unwrap_err().contains("newer version"));
    }
}

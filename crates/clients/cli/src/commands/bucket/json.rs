//! The output of `bucket` with `-o json`. Fields are only ever added.

use proto::v1::{self, WhenFull};
use serde::Serialize;

use crate::json_output::date;

/// A bucket in the output of `bucket list`. Rules that are not set are absent.
#[derive(Serialize)]
pub struct Bucket {
    pub name: String,
    /// When the bucket was created; absent if the clock of the node that created it was wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created: Option<String>,
    /// The age at which objects are deleted, counted from their last write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_s: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_bytes: Option<u64>,
    /// `delete-oldest`; absent if new objects are refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub when_full: Option<&'static str>,
    /// How long the trash keeps deleted and replaced objects; absent if the bucket has no trash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trash_s: Option<u64>,
    /// The number and size of the objects; absent if the bucket never had rules.
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub usage: Option<BucketUsage>,
}

#[derive(Serialize)]
pub struct BucketUsage {
    pub objects: u64,
    pub bytes: u64,
    /// The number of objects that the rules have deleted so far. `deleted_bytes` is their size.
    pub deleted_objects: u64,
    pub deleted_bytes: u64,
    /// True while older objects are still being counted.
    pub counting: bool,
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

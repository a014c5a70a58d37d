//! The objects that `trash` prints with `-o json`. Fields are only ever added.

use proto::v1;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::{json_output::bytes, terminal::text::timestamp};

/// A line of `trash list`: contents that a key has lost.
#[derive(Serialize)]
pub struct TrashEntry {
    /// `key`, or `key_b64`.
    #[serde(flatten)]
    pub key: Map<String, Value>,
    pub size: u64,
    /// When the contents were deleted or replaced, by a board's clock.
    pub deleted: String,
    /// The login or access key that made the change, as text for display.
    pub by: String,
    /// True if the same contents are live, so that only `--all` shows the entry.
    pub hidden: bool,
}

/// A line of `trash restore`: the result for one key.
#[derive(Serialize)]
pub struct RestoredFile {
    /// `restored`, `unchanged`, `failed`, or `dry_run`. A dry run has `failed` for a file that would not fit.
    pub result: &'static str,
    /// `key`, or `key_b64`.
    #[serde(flatten)]
    pub key: Map<String, Value>,
    pub size: u64,
    /// `as`, if the file has another name than `key` now.
    #[serde(flatten)]
    pub name: Map<String, Value>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// If the version that `--since` asks for was purged: the time until which versions are missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gap_until: Option<String>,
}

impl From<&v1::TrashEntry> for TrashEntry {
    fn from(entry: &v1::TrashEntry) -> TrashEntry {
        TrashEntry {
            key: bytes("key", &entry.key),
            size: entry.size,
            deleted: timestamp(entry.deleted.unwrap_or_default().ms),
            by: entry.by.clone(),
            hidden: entry.hidden,
        }
    }
}

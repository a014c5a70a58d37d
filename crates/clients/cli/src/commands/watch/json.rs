//! The objects that `watch` prints with `-o json`. Fields are only ever added.

use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::{json_output::bytes, terminal::text::timestamp};
use client::watch::{Cause, KeyChanged, What};

/// A change of a key. Changes with the same revision happened atomically.
#[derive(Serialize)]
pub struct KeyChange {
    /// `put` or `delete`.
    pub r#type: &'static str,
    #[serde(flatten)]
    pub key: Map<String, Value>,
    pub revision: u64,
    /// `request`, `expired` or `retention`; only with `delete`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<&'static str>,
    /// The size of the value; only with `put`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// When the value was written; only with `put`, and if that time is certain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// `value` or `value_b64`; only with `--values`, and up to 64 KiB.
    #[serde(flatten)]
    pub value: Map<String, Value>,
}

pub fn key_change(kind: &'static str, change: &KeyChanged, has_values: bool) -> KeyChange {
    let (size, time) = match &change.what {
        What::Put { meta, written, .. } => {
            (Some(meta.size), written.and_then(|written| written.certain_ms()).map(timestamp))
        }
        What::Deleted(_) => (None, None),
    };
    let value = match &change.what {
        What::Put { value: Some(value), .. } if has_values => bytes("value", value),
        _ => Map::new(),
    };
    let key = bytes("key", &change.key);
    KeyChange { r#type: kind, key, revision: change.revision, cause: cause(change), size, time, value }
}

/// Names the cause of a deletion.
fn cause(change: &KeyChanged) -> Option<&'static str> {
    match change.what {
        What::Put { .. } => None,
        What::Deleted(Cause::Request) => Some("request"),
        What::Deleted(Cause::Expired) => Some("expired"),
        What::Deleted(Cause::Retention) => Some("retention"),
    }
}

/// Returns the event that ends the initial listing of `--from 0`.
pub fn current(revision: Option<u64>) -> Value {
    json!({"type": "current", "revision": revision})
}

/// Returns the error of a watch that missed changes. Besides the usual fields, it has the revision to pass to
/// `--from`.
pub fn too_old(begin_after: u64, message: &str) -> Value {
    json!({"error": {"kind": "too_old", "message": message, "next": "", "begin_after": begin_after}})
}

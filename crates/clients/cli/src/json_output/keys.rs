//! The JSON form of keys, transferred files and writes.

use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use serde::Serialize;
use serde_json::{Map, Value};

use super::bytes;
use crate::terminal::text::timestamp;
use client::{Item, Meta};

/// A key and its metadata.
#[derive(Serialize)]
pub struct Entry {
    #[serde(flatten)]
    pub key: Map<String, Value>,
    #[serde(flatten)]
    pub meta: MetaFields,
}

/// A key in a listing.
#[derive(Serialize)]
pub struct ListedKey {
    #[serde(flatten)]
    pub entry: Entry,
    /// When the value was written. Absent if that is not known, or if the clock of the node that took the
    /// value was not synchronized.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
}

/// The result of transferring one file.
#[derive(Serialize)]
pub struct File {
    #[serde(flatten)]
    pub key: Map<String, Value>,
    /// `file` or `file_b64`.
    #[serde(flatten)]
    pub file: Map<String, Value>,
    /// `done`, `unchanged` (key and file had the same bytes), `condition_false` (the destination has other bytes,
    /// and stays), `too_old` or `vanished`. An error is a line on stderr.
    pub result: &'static str,
    /// Whether different contents at the destination were replaced. Present only if true.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replaced: bool,
    /// Nothing was changed: `result` is what would happen. Present only if true.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

/// The revisions of a key, and the size and hash of its value.
#[derive(Serialize)]
pub struct MetaFields {
    pub create_revision: u64,
    pub modify_revision: u64,
    pub size: u64,
    /// The value's BLAKE3 hash. Except in `stat`, it is present only for values above 64 KiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
}

/// The result of a write.
#[derive(Serialize)]
pub struct Write {
    #[serde(flatten)]
    pub key: Map<String, Value>,
    pub result: &'static str,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    pub meta: Option<MetaFields>,
    /// Whether the write replaced different contents. Present only if true.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub replaced: bool,
    /// Nothing was changed: `result` is what would happen. Present only if true.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
}

pub fn entry(key: &[u8], meta: &Meta) -> Entry {
    Entry { key: bytes("key", key), meta: meta.into() }
}

pub fn listed(item: &Item) -> ListedKey {
    let time = item.written.and_then(|written| written.certain_ms()).map(timestamp);
    ListedKey { entry: entry(&item.key, &item.meta), time }
}

pub fn file(key: &[u8], file: &Path, result: &'static str) -> File {
    File {
        key: bytes("key", key),
        file: bytes("file", file.as_os_str().as_bytes()),
        result,
        replaced: false,
        dry_run: false,
    }
}

pub fn write(key: &[u8], result: &'static str, meta: Option<&Meta>) -> Write {
    Write {
        key: bytes("key", key),
        result,
        meta: meta.map(MetaFields::from),
        replaced: false,
        dry_run: false,
    }
}

impl From<&Meta> for MetaFields {
    fn from(meta: &Meta) -> MetaFields {
        MetaFields {
            create_revision: meta.create_revision,
            modify_revision: meta.modify_revision,
            size: meta.size,
            hash: meta.hash.map(hex::encode),
        }
    }
}

#[cfg(test)]
mod tests {
    use client::WallTime;

    use super::*;

    const META: Meta = Meta { create_revision: 3, modify_revision: 5, size: 2, hash: None };

    fn text(value: impl Serialize) -> String {
        serde_json::to_string(&value).unwrap()
    }

    #[test]
    fn keys_are_text_or_base64() {
        assert_eq!(
            text(entry(b"a\"b", &META)),
            r#"{"key":"a\"b","create_revision":3,"modify_revision":5,"size":2}"#
        );

        let hashed = Meta { hash: Some([0xab; 32]), ..META };
        let hash = "ab".repeat(32);
        let expected = format!(
            r#"{{"key_b64":"/w==","create_revision":3,"modify_revision":5,"size":2,"hash":"{hash}"}}"#
        );
        assert_eq!(text(entry(b"\xff", &hashed)), expected);
    }

    #[test]
    fn uncertain_time_is_omitted() {
        let item = |written| Item { key: b"k"[..].into(), meta: META, written, hash: None };
        let entry = r#""key":"k","create_revision":3,"modify_revision":5,"size":2"#;
        let written = WallTime { ms: 1_798_761_599_000, is_certain: true };
        let expected = format!(r#"{{{entry},"time":"2026-12-31T23:59:59Z"}}"#);
        assert_eq!(text(listed(&item(Some(written)))), expected);
        for unknown in [None, Some(WallTime { is_certain: false, ..written })] {
            assert_eq!(text(listed(&item(unknown))), format!("{{{entry}}}"));
        }
    }

    #[test]
    fn write_includes_metadata_if_any() {
        assert_eq!(text(write(b"k", "absent", None)), r#"{"key":"k","result":"absent"}"#);
        assert_eq!(
            text(write(b"k", "done", Some(&META))),
            r#"{"key":"k","result":"done","create_revision":3,"modify_revision":5,"size":2}"#
        );
    }
}

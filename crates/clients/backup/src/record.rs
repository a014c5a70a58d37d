//! A key in a backup: one JSON object on a line.
//!
//! Bytes are text if they are valid UTF-8, else base64 under the same name followed by `_b64`. Unused fields
//! are omitted. The same record always gives the same line, so backups can share key files.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use proto::v1;
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Line {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key_b64: Option<String>,
    /// A small value.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value_b64: Option<String>,
    /// The BLAKE3 hash of a large value, in hex. It is the name of the value's file in `images/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    hash: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<u64>,
    /// When the value was written, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    written_ms: Option<u64>,
    /// The clock that gave this time was not synchronized.
    #[serde(skip_serializing_if = "is_default")]
    clock_uncertain: bool,
    /// Names and values of the headers that HTTP clients get.
    #[serde(skip_serializing_if = "is_default")]
    headers: Vec<(String, String)>,
    /// The MD5 in the value's HTTP ETag, in hex; absent if it follows from the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    md5: Option<String>,
    /// The number of parts, if `md5` is the MD5 of the parts' MD5s, as after a multipart upload; otherwise 0.
    #[serde(skip_serializing_if = "is_default")]
    parts: u32,
    /// When the key expires, on the same clock as the manifest's `expiry_time`; 0 means never.
    #[serde(skip_serializing_if = "is_default")]
    expires: u64,
}

/// Encodes a record as a line, including the newline.
pub fn line_of(record: &v1::BackupRecord) -> Vec<u8> {
    let (key, key_b64) = text_of(&record.key);
    let is_large = !record.hash.is_empty();
    let (value, value_b64) = if is_large { (None, None) } else { text_of(&record.value) };
    let line = Line {
        key,
        key_b64,
        value,
        value_b64,
        hash: is_large.then(|| hex::encode(&record.hash)),
        size: is_large.then_some(record.size),
        written_ms: record.written.map(|written| written.ms),
        clock_uncertain: record.written.is_some_and(|written| !written.certain),
        headers: record.headers.iter().map(|header| (header.name.clone(), header.value.clone())).collect(),
        md5: (!record.md5.is_empty()).then(|| hex::encode(&record.md5)),
        parts: record.parts,
        expires: record.expires,
    };

    let mut bytes = serde_json::to_vec(&line).expect("our own types are JSON");
    bytes.push(b'\n');
    bytes
}

/// Parses a key file. Yields `None` for each line that is damaged.
pub fn records_of(file: &[u8]) -> impl Iterator<Item = Option<v1::BackupRecord>> {
    file.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).map(record_of)
}

/// Parses a line; `None` if it is invalid.
fn record_of(line: &[u8]) -> Option<v1::BackupRecord> {
    let line: Line = serde_json::from_slice(line).ok()?;
    let is_large = line.hash.is_some();
    let value = if is_large { Bytes::new() } else { bytes_of(line.value, line.value_b64)? };

    Some(v1::BackupRecord {
        key: bytes_of(line.key, line.key_b64)?,
        value,
        hash: unhex(&line.hash.unwrap_or_default())?,
        size: if is_large { line.size? } else { 0 },
        written: line.written_ms.map(|ms| v1::WallTime { ms, certain: !line.clock_uncertain }),
        headers: line.headers.into_iter().map(|(name, value)| v1::HttpHeader { name, value }).collect(),
        md5: unhex(&line.md5.unwrap_or_default())?,
        parts: line.parts,
        expires: line.expires,
        ..Default::default()
    })
}

/// Returns the hash of the record's blob; `None` if the value is small, and so is inside the record.
pub fn hash_of(record: &v1::BackupRecord) -> Option<blake3::Hash> {
    record.hash[..].try_into().ok().map(blake3::Hash::from_bytes)
}

/// The hash of a value of any size.
pub fn content_hash(record: &v1::BackupRecord) -> blake3::Hash {
    hash_of(record).unwrap_or_else(|| blake3::hash(&record.value))
}

/// Returns the size of the record's value in bytes.
pub fn size_of(record: &v1::BackupRecord) -> u64 {
    if record.hash.is_empty() { record.value.len() as u64 } else { record.size }
}

/// Encodes bytes for the pair of fields `NAME` and `NAME_b64`: as text if they are UTF-8, else as base64.
pub fn text_of(bytes: &[u8]) -> (Option<String>, Option<String>) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (Some(text.into()), None),
        Err(_) => (None, Some(STANDARD.encode(bytes))),
    }
}

/// Reverses `text_of`. Returns `None` unless exactly one of the fields is set and valid.
pub fn bytes_of(text: Option<String>, base64: Option<String>) -> Option<Bytes> {
    match (text, base64) {
        (Some(text), None) => Some(text.into()),
        (None, Some(base64)) => STANDARD.decode(base64).ok().map(Bytes::from),
        _ => None,
    }
}

fn unhex(text: &str) -> Option<Bytes> {
    hex::decode(text).ok().map(Bytes::from)
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_round_trip() {
        let small = v1::BackupRecord {
            key: b"garden/\"gate\"\n".to_vec().into(),
            value: b"open\0".to_vec().into(),
            written: Some(v1::WallTime { ms: 5, certain: false }),
            expires: 70,
            ..Default::default()
        };
        let large = v1::BackupRecord {
            key: vec![0xff, 0, b'/'].into(),
            hash: vec![0xab; 32].into(),
            size: 70_000,
            written: Some(v1::WallTime { ms: 1_798_761_599_000, certain: true }),
            headers: vec![v1::HttpHeader { name: "content-type".into(), value: "image/jpeg".into() }],
            md5: vec![1; 16].into(),
            parts: 2,
            ..Default::default()
        };
        let bytes = v1::BackupRecord { value: vec![0x80; 3].into(), ..small.clone() };

        for record in [small, large, bytes] {
            let line = line_of(&record);
            assert_eq!(line.iter().filter(|byte| **byte == b'\n').count(), 1);
            assert_eq!(record_of(&line), Some(record));
        }
    }

    #[test]
    fn rejects_invalid_lines() {
        for line in [
            "",
            "{}",
            r#"{"key":"k"}"#,
            r#"{"key":"k","key_b64":"aw==","value":""}"#,
            r#"{"key":"k","hash":"zz","size":1}"#,
            r#"{"key":"k","hash":"é1","size":1}"#,
            r#"{"key":"k","hash":"ab"}"#,
        ] {
            assert_eq!(record_of(line.as_bytes()), None, "{line}");
        }
    }
}

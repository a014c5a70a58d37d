//! Keys with all their metadata, as sent in backups.

use bytes::Bytes;
use proto::v1::{self as wire, Reason};
use replica::{
    Etag, HEADERS_MAX_BYTES, INLINE_VALUE_MAX_BYTES, Key, Metadata, Value,
    state::{self, BlobRef, PARTS_MAX, Record},
};
use storage::StateStore;

use crate::{Error, clock, data::media, error::rejected};

const PAGE_ITEMS: usize = 512;
/// Bytes of keys and small values per page. The record that exceeds the limit ends the page.
const PAGE_BYTES: usize = 256 << 10;

/// A validated record from a backup, ready to be written back.
#[derive(Clone, Debug)]
pub struct KeyToRestore {
    pub key: Key,
    /// The value. A large one is a single blob here, even if it was uploaded in parts.
    pub value: Value,
    pub metadata: Metadata,
    /// The key's remaining time to live; `None` if it does not expire.
    pub left_s: Option<u64>,
}

/// Returns the next page of records under `prefix`, following the key `after`; the first page if that is
/// empty. A damaged value without a copy looks like a lost blob, so a backup names its key and saves the
/// rest.
pub fn page(
    state: &dyn StateStore,
    prefix: &[u8],
    after: &[u8],
) -> Result<Vec<wire::BackupRecord>, replica::Error> {
    // The immediate successor of a key is that key followed by a zero byte.
    let from = if after.is_empty() { Vec::new() } else { [after, &[0]].concat() };
    let records = match state::records(state, prefix, &from, PAGE_ITEMS, PAGE_BYTES) {
        Err(error) if error.is_damaged_value() => {
            state::salvaged_records(state, prefix, &from, PAGE_BYTES / INLINE_VALUE_MAX_BYTES)?
        }
        records => records?,
    };
    Ok(records.into_iter().map(|(key, record)| to_wire(key, record)).collect())
}

/// Returns the blobs of a large value, and its size; `None` if the key is absent or its value is inline.
pub fn value_of(state: &dyn StateStore, key: &Key) -> Result<Option<(Vec<BlobRef>, u64)>, replica::Error> {
    let record = match state::get(state, key) {
        Err(error) if error.is_damaged_value() => {
            let first = state::salvaged_records(state, key.as_bytes(), key.as_bytes(), 1)?.pop();
            first.filter(|(first_key, _)| first_key == key.as_bytes()).map(|(_, record)| record)
        }
        record => record?,
    };

    Ok(match record.map(|record| record.value) {
        Some(Value::Blob { hash, size }) => Some((vec![BlobRef { hash, size }], size)),
        Some(Value::Parts { list, size, .. }) => {
            let parts = state::parts(state, list, 0, PARTS_MAX.into())?;
            let blobs = parts.into_iter().map(|part| BlobRef { hash: part.hash, size: part.size });
            Some((blobs.collect(), size))
        }
        Some(Value::Inline(_)) | None => None,
    })
}

fn to_wire(key: Vec<u8>, record: Record) -> wire::BackupRecord {
    let (value, hash, size) = match record.value {
        Value::Inline(bytes) => (Bytes::from(bytes), Bytes::new(), 0),
        Value::Blob { hash, size } | Value::Parts { hash, size, .. } => {
            (Bytes::new(), Bytes::copy_from_slice(&hash), size)
        }
    };

    let written = record.metadata.as_ref().map(|metadata| crate::convert::time_to_wire(metadata.written));
    let mtime_ns = record.metadata.as_ref().and_then(media::mtime_ns);
    let Metadata { etag, headers, .. } = record.metadata.unwrap_or_default();
    let (md5, parts) = match etag {
        Etag::OfValue => (Bytes::new(), 0),
        Etag::Md5(md5) => (Bytes::copy_from_slice(&md5), 0),
        Etag::Parts { md5, count } => (Bytes::copy_from_slice(&md5), count.into()),
    };
    let headers = headers.into_iter().map(|(name, value)| wire::HttpHeader { name, value }).collect();
    let expires = record.expires.unwrap_or(0);

    wire::BackupRecord {
        key: key.into(),
        value,
        hash,
        size,
        written,
        headers,
        md5,
        parts,
        expires,
        create_revision: record.created,
        modify_revision: record.modified,
        mtime_ns,
    }
}

impl KeyToRestore {
    /// Validates a record from a backup. `expiry_time` is the expiry clock at the time of the backup, from
    /// which the remaining time to live is counted.
    pub fn parse(record: wire::BackupRecord, expiry_time: u64) -> Result<KeyToRestore, Error> {
        let malformed = |what: &str| rejected(Reason::Malformed, format!("a record with {what}"));
        let value = match record.hash.len() {
            0 if record.value.len() > INLINE_VALUE_MAX_BYTES => return Err(malformed("too large a value")),
            0 => Value::Inline(record.value.to_vec()),
            _ => {
                let hash = crate::convert::hash(&record.hash).map_err(|_| malformed("an invalid hash"))?;
                Value::Blob { hash, size: record.size }
            }
        };

        let headers: Vec<(String, String)> =
            record.headers.into_iter().map(|header| (header.name, header.value)).collect();
        if headers.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > HEADERS_MAX_BYTES {
            return Err(malformed("too many headers"));
        }

        let etag = match (record.md5.len(), record.parts) {
            (0, _) => Etag::OfValue,
            (_, parts) => {
                let md5 = record.md5[..].try_into().map_err(|_| malformed("an invalid MD5"))?;
                match u16::try_from(parts).map_err(|_| malformed("too many parts"))? {
                    0 => Etag::Md5(md5),
                    count => Etag::Parts { md5, count },
                }
            }
        };

        let written = record.written.map_or_else(clock::now, crate::convert::time_from_wire);
        let left_s = (record.expires > 0).then(|| record.expires.saturating_sub(expiry_time).max(1));
        let key = Key::new(&record.key[..]).map_err(|size| rejected(Reason::KeySize, size.to_string()))?;
        Ok(KeyToRestore { key, value, metadata: Metadata { written, etag, headers }, left_s })
    }
}

#[cfg(test)]
mod tests {
    use replica::WallTime;

    use super::*;

    fn record(value: Value, etag: Etag) -> Record {
        let headers = vec![("content-type".into(), "image/jpeg".into())];
        let written = WallTime { ms: 1_798_761_599_000, is_certain: true };
        let metadata = Some(Metadata { written, etag, headers });
        Record { created: 3, modified: 5, expires: Some(500), value, metadata, ordinal: 0 }
    }

    #[test]
    fn what_is_known_of_a_value_comes_back() {
        let etag = Etag::Parts { md5: [9; 16], count: 3 };
        let uploaded = record(Value::Parts { hash: [7; 32], size: 9_000_000, list: 4 }, etag);
        let travelled = to_wire(b"film".to_vec(), uploaded.clone());
        let restored = KeyToRestore::parse(travelled, 400).unwrap();
        assert_eq!(restored.value, Value::Blob { hash: [7; 32], size: 9_000_000 });
        assert_eq!(Some(restored.metadata), uploaded.metadata);
        assert_eq!(restored.left_s, Some(100));

        let small = record(Value::Inline(b"v".to_vec()), Etag::OfValue);
        let restored = KeyToRestore::parse(to_wire(b"k".to_vec(), small.clone()), 900).unwrap();
        assert_eq!((restored.value, Some(restored.metadata)), (small.value, small.metadata));
        assert_eq!(restored.left_s, Some(1), "its time was over, and it was still there");
    }

    #[test]
    fn a_record_from_nowhere_is_refused() {
        let sound =
            to_wire(b"k".to_vec(), record(Value::Blob { hash: [7; 32], size: 70_000 }, Etag::OfValue));
        assert!(KeyToRestore::parse(sound.clone(), 0).is_ok());
        for broken in [
            wire::BackupRecord { key: Bytes::new(), ..sound.clone() },
            wire::BackupRecord { hash: vec![7; 31].into(), ..sound.clone() },
            wire::BackupRecord { md5: vec![7; 15].into(), ..sound.clone() },
            wire::BackupRecord { md5: vec![7; 16].into(), parts: 70_000, ..sound.clone() },
            wire::BackupRecord { hash: Bytes::new(), value: vec![0; 65_537].into(), ..sound.clone() },
        ] {
            assert!(KeyToRestore::parse(broken, 0).is_err());
        }
    }
}

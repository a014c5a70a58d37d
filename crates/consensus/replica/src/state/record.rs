//! The records of users' keys: their encoding, and the functions that read them.
//!
//! Several types describe a key. A *separate* value is stored outside its key's record (`separate_values`).
//!
//! | type | contents |
//! |---|---|
//! | `Record` | everything, including a separate value |
//! | `Meta` | the revisions, the value's size, and the hash of a blob |
//! | `Metadata` | the time of the write, the ETag and the headers |
//! | `Head` | `Meta`, `Metadata`, and the value, or only its hash if it is separate |
//! | `RecordHeader` | `Meta`, and whatever else apply needs to replace or delete the value |

use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore};

use super::{
    KEYS, end_of_prefix,
    separate_values::{self, SeparateValue, ValueLocation},
};
use crate::{Error, Etag, Key, Malformed, Metadata, Value, WallTime};

/// The first byte of a record without metadata.
const RECORD_FORMAT: u8 = 1;
/// As format 1, followed by the value's metadata.
const OBJECT_FORMAT: u8 = 2;
/// As format 2, followed by the value's ordinal in its transaction.
const TRANSACTION_FORMAT: u8 = 3;

/// A key's value as stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "B: AsRef<[u8]>", deserialize = "B: Deserialize<'de> + AsRef<[u8]>"))]
pub struct Record<B = Vec<u8>> {
    /// Log index of the write that created the key.
    pub created: u64,
    /// Log index of the last write.
    pub modified: u64,
    /// The expiry time at which the key is deleted. It has no effect if it was set below feature level 3.
    pub expires: Option<u64>,
    pub value: Value<B>,
    /// `None` for a value that was written below feature level 1.
    #[serde(skip)]
    pub metadata: Option<Metadata>,
    /// The position of the write in its transaction, from 1, which distinguishes values that have the same
    /// revision. It is [`MOVED_ORDINAL`](super::MOVED_ORDINAL) for a value that inherited its age in a move
    /// or from the trash, and 0 for any other value.
    #[serde(skip)]
    pub ordinal: u16,
}

/// The revisions of a key and the size of its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Meta {
    pub created: u64,
    pub modified: u64,
    pub size: u64,
    /// The hash of a value that is a blob or consists of parts; `None` for a value in the database.
    pub blob: Option<[u8; 32]>,
}

/// A key's record without its separately stored value, of which it has only the hash. A value that is stored
/// inside the record is included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    pub meta: Meta,
    pub metadata: Option<Metadata>,
    pub value: HeadValue,
    /// See [`Record::ordinal`].
    pub ordinal: u16,
}

/// The value in a [`Head`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeadValue {
    /// The value as the record holds it: its bytes, or a reference to a blob or to parts.
    Whole(Value),
    /// The BLAKE3 hash of a separate value. [`get`] reads the value itself.
    Hash([u8; 32]),
}

/// Reads the record of a key, including a separate value.
pub fn get(store: &dyn StateStore, key: &Key) -> Result<Option<Record>, Error> {
    let start = record_key(key.as_bytes());
    if let Some(whole_record) = store.peek(&start, decode_if_whole)? {
        if let Some(record) = whole_record? {
            return Ok(Some(record));
        }

        // The value is separate, and the key may have changed since the first read. A joined scan reads both
        // from one view.
        let end = Some([&start[..], &[0]].concat());
        let scan = Scan { start, end, max_items: 1, max_bytes: usize::MAX };
        if let Some((_, record)) = store.scan_joined(&scan, &value_key)?.pop() {
            return Ok(Some(Record::decode(&record)?.owned()));
        }
    }
    Ok(None)
}

/// As [`get`], but only from memory. Returns `None` if that is not enough, or if anything is wrong.
pub fn get_cached(store: &dyn StateStore, key: &Key) -> Option<Option<Record>> {
    let mut answer = Some(None);
    let mut decode = |bytes: &[u8]| answer = decode_if_whole(bytes).ok().flatten().map(Some);
    let is_cached = store.with_cached_value(&record_key(key.as_bytes()), &mut decode);
    answer.filter(|_| is_cached)
}

/// Decodes a stored record; `None` if its value is separate.
fn decode_if_whole(bytes: &[u8]) -> Result<Option<Record>, Malformed> {
    match value_key(bytes) {
        Some(_) => Ok(None),
        None => Record::decode(bytes).map(|record| Some(record.owned())),
    }
}

/// As [`get`], without reading a separate value, which may be damaged.
pub fn head(store: &dyn StateStore, key: &[u8]) -> Result<Option<Head>, Error> {
    Ok(store.peek(&record_key(key), Head::decode)?.transpose()?)
}

/// One page of the keys that begin with `prefix` and come after `after`, in byte order.
pub fn list(
    store: &dyn StateStore,
    prefix: &[u8],
    after: &[u8],
    max_items: usize,
    max_bytes: usize,
) -> Result<Vec<(Vec<u8>, Meta)>, Error> {
    let first = [&[KEYS], prefix].concat();
    let successor = [&[KEYS], after, &[0]].concat();
    let start = if after.is_empty() { first.clone() } else { first.clone().max(successor) };
    let page = store.scan(&Scan { start, end: end_of_prefix(&first), max_items, max_bytes })?;
    page.into_iter()
        .map(|(key, record)| Ok((key[1..].to_vec(), Record::decode_header(&record)?.meta)))
        .collect()
}

/// One page of the records whose keys begin with `prefix`, from the key `from` on, in byte order.
pub fn records(
    store: &dyn StateStore,
    prefix: &[u8],
    from: &[u8],
    max_items: usize,
    max_bytes: usize,
) -> Result<Vec<(Vec<u8>, Record)>, Error> {
    let page = store.scan_joined(&page_scan(prefix, from, max_items, max_bytes), &value_key)?;
    page.into_iter().map(|(key, record)| Ok((key[1..].to_vec(), Record::decode(&record)?.owned()))).collect()
}

/// As [`records`], for a frozen state with damaged values. A damaged separate value is returned as a blob
/// that no node has.
pub fn salvaged_records(
    store: &dyn StateStore,
    prefix: &[u8],
    from: &[u8],
    max_items: usize,
) -> Result<Vec<(Vec<u8>, Record)>, Error> {
    let salvage = |stored: &[u8]| -> Result<Record, Error> {
        let (Some(SeparateValue { hash, size, .. }), bare) = SeparateValue::split(stored)? else {
            return Ok(Record::decode(stored)?.owned());
        };
        match store.get(&value_key(stored).ok_or(Malformed("record"))?) {
            Err(storage::Error::DamagedValue { .. }) => {
                Ok(Record { value: Value::Blob { hash, size: size.into() }, ..Record::decode(bare)?.owned() })
            }
            value => Ok(Record::decode(&[stored, &value?.unwrap_or_default()].concat())?.owned()),
        }
    };

    let page = store.scan(&page_scan(prefix, from, max_items, usize::MAX))?;
    page.into_iter().map(|(key, stored)| Ok((key[1..].to_vec(), salvage(&stored)?))).collect()
}

/// As [`records`], without reading separate values.
pub fn heads(
    store: &dyn StateStore,
    prefix: &[u8],
    from: &[u8],
    max_items: usize,
    max_bytes: usize,
) -> Result<Vec<(Vec<u8>, Head)>, Error> {
    let page = store.scan(&page_scan(prefix, from, max_items, max_bytes))?;
    page.into_iter().map(|(key, record)| Ok((key[1..].to_vec(), Head::decode(&record)?))).collect()
}

/// Returns the last keys that begin with `prefix`, in descending order. `before` is an exclusive bound.
pub fn heads_reverse(
    store: &dyn StateStore,
    prefix: &[u8],
    before: Option<&[u8]>,
    max_items: usize,
    max_bytes: usize,
) -> Result<Vec<(Vec<u8>, Head)>, Error> {
    let mut scan = page_scan(prefix, prefix, max_items, max_bytes);
    scan.end = scan.end.into_iter().chain(before.map(record_key)).min();
    let page = store.scan_reverse(&scan)?;
    page.into_iter().map(|(key, record)| Ok((key[1..].to_vec(), Head::decode(&record)?))).collect()
}

fn page_scan(prefix: &[u8], from: &[u8], max_items: usize, max_bytes: usize) -> Scan {
    let first = record_key(prefix);
    let end = end_of_prefix(&first);
    Scan { start: first.max(record_key(from)), end, max_items, max_bytes }
}

impl<B: AsRef<[u8]>> Record<B> {
    pub fn meta(&self) -> Meta {
        let (size, blob) = match &self.value {
            Value::Inline(bytes) => (bytes.as_ref().len() as u64, None),
            Value::Blob { hash, size } | Value::Parts { hash, size, .. } => (*size, Some(*hash)),
        };
        Meta { created: self.created, modified: self.modified, size, blob }
    }

    /// Returns where this record's value is stored if it is separate, and not shared from an earlier write.
    pub(super) fn own_location(&self) -> ValueLocation {
        ValueLocation::of(self.modified, self.ordinal)
    }

    /// Returns the record's header. `location` is `None` unless the value is separate.
    pub(super) fn to_header(&self, location: Option<ValueLocation>) -> RecordHeader {
        let list = if let Value::Parts { list, .. } = self.value { Some(list) } else { None };
        let is_plain = location.is_none()
            && matches!(&self.value, Value::Inline(bytes) if !has_picture_signature(bytes.as_ref()))
            && self.metadata.as_ref().is_none_or(|metadata| metadata.headers.is_empty());

        RecordHeader {
            meta: self.meta(),
            list,
            expires: self.expires,
            ordinal: self.ordinal,
            location,
            is_plain,
        }
    }

    /// Encodes the record with a `SeparateValue` in place of `value`, which is stored elsewhere.
    pub(super) fn encode_separate(&self, value: &[u8], shared: Option<ValueLocation>) -> Vec<u8> {
        let record = Record {
            created: self.created,
            modified: self.modified,
            expires: self.expires,
            value: Value::Inline([]),
            metadata: self.metadata.clone(),
            ordinal: self.ordinal,
        };
        SeparateValue::of(value, shared).prepend_to(&record.encode())
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        self.encode_into(Vec::new())
    }

    /// Encodes the record into `bytes`, which must be empty.
    pub(super) fn encode_into(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        const ALL_BUT_VALUE_BYTES: usize = 64;
        let value_bytes = if let Value::Inline(bytes) = &self.value { bytes.as_ref().len() } else { 0 };
        bytes.reserve_exact(ALL_BUT_VALUE_BYTES + value_bytes);

        bytes.push(match (&self.metadata, self.ordinal) {
            (None, _) => RECORD_FORMAT,
            (Some(_), 0) => OBJECT_FORMAT,
            (Some(_), _) => TRANSACTION_FORMAT,
        });
        let mut bytes = postcard::serialize_with_flavor(self, bytes).expect("a record always has a form");
        if let Some(metadata) = &self.metadata {
            bytes = postcard::serialize_with_flavor(metadata, bytes).expect("a record always has a form");
            if self.ordinal > 0 {
                bytes.extend(self.ordinal.to_be_bytes());
            }
        }
        bytes
    }
}

impl<'a> Record<&'a [u8]> {
    /// Decodes a stored record. If its value is separate, the caller must have appended the value to `bytes`.
    pub(super) fn decode(bytes: &'a [u8]) -> Result<Record<&'a [u8]>, Malformed> {
        let (separate, bytes) = SeparateValue::split(bytes)?;
        let Some(separate) = separate else { return Record::decode_unprefixed(bytes) };

        let end = bytes.len().checked_sub(separate.size as usize).ok_or(Malformed("record"))?;
        let (bytes, value) = bytes.split_at(end);
        match Record::decode_unprefixed(bytes)? {
            record @ Record { value: Value::Inline([]), .. } => {
                Ok(Record { value: Value::Inline(value), ..record })
            }
            _ => Err(Malformed("record")),
        }
    }

    /// Decodes a record that has no `SeparateValue` in front.
    fn decode_unprefixed(bytes: &'a [u8]) -> Result<Record<&'a [u8]>, Malformed> {
        let (mut record, rest) = Record::decode_without_metadata(bytes)?;
        if bytes[0] != RECORD_FORMAT {
            match postcard::take_from_bytes(rest) {
                Ok((metadata, [])) => record.metadata = Some(metadata),
                _ => return Err(Malformed("record")),
            }
        }
        Ok(record)
    }

    /// Decodes all of an unprefixed record except its metadata, whose bytes are returned beside it.
    fn decode_without_metadata(bytes: &'a [u8]) -> Result<(Record<&'a [u8]>, &'a [u8]), Malformed> {
        let read = |body| postcard::take_from_bytes(body).map_err(|_| Malformed("record"));
        match bytes.split_first() {
            Some((&RECORD_FORMAT, body)) => read(body).and_then(|(record, rest)| {
                rest.is_empty().then_some((record, rest)).ok_or(Malformed("record"))
            }),
            Some((&OBJECT_FORMAT, body)) => read(body),
            Some((&TRANSACTION_FORMAT, body)) => {
                let (body, ordinal) = body.split_last_chunk().ok_or(Malformed("record"))?;
                let (record, rest) = read(body)?;
                match u16::from_be_bytes(*ordinal) {
                    0 => Err(Malformed("record")),
                    ordinal => Ok((Record { ordinal, ..record }, rest)),
                }
            }
            _ => Err(Malformed("record of an unknown format")),
        }
    }

    /// Decodes the header of a stored record, without copying its value or metadata.
    pub(super) fn decode_header(bytes: &'a [u8]) -> Result<RecordHeader, Malformed> {
        let (separate, bytes) = SeparateValue::split(bytes)?;
        let (record, metadata) = Record::decode_without_metadata(bytes)?;

        match (separate, &record.value) {
            (None, _) => {
                // Decode only the beginning of the `Metadata`, up to the number of its headers.
                let has_headers =
                    matches!(postcard::from_bytes::<(WallTime, Etag, u64)>(metadata), Ok((_, _, 1..)));
                let header = record.to_header(None);
                Ok(RecordHeader { is_plain: header.is_plain && !has_headers, ..header })
            }
            (Some(separate), Value::Inline([])) => {
                let header = record.to_header(Some(separate.shared.unwrap_or(record.own_location())));
                Ok(RecordHeader { meta: Meta { size: separate.size.into(), ..header.meta }, ..header })
            }
            _ => Err(Malformed("record")),
        }
    }

    pub(super) fn owned(&self) -> Record {
        Record {
            created: self.created,
            modified: self.modified,
            expires: self.expires,
            value: self.value.owned(),
            metadata: self.metadata.clone(),
            ordinal: self.ordinal,
        }
    }
}

impl Head {
    /// The BLAKE3 hash of the value.
    pub fn hash(&self) -> [u8; 32] {
        match &self.value {
            HeadValue::Whole(Value::Inline(bytes)) => blake3::hash(bytes).into(),
            HeadValue::Whole(Value::Blob { hash, .. } | Value::Parts { hash, .. })
            | HeadValue::Hash(hash) => *hash,
        }
    }

    /// Decodes a record as it is stored, with no separate value appended.
    pub(super) fn decode(bytes: &[u8]) -> Result<Head, Malformed> {
        let (separate, record) = SeparateValue::split(bytes)?;
        let Some(separate) = separate else { return Ok(Record::decode(record)?.owned().into()) };

        let meta = Record::decode_header(bytes)?.meta;
        let record = Record::decode_unprefixed(record)?;
        Ok(Head {
            meta,
            metadata: record.metadata,
            value: HeadValue::Hash(separate.hash),
            ordinal: record.ordinal,
        })
    }
}

impl From<Record> for Head {
    fn from(record: Record) -> Head {
        let meta = record.meta();
        Head {
            meta,
            metadata: record.metadata,
            value: HeadValue::Whole(record.value),
            ordinal: record.ordinal,
        }
    }
}

/// The part of a key's record that apply needs. It has neither the value nor its metadata.
#[derive(Clone, Copy)]
pub(super) struct RecordHeader {
    pub meta: Meta,
    /// The id of the value's part list, if it was uploaded in parts.
    pub list: Option<u64>,
    pub expires: Option<u64>,
    pub ordinal: u16,
    /// Where the value is stored, if it is separate.
    pub location: Option<ValueLocation>,
    /// Whether the value is stored with its key, has no headers, and does not begin like a picture. The
    /// picture index skips such a value unless its name has an extension.
    pub is_plain: bool,
}

impl RecordHeader {
    pub(super) fn read(store: &dyn StateStore, key: &[u8]) -> Result<Option<RecordHeader>, Error> {
        Ok(store.peek(&record_key(key), |bytes| Record::decode_header(bytes))?.transpose()?)
    }

    /// Returns the hash of the value if it is a single blob; `None` if it is in the database or consists of
    /// parts.
    pub(super) fn own_blob(&self) -> Option<[u8; 32]> {
        if self.list.is_some() { None } else { self.meta.blob }
    }
}

/// Whether a value begins like a JPEG, PNG, GIF or WebP file. The picture index depends on this list, so it
/// is frozen at feature level 6.
pub(super) fn has_picture_signature(bytes: &[u8]) -> bool {
    matches!(
        bytes,
        [0xff, 0xd8, 0xff, ..]
            | [0x89, b'P', b'N', b'G', ..]
            | [b'G', b'I', b'F', b'8', ..]
            | [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..]
    )
}

pub(super) fn record_key(key: &[u8]) -> Vec<u8> {
    [&[KEYS], key].concat()
}

/// Returns the database key of a stored record's separate value, if it has one. A malformed record gives
/// `None` here, and is reported when it is decoded.
pub(super) fn value_key(record: &[u8]) -> Option<Vec<u8>> {
    // Every read calls this, so most records are ruled out by their first byte.
    if !matches!(record, [separate_values::FORMAT | separate_values::SHARED_FORMAT, ..]) {
        return None;
    }
    Record::decode_header(record).ok()?.location.map(ValueLocation::key)
}

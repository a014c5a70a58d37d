//! A key's value and the conditions on a key, as commands and records hold them.
//!
//! Both are stored with `postcard`, which encodes variants and fields by position: a new variant goes to the end,
//! and a released one never changes.

use serde::{Deserialize, Serialize, Serializer};

/// Longest value kept in the database itself; larger ones are blobs.
pub const INLINE_VALUE_MAX_BYTES: usize = 64 << 10;

/// The bytes of a value, or a reference to the blobs that hold them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "B: AsRef<[u8]>", deserialize = "B: Deserialize<'de> + AsRef<[u8]>"))]
pub enum Value<B = Vec<u8>> {
    Inline(#[serde(serialize_with = "as_bytes")] B),
    /// The manifest of a blob: its bytes are in a file named after their hash.
    Blob {
        hash: [u8; 32],
        size: u64,
    },
    /// A value that was uploaded in parts, each of which is a blob (level 1). Occurs only in records, never
    /// in a command.
    Parts {
        /// Hash of the whole value.
        hash: [u8; 32],
        size: u64,
        /// The id of the list of its parts.
        list: u64,
    },
}

impl<B: AsRef<[u8]>> Value<B> {
    pub fn size(&self) -> u64 {
        match self {
            Value::Inline(bytes) => bytes.as_ref().len() as u64,
            Value::Blob { size, .. } | Value::Parts { size, .. } => *size,
        }
    }

    /// Converts the bytes of an inline value, and copies any other value.
    pub(crate) fn map<'a, T>(&'a self, convert: impl FnOnce(&'a B) -> T) -> Value<T> {
        match *self {
            Value::Inline(ref bytes) => Value::Inline(convert(bytes)),
            Value::Blob { hash, size } => Value::Blob { hash, size },
            Value::Parts { hash, size, list } => Value::Parts { hash, size, list },
        }
    }

    pub fn owned(&self) -> Value {
        self.map(|bytes| bytes.as_ref().to_vec())
    }
}

/// A condition on a key, checked when the entry is applied. If it does not hold, nothing is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    Always,
    Absent,
    /// The key exists with this modify revision.
    Revision(u64),
}

/// Serializes bytes as one slice, where serde would write them one by one. The encoding is the same.
fn as_bytes<S: Serializer>(bytes: &impl AsRef<[u8]>, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes.as_ref())
}

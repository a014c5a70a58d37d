//! What entries changed, for those who watch the keys or keep the locks.
//!
//! Members do not store changes. Each one derives the same changes from the same entries, in the same order.

use bytes::Bytes;
use raft::Index;

use super::{Meta, Record};
use crate::{Value, WallTime};

/// What a run of entries changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// In order. An entry changes each key once at most.
    pub keys: Vec<Change>,
    /// Whether some lock was taken or freed.
    pub locks: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Index of the entry.
    pub revision: Index,
    pub key: Bytes,
    pub kind: ChangeKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    Written {
        meta: Meta,
        /// The value itself, unless it is a blob.
        inline: Option<Bytes>,
        /// The expiry time at which the key is deleted.
        expires: Option<u64>,
        /// When it was written, if that is known.
        at: Option<WallTime>,
    },
    Deleted(DeleteReason),
}

/// Why a key was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteReason {
    /// Somebody deleted it.
    Asked,
    /// Its time to live was over.
    Expired,
    /// The rules of its bucket.
    Rule,
}

impl ChangeKind {
    pub(super) fn written<B: AsRef<[u8]>>(record: &Record<B>, share: impl Fn(&[u8]) -> Bytes) -> ChangeKind {
        let inline =
            if let Value::Inline(bytes) = &record.value { Some(share(bytes.as_ref())) } else { None };
        let at = record.metadata.as_ref().map(|metadata| metadata.written);
        ChangeKind::Written { meta: record.meta(), inline, expires: record.expires, at }
    }
}

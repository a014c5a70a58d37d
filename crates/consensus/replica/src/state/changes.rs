//! The changes that applied entries have made, for the watchers of keys and the keeper of locks.
//!
//! Members do not store changes. Each one derives the same changes from the same entries, in the same order.

use bytes::Bytes;
use raft::Index;

use super::{Meta, Record};
use crate::{Value, WallTime};

/// The changes made by a run of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The changes of keys, in log order. An entry changes each key at most once.
    pub keys: Vec<Change>,
    /// Whether some lock was taken or freed.
    pub locks: bool,
}

/// A write or a deletion of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The index of the entry that made the change.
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
        /// When the value was written; `None` if it has no metadata.
        at: Option<WallTime>,
    },
    Deleted(DeleteReason),
}

/// Why a key was deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeleteReason {
    /// A client deleted it.
    Asked,
    /// Its time to live was over.
    Expired,
    /// The rules of its bucket deleted it.
    Rule,
}

impl ChangeKind {
    /// Describes the write of `record`. `share` turns an inline value into `Bytes`, if possible without a
    /// copy.
    pub(super) fn written<B: AsRef<[u8]>>(record: &Record<B>, share: impl Fn(&[u8]) -> Bytes) -> ChangeKind {
        let inline =
            if let Value::Inline(bytes) = &record.value { Some(share(bytes.as_ref())) } else { None };
        let at = record.metadata.as_ref().map(|metadata| metadata.written);
        ChangeKind::Written { meta: record.meta(), inline, expires: record.expires, at }
    }
}

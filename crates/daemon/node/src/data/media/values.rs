//! Classifies values as pictures or videos: those in commands, and those that are stored already.

use std::cell::OnceCell;

use replica::{
    Key, Metadata, Operation, Value,
    state::{self, Head, HeadValue, Media, PARTS_MAX, TransactionWrite},
};
use rules::media_container::reader;
use storage::{BlobHash, Blobs, StateStore};

use super::decide;

/// Classifies the values that an operation carries, for [`replica::Origin::media`]. The number is the write's
/// position in a transaction, from 1, or 0 outside a transaction.
///
/// It reads no disk, so it returns `None` for other operations, even if they use values that are stored
/// already.
pub fn of_operation(operation: &Operation) -> Option<Vec<(u16, Media)>> {
    let classify_single = |key: &Key, value: &Value, metadata: &Metadata| {
        let bytes = if let Value::Inline(bytes) = value { &bytes[..] } else { &[] };
        Vec::from_iter(decide(key.as_bytes(), metadata, &reader(bytes)).map(|media| (0, media)))
    };

    match operation {
        Operation::Put { key, value, .. } => Some(classify_single(key, value, &Metadata::default())),
        Operation::Store { key, value, metadata, .. }
        | Operation::StoreUntil { key, value, metadata, .. }
        | Operation::Restore { key, value, metadata, .. } => Some(classify_single(key, value, metadata)),
        Operation::Transact(transaction) => {
            let media = (1..).zip(transaction.writes()).filter_map(|(ordinal, (key, write))| {
                let TransactionWrite::Put { value, .. } = write else { return None };
                Some((ordinal, decide(key.as_bytes(), transaction.metadata(), &reader(value))?))
            });
            Some(media.collect())
        }
        _ => None,
    }
}

/// Classifies a stored value, which is loaded only if its name and headers are not enough.
pub fn of_stored(state: &dyn StateStore, blobs: Option<&Blobs>, key: &[u8], head: &Head) -> Option<Media> {
    let value = OnceCell::new();
    let load = || match &head.value {
        HeadValue::Whole(value) => Some(value.clone()),
        HeadValue::Hash(_) => Some(state::get(state, &Key::new(key).ok()?).ok()??.value),
    };
    let read = |at, length| match value.get_or_init(load) {
        Some(value) => StoredValue { state, blobs, value }.read(at, length),
        None => Vec::new(),
    };
    decide(key, head.metadata.as_ref().unwrap_or(&Metadata::default()), &read)
}

/// A reader that returns no bytes, for classifying a value by its name and headers alone.
pub fn unread(_: u64, _: usize) -> Vec<u8> {
    Vec::new()
}

/// Reads ranges of a value on this disk, whether it is inline, a blob, or a list of parts.
pub struct StoredValue<'a> {
    pub state: &'a dyn StateStore,
    pub blobs: Option<&'a Blobs>,
    pub value: &'a Value,
}

impl StoredValue<'_> {
    /// Reads up to `length` bytes at offset `at`. Blocks on the disk. Bytes that this board lacks read as
    /// nothing, so the file is then dated without them.
    pub fn read(&self, at: u64, length: usize) -> Vec<u8> {
        // A damaged file may name any offset.
        if at >= self.value.size() {
            return Vec::new();
        }
        match *self.value {
            Value::Inline(ref bytes) => reader(bytes)(at, length),
            Value::Blob { hash, .. } => self.read_blob(hash, at, length),
            Value::Parts { list, .. } => self.read_parts(list, at, length),
        }
    }

    fn read_parts(&self, list: u64, mut at: u64, length: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        for part in state::parts(self.state, list, 0, PARTS_MAX.into()).unwrap_or_default() {
            if at < part.size {
                let piece = self.read_blob(part.hash, at, length - bytes.len());
                bytes.extend_from_slice(&piece);
                // Either `length` is reached, or the rest of this part cannot be read.
                if at + (piece.len() as u64) < part.size {
                    break;
                }
            }
            at = at.saturating_sub(part.size);
        }
        bytes
    }

    fn read_blob(&self, hash: [u8; 32], at: u64, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        let blob = self.blobs.and_then(|blobs| blobs.open_blob(&BlobHash(hash)).ok().flatten());
        let read = blob.and_then(|blob| blob.read_at(at, &mut bytes).ok());
        bytes.truncate(read.unwrap_or(0));
        bytes
    }
}

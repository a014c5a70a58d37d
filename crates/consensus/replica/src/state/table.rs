//! Typed tables of small records. A record is a format byte and one `postcard` struct, stored under its
//! table's prefix and its id. A table whose records have gained fields (`formats`) is a [`VersionedTable`].

use std::marker::PhantomData;

use serde::{Serialize, de::DeserializeOwned};
use storage::{Scan, StateStore, Write};

use super::formats::{Versioned, decode, encode};
use crate::{Error, Malformed};

/// A table of records of type `V` with ids of type `K`.
///
/// Reads go to the store and miss pending writes, so a command that changes a table must be a batch of its
/// own, or cache its changes.
pub(super) struct Table<K: ?Sized, V, const IS_VERSIONED: bool = false> {
    prefix: &'static [u8],
    /// The name of a record in error messages.
    record_name: &'static str,
    decode: fn(&[u8], &'static str) -> Result<V, Malformed>,
    id: PhantomData<fn(&K)>,
}

/// A table whose records have several formats. A write must name the feature level, which selects the format.
pub(super) type VersionedTable<K, V> = Table<K, V, true>;

/// The part of a key after the prefix. `()` is the id of a table's only record.
pub(super) trait Id {
    fn key(&self, prefix: &[u8]) -> Vec<u8>;
}

impl<K: Id + ?Sized, V: Serialize + DeserializeOwned> Table<K, V> {
    pub const fn new(prefix: &'static [u8], record_name: &'static str) -> Table<K, V> {
        Table { prefix, record_name, decode, id: PhantomData }
    }

    pub fn put(&self, id: &K, record: &V) -> Write {
        Write::Put(id.key(self.prefix), encode(record))
    }
}

impl<K: Id + ?Sized, V: Versioned> VersionedTable<K, V> {
    pub const fn versioned(prefix: &'static [u8], record_name: &'static str) -> VersionedTable<K, V> {
        Table { prefix, record_name, decode: V::decode_any, id: PhantomData }
    }

    pub fn put_at(&self, level: u32, id: &K, record: V) -> Write {
        Write::Put(id.key(self.prefix), record.encode_at(level))
    }
}

impl<K: Id + ?Sized, V, const IS_VERSIONED: bool> Table<K, V, IS_VERSIONED> {
    pub fn get(&self, store: &dyn StateStore, id: &K) -> Result<Option<V>, Error> {
        Ok(store.peek(&id.key(self.prefix), |record| (self.decode)(record, self.record_name))?.transpose()?)
    }

    /// Returns the first `max_items` records, in the order of their ids.
    pub fn list(&self, store: &dyn StateStore, max_items: usize) -> Result<Vec<V>, Error> {
        let start = self.prefix.to_vec();
        let end = end_of_prefix(self.prefix);
        let page = store.scan(&Scan { start, end, max_items, max_bytes: usize::MAX })?;
        page.iter().map(|(_, record)| Ok((self.decode)(record, self.record_name)?)).collect()
    }

    pub fn delete(&self, id: &K) -> Write {
        Write::Delete(id.key(self.prefix))
    }
}

impl Id for () {
    fn key(&self, prefix: &[u8]) -> Vec<u8> {
        prefix.to_vec()
    }
}

impl Id for str {
    fn key(&self, prefix: &[u8]) -> Vec<u8> {
        [prefix, self.as_bytes()].concat()
    }
}

impl Id for u64 {
    fn key(&self, prefix: &[u8]) -> Vec<u8> {
        [prefix, &self.to_be_bytes()].concat()
    }
}

/// Reads a record that is one big-endian `u64`.
pub(super) fn number(store: &dyn StateStore, key: &[u8]) -> Result<Option<u64>, Error> {
    let read = |bytes: &[u8]| bytes.try_into().map(u64::from_be_bytes).map_err(|_| Malformed("number"));
    Ok(store.peek(key, read)?.transpose()?)
}

/// Returns the first key after all that begin with `prefix`. Returns `None` if there is no such key, because
/// the prefix is empty or all `0xff`.
pub(super) fn end_of_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}

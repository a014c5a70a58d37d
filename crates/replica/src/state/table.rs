//! Typed tables of small records. A record is a format byte and one `postcard` struct, under its table's prefix and
//! its id.

use std::marker::PhantomData;

use serde::{Serialize, de::DeserializeOwned};
use storage::{Scan, StateStore, Write};

use crate::{Error, Malformed};

const FORMAT: u8 = 1;

/// Reads go to the store, so a command that changes a table must be a batch of its own.
pub(super) struct Table<K: ?Sized, V> {
    prefix: &'static [u8],
    /// What errors call its records.
    what: &'static str,
    types: PhantomData<fn(&K) -> V>,
}

/// The part of a key after the prefix. `()` is the id of a table's only record.
pub(super) trait Id {
    fn key(&self, prefix: &[u8]) -> Vec<u8>;
}

impl<K: Id + ?Sized, V: Serialize + DeserializeOwned> Table<K, V> {
    pub const fn new(prefix: &'static [u8], what: &'static str) -> Table<K, V> {
        Table { prefix, what, types: PhantomData }
    }

    pub fn get(&self, store: &dyn StateStore, id: &K) -> Result<Option<V>, Error> {
        Ok(store.peek(&id.key(self.prefix), |record| decode(record, self.what))?.transpose()?)
    }

    /// In the order of their ids.
    pub fn list(&self, store: &dyn StateStore, max_items: usize) -> Result<Vec<V>, Error> {
        let (start, end) = (self.prefix.to_vec(), end_of_prefix(self.prefix));
        let found = store.scan(&Scan { start, end, max_items, max_bytes: usize::MAX })?;
        found.iter().map(|(_, record)| Ok(decode(record, self.what)?)).collect()
    }

    pub fn put(&self, id: &K, record: &V) -> Write {
        Write::Put(id.key(self.prefix), encode(record))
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

/// The first key after all that begin with `prefix`.
pub(super) fn end_of_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}

pub(super) fn encode(record: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(record, vec![FORMAT]).expect("plain records always have a form")
}

/// `what`: the kind of record, for the error.
pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8], what: &'static str) -> Result<T, Malformed> {
    match bytes.strip_prefix(&[FORMAT]).map(postcard::take_from_bytes) {
        Some(Ok((record, []))) => Ok(record),
        _ => Err(Malformed(what)),
    }
}

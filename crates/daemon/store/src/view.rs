//! Lookups for one principal, after one read barrier.
//!
//! A view is not a snapshot: a later lookup may see later writes.

use node::data::media::StoredValue;
use raft::Index;
use replica::{
    Key,
    state::{self, Bucket, Head, HeadValue, Record},
};
use storage::{Blobs, StateStore};

use crate::{
    error::{Error, Result},
    keys::bucket_of,
    principal::{Access, Principal},
};

/// Read access to the state. Its public lookups check the principal's permissions, and may block on the disk.
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub(crate) state: &'a dyn StateStore,
    /// This node's blob files; `None` if the view has no access to large values.
    pub(crate) blobs: Option<&'a Blobs>,
    pub(crate) principal: &'a Principal,
}

impl<'a> View<'a> {
    pub fn get(self, key: &Key) -> Result<Record> {
        self.check(Access::Read, key.as_bytes())?;
        state::get(self.state, key)?.ok_or(Error::NotFound)
    }

    pub fn head(self, key: &Key) -> Result<Head> {
        self.check(Access::Read, key.as_bytes())?;
        state::head(self.state, key.as_bytes())?.ok_or(Error::NotFound)
    }

    /// Returns one page of the keys with a prefix, starting at `from`.
    pub fn list(
        self,
        prefix: &[u8],
        from: &[u8],
        max_items: usize,
        max_bytes: usize,
    ) -> Result<Vec<(Vec<u8>, Head)>> {
        Ok(state::heads(self.state, self.readable(prefix)?, from, max_items, max_bytes)?)
    }

    /// Like [`View::list`], but also reads the small values.
    pub fn records(
        self,
        prefix: &[u8],
        from: &[u8],
        max_items: usize,
        max_bytes: usize,
    ) -> Result<Vec<(Vec<u8>, Record)>> {
        Ok(state::records(self.state, self.readable(prefix)?, from, max_items, max_bytes)?)
    }

    /// Returns the first readable key with a prefix.
    pub fn first(self, prefix: &[u8]) -> Result<Option<(Vec<u8>, Head)>> {
        Ok(self.list(prefix, prefix, 1, usize::MAX)?.pop())
    }

    /// Returns the last readable key with a prefix that sorts before `end`.
    pub fn last_before(self, prefix: &[u8], end: &[u8]) -> Result<Option<(Vec<u8>, Head)>> {
        Ok(state::heads_reverse(self.state, self.readable(prefix)?, Some(end), 1, usize::MAX)?.pop())
    }

    /// The last revision that this node has applied.
    pub fn revision(self) -> Result<Index> {
        Ok(self.state.applied().map_err(replica::Error::from)?.index)
    }

    /// The buckets that the principal may know of.
    pub fn buckets(self) -> Result<Vec<Bucket>> {
        let mut buckets = state::buckets(self.state)?;
        buckets.retain(|bucket| self.principal.check_bucket(&bucket.name).is_ok());
        Ok(buckets)
    }

    pub fn bucket(self, name: &str) -> Result<Bucket> {
        self.principal.check_bucket(name)?;
        state::bucket(self.state, name)?.ok_or_else(|| Error::NoBucket(Some(name.to_owned())))
    }

    /// Returns the prefix to scan for a listing of `prefix`, which is narrower if an access key may read only
    /// a part. Fails if the principal may not list it.
    pub fn readable<'p>(self, prefix: &'p [u8]) -> Result<&'p [u8]>
    where
        'a: 'p,
    {
        let readable = self.principal.readable(prefix)?;
        self.check_in_bucket(readable).map(|()| readable)
    }

    /// Checks the principal's permission, and for an access key also that the bucket exists.
    pub(crate) fn check(self, access: Access, key: &[u8]) -> Result<()> {
        self.principal.check(access, key)?;
        self.check_in_bucket(key)
    }

    /// Fails if the principal is an access key and `key` is in no existing bucket.
    pub(crate) fn check_in_bucket(self, key: &[u8]) -> Result<()> {
        if self.principal.is_limited_to_buckets() && !state::has_bucket(self.state, key)? {
            return Err(Error::NoBucket(Some(bucket_of(key))));
        }
        Ok(())
    }

    /// Reads up to `length` bytes from the start of a listed value. Returns `None` if the value is empty or
    /// cannot be read from this disk.
    pub(crate) fn first_bytes(self, key: &[u8], value: &HeadValue, length: usize) -> Option<Vec<u8>> {
        let value = match value {
            HeadValue::Whole(value) => value.clone(),
            HeadValue::Hash(_) => self.get(&Key::new(key).ok()?).ok()?.value,
        };
        let bytes = StoredValue { state: self.state, blobs: self.blobs, value: &value }.read(0, length);
        (!bytes.is_empty()).then_some(bytes)
    }
}

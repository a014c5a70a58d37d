//! Reads of single keys, and the start of a watch.

use std::sync::Arc;

use node::{data::watch::ChangeHistory, engine::requests::member, space::retention::expiry_time};
use replica::{
    Key, Value,
    state::{self, BucketRules, Head, PARTS_MAX, Record},
};

use crate::{
    error::{Error, Result},
    handle::Handle,
    principal::Access,
    upload_outcomes::{StepLocation, UploadAttempt},
};

/// A value that the principal was allowed to look up. The store downloads and copies only these.
#[derive(Debug)]
#[non_exhaustive]
pub struct Object {
    pub key: Key,
    pub record: Record,
    /// The rules of the key's bucket. They are looked up only for access keys, and are the default otherwise.
    pub rules: BucketRules,
}

impl Handle {
    /// Looks up the value that a client asks for, and counts a read.
    pub async fn get(&self, key: &Key) -> Result<Object> {
        self.count_read(self.find(key).await)
    }

    /// Like [`Handle::get`], for a request that reads nothing else. Concurrent calls of gRPC clients are
    /// batched, and share one read barrier.
    pub async fn get_record(&self, key: Key) -> Result<Record> {
        if self.principal().is_limited_to_buckets() {
            return Ok(self.get(&key).await?.record);
        }
        self.principal().check(Access::Read, key.as_bytes())?;
        self.count_read(self.store.lookups.get(self.node(), key).await?.ok_or(Error::NotFound))
    }

    /// Returns the whole seconds until a value expires, or `None` if it never does.
    pub async fn time_to_live_s(&self, record: &Record) -> Option<u64> {
        // The current second has begun, and does not count.
        Some(record.expires?.saturating_sub(expiry_time(self.node()).await.as_secs() + 1))
    }

    /// As [`Handle::get`], without reading the value.
    pub async fn head(&self, key: &Key) -> Result<Head> {
        self.principal().check(Access::Read, key.as_bytes())?;
        let key = key.clone();
        self.count_read(self.view(move |view| view.head(&key)).await)
    }

    /// As [`Handle::get`], for a lookup that is only a step of another request and is not counted.
    pub async fn find(&self, key: &Key) -> Result<Object> {
        self.principal().check(Access::Read, key.as_bytes())?;
        self.object(key).await
    }

    /// Returns the head of the value that a write to `key` would replace, or `None` if the key is free. The
    /// right to add suffices. The lookup counts as a step of an upload (see `upload_outcomes`).
    pub async fn existing(&self, key: &Key) -> Result<Option<Head>> {
        let key = key.clone();
        let lookup = self.view(move |view| {
            view.check(Access::Add, key.as_bytes())?;
            Ok(state::head(view.state, key.as_bytes())?)
        });
        UploadAttempt::default().observe(self.node(), 0, StepLocation::Leader, None, lookup).await
    }

    /// Returns the sizes of the parts of a value from a multipart upload. Any other value is one part.
    pub async fn part_sizes(&self, object: &Object) -> Result<Vec<u64>> {
        let Value::Parts { list, .. } = object.record.value else {
            return Ok(vec![object.record.value.size()]);
        };
        let parts = self.view(move |view| Ok(state::parts(view.state, list, 0, PARTS_MAX.into())?)).await?;
        Ok(parts.into_iter().map(|part| part.size).collect())
    }

    /// Returns the node's recent changes, for a watch of `prefix`. They include every write that was
    /// acknowledged before the request.
    pub async fn changes(&self, prefix: &[u8]) -> Result<&Arc<ChangeHistory>> {
        self.principal().check(Access::Read, prefix)?;
        member(self.node())?;
        self.barrier().await?;
        Ok(self.node().changes())
    }

    /// Looks up a value. The caller must have checked the permissions.
    pub(crate) async fn object(&self, key: &Key) -> Result<Object> {
        let key = key.clone();
        self.view(move |view| {
            view.check_in_bucket(key.as_bytes())?;
            let record = state::get(view.state, &key)?.ok_or(Error::NotFound)?;
            let rules = if view.principal.is_limited_to_buckets() {
                state::rules_of(view.state, key.as_bytes())?
            } else {
                BucketRules::default()
            };
            Ok(Object { key, record, rules })
        })
        .await
    }

    /// Counts a read in the metrics, and passes `result` through. A missing key or bucket counts as a read;
    /// other errors do not.
    pub(crate) fn count_read<T>(&self, result: Result<T>) -> Result<T> {
        if let Ok(_) | Err(Error::NotFound | Error::NoBucket(_)) = result {
            self.node().counts().reads.add(self.started.elapsed());
        }
        result
    }
}

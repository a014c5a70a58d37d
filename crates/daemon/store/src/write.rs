//! Writes to keys: set, put, delete, copy, move and transactions.
//!
//! This node checks the permissions. A write's condition is evaluated later, by *apply*: the step in which
//! every member executes the committed log entry on its state.

use std::{collections::BTreeMap, time::Duration};

use node::{
    Node,
    clock::now,
    data::{media, objects},
    error::rejected,
    space::retention::Admission,
};
use proto::v1::Reason;
use raft::Index;
use replica::{
    Condition, Key, Metadata, Operation, Value,
    state::{self, Check, InvalidTransaction, Meta, Outcome, Transaction, TransactionWrite, Transfer},
};

use crate::{
    error::{Error, Result, stored_meta, write_result},
    handle::Handle,
    media_probe::{CONTENT_HEADERS, ExifTimes, with_mtime},
    principal::Access,
    read::Object,
    truncation,
    upload::UploadedValue,
};

impl Handle {
    /// Stores a value that is small enough for the log.
    pub async fn set(&self, key: Key, value: Vec<u8>, condition: Condition) -> Result<Meta> {
        self.set_file(key, value, condition, None).await
    }

    /// As [`Handle::set`], with the modification time of a file in nanoseconds since 1970.
    pub async fn set_file(
        &self,
        key: Key,
        value: Vec<u8>,
        condition: Condition,
        mtime_ns: Option<i64>,
    ) -> Result<Meta> {
        self.check_put(&key, condition)?;

        let metadata =
            ExifTimes::of(&value).mark(self.node(), &key, with_mtime(Metadata::written(now()), mtime_ns));
        let metadata = truncation::mark(metadata, rules::jpeg::lacks_end(&value));

        let size = value.len() as u64;
        let operation = self.put_operation(key.clone(), Value::Inline(value), condition, metadata, None);
        let outcome = self.commit(operation, None).await?;
        self.stored_or_too_large(outcome, &key, size).await
    }

    /// Stores an uploaded value, and adds the ETag and the headers derived from its bytes to `metadata`. If
    /// the condition is false, the same upload can be put again.
    pub async fn put(
        &self,
        key: Key,
        uploaded: &mut UploadedValue,
        condition: Condition,
        metadata: Metadata,
    ) -> Result<Meta> {
        self.check_put(&key, condition)?;

        let received = &uploaded.received;
        let metadata =
            truncation::mark(Metadata { etag: received.etag(), ..metadata }, uploaded.lacks_jpeg_end);
        let metadata = uploaded.probed.mark(self.node(), &key, metadata);

        let operation = self.put_operation(key.clone(), received.value.clone(), condition, metadata, None);
        let outcome = self.commit_upload(operation, uploaded).await?;
        let size = uploaded.received.value.size();
        self.stored_or_too_large(outcome, &key, size).await
    }

    /// Like [`Handle::put`], for a value that is deleted after `ttl`. It needs the right to change the key,
    /// because the expiry is a deletion.
    ///
    /// Pictures and videos are refused: they would vanish from their albums without a trash entry, and a camera
    /// may send a `ttl` that means something else.
    pub async fn put_expiring(
        &self,
        key: Key,
        uploaded: &UploadedValue,
        condition: Condition,
        metadata: Metadata,
        ttl: Duration,
    ) -> Result<()> {
        // A transaction does not check for the bucket.
        let checked_key = key.clone();
        self.view(move |view| view.check(Access::Change, checked_key.as_bytes())).await?;

        let Value::Inline(value) = &uploaded.received.value else { return Err(Error::CannotExpire) };
        if media::decide(key.as_bytes(), &metadata, &media::reader(value)).is_some() {
            return Err(Error::CannotExpire);
        }

        let check = match condition {
            Condition::Always => None,
            Condition::Absent => Some(Check::Absent),
            Condition::Revision(revision) => Some(Check::Revision(revision)),
        };
        let conditions = Vec::from_iter(check.map(|check| (key.clone(), check)));
        let ttl_s = ttl.as_millis().div_ceil(1_000) as u64;
        let writes = vec![(key, TransactionWrite::Put { value: value.clone(), expires: Some(ttl_s) })];
        let outcome = self.transact_with(conditions, writes, metadata).await?;
        outcome.map(drop).map_err(|_| Error::ConditionFalse(None))
    }

    /// Converts the outcome of storing `size` bytes, and tells a value that can never fit from a full bucket.
    async fn stored_or_too_large(&self, outcome: Outcome, key: &Key, size: u64) -> Result<Meta> {
        match stored_meta(outcome) {
            Err(Error::BucketFull) => Err(why_not_fitting(self.node(), key.as_bytes(), size).await),
            result => result,
        }
    }

    /// Deletes a key. Returns its new state, which is `None`.
    pub async fn delete(&self, key: Key, condition: Condition) -> Result<Option<Meta>> {
        self.delete_moved(key, condition, None).await
    }

    /// Like [`Handle::delete`]. If the delete completes a move, `moved_to` is the key to which the value was
    /// copied, and the trash notes it.
    pub async fn delete_moved(
        &self,
        key: Key,
        condition: Condition,
        moved_to: Option<Key>,
    ) -> Result<Option<Meta>> {
        self.check_change(&key, condition)?;
        if self.principal().is_limited_to_buckets() {
            let key = key.clone();
            self.view(move |view| view.check_in_bucket(key.as_bytes())).await?;
        }
        write_result(self.commit(delete_operation(key, condition, moved_to), None).await?)
    }

    /// Completes a move like [`Handle::delete_moved`], but fails with `SourceChanged` unless the source and its
    /// copy at `target` are both unchanged. Otherwise two opposite moves of equal files could delete both.
    pub(crate) async fn delete_while_copied(&self, source: &Object, target: Key, copy: Meta) -> Result<()> {
        let key = source.key.clone();
        self.principal().check(Access::Change, key.as_bytes())?;
        self.principal().check(Access::Read, target.as_bytes())?;

        let condition = Condition::Revision(source.record.modified);
        let target_condition = Condition::Revision(copy.modified);
        let delete = Operation::DeleteMoved { key, condition, target, target_condition };
        match write_result(self.commit(delete, None).await?) {
            Err(Error::ConditionFalse(_)) => Err(Error::SourceChanged),
            result => result.map(drop),
        }
    }

    /// Looks up the source of a copy to `to`. The principal must be allowed to add `to`, and must either be
    /// allowed to read `from` or own its current revision (see `Handle::owning`).
    pub async fn copy_source(&self, from: &Key, to: &Key) -> Result<Object> {
        let read_permission = self.principal().check(Access::Read, from.as_bytes());
        let owned_revision =
            self.owned_key.as_ref().filter(|(owned_key, _)| owned_key == from).map(|(_, revision)| *revision);
        if owned_revision.is_none() {
            self.principal().check(Access::Read, from.as_bytes())?;
        }
        self.principal().check(Access::Add, to.as_bytes())?;
        self.check_leader()?;

        let source = self.object(from).await?;
        if owned_revision == Some(source.record.modified) {
            Ok(source)
        } else {
            read_permission.map(|()| source)
        }
    }

    /// Copies a value to the key `to`, with its remaining time to live. The bytes of a large value are not
    /// copied.
    ///
    /// In a bucket, the log entry names the source, and has no effect if the source has changed by the time
    /// it is applied. Elsewhere the entry names the value, and a quorum first confirms that it still holds
    /// the blob. Either way, the blob cannot be collected in between.
    pub async fn copy(
        &self,
        source: &Object,
        to: Key,
        condition: Condition,
        metadata: Metadata,
    ) -> Result<Meta> {
        self.check_put(&to, condition)?;

        // The headers that derive from the bytes come from the source, whatever the client has sent.
        let Object { key: from, record, .. } = source;
        let source_metadata = record.metadata.clone().unwrap_or_default();
        let mut metadata = truncation::mark(metadata, truncation::is_marked(Some(&source_metadata)));
        for name in CONTENT_HEADERS {
            metadata.set_header(name, source_metadata.header(name).map(Into::into));
        }
        let (metadata, media) = self
            .classify_media(Some((from.clone(), source_metadata)), &to, metadata, record.value.clone())
            .await?;

        Admission::check_copy(self.node(), to.as_bytes(), record.value.size()).await?;
        let key = to.clone();
        let is_in_bucket = self.principal().is_limited_to_buckets()
            || self.view(move |view| Ok(state::has_bucket(view.state, key.as_bytes())?)).await?;
        if is_in_bucket {
            let key = from.clone();
            let copied_bytes = self
                .view(move |view| Ok(state::second_copy_bytes(view.state, Transfer::Copy(key.as_bytes()))?));
            let is_shared = copied_bytes.await? == 0;
            Admission::charge_copy(
                self.node(),
                from.as_bytes(),
                to.as_bytes(),
                record.value.size(),
                is_shared,
            )?;

            let copy = Operation::Copy {
                from: from.clone(),
                revision: record.modified,
                key: to,
                condition,
                metadata,
            };
            return stored_meta(self.commit_with_media(copy, media, None).await?);
        }

        // Outside a bucket, the copy is an ordinary write of the same value.
        if let Value::Parts { .. } = record.value {
            return Err(Error::NeedsBucket);
        }
        let mut blob = objects::ConfirmedBlob::of_value(self.node(), &record.value);
        let operation = self.put_operation(to, record.value.clone(), condition, metadata, record.expires);
        stored_meta(self.commit_with_media(operation, media, blob.as_mut()).await?)
    }

    /// Fails if this move would store the value a second time, and pictures would be evicted to make space. A
    /// camera's rename over FTP skips this check.
    pub async fn check_space_to_move(&self, from: &Key, to: &Key) -> Result<()> {
        // The move itself reports a missing permission.
        if !self.principal().may(Access::Change, from.as_bytes()) {
            return Ok(());
        }
        self.check_leader()?;

        let from = from.clone();
        let to = to.clone();
        let bytes = self.view(move |view| {
            Ok(state::second_copy_bytes(
                view.state,
                Transfer::Move { from: from.as_bytes(), to: to.as_bytes() },
            )?)
        });
        Ok(Admission::check_second_copy(self.node(), bytes.await?)?)
    }

    /// Moves the value that `from` has at `revision` to another key of its bucket, in one write. The value
    /// keeps its headers, its age and its order of arrival. Returns `None`, without writing, unless the keys
    /// differ and are in one bucket.
    ///
    /// The entry is proposed even if the source is gone, so that a retry gets the outcome of the first
    /// attempt.
    pub async fn move_in_bucket(
        &self,
        from: &Key,
        revision: u64,
        to: &Key,
        condition: Condition,
    ) -> Result<Option<Meta>> {
        if from == to || !state::is_same_bucket(from.as_bytes(), to.as_bytes()) {
            return Ok(None);
        }

        self.check_change(from, Condition::Revision(revision))?;
        self.check_put(to, condition)?;
        self.check_leader()?;

        let source_key = from.clone();
        let key = to.clone();
        let lookup = self.view(move |view| {
            let may_move = state::has_bucket(view.state, key.as_bytes())?;
            // Read the value now, to fail if it is damaged. Apply needs it, so an entry for a value that no
            // board has intact would block all boards.
            Ok(may_move.then(|| state::get(view.state, &source_key)).transpose()?)
        });
        let Some(source) = lookup.await? else { return Ok(None) };

        let (metadata, value) =
            source.map_or((None, Value::Inline(Vec::new())), |record| (record.metadata, record.value));
        let metadata = metadata.unwrap_or_default();
        let (metadata, media) =
            self.classify_media(Some((from.clone(), metadata.clone())), to, metadata, value).await?;

        let operation =
            Operation::Move { from: from.clone(), revision, key: to.clone(), condition, metadata };
        stored_meta(self.commit_with_media(operation, media, None).await?).map(Some)
    }

    /// Moves a value in one write if possible, and otherwise falls back to [`Handle::copy`]. In another
    /// bucket, the value counts as written now.
    ///
    /// The `bool` is true if the value was moved. If it is false, the caller must delete the source.
    pub async fn copy_to_move(
        &self,
        source: &Object,
        to: Key,
        condition: Condition,
        mut metadata: Metadata,
    ) -> Result<(Meta, bool)> {
        if let Some(meta) = self.move_in_bucket(&source.key, source.record.modified, &to, condition).await? {
            return Ok((meta, true));
        }

        if !state::is_same_bucket(source.key.as_bytes(), to.as_bytes()) {
            metadata.written = now();
        }
        Ok((self.copy(source, to, condition, metadata).await?, false))
    }

    /// Applies all writes atomically if all conditions hold. The inner result is the new revision, or else
    /// the position of a condition that is false.
    ///
    /// `expires` of each write is its time to live in seconds. The leader turns it into an expiry time, so
    /// that all members delete the value at the same entry.
    pub async fn transact(
        &self,
        conditions: Vec<(Key, Check)>,
        writes: Vec<(Key, TransactionWrite)>,
    ) -> Result<Result<Index, u32>> {
        self.transact_with(conditions, writes, Metadata::written(now())).await
    }

    /// Like [`Handle::transact`], with the metadata that each written value gets.
    async fn transact_with(
        &self,
        conditions: Vec<(Key, Check)>,
        writes: Vec<(Key, TransactionWrite)>,
        metadata: Metadata,
    ) -> Result<Result<Index, u32>> {
        self.principal().check_any(Access::Change)?;
        writes.iter().try_for_each(|(key, _)| self.principal().check(Access::Change, key.as_bytes()))?;
        conditions.iter().try_for_each(|(key, _)| self.principal().check(Access::Read, key.as_bytes()))?;
        self.check_leader()?;

        let sizes = bytes_by_bucket(&writes);
        let transaction = Transaction::new(conditions, writes, metadata).map_err(invalid_transaction)?;
        let outcome = self.commit(Operation::Transact(transaction), None).await?;

        match outcome {
            Outcome::Committed { revision } => Ok(Ok(revision)),
            Outcome::ConditionFailed { condition } => Ok(Err(condition.into())),
            Outcome::Object(state::ObjectOutcome::BucketFull) => {
                for (folder, size) in sizes {
                    if let error @ Error::TooLarge(_) = why_not_fitting(self.node(), &folder, size).await {
                        return Err(error);
                    }
                }
                Err(Error::BucketFull)
            }
            other => Err(other.into()),
        }
    }

    /// Builds the operation that stores a value. With an access key, it fails unless the key's bucket exists.
    fn put_operation(
        &self,
        key: Key,
        value: Value,
        condition: Condition,
        metadata: Metadata,
        expires: Option<u64>,
    ) -> Operation {
        let in_bucket = self.principal().is_limited_to_buckets();
        match expires {
            Some(expires) => Operation::StoreUntil { key, value, condition, metadata, expires },
            None => Operation::Store { key, value, condition, metadata, in_bucket },
        }
    }
}

/// Builds the operation that deletes a key, and notes `moved_to` in its trash entry.
pub(crate) fn delete_operation(key: Key, condition: Condition, moved_to: Option<Key>) -> Operation {
    match moved_to {
        Some(target) => {
            Operation::DeleteMoved { key, condition, target, target_condition: Condition::Always }
        }
        None => Operation::Delete { key, condition },
    }
}

/// Returns the error for a write that apply has refused as `BucketFull`: `TooLarge` if the value can never
/// fit. Apply does not distinguish the two cases, but clients would retry after `BucketFull`.
pub async fn why_not_fitting(node: &Node, key: &[u8], size: u64) -> Error {
    match Admission::check_copy(node, key, size).await {
        Err(error) if error.reason() == Reason::ValueSize => Error::TooLarge(error),
        _ => Error::BucketFull,
    }
}

/// Sums the bytes that a transaction writes into each bucket. The map's keys have the form `BUCKET/`.
fn bytes_by_bucket(writes: &[(Key, TransactionWrite)]) -> BTreeMap<Vec<u8>, u64> {
    let mut sizes = BTreeMap::new();
    for (key, write) in writes {
        if let (Some(bucket), TransactionWrite::Put { value, .. }) = (state::bucket_of(key.as_bytes()), write)
        {
            *sizes.entry([bucket, b"/"].concat()).or_default() += value.len() as u64;
        }
    }
    sizes
}

fn invalid_transaction(invalid: InvalidTransaction) -> Error {
    let reason = match invalid {
        InvalidTransaction::TooLarge | InvalidTransaction::ValueTooLarge => Reason::ValueSize,
        InvalidTransaction::Empty | InvalidTransaction::TooMany | InvalidTransaction::KeyTwice => {
            Reason::Malformed
        }
    };
    rejected(reason, invalid.to_string()).into()
}

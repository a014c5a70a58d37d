//! A write takes effect once, however often it was sent. The expected effect of commands is computed with a
//! plain map and a table of sessions, implemented independently of the state machine.
//!
//! A value's *arrival* is the revision of its first write, with its ordinal in that transaction. The bucket's
//! rules measure age by arrival. A moved value keeps its arrival, and one that is restored from the trash
//! may.

use std::collections::{BTreeMap, BTreeSet};

use raft::LogId;

use super::{
    Hash, Locks, Property, Retention, Tokens, Trash, Uploads, Verdict, reference::Reference,
    retention::is_in_bucket, trash::TrashedValue,
};
use replica::{
    Command, Condition, Key, Metadata, Operation, Origin, Value,
    state::{
        BucketChange, Change, ChangeKind, Check, DeleteReason, MOVED_ORDINAL, Meta, ObjectOutcome, Outcome,
        Record, Transaction, TransactionWrite, UploadChange,
    },
};

/// The only bucket that has keys.
pub const BUCKET: &str = "a";

/// The model of the state machine. It executes the committed log, and remembers the keys at every index.
#[derive(Debug, Default)]
pub struct ExactlyOnce {
    /// The current record of each key.
    records: BTreeMap<Vec<u8>, Record>,
    /// For each key: the index of every change, in ascending order, and the record from then on.
    history: BTreeMap<Vec<u8>, Vec<(u64, Option<Record>)>>,
    /// The reason for each entry that deleted keys by expiry, by a rule, or as the source of a move.
    delete_reasons: BTreeMap<u64, DeleteReason>,
    /// For each entry that moved or restored a value: the arrival that the value kept, if any.
    arrivals: BTreeMap<u64, (u64, u16)>,
    /// For each entry that restored a value from the trash: the time in its origin.
    restores: BTreeMap<u64, u64>,
    /// The origin of the command that is being executed.
    origin: Origin,
    pub trash: Trash,
    pub tokens: Tokens,
    pub locks: Locks,
    pub uploads: Uploads,
    /// The active feature level.
    pub level: u32,
    /// Whether [`BUCKET`] has been created.
    pub has_bucket: bool,
    /// The bucket's rules; `None` until it gets its first ones.
    pub retention: Option<Retention>,
    /// The time on the expiry clock. A key lives until this reaches its `expires`.
    pub expiry_time: u64,
    sessions: BTreeMap<u64, Session>,
    sessions_max: usize,
    reference: Reference,
    /// Sessions that were opened before this index may have been forgotten.
    floor: u64,
}

/// A session's last write, by which a retry is recognized and answered.
#[derive(Clone, Copy, Debug)]
struct Session {
    opened: u64,
    serial: u64,
    /// The log index of its last write.
    last: u64,
    outcome: Outcome,
}

impl ExactlyOnce {
    /// Creates an empty model. `sessions_max` must be the same limit as on the members.
    pub fn new(sessions_max: usize) -> ExactlyOnce {
        ExactlyOnce { sessions_max, ..ExactlyOnce::default() }
    }

    /// Executes a committed command, and returns the outcome that every member must get. A retry of a
    /// session's last write returns the first outcome, and has no effect.
    pub fn execute(&mut self, at: LogId, command: &Command) -> Outcome {
        let index = at.index;
        self.origin = command.origin.clone().unwrap_or_default();
        let Some(stamp) = command.session else { return self.apply_operation(at, &command.operation) };

        match self.sessions.get(&stamp.session) {
            Some(known) if known.opened != stamp.opened => return Outcome::Expired { index },
            Some(known) if known.serial == stamp.serial => return known.outcome,
            Some(known) if known.serial > stamp.serial => return Outcome::Superseded,
            Some(_) => {}
            None if stamp.opened < self.floor || stamp.opened >= index => return Outcome::Expired { index },
            None => self.evict_sessions(),
        }

        let outcome = self.apply_operation(at, &command.operation);
        self.sessions.insert(
            stamp.session,
            Session { opened: stamp.opened, serial: stamp.serial, last: index, outcome },
        );
        outcome
    }

    /// The outcome of a session's write, if it is still remembered.
    pub fn outcome_of(&self, session: u64, serial: u64) -> Option<Outcome> {
        self.sessions.get(&session).filter(|known| known.serial == serial).map(|known| known.outcome)
    }

    /// The entry that executed a session's write, if that is still remembered.
    pub fn executed_at(&self, session: u64, serial: u64) -> Option<u64> {
        self.sessions.get(&session).filter(|known| known.serial == serial).map(|known| known.last)
    }

    /// Checks the outcome that a client received. If the session has been forgotten since, there is nothing
    /// to compare.
    pub fn check_reply(&self, session: u64, serial: u64, outcome: Outcome) -> Verdict {
        let known = self.outcome_of(session, serial);
        Property::ExactlyOnce.holds(known.is_none_or(|known| known == outcome), || {
            format!(
                "write {serial} of session {session:x} was answered with {outcome:?}, but led to {known:?}"
            )
        })
    }

    /// Compares a member's outcome with the expected one.
    pub fn agrees(index: u64, expected: Option<Outcome>, actual: Option<Outcome>) -> Verdict {
        Property::ExactlyOnce
            .holds(expected == actual, || format!("entry {index} led to {actual:?} instead of {expected:?}"))
    }

    /// Compares all keys that a member lists with the expected ones. `index` was the last applied index at
    /// that time.
    pub fn lists(&self, index: u64, listed: &[(Vec<u8>, Meta)]) -> Verdict {
        let same = listed.iter().map(|(key, meta)| (key, *meta)).eq(self.keys_at(index));
        Property::ExactlyOnce.holds(same, || format!("the state at {index} is {listed:?}"))
    }

    /// If the table is full, forgets the least recently used tenth of the sessions, and at least one.
    fn evict_sessions(&mut self) {
        if self.sessions.len() < self.sessions_max {
            return;
        }

        let mut by_age: Vec<(u64, u64)> =
            self.sessions.iter().map(|(id, session)| (session.last, *id)).collect();
        by_age.sort_unstable();
        for (last, id) in by_age.into_iter().take((self.sessions_max / 10).max(1)) {
            self.floor = self.floor.max(last);
            self.sessions.remove(&id);
        }
    }

    /// The record of a key when `index` was the last applied index.
    pub fn at(&self, key: &[u8], index: u64) -> Option<&Record> {
        let changes = self.history.get(key)?;
        let before = changes.partition_point(|(at, _)| *at <= index);
        changes[..before].last().and_then(|(_, record)| record.as_ref())
    }

    /// All keys when `index` was the last applied index, in byte order.
    pub fn keys_at(&self, index: u64) -> impl Iterator<Item = (&Vec<u8>, Meta)> {
        self.history.keys().filter_map(move |key| self.at(key, index).map(|record| (key, meta(record))))
    }

    /// The changes that the entry at `index` made, in the byte order of their keys.
    pub fn changes_at(&self, index: u64) -> impl Iterator<Item = Change> {
        self.history.iter().filter_map(move |(key, changes)| {
            let at = changes.binary_search_by_key(&index, |(at, _)| *at).ok()?;
            let kind = match &changes[at].1 {
                Some(record) => ChangeKind::Written {
                    meta: meta(record),
                    inline: if let Value::Inline(value) = &record.value {
                        Some(value.clone().into())
                    } else {
                        None
                    },
                    expires: record.expires,
                    at: record.metadata.as_ref().map(|metadata| metadata.written),
                },
                None => ChangeKind::Deleted(
                    self.delete_reasons.get(&index).copied().unwrap_or(DeleteReason::Asked),
                ),
            };
            Some(Change { revision: index, key: key.clone().into(), kind })
        })
    }

    /// The deletions that the entry at `index` made by a rule, by expiry, or by moving a value.
    pub fn ended_at(&self, index: u64) -> impl Iterator<Item = Change> {
        let has_reason = self.delete_reasons.contains_key(&index);
        has_reason
            .then(|| self.changes_at(index))
            .into_iter()
            .flatten()
            .filter(|change| matches!(change.kind, ChangeKind::Deleted(_)))
    }

    /// The revision at which the value with this `revision` arrived. They differ only after a move or
    /// restore.
    pub fn arrival(&self, revision: u64) -> u64 {
        self.arrivals.get(&revision).map_or(revision, |(first, _)| *first)
    }

    /// The record's arrival, including its ordinal among the values of a transaction.
    fn exact_arrival(&self, record: &Record) -> (u64, u16) {
        self.arrivals.get(&record.modified).copied().unwrap_or((record.modified, record.ordinal))
    }

    /// When the value with this revision was restored from the trash, if it was.
    pub fn restored_ms(&self, revision: u64) -> Option<u64> {
        self.restores.get(&revision).copied()
    }

    /// The record that the entry at `index` has written, if it is the newest of its key.
    pub fn written_at(&self, index: u64) -> Option<&Record> {
        let newest = self.history.values().filter_map(|changes| changes.last());
        newest.filter(|(at, _)| *at == index).find_map(|(_, record)| record.as_ref())
    }

    /// The blobs that keys, uploads and the trash refer to when `index` is the last applied index.
    pub fn blobs_at(&self, index: u64) -> BTreeSet<Hash> {
        let records = self.history.keys().filter_map(|key| self.at(key, index));
        let records = records.chain(self.trash.at(index).map(|(_, entry)| &entry.record));
        let mut blobs = self.uploads.blobs_at(index);
        blobs.extend(records.filter_map(|record| match record.value {
            Value::Blob { hash, .. } => Some(hash),
            _ => None,
        }));
        blobs
    }

    /// Applies an operation to the model, regardless of sessions.
    fn apply_operation(&mut self, at: LogId, operation: &Operation) -> Outcome {
        let index = at.index;

        // Only writes and deletes of a single key get past this match.
        let (key, condition) = match operation {
            Operation::Undelete { id, .. } if self.trash.get(*id).is_none() => {
                return Outcome::Object(ObjectOutcome::SourceChanged);
            }
            Operation::Undelete { key, condition, .. }
            | Operation::Put { key, condition, .. }
            | Operation::Store { key, condition, .. }
            | Operation::StoreUntil { key, condition, .. }
            | Operation::Restore { key, condition, .. }
            | Operation::Copy { key, condition, .. }
            | Operation::Move { key, condition, .. }
            | Operation::DeleteMoved { key, condition, .. }
            | Operation::Delete { key, condition } => (key.as_bytes().to_vec(), *condition),
            Operation::Upload(UploadChange::Complete { upload, changed, condition, .. }) => {
                match self.uploads.get(*upload) {
                    None => return Outcome::Object(ObjectOutcome::NoUpload),
                    Some(open) if open.changed != *changed => {
                        return Outcome::Object(ObjectOutcome::SourceChanged);
                    }
                    Some(open) => (open.key.as_bytes().to_vec(), *condition),
                }
            }
            Operation::Upload(change) => return Outcome::Object(self.uploads.change(index, change)),
            Operation::Collect | Operation::IndexPictures { .. } | Operation::IndexAlbums(_) => {
                return Outcome::Housekeeping;
            }
            Operation::Trust(change) => {
                let Outcome::Trust(reference) = self.reference.apply(operation) else {
                    unreachable!("{change:?}")
                };
                return Outcome::Trust(self.tokens.change(change, reference));
            }
            Operation::Level(level) => {
                self.level = self.level.max(*level);
                return self.reference.apply(operation);
            }
            Operation::Bucket(
                BucketChange::Make { name, .. }
                | BucketChange::Remove { name }
                | BucketChange::SetRules { name, .. }
                | BucketChange::SetCors { name, .. },
            ) if name != BUCKET => return self.reference.apply(operation),
            Operation::Bucket(BucketChange::Make { .. }) => {
                let existed = std::mem::replace(&mut self.has_bucket, true);
                return Outcome::Object(if existed {
                    ObjectOutcome::Unchanged
                } else {
                    ObjectOutcome::Changed
                });
            }
            Operation::Bucket(BucketChange::Retire { revisions, .. }) => {
                return Outcome::Object(self.retire(index, revisions));
            }
            Operation::Bucket(BucketChange::SetTrash { keep_s, may_shorten, .. }) => {
                return Outcome::Object(self.trash.set(*keep_s, *may_shorten));
            }
            Operation::Bucket(BucketChange::Purge { ids, cause, .. }) => {
                let purged_records = self.trash.purge(index, ids, *cause);
                purged_records.iter().for_each(|record| self.free(index, record));
                return Outcome::Object(if purged_records.is_empty() {
                    ObjectOutcome::Unchanged
                } else {
                    ObjectOutcome::Changed
                });
            }
            Operation::Bucket(change) => {
                if let BucketChange::SetRules { rules, .. } = change {
                    self.trash.record_rules(index, *rules, self.origin.is_admin);
                }
                let outcome = Retention::change(&mut self.retention, index, change, &self.records);
                return Outcome::Object(outcome);
            }
            Operation::Clock { at } => {
                self.expiry_time = self.expiry_time.max(*at);
                self.trash.record_time(index, self.expiry_time);
                let is_expired = |record: &Record| record.expires.is_some_and(|end| end <= self.expiry_time);
                let expired_keys = self.records.iter().filter(|(_, record)| is_expired(record));
                let expired_keys = expired_keys.map(|(key, _)| key.clone()).collect();
                self.delete_keys(index, expired_keys, DeleteReason::Expired);
                return Outcome::Housekeeping;
            }
            Operation::Transact(transaction) => return self.transact(index, transaction),
            Operation::Lock(change) => return Outcome::Lock(self.locks.change(at, change)),
            Operation::Access(_)
            | Operation::Backup(_)
            | Operation::ProtectedBackups(_)
            | Operation::BackupFindings(_)
            | Operation::Camera(_)
            | Operation::Incident(_)
            | Operation::Notify(_)
            | Operation::Login(_)
            | Operation::Mirror(_)
            | Operation::Settings(_)
            | Operation::Used { .. } => return self.reference.apply(operation),
        };

        if let Operation::Copy { from, revision, .. } | Operation::Move { from, revision, .. } = operation
            && self.records.get(from.as_bytes()).is_none_or(|source| source.modified != *revision)
        {
            return Outcome::Object(ObjectOutcome::SourceChanged);
        }

        let old = self.records.get(&key).cloned();
        let refused = match condition {
            Condition::Always => false,
            Condition::Absent => old.is_some(),
            Condition::Revision(wanted) => old.as_ref().map(|record| record.modified) != Some(wanted),
        };
        if refused {
            return Outcome::ConditionFalse(old.as_ref().map(meta));
        }

        let size = self.new_size(operation);
        let is_undelete = matches!(operation, Operation::Undelete { .. });
        if let Some(size) = size
            && let Some(rules) = &self.retention
            && (rules.refuses(&self.records, &key, size, is_undelete)
                || is_in_bucket(&key) && rules.never_fits(self.level, size))
        {
            return Outcome::Object(ObjectOutcome::BucketFull);
        }

        // `new_value` must read the source of a move before `inherit_arrival` deletes it.
        let created = old.as_ref().map_or(index, |record| record.created);
        let new = self.new_value(index, operation);
        let ordinal = self.inherit_arrival(index, operation);
        let new = new.map(|(value, expires, metadata)| Record {
            created,
            modified: index,
            expires,
            value,
            metadata,
            ordinal,
        });
        if new.is_none() && old.is_none() {
            return Outcome::Absent;
        }

        let outcome = Outcome::Done(new.as_ref().map(meta));
        self.put(index, key, new);
        outcome
    }

    /// Passes the source's arrival on to a moved or restored value, and deletes the source of a move. Returns
    /// the new value's ordinal: `MOVED_ORDINAL` if it inherits an arrival, and otherwise 0.
    fn inherit_arrival(&mut self, index: u64, operation: &Operation) -> u16 {
        let arrival = match operation {
            Operation::Move { from, .. } => {
                let arrival = self.exact_arrival(&self.records[from.as_bytes()]);
                self.delete_keys(index, vec![from.as_bytes().to_vec()], DeleteReason::Asked);
                self.trash.record_move(index);
                Some(arrival)
            }
            Operation::Undelete { id, .. } => {
                self.restores.insert(index, self.origin.at.ms);
                self.trash.restore(*id)
            }
            _ => None,
        };

        self.arrivals.extend(arrival.map(|arrival| (index, arrival)));
        if arrival.is_some() { MOVED_ORDINAL } else { 0 }
    }

    /// Applies all writes of a transaction, or none if a condition fails or the bucket refuses them.
    fn transact(&mut self, index: u64, transaction: &Transaction) -> Outcome {
        let fails = |(key, check): &(Key, Check)| {
            let record = self.records.get(key.as_bytes());
            !match check {
                Check::Absent => record.is_none(),
                Check::Present => record.is_some(),
                Check::Revision(revision) => record.is_some_and(|record| record.modified == *revision),
                Check::Value(value) => {
                    record.is_some_and(|record| record.value == Value::Inline(value.clone()))
                }
            }
        };
        if let Some(condition) = transaction.conditions().iter().position(fails) {
            return Outcome::ConditionFailed { condition: condition as u16 };
        }

        // Write to a copy first, because the bucket's rules judge the result as a whole.
        let mut records_after = self.records.clone();
        for ((key, write), ordinal) in transaction.writes().iter().zip(1..) {
            let created = records_after.remove(key.as_bytes()).map_or(index, |old| old.created);
            if let TransactionWrite::Put { value, expires } = write {
                let value = Value::Inline(value.clone());
                let metadata = Some(transaction.metadata().clone());
                let record = Record { created, modified: index, expires: *expires, value, metadata, ordinal };
                records_after.insert(key.as_bytes().to_vec(), record);
            }
        }

        let written =
            records_after.iter().filter(|(key, record)| is_in_bucket(key) && record.modified == index);
        let bytes = written.map(|(_, record)| record.value.size()).sum();
        let refuses = |rules: &Retention| {
            rules.refuses_change(&self.records, &records_after) || rules.never_fits(self.level, bytes)
        };
        if self.retention.as_ref().is_some_and(refuses) {
            return Outcome::Object(ObjectOutcome::BucketFull);
        }

        for (key, _) in transaction.writes() {
            let new = records_after.remove(key.as_bytes());
            if new.is_some() || self.records.contains_key(key.as_bytes()) {
                self.put(index, key.as_bytes().to_vec(), new);
            }
        }
        Outcome::Committed { revision: index }
    }

    /// Deletes keys, and remembers why.
    fn delete_keys(&mut self, index: u64, keys: Vec<Vec<u8>>, why: DeleteReason) {
        if !keys.is_empty() {
            self.delete_reasons.insert(index, why);
        }
        keys.into_iter().for_each(|key| self.put(index, key, None));
    }

    /// Gives a key its new record, or deletes it if `new` is `None`. The old value is trashed or freed.
    fn put(&mut self, index: u64, key: Vec<u8>, new: Option<Record>) {
        let old = match &new {
            Some(record) => self.records.insert(key.clone(), record.clone()),
            None => self.records.remove(&key),
        };

        if let Some(old) = old {
            let why = self.delete_reasons.get(&index).copied().unwrap_or(DeleteReason::Asked);
            let origin = self.origin.clone();
            let arrival = self.exact_arrival(&old);
            let entry = TrashedValue {
                key: key.clone(),
                record: old.clone(),
                origin,
                arrival,
                has_successor: false,
                purged: None,
            };
            if !(is_in_bucket(&key) && self.trash.offer(index, entry, why)) {
                self.free(index, &old);
            }
        }

        self.history.entry(key).or_default().push((index, new));
    }

    /// Releases the parts, if any, of a value that is gone for good.
    fn free(&mut self, index: u64, record: &Record) {
        if let Value::Parts { list, .. } = record.value {
            self.uploads.forget(list, index);
        }
    }

    /// Deletes the values that arrived at these revisions, oldest first, if the bucket's rules cover them.
    fn retire(&mut self, index: u64, revisions: &[u64]) -> ObjectOutcome {
        let is_retired = |(key, record): &(&Vec<u8>, &Record)| {
            revisions.contains(&self.arrival(record.modified))
                && self.retention.as_ref().is_some_and(|rules| rules.counts(key, record))
        };
        let mut keys: Vec<Vec<u8>> =
            self.records.iter().filter(is_retired).map(|(key, _)| key.clone()).collect();
        keys.sort_by_key(|key| self.exact_arrival(&self.records[key]));

        let outcome = if keys.is_empty() { ObjectOutcome::Unchanged } else { ObjectOutcome::Changed };
        self.delete_keys(index, keys, DeleteReason::Rule);
        outcome
    }

    /// The size of the new value, to check against the bucket's limit; `None` for a delete or a move.
    fn new_size(&self, operation: &Operation) -> Option<u64> {
        match operation {
            Operation::Put { value, .. }
            | Operation::Store { value, .. }
            | Operation::StoreUntil { value, .. }
            | Operation::Restore { value, .. } => Some(value.size()),
            Operation::Copy { from, .. } => {
                self.records.get(from.as_bytes()).map(|source| source.value.size())
            }
            Operation::Undelete { id, .. } => self.trash.get(*id).map(|entry| entry.record.value.size()),
            Operation::Upload(UploadChange::Complete { size, .. }) => Some(*size),
            _ => None,
        }
    }

    /// Returns the key's new value, expiry time and metadata, or `None` if the key is deleted. Also completes
    /// the upload, or copies the list of parts, that the value comes from.
    fn new_value(
        &mut self,
        index: u64,
        operation: &Operation,
    ) -> Option<(Value, Option<u64>, Option<Metadata>)> {
        match operation {
            Operation::Put { value, expires, .. } => Some((value.clone(), *expires, None)),
            Operation::Store { value, metadata, .. } => Some((value.clone(), None, Some(metadata.clone()))),
            Operation::StoreUntil { value, metadata, expires, .. } => {
                Some((value.clone(), Some(*expires), Some(metadata.clone())))
            }
            Operation::Restore { value, metadata, expires, .. } => {
                Some((value.clone(), *expires, Some(metadata.clone())))
            }
            Operation::Copy { from, metadata, .. } | Operation::Move { from, metadata, .. } => {
                let source = self.records.get(from.as_bytes())?;
                Some((self.uploads.copy(&source.value, index), source.expires, Some(metadata.clone())))
            }
            Operation::Undelete { id, .. } => {
                let source = &self.trash.get(*id)?.record;
                let metadata = source.metadata.clone().unwrap_or_default();
                Some((self.uploads.copy(&source.value, index), source.expires, Some(metadata)))
            }
            Operation::Upload(UploadChange::Complete { upload, chosen, hash, size, etag, at, .. }) => {
                let metadata =
                    Metadata { written: *at, etag: *etag, ..self.uploads.get(*upload)?.metadata.clone() };
                self.uploads.complete(*upload, index, chosen);
                Some((Value::Parts { hash: *hash, size: *size, list: *upload }, None, Some(metadata)))
            }
            _ => None,
        }
    }
}

fn meta(record: &Record) -> Meta {
    let (size, blob) = match &record.value {
        Value::Inline(bytes) => (bytes.len() as u64, None),
        Value::Blob { hash, size } | Value::Parts { hash, size, .. } => (*size, Some(*hash)),
    };
    Meta { created: record.created, modified: record.modified, size, blob }
}

//! Applies log entries to the state: groups them into write batches, chains the state hash, and dispatches each
//! command to its feature.

use std::{collections::HashMap, fmt, sync::Arc};

use bytes::Bytes;
use raft::{Entry, Index, LogId, Membership, Payload, StateHash};
use storage::{StateStore, Write};
use xxhash_rust::xxh3::Xxh3DefaultBuilder;

use super::{
    ApplyBatch, BlobRef, Changes, NewValue, ObjectOutcome, Outcome, Shard, bucket_record,
    buffers::BufferPool,
    counters::{Counters, chain, digest},
    features,
    layout::COUNTERS,
    members,
    moves::MoveTarget,
    pictures,
    sessions::{SessionAction, Sessions},
    sharing, trash,
};
use crate::{Batching, Command, Error, Operation, Origin};

/// Members compare their state hashes at every index that is a multiple of this.
pub const HASH_PERIOD: Index = 1_024;
/// A batch is written to the store once it has this many writes. A delete can cause thousands, one per part.
const WRITES_MAX: usize = 1 << 18;
/// How many sessions are remembered. Beyond that, the least recently used ones are forgotten.
pub const SESSIONS_MAX: usize = 10_000;
/// The size from which a value is stored separately from its key's record, and RocksDB keeps it out of its
/// tables. Smaller values are separate only if they may be shared (`sharing`).
pub const SEPARATE_MIN_BYTES: usize = 4 << 10;

/// Settings that must be the same on all members, because they affect the result of applying an entry.
/// Simulations use smaller numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    pub hash_period: Index,
    pub sessions_max: usize,
    pub separate_min_bytes: usize,
}

impl Default for Rules {
    fn default() -> Rules {
        Rules { hash_period: HASH_PERIOD, sessions_max: SESSIONS_MAX, separate_min_bytes: SEPARATE_MIN_BYTES }
    }
}

/// The result of applying a run of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The last entry that was applied.
    pub through: LogId,
    /// The state hash after that entry.
    pub hash: [u8; 32],
    /// The outcome of each entry, in order; `None` for those that are not commands.
    pub outcomes: Vec<(LogId, Option<Outcome>)>,
    /// Blobs that these entries refer to.
    pub blobs: Vec<BlobRef>,
    pub changes: Changes,
    /// Blobs to which these entries removed a reference. Other references may remain.
    pub released: Vec<[u8; 32]>,
    /// The shards in which these entries may have changed a [`Holder`](super::Holder).
    pub touched: Vec<Shard>,
    /// Whether these entries may have changed an access key, the CA for https, or the settings.
    pub changes_access: bool,
    /// The highest feature level that these entries activated, 0 if none.
    pub raised_level: u32,
    /// Whether one of these entries began a joint phase.
    pub begins_joint: bool,
    /// The ids of the logins that these entries revoked.
    pub revoked_logins: Vec<u64>,
    /// The state hashes at the multiples of the hash period, for comparison between members.
    pub hashes: Vec<StateHash>,
    /// The total size of these entries.
    pub bytes: usize,
    /// The newest `collect` entry applied so far, 0 if none.
    pub collect: Index,
}

/// The position of a state, and everything else that a member needs to know about it to continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub applied: LogId,
    pub hash: [u8; 32],
    /// The newest `collect` entry applied, 0 if none.
    pub collect: Index,
    /// The active feature level.
    pub level: u32,
    /// The newest applied configuration and the index of its entry; `None` if there never was one.
    pub membership: Option<(Index, Membership)>,
}

/// Applies entries, which must continue from the applied position. They are written in one or more atomic
/// batches of whole entries, so after a crash or an error the state matches a prefix of the log.
///
/// Stops before an entry that needs a damaged value, and fails if that is the first entry.
pub fn apply(store: &dyn StateStore, entries: &[Entry]) -> Result<Applied, Error> {
    apply_by(&Rules::default(), store, entries)
}

/// Like [`apply`], with other rules.
pub fn apply_by(rules: &Rules, store: &dyn StateStore, entries: &[Entry]) -> Result<Applied, Error> {
    apply_cached(rules, store, &mut None, entries)
}

/// Applies entries, and caches the records that every write needs between calls. It must be the only writer
/// of its store.
pub struct Applier {
    rules: Rules,
    store: Arc<dyn StateStore>,
    cache: Option<ApplyCache>,
}

/// The records that every write needs, kept between batches.
struct ApplyCache {
    applied: LogId,
    level: Option<u32>,
    counters: Counters,
    sessions: Sessions,
    buffers: BufferPool,
}

impl Applier {
    pub fn new(rules: Rules, store: Arc<dyn StateStore>) -> Applier {
        Applier { rules, store, cache: None }
    }

    /// See [`apply`].
    pub fn apply(&mut self, entries: &[Entry]) -> Result<Applied, Error> {
        apply_cached(&self.rules, &*self.store, &mut self.cache, entries)
    }
}

impl fmt::Debug for Applier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Applier").finish_non_exhaustive()
    }
}

/// Implements `apply`, using and refilling `cache`. After an error, the cache is empty.
fn apply_cached(
    rules: &Rules,
    store: &dyn StateStore,
    cache: &mut Option<ApplyCache>,
    entries: &[Entry],
) -> Result<Applied, Error> {
    let mut batch = ApplyBatch::new(store, *rules, cache.take(), entries.len())?;
    let mut outcomes = Vec::with_capacity(entries.len());
    let mut hashes = Vec::new();

    for entry in entries {
        assert_eq!(entry.id.index, batch.through.index + 1, "entries are applied in order, each once");
        let command = match &entry.payload {
            Payload::Command(bytes) => Some(Command::decode(bytes)?),
            _ => None,
        };

        // A command that bypasses the batch's caches needs a commit before it, and one after it.
        let is_alone =
            command.as_ref().is_some_and(|command| command.operation.spec().batching == Batching::Alone);
        if is_alone {
            batch.commit()?;
        }

        let first_write = batch.writes.len();
        let outcome = match batch.apply_entry(entry, command) {
            // Stop without an error: the earlier entries are written, and the caller has to learn of them.
            // This entry has changed nothing yet, because a copy reads its source first.
            Err(error) if error.is_damaged_value() && is_alone && !outcomes.is_empty() => break,
            outcome => outcome?,
        };

        batch.counters.hash = chain(&batch.counters.hash, entry.id, &batch.writes[first_write..]);
        if entry.id.index.is_multiple_of(rules.hash_period) {
            hashes.push(StateHash { index: entry.id.index, digest: digest(&batch.counters.hash) });
        }
        outcomes.push((entry.id, outcome));
        batch.through = entry.id;

        if is_alone || batch.writes.len() >= WRITES_MAX {
            batch.commit()?;
        }
    }
    batch.commit()?;

    let entries = &entries[..outcomes.len()];
    let bytes = entries.iter().map(Entry::size_bytes).sum();
    let is_joint = |entry: &Entry| matches!(&entry.payload, Payload::Membership(next) if next.is_joint());

    // Evicted sessions are cached as `None`, and would otherwise pile up.
    let mut sessions = batch.sessions;
    if sessions.len() > rules.sessions_max {
        sessions.retain(|_, session| session.is_some());
    }
    *cache = Some(ApplyCache {
        applied: batch.through,
        level: batch.level,
        counters: batch.counters,
        sessions,
        buffers: batch.buffers,
    });

    batch.touched.extend(batch.blobs.iter().map(|blob| Shard::of(&blob.hash)));
    batch.touched.extend(batch.released.iter().map(|hash| Shard::of(hash)));
    Ok(Applied {
        through: batch.through,
        hash: batch.counters.hash,
        outcomes,
        blobs: batch.blobs,
        changes: batch.changes,
        released: batch.released,
        touched: batch.touched,
        changes_access: batch.changes_access,
        raised_level: batch.raised_level,
        begins_joint: entries.iter().any(is_joint),
        revoked_logins: batch.revoked_logins,
        hashes,
        bytes,
        collect: batch.counters.collect,
    })
}

/// Reads the position of the state. Fails if its feature level is too new for this version.
pub fn position(store: &dyn StateStore) -> Result<Position, Error> {
    let level = features::level(store)?;
    features::check(level)?;
    let counters = Counters::of(store)?;
    Ok(Position {
        applied: store.applied()?,
        hash: counters.hash,
        collect: counters.collect,
        level,
        membership: members::membership(store)?,
    })
}

impl<'a> ApplyBatch<'a> {
    fn new(
        store: &'a dyn StateStore,
        rules: Rules,
        cache: Option<ApplyCache>,
        entry_count: usize,
    ) -> Result<ApplyBatch<'a>, Error> {
        let ApplyCache { applied, level, counters, sessions, buffers } = match cache {
            Some(cache) => cache,
            None => ApplyCache {
                applied: store.applied()?,
                level: None,
                counters: Counters::of(store)?,
                sessions: Sessions::default(),
                buffers: BufferPool::default(),
            },
        };

        Ok(ApplyBatch {
            store,
            rules,
            keys: HashMap::with_capacity_and_hasher(entry_count, Xxh3DefaultBuilder),
            sessions,
            membership: None,
            trust: None,
            age_indexes: HashMap::default(),
            pictures: pictures::PendingIndexWrites::default(),
            trash: trash::TrashCache::default(),
            sharers: sharing::PendingSharers::new(),
            level,
            expiry_time: None,
            counters,
            entry: Bytes::new(),
            origin: Origin::default(),
            through: applied,
            stored: applied,
            writes: Vec::with_capacity(2 * entry_count + 1),
            buffers,
            blobs: Vec::new(),
            changes: Changes { keys: Vec::with_capacity(entry_count), locks: false },
            released: Vec::new(),
            touched: Vec::new(),
            changes_access: false,
            raised_level: 0,
            revoked_logins: Vec::new(),
        })
    }

    /// Writes the entries applied since the last call as one atomic batch, and clears the caches of that
    /// batch.
    fn commit(&mut self) -> Result<(), Error> {
        if self.through == self.stored {
            return Ok(());
        }

        self.writes.push(Write::Put(COUNTERS.to_vec(), self.counters.encode()));
        self.store.write(&self.writes, self.through)?;
        // Do not recycle the counters' buffers: they would shift the order of the others in the pool.
        self.writes.pop();
        self.buffers.recycle(self.writes.drain(..));
        self.stored = self.through;

        self.keys.clear();
        self.age_indexes.clear();
        self.pictures.clear();
        self.sharers.clear();
        if self.raised_level > 0 {
            self.level = None;
        }
        self.trash = trash::TrashCache::default();
        self.membership = None;
        self.trust = None;
        self.expiry_time = None;
        Ok(())
    }

    /// Applies one entry, whose decoded command is `command`. Returns `None` if the entry is not a command.
    fn apply_entry(
        &mut self,
        entry: &'a Entry,
        command: Option<Command<&'a [u8]>>,
    ) -> Result<Option<Outcome>, Error> {
        match &entry.payload {
            Payload::Noop => Ok(None),
            Payload::Membership(membership) => {
                let before = match self.membership.take() {
                    Some(before) => before,
                    None => members::membership(self.store)?.map(|(_, membership)| membership),
                };
                self.writes.extend(members::writes(
                    self.store,
                    &self.writes,
                    before.as_ref(),
                    entry.id.index,
                    membership,
                )?);
                self.membership = Some(Some(membership.clone()));
                Ok(None)
            }
            Payload::Command(bytes) => {
                self.entry = Bytes::from_owner(bytes.clone());
                command.map(|command| self.apply_command(entry.id, command)).transpose()
            }
        }
    }

    /// Executes the command, unless its session determines the outcome, as it does for a retry.
    fn apply_command(&mut self, id: LogId, command: Command<&'a [u8]>) -> Result<Outcome, Error> {
        self.origin = command.origin.unwrap_or_default();
        let Some(stamp) = command.session else { return self.execute(id, command.operation) };
        match self.check_session(&stamp, id.index)? {
            SessionAction::Answer(outcome) => Ok(outcome),
            SessionAction::Execute { opens } => {
                let outcome = self.execute(id, command.operation)?;
                self.record_outcome(&stamp, opens, id.index, outcome)?;
                Ok(outcome)
            }
        }
    }

    /// Dispatches the operation to the module of its feature.
    fn execute(&mut self, id: LogId, operation: Operation<&'a [u8]>) -> Result<Outcome, Error> {
        match operation {
            Operation::Put { key, value, condition, expires } => {
                let new = NewValue::of(id.index, value, expires, None);
                self.put(key.borrowed(), condition, new)
            }
            Operation::Store { key, in_bucket: true, .. }
                if !bucket_record::has_bucket(self.store, key.borrowed())? =>
            {
                Ok(Outcome::Object(ObjectOutcome::NoBucket))
            }
            Operation::Store { key, value, condition, metadata, .. } => {
                let new = NewValue::of(id.index, value, None, Some(metadata));
                self.put(key.borrowed(), condition, new)
            }
            Operation::StoreUntil { key, value, condition, metadata, expires } => self.put(
                key.borrowed(),
                condition,
                NewValue::of(id.index, value, Some(expires), Some(metadata)),
            ),
            Operation::Restore { key, value, condition, metadata, expires } => {
                let new =
                    NewValue { is_restored: true, ..NewValue::of(id.index, value, expires, Some(metadata)) };
                self.put(key.borrowed(), condition, new)
            }
            Operation::IndexAlbums(step) => self.index_older_files(step),
            Operation::IndexPictures { keys } => self.index_older_pictures(keys),
            Operation::Delete { key, condition } => self.delete(id.index, key.borrowed(), condition, None),
            Operation::DeleteMoved { key, condition, target, target_condition } => {
                if !target_condition.holds(self.header(target.as_bytes())?) {
                    return Ok(Outcome::Object(ObjectOutcome::SourceChanged));
                }
                self.delete(id.index, key.borrowed(), condition, Some(MoveTarget::Copied(target.borrowed())))
            }
            Operation::Copy { from, revision, key, condition, metadata } => {
                self.copy(id.index, from, revision, key.borrowed(), condition, metadata)
            }
            Operation::Move { from, revision, key, condition, metadata } => {
                self.move_value(id.index, (from, revision), key.borrowed(), condition, metadata)
            }
            Operation::Undelete { id: entry, key, condition } => {
                self.undelete(id.index, entry, key.borrowed(), condition)
            }
            Operation::Collect => {
                self.counters.collect = id.index;
                Ok(Outcome::Housekeeping)
            }
            Operation::Trust(change) => self.apply_trust_change(change).map(Outcome::Trust),
            Operation::Level(level) => self.raise_level(level),
            Operation::Clock { at } => {
                self.advance_clock(at)?;
                self.expire(id.index, at)
            }
            Operation::Bucket(change) => self.change_buckets(id.index, change).map(Outcome::Object),
            Operation::Access(change) => self.change_access(change).map(Outcome::Object),
            Operation::Upload(change) => self.change_uploads(id.index, change),
            Operation::Transact(transaction) => self.transact(id.index, transaction),
            Operation::Lock(change) => self.change_locks(id, change).map(Outcome::Lock),
            Operation::Notify(change) => self.change_receivers(change).map(Outcome::Object),
            Operation::Login(change) => self.change_logins(change).map(Outcome::Object),
            Operation::Used { used, at } => self.record_use(used, at).map(Outcome::Object),
            Operation::Backup(note) => self.record_backup(&note),
            Operation::ProtectedBackups(report) => self.record_protected(&report),
            Operation::BackupFindings(findings) => self.record_findings(findings),
            Operation::Incident(change) => self.change_incidents(change),
            Operation::Settings(change) => self.change_settings(change).map(Outcome::Object),
            Operation::Mirror(change) => self.change_mirrors(id.index, change).map(Outcome::Object),
            Operation::Camera(change) => self.change_cameras(id.index, change).map(Outcome::Object),
        }
    }
}

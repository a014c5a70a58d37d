//! The key-value state: its layout in the state store, applying entries to it, reading it.
//!
//! Layout (the first byte names the kind of record):
//! - `k` key                  -> record: version byte, create and modify revision, expiry, value or manifest;
//! - `r` blob hash, key       -> the blob's size; there is one such record for each key that refers to the
//!   blob;
//! - `s` session id           -> the session's last write and its outcome;
//! - `t` "cluster"            -> authorities with their private keys, voters wanted, cluster time;
//! - `t` "token", token id    -> what the token grants, until when, how often;
//! - `x` node id              -> index of the change that removed the node;
//! - `m` "membership"         -> the newest configuration applied;
//! - `m` "tally"              -> state hash and counters at the applied index.
//!
//! Since feature level 1 there are also:
//! - `k` key                  -> records of format 2, which end with what is known about the value;
//! - `q` blob hash, list, no. -> the blob's size; one such record for each part that the blob is;
//! - `p` list, part number    -> a part of an upload or of a value; without a number: the key;
//! - `u` upload               -> an open upload;
//! - `b` name                 -> a bucket;
//! - `a` "key", id            -> an access key;
//! - `a` "authority"          -> the authority for https;
//! - `m` "level"              -> the active feature level;
//! - `m` "clock"              -> the time by which values and uploads expire.
//!
//! Since feature level 2 there are also:
//! - `b` name                 -> buckets of format 2, which have rules;
//! - `o` bucket               -> how much a bucket with rules holds;
//! - `o` bucket "/" revision  -> a value of such a bucket, so that the oldest ones are found.
//!
//! Since feature level 3 there are also:
//! - `k` key                  -> records of format 3, whose values were written by transactions;
//! - `o` bucket "/" revision, ordinal -> such a value of a bucket with rules;
//! - `e` expiry time, key     -> a key that is deleted at that time;
//! - `l` name                 -> a lock that somebody holds;
//! - `m` "locks"              -> how many there are;
//! - `m` "backup"             -> the last complete backup.
//!
//! Since feature level 4 there are also:
//! - `v` revision, ordinal    -> a value that lies apart from the record of its key;
//! - `k` key                  -> records of format 4, whose values do.
//!
//! Since feature level 5 there are also:
//! - `a` "revoked"            -> digests of the ids of the last access keys that were revoked;
//! - `m` "fence"              -> how far fencing numbers are ahead of log indexes.
//!
//! Since feature level 6 there are also:
//! - `a` "camera", name       -> a camera;
//! - `i` ...                  -> the index of pictures; see `pictures`;
//! - `h` bucket               -> its CORS rules;
//! - `a` "authority"          -> an authority for https whose certificate is a chain of two;
//! - `a` "uploads"            -> the secret for upload ids, once the first authority for https is replaced.
//!
//! Since feature level 7 there are also:
//! - `m` "incident", alert "/" subject -> when that alert last began and ended;
//! - `a` "rotated", id        -> the last rotation of an access key;
//! - `a` "receiver", id       -> a receiver of notifications, with its outbox;
//! - `m` "receivers"          -> the last such id;
//! - `t` "login", client id   -> a login, and whether it is revoked;
//! - `t` "token", token id    -> tokens that name their logins;
//! - `a` "used", kind, id     -> when a login or an access key was last used.
//!
//! Since feature level 8 there are also:
//! - `n` bucket "/" revision  -> the write with which a value arrived that was moved at this revision;
//! - `a` "arrivals", name     -> when a camera's last picture arrived, and its longest pauses.
//!
//! Invariants:
//! - the result of applying an entry depends only on the entry and the state before it: not on a clock, on
//!   randomness or on settings;
//! - the state hash chains the writes of each entry: H(previous, index, writes). It does not depend on how
//!   the entries were batched. Members compare it at every [`HASH_PERIOD`]th index;
//! - data, hash and applied position are written in one atomic batch;
//! - what clients read, list and write is under `k` alone, whatever bytes their keys contain: no key can
//!   reveal or change a record of another kind.

mod access;
mod ages;
mod apart;
mod arrivals;
mod backups;
mod buckets;
mod cameras;
mod changes;
pub(crate) mod command;
mod cors;
mod expiry;
mod features;
mod incidents;
mod locks;
mod logins;
mod members;
mod moves;
mod outcome;
mod pictures;
mod receivers;
mod record;
mod references;
mod repair;
mod sessions;
mod tally;
mod transactions;
mod trust;
mod uploads;
mod uses;

use std::{collections::HashMap, fmt, sync::Arc};

use bytes::Bytes;
use raft::{
    Entry, Index, LogId, Membership, Payload, StateHash,
    planted::{Bug, is_planted},
};
use serde::{Deserialize, Serialize};
use storage::{StateStore, Write};
use xxhash_rust::xxh3::Xxh3DefaultBuilder;

pub use access::{
    ACCESS_KEYS_MAX, AccessChange, AccessKey, AccessRole, NewSecret, REVOKED_KEYS_MAX, Rotation, access_key,
    access_keys, http_authority, last_rotation, upload_secret,
};
pub use ages::{Aged, aged};
use apart::value_key;
pub use arrivals::{ARRIVALS_LEVEL, CameraWatch, SILENT_AFTER_OFF_S, camera_watch};
pub use backups::{BackupNote, last_backup};
pub use buckets::{
    BUCKET_NAME_MAX_BYTES, BUCKETS_MAX, Bucket, BucketChange, BucketRules, BucketUsage, WhenFull, bucket,
    bucket_of, buckets, has_bucket, rules_of,
};
pub use cameras::{CAMERA_BUCKET, CAMERA_NAME_MAX_BYTES, CAMERAS_MAX, Camera, CameraChange, camera, cameras};
pub use changes::{Change, Changes, What, Why};
pub use cors::{CORS_MAX_BYTES, CorsRule, cors, cors_fits};
pub use expiry::next_expiry;
pub use features::{cluster_time, expiry_time, level};
pub use incidents::{INCIDENTS_LEVEL, INCIDENTS_MAX, Incident, IncidentChange, incidents};
pub use locks::{
    FENCE_FLOOR_MAX, LOCK_NAME_MAX_BYTES, LOCK_WHO_MAX_BYTES, LOCKS_MAX, Lock, LockChange, LockOutcome,
    fence_offset, lock, locks,
};
pub use logins::{
    LOGIN_NAME_MAX_BYTES, LOGIN_RECORDS_MAX, LOGINS_LEVEL, LOGINS_MAX, Login, LoginChange, is_listed, login,
    logins,
};
pub use members::{is_removed, membership};
pub use moves::{MOVED_ORDINAL, MOVES_LEVEL, is_same_bucket};
pub use outcome::{ObjectOutcome, Outcome};
use pictures::Candidate;
pub use pictures::{
    CameraTotals, EXIF_TIME, Listed, PICTURES_LEVEL, Picture, PictureList, Taken, camera_of, camera_totals,
    has_picture_index, pictures, pictures_in_last_day, pictures_per_hour,
};
pub use receivers::{
    Announced, DeliveryFailure, Notification, NotifyChange, Progress, RECEIVER_URL_MAX_BYTES,
    RECEIVERS_LEVEL, RECEIVERS_MAX, Receiver, ReceiverFormat, ReceiverSettings, receiver, receivers,
};
pub use record::{
    Head, HeadValue, Meta, Record, get, head, heads, heads_reverse, list, records, salvaged_records,
};
use record::{Held, record_key};
pub use references::{blobs, blobs_in, keys_of_blob, refers_to, uploads_of_blob};
pub use repair::{Owner, ValueRecord, copy_destination, copy_for_peer, owners, repair};
use sessions::{SessionAction, Sessions};
use tally::{TALLY_KEY, Tally, chain, digest};
pub use tally::{collect, state_hash};
pub use transactions::{
    Check, InvalidTransaction, TRANSACTION_KEYS_MAX, TRANSACTION_MAX_BYTES, Transaction, TransactionWrite,
};
use trust::Ledger;
pub use trust::{
    AUTHORITIES_MAX, AUTHORITY_MAX_BYTES, AuthorityRecord, TOKENS_MAX, TokenGrant, TokenId, TokenRecord,
    Trust, TrustChange, TrustOutcome, token, tokens, trust,
};

pub use uploads::{Chosen, PARTS_MAX, Part, UPLOADS_MAX, Upload, UploadChange, parts, upload, uploads};
pub use uses::{Credential, USES_LEVEL, Used, last_use};

use crate::{Command, Condition, Error, Key, Malformed, Metadata, Operation, Value};

const KEYS: u8 = b'k';
const REFERENCES: u8 = b'r';
const PART_REFERENCES: u8 = b'q';
/// Of the records that [`encode`] makes.
const FORMAT: u8 = 1;

/// Members compare their state hashes at every index that is a multiple of this.
pub const HASH_PERIOD: Index = 1_024;
/// Writes kept in memory before they go to the store. A delete can cause thousands, one for each part.
const WRITES_MAX: usize = 1 << 18;
/// How many sessions are remembered. Beyond that, the least recently used ones are forgotten.
pub const SESSIONS_MAX: usize = 10_000;
/// Smaller values lie with the records of their keys. RocksDB keeps larger ones out of its tables.
pub const APART_MIN_BYTES: usize = 4 << 10;

/// Settings that must be the same on all members, because they affect the result of applying an entry.
/// Simulations use smaller numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    pub hash_period: Index,
    pub sessions_max: usize,
    pub apart_min_bytes: usize,
}

impl Default for Rules {
    fn default() -> Rules {
        Rules { hash_period: HASH_PERIOD, sessions_max: SESSIONS_MAX, apart_min_bytes: APART_MIN_BYTES }
    }
}

/// The result of applying a run of entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    pub through: LogId,
    pub hash: [u8; 32],
    /// One for each entry, in order; `None` for those that are not commands.
    pub outcomes: Vec<(LogId, Option<Outcome>)>,
    /// Blobs that these entries refer to.
    pub blobs: Vec<BlobRef>,
    pub changes: Changes,
    /// Blobs to which these entries removed a reference. Other references may remain.
    pub released: Vec<[u8; 32]>,
    /// Whether these entries may have changed an access key or the CA for https.
    pub changes_access: bool,
    /// Whether one of these entries began a joint phase.
    pub begins_joint: bool,
    /// The ids of the logins that these entries revoked.
    pub revoked_logins: Vec<u64>,
    /// State hashes for comparison between members.
    pub hashes: Vec<StateHash>,
    /// Size of the entries.
    pub bytes: usize,
    /// The newest `collect` entry applied so far, 0 if none.
    pub collect: Index,
}

/// The position of a state, and everything else that a member needs to know about it to continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    pub applied: LogId,
    pub hash: [u8; 32],
    pub collect: Index,
    pub membership: Option<(Index, Membership)>,
}

/// A blob that the state refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlobRef {
    pub hash: [u8; 32],
    pub size: u64,
}

/// Applies entries, which must continue from the applied position. They are written in one atomic batch, or
/// in a few, each of which ends with an entry: a crash or an error in between leaves a state of the log.
///
/// It stops before an entry that needs a damaged value, and fails if that is the first one.
pub fn apply(store: &dyn StateStore, entries: &[Entry]) -> Result<Applied, Error> {
    apply_by(&Rules::default(), store, entries)
}

/// Like [`apply`], with other rules.
pub fn apply_by(rules: &Rules, store: &dyn StateStore, entries: &[Entry]) -> Result<Applied, Error> {
    apply_run(rules, store, &mut None, entries)
}

/// Applies entries to a state that nobody else writes. So it need not read again what it has written.
pub struct Applier {
    rules: Rules,
    store: Arc<dyn StateStore>,
    known: Option<Known>,
}

/// What every write needs of the state, as it is in the store.
struct Known {
    applied: LogId,
    tally: Tally,
    sessions: Sessions,
}

impl Applier {
    pub fn new(rules: Rules, store: Arc<dyn StateStore>) -> Applier {
        Applier { rules, store, known: None }
    }

    /// See [`apply`].
    pub fn apply(&mut self, entries: &[Entry]) -> Result<Applied, Error> {
        apply_run(&self.rules, &*self.store, &mut self.known, entries)
    }
}

impl fmt::Debug for Applier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Applier").finish_non_exhaustive()
    }
}

/// After an error, nothing is `known` any more.
fn apply_run(
    rules: &Rules,
    store: &dyn StateStore,
    known: &mut Option<Known>,
    entries: &[Entry],
) -> Result<Applied, Error> {
    let mut run = Run::on(store, *rules, known.take(), entries.len())?;
    let mut outcomes = Vec::with_capacity(entries.len());
    let mut hashes = Vec::new();
    for entry in entries {
        assert_eq!(entry.id.index, run.through.index + 1, "entries are applied in order, each once");
        let command = match &entry.payload {
            Payload::Command(bytes) => Some(Command::decode(bytes)?),
            _ => None,
        };
        let is_alone = command.as_ref().is_some_and(|command| command.operation.reads_other_records());
        if is_alone {
            run.commit()?;
        }
        let first = run.writes.len();
        let outcome = match run.take(entry, command) {
            // The entries before it are written, and the caller has to learn of them. A copy reads its source before
            // it changes anything.
            Err(error) if error.is_damaged_value() && is_alone && !outcomes.is_empty() => break,
            outcome => outcome?,
        };
        run.tally.hash = chain(&run.tally.hash, entry.id, &run.writes[first..]);
        if entry.id.index.is_multiple_of(rules.hash_period) {
            hashes.push(StateHash { index: entry.id.index, digest: digest(&run.tally.hash) });
        }
        outcomes.push((entry.id, outcome));
        run.through = entry.id;
        if is_alone || run.writes.len() >= WRITES_MAX {
            run.commit()?;
        }
    }
    run.commit()?;
    let entries = &entries[..outcomes.len()];
    let bytes = entries.iter().map(Entry::size_bytes).sum();
    let is_joint = |entry: &Entry| matches!(&entry.payload, Payload::Membership(next) if next.is_joint());
    let mut sessions = run.sessions;
    if sessions.len() > rules.sessions_max {
        sessions.retain(|_, session| session.is_some());
    }
    *known = Some(Known { applied: run.through, tally: run.tally, sessions });
    Ok(Applied {
        through: run.through,
        hash: run.tally.hash,
        outcomes,
        blobs: run.blobs,
        changes: run.changes,
        released: run.released,
        changes_access: run.changes_access,
        begins_joint: entries.iter().any(is_joint),
        revoked_logins: run.revoked_logins,
        hashes,
        bytes,
        collect: run.tally.collect,
    })
}

/// Fails if the state has what only newer versions understand.
pub fn position(store: &dyn StateStore) -> Result<Position, Error> {
    features::check(level(store)?)?;
    let tally = Tally::of(store)?;
    Ok(Position {
        applied: store.applied()?,
        hash: tally.hash,
        collect: tally.collect,
        membership: membership(store)?,
    })
}

impl Condition {
    fn holds(&self, held: Option<Held>) -> bool {
        match self {
            Condition::Always => true,
            Condition::Absent => held.is_none(),
            Condition::Revision(revision) => held.is_some_and(|held| held.meta.modified == *revision),
        }
    }
}

impl<B: AsRef<[u8]>> Operation<B> {
    /// Whether applying this reads records that entries of the same batch may have written. These operations
    /// are rare, so each is a batch of its own.
    fn reads_other_records(&self) -> bool {
        use Operation::{Access, Backup, Bucket, Camera, Clock, Copy, Level, Lock, Transact, Upload};
        matches!(
            self,
            Level(_)
                | Clock { .. }
                | Copy { .. }
                | Operation::Move { .. }
                | Bucket(_)
                | Access(_)
                | Upload(_)
                | Transact(_)
                | Lock(_)
                | Operation::Notify(_)
                | Backup(_)
                | Operation::IndexPictures { .. }
                | Camera(_)
                | Operation::Incident(_)
                | Operation::Login(_)
                | Operation::Used { .. }
        )
    }
}

/// Entries being applied on top of the state.
struct Run<'a> {
    store: &'a dyn StateStore,
    rules: Rules,
    /// Keys that this run has written, as they are now.
    keys: HashMap<&'a [u8], Option<Held>, Xxh3DefaultBuilder>,
    sessions: Sessions,
    /// The configuration as this run left it, once it has read or changed it.
    membership: Option<Option<Membership>>,
    /// The trust records, once this run has read or changed them.
    trust: Option<Ledger>,
    /// The buckets of the keys that this run has written; `None` for those without rules.
    ruled: HashMap<Vec<u8>, Option<ages::Listing>, Xxh3DefaultBuilder>,
    pictures: pictures::Pending,
    /// The time by which values expire, once this run has read it.
    expiry_time: Option<u64>,
    tally: Tally,
    /// The command of the entry that is being applied.
    entry: Bytes,
    /// The last entry that `tally` and `writes` include.
    through: LogId,
    /// The last entry that the store includes.
    stored: LogId,
    writes: Vec<Write>,
    blobs: Vec<BlobRef>,
    changes: Changes,
    released: Vec<[u8; 32]>,
    changes_access: bool,
    revoked_logins: Vec<u64>,
}

/// A value that a key gets, with all that its record keeps.
struct New<B> {
    index: Index,
    value: Value<B>,
    expires: Option<u64>,
    about: Option<Metadata>,
    /// See [`Record::ordinal`].
    ordinal: u16,
    /// It comes from a backup, and `about` has the time of its first write.
    is_restored: bool,
    /// Present if it is moved from another key.
    kept: Option<moves::Kept>,
}

impl<B> New<B> {
    fn of(index: Index, value: Value<B>, expires: Option<u64>, about: Option<Metadata>) -> New<B> {
        New { index, value, expires, about, ordinal: 0, kept: None, is_restored: false }
    }
}

impl<'a> Run<'a> {
    fn on(
        store: &'a dyn StateStore,
        rules: Rules,
        known: Option<Known>,
        entries: usize,
    ) -> Result<Run<'a>, Error> {
        let Known { applied, tally, sessions } = match known {
            Some(known) => known,
            None => Known { applied: store.applied()?, tally: Tally::of(store)?, sessions: Sessions::new() },
        };
        Ok(Run {
            store,
            rules,
            keys: HashMap::with_capacity_and_hasher(entries, Xxh3DefaultBuilder),
            sessions,
            membership: None,
            trust: None,
            ruled: HashMap::default(),
            pictures: pictures::Pending::default(),
            expiry_time: None,
            tally,
            entry: Bytes::new(),
            through: applied,
            stored: applied,
            writes: Vec::with_capacity(2 * entries + 1),
            blobs: Vec::new(),
            changes: Changes { keys: Vec::with_capacity(entries), locks: false },
            released: Vec::new(),
            changes_access: false,
            revoked_logins: Vec::new(),
        })
    }

    /// Writes what was applied since the last call, as one atomic batch.
    fn commit(&mut self) -> Result<(), Error> {
        if self.through == self.stored {
            return Ok(());
        }
        let mut writes = std::mem::take(&mut self.writes);
        writes.push(Write::Put(TALLY_KEY.to_vec(), self.tally.encode()));
        self.store.write(writes, self.through)?;
        self.stored = self.through;
        self.keys.clear();
        self.ruled.clear();
        self.pictures.clear();
        (self.membership, self.trust, self.expiry_time) = (None, None, None);
        Ok(())
    }

    /// `command`: the entry's, if it has one.
    fn take(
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

    fn apply_command(&mut self, id: LogId, command: Command<&'a [u8]>) -> Result<Outcome, Error> {
        let Some(stamp) = command.session else { return self.execute(id, command.operation) };
        match self.judge(&stamp, id.index)? {
            SessionAction::Answer(outcome) => Ok(outcome),
            SessionAction::Execute { opens } => {
                let outcome = self.execute(id, command.operation)?;
                self.remember(&stamp, opens, id.index, outcome)?;
                Ok(outcome)
            }
        }
    }

    /// The key as it is now, without a copy of its value: most writes only need to know whether the key
    /// exists and since when.
    fn held(&self, key: &[u8]) -> Result<Option<Held>, Error> {
        match self.keys.get(key) {
            Some(written) => Ok(*written),
            None => Ok(self.store.peek(&record_key(key), |bytes| Record::held(bytes))?.transpose()?),
        }
    }

    fn execute(&mut self, id: LogId, operation: Operation<&'a [u8]>) -> Result<Outcome, Error> {
        self.changes_access |= matches!(operation, Operation::Access(_) | Operation::Camera(_));
        match operation {
            Operation::Put { key, value, condition, expires } => {
                let new = New::of(id.index, value, expires, None);
                self.put(key.borrowed(), condition, new)
            }
            Operation::Store { key, in_bucket: true, .. }
                if !buckets::has_bucket(self.store, key.borrowed())? =>
            {
                Ok(Outcome::Object(ObjectOutcome::NoBucket))
            }
            Operation::Store { key, value, condition, about, .. } => {
                let new = New::of(id.index, value, None, Some(about));
                self.put(key.borrowed(), condition, new)
            }
            Operation::StoreUntil { key, value, condition, about, expires } => {
                self.put(key.borrowed(), condition, New::of(id.index, value, Some(expires), Some(about)))
            }
            Operation::Restore { key, value, condition, about, expires } => {
                let new = New { is_restored: true, ..New::of(id.index, value, expires, Some(about)) };
                self.put(key.borrowed(), condition, new)
            }
            Operation::IndexPictures { keys } => self.index_older_pictures(keys),
            Operation::Delete { key, condition } => self.delete(id.index, key.borrowed(), condition),
            Operation::Copy { from, revision, key, condition, about } => {
                self.copy(id.index, from, revision, key.borrowed(), condition, about)
            }
            Operation::Move { from, revision, key, condition, about } => {
                self.move_value(id.index, (from.owned(), revision), key.borrowed(), condition, about)
            }
            Operation::Collect => {
                self.tally.collect = id.index;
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
            Operation::Used { used, at } => self.note_use(used, at).map(Outcome::Object),
            Operation::Backup(note) => self.note_backup(&note),
            Operation::Incident(change) => self.change_incidents(change),
            Operation::Camera(change) => self.change_cameras(id.index, change).map(Outcome::Object),
        }
    }

    fn put(&mut self, key: &'a [u8], condition: Condition, new: New<&'a [u8]>) -> Result<Outcome, Error> {
        let old = self.held(key)?;
        if !condition.holds(old) {
            return Ok(Outcome::ConditionFalse(old.map(|held| held.meta)));
        }
        if self.overfills_bucket(key, old, new.value.size())? {
            return Ok(Outcome::Object(ObjectOutcome::BucketFull));
        }
        let held = self.replace(key, old, new)?;
        self.keys.insert(key, Some(held));
        Ok(Outcome::Done(Some(held.meta)))
    }

    fn delete(&mut self, index: Index, key: &'a [u8], condition: Condition) -> Result<Outcome, Error> {
        let old = self.held(key)?;
        if !condition.holds(old) {
            return Ok(Outcome::ConditionFalse(old.map(|held| held.meta)));
        }
        let Some(held) = old else { return Ok(Outcome::Absent) };
        self.remove(index, key, held, Why::Asked)?;
        self.keys.insert(key, None);
        Ok(Outcome::Done(None))
    }

    /// Deletes a key that is there.
    fn remove(&mut self, index: Index, key: &[u8], held: Held, why: Why) -> Result<(), Error> {
        self.release(key, held)?;
        self.writes.push(Write::Delete(record_key(key)));
        let key = self.share(key, key.len());
        self.changes.keys.push(Change { revision: index, key, what: What::Deleted(why) });
        Ok(())
    }

    fn copy(
        &mut self,
        index: Index,
        from: Key<&[u8]>,
        revision: u64,
        key: &'a [u8],
        condition: Condition,
        about: Metadata,
    ) -> Result<Outcome, Error> {
        let source = get(self.store, &from.owned())?.filter(|source| source.modified == revision);
        let Some(source) = source else { return Ok(Outcome::Object(ObjectOutcome::SourceChanged)) };
        if !buckets::has_bucket(self.store, key)? {
            return Ok(Outcome::Object(ObjectOutcome::NoBucket));
        }
        let old = self.held(key)?;
        if !condition.holds(old) {
            return Ok(Outcome::ConditionFalse(old.map(|held| held.meta)));
        }
        if self.overfills_bucket(key, old, source.value.size())? {
            return Ok(Outcome::Object(ObjectOutcome::BucketFull));
        }
        let value = match source.value {
            Value::Parts { hash, size, list } => {
                self.copy_list(list, index, key)?;
                Value::Parts { hash, size, list: index }
            }
            value => value,
        };
        let new = New::of(index, value, source.expires, Some(about));
        let meta = self.replace(key, old, new)?.meta;
        if is_planted(Bug::CopyWithoutReference) {
            self.writes.retain(|write| !matches!(write, Write::Put(key, _) if key[0] == REFERENCES));
        }
        Ok(Outcome::Done(Some(meta)))
    }

    /// Gives the key a new value. The parts of a value that has them are in their list already.
    fn replace<B: AsRef<[u8]>>(&mut self, key: &[u8], old: Option<Held>, new: New<B>) -> Result<Held, Error> {
        let New { index, value, expires, about, ordinal, kept, is_restored } = new;
        if let Some(held) = old {
            self.release(key, held)?;
        }
        if let Value::Blob { hash, size } = value {
            self.writes.push(Write::Put(reference_key(&hash, key), size.to_be_bytes().to_vec()));
            self.blobs.push(BlobRef { hash, size });
        }
        let created = old.map_or(index, |held| held.meta.created);
        let record = Record { created, modified: index, expires, value, about, ordinal };
        let is_apart = self.store_record(key, &record)?;
        let held = record.as_held(is_apart);
        self.list_by_age(key, held.meta, ordinal, kept)?;
        self.list_by_expiry(key, expires)?;
        let bytes = if let Value::Inline(value) = &record.value { Some(value.as_ref()) } else { None };
        let (size, about) = (held.meta.size, record.about.as_ref());
        self.index_picture(&Candidate {
            key,
            revision: index,
            ordinal,
            size,
            bytes,
            about,
            is_old: is_restored,
            arrival_ms: kept.and_then(|kept| kept.arrival_ms),
        })?;
        let kept_bytes = key.len() + bytes.map_or(0, <[u8]>::len);
        let what = What::written(&record, |value| self.share(value, kept_bytes));
        self.changes.keys.push(Change { revision: index, key: self.share(key, kept_bytes), what });
        Ok(held)
    }

    /// Returns whether the value lies apart.
    fn store_record<B: AsRef<[u8]>>(&mut self, key: &[u8], record: &Record<B>) -> Result<bool, Error> {
        if let Value::Inline(value) = &record.value
            && let value = value.as_ref()
            && value.len() >= self.rules.apart_min_bytes
            && level(self.store)? >= 4
        {
            self.writes.push(Write::Put(record_key(key), record.encode_apart(value)));
            self.writes.push(Write::Put(value_key(record.modified, record.ordinal), value.to_vec()));
            return Ok(true);
        }
        self.writes.push(Write::Put(record_key(key), record.encode()));
        Ok(false)
    }

    /// The newest changes stay in memory. Their key and value are not copied if these `kept_bytes` make up most of
    /// the entry. A smaller part would keep the whole entry, which may have long headers, and nobody counts those.
    fn share(&self, bytes: &[u8], kept_bytes: usize) -> Bytes {
        let (entry, part) = (self.entry.as_ptr_range(), bytes.as_ptr_range());
        let is_part = entry.start <= part.start && part.end <= entry.end;
        match is_part && 2 * kept_bytes > self.entry.len() {
            true => self.entry.slice_ref(bytes),
            false => Bytes::copy_from_slice(bytes),
        }
    }

    /// Removes what refers to a value that goes, and what it refers to.
    fn release(&mut self, key: &[u8], held: Held) -> Result<(), Error> {
        self.forget_age(key, held)?;
        self.forget_move(key, held)?;
        self.forget_picture(key, held)?;
        self.forget_expiry(key, held.expires)?;
        if let Some((value, size)) = held.apart() {
            self.store.expect_delete(&value, size);
            self.writes.push(Write::Delete(value));
        }
        match (held.list, held.meta.blob) {
            (Some(list), _) => self.forget_list(list, key)?,
            (None, Some(_)) if is_planted(Bug::ReferenceStays) => {}
            (None, Some(hash)) => {
                self.writes.push(Write::Delete(reference_key(&hash, key)));
                self.released.push(hash);
            }
            (None, None) => {}
        }
        Ok(())
    }
}

fn reference_key(hash: &[u8; 32], key: &[u8]) -> Vec<u8> {
    [&[REFERENCES], &hash[..], key].concat()
}

/// The first key after all that begin with `prefix`.
fn end_of_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}

/// The form of records that are a version byte and one plain structure.
fn encode(record: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(record, vec![FORMAT]).expect("plain records always have a form")
}

/// `what`: the kind of record, for the error.
fn decode<T: for<'de> Deserialize<'de>>(bytes: &[u8], what: &'static str) -> Result<T, Malformed> {
    match bytes.strip_prefix(&[FORMAT]).map(postcard::take_from_bytes) {
        Some(Ok((record, []))) => Ok(record),
        _ => Err(Malformed(what)),
    }
}

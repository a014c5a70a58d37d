//! Chooses the clients' random calls, and turns them into commands.
//!
//! Each call has a unique number, which it stores in the value or its metadata, so that a read can tell which
//! write it sees. The `model` is the reference state, built from the committed log.

use raft::Index;
use replica::{
    AuthorityRecord, Command, Condition, Etag, FLOOR, Key, LEVEL, Metadata, Operation, Stamp, TokenGrant,
    TokenId, TokenRecord, TrustChange, Value, WallTime,
    state::{self, BucketChange, BucketRules, Lock, LockChange, PurgeCause, UploadChange, WhenFull},
};

use super::{
    card::Hash,
    client_history::key_number,
    clients::PendingCall,
    plan::TICK,
    transactions::LOCK,
    world::{Phase, World},
};
use crate::{
    Rng,
    properties::{BUCKET, ExactlyOnce, Tokens, is_in_bucket},
};

/// The keys that clients use. Calls refer to a key by its index here.
pub const KEYS: [&[u8]; 5] = [b"a", b"a/", b"a/\xff", b"\xff\xff", b"c"];
/// The index of the key that all multipart uploads write. It lies in the clients' only bucket.
pub const UPLOAD_KEY: usize = 1;
/// The share of the puts into the bucket that become copies.
const COPY_PERMILLE: u64 = 600;
/// The share of the copies within the bucket that are moves.
const MOVE_PERMILLE: u64 = 700;
const UPLOAD_PERMILLE: u64 = 350;
const RETENTION_PERMILLE: u64 = 120;
const TRASH_PERMILLE: u64 = 200;
/// The largest size of the bucket, as a number of blobs.
const BUCKET_BLOBS_MAX: u64 = 6;
/// Clients choose among only this many open uploads, so that their calls conflict.
const UPLOADS_CHOSEN_MAX: usize = 2;
const PART_NUMBER_MAX: u64 = 4;
/// The number of part contents that are uploaded again and again. All other parts are unique.
const CONTENTS: u64 = 3;
/// The share of calls that concern tokens, in a run with tokens.
const TRUST_PERMILLE: u64 = 250;
/// The longest lifetime of a token.
const TOKEN_LIFE_MAX: u64 = 2_000 * TICK;
const BLOB_BYTES: u64 = 1 << 20;
/// The unit for the size of a bucket that small values can fill.
const SMALL_BYTES: u64 = 30;

/// The operation that a client asks for, with its random parameters.
#[derive(Clone, Copy, Debug)]
pub enum CallKind {
    Read,
    Put {
        condition: Condition,
        blob: bool,
        bytes: usize,
        expires: Option<u64>,
    },
    Delete {
        condition: Condition,
        /// Whether the delete names a key to which the value has moved.
        is_moved: bool,
    },
    Copy {
        /// Both keys are in the bucket, and the source is deleted.
        is_move: bool,
        from: usize,
        revision: u64,
        condition: Condition,
    },
    BeginUpload,
    Part {
        upload: u64,
        number: u16,
        /// The byte that the hash of a shared content repeats; `None` for a unique content.
        content: Option<u8>,
    },
    AbortUpload {
        upload: u64,
    },
    CompleteUpload {
        upload: u64,
        condition: Condition,
    },
    SetRules(BucketRules),
    ListOlder,
    IndexPictures,
    /// Deletes the value that the key had at this revision, as the bucket's retention rules would.
    Retire {
        revision: u64,
    },
    SetTrash {
        keep_s: u64,
        may_shorten: bool,
    },
    Undelete {
        id: u64,
        condition: Condition,
    },
    Purge {
        ids: [u64; 2],
        cause: PurgeCause,
    },
    RaiseLevel,
    MakeBucket,
    /// Creates the cluster's certificate authority.
    Found,
    /// Creates a single-use token.
    NewToken {
        expires: Option<u64>,
    },
    RevokeToken(TokenId),
    /// Uses a token. Usually several clients compete for the same one.
    UseToken {
        id: TokenId,
        at: u64,
    },
    SetTime(u64),
    /// Runs a transaction, which may write several keys at once.
    Transact,
    TakeLock,
    /// Frees the lock, either as its holder or as a leader that has not heard from the holder for too long.
    FreeLock {
        fence: u64,
        /// The leader's term; `None` if the holder frees the lock.
        term: Option<u64>,
    },
}

impl CallKind {
    /// Whether the call belongs in the per-key history that is checked for linearizability.
    pub fn concerns_a_key(self) -> bool {
        self.writes_a_value() || matches!(self, CallKind::Read | CallKind::Delete { .. } | CallKind::Transact)
    }

    /// Whether the call stores a value under a single key.
    pub fn writes_a_value(self) -> bool {
        matches!(
            self,
            CallKind::Put { .. }
                | CallKind::Copy { .. }
                | CallKind::CompleteUpload { .. }
                | CallKind::Undelete { .. }
        )
    }
}

impl World {
    /// Chooses a client's next call. Returns the index of its key, and its kind.
    pub(super) fn next_call(&mut self) -> (usize, CallKind) {
        let rng = &mut self.client_rng;
        let key = rng.index(self.plan.keys);
        let condition = match rng.index(5) {
            0 => Condition::Absent,
            1 => {
                let newest = self.model.at(KEYS[key], u64::MAX).map_or(0, |record| record.modified);
                Condition::Revision(newest.saturating_sub(rng.between(0, 1)))
            }
            _ => Condition::Always,
        };
        let kind = match rng.index(12) {
            0..4 => CallKind::Read,
            4 => CallKind::Delete { condition, is_moved: false },
            5 | 6 => CallKind::Put { condition, blob: true, bytes: 0, expires: None },
            _ => {
                let bytes = rng.between(8, 120) as usize;
                CallKind::Put { condition, blob: false, bytes, expires: None }
            }
        };

        if self.must_raise_level() {
            return (key, CallKind::RaiseLevel);
        }

        // Each feature that the plan enables may replace the basic call.
        let rng = &mut self.client_rng;
        let kind = if self.plan.tokens && rng.chance(TRUST_PERMILLE) {
            trust_call(rng, &self.model.tokens, self.now)
        } else {
            kind
        };
        let kind =
            if self.plan.objects { object_call(rng, kind, key, self.plan.keys, &self.model) } else { kind };
        if self.plan.objects && self.model.has_bucket && self.client_rng.chance(RETENTION_PERMILLE) {
            return self.retention_call(key);
        }
        if self.has_trash_calls() && self.client_rng.chance(TRASH_PERMILLE) {
            return self.trash_call();
        }
        let kind = if self.plan.transactions { self.transaction_call(kind) } else { kind };

        (if matches!(kind, CallKind::CompleteUpload { .. }) { UPLOAD_KEY } else { key }, kind)
    }

    /// Whether a client has to raise the feature level, because the leader may not do so by itself: it has no
    /// floor, or the floor is below the newest level.
    fn must_raise_level(&self) -> bool {
        let is_due = self.events >= 2 * self.plan.old_events || self.phase != Phase::Safety;
        let leader_raises = self.plan.old_events == 0 && self.model.level < FLOOR;
        self.model.level < LEVEL && is_due && !leader_raises
    }

    /// Chooses a call that changes the bucket's rules, or does a leader's background work on the bucket. The
    /// choice is based on a random member's state, which may be stale.
    fn retention_call(&mut self, key: usize) -> (usize, CallKind) {
        let reader = self.any_member().and_then(|board| self.boards[board].member());
        let by_age = reader.map(|member| state::age_entries(&member.state, BUCKET, 0, KEYS.len()));
        let by_age = by_age.and_then(Result::ok).unwrap_or_default();

        let rng = &mut self.client_rng;
        match rng.index(6) {
            0 | 1 => {
                let unit = if self.plan.transactions && rng.chance(300) { SMALL_BYTES } else { BLOB_BYTES };
                let max_bytes = rng.between(1, BUCKET_BLOBS_MAX) * unit;
                let when_full = if rng.chance(400) { WhenFull::Refuse } else { WhenFull::DeleteOldest };
                let rules = BucketRules { keep_s: Some(1), max_bytes: Some(max_bytes), when_full };
                (key, CallKind::SetRules(if rng.chance(200) { BucketRules::default() } else { rules }))
            }
            2 => (key, CallKind::ListOlder),
            5 if by_age.is_empty() => (key, CallKind::IndexPictures),
            _ if by_age.is_empty() => (key, CallKind::ListOlder),
            _ => {
                let entry = &by_age[rng.index(by_age.len())];
                (key_number(&entry.key), CallKind::Retire { revision: entry.revision })
            }
        }
    }

    /// Returns the command for the client's pending call; `None` for a read. It is the same in all attempts.
    pub(super) fn command(&mut self, client: usize, board: usize) -> Option<Command> {
        let applied = self.boards[board].member().map_or(0, |member| member.seen.applied);
        let session = self.client_rng.draw();
        let caller = &mut self.clients[client];
        let pending = caller.pending.as_mut().expect("it asks for something");
        let operation = pending.operation()?;

        let stamp = *pending.stamp.get_or_insert_with(|| {
            let (session, opened): (u64, Index) = *caller.session.get_or_insert((session, applied));
            Stamp { session, opened, serial: caller.serial }
        });
        Some(Command { session: Some(stamp), operation, origin: pending.origin.clone() })
    }
}

impl PendingCall {
    /// Builds the call's operation; `None` for a read.
    fn operation(&self) -> Option<Operation> {
        let key = Key::new(KEYS[self.key]).expect("a short key");
        let at = WallTime { ms: self.value, is_certain: true };
        let metadata = Metadata::written(at);

        Some(match self.kind {
            CallKind::Read => return None,
            CallKind::Put { condition, blob, bytes, expires } => {
                let value = if blob {
                    Value::Blob { hash: self.unique_hash(), size: BLOB_BYTES }
                } else {
                    Value::Inline(content(self.value, bytes))
                };
                if !self.is_object {
                    Operation::Put { key, value, condition, expires }
                } else if self.value.is_multiple_of(4) {
                    Operation::Restore { key, value, condition, metadata, expires }
                } else if let Some(expires) = expires {
                    Operation::StoreUntil { key, value, condition, metadata, expires }
                } else {
                    Operation::Store { key, value, condition, metadata, in_bucket: false }
                }
            }
            CallKind::Delete { condition, is_moved: true } => {
                let target = Key::new(KEYS[UPLOAD_KEY]).expect("a short key");
                Operation::DeleteMoved { key, condition, target, target_condition: Condition::Always }
            }
            CallKind::Delete { condition, is_moved: false } => Operation::Delete { key, condition },
            CallKind::Copy { is_move, from, revision, condition } => {
                let from = Key::new(KEYS[from]).expect("a short key");
                if is_move {
                    Operation::Move { from, revision, key, condition, metadata }
                } else {
                    Operation::Copy { from, revision, key, condition, metadata }
                }
            }
            CallKind::BeginUpload => {
                let key = Key::new(KEYS[UPLOAD_KEY]).expect("a short key");
                Operation::Upload(UploadChange::Begin { key, metadata })
            }
            CallKind::Part { upload, number, content } => {
                let hash = content.map_or_else(|| self.unique_hash(), |content| [content; 32]);
                let md5 = [0; 16];
                Operation::Upload(UploadChange::Part { upload, number, hash, size: BLOB_BYTES, md5, at })
            }
            CallKind::AbortUpload { upload } => Operation::Upload(UploadChange::Abort { upload }),
            CallKind::CompleteUpload { upload, condition } => {
                let joined = self.joined.clone().expect("the parts were read before");
                Operation::Upload(UploadChange::Complete {
                    upload,
                    changed: joined.changed,
                    chosen: joined.chosen,
                    hash: joined.hash,
                    size: u64::from(joined.count) * BLOB_BYTES,
                    etag: Etag::Parts { md5: [0; 16], count: joined.count },
                    at,
                    condition,
                })
            }
            CallKind::SetRules(rules) => {
                // Without a certain time, older values count as written now.
                let now = WallTime { is_certain: false, ..at };
                Operation::Bucket(BucketChange::SetRules { name: BUCKET.into(), rules, now })
            }
            CallKind::ListOlder => Operation::Bucket(BucketChange::ListOlder { name: BUCKET.into() }),
            CallKind::Retire { revision } => {
                Operation::Bucket(BucketChange::Retire { name: BUCKET.into(), revisions: vec![revision] })
            }
            CallKind::SetTrash { keep_s, may_shorten } => {
                Operation::Bucket(BucketChange::SetTrash { name: BUCKET.into(), keep_s, may_shorten })
            }
            CallKind::Undelete { id, condition } => Operation::Undelete { id, key, condition },
            CallKind::Purge { ids, cause } => {
                Operation::Bucket(BucketChange::Purge { name: BUCKET.into(), ids: ids.into(), cause })
            }
            CallKind::IndexPictures => Operation::IndexPictures { keys: 2 },
            CallKind::RaiseLevel => Operation::Level(LEVEL),
            CallKind::MakeBucket => {
                Operation::Bucket(BucketChange::Make { name: BUCKET.into(), at: WallTime::default() })
            }
            CallKind::Found => {
                let authority = AuthorityRecord {
                    hash: [1; 32],
                    cert: self.value.to_le_bytes().to_vec(),
                    key: vec![2; 9],
                };
                Operation::Trust(TrustChange::Found { authority, voters_wanted: 3, at: 0 })
            }
            CallKind::NewToken { expires } => Operation::Trust(TrustChange::AddToken(TokenRecord {
                id: self.value.to_le_bytes(),
                secret_hash: [3; 32],
                grants: if self.is_object {
                    TokenGrant::NamedClient { role: 0, prefix: Vec::new(), name: String::new() }
                } else {
                    TokenGrant::Node
                },
                expires,
                uses_left: Some(1),
            })),
            CallKind::RevokeToken(id) => Operation::Trust(TrustChange::RevokeToken { id }),
            CallKind::UseToken { id, at } => Operation::Trust(TrustChange::UseToken { id, at }),
            CallKind::SetTime(at) => Operation::Trust(TrustChange::Time { at }),
            CallKind::Transact => {
                Operation::Transact(self.transaction.clone().expect("it was made when the call began"))
            }
            CallKind::TakeLock => Operation::Lock(LockChange::Take(Lock {
                name: LOCK.into(),
                holder: [self.client as u8; 16],
                who: String::new(),
                silence_s: 1,
                since: at,
                fence: 0,
            })),
            CallKind::FreeLock { fence, term } => {
                let name = LOCK.into();
                Operation::Lock(match term {
                    Some(term) => LockChange::Expire { name, fence, term },
                    None => LockChange::Free { name, fence },
                })
            }
        })
    }

    /// Returns a blob hash that only this call uses. It begins with the number of the call.
    fn unique_hash(&self) -> Hash {
        let mut content = [FILLER; 32];
        content[..8].copy_from_slice(&self.value.to_le_bytes());
        content
    }
}

const FILLER: u8 = 0x5a;

/// Returns a value of length `bytes` that begins with the number of the call that writes it.
pub fn content(number: u64, bytes: usize) -> Vec<u8> {
    let mut content = number.to_le_bytes().to_vec();
    content.resize(bytes, FILLER);
    content
}

/// Returns `kind`, or an object call in its place. Once the newest feature level is active, a call creates the
/// bucket. From then on, some calls become upload steps, and many puts into the bucket become copies.
fn object_call(rng: &mut Rng, kind: CallKind, key: usize, keys: usize, model: &ExactlyOnce) -> CallKind {
    if model.level < LEVEL {
        return kind;
    }
    if !model.has_bucket {
        return CallKind::MakeBucket;
    }

    if rng.chance(UPLOAD_PERMILLE) {
        return upload_call(rng, model);
    }
    match kind {
        CallKind::Put { condition, .. } if is_in_bucket(KEYS[key]) && rng.chance(COPY_PERMILLE) => {
            let from = rng.index(keys);
            let revision = model.at(KEYS[from], u64::MAX).map_or(0, |record| record.modified);
            let is_move = from != key && is_in_bucket(KEYS[from]) && rng.chance(MOVE_PERMILLE);
            CallKind::Copy { is_move, from, revision, condition }
        }
        CallKind::Delete { condition, .. } => CallKind::Delete { condition, is_moved: key.is_multiple_of(2) },
        _ => kind,
    }
}

/// Chooses a step of a multipart upload. Several clients add parts to the newest uploads, and complete or
/// abort them.
fn upload_call(rng: &mut Rng, model: &ExactlyOnce) -> CallKind {
    let newest: Vec<u64> = model.uploads.open().rev().take(UPLOADS_CHOSEN_MAX).collect();
    if newest.is_empty() || newest.len() < UPLOADS_CHOSEN_MAX && rng.chance(150) {
        return CallKind::BeginUpload;
    }

    let upload = newest[rng.index(newest.len())];
    let has_parts = model.uploads.list_at(upload, u64::MAX).is_some_and(|parts| !parts.is_empty());
    match rng.index(10) {
        0 => CallKind::AbortUpload { upload },
        1..5 if has_parts => {
            let condition = if rng.chance(100) { Condition::Absent } else { Condition::Always };
            CallKind::CompleteUpload { upload, condition }
        }
        _ => {
            let content = rng.chance(400).then(|| rng.between(1, CONTENTS) as u8);
            CallKind::Part { upload, number: rng.between(1, PART_NUMBER_MAX) as u16, content }
        }
    }
}

/// Chooses a call about the authority or its tokens. Several clients use the newest token at about the same
/// time, some of them too late.
fn trust_call(rng: &mut Rng, tokens: &Tokens, now: u64) -> CallKind {
    let newest = tokens.newest();
    let choice = rng.index(12);
    if !tokens.is_founded() {
        return CallKind::Found;
    }

    match (choice, newest) {
        (0, _) => CallKind::Found,
        (1, _) => CallKind::SetTime(now),
        (2, Some(id)) => CallKind::RevokeToken(id),
        // Sometimes the caller's clock lags.
        (3..9, Some(id)) => CallKind::UseToken { id, at: now * rng.between(0, 3).min(1) },
        _ => CallKind::NewToken {
            expires: rng.chance(500).then(|| tokens.time() + rng.between(1, TOKEN_LIFE_MAX)),
        },
    }
}

//! The commands that change the replicated state, and their encoding in the log.
//!
//! The encoding is a format byte and a `postcard` struct, which encodes variants and fields by position: a
//! new variant goes to the end, and a released one never changes.
//!
//! [`Operation::spec`] has each command's feature level and other properties.
//!
//! Every member decodes every command, so a decoded command borrows its bytes from the entry:
//! `Command<&[u8]>`.

use serde::{Deserialize, Serialize};

use super::{
    AccessChange, AlbumStep, BackupFindings, BackupNote, BucketChange, CameraChange, IncidentChange,
    LockChange, LoginChange, MirrorChange, NotifyChange, ProtectionReport, SettingsChange, Transaction,
    TrustChange, UploadChange, UsedCredential,
};
use crate::{Condition, Key, Malformed, Metadata, Origin, Value, WallTime};

const FORMAT: u8 = 1;
/// The format of a command that is followed by its origin.
const ORIGIN_FORMAT: u8 = 2;

/// The payload of a log entry that changes the state. `B` holds keys and values, either owned or borrowed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "B: AsRef<[u8]>", deserialize = "B: Deserialize<'de> + AsRef<[u8]>"))]
pub struct Command<B = Vec<u8>> {
    /// Makes a retried write take effect once. Without a stamp, every copy of the command is executed.
    pub session: Option<Stamp>,
    pub operation: Operation<B>,
    /// Who asked for the command and when, from feature level 8 on. It is encoded after the other fields.
    #[serde(skip)]
    pub origin: Option<Origin>,
}

/// Identifies one write of one session. Every retry has the same stamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The random id of the session.
    pub session: u64,
    /// The applied index that a node gave the client when the session was opened.
    pub opened: u64,
    /// The number of the write, which increases within the session.
    pub serial: u64,
}

/// The change that a command makes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "B: AsRef<[u8]>", deserialize = "B: Deserialize<'de> + AsRef<[u8]>"))]
pub enum Operation<B = Vec<u8>> {
    /// Writes a value without metadata. `expires` is the expiry time at which the key is deleted.
    Put {
        key: Key<B>,
        value: Value<B>,
        condition: Condition,
        expires: Option<u64>,
    },
    Delete {
        key: Key<B>,
        condition: Condition,
    },
    /// Allows unreferenced blobs to be deleted. A node that has reported earlier that it has a blob must
    /// report it again.
    Collect,
    /// Changes which nodes and clients the cluster admits. That is rare and small, so this variant owns its
    /// bytes.
    Trust(TrustChange),
    /// Activates a feature level: from here on, its commands and records may be used.
    Level(u32),
    /// As `Put`, with the value's metadata.
    Store {
        key: Key<B>,
        value: Value<B>,
        condition: Condition,
        metadata: Metadata,
        /// If true, the value is written only if the key is in an existing bucket.
        in_bucket: bool,
    },
    /// Copies the value of `from` to `key`, which must be in a bucket.
    Copy {
        from: Key<B>,
        /// The modify revision that `from` must still have.
        revision: u64,
        key: Key<B>,
        condition: Condition,
        metadata: Metadata,
    },
    Bucket(BucketChange),
    /// Changes an access key, or the authority for https.
    Access(AccessChange),
    /// One step of a multipart upload.
    Upload(UploadChange),
    /// Advances the expiry clock, by which values and uploads expire, to `at` seconds. Deletes the keys whose
    /// time to live is over.
    Clock {
        at: u64,
    },
    /// Changes several keys atomically, if all conditions hold.
    Transact(Transaction),
    Lock(LockChange),
    /// Records that a backup is complete.
    Backup(BackupNote),
    /// As `Store`, for a key that is deleted at this expiry time.
    StoreUntil {
        key: Key<B>,
        value: Value<B>,
        condition: Condition,
        metadata: Metadata,
        expires: u64,
    },
    /// One step of backfilling the picture index: scans up to `keys` more keys, to index the pictures that
    /// were stored before feature level 6.
    IndexPictures {
        keys: u16,
    },
    /// As `Store`, for a value from a backup. It does not count as its camera's last arrival.
    Restore {
        key: Key<B>,
        value: Value<B>,
        condition: Condition,
        metadata: Metadata,
        expires: Option<u64>,
    },
    Camera(CameraChange),
    /// Records that an alert began or ended.
    Incident(IncidentChange),
    /// Changes a receiver of notifications, or records the progress of its deliveries.
    Notify(NotifyChange),
    Login(LoginChange),
    /// Records when a login or an access key was last used.
    Used {
        used: UsedCredential,
        at: WallTime,
    },
    /// As `Copy` within one bucket, and deletes `from`. The value keeps its age and its order of arrival.
    Move {
        from: Key<B>,
        revision: u64,
        key: Key<B>,
        condition: Condition,
        metadata: Metadata,
    },
    /// Restores the entry `id` from the trash of the key's bucket, as the value of `key`.
    Undelete {
        id: u64,
        key: Key<B>,
        condition: Condition,
    },
    /// One step of adding the files from before feature level 8 to the albums.
    IndexAlbums(AlbumStep),
    Mirror(MirrorChange),
    Settings(SettingsChange),
    /// Records which backups a directory keeps because many files were lost after them.
    ProtectedBackups(ProtectionReport),
    /// Records the damage and the losses found in a backup directory.
    BackupFindings(BackupFindings),
    /// As `Delete`, for the source of a move whose value was copied to `target`. The trash entry notes that.
    DeleteMoved {
        key: Key<B>,
        condition: Condition,
        target: Key<B>,
        /// Unless this holds for `target`, the outcome is `SourceChanged`.
        target_condition: Condition,
    },
}

impl<'a> Command<&'a [u8]> {
    /// Decodes a command of either format. Rejects trailing bytes, and a `Value::Parts`.
    pub fn decode(bytes: &'a [u8]) -> Result<Command<&'a [u8]>, Malformed> {
        let Some((&format @ (FORMAT | ORIGIN_FORMAT), body)) = bytes.split_first() else {
            return Err(Malformed("command of an unknown format"));
        };

        let decoded = match format {
            FORMAT => postcard::take_from_bytes(body),
            _ => postcard::take_from_bytes(body)
                .map(|((command, origin), rest)| (Command { origin: Some(origin), ..command }, rest)),
        };

        match decoded {
            Ok((command, [])) if !Command::names_parts(&command) => Ok(command),
            _ => Err(Malformed("command")),
        }
    }

    /// Returns a copy that can outlive the log entry.
    pub fn owned(&self) -> Command {
        let operation = match &self.operation {
            Operation::Put { key, value, condition, expires } => Operation::Put {
                key: key.owned(),
                value: value.owned(),
                condition: *condition,
                expires: *expires,
            },
            Operation::Delete { key, condition } => {
                Operation::Delete { key: key.owned(), condition: *condition }
            }
            Operation::DeleteMoved { key, condition, target, target_condition } => Operation::DeleteMoved {
                key: key.owned(),
                condition: *condition,
                target: target.owned(),
                target_condition: *target_condition,
            },
            Operation::Collect => Operation::Collect,
            Operation::Trust(change) => Operation::Trust(change.clone()),
            Operation::Level(level) => Operation::Level(*level),
            Operation::Store { key, value, condition, metadata, in_bucket } => Operation::Store {
                key: key.owned(),
                value: value.owned(),
                condition: *condition,
                metadata: metadata.clone(),
                in_bucket: *in_bucket,
            },
            Operation::Copy { from, revision, key, condition, metadata } => Operation::Copy {
                from: from.owned(),
                revision: *revision,
                key: key.owned(),
                condition: *condition,
                metadata: metadata.clone(),
            },
            Operation::Move { from, revision, key, condition, metadata } => Operation::Move {
                from: from.owned(),
                revision: *revision,
                key: key.owned(),
                condition: *condition,
                metadata: metadata.clone(),
            },
            Operation::Undelete { id, key, condition } => {
                Operation::Undelete { id: *id, key: key.owned(), condition: *condition }
            }
            Operation::Bucket(change) => Operation::Bucket(change.clone()),
            Operation::Access(change) => Operation::Access(change.clone()),
            Operation::Upload(change) => Operation::Upload(change.clone()),
            Operation::Clock { at } => Operation::Clock { at: *at },
            Operation::Transact(transaction) => Operation::Transact(transaction.clone()),
            Operation::Lock(change) => Operation::Lock(change.clone()),
            Operation::Notify(change) => Operation::Notify(change.clone()),
            Operation::Login(change) => Operation::Login(change.clone()),
            Operation::Used { used, at } => Operation::Used { used: used.clone(), at: *at },
            Operation::Backup(note) => Operation::Backup(*note),
            Operation::ProtectedBackups(report) => Operation::ProtectedBackups(report.clone()),
            Operation::BackupFindings(findings) => Operation::BackupFindings(findings.clone()),
            Operation::Mirror(change) => Operation::Mirror(change.clone()),
            Operation::Settings(change) => Operation::Settings(change.clone()),
            Operation::Camera(change) => Operation::Camera(change.clone()),
            Operation::Incident(change) => Operation::Incident(change.clone()),
            Operation::StoreUntil { key, value, condition, metadata, expires } => Operation::StoreUntil {
                key: key.owned(),
                value: value.owned(),
                condition: *condition,
                metadata: metadata.clone(),
                expires: *expires,
            },
            Operation::IndexAlbums(step) => Operation::IndexAlbums(step.clone()),
            Operation::IndexPictures { keys } => Operation::IndexPictures { keys: *keys },
            Operation::Restore { key, value, condition, metadata, expires } => Operation::Restore {
                key: key.owned(),
                value: value.owned(),
                condition: *condition,
                metadata: metadata.clone(),
                expires: *expires,
            },
        };

        Command { session: self.session, operation, origin: self.origin.clone() }
    }
}

impl<B: AsRef<[u8]>> Command<B> {
    pub fn encode(&self) -> Vec<u8> {
        self.encode_into(Vec::new())
    }

    /// Encodes the command into a buffer that the caller reuses, replacing its contents.
    pub fn encode_into(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        bytes.clear();
        bytes.push(if self.origin.is_some() { ORIGIN_FORMAT } else { FORMAT });
        let encoded = match &self.origin {
            Some(origin) => postcard::serialize_with_flavor(&(self, origin), bytes),
            None => postcard::serialize_with_flavor(self, bytes),
        };
        encoded.expect("a command always has a form")
    }
}

//! The properties of every command, in one table.
//!
//! No match here has a `_` arm, so a new command or sub-command does not compile until it has its row.

use super::{
    AccessChange, BucketChange, CameraChange, IncidentChange, LockChange, LoginChange, MirrorChange,
    NotifyChange, PurgeCause, ReceiverFormat, SettingsChange, TokenGrant, Transaction, TrustChange,
    UploadChange, UsedCredential,
};
use crate::{Command, Key, Operation, Value, levels};
use Batching::{Alone, Shared};
use Proposer::{AnyNode, Leader};

/// The facts about a command that the rest of the system needs without executing it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandProperties<'a> {
    /// The leader appends the command only while this feature level is active.
    pub level: u32,
    pub proposer: Proposer,
    pub batching: Batching,
    pub new_data: NewData<'a>,
}

/// The nodes from which a command may originate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proposer {
    /// Other nodes may relay the command to the leader.
    AnyNode,
    /// The command depends on facts that only the leader knows, or its client retries at the leader by
    /// itself.
    Leader,
}

/// Whether a command may share a write batch with other entries. Members group entries into batches
/// differently, and all must still compute the same state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Batching {
    /// The command reads only through the caches of a batch, so it sees the writes of the entries before it.
    Shared,
    /// The command needs a batch of its own, because it reads the store, or writes records that others read
    /// from there. This is always correct, and only slower.
    Alone,
}

/// The users' data that a command adds, which a cluster that is short of disk space refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NewData<'a> {
    /// No user data. Records of limited size do not count, so a full cluster can still admit a board with
    /// free space.
    None,
    Value {
        key: &'a [u8],
        value: Value<&'a [u8]>,
    },
    /// A key whose value is stored already, or comes with other commands.
    Key(&'a [u8]),
    /// New records for a stored value. The node that proposes it checks whether it makes a second copy.
    Rewrite,
    Writes(&'a Transaction),
    /// One part of a multipart upload.
    Part {
        upload: u64,
        hash: [u8; 32],
        size: u64,
    },
}

impl<B: AsRef<[u8]>> Command<B> {
    /// Returns the properties of the operation, with the level raised if the command's origin needs that.
    pub fn spec(&self) -> CommandProperties<'_> {
        let spec = self.operation.spec();
        let origin_level = if self.origin.is_some() { levels::TRASH } else { levels::BASE };
        CommandProperties { level: spec.level.max(origin_level), ..spec }
    }

    /// Whether the command stores a `Value::Parts`, which is invalid. Only apply gives a key a list of parts,
    /// because each list belongs to one key.
    pub(super) fn names_parts(&self) -> bool {
        matches!(self.operation.spec().new_data, NewData::Value { value: Value::Parts { .. }, .. })
    }
}

impl<B: AsRef<[u8]>> Operation<B> {
    /// Returns the operation's row of the table.
    pub fn spec(&self) -> CommandProperties<'_> {
        match self {
            Self::Put { key, value, expires: None, .. } => {
                spec(levels::BASE, Leader, Shared).storing(key, value)
            }
            Self::Put { key, value, expires: Some(_), .. } => {
                spec(levels::EXPIRY, Leader, Shared).storing(key, value)
            }
            Self::StoreUntil { key, value, .. } => spec(levels::EXPIRY, AnyNode, Shared).storing(key, value),
            Self::Store { key, value, .. } => spec(levels::OBJECTS, AnyNode, Shared).storing(key, value),
            Self::Restore { key, value, .. } => spec(levels::PICTURES, AnyNode, Shared).storing(key, value),
            Self::Delete { .. } => spec(levels::BASE, AnyNode, Shared),
            Self::DeleteMoved { .. } => spec(levels::MOVE_TARGETS, AnyNode, Shared),
            Self::Copy { key, .. } => {
                spec(levels::OBJECTS, AnyNode, Alone).adding(NewData::Key(key.as_bytes()))
            }
            Self::Move { .. } => spec(levels::MOVES, AnyNode, Alone).adding(NewData::Rewrite),
            Self::Undelete { .. } => spec(levels::TRASH, AnyNode, Alone).adding(NewData::Rewrite),
            Self::Transact(writes) => {
                spec(levels::TRANSACTIONS, AnyNode, Alone).adding(NewData::Writes(writes))
            }
            Self::Collect => spec(levels::BASE, Leader, Shared),
            // Needs no active level: the leader has asked every member whether it understands the new one.
            Self::Level(_) => spec(levels::BASE, Leader, Alone),
            Self::Clock { .. } => spec(levels::OBJECTS, Leader, Alone),
            Self::IndexPictures { .. } => spec(levels::PICTURES, Leader, Alone),
            Self::IndexAlbums(_) => spec(levels::ALBUMS, Leader, Alone),
            Self::Backup(_) => spec(levels::BACKUPS, AnyNode, Alone),
            Self::BackupFindings(_) => spec(levels::BACKUP_FINDINGS, AnyNode, Alone),
            Self::ProtectedBackups(_) => spec(levels::PROTECTED_BACKUPS, AnyNode, Alone),
            Self::Trust(change) => match change {
                TrustChange::AddToken(token) => match token.grants {
                    TokenGrant::Node | TokenGrant::Client { .. } => spec(levels::BASE, Leader, Shared),
                    TokenGrant::NamedClient { .. } => spec(levels::LOGINS, Leader, Shared),
                },
                TrustChange::Found { .. }
                | TrustChange::AddAuthority(_)
                | TrustChange::DropAuthority { .. }
                | TrustChange::WantVoters(_)
                | TrustChange::RevokeToken { .. }
                | TrustChange::UseToken { .. }
                | TrustChange::Time { .. }
                | TrustChange::ShowNewest => spec(levels::BASE, Leader, Shared),
            },
            Self::Bucket(change) => match change {
                BucketChange::Make { .. } | BucketChange::Remove { .. } => {
                    spec(levels::OBJECTS, AnyNode, Alone)
                }
                BucketChange::SetRules { .. } => spec(levels::BUCKET_RULES, AnyNode, Alone),
                BucketChange::ListOlder { .. } | BucketChange::Retire { .. } => {
                    spec(levels::BUCKET_RULES, Leader, Alone)
                }
                BucketChange::SetCors { .. } => spec(levels::CORS, AnyNode, Alone),
                BucketChange::SetTrash { .. } => spec(levels::TRASH, AnyNode, Alone),
                BucketChange::Purge { cause, .. } => match cause {
                    PurgeCause::Asked => spec(levels::TRASH, AnyNode, Alone),
                    PurgeCause::Due | PurgeCause::Space => spec(levels::TRASH, Leader, Alone),
                    PurgeCause::ShortLived => spec(levels::TRASH_ORDER, Leader, Alone),
                },
            },
            Self::Access(change) => match change {
                AccessChange::Add(_) | AccessChange::Revoke { .. } | AccessChange::Authority(_) => {
                    spec(levels::OBJECTS, AnyNode, Alone)
                }
                AccessChange::ReplaceAuthority { .. } => spec(levels::HTTPS_ROTATION, AnyNode, Alone),
                AccessChange::Rotate { .. } => spec(levels::KEY_ROTATION, AnyNode, Alone),
                AccessChange::LogOut { .. } => spec(levels::LOGOUTS, AnyNode, Alone),
            },
            Self::Upload(change) => match change {
                UploadChange::Begin { key, .. } => {
                    spec(levels::OBJECTS, AnyNode, Alone).adding(NewData::Key(key.as_bytes()))
                }
                &UploadChange::Part { upload, hash, size, .. } => {
                    spec(levels::OBJECTS, AnyNode, Alone).adding(NewData::Part { upload, hash, size })
                }
                UploadChange::Abort { .. } | UploadChange::Complete { .. } => {
                    spec(levels::OBJECTS, AnyNode, Alone)
                }
                UploadChange::Header { .. } => spec(levels::PICTURES, AnyNode, Alone),
            },
            Self::Lock(change) => match change {
                LockChange::Take(_) | LockChange::Free { .. } | LockChange::Expire { .. } => {
                    spec(levels::LOCKS, Leader, Alone)
                }
                LockChange::RaiseFence { .. } => spec(levels::FENCE_FLOOR, AnyNode, Alone),
            },
            Self::Camera(change) => match change {
                CameraChange::Add { .. } | CameraChange::Remove { .. } | CameraChange::Restore(_) => {
                    spec(levels::CAMERAS, AnyNode, Alone)
                }
                CameraChange::Set { .. } => spec(levels::ARRIVALS, AnyNode, Alone),
            },
            Self::Incident(IncidentChange::Begin(_) | IncidentChange::End { .. }) => {
                spec(levels::INCIDENTS, Leader, Alone)
            }
            Self::Notify(change) => match change {
                NotifyChange::Add { settings, .. } => match settings.format {
                    ReceiverFormat::Json | ReceiverFormat::Ntfy | ReceiverFormat::Heartbeat => {
                        spec(levels::RECEIVERS, AnyNode, Alone)
                    }
                    ReceiverFormat::Slack | ReceiverFormat::Discord | ReceiverFormat::Telegram => {
                        spec(levels::CHAT_RECEIVERS, AnyNode, Alone)
                    }
                },
                NotifyChange::Remove { .. } => spec(levels::RECEIVERS, AnyNode, Alone),
                NotifyChange::Advance { .. } => spec(levels::RECEIVERS, Leader, Alone),
            },
            Self::Login(LoginChange::Issue(_) | LoginChange::Revoke { .. } | LoginChange::Restore(_)) => {
                spec(levels::LOGINS, AnyNode, Alone)
            }
            Self::Mirror(
                MirrorChange::Start { .. } | MirrorChange::Save { .. } | MirrorChange::Remove { .. },
            ) => spec(levels::MIRRORS, AnyNode, Alone),
            Self::Mirror(MirrorChange::Prove { .. }) => spec(levels::MIRROR_PROOFS, AnyNode, Alone),
            Self::Settings(SettingsChange::Set(_) | SettingsChange::Remember { .. }) => {
                spec(levels::SETTINGS, AnyNode, Alone)
            }
            Self::Used { used: UsedCredential::Login(_) | UsedCredential::AccessKey(_), .. } => {
                spec(levels::USES, AnyNode, Alone)
            }
        }
    }
}

/// Builds the row of a command that adds no user data.
fn spec<'a>(level: u32, proposer: Proposer, batching: Batching) -> CommandProperties<'a> {
    CommandProperties { level, proposer, batching, new_data: NewData::None }
}

impl<'a> CommandProperties<'a> {
    fn adding(self, new_data: NewData<'a>) -> CommandProperties<'a> {
        CommandProperties { new_data, ..self }
    }

    fn storing<B: AsRef<[u8]>>(self, key: &'a Key<B>, value: &'a Value<B>) -> CommandProperties<'a> {
        self.adding(NewData::Value { key: key.as_bytes(), value: value.map(B::as_ref) })
    }

    /// Whether a cluster that is short of disk space refuses the command.
    pub fn needs_space(&self) -> bool {
        match self.new_data {
            NewData::None => false,
            NewData::Writes(transaction) => transaction.adds_data(),
            NewData::Value { .. } | NewData::Key(_) | NewData::Rewrite | NewData::Part { .. } => true,
        }
    }

    /// The hash of the blob that a quorum must hold before the command enters the log, if there is one.
    pub fn needs_blob(&self) -> Option<[u8; 32]> {
        match self.new_data {
            NewData::Value { value: Value::Blob { hash, .. }, .. } | NewData::Part { hash, .. } => Some(hash),
            NewData::Value { value: Value::Inline(_) | Value::Parts { .. }, .. } => None,
            NewData::None | NewData::Key(_) | NewData::Rewrite | NewData::Writes(_) => None,
        }
    }
}

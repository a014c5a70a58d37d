//! The key-value state: its layout in the state store, applying entries to it, reading it.
//!
//! `layout` lists the records, `command_properties` the commands, and `apply` executes them. Each feature has
//! a module with its records, its readers and its part of apply.
//!
//! The modules are layered, from the lowest on:
//! 1. the encoding: `layout`, `formats`, `table`;
//! 2. the shared records and types: `separate_values`, `record`, `bucket_record`, `references`, `changes`;
//! 3. `locks` and `trust`, then `outcome`, which includes their outcomes, and `features`;
//! 4. the indexes, such as `moves`, `age_index` and `pictures`, and then `values`, which keeps them in step;
//! 5. the other features. A command that spans several tables lies above them, as `buckets` lies above
//!    `trash`, and `access` above `logouts`;
//! 6. `command` and `apply`.
//!
//! Imports lead downwards. The methods of `ApplyBatch` are not layered: `values` offers a deleted value to the
//! trash, and the trash restores it through `values`.
//!
//! Invariants:
//! - the result of applying an entry depends only on the entry and the state before it: not on a clock, on
//!   randomness or on settings;
//! - the state hash chains the writes of each entry: H(previous, index, writes). It does not depend on how
//!   the entries were batched. Members compare it at every [`HASH_PERIOD`]th index;
//! - data, hash and applied position are written in one atomic batch.

mod access;
mod age_index;
mod apply;
mod arrivals;
mod backups;
mod bucket_record;
mod buckets;
mod buffers;
mod cameras;
mod changes;
pub(crate) mod command;
pub(crate) mod command_properties;
mod content_holders;
mod cors;
mod counters;
mod expiry;
mod features;
mod formats;
mod incidents;
mod last_used;
mod layout;
mod locks;
mod logins;
mod logouts;
mod members;
mod mirrors;
mod moves;
pub(crate) mod origin;
mod outcome;
mod pictures;
mod receivers;
mod record;
mod references;
mod repair;
mod separate_values;
mod sessions;
mod settings;
mod sharing;
mod table;
mod transactions;
mod trash;
mod trust;
mod uploads;
mod values;

use std::collections::HashMap;

use bytes::Bytes;
use raft::{LogId, Membership};
use storage::{StateStore, Write};
use xxhash_rust::xxh3::Xxh3DefaultBuilder;

pub use access::{
    ACCESS_KEYS_MAX, AccessChange, AccessKey, AccessRole, NewSecret, REVOKED_KEYS_MAX, Rotation, access_key,
    access_keys, http_authority, last_rotation, upload_secret,
};
pub use age_index::{AgeEntry, BucketUsage, age_entries};
pub use apply::{
    Applied, Applier, HASH_PERIOD, Position, Rules, SEPARATE_MIN_BYTES, SESSIONS_MAX, apply, apply_by,
    position,
};
pub use arrivals::{CameraWatch, camera_watch};
pub use backups::{
    BACKUP_FINDINGS_MAX, BackupFindings, BackupNote, PROTECTED_BACKUPS_MAX, ProtectedBackup,
    ProtectionReport, backup_findings, last_backup, protected_backups,
};
pub use bucket_record::{
    BUCKET_NAME_MAX_BYTES, BUCKETS_MAX, BucketRules, WhenFull, bucket_of, has_bucket, is_same_bucket,
    rules_of,
};
pub use buckets::{Bucket, BucketChange, bucket, buckets};
pub use cameras::{CAMERA_BUCKET, CAMERA_NAME_MAX_BYTES, CAMERAS_MAX, Camera, CameraChange, camera, cameras};
pub use changes::{Change, ChangeKind, Changes, DeleteReason};
pub use content_holders::{
    Content, Holder, contents_of_entry, contents_of_key, holders, keys_of_blob, uploads_of_blob,
    visit_holders,
};
pub use cors::{CORS_MAX_BYTES, CorsRule, cors, cors_fits};
use counters::Counters;
pub use counters::{collect, state_hash};
pub use expiry::next_expiry;
pub use features::{cluster_time, expiry_time, level};
use formats::{decode, encode};
pub use incidents::{INCIDENTS_MAX, Incident, IncidentChange, incidents};
pub use last_used::{Credential, last_use};
pub use layout::MOVED_ORDINAL;
use layout::{KEYS, PART_REFERENCES};
pub use locks::{
    FENCE_FLOOR_MAX, LOCK_NAME_MAX_BYTES, LOCK_WHO_MAX_BYTES, LOCKS_MAX, Lock, LockChange, LockOutcome,
    fence_offset, lock, locks,
};
pub use logins::{
    LOGIN_RECORDS_MAX, LOGINS_MAX, Login, LoginChange, UsedCredential, is_listed, login, logins,
};
pub use logouts::{BrowserLogin, LOGOUT_KEPT_S, LOGOUTS_MAX, Logout, Logouts, logouts};
pub use members::{is_removed, membership};
pub use mirrors::{
    MIRRORS_MAX, Mirror, MirrorChange, MirrorPosition, MirrorProof, MirrorSettings, MirrorStatus, Revisions,
    WrittenFiles, mirror_lock, mirrors, written_files,
};
pub use moves::earliest_moved_arrival;
pub use outcome::{ObjectOutcome, Outcome};
pub use pictures::{
    AlbumStep, CameraTotals, CaptureTime, EXIF_TIME, FileTime, IndexEntry, Media, Picture, PictureList,
    SortKey, TimelineItem, album_build, album_size, albums, camera_of, camera_totals, has_albums,
    has_picture_index, indexed_bytes, is_indexed, media, pictures, pictures_in_last_day, pictures_per_hour,
    timeline,
};
pub use receivers::{
    DeliveryFailure, Notification, NotifyChange, Progress, RECEIVER_URL_MAX_BYTES, RECEIVERS_MAX, Receiver,
    ReceiverFormat, ReceiverSettings, SentAlert, receiver, receivers,
};
use record::RecordHeader;
pub use record::{
    Head, HeadValue, Meta, Record, get, get_cached, head, heads, heads_reverse, list, records,
    salvaged_records,
};
pub use references::{BlobRef, Shard, blobs, blobs_in, refers_to};
pub use repair::{Owner, ValueRecord, copy_destination, copy_for_peer, owners, repair};
use sessions::Sessions;
pub use settings::{Setting, SettingValues, Settings, SettingsChange, settings};
pub use sharing::{SHARED_MIN_BYTES, SHARERS_MAX, Transfer, second_copy_bytes};
use table::{Table, end_of_prefix};
pub use transactions::{
    Check, InvalidTransaction, TRANSACTION_KEYS_MAX, TRANSACTION_MAX_BYTES, Transaction, TransactionWrite,
};
pub use trash::{
    Departure, PurgeCause, PurgedFiles, TRASHES_MAX, Trash, TrashEntry, TrashList, TrashPosition,
    Whereabouts, is_short_lived, live_copy, moved_copy, newest_entry_with_blob, newest_trash_ids,
    next_trash_entry, trash, trash_entries, trash_entry, trash_ids_after, trashed_record, trashes,
    whereabouts,
};
use trust::TrustRecords;
pub use trust::{
    AUTHORITIES_MAX, AUTHORITY_MAX_BYTES, AuthorityRecord, LOGIN_NAME_MAX_BYTES, TOKENS_MAX, TokenGrant,
    TokenId, TokenRecord, Trust, TrustChange, TrustOutcome, token, tokens, trust,
};
pub use uploads::{PARTS_MAX, Part, PartSet, UPLOADS_MAX, Upload, UploadChange, parts, upload, uploads};
use values::NewValue;

use crate::Origin;

/// The working state while a run of log entries is applied: the writes that the store does not have yet,
/// caches that let later entries see these writes, and the effects to report.
struct ApplyBatch<'a> {
    store: &'a dyn StateStore,
    rules: Rules,

    /// The keys that this batch has put or deleted, as they are now; `None` if deleted.
    keys: HashMap<&'a [u8], Option<RecordHeader>, Xxh3DefaultBuilder>,
    sessions: Sessions,
    /// The configuration as this batch left it, once it has read or changed it.
    membership: Option<Option<Membership>>,
    /// The trust records, once this batch has read or changed them.
    trust: Option<TrustRecords>,
    /// The age indexes that this batch has looked up, by bucket; `None` for a bucket without rules.
    age_indexes: HashMap<Vec<u8>, Option<age_index::AgeIndex>, Xxh3DefaultBuilder>,
    pictures: pictures::PendingIndexWrites,
    trash: trash::TrashCache,
    sharers: sharing::PendingSharers,
    /// The active feature level, once this batch or an earlier one has read it.
    level: Option<u32>,
    /// The time by which values expire, once this batch has read it.
    expiry_time: Option<u64>,
    counters: Counters,

    /// The encoded command of the entry that is being applied.
    entry: Bytes,
    /// The origin of that command, or the default if it has none.
    origin: Origin,

    /// The last entry that `counters` and `writes` include.
    through: LogId,
    /// The last entry that the store includes.
    stored: LogId,
    /// The writes of the entries after `stored`. Their order is part of the state hash.
    writes: Vec<Write>,
    buffers: buffers::BufferPool,

    // The effects to report. `Applied` describes these fields.
    blobs: Vec<BlobRef>,
    changes: Changes,
    released: Vec<[u8; 32]>,
    touched: Vec<Shard>,
    changes_access: bool,
    raised_level: u32,
    revoked_logins: Vec<u64>,
}

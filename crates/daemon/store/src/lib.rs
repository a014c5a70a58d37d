//! The store as gRPC, HTTP and FTP see it. A protocol parses a request, gets a [`Handle`] for its
//! [`Principal`], calls the handle, and maps the [`Error`] to its own errors.
//!
//! A handle takes care of the concerns that all protocols share:
//! - **Read barrier.** A barrier waits until this node has applied every acknowledged write. A handle serves
//!   one request. Its first read waits for a barrier, and so does the first read after each of its writes. A
//!   [`Keyring`] passes its barrier on, so authenticating costs no second one.
//! - **Permissions.** Every operation checks the principal. Access keys see only keys in buckets.
//! - **Limits.** Values that can never fit are rejected early, and large transfers need a permit.
//! - **Metrics.** `get`, `head` and a `latest` that finds nothing count as reads, and a streamed value as an
//!   upload. The leader counts writes.
//! - **Outcomes.** The node learns of each upload that is stored, fails or hangs.
//!
//! gRPC's batched calls are the exception: they check permissions and submit writes themselves, and only
//! build their commands with the module `batch`. Their reads use [`Store::look_up`].
//!
//! Writes are relayed to the leader, unless the client follows redirects itself ([`Handle::at_leader`]).
//! Several lookups after one barrier go through a [`View`]. The replicated state itself never leaves this
//! crate.

mod access_keys;
mod albums;
pub mod batch;
mod buckets;
mod camera_picture;
mod camera_refusals;
mod cameras;
mod change_signal;
mod content_hash;
mod cors;
mod download;
mod error;
#[cfg(any(test, feature = "testing"))]
pub mod fixture;
mod folders;
pub mod gallery;
mod handle;
mod https;
pub mod keys;
mod lookups;
pub mod media_probe;
pub mod media_type;
mod mirrors;
mod multipart;
mod old_files;
mod principal;
mod read;
mod receivers;
mod recently_trashed;
mod restore_bucket;
mod restore_folder;
mod secrets;
mod trash;
mod truncation;
mod upload;
mod upload_ids;
mod upload_outcomes;
mod view;
mod write;

pub use access_keys::{KeyActivity, Keyring, RotatedKey};
pub use albums::{ADDED_NAME_MAX_BYTES, AddedFile, LATEST_NAME};
pub use camera_refusals::{record_failed_call, record_refusal};
pub use cameras::{AddedCamera, CameraName, CameraStatus, NewCamera};
pub use change_signal::{ChangeSignal, WatchedKeys};
pub use content_hash::hash_of_value;
pub use cors::{InvalidCors, check_cors};
pub use download::Download;
pub use error::{Error, Result, optional, visible};
pub use folders::{FolderEntry, FolderIter};
pub use handle::{Handle, Store};
pub use lookups::Lookup;
pub use node::data::objects::bucket_name::check_bucket_name;
pub use node::{
    clock::now,
    data::objects::{KEPT, KEPT_BUCKET},
};
pub use principal::{Access, Principal};
pub use read::Object;
pub use recently_trashed::RecentlyTrashed;
pub use replica::state::CAMERA_BUCKET;
pub use replica::{
    Condition, Etag, HEADERS_MAX_BYTES, INLINE_VALUE_MAX_BYTES, Key, Metadata, Value, WallTime,
    state::{
        AccessKey, AccessRole, Bucket, BucketRules, Camera, Check, CorsRule, Head, HeadValue, Meta,
        PARTS_MAX, Part, Record, TransactionWrite, Trash, Upload as Multipart, WhenFull,
    },
};
pub use restore_folder::{RestorePosition, RestoreStep};
pub use trash::{RestoreOutcome, TrashedFile};
pub use upload::{Upload, UploadedValue};
pub use upload_ids::UploadIds;
pub use view::View;

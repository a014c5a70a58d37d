//! Talks to a rusty-kv cluster through any of its nodes.
//!
//! ```no_run
//! # async fn example() -> Result<(), client::Error> {
//! use client::{Client, Options, Targets};
//! let client = Client::connect(Targets::Find, Options::default()).await?;
//! client.set(b"my_key", "Hello World", None).await?;
//! # Ok(()) }
//! ```
//!
//! `docs/client-library.md` is the guide, and `examples/quickstart.rs` a complete program.
//!
//! Promises:
//! - An [`Error`] says what became of the request: not executed, rejected, or outcome unknown. A request that
//!   is known not to have been executed is sent again, to any node, until the deadline. The caller therefore
//!   does not notice an election.
//! - A write takes effect at most once. It is sent again even if its answer was lost, with the same serial
//!   number in the same session, by which the cluster recognises the attempts of one write. The answer is
//!   then the result of the attempt that took effect. The outcome is unknown only if no answer arrives by the
//!   deadline, or if the cluster has forgotten the session meanwhile.
//! - Every call ends by its deadline: [`Options::timeout`], or for streamed data [`Options::stall`] without
//!   progress.
//! - A dead node (no answer, no reset) costs a client about a second, and only once. A slow link is not
//!   taken for a dead one.
//! - Every node has to identify itself before it is used. Nodes of another cluster are never used, whatever
//!   address they have taken over. Neither are nodes that are too old, except in a survey or a stale snapshot,
//!   and in calls that name their node.
//! - Small calls share one stream per connection, many at a time, whichever clone of a [`Client`] makes them.
//! - Memory use does not grow with the size of a value or the length of a listing.
//! - A downloaded file appears under its name only after its hash was verified. Whatever is downloaded into a
//!   [`Folder`] stays in it.
//!
//! Not included: exactly-once requests about the membership. They name the wanted state, so they can be
//! repeated.

mod address_cache;
mod admin;
mod backup;
mod client;
mod cluster_id;
mod connection;
mod error;
#[doc(hidden)]
pub mod explain;
mod fault;
pub mod find;
#[doc(hidden)]
pub mod home;
mod list;
mod locks;
mod login;
mod meta;
mod options;
mod random;
mod refresh;
mod survey;
mod transact;
mod transfer;
pub mod view;
pub mod watch;
mod web_port;
mod wording;

pub use address_cache::AddressCache;
pub use admin::{
    members::{Change, Changed, Compacted, Stage},
    objects::NewAccessKey,
};
pub use backup::{Snapshot, SnapshotError};
pub use client::{Client, Deleted, Targets, Value, Written};
pub use cluster_id::ClusterId;
pub use discovery::{Peer, parse_peers};
pub use error::{Error, Kind};
pub use fault::NodeError;
pub use find::{Seen, discover};
pub use list::{Item, Listing};
pub use locks::{Answer, Lock, LockHolder, LockQueue};
pub use login::{
    admission,
    export::{ExportLoginRequest, ExportedLogin},
    file::{Login, Logins},
};
pub use meta::{Condition, Meta, WallTime};
pub use options::Options;
pub use proto::v1::Reason;
pub use survey::Survey;
pub use transact::{Check, Transacted, Transaction};
pub use transfer::{
    copy::{Copied, Moved},
    folder::{Folder, Found, hash_of},
    sink::Sink,
    source::Source,
    upload::Ready,
};
pub use view::{ClusterView, Intent, LostView, MemberView, PendingView, Standing, Verdict};

// Only the command line needs the hidden items.
#[doc(hidden)]
pub use {
    admin::alerts::local_alerts,
    backup::SavedValue,
    cluster_id::matches_cluster,
    fault::Effect,
    transfer::stdio as standard,
    web_port::web_port_error,
    wording::{Wording, set_wording},
};

/// Values up to this size travel in one message and live in the database; larger ones are streamed.
pub const INLINE_VALUE_BYTES: usize = 64 * 1024;
/// The maximum length of a key.
pub const KEY_BYTES: usize = 4096;
/// The maximum number of a value's bytes in one message of a stream.
pub const CHUNK_BYTES: usize = 256 * 1024;

/// Called as data moves, with the number of bytes done and the total if it is known.
pub type Progress<'a> = &'a mut (dyn FnMut(u64, Option<u64>) + Send);

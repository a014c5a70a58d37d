//! One member of the cluster without sockets or threads: persist, then acknowledge, then apply, then reply.
//!
//! [`Replica`] puts a key-value state machine around the Raft core. Inputs come in (ticks, messages, client
//! requests, completions of work that threads did), [`Effects`] go out (what to persist, send, apply, read
//! from the log, and which clients to answer). It calls no disk itself, so its clock never waits for one.
//!
//! - [`Command`], [`Key`]: the clients' writes, as the log stores them;
//! - [`CommandProperties`], [`levels`]: when and by whom each command may be proposed, and how it is applied;
//! - [`state`]: the layout of the state, and the functions that apply entries to it and read it;
//! - [`TrustChange`], [`Trust`]: which nodes and clients the cluster admits, kept in the same state;
//! - [`Metadata`]: a value's write time, ETag and HTTP headers;
//! - [`blobs`]: which blobs (large values, stored as files) a member lacks, and which it may no longer need;
//! - [`Formation`]: how new nodes form a cluster.
//!
//! Not included: threads, sockets, files, wire types and the bytes of blobs (here it only matters whether a
//! quorum has reported that it has them).

pub mod blobs;
mod error;
mod formation;
mod hashes;
mod key;
pub mod levels;
mod log_retention;
mod member;
mod object;
pub mod state;
mod value;

pub use error::{Error, Malformed};
pub use formation::{Formation, Plan, Sighting, Step};
pub use key::{KEY_MAX_BYTES, Key, KeySize};
pub use log_retention::LogLimits;
pub use member::{
    ApplyJob, BlobAcks, Contradiction, Effects, Failure, Input, Limits, Replica, Reply, SuspectReason, Ticket,
};
pub use object::{Etag, HEADERS_MAX_BYTES, Metadata, WallTime};
pub use state::{
    AuthorityRecord, TokenGrant, TokenId, TokenRecord, Trust, TrustChange, TrustOutcome,
    command::{Command, Operation, Stamp},
    command_properties::{Batching, CommandProperties, NewData, Proposer},
    origin::{Actor, Origin},
};
pub use value::{Condition, INLINE_VALUE_MAX_BYTES, Value};

/// The feature level of this version: it understands the commands and records of this level and of all below.
/// Nodes that announce no level have level 0.
pub const LEVEL: u32 = 13;

/// The lowest feature level at which this version serves. A log may begin below it, and is replayed by the rules
/// of its levels; a leader then raises the level before anything else.
pub const FLOOR: u32 = 12;

//! Benchmarks of a real cluster on this machine.
//!
//! - Clients are closed loops: each sends its next request when the last was answered. They share a fixed
//!   number of connections, or have one each; the same for every store measured.
//! - Servers and clients share the machine, so a client's CPU time counts against its store. The part of the
//!   loops that all stores share is kept small: the random bytes are generated in advance, so a request only
//!   derives a key and slices a value.
//! - Clients do not preempt servers (see [`use_batch_scheduling`]), because in production they share no
//!   processor.
//! - Keys and values are random bytes. Every write adds a new key until there are [`KEYS`], and every read
//!   asks for an existing one, so no store profits from compression, overwrites or missing keys.
//! - Bytes written come from the disk's own counter, read once the store is idle, because a database keeps
//!   writing after its clients have gone. Data that is still in memory then, a few MiB of 200, is not
//!   counted.

mod capped;
mod closed_loop;
mod corpus;
mod cpu;
mod failover;
mod files;
mod garage;
mod growth;
mod h2load;
mod handshakes;
mod http;
mod idle;
mod interleaved;
mod links;
mod memory_cap;
mod pictures;
mod plug;
mod report;
mod scheduling;
mod sd_card;
mod size;
mod stores;
mod thumbnails;
mod upload;

pub use capped::capped;
pub use closed_loop::{Kind, Stats, Until, closed_loop};
pub use corpus::{Corpus, KEY_BYTES, KEYS, PAYLOAD_BYTES, VALUE_BYTES};
pub use failover::failovers;
pub use files::files;
pub use growth::{catch_up, growth, million};
pub use h2load::h2load;
pub use handshakes::{Handshakes, handshakes};
pub use http::over_http;
pub use idle::idle;
pub use interleaved::{Load, Measured, WRITES_MIN, interleave};
pub use links::weak_links;
pub use pictures::Pictures;
pub use plug::pulled_plug;
pub use report::{Line, Table, row};
pub use scheduling::use_batch_scheduling;
pub use size::{Amount, Grown, Scale, size};
pub use stores::{Api, Caller, Connections, Etcd, Nats, Noop, OtherStore, RustyKv, Store};
pub use thumbnails::thumbnails;
pub use upload::{IMAGE_BYTES, Uploads, uploads};

//! The program `rusty-kvd`, which runs a [`node`].
//!
//! - `process` has the command line, the node's start and end, and its log output;
//! - `wiring` connects the node to RocksDB, and to gRPC, HTTP and FTP;
//! - `failover` keeps the cluster's shared address on a healthy board.

pub mod failover;
pub mod process;
pub mod wiring;

pub use process::args;

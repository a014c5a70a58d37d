//! Transfers of large values between files and the cluster.
//!
//! - `upload` sends the bytes of a `source`; `change_detection` notices if a file changes meanwhile.
//! - `download` writes a value to a `sink`. The bytes for a file wait in a `partial_file`, and once verified
//!   become the `target`, or a file of a `folder`. A `partial_writer` fills and closes the partial file.
//! - `outgoing` is one attempt to stream a value, and `local_io` keeps a slow file from counting as a stall.
//! - `copy` copies a value inside the cluster.
//! - `stdio` detects closed standard streams, and `file_name` explains why a disk refuses a name.

pub mod change_detection;
pub mod copy;
pub mod download;
mod file_name;
pub mod folder;
pub mod local_io;
pub mod outgoing;
pub mod partial_file;
mod partial_writer;
mod permissions;
pub mod sink;
pub mod source;
pub mod stdio;
pub mod target;
pub mod upload;

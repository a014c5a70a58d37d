//! Transfers of large values between files and the cluster.

pub mod change_detection;
pub mod copy;
pub mod download;
mod file_name;
pub mod folder;
pub mod partial_file;
pub mod sink;
pub mod source;
pub mod stdio;
pub mod target;
pub mod upload;

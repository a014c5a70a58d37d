//! Transfers of large values between files and the cluster.

pub mod copy;
pub mod download;
mod file_name;
pub mod folder;
pub mod part;
pub mod sink;
pub mod source;
pub mod standard;
pub mod target;
pub mod upload;
pub mod watched;

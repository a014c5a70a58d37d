//! Cameras and their pictures: capture, folders, thumbnails and archives. In most tests a board dies meanwhile.

pub mod archives;
mod cameras;
mod capture;
mod capture_disks;
mod cli;
mod folders;
pub mod png;
mod sync_watch;
mod thumbnail_cache;
mod thumbnails;

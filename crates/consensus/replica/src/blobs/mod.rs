//! Tracks how the blobs on a member's disk differ from those that its state refers to. A *blob* is a large
//! value or one part of an upload, stored as a file named by its hash.
//!
//! `MissingBlobs` lists the blobs to fetch, and `GarbageBlobs` those that may be unreferenced. Both lists are
//! updated as entries are applied, so their cost depends on the changes and not on the amount stored. Both
//! are bounded: a blob that does not fit is remembered by its [`Folder`], and found again by listing that
//! folder.
//!
//! The caller does the work on the disk. It takes items from a list, and hands back the unfinished ones.

mod garbage;
mod missing;

pub use garbage::{GarbageBlobs, GarbageCandidates};
pub use missing::MissingBlobs;

/// One of the 256 folders of blobs, identified by the first byte of their hashes.
pub type Folder = u8;
/// The hash of a blob.
pub type Hash = [u8; 32];

fn all_folders<T: FromIterator<Folder>>() -> T {
    (0..=Folder::MAX).collect()
}

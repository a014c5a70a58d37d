//! What a member knows about the difference between the blobs on its disk and those that its state refers to.
//!
//! Both lists follow apply, so their cost depends on what changes and not on what is stored. Both are bounded: what
//! does not fit is remembered by its [`Folder`], and found again by listing that folder.
//!
//! The caller does the work on the disk. It takes items from a list, and hands back those that are not settled.

mod garbage;
mod missing;

pub use garbage::{GarbageBlobs, GarbageCandidates};
pub use missing::MissingBlobs;

/// The first byte of a blob's hash.
pub type Folder = u8;
/// The hash of a blob.
pub type Hash = [u8; 32];

fn all_folders<T: FromIterator<Folder>>() -> T {
    (0..=Folder::MAX).collect()
}

//! Rereads the blobs and the state on this disk to find corruption.
//!
//! - [`Rounds`] does so continuously and slowly: everything is read within a month;
//! - [`verify_now`] reads everything at once, when an operator asks for it.
//!
//! A damaged blob counts as missing from then on, and the blob fetcher fetches another copy. The damaged file
//! stays until an intact one replaces it, so nothing is lost if no other node has the blob.

mod check;
mod database;
mod now;
mod progress;
mod rounds;

pub use check::BlobChecker;
pub use now::verify_now;
pub use progress::{Progress, Scrub};
pub use rounds::Rounds;

//! Rereads the blobs and the state on this disk to find corruption.
//!
//! - [`BackgroundScrub`] does so continuously and slowly: everything is read within a month;
//! - [`verify_now`] reads everything at once, when an operator asks for it.
//!
//! A damaged blob counts as missing from then on, and the blob fetcher fetches another copy. The damaged file
//! stays until an intact one replaces it, so nothing is lost if no other node has the blob.

mod background;
mod check;
mod database;
mod on_demand;
mod progress;
#[cfg(test)]
pub(super) mod unreadable_state;

pub use background::BackgroundScrub;
pub use check::BlobChecker;
pub use on_demand::verify_now;
pub use progress::{Scrub, ScrubProgress};

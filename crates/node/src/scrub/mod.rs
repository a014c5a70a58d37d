//! Reads the blobs and the state on this disk again, to find what the disk has damaged.
//!
//! - [`keep_verified`] does so all the time, slowly: everything is read within a month;
//! - [`verify_now`] reads everything at once, when an operator asks for it.
//!
//! A damaged blob counts as missing from then on, and the keeper of the blobs fetches another one. The damaged
//! file stays until an intact one replaces it, so nothing is lost if no other node has the blob.

mod check;
mod database;
mod now;
mod rounds;

pub use now::verify_now;
pub use rounds::keep_verified;

//! Finds damage on this disk, and repairs it from the other members.
//!
//! - [`scrub`] rereads the blobs and the state;
//! - `value_repair` replaces single damaged values of the state with the copies of peers;
//! - `state_repair` fetches the whole state from the leader if its tables are damaged.
//!
//! A damaged blob counts as missing, so [`blobs`](crate::blobs) fetches it like any other.

pub mod scrub;
pub(crate) mod state_repair;
pub(crate) mod value_repair;

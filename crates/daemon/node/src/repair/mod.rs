//! Finds damage on this disk, and restores what is damaged or missing from the other members.
//!
//! - [`scrub`] rereads the blobs and the state, and [`damage`] lists what is known to be damaged;
//! - `value_repair` replaces single damaged values of the state with the copies of peers;
//! - `state_repair` fetches the whole state from the leader if its tables are damaged;
//! - `snapshots` sends the whole state to a member that lacks too much of the log.
//!
//! A damaged blob counts as missing, so [`blobs`](crate::blobs) fetches it like any other.

pub mod damage;
pub mod scrub;
pub(crate) mod snapshots;
pub(crate) mod state_repair;
pub(crate) mod value_repair;

//! Transfer of the whole state to a node that lacks too much of the log.
//!
//! The leader makes a frozen copy of its state and offers it. The peer fetches it page by page, in key order,
//! into a separate state that has no effect until the peer's log refers to it. An interrupted transfer
//! continues after the last key received, as long as the same copy is offered.
//!
//! Invariants:
//! - Every page is checked when it arrives, and the whole copy before it becomes durable. Position and
//!   membership are read from the copy itself.
//! - A staged snapshot is durable before the core learns of it.

mod fetch;
mod free_old_data;
mod receiver;
mod serve;
mod space_guard;
mod space_wait;

pub use crate::convert::page::{Digest, crc_of};
pub use fetch::SnapshotFetcher;
pub use free_old_data::free_old_data_when_short;
pub use receiver::{ReceiveError, Shortage, SnapshotReceiver};
pub use serve::{send_copy, send_offered_copy};
pub use space_guard::guard_transfers;
pub use space_wait::SpaceWait;

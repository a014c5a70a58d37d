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

mod aside;
mod fetch;
mod guard;
mod receiver;
mod serve;
mod space_wait;

pub use crate::convert::page::{Digest, crc_of};
pub use aside::clear_aside_when_short;
pub use fetch::Fetcher;
pub use guard::guard_transfers;
pub use receiver::{Shortage, SnapshotReceiver, Untaken};
pub use serve::{give, give_offered};
pub use space_wait::SpaceWait;

//! What this node knows of the other nodes: their identities, their addresses, and which streams are up.

mod address;
mod book;
mod cache;
mod candidate;
mod clones;
mod nodes;
mod split;
mod streams;

pub use address::Address;
pub use book::AddressBook;
pub use cache::AddressCache;
pub use candidate::{Origin, Speed};
pub(crate) use clones::CloneSuspects;
pub(crate) use split::{SplitClaim, SplitSuspects};
pub use streams::{PeerStreams, StreamGuard};

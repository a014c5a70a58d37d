//! What this node knows of the other nodes: their identities, their addresses, and which streams are up.

mod address;
mod book;
mod cache;
mod candidate;
mod nodes;
mod streams;
mod suspects;

pub use address::Address;
pub use book::AddressBook;
pub use cache::AddressCache;
pub use candidate::{Origin, Speed};
pub use streams::{PeerStreams, StreamGuard};
pub(crate) use suspects::{CloneSuspects, SplitClaim, SplitSuspects, Unconfirmed};

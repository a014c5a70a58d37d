//! The other nodes: their identities, their addresses, and the streams to them.

mod address;
mod book;
mod dial;
pub mod lan;
mod link;
mod locate;
mod memory;
mod outbound;
mod streams;

pub use crate::convert::{Identity, PROTOCOL_VERSION};
pub use address::Address;
pub use book::{Book, Origin};
pub use dial::{DialError, Dialed, PEER_MESSAGE_MAX_BYTES, dial, dial_for_blobs, dial_known};
pub use link::Link;
pub use locate::{identify, locate};
pub use memory::Memory;
pub use outbound::{NewPeer, Outbound};
pub use streams::Streams;

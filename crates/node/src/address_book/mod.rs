//! What this node knows of the other nodes: their identities, their addresses, and which streams are up.

mod address;
mod book;
mod clones;
mod memory;
mod streams;

pub use address::Address;
pub use book::{Book, Origin};
pub(crate) use clones::Clones;
pub use memory::Memory;
pub use streams::Streams;

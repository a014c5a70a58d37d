//! The other nodes: their identities, their addresses, and the streams to them.

mod backlog;
mod clones;
mod dial;
mod http_addresses;
pub mod lan;
mod link;
mod listen;
mod locate;
mod name_claim;
mod shared_name;
mod socket;
mod statuses;

pub use clones::watch_for_clones;
pub use dial::{
    DialError, PEER_MESSAGE_MAX_BYTES, PeerConnection, dial, dial_for_blobs, dial_known, dial_link,
    dial_services,
};
pub use http_addresses::{http_address_of, http_addresses, public_address, public_host};
pub use link::Link;
pub use listen::listen;
pub use locate::{identify, locate};
pub use shared_name::{holds_shared_address, shared_endpoint};
pub use statuses::{StatusPoller, status_of};

//! The other nodes: their identities, their addresses, and the streams to them.

mod backlog;
mod clones;
mod dial;
mod firewall;
mod http_addresses;
pub mod lan;
mod link;
mod listen;
mod locate;
mod name_claim;
mod polled;
mod shared_name;
mod split;
mod statuses;

pub use clones::watch_for_clones;
pub use dial::{
    DIAL_TIMEOUT, DialError, PEER_MESSAGE_MAX_BYTES, PeerConnection, dial, dial_known, dial_link, dial_links,
    dial_services, is_in_contact, leader_connection, race_dials,
};
pub use firewall::watch_for_firewall;
pub use http_addresses::{http_address_of, http_addresses, public_address, public_host};
pub use link::Link;
pub use listen::listen;
pub use locate::{identify, locate};
pub use polled::PolledConnection;
pub use shared_name::{holds_shared_address, shared_endpoint};
pub use split::{suspect_split, watch_for_split};
pub use statuses::{StatusPoller, status_of};

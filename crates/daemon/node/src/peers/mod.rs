//! The other nodes: their identities, their addresses, and the streams to them.
//!
//! - `address_book` knows which node was found at which address; [`lan`] and `locate` fill it;
//! - `dial` connects to a peer, and [`service`] answers the peers' calls;
//! - `link` sends Raft's messages to a peer, and `listen` receives them;
//! - `statuses` polls the other members;
//! - [`relay`] and [`relay_stream`] carry a follower's writes to the leader;
//! - `clones`, `split` and `firewall` detect copied cards, a second cluster, and blocked ports;
//! - `shared_name` and `name_claim` announce the name that the boards share.

pub(crate) mod address_book;
mod backlog;
mod clones;
mod dial;
mod firewall;
mod http_addresses;
pub mod lan;
pub mod leader_contact;
mod link;
mod listen;
mod locate;
mod name_claim;
mod polled;
pub mod relay;
pub mod relay_stream;
pub mod service;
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

//! Finds nodes, by mDNS or from a fixed list of addresses.
//!
//! `Discovery` announces this node's `Record` on the interfaces of a `Scope`. Its `Browser` reports each
//! other node as a `Sighting`: a record and addresses. A client calls `find` instead. The packets are handled
//! by the *daemon*, the background thread of the `mdns_sd` crate.
//!
//! Promises:
//! - Everything here is a **hint**. A sighting says "somebody claims that this node answers there"; the
//!   handshake proves it when the node is dialled. Membership comes only from the log: a node that says
//!   goodbye, or is not heard from for hours, is still a member.
//! - Text from the network is parsed once, into types whose fields are bounded and printable, or refused with
//!   a reason. Parsing never panics.
//! - An unchanged sighting of another node is reported once. A node reports itself only on request.
//! - Interfaces are chosen before anything is announced. In [`Scope::Loopback`] all announcements and queries
//!   stay on 127.0.0.1.
//! - Errors name the interfaces tried.
//!
//! Not included: remembering addresses, dialling, choosing among clusters.

mod announce;
mod browse;
mod discovery;
mod error;
mod find;
mod fixed;
mod host_name;
mod interfaces;
mod mdns_state;
mod name;
mod record;
mod sighting;

pub use browse::{Browser, Event};
pub use discovery::Discovery;
pub use error::Error;
pub use find::find;
pub use fixed::{BadPeer, DEFAULT_PORT, Peer, parse_peers};
pub use host_name::{HostName, resolve};
pub use interfaces::Scope;
pub use name::{BadName, CLUSTER_NAME_BYTES, ClusterName, NODE_NAME_BYTES, NodeName};
pub use record::{Malformed, PROTOCOL_VERSION, Record, State, TXT_LIMIT_BYTES};
pub use sighting::Sighting;

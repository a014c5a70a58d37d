//! Attacks on a closed cluster from the same network: forged credentials, relays, false mDNS messages, floods
//! of all kinds.
//!
//! - Every attack runs in its own network at a low priority. A real attacker's machine has its own
//!   processors, so on this shared machine the nodes must come first.
//! - An attack only acts and reports the result. The test decides whether the result is acceptable.
//! - Every attack is limited in time, connections and bytes.

mod connections;
mod flood;
mod forger;
mod host;
mod probe;
mod relay;
mod spoofer;
mod target;
mod wire;

pub use connections::{Crowd, Manner};
pub use flood::{Flood, Toll};
pub use forger::Forger;
pub use host::Outpost;
pub use probe::{Door, knock_as_node, knock_as_user};
pub use relay::Relay;
pub use spoofer::Liar;
pub use target::Siege;
pub use wire::Wire;

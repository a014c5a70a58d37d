//! Attacks on a closed cluster from the same network: forged credentials, relays, false mDNS messages, floods
//! of all kinds.
//!
//! - Every attack runs in its own network at a low priority. A real attacker's machine has its own
//!   processors, so on this shared machine the nodes must come first.
//! - An attack only acts and reports the result. The test decides whether the result is acceptable.
//! - Every attack is limited in time, connections and bytes.

mod crowd;
mod door;
mod flood;
mod forger;
mod liar;
mod outpost;
mod relay;
mod siege;
mod wire;

pub use crowd::{Crowd, Manner};
pub use door::{Door, knock_as_node, knock_as_user};
pub use flood::{Flood, Toll};
pub use forger::Forger;
pub use liar::Liar;
pub use outpost::Outpost;
pub use relay::Relay;
pub use siege::Siege;
pub use wire::Wire;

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

pub use connections::{Behavior, ConnectionFlood};
pub use flood::{Flood, FloodStats};
pub use forger::Forger;
pub use host::AttackHost;
pub use probe::{Probe, probe_as_node, probe_as_user};
pub use relay::Relay;
pub use spoofer::Spoofer;
pub use target::Target;
pub use wire::Wire;

//! The settings that cameras rely on, as a matter of the whole cluster. `live_state::settings` has the values in effect.
//!
//! - `change`: stores new values, unless a member objects; `validate`: this board's objections; `arp`: finds other
//!   devices;
//! - `publish_local`: tells the cluster what boards have in their own files.

mod arp;
mod change;
mod publish_local;
mod validate;

pub use change::set;
pub(crate) use publish_local::publish_local_settings;
pub use validate::{objections, own_use_of};

//! Values as clients of this node see them, whichever node leads: storing them, reading them, and changing
//! what belongs to them.
//!
//! The command line finds the leader itself and repeats its requests there. HTTP clients cannot: their request
//! comes once, at any node. So this node does for them what the command line does for its user.

mod expiry;
mod intake;
mod outgoing;
mod relay;

pub use expiry::expire_uploads;
pub use intake::{Confirmed, Intake, Received, Unreferenced};
pub use outgoing::{Outgoing, outgoing, outgoing_blobs};
pub use relay::{write, write_here};

/// The bucket of what people want to keep. No rule deletes anything there.
pub const KEPT_BUCKET: &str = "kept";
/// What its keys begin with.
pub const KEPT: &str = "kept/";

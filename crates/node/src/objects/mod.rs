//! Stores and reads values and changes their metadata for this node's clients, whichever node leads.
//!
//! The command line finds the leader itself and retries there. HTTP and plain gRPC clients do not: they send a request once, to
//! any node. So this node forwards and retries on their behalf.

mod abandoned_uploads;
pub mod bucket_name;
mod forward;
mod incoming;
mod outgoing;
mod proposal;
mod relay;
mod threshold;

pub use abandoned_uploads::expire_uploads;
pub use incoming::{ConfirmedBlob, IncomingValue, ReceivedValue};
pub use outgoing::{OutgoingValue, is_lost, outgoing, outgoing_blobs};
pub use proposal::{Proposal, expiry_clock_now};
pub use relay::{write, write_for_plain_client, write_here, write_proposal};

/// The bucket for what users want to keep. No rule deletes anything there.
pub const KEPT_BUCKET: &str = "kept";
/// The prefix of its keys.
pub const KEPT: &str = "kept/";

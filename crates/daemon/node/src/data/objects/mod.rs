//! Stores and reads values and changes their metadata for this node's clients, whichever node leads.
//!
//! The command line finds the leader itself and retries there. Other clients send a request once, to any
//! node, so this node forwards and retries on their behalf. A write takes one of three routes:
//!
//! | route   | client                      | function                  | attempts                         |
//! |---------|-----------------------------|---------------------------|----------------------------------|
//! | direct  | gRPC that follows redirects | `write_for_direct_client` | on this node only                |
//! | relayed | HTTP, FTP, the node itself  | `write`, `write_proposal` | repeated, at any leader          |
//! | plain   | gRPC without a session      | `write_for_plain_client`  | direct if possible, else relayed |
//!
//! A direct upload that outlasts its node's leadership is relayed too, with the client's stamp; see `deposed`.

mod abandoned_uploads;
pub mod bucket_name;
mod deposed;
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
pub use relay::{write, write_for_direct_client, write_for_plain_client, write_here, write_proposal};

/// The bucket for files that users want to keep. No rule deletes anything there.
pub const KEPT_BUCKET: &str = "kept";
/// The prefix of the keys in `KEPT_BUCKET`.
pub const KEPT: &str = "kept/";

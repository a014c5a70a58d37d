//! Reaches the cluster, and asks it what several commands need to know.
//!
//! - `connect`: finds the cluster; `refusal`: explains refusals whose cause is on this machine;
//! - `dropouts`: how long a transfer waits for a network that is down;
//! - `survey`: asks all nodes for their status; `membership`: the progress of a membership change;
//! - `folders`: keys seen as a tree of folders;
//! - `lost_blobs`: downloads of blobs that may have no intact copy.

pub mod connect;
pub mod credentials;
pub mod dropouts;
pub mod folders;
pub mod lost_blobs;
pub mod membership;
pub mod refusal;
pub mod survey;

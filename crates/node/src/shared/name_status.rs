//! What this node does about `network.shared_name`, for its status.

use std::net::IpAddr;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NameStatus {
    pub is_announced: bool,
    /// The address of a host outside the cluster that has the name.
    pub conflict: Option<IpAddr>,
}

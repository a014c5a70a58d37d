//! The settings of a client.

use std::time::Duration;

use crate::login::file::Login;

/// The settings of a client: its time limits, its cluster and its login.
#[derive(Clone, Debug)]
pub struct Options {
    /// The time limit for a call that moves at most 64 KiB, and for finding the cluster.
    pub timeout: Duration,
    /// How long an upload or download may go without a new byte moving. Waiting for a local file does not count.
    pub stall: Duration,
    /// Name of the cluster, or the beginning of its id in hex; needed only where several are in sight.
    pub cluster: Option<String>,
    /// Whether to save the addresses of the cluster's nodes in a file, for networks that lose multicast.
    pub remember: bool,
    /// The user's login to a closed cluster; `None` for an open cluster.
    pub login: Option<Login>,
    /// Number of connections to each node, which calls use in turn. One connection serves a thousand calls at
    /// a time.
    pub connections: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            timeout: Duration::from_secs(10),
            stall: Duration::from_secs(30),
            cluster: None,
            remember: false,
            login: None,
            connections: 1,
        }
    }
}

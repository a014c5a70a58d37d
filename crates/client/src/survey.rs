//! The result of asking every node for its status.

use discovery::Peer;
use proto::v1::StatusResponse;

use crate::fault::NodeError;

/// The nodes' answers, and the addresses that gave none. This needs no quorum: each node answers for itself.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// One answer per node, with the address that answered.
    pub answers: Vec<(Peer, StatusResponse)>,
    pub silent: Vec<(Peer, NodeError)>,
}

impl Survey {
    /// Why the node at one of these addresses has not answered.
    pub fn why_silent(&self, addresses: &[String]) -> Option<&NodeError> {
        let silent = |address: &String| {
            self.silent.iter().find(|(peer, _)| peer.to_string() == *address).map(|(_, failure)| failure)
        };
        addresses.iter().find_map(silent)
    }
}

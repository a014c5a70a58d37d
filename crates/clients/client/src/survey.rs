//! The result of asking every node for its status.

use discovery::Peer;
use proto::v1::StatusResponse;

use crate::fault::NodeError;

/// The nodes' answers, and the addresses that gave none. This needs no quorum: each node answers for itself.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// One answer per node, with the address that answered.
    pub answers: Vec<(Peer, StatusResponse)>,
    /// The addresses that gave no usable answer, each with the reason.
    pub silent: Vec<(Peer, NodeError)>,
}

/// Returns whether `peer` is the name or the address that this node shares with the others, and so not its
/// own.
pub(crate) fn is_failover_address(peer: &Peer, status: &StatusResponse) -> bool {
    status.shared.as_ref().is_some_and(|shared| {
        let host = peer.host.to_ascii_lowercase();
        let label = [".local", ".lan", ".home.arpa"].iter().find_map(|domain| host.strip_suffix(domain));
        host == shared.address || label == Some(shared.name.as_str())
    })
}

impl Survey {
    /// Returns why a node has not answered: the failure of the first of its `addresses` that has one.
    pub fn why_silent(&self, addresses: &[String]) -> Option<&NodeError> {
        let failure_at = |address: &String| {
            self.silent.iter().find(|(peer, _)| peer.to_string() == *address).map(|(_, failure)| failure)
        };
        addresses.iter().find_map(failure_at)
    }
}

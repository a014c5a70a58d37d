//! What a node says about itself when asked. These are unproven claims; membership is decided elsewhere.

use raft::NodeId;
use replica::Sighting;

/// The version of the protocol between nodes that this program speaks.
pub const PROTOCOL_VERSION: u32 = discovery::PROTOCOL_VERSION as u32;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub protocol_version: u32,
    pub id: NodeId,
    /// A random number, drawn at each start of the process.
    pub boot: u64,
    pub cluster_name: String,
    /// The cluster that the node belongs to; `None` while it is pending.
    pub cluster_id: Option<[u8; 16]>,
    /// The nodes with which it has promised to form a cluster, including itself.
    pub promised: Option<Vec<NodeId>>,
    /// The node's name, for display.
    pub name: String,
    /// The version of its program.
    pub version: String,
    pub port: u16,
    /// Identifies the board that the node runs on, if known.
    pub board: Option<u64>,
    /// The highest feature level that the node understands.
    pub level: u32,
}

impl Identity {
    /// Returns the message for the user if the node is below the floor of feature levels.
    pub fn too_old(&self) -> Option<String> {
        (self.level < replica::FLOOR).then(|| rules::floor::too_old(&self.name, &self.version))
    }

    /// The part of the identity that matters for forming a cluster.
    pub fn sighting(&self) -> Sighting {
        Sighting {
            id: self.id,
            cluster_name: self.cluster_name.clone(),
            cluster_id: self.cluster_id,
            promised: self.promised.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_package_says_which_protocol_its_node_speaks() {
        let manifest = include_str!("../../../server/Cargo.toml");
        assert!(manifest.contains(&format!("provides = \"rusty-kv-protocol-{PROTOCOL_VERSION}\"")));
    }
}

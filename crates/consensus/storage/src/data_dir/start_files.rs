//! The files with the [`StartHistory`] of this node, and with those of its peers.
//!
//! A file that is missing, damaged or unreadable counts as empty. That costs only the detection of an old copy,
//! whereas a wrong history would make a sound node suspect.

use std::{collections::BTreeMap, fs, path::Path};

use raft::NodeId;

use super::DataDir;
use crate::{
    Error, StartHistory,
    codec::{self, SealedRecord},
    durable,
};

const STARTS: &str = "starts";
const PEER_STARTS: &str = "peer-starts";

/// The contents of either file.
struct StartsFile {
    /// The node that has written the file. A later node in the same directory may be in another cluster.
    owner: NodeId,
    histories: BTreeMap<NodeId, StartHistory>,
}

impl SealedRecord for StartsFile {
    const NAME: &'static str = "list of starts";
    type Mirror = (u64, Vec<(u64, (u64, u64, Vec<u64>))>);

    fn to_mirror(&self) -> Self::Mirror {
        (self.owner.0, self.histories.iter().map(|(node, history)| (node.0, history.to_parts())).collect())
    }

    fn from_mirror((owner, histories): Self::Mirror) -> StartsFile {
        let parse = |(node, parts)| Some((NodeId(node), StartHistory::from_parts(parts)?));
        StartsFile { owner: NodeId(owner), histories: histories.into_iter().filter_map(parse).collect() }
    }
}

fn load(file: &Path, owner: NodeId) -> BTreeMap<NodeId, StartHistory> {
    let stored = fs::read(file).ok().and_then(|bytes| codec::unseal::<StartsFile>(file, &bytes).ok());
    stored.filter(|stored| stored.owner == owner).map(|stored| stored.histories).unwrap_or_default()
}

fn save(file: &Path, owner: NodeId, histories: BTreeMap<NodeId, StartHistory>) -> Result<(), Error> {
    durable::replace_file(file, &codec::seal(&StartsFile { owner, histories }))
}

impl DataDir {
    /// Adds the start `boot` to the history of `node`, and returns the history that is durable now. On a full
    /// disk, that is the previous one, if any.
    pub fn record_start(&self, node: NodeId, boot: u64) -> Result<Option<StartHistory>, Error> {
        let file = self.path.join(STARTS);
        let previous = load(&file, node).remove(&node);
        let history = StartHistory::after(previous.as_ref(), boot);

        match save(&file, node, [(node, history.clone())].into()) {
            Ok(()) => Ok(Some(history)),
            // The previous process may have been killed before it had synced the file's name.
            Err(Error::NoSpace { .. }) => durable::sync_dir(&self.path).map(|()| previous),
            Err(error) => Err(error),
        }
    }

    /// Returns what `node` has saved of the starts of its peers.
    pub fn peer_starts(&self, node: NodeId) -> BTreeMap<NodeId, StartHistory> {
        load(&self.path.join(PEER_STARTS), node)
    }

    /// Saves what the running `node` in this directory knows of the starts of its peers.
    pub fn save_peer_starts(
        path: &Path,
        node: NodeId,
        known: BTreeMap<NodeId, StartHistory>,
    ) -> Result<(), Error> {
        save(&path.join(PEER_STARTS), node, known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        data_dir::tests::{ME, OTHER, open},
        testing::Scratch,
    };

    #[test]
    fn history_continues_unless_it_is_damaged_or_of_another_node() {
        let scratch = Scratch::create();
        let dir = open(&scratch, ME).unwrap().dir;
        let start = |node, boot| dir.record_start(node, boot).unwrap().unwrap().to_parts();

        start(ME, 7);
        assert_eq!(start(ME, 8), (7, 2, vec![7, 8]));
        assert_eq!(start(OTHER, 9), (9, 1, vec![9]));
        fs::write(scratch.join(STARTS), "noise").unwrap();
        assert_eq!(start(OTHER, 10), (10, 1, vec![10]));
    }

    #[test]
    fn a_new_node_does_not_inherit_the_starts_of_peers() {
        let scratch = Scratch::create();
        let dir = open(&scratch, ME).unwrap().dir;
        let known = BTreeMap::from([(NodeId(3), StartHistory::after(None, 7))]);
        DataDir::save_peer_starts(&scratch, ME, known.clone()).unwrap();
        assert_eq!((dir.peer_starts(ME), dir.peer_starts(OTHER)), (known, BTreeMap::new()));
    }
}

//! Tells a waiting request when to read again.
//!
//! A signal may fire without a change, but never stays silent about one that this node has applied. It also
//! fires when the node may be missing changes, so that the reader's barrier reports the outage.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use node::{Node, data::watch::Watcher, error::not_executed};
use proto::v1::Reason;
use raft::Index;
use tokio::time::sleep;

use crate::{error::Result, handle::Handle};

/// How often a signal checks that its node still receives the cluster's changes.
const FOLLOWING_CHECK_PERIOD: Duration = Duration::from_secs(5);

/// The keys that a [`ChangeSignal`] is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchedKeys {
    Key(String),
    /// All keys below this folder that the principal may read.
    Folder(String),
}

/// Fires at the first change of its keys since its creation.
pub struct ChangeSignal {
    node: Arc<Node>,
    watcher: Watcher,
    keys: WatchedKeys,
}

impl Handle {
    /// Creates a signal for `keys`. Call it before reading them, so that no change falls in between.
    pub async fn change_signal(&self, keys: WatchedKeys) -> Result<ChangeSignal> {
        let prefix = match &keys {
            WatchedKeys::Key(key) => key.as_bytes(),
            WatchedKeys::Folder(folder) => self.principal().readable(folder.as_bytes())?,
        };

        // A watch from now on is refused only if there are too many.
        let watcher = self.changes(prefix).await?.watch(Bytes::copy_from_slice(prefix), None);
        let watcher = watcher.map_err(|_| not_executed(Reason::Overloaded, "too many watches are open"))?;
        Ok(ChangeSignal { node: self.node().clone(), watcher, keys })
    }
}

impl ChangeSignal {
    /// Waits until the keys may have changed. Fails if the node stops.
    pub async fn fired(self) -> Result<()> {
        // A watcher fails if it has missed changes, which may be those of the keys.
        while let Ok(batch) = self.watcher.read(Index::MAX) {
            if batch.changes.iter().any(|change| self.concerns(&change.key)) {
                break;
            }
            if !batch.is_last {
                continue;
            }

            tokio::select! {
                () = self.watcher.woken() => {}
                () = sleep(FOLLOWING_CHECK_PERIOD) => if !self.is_following() {
                    break;
                },
                () = self.node.stopped() => {
                    return Err(not_executed(Reason::Stopping, "this node is shutting down").into());
                }
            }
        }
        Ok(())
    }

    /// Whether a key with the watched prefix is one of the watched keys.
    fn concerns(&self, changed: &[u8]) -> bool {
        match &self.keys {
            WatchedKeys::Key(key) => key.as_bytes() == changed,
            WatchedKeys::Folder(_) => true,
        }
    }

    fn is_following(&self) -> bool {
        let has_space =
            self.node.member().is_some_and(|member| !member.engine.status().is_too_full_to_follow);
        has_space && self.node.has_leader()
    }
}

//! Tells the node how its uploads end. Only authenticated ones count, and none that fail by the client's mistake or
//! by a bucket's rules.

use std::{
    pin::pin,
    time::{Duration, Instant},
};

use node::{
    Node,
    error::Kind,
    shared::upload_outcomes::{Failure, Step, StepEnd},
};
use proto::v1::Reason;
use replica::state::AccessRole;
use tokio::time::timeout;

use crate::{
    access_keys::Keyring,
    error::{Error, Result},
    handle::Store,
};

/// A read barrier that takes longer is worth a second lookup of the access key.
const BARRIER_USUAL: Duration = Duration::from_millis(200);

/// What it means if a step lacks space.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    ThisNode,
    Leader,
    /// The disks have space, but not for a file of the announced size.
    File,
}

/// Runs a step of an upload that has `bytes` so far.
pub(crate) async fn observe<T>(
    node: &Node,
    bytes: u64,
    place: Place,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let step = node.uploads().outcomes.begin(bytes, Instant::now());
    let mut guard = Guard { node, step, end: StepEnd::Dropped };
    let result = work.await;
    let failure = result.as_ref().err().and_then(|error| failure(error, place));
    guard.end = failure.map_or(StepEnd::Neutral, StepEnd::Failed);
    result
}

pub(crate) fn note_stored(node: &Node, bytes: u64) {
    node.uploads().outcomes.note_stored(bytes, Instant::now());
}

struct Guard<'a> {
    node: &'a Node,
    step: Step,
    end: StepEnd,
}

impl Drop for Guard<'_> {
    fn drop(&mut self) {
        let end = std::mem::replace(&mut self.end, StepEnd::Neutral);
        // A lost quorum has its own alert, and its own rule for the shared address.
        let end = if self.node.is_led() { end } else { StepEnd::Neutral };
        self.node.uploads().outcomes.end(self.step, end, Instant::now());
    }
}

fn failure(error: &Error, place: Place) -> Option<Failure> {
    let Error::Node(error) = error else { return None };
    let is_fault = matches!(error.kind(), Kind::NotExecuted | Kind::Unknown);
    // The client is told to ask another node, or to begin again.
    let is_routine = matches!(error.reason(), Reason::NotLeader | Reason::Stopping | Reason::SessionExpired);
    let lacks_space = error.reason() == Reason::NoRoom;
    let is_by_rule = error.is_space_reserved() || lacks_space && place == Place::File;
    let is_local = place == Place::ThisNode || !lacks_space;
    (is_fault && !is_routine && !is_by_rule).then(|| Failure { cause: error.message().to_owned(), is_local })
}

impl Store {
    /// As [`Store::keyring`], for a client that has come to upload. If the read barrier fails, the access keys that
    /// this node last saw decide whether an upload has failed.
    pub async fn keyring_for_upload(&self, id: &str, secret: &str) -> Result<Keyring> {
        let mut keyring = pin!(self.keyring());
        let early = match timeout(BARRIER_USUAL, &mut keyring).await {
            Ok(Ok(keyring)) => return Ok(keyring),
            early => early.ok(),
        };
        let rest = async {
            match early {
                Some(failed) => failed,
                None => keyring.await,
            }
        };
        match self.local_keyring().verify(id, secret).await {
            Ok(Some(key)) if key.role != AccessRole::Read => {
                observe(&self.node, 0, Place::ThisNode, rest).await
            }
            _ => rest.await,
        }
    }
}

#[cfg(test)]
mod tests {
    use node::error::{bucket_full, not_executed, rejected, space_reserved, stopping, unknown};

    use super::*;

    #[test]
    fn only_faults_of_the_boards_count() {
        let is_local = |error: node::Error, place| failure(&error.into(), place).map(|found| found.is_local);
        assert_eq!(is_local(not_executed(Reason::NoRoom, ""), Place::ThisNode), Some(true));
        assert_eq!(is_local(not_executed(Reason::NoRoom, ""), Place::Leader), Some(false));
        assert_eq!(is_local(unknown(Reason::TimedOut, ""), Place::Leader), Some(true));
        assert_eq!(is_local(not_executed(Reason::NoRoom, ""), Place::File), None);
        for error in [bucket_full(), space_reserved(), stopping(), rejected(Reason::HashMismatch, "")] {
            assert_eq!(is_local(error, Place::ThisNode), None);
        }
        assert!(failure(&Error::Denied(String::new()), Place::Leader).is_none());
    }
}

//! Records how the uploads at this node end, for the alerts and the shared address. An upload is observed in
//! *steps*: the periods in which the client waits for this node. Outcomes are recorded because no list of the
//! causes of failure is complete.
//!
//! Only authenticated uploads count, and none that fail by the client's mistake or by a bucket's rules.
//!
//! A person learns from the error that a file does not fit, but a camera does not. So for a camera every lack
//! of space counts as a failure, and for others only a disk that is full for everybody.

use std::{
    net::IpAddr,
    pin::pin,
    time::{Duration, Instant},
};

use node::{
    Node,
    blobs::BlobProgress,
    data::uploads::outcomes::{Failure, Step, StepEnd, StepId},
    error::Kind,
};
use proto::v1::Reason;
use replica::{Key, state::AccessRole};
use tokio::time::timeout;

use crate::{
    access_keys::Keyring,
    error::{Error, Result},
    handle::{Handle, Store},
};

/// The time within which a read barrier usually passes. A slower one is worth a second lookup of the access
/// key.
const BARRIER_USUAL: Duration = Duration::from_millis(200);

/// Where a step happens.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StepLocation {
    ThisNode,
    Leader,
}

/// The facts from the start of an upload that decide whether a lack of space counts as a failure.
#[derive(Clone, Copy, Default)]
pub(crate) struct UploadAttempt {
    is_camera: bool,
    was_disk_full: bool,
}

impl UploadAttempt {
    pub fn of(handle: &Handle, key: &Key) -> UploadAttempt {
        UploadAttempt { is_camera: handle.is_camera(key), was_disk_full: handle.node().disk().is_full() }
    }

    /// Runs `work` as a step of the upload, and records how it ends. `bytes` is the upload's size so far,
    /// and `progress` that of its blob, if it may have one.
    pub async fn observe<T>(
        self,
        node: &Node,
        bytes: u64,
        location: StepLocation,
        progress: Option<BlobProgress>,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let is_at_leader = location == StepLocation::Leader;
        let step =
            node.uploads().outcomes.begin(Step { began_at: Instant::now(), bytes, is_at_leader, progress });
        let mut guard = StepGuard { node, step, end: StepEnd::Dropped };
        let result = work.await;
        let failure = result.as_ref().err().and_then(|error| self.failure(error, location));
        guard.end = failure.map_or(StepEnd::Neutral, StepEnd::Failed);
        result
    }

    /// Returns the failure to record for `error`, or `None` if the error does not count. A failure is *local*
    /// if another board might have stored the upload.
    fn failure(self, error: &Error, location: StepLocation) -> Option<Failure> {
        let Error::Node(error) = error else { return None };
        let is_fault = matches!(error.kind(), Kind::NotExecuted | Kind::Unknown);
        // The client is told to ask another node, or to begin again.
        if matches!(error.reason(), Reason::NotLeader | Reason::Stopping | Reason::SessionExpired) {
            return None;
        }

        let (counts, is_local) = if error.is_space_reserved() {
            (self.is_camera, false)
        } else {
            match (error.reason(), location) {
                (Reason::NoRoom, StepLocation::ThisNode) => (self.is_camera || self.was_disk_full, true),
                (Reason::NoRoom, StepLocation::Leader) => (true, false),
                _ => (true, true),
            }
        };
        (is_fault && counts).then(|| Failure {
            cause: error.message().to_owned(),
            is_local,
            is_wait_for_peers: false,
        })
    }
}

pub(crate) fn record_stored(node: &Node, bytes: u64) {
    node.uploads().outcomes.record_stored(bytes, Instant::now());
}

/// Reports the end of a step when it is dropped, so that a cancelled step is recorded too.
struct StepGuard<'a> {
    node: &'a Node,
    step: StepId,
    end: StepEnd,
}

impl Drop for StepGuard<'_> {
    fn drop(&mut self) {
        let end = std::mem::replace(&mut self.end, StepEnd::Neutral);
        // A lost quorum has its own alert, and its own rule for the shared address.
        let end = if self.node.has_leader() { end } else { StepEnd::Neutral };
        self.node.uploads().outcomes.end(self.step, end, Instant::now());
    }
}

impl Store {
    /// Like [`Store::keyring`], for a client that wants to upload. A slow or failed read barrier is recorded
    /// as a step of an upload, if the access keys that this node last saw allow the client to write.
    pub async fn keyring_for_upload(&self, id: &str, secret: &str, from: IpAddr) -> Result<Keyring> {
        let mut keyring = pin!(self.keyring(from));
        let early_failure = match timeout(BARRIER_USUAL, &mut keyring).await {
            Ok(Ok(keyring)) => return Ok(keyring),
            result => result.ok(),
        };
        let wait_for_keyring = async {
            match early_failure {
                Some(failure) => failure,
                None => keyring.await,
            }
        };

        match self.local_keyring().verify_without_delay(id, secret).await {
            Ok(Some(key)) if key.role != AccessRole::Read => {
                UploadAttempt::default()
                    .observe(&self.node, 0, StepLocation::Leader, None, wait_for_keyring)
                    .await
            }
            _ => wait_for_keyring.await,
        }
    }
}

#[cfg(test)]
mod tests {
    use node::error::{bucket_full, not_executed, rejected, space_reserved, stopping, unknown};

    use super::*;

    const PERSON: UploadAttempt = UploadAttempt { is_camera: false, was_disk_full: false };
    const CAMERA: UploadAttempt = UploadAttempt { is_camera: true, ..PERSON };

    /// Returns whether the failure is local, or `None` if the error does not count.
    fn is_local(attempt: UploadAttempt, error: node::Error, location: StepLocation) -> Option<bool> {
        attempt.failure(&error.into(), location).map(|failure| failure.is_local)
    }

    #[test]
    fn only_faults_of_the_boards_count() {
        assert_eq!(is_local(PERSON, unknown(Reason::TimedOut, ""), StepLocation::Leader), Some(true));
        for error in [bucket_full(), stopping(), rejected(Reason::HashMismatch, "")] {
            assert_eq!(is_local(CAMERA, error, StepLocation::ThisNode), None);
        }
        assert!(CAMERA.failure(&Error::Denied(String::new()), StepLocation::Leader).is_none());
    }

    #[test]
    fn file_that_does_not_fit_counts_only_for_a_camera() {
        let no_space = || not_executed(Reason::NoRoom, "");
        assert_eq!(is_local(PERSON, no_space(), StepLocation::ThisNode), None);
        assert_eq!(is_local(CAMERA, no_space(), StepLocation::ThisNode), Some(true));
        assert_eq!(
            is_local(UploadAttempt { was_disk_full: true, ..PERSON }, no_space(), StepLocation::ThisNode),
            Some(true)
        );
        assert_eq!(is_local(PERSON, no_space(), StepLocation::Leader), Some(false));
        assert_eq!(is_local(PERSON, space_reserved(), StepLocation::Leader), None);
        assert_eq!(is_local(CAMERA, space_reserved(), StepLocation::ThisNode), Some(false));
    }
}

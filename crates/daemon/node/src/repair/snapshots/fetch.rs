//! Fetches a snapshot from the leader that offered it. A node whose disk is nearly full does not
//! fetch one and only lags. If the snapshot fits only in place of the old state, `state_repair` takes over.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use proto::v1 as wire;
use raft::Snapshot;
use replica::Input;
use storage::{SpaceState, StateGenerations};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout},
};

use super::{ReceiveError, SnapshotReceiver, SpaceWait, free_old_data::free_old_data};
use crate::{
    Node,
    engine::{Inbox, SnapshotRequest, SnapshotRequests},
    monitoring::events,
    net::traffic::Incoming,
    peers::dial_links,
    tasks::run_blocking,
};

/// A transfer is interrupted if nothing of it arrives for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause after a failed transfer; the next offer comes with a heartbeat.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause after a snapshot that did not fit. It is long because each attempt wears the card.
const FULL_PAUSE_MAX: Duration = Duration::from_secs(86_400);

/// Fetches one snapshot at a time.
pub struct SnapshotFetcher {
    pub node: Arc<Node>,
    pub cluster_id: [u8; 16],
    pub generations: Arc<dyn StateGenerations>,
    pub inbox: Arc<Inbox>,
}

/// A partly fetched snapshot.
struct PartialSnapshot {
    wanted: SnapshotRequest,
    receiver: SnapshotReceiver,
    /// Free space before the transfer began.
    free_bytes: u64,
}

impl SnapshotFetcher {
    /// Fetches the snapshots that the engine requests, until the engine stops. A disk error is fatal.
    pub async fn run(self, requests: SnapshotRequests) {
        if let Err(error) = self.serve(requests).await {
            self.node.fatal.report("a snapshot", &error);
        }
    }

    async fn serve(&self, mut requests: SnapshotRequests) -> Result<(), replica::Error> {
        let mut staging: Option<PartialSnapshot> = None;
        let mut space_wait = SpaceWait::default();
        while let Some(wanted) = requests.next().await {
            if self.node.disk.space.borrow().state == SpaceState::Floor {
                sleep(RETRY_PAUSE).await;
                continue;
            }

            // A transfer can be continued from a new leader that offers the same position, because the state
            // is the same. For another position it starts from the beginning.
            let resumable = |partial: &PartialSnapshot| {
                partial.wanted.fetch.mark == wanted.fetch.mark
                    && partial.wanted.generation == wanted.generation
            };
            let mut partial = match staging.take().filter(resumable) {
                Some(partial) => partial,
                None => self.begin(wanted).await?,
            };

            let started_at = Instant::now();
            match self.transfer(wanted, &mut partial).await {
                Ok(snapshot) => {
                    log::info!(
                        mark:% = snapshot.mark, seconds = started_at.elapsed().as_secs();
                        "fetched a snapshot"
                    );
                    space_wait = SpaceWait::default();
                    requests.hand_over();
                    self.inbox.complete([Input::Staged(snapshot)]);
                }
                Err(TransferError::Interrupted(reason)) => {
                    log::info!(
                        from:% = wanted.fetch.from, reason = reason.as_str();
                        "a snapshot could not be fetched yet"
                    );
                    if self.node.disk.space.borrow().state != SpaceState::Floor {
                        staging = Some(partial);
                    } else {
                        self.discard(partial).await?;
                    }
                    sleep(RETRY_PAUSE).await;
                }
                Err(TransferError::Rejected(ReceiveError::Wrong(reason))) => {
                    log::warn!(from:% = wanted.fetch.from, reason; "received a damaged snapshot; retrying");
                    sleep(RETRY_PAUSE).await;
                }
                Err(TransferError::Rejected(ReceiveError::NoSpace(shortage))) => {
                    let generations = self.generations.clone();
                    let old_state_bytes =
                        on_disk(move || Ok(generations.size_bytes(wanted.generation - 1))).await?;
                    let fits_in_place = old_state_bytes >= shortage.missing_bytes;
                    // Once `state_repair` is asked to replace the old state, only space for both helps here.
                    let needed_bytes = shortage.needed_bytes(if fits_in_place { 0 } else { old_state_bytes });
                    space_wait.record_failure(partial.free_bytes, needed_bytes);

                    let low_mark_bytes = self.node.disk.space.borrow().low_mark_bytes;
                    log::warn!(
                        message_id = events::DISK_SHORT, free_bytes = shortage.left_bytes, low_mark_bytes,
                        needed_bytes;
                        "the snapshot does not fit on the disk beside this node's old state; it lags \
                         until needed_bytes are free, or its disk is wiped and it joins again"
                    );

                    self.discard(partial).await?;
                    if !free_old_data(&self.node, self.cluster_id).await {
                        if fits_in_place {
                            self.give_up_old_state().await;
                        }
                        self.wait_for_space(space_wait).await;
                    }
                }
                Err(TransferError::Rejected(ReceiveError::Disk(error))) => return Err(error),
            }

            requests.discard_queued();
        }
        Ok(())
    }

    /// Stages an empty state to receive the snapshot.
    async fn begin(&self, wanted: SnapshotRequest) -> Result<PartialSnapshot, replica::Error> {
        let generations = self.generations.clone();
        let state = on_disk(move || Ok(generations.stage(wanted.generation)?)).await?;
        log::info!(from:% = wanted.fetch.from, mark:% = wanted.fetch.mark; "fetching a snapshot");
        let free_bytes = self.node.disk.space.borrow().free_bytes;
        Ok(PartialSnapshot { wanted, receiver: SnapshotReceiver::new(state, &self.node.config), free_bytes })
    }

    /// Marks the active state as damaged, so that `state_repair` replaces it in place.
    async fn give_up_old_state(&self) {
        let state = self.node.state.get();
        let reason = "it is out of date, and the disk has no space for a second one";
        let _ = spawn_blocking(move || state.mark_damaged(reason)).await;
    }

    /// Removes a partly fetched snapshot, to free its space.
    async fn discard(&self, partial: PartialSnapshot) -> Result<(), replica::Error> {
        let generations = self.generations.clone();
        on_disk(move || {
            let generation = partial.wanted.generation;
            drop(partial);
            Ok(generations.remove(generation)?)
        })
        .await
    }

    /// Waits until another attempt is worthwhile: space has become free, the leader says that the data has
    /// shrunk enough, or `FULL_PAUSE_MAX` has passed.
    async fn wait_for_space(&self, wait: SpaceWait) {
        let started_at = Instant::now();
        let mut space = self.node.disk.space.subscribe();
        self.node.disk.is_short_for_snapshot.store(true, Ordering::Relaxed);

        let has_space = space.wait_for(|space| wait.is_over(space.free_bytes, started_at.elapsed()));
        tokio::select! {
            _ = timeout(FULL_PAUSE_MAX, has_space) => {}
            () = self.node.disk.has_come_to_fit.notified() => {}
        }

        self.node.disk.is_short_for_snapshot.store(false, Ordering::Relaxed);
    }

    /// Receives the pages that `partial` still lacks, and returns the snapshot once it is durable.
    async fn transfer(
        &self,
        wanted: SnapshotRequest,
        partial: &mut PartialSnapshot,
    ) -> Result<Snapshot, TransferError> {
        let mut pages = self.open_stream(wanted, partial.receiver.last()).await?;
        loop {
            let page = pages.next(STALL_TIMEOUT).await.map_err(|_| interrupted("the peer went silent"))?;
            let page = page
                .map_err(|status| interrupted(status.message()))?
                .ok_or_else(|| interrupted("the stream ended early"))?;

            match partial.receiver.receive(page, wanted.fetch.mark).await {
                Ok(None) => {}
                Ok(Some(position)) => {
                    return Ok(Snapshot {
                        mark: position.applied,
                        generation: wanted.generation,
                        membership: position.membership,
                    });
                }
                Err(error) => return Err(TransferError::Rejected(error)),
            }
        }
    }

    /// Requests the pages after the key `after`, trying each known address of the node that offers them.
    async fn open_stream(
        &self,
        wanted: SnapshotRequest,
        after: &[u8],
    ) -> Result<Incoming<wire::PullSnapshotResponse>, TransferError> {
        let mut reason = "the address of the node that offers it is not known".to_owned();
        let mut links = dial_links(&self.node, wanted.fetch.from);
        while let Some(link) = links.next().await {
            let request = wire::PullSnapshotRequest {
                cluster_id: self.cluster_id.to_vec().into(),
                from: self.node.id.0,
                mark: Some(crate::convert::log_id_to_wire(wanted.fetch.mark)),
                after: after.to_vec().into(),
            };
            match link {
                Ok(mut link) => match timeout(STALL_TIMEOUT, link.client.pull_snapshot(request)).await {
                    Ok(Ok(stream)) => {
                        return Ok(Incoming { messages: stream.into_inner(), traffic: link.traffic });
                    }
                    Ok(Err(status)) => reason = status.message().to_owned(),
                    Err(_) => reason = "the peer went silent".into(),
                },
                Err(error) => reason = error.to_string(),
            }
        }

        Err(TransferError::Interrupted(reason))
    }
}

enum TransferError {
    /// The transfer can resume where it stopped.
    Interrupted(String),
    /// The receiver has rejected a page, so the transfer cannot resume.
    Rejected(ReceiveError),
}

fn interrupted(reason: impl Into<String>) -> TransferError {
    TransferError::Interrupted(reason.into())
}

async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, replica::Error> + Send + 'static,
) -> Result<T, replica::Error> {
    run_blocking(work).await
}

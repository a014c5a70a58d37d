//! Stops a node: let uploads finish, release the shared address, hand over the leadership, refuse new requests, let
//! those in flight finish, send an mDNS goodbye, stop the engine, flush the state, and save the inventory of blobs.
//!
//! Stopping takes a limited time even if a disk hangs or no other node can take over, because everything
//! acknowledged is durable at any time.

use std::{sync::Arc, time::Duration};

use raft::RoleName;
use sd_notify::NotifyState;
use storage::DataDir;
use tokio::{
    sync::mpsc::UnboundedReceiver,
    task::{JoinHandle, spawn_blocking},
    time::timeout,
};

use crate::{
    Node,
    monitoring::systemd::{self, Phase},
};

/// How long a stopping node keeps serving for the sake of uploads over HTTP, S3 and FTP.
const UPLOADS_TIMEOUT: Duration = Duration::from_millis(5_000);
/// How long a stopping leader waits until another node leads.
const HAND_OVER_TIMEOUT: Duration = Duration::from_millis(1_000);
/// How long requests in flight may take to finish.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long it may take to stop the engine and flush the state.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(2_500);
/// How long it may take to save the inventory of blobs. Without it, the next start checks them in the background.
const INVENTORY_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A node whose tasks run. Some of them end only with their runtime, so shut that down after [`RunningNode::stop`].
pub struct RunningNode {
    pub(super) node: Arc<Node>,
    pub(super) failures: UnboundedReceiver<String>,
    /// Tasks that end by themselves once the node stops, and are waited for.
    pub(super) draining: Vec<JoinHandle<()>>,
    /// Tasks that end earlier, while the node still serves, and are waited for too.
    pub(super) leaving: Vec<JoinHandle<()>>,
    /// The task that feeds systemd's watchdog; `None` until `report_ready`.
    pub(super) watchdog: Option<JoinHandle<()>>,
    /// Holds the lock on the data directory.
    pub(super) _dir: DataDir,
}

impl RunningNode {
    /// Spawns a protocol's server. It must end after [`Node::stopped`], when its requests are finished.
    pub fn serve(&mut self, server: impl Future<Output = ()> + Send + 'static) {
        self.draining.push(tokio::spawn(server));
    }

    /// Spawns a task that directs clients to this node. It must end soon after [`Node::leaving`].
    pub fn serve_until_leaving(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.leaving.push(tokio::spawn(task));
    }

    /// Reports READY to the service manager, and starts feeding its watchdog.
    pub fn report_ready(&mut self) {
        systemd::notify(&Phase::of(&self.node), Some(NotifyState::Ready));
        self.watchdog = Some(tokio::spawn(systemd::watch(self.node.clone())));
    }

    /// Resolves with the reason if the node cannot continue. Its disk may then hold anything, so the process must
    /// exit at once, without [`RunningNode::stop`].
    pub async fn failure(&mut self) -> String {
        self.failures.recv().await.unwrap_or_default()
    }

    /// Stops the node gracefully, in the order that the module's documentation gives.
    pub async fn stop(self) {
        let RunningNode { node, draining, leaving, watchdog, _dir, .. } = self;
        if let Some(watchdog) = watchdog {
            watchdog.abort();
        }

        // Uploads finish before the shared address is released, because an upload breaks when the address
        // moves.
        finish_uploads(&node).await;
        node.shutdown.leave();
        for task in leaving {
            let _ = task.await;
        }

        systemd::notify(&Phase::HandingOver, Some(NotifyState::Stopping));
        hand_over(&node).await;

        systemd::notify(&Phase::Finishing, None);
        node.stop();
        let drained = async {
            for task in draining {
                let _ = task.await;
            }
        };
        let _ = timeout(DRAIN_TIMEOUT, drained).await;

        systemd::notify(&Phase::Flushing, None);
        let task_node = node.clone();
        let flush_task = spawn_blocking(move || {
            if let Some(member) = task_node.member() {
                member.engine.stop();
            }
            task_node.state.get().flush()
        });

        match timeout(FLUSH_TIMEOUT, flush_task).await {
            Ok(Ok(Ok(()))) => {
                let _ = timeout(INVENTORY_TIMEOUT, save_inventory(node)).await;
                log::info!("stopped");
            }
            Ok(Ok(Err(error))) => {
                log::warn!(error:%; "stopped; the state could not be flushed and will be rebuilt from the log")
            }
            _ => log::warn!(
                "stopped before the disk was done; nothing acknowledged is lost, the next start takes longer"
            ),
        }
    }
}

async fn save_inventory(node: Arc<Node>) {
    // Only a member has opened the inventory.
    if node.member().is_none() {
        return;
    }

    node.blobs.inventory.close().await;
    let save = move || node.blobs.inventory.save(&node.blobs.files, &*node.state.get());
    if let Ok(Err(error)) = spawn_blocking(save).await {
        log::warn!(error:%; "the next start will check all blobs");
    }
}

/// Waits up to `UPLOADS_TIMEOUT` for the uploads in flight. New uploads are accepted meanwhile, because their
/// clients may know no other node.
async fn finish_uploads(node: &Node) {
    if node.uploads().in_flight() == 0 {
        return;
    }

    systemd::notify(&Phase::Uploading, Some(NotifyState::Stopping));
    if timeout(UPLOADS_TIMEOUT, node.uploads().finished()).await.is_err() {
        log::info!(uploads = node.uploads().in_flight(); "not waiting any longer for uploads");
    }
}

/// Hands over the leadership, so that the others need not wait until they notice that the leader is gone.
async fn hand_over(node: &Node) {
    let Some(member) = node.member().filter(|member| member.engine.status().role == RoleName::Leader) else {
        return;
    };
    if member.engine.hand_over(HAND_OVER_TIMEOUT).await.is_err() {
        log::info!("no other node took over in time");
    }
}

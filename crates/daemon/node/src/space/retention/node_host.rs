//! Runs the retention task on a node: connects it to the engine, the state, the disk and the other members.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use dial::Channel;
use proto::v1::{self as wire, raft_client::RaftClient};
use raft::{Index, NodeId};
use replica::{
    Actor, Command, Input, Operation, Origin,
    state::{BucketChange, UploadChange},
};
use tokio::{
    task::{JoinSet, spawn_blocking},
    time::{Instant, sleep, timeout},
};

use super::{
    account::Account,
    choice::Chooser,
    deletion::Choice,
    host::{CapacityRequests, Host, Report, Reports},
    members::space_report,
    multiparts::MultipartSizes,
    peak::{self, Peak, SavedPeak},
    planner::Quota,
    task::{PERIOD, RetentionTask},
    view::StateView,
};
use crate::{
    Error, Member, Node,
    blobs::local::arriving::StoredBlobs,
    clock,
    engine::{
        EngineStatus,
        requests::{blocking, read_barrier, read_state, write},
    },
    peers::{PolledConnection, dial_services},
    space::disk::Disk,
};

const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// The shortest pause between two passes, however many uploads ask for a measurement.
const PAUSE_MIN: Duration = Duration::from_millis(200);

/// Applies the rules of buckets while this node is the leader. Runs as long as the node.
pub async fn enforce_bucket_rules(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let data_dir = node.config.data_dir.clone();
    let Ok(peak) = spawn_blocking(move || Peak::load(&data_dir)).await else { return };
    let mut task = RetentionTask::new(peak);
    let mut host = NodeHost {
        node: &node,
        member,
        account: Account::default(),
        multipart_sizes: MultipartSizes::default(),
        connections: BTreeMap::new(),
    };

    while !node.is_stopping() {
        let mut statuses = member.engine.watch();
        let was_leader = statuses.borrow_and_update().settled_leader;
        let pause = task.run_pass(&mut host).await.unwrap_or_else(|error| {
            log::debug!(reason = error.message(); "bucket rules cannot be applied now");
            PERIOD
        });

        // A new leader checks at once: disks may be nearly full.
        let elected = statuses.wait_for(|status| status.settled_leader && !was_leader);
        let asked = async {
            sleep(PAUSE_MIN).await;
            node.disk.grants.wants_measurement.notified().await;
        };
        tokio::select! {
            result = timeout(pause, elected) => if let Ok(Err(_)) = result { return },
            () = asked => {}
        }
    }
}

struct NodeHost<'a> {
    node: &'a Arc<Node>,
    member: &'a Member,
    account: Account,
    multipart_sizes: MultipartSizes,
    /// The connections to the members that were polled last.
    connections: BTreeMap<NodeId, PolledConnection>,
}

impl Host for NodeHost<'_> {
    fn status(&self) -> Arc<EngineStatus> {
        self.member.engine.status()
    }

    fn is_stopping(&self) -> bool {
        self.node.is_stopping()
    }

    fn now(&self) -> Instant {
        Instant::now()
    }

    async fn sleep(&mut self, time: Duration) {
        sleep(time).await;
    }

    fn has_dirty_shards(&self) -> bool {
        !self.node.blobs.inventory.dirty_shards.is_empty()
    }

    /// Also passes the view on to the status, the metrics and the expiry clock.
    async fn read_view(&mut self) -> Result<StateView, Error> {
        let inventory = self.node.blobs.inventory.clone();
        let mut account = std::mem::take(&mut self.account);
        let mut sizes = std::mem::take(&mut self.multipart_sizes);
        let view;
        (view, self.account, self.multipart_sizes) = read_state(self.node, move |state| {
            let view = StateView::read(state, &mut account, &mut sizes, &inventory.dirty_shards)?;
            Ok((view, account, sizes))
        })
        .await?;

        self.node.disk.findings.lock().unwrap().unfinished_upload_bytes =
            view.uploads.iter().map(|upload| upload.bytes).sum();
        self.node.counts.set_buckets(&view.buckets);
        self.node.timekeeper.set_pause(view.pause_s());
        Ok(view)
    }

    async fn read_applied_index(&mut self) -> Result<Index, Error> {
        read_state(self.node, |state| Ok(state.applied()?.index)).await
    }

    async fn choose(
        &mut self,
        chooser: &mut Chooser,
        view: &StateView,
        quota: Quota,
    ) -> Result<Option<Choice>, Error> {
        let state = self.node.state.get();
        let clock = self.node.timekeeper.clock();
        let view = view.clone();
        let mut owned_chooser = std::mem::take(chooser);

        let (owned_chooser, next) = blocking(move || {
            let next = owned_chooser.next(&*state, &view, &clock, quota)?;
            Ok((owned_chooser, next))
        })
        .await?;
        *chooser = owned_chooser;
        Ok(next)
    }

    async fn read_barrier(&mut self) -> Result<(), Error> {
        read_barrier(self.node).await
    }

    async fn write(&mut self, change: BucketChange) -> Result<(), Error> {
        let origin = Some(Origin { actor: Actor::Rule, is_admin: false, at: clock::now(), media: None });
        let command = Command { session: None, operation: Operation::Bucket(change), origin };
        write(self.node, command, None).await.map(drop)
    }

    async fn abort_upload(&mut self, upload: u64) -> Result<(), Error> {
        let operation = Operation::Upload(UploadChange::Abort { upload });
        write(self.node, Command { session: None, operation, origin: None }, None).await.map(drop)
    }

    fn notify_replica(&mut self, input: Input) {
        self.member.engine.inbox().complete([input]);
    }

    fn disk(&self) -> &Disk {
        &self.node.disk
    }

    fn stored_blobs(&self) -> StoredBlobs {
        self.node.blobs.inventory.arriving.stored()
    }

    fn logged_bytes(&self) -> u64 {
        self.node.counts.logged_bytes.get()
    }

    fn own_report(&self) -> Report {
        space_report(self.node)
    }

    fn request_capacity(&mut self) {
        self.node.disk.request_capacity();
    }

    async fn request_reports(&mut self, ids: &[NodeId], to_measure: CapacityRequests) -> Reports {
        let mut connections = std::mem::take(&mut self.connections);
        let asked_at = Instant::now();
        let mut requests = JoinSet::new();
        for id in ids.iter().copied() {
            let node = self.node.clone();
            let request = wire::TellRoomRequest {
                cluster_id: self.member.cluster_id.to_vec().into(),
                from: node.id.0,
                wants_capacity: to_measure.contains_key(&id),
                data_fits: to_measure.get(&id).copied().flatten(),
            };
            let mut connection = connections.remove(&id).unwrap_or_default();
            requests.spawn(async move {
                let dial = async move { dial_services(&node, id).await };
                let response = connection.call(dial, |channel| request_report(channel, request.clone(), id));
                let report = timeout(REPORT_TIMEOUT, response).await.ok().flatten();
                (id, connection, report)
            });
        }

        let mut reports = Reports::new();
        while let Some(response) = requests.join_next().await {
            if let Ok((id, connection, report)) = response {
                self.connections.insert(id, connection);
                reports.extend(report.map(|report| (id, (asked_at, report))));
            }
        }
        reports
    }

    async fn save_peak(&mut self, peak: SavedPeak) {
        let data_dir = self.node.config.data_dir.clone();
        if let Ok(Err(error)) = spawn_blocking(move || peak::save(&data_dir, peak)).await {
            log::warn!(error:%; "cannot write the file `retention`; after a restart, buckets may keep less");
        }
    }
}

/// Asks member `id` for its report; `None` if the call fails or another node answers.
async fn request_report(channel: Channel, request: wire::TellRoomRequest, id: NodeId) -> Option<Report> {
    let report = RaftClient::new(channel).tell_room(request).await.ok()?.into_inner();

    // In an open cluster, a new card answers at the address of the voter that it replaces.
    (report.node_id == id.0).then_some(report)
}

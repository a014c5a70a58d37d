//! Simulated boards, each of which runs the real [`RetentionTask`] with a peak and limits of its own.
//!
//! The boards share one state, in which a write takes effect at once. The test describes their disks before
//! each pass. A board's id is its index.

use std::{sync::Arc, time::Duration};

use futures_util::FutureExt;
use raft::{Index, Intent, LogId, Membership, NodeId, RoleName, Term};
use replica::{Input, LEVEL, state::BucketChange};
use storage::{SpaceReport, SpaceState};
use tokio::time::Instant;

use super::stores::Store;
use crate::{
    Error,
    blobs::local::arriving::StoredBlobs,
    engine::{EngineStatus, PeerStatus},
    error::too_late,
    space::{
        disk::Disk,
        retention::{
            choice::Chooser,
            deletion::Choice,
            host::{CapacityRequests, Host, Report, Reports},
            members::with_limits,
            peak::{Peak, SavedPeak},
            planner::Quota,
            projection::MemberReport,
            task::RetentionTask,
            view::StateView,
        },
    },
};

pub struct Cluster<S> {
    pub store: S,
    pub now: Instant,
    pub leader_index: usize,
    /// The outcome of the leader's next deletion.
    pub next_write: WriteOutcome,
    /// How long each of the leader's writes takes.
    pub write_time: Duration,
    /// The counters from which the boards measure the incoming data. While they stand still, nothing is evicted
    /// ahead of need.
    pub stored_blobs: StoredBlobs,
    pub boards: Vec<Board>,
    low_mark_bytes: u64,
    /// The applied index at the last request for a collection.
    collect_index: Index,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WriteOutcome {
    Done,
    /// The deletion's first write fails without effect.
    Refused,
    /// The deletion's last write fails, but takes effect.
    Unconfirmed,
}

pub struct Board {
    pub task: RetentionTask,
    pub disk: Disk,
    /// Stands in for the file `retention`, which survives a restart.
    saved_peak: SavedPeak,
    is_booting: bool,
}

/// The results of a pass, besides its deletions.
#[derive(Default)]
pub struct Pass {
    /// The limit with which the leader has planned.
    pub limit_bytes: u64,
    /// Whether a write has failed.
    pub has_failed: bool,
    /// Whether the leader has requested a collection.
    pub collects: bool,
    /// The boards that were asked to measure their capacity.
    pub to_measure: Vec<NodeId>,
    pub aborted_uploads: Vec<u64>,
}

/// Describes a running voter that has all entries and files.
pub fn voter(space: Report) -> Option<MemberReport> {
    Some(MemberReport { space: Report { missing_bytes: Some(0), ..space }, ..MemberReport::default() })
}

impl Board {
    fn boot(saved_peak: SavedPeak, low_mark_bytes: u64) -> Board {
        // The task takes only the low mark from this reading, and the rest from the reports.
        let state = SpaceState::Enough;
        let space = SpaceReport { free_bytes: 0, used_bytes: 0, low_mark_bytes, floor_bytes: 0, state };
        let task = RetentionTask::new(Peak::resumed(saved_peak));
        Board { task, disk: Disk::new(space), saved_peak, is_booting: true }
    }

    pub fn limit_bytes(&self) -> u64 {
        self.disk.eviction.get().protected_bytes
    }
}

impl<S: Store> Cluster<S> {
    pub fn new(store: S, boards: usize, low_mark_bytes: u64) -> Cluster<S> {
        Cluster {
            store,
            now: Instant::now(),
            leader_index: 0,
            next_write: WriteOutcome::Done,
            write_time: Duration::ZERO,
            stored_blobs: StoredBlobs::default(),
            boards: (0..boards).map(|_| Board::boot(SavedPeak::default(), low_mark_bytes)).collect(),
            low_mark_bytes,
            collect_index: 0,
        }
    }

    pub fn leader(&self) -> &Board {
        &self.boards[self.leader_index]
    }

    pub fn restart(&mut self, index: usize) {
        self.boards[index] = Board::boot(self.boards[index].saved_peak, self.low_mark_bytes);
    }

    pub fn restart_all(&mut self) {
        self.store.restart();
        (0..self.boards.len()).for_each(|index| self.restart(index));
    }

    /// Replaces a board with one that has no saved peak.
    pub fn replace(&mut self, index: usize) {
        self.boards[index] = Board::boot(SavedPeak::default(), self.low_mark_bytes);
    }

    /// Runs one pass on each board after `pause`. `members` has `None` for a board that is off. After each
    /// deletion, `on_deletion` gets the store, the choice, and the limit under which it was made.
    pub fn run_pass(
        &mut self,
        pause: Duration,
        members: &[Option<MemberReport>],
        mut on_deletion: impl FnMut(&S, &Choice, u64),
    ) -> Pass {
        self.now += pause;
        self.boards.iter().for_each(|board| board.disk.allowance.record_reading());
        let leader = self.leader_index;
        let mut host = SimulatedHost {
            status: Arc::new(self.status(members)),
            cluster: self,
            members,
            on_deletion: &mut on_deletion,
            index: leader,
            progress: Progress::Started,
            choice: None,
            pass: Pass::default(),
        };

        // A board makes its first pass before it knows a leader.
        let running = (0..members.len()).filter(|index| members[*index].is_some());
        for index in running.clone() {
            if std::mem::take(&mut host.cluster.boards[index].is_booting) {
                host.run_task(index, None);
            }
        }

        host.run_task(leader, Some(leader));
        running.filter(|index| *index != leader).for_each(|index| host.run_task(index, Some(leader)));
        host.pass
    }

    /// Returns the status of the cluster, without a board's own role and progress.
    fn status(&self, members: &[Option<MemberReport>]) -> EngineStatus {
        let mut membership = Membership::default();
        let mut peers = Vec::new();
        for (id, member) in (0..).map(NodeId).zip(members) {
            let member = member.clone().unwrap_or_default();
            if member.is_learner {
                let dead_voter = NodeId(id.0 + members.len() as u64);
                membership.voters.insert(dead_voter);
                membership.learners.insert(id, Intent::Replace(dead_voter));
            } else {
                membership.voters.insert(id);
            }
            peers.push(PeerStatus {
                id,
                durable: None,
                round: 0,
                entries_sent: 0,
                whole: None,
                needs_snapshot: member.needs_snapshot,
                is_at_floor: member.space.is_at_floor,
                stays_behind: member.is_behind,
                forgot: false,
            });
        }
        peers.remove(self.leader_index);

        EngineStatus {
            membership,
            peers,
            successors_if_unconnectable: Vec::new(),
            refusing: members[self.leader_index].as_ref().unwrap().leader_refuses_data,
            collect: Some(self.collect_index),
            id: NodeId(0),
            role: RoleName::Follower,
            term: Term(1),
            leader: None,
            settled_leader: false,
            level: LEVEL,
            is_too_full_to_follow: false,
            last: LogId::default(),
            durable: 0,
            commit: 0,
            applied: 0,
            proposals: 0,
            state_hash: [0; 32],
            changing: false,
            mark: LogId::default(),
            round: 0,
        }
    }
}

/// The steps that must precede a write, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Started,
    PassedBarrier,
    Refreshed,
}

/// The cluster during one pass, as the board `index` sees it.
struct SimulatedHost<'a, S> {
    cluster: &'a mut Cluster<S>,
    members: &'a [Option<MemberReport>],
    on_deletion: &'a mut dyn FnMut(&S, &Choice, u64),
    index: usize,
    status: Arc<EngineStatus>,
    progress: Progress,
    /// The last choice, if it was made from a view that was refreshed for it after the barrier.
    choice: Option<Choice>,
    pass: Pass,
}

impl<S: Store> SimulatedHost<'_, S> {
    fn run_task(&mut self, index: usize, leader: Option<usize>) {
        self.index = index;
        let status = Arc::make_mut(&mut self.status);
        status.id = NodeId(index as u64);
        status.leader = leader.map(|leader| NodeId(leader as u64));
        status.settled_leader = leader == Some(index);
        status.applied = self.cluster.store.applied();

        let mut task = std::mem::take(&mut self.cluster.boards[index].task);
        let result = task.run_pass(self).now_or_never().expect("a simulated host never waits");
        self.pass.has_failed |= result.is_err();
        self.cluster.boards[index].task = task;
    }

    fn report(&self, index: usize) -> Option<Report> {
        let space = self.members.get(index)?.as_ref()?.space.clone();
        let disk = &self.cluster.boards[index].disk;
        Some(with_limits(Report { claims: disk.grants.own_claims(), ..space }, disk))
    }
}

impl<S: Store> Host for SimulatedHost<'_, S> {
    fn status(&self) -> Arc<EngineStatus> {
        self.status.clone()
    }

    fn is_stopping(&self) -> bool {
        false
    }

    fn now(&self) -> Instant {
        self.cluster.now
    }

    async fn sleep(&mut self, _: Duration) {}

    fn has_dirty_shards(&self) -> bool {
        false
    }

    async fn read_view(&mut self) -> Result<StateView, Error> {
        if self.progress == Progress::PassedBarrier {
            self.progress = Progress::Refreshed;
        }
        Ok(self.cluster.store.view())
    }

    async fn read_applied_index(&mut self) -> Result<Index, Error> {
        Ok(self.cluster.store.applied())
    }

    async fn choose(
        &mut self,
        chooser: &mut Chooser,
        view: &StateView,
        quota: Quota,
    ) -> Result<Option<Choice>, Error> {
        assert!(self.status.settled_leader, "only the leader deletes");
        let choice = self.cluster.store.choose(chooser, view, quota);
        self.choice = None;
        match self.progress {
            Progress::Started => self.pass.limit_bytes = self.cluster.leader().limit_bytes(),
            Progress::PassedBarrier => {}
            Progress::Refreshed => {
                self.choice = choice.clone();
                self.progress = Progress::PassedBarrier;
            }
        }
        Ok(choice)
    }

    async fn read_barrier(&mut self) -> Result<(), Error> {
        self.pass.limit_bytes = self.cluster.leader().limit_bytes();
        self.progress = Progress::PassedBarrier;
        Ok(())
    }

    async fn write(&mut self, change: BucketChange) -> Result<(), Error> {
        let choice = self.choice.as_ref().expect("the order is barrier, refresh, choice, write");
        self.cluster.now += self.cluster.write_time;
        if self.cluster.next_write != WriteOutcome::Refused {
            let is_last = choice.changes.last() == Some(&change);
            self.cluster.store.write(change);
            if !is_last {
                return Ok(());
            }
            (self.on_deletion)(&self.cluster.store, choice, self.cluster.leader().limit_bytes());
        }

        let outcome = std::mem::replace(&mut self.cluster.next_write, WriteOutcome::Done);
        if outcome == WriteOutcome::Done { Ok(()) } else { Err(too_late()) }
    }

    async fn abort_upload(&mut self, upload: u64) -> Result<(), Error> {
        self.cluster.store.abort_upload(upload);
        self.pass.aborted_uploads.push(upload);
        Ok(())
    }

    fn notify_replica(&mut self, input: Input) {
        if matches!(input, Input::CollectSoon) {
            self.pass.collects = true;
            self.cluster.collect_index = self.cluster.store.applied();
        }
    }

    fn disk(&self) -> &Disk {
        &self.cluster.boards[self.index].disk
    }

    fn stored_blobs(&self) -> StoredBlobs {
        self.cluster.stored_blobs
    }

    fn logged_bytes(&self) -> u64 {
        0
    }

    fn own_report(&self) -> Report {
        self.report(self.index).unwrap()
    }

    fn request_capacity(&mut self) {
        self.pass.to_measure.push(self.status.id);
    }

    async fn request_reports(&mut self, ids: &[NodeId], to_measure: CapacityRequests) -> Reports {
        let mut reports = Reports::new();
        for id in ids {
            let Some(report) = self.report(id.0 as usize) else { continue };
            reports.insert(*id, (self.now(), report));
            if to_measure.contains_key(id) {
                self.pass.to_measure.push(*id);
            }
        }
        reports
    }

    async fn save_peak(&mut self, peak: SavedPeak) {
        self.cluster.boards[self.index].saved_peak = peak;
    }
}

//! The engine: the replica, run by one thread at a time, and the threads that do disk work for it.
//!
//! The *replica* wraps the Raft *core*. It takes inputs, and returns effects that the engine carries out.
//! `inbox` queues the inputs, and `main_loop` runs the replica. The disk threads are `persist`, `apply`,
//! `log_reads` and `maintenance`. Clients' reads and writes enter through [`requests`].
//!
//! Invariants:
//! - The thread that runs the replica does no database or file I/O meanwhile. Persist, apply and log reads are
//!   jobs for dedicated threads, and their results come back as inputs. So ticks, heartbeats and votes never wait
//!   for a slow card.
//! - A batch is handed to the persist thread before anything that depends on it is done.
//! - After a long pause of the process, the node first handles the messages that are waiting, and does not catch
//!   up on all the ticks that it missed.

pub mod active_state;
mod apply;
mod apply_pace;
mod blocked_writes;
mod inbox;
mod log_reads;
mod main_loop;
mod maintenance;
mod offered_snapshot;
mod outbound;
mod persist;
pub mod requests;
mod snapshot_requests;
#[cfg(test)]
mod stall_test;
mod status;
mod ticker;
mod watchdog;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use raft::{DiskSpace, Index, NodeId, RoleName};
use replica::{
    Input, Replica, Reply,
    state::{Applier, Rules},
};
use storage::{Anchor, LogStore, StateGenerations};
use tokio::{
    sync::{oneshot, watch},
    time::timeout,
};

use self::{
    apply_pace::ApplyPace,
    blocked_writes::BlockedWrites,
    main_loop::{DiskWorkers, EngineLoop},
    ticker::Ticker,
};
use crate::{
    access::security::revocations::Revocations,
    blobs::local::inventory::Inventory,
    cluster::live_settings::LiveSettings,
    data::watch::ChangeHistory,
    engine::active_state::ActiveState,
    fatal::FatalErrors,
    monitoring::counters::Counters,
    space::disk::{allowance::Allowance, eviction::Eviction},
};

pub use offered_snapshot::OfferedSnapshot;
pub use outbound::{NewPeer, OutboundQueues};
pub use snapshot_requests::{SnapshotRequest, SnapshotRequests};

pub use inbox::{Inbox, QueueFull, ReplyTo, Request};
pub use status::{EngineStatus, PeerStatus};
pub use watchdog::Watchdog;

/// Length of the core's tick.
pub const TICK_MS: u64 = 10;
const TICK: Duration = Duration::from_millis(TICK_MS);

/// The stores that an engine works on.
pub struct Stores {
    pub log: Arc<dyn LogStore>,
    pub generations: Arc<dyn StateGenerations>,
    pub state: ActiveState,
    /// The generation of `state`. Installing a snapshot starts a new one.
    pub generation: u64,
    /// The file that records how far the log once reached, to detect lost data.
    pub anchor: Anchor,
}

/// A running engine.
pub struct Engine {
    inbox: Arc<Inbox>,
    status: watch::Receiver<Arc<EngineStatus>>,
    watchdog: Arc<Watchdog>,
    sync_watchdog: Arc<Watchdog>,
    is_blocked: Arc<AtomicBool>,
    /// The queue of the apply thread. It is dropped to let that thread end.
    repairs: Mutex<Option<mpsc::Sender<apply::Job>>>,
    thread: Mutex<Option<thread::JoinHandle<()>>>,
    log: Weak<dyn LogStore>,
    /// The log index that the anchor recorded when the engine started.
    anchored_index: Index,
    offered: Arc<OfferedSnapshot>,
    alarm: Arc<Mutex<String>>,
}

/// Called when this node has become suspect. Makes sure that it never takes part again under its id.
pub type MarkSuspect = Box<dyn Fn(&replica::SuspectReason) + Send>;

/// The parts of the node that an engine uses besides its stores.
pub struct EngineContext {
    pub outbound: OutboundQueues,
    /// Receives the changes to the references to blobs.
    pub blobs: Arc<Inventory>,
    pub changes: Arc<ChangeHistory>,
    pub revocations: Arc<Revocations>,
    pub settings: Arc<LiveSettings>,
    /// Requests to fetch a snapshot. The channel holds only one, because the replica repeats a
    /// request as long as it applies.
    pub snapshot_requests: tokio::sync::mpsc::Sender<SnapshotRequest>,
    pub mark_suspect: MarkSuspect,
    pub counts: Arc<Counters>,
    pub fatal: FatalErrors,
    /// How many client requests may wait in the inbox.
    pub requests_max: usize,
    pub eviction: Arc<Eviction>,
    pub allowance: Arc<Allowance>,
}

impl Engine {
    /// Starts the threads. `replica` must have been opened on the same stores.
    pub fn start(replica: Replica, stores: Stores, context: EngineContext) -> Engine {
        let inbox = Arc::new(Inbox::new(context.requests_max));
        let (status_sender, status) = watch::channel(Arc::new(EngineStatus::of(&replica)));
        let Stores { log, generations, state, generation, anchor } = stores;
        let weak_log = Arc::downgrade(&log);
        let anchored_index = anchor.read().reached.index;
        let fatal = context.fatal;
        let is_blocked = Arc::new(AtomicBool::new(false));
        let offered = Arc::new(OfferedSnapshot::default());
        let alarm = Arc::new(Mutex::new(String::new()));

        let apply = apply::ApplyThread {
            log: log.clone(),
            generations: generations.clone(),
            state: state.clone(),
            applier: Applier::new(Rules::default(), state.get()),
            generation,
            inbox: inbox.clone(),
            blobs: context.blobs.clone(),
            changes: context.changes,
            revocations: context.revocations.clone(),
            settings: context.settings,
            status: status.clone(),
            waiting_since: None,
            is_blocked: is_blocked.clone(),
            has_skipped: false,
        };

        let watchdog = Arc::new(Watchdog::default());
        let sync_watchdog = Arc::new(Watchdog::default());
        let settled = Arc::new(Mutex::new(replica.settled()));
        let workers = DiskWorkers {
            persist: persist::start(
                log.clone(),
                (anchor, settled.clone()),
                inbox.clone(),
                sync_watchdog.clone(),
                context.counts,
                fatal.clone(),
            ),
            apply: apply::start(apply, fatal.clone()),
            log_reads: log_reads::start(log, inbox.clone(), fatal.clone()),
            maintenance: maintenance::start(
                generations,
                state,
                offered.clone(),
                inbox.clone(),
                fatal.clone(),
            ),
        };
        let repairs = Mutex::new(Some(workers.apply.jobs.clone()));

        let main_loop = EngineLoop {
            replica,
            ticker: Ticker::new(Instant::now()),
            had_requests: false,
            settled,
            workers,
            apply_pace: ApplyPace::default(),
            outbound: context.outbound,
            status_sender,
            tickets: BTreeMap::new(),
            next_ticket: 1,
            blocked_writes: BlockedWrites::new(context.eviction),
            allowance: context.allowance,
            revocations: context.revocations,
            generation,
            blobs: context.blobs,
            offered: offered.clone(),
            snapshot_requests: context.snapshot_requests,
            staged: 0,
            mark_suspect: Some(context.mark_suspect),
            alarm: alarm.clone(),
            fatal,
        };

        let thread = thread::Builder::new()
            .name("engine".into())
            .spawn({
                let inbox = inbox.clone();
                let watchdog = watchdog.clone();
                move || inbox.run(Box::new(main_loop), &watchdog)
            })
            .expect("the system has threads left");

        Engine {
            inbox,
            status,
            watchdog,
            sync_watchdog,
            is_blocked,
            repairs,
            thread: Mutex::new(Some(thread)),
            log: weak_log,
            anchored_index,
            offered,
            alarm,
        }
    }

    /// Returns the Raft log, for reading only; `None` once the engine has stopped.
    pub fn log(&self) -> Option<Arc<dyn LogStore>> {
        self.log.upgrade()
    }

    /// The last index known to be committed. After a restart, the core learns that only from a leader.
    pub fn known_commit(&self) -> Index {
        self.status().commit.max(self.anchored_index)
    }

    /// The frozen copy of the state that peers may fetch.
    pub fn offered(&self) -> &OfferedSnapshot {
        &self.offered
    }

    /// Returns a text for the operator on how the members' states differ; empty unless they do.
    pub fn alarm(&self) -> String {
        self.alarm.lock().unwrap().clone()
    }

    pub fn inbox(&self) -> &Arc<Inbox> {
        &self.inbox
    }

    /// The member's status as of the last tick or the last change of role.
    pub fn status(&self) -> Arc<EngineStatus> {
        self.status.borrow().clone()
    }

    /// Subscribes to the changes of the member's status.
    pub fn watch(&self) -> watch::Receiver<Arc<EngineStatus>> {
        self.status.clone()
    }

    /// Progress of the engine's own thread, which runs several times a second. It also stalls if the engine is stuck
    /// on another thread.
    pub fn watchdog(&self) -> &Watchdog {
        &self.watchdog
    }

    /// Progress of the thread that syncs the log.
    pub fn sync_watchdog(&self) -> &Watchdog {
        &self.sync_watchdog
    }

    /// Whether apply needs a damaged value, and has waited in vain for a peer's copy.
    pub fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }

    pub fn set_disk_space(&self, space: DiskSpace) {
        self.inbox.complete([Input::DiskSpace(space)]);
    }

    /// Queues the request that `make` builds, and returns the receiver of its reply. The reply may never
    /// come, so the caller must set a deadline.
    pub fn request(
        &self,
        make: impl FnOnce(ReplyTo) -> Request,
    ) -> Result<oneshot::Receiver<Reply>, QueueFull> {
        let (reply, answer) = oneshot::channel();
        self.inbox.request(make(ReplyTo::Once(reply))).map(|()| answer)
    }

    /// Transfers leadership to a suitable voter, and waits up to `limit` until another node leads. Returns
    /// the new leader.
    pub async fn hand_over(&self, limit: Duration) -> Result<NodeId, HandOverError> {
        let mut statuses = self.watch();
        let answer = self
            .request(|reply| Request::Transfer { to: None, login: None, reply })
            .map_err(|_| HandOverError::TooSlow)?;

        let handed_over = async {
            match answer.await {
                Ok(Reply::Transferring(_)) => {}
                _ => return Err(HandOverError::Nobody),
            }
            let new_status =
                statuses.wait_for(|status| status.role != RoleName::Leader && status.leader.is_some()).await;
            new_status.ok().and_then(|status| status.leader).ok_or(HandOverError::TooSlow)
        };
        timeout(limit, handed_over).await.unwrap_or(Err(HandOverError::TooSlow))
    }

    /// Asks the apply thread to replace a damaged record with a peer's copy. Blocks, and returns whether it did.
    pub fn repair(&self, record_key: Vec<u8>) -> bool {
        let (done, result) = mpsc::channel();
        let job = apply::Job::Repair { record_key, done };
        let is_queued = self.repairs.lock().unwrap().as_ref().is_some_and(|jobs| jobs.send(job).is_ok());
        is_queued && result.recv().unwrap_or(false)
    }

    /// Stops all threads after they have finished the disk work already queued. Blocks until then.
    pub fn stop(&self) {
        self.repairs.lock().unwrap().take();
        self.inbox.stop();
        if let Some(thread) = self.thread.lock().unwrap().take() {
            let _ = thread.join();
        }
    }
}

/// Why leadership was not transferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandOverError {
    /// No other voter is in contact with this node.
    Nobody,
    /// No other node became leader in time, although a voter may still take over.
    TooSlow,
}

/// A thread and its job queue. The thread ends when the queue is closed and empty.
pub(super) struct Worker<T> {
    jobs: mpsc::Sender<T>,
    thread: thread::JoinHandle<()>,
}

impl<T: Send + 'static> Worker<T> {
    fn spawn(name: &str, work: impl FnOnce(mpsc::Receiver<T>) + Send + 'static) -> Worker<T> {
        let (jobs, queue) = mpsc::channel();
        let thread = thread::Builder::new()
            .name(name.into())
            .spawn(move || work(queue))
            .expect("the system has threads left");
        Worker { jobs, thread }
    }

    /// Queues a job. If the worker has ended, it has reported why and the process is ending, so the job is
    /// dropped.
    fn submit(&self, job: T) {
        let _ = self.jobs.send(job);
    }

    /// Drops this end of the queue, and waits for the thread to end.
    fn join(self) {
        drop(self.jobs);
        let _ = self.thread.join();
    }
}

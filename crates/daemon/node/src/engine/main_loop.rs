//! The engine's main loop: feeds its input to the replica and carries out the replica's effects.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Instant,
};

use raft::LogId;
use replica::{Effects, Input, Replica, Reply, Ticket};
use tokio::sync::watch;

use super::{
    EngineStatus, MarkSuspect, OfferedSnapshot, OutboundQueues, ReplyTo, Request, SnapshotRequest, Worker,
    apply,
    apply_pace::ApplyPace,
    blocked_writes::BlockedWrites,
    inbox::{MainLoop, PendingInput},
    maintenance, persist,
    ticker::Ticker,
};
use crate::{
    access::security::revocations::Revocations, blobs::local::inventory::Inventory, fatal::FatalErrors,
    monitoring::events, space::disk::allowance::Allowance,
};

/// Limit on the requests that wait for their commit or their read index; further ones are refused as
/// overloaded.
const TICKETS_MAX: usize = 16_384;

/// The threads that do the disk work. Their queues are unbounded, because a bounded one would make the engine
/// wait for a disk. The core already limits the work in progress (uncommitted bytes, window per peer).
pub(super) struct DiskWorkers {
    pub persist: Worker<persist::Job>,
    pub apply: Worker<apply::Job>,
    pub log_reads: Worker<raft::NeedEntries>,
    pub maintenance: Worker<maintenance::Job>,
}

/// The replica, and everything that its effects go to.
pub(super) struct EngineLoop {
    pub replica: Replica,
    pub ticker: Ticker,
    /// Whether a request has arrived since the last decision to sleep or not.
    pub had_requests: bool,
    /// The last entry that is committed and durable here, for the anchor.
    pub settled: Arc<Mutex<LogId>>,
    pub workers: DiskWorkers,
    pub apply_pace: ApplyPace,
    pub outbound: OutboundQueues,
    pub status_sender: watch::Sender<Arc<EngineStatus>>,
    /// Where to reply to each request in flight. A ticket is the number by which the replica knows a request.
    pub tickets: BTreeMap<Ticket, ReplyTo>,
    pub next_ticket: Ticket,
    pub blocked_writes: BlockedWrites,
    pub allowance: Arc<Allowance>,
    pub revocations: Arc<Revocations>,
    /// Generation of the current state.
    pub generation: u64,
    pub blobs: Arc<Inventory>,
    pub offered: Arc<OfferedSnapshot>,
    pub snapshot_requests: tokio::sync::mpsc::Sender<SnapshotRequest>,
    /// Number of snapshots handed to the replica, whether it could use them or not.
    pub staged: u64,
    /// The callback that marks this node as suspect. `None` after it has been called: the process then exits,
    /// but not immediately.
    pub mark_suspect: Option<MarkSuspect>,
    /// Describes how the members' states differ; empty unless they do.
    pub alarm: Arc<Mutex<String>>,
    pub fatal: FatalErrors,
}

impl MainLoop for EngineLoop {
    fn run_once(&mut self, pending: PendingInput) {
        let now = Instant::now();
        let was_sleeping = self.ticker.is_sleeping();

        // These ticks passed before the input arrived, so they must not count against the timers that it restarts.
        let slept_ticks = self.ticker.take_slept(now);
        self.tick(slept_ticks);

        self.had_requests |= !pending.requests.is_empty();
        for input in pending.completions {
            self.staged += u64::from(matches!(input, Input::Staged(_)));
            self.replica.handle(input);
        }
        for message in pending.messages {
            self.replica.handle(Input::Message(message));
        }
        for request in pending.requests {
            let is_refusing = || self.replica.node().is_refusing();
            if let Some(request) = self.blocked_writes.block_if_full(request, is_refusing, now) {
                self.admit(request);
            }
        }

        let due_ticks = self.ticker.take_due(now);
        self.tick(due_ticks);
        let ticked = slept_ticks + due_ticks > 0;
        if ticked {
            self.apply_pace.tick();
            let is_refusing = || self.replica.node().is_refusing();
            for request in self.blocked_writes.take_unblocked(is_refusing, now) {
                self.admit(request);
            }
        }

        let effects = self.replica.effects();
        self.execute_effects(effects);

        // Between ticks, a busy engine publishes its status only if the term or the leadership has changed.
        if ticked || was_sleeping {
            self.update_streams();
            let has_changed = self.publish_status();
            self.plan_sleep(has_changed);
        } else if self.status_sender.borrow().is_stale(self.replica.node()) {
            self.publish_status();
        }
    }

    fn wake_at(&self) -> Instant {
        self.ticker.wake_at()
    }

    fn in_flight(&self) -> usize {
        self.tickets.len()
    }

    fn end(self: Box<Self>) {
        self.workers.persist.join();
        self.workers.apply.join();
        self.workers.log_reads.join();
        self.workers.maintenance.join();
    }
}

impl EngineLoop {
    fn tick(&mut self, ticks: u32) {
        for _ in 0..ticks {
            self.replica.handle(Input::Tick);
        }
    }

    /// Plans the next wakeup. A busy engine runs at every tick, and an idle one sleeps until the core's next
    /// timer. `has_changed` says whether the status has just changed, which counts as busy.
    fn plan_sleep(&mut self, has_changed: bool) {
        let had_requests = std::mem::take(&mut self.had_requests);
        let has_work =
            !self.tickets.is_empty() || !self.blocked_writes.is_empty() || self.apply_pace.is_holding();
        let is_busy = has_changed || had_requests || has_work;
        self.ticker.sleep(if is_busy { 0 } else { self.replica.node().idle_ticks() });
    }

    /// Hands a request to the replica under a new ticket, unless it has to be refused because of its login,
    /// overload or reserved space.
    fn admit(&mut self, request: Request) {
        #[cfg(feature = "planted")]
        let Some(request) = self.answer_at_once(request) else { return };
        if let Some(failure) = request.login().and_then(|login| self.login_failure(login)) {
            return request.refuse(failure);
        }

        let ticket = self.next_ticket;
        self.next_ticket += 1;
        let is_overloaded = self.tickets.len() >= TICKETS_MAX;
        let (reply, input) = match request {
            Request::Write { command, acks, reply, .. } => (reply, Input::Write { ticket, command, acks }),
            Request::Read { reply } => (reply, Input::Read { ticket }),
            Request::Change { change, reply, .. } => (reply, Input::Change { ticket, change }),
            Request::Transfer { to, reply, .. } => (reply, Input::Transfer { ticket, to }),
            Request::Compact { reply } => (reply, Input::Compact { ticket }),
        };
        if is_overloaded {
            reply.send(Reply::NotExecuted(replica::Failure::Overloaded));
            return;
        }

        // Refuse a write that would use reserved space. On a follower, or if the disks are full, leave the
        // refusal to the replica: `NotLeader` or `NoSpace` tells the client more.
        if let Input::Write { command, .. } = &input
            && self.replica.node().is_leader()
            && !self.allowance.admits(&command.operation)
            && !self.replica.node().is_refusing()
        {
            reply.send(Reply::NotExecuted(replica::Failure::SpaceReserved));
            return;
        }

        self.tickets.insert(ticket, reply);
        self.replica.handle(input);
    }

    /// Returns why the leader must refuse a request of `login`; `None` if it need not, or if this node does
    /// not lead.
    fn login_failure(&self, login: u64) -> Option<replica::Failure> {
        // A new leader knows all revocations only once it has applied the first entry of its term.
        if self.replica.applied() < self.replica.node().leads_since()? {
            return Some(replica::Failure::NewLeader);
        }
        self.revocations.contains(login).then_some(replica::Failure::Revoked)
    }

    /// The planted fault: a follower answers a read without asking the leader. Returns the request if it was
    /// not answered.
    #[cfg(feature = "planted")]
    fn answer_at_once(&self, request: Request) -> Option<Request> {
        match request {
            Request::Read { reply }
                if crate::planted::Planted::LocalReads.is_chosen() && !self.replica.node().is_leader() =>
            {
                let _ = reply.send(Reply::ReadNow);
                None
            }
            honest => Some(honest),
        }
    }

    /// Carries out the replica's effects: queues disk work, sends messages, reports faults and replies to
    /// clients.
    fn execute_effects(&mut self, effects: Effects) {
        *self.settled.lock().unwrap() = self.replica.settled();
        // The batch is handed to the persist thread before anything that depends on it is done.
        if let Some((seq, batch)) = effects.persist {
            self.workers.persist.submit(persist::Job { seq, batch });
        }
        self.outbound.send(effects.send);

        if let Some(job) = self.apply_pace.next(effects.apply, !self.tickets.is_empty()) {
            if let replica::ApplyJob::Switch { generation } = job {
                self.generation = generation;
            }
            self.workers.apply.submit(apply::Job::Replica(job));
        }
        if let Some(index) = effects.flush {
            self.workers.maintenance.submit(maintenance::Job::Flush(index));
        }

        if effects.checkpoint {
            self.workers.maintenance.submit(maintenance::Job::Checkpoint { generation: self.generation });
        }
        if effects.release_checkpoint
            && let Some(copy) = self.offered.take()
        {
            self.workers.maintenance.submit(maintenance::Job::Remove(copy));
        }
        if let Some(fetch) = effects.fetch {
            // A full channel loses nothing, because the replica repeats its request.
            let _ = self.snapshot_requests.try_send(SnapshotRequest {
                fetch,
                generation: self.replica.next_generation(),
                staged: self.staged,
            });
        }

        if let Some(collect) = effects.collected {
            self.blobs.collect_applied(collect);
        }

        if let Some(successor) = effects.slow_disk_successor {
            log::warn!(
                successor:% = successor;
                "transferring the leadership: this board's card or disk syncs much more slowly than the \
                 others, and may be worn"
            );
        }
        if let Some(alarm) = effects.alarm {
            log::error!(message_id = events::STATES_DIFFER, alarm = alarm.as_str(); "the members' states \
                                                                                     differ");
            *self.alarm.lock().unwrap() = alarm;
        }
        if let Some(suspect) = &effects.suspect
            && let Some(mark_suspect) = self.mark_suspect.take()
        {
            mark_suspect(suspect);
        }
        if let Some(contradiction) = &effects.contradiction {
            self.fatal.report("this node", contradiction);
        }

        for need in effects.need_entries {
            self.workers.log_reads.submit(need);
        }
        for (ticket, reply) in effects.replies {
            if let Some(reply_to) = self.tickets.remove(&ticket) {
                reply_to.send(reply);
            }
        }
    }

    /// Keeps a stream to each peer that the core needs to reach, and closes the idle streams to other nodes.
    fn update_streams(&mut self) {
        let me = self.replica.node().id();
        self.outbound.retain(self.replica.node().peers_to_reach().into_iter().filter(|id| *id != me));
    }

    /// Publishes the status if it has changed, and returns whether it has.
    fn publish_status(&self) -> bool {
        let status = EngineStatus::of(&self.replica);
        self.status_sender.send_if_modified(|current| {
            let changed = **current != status;
            if changed {
                *current = Arc::new(status);
            }
            changed
        })
    }
}

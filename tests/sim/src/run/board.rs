//! One board: storage that keeps its data, and a process that starts and crashes.

use std::collections::VecDeque;

use raft::{
    Batch, DiskSpace, Fetch, Index, LogId, NodeId, Seq, Term,
    planted::{Bug, is_planted},
};
use replica::{ApplyJob, Replica, state::Applier};
use storage::MemState;

use super::{
    blobs::Inventory,
    card::{Card, FrozenState},
    forming::Forming,
    plan::{Settings, TICK},
    watchers::ChangeHistory,
};
use crate::{log_model::LogModel, properties::AckedEntries};

/// The ids of successive nodes on one board differ by this number, so that an id identifies its board.
const INCARNATION: u64 = 64;

/// One simulated computer, with the faults that currently affect it.
#[derive(Debug)]
pub struct Board {
    pub id: NodeId,
    pub card: Card,
    /// `None` while the board is off.
    pub process: Option<Process>,
    /// The number of starts so far, which identifies the current process.
    pub boots: u64,
    pub settings: Settings,
    /// The virtual time between two ticks of this board.
    pub interval: u64,
    /// The board's ticks, messages, syncs and jobs are postponed until this time.
    pub paused_until: u64,
    /// Syncs are slow until this time.
    pub slow_until: u64,
    /// The result of the next sync.
    pub next_sync: NextSync,
    pub disk_space: DiskSpace,
    /// How many more times the board crashes soon after a start.
    pub crashes_left: u64,
    /// Whether the node joins an existing cluster, instead of being one of its first voters.
    pub is_newcomer: bool,
}

/// The fault, if any, that affects a board's next log sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextSync {
    Fine,
    /// Takes this much longer.
    Stalls(u64),
    Fails,
}

/// The state that a crash destroys.
#[derive(Debug)]
pub enum Process {
    Forming(Box<Forming>),
    Member(Box<Member>),
}

/// The process of a node that knows its cluster: the replica under test, and its simulated surroundings.
#[derive(Debug)]
pub struct Member {
    pub replica: Replica,
    pub state: MemState,
    pub applier: Applier,
    /// The generation of `state`. Installing a snapshot starts a new one.
    pub generation: u64,
    /// The log as this process sees it: the entries on the disk, and those that it has handed out for writing
    /// since.
    pub view: LogModel,
    /// The batches that have not reached the card yet, oldest first.
    pub pending_batches: VecDeque<PendingBatch>,
    /// The number of syncs begun so far. A *group* is the batches of one sync, and has that sync's number.
    pub groups: u64,
    /// The number of syncs in progress.
    pub in_flight: usize,
    pub applying: Option<ApplyJob>,
    /// The changes that the member can report to watchers.
    pub change_history: ChangeHistory,
    /// The generation and the configuration of a snapshot that is fetched but not yet installed.
    pub staged: Option<(u64, Option<(Index, raft::Membership)>)>,
    pub fetching: Option<Fetch>,
    pub seen: ObservedStatus,
    pub blobs: Inventory,
    pub acked: AckedEntries,
    /// The state at the last flush, which a planted bug uses.
    pub flushed: Option<FrozenState>,
}

/// A member's Raft status at the last check of the properties.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ObservedStatus {
    pub term: Term,
    pub leads: bool,
    pub commit: Index,
    pub applied: Index,
}

/// A batch that is not yet known to be on the disk.
#[derive(Debug)]
pub struct PendingBatch {
    pub seq: Seq,
    pub batch: Batch,
    /// The sync that writes the batch, once it has begun.
    pub group: Option<u64>,
    /// Whether that sync has ended. The batch then waits only for earlier ones.
    pub complete: bool,
}

impl Board {
    pub fn new(index: usize, settings: Settings) -> Board {
        let id = NodeId(index as u64 + 1);
        Board {
            id,
            card: Card::blank(id),
            process: None,
            boots: 0,
            settings,
            interval: TICK,
            paused_until: 0,
            slow_until: 0,
            next_sync: NextSync::Fine,
            disk_space: DiskSpace::Enough,
            crashes_left: 0,
            is_newcomer: false,
        }
    }

    pub fn member(&self) -> Option<&Member> {
        match &self.process {
            Some(Process::Member(member)) => Some(member),
            _ => None,
        }
    }

    pub fn member_mut(&mut self) -> Option<&mut Member> {
        match &mut self.process {
            Some(Process::Member(member)) => Some(member),
            _ => None,
        }
    }

    /// Whether the member considered itself leader at the last check. It may be deposed without knowing it.
    pub fn leads(&self) -> bool {
        self.member().is_some_and(|member| member.seen.leads)
    }

    /// Cuts the power. Of the syncs in progress, those before the first one for which `survives` returns
    /// false are kept. Returns true if a sync in progress was lost.
    pub fn crash(&mut self, mut survives: impl FnMut() -> bool) -> bool {
        let mut lost = false;
        if let Some(Process::Member(mut member)) = self.process.take() {
            while let Some(pending) = member.pending_batches.pop_front() {
                let written = pending.complete || pending.group.is_some() && survives();
                if !written {
                    lost = pending.group.is_some();
                    if is_planted(Bug::FoundTakenForDurable) && pending.group.is_some() {
                        let mut cached_log = self.card.log.clone();
                        cached_log.apply(&pending.batch);
                        self.card.cached_log = Some(cached_log);
                    }
                    break;
                }
                self.card.log.apply(&pending.batch);
            }
        }

        self.card.crash();
        self.next_sync = NextSync::Fine;
        lost
    }

    /// Inserts a new card, which makes the board another node, and returns the old card. With `keep_blobs`,
    /// the blobs are copied to the new one.
    pub fn start_over(&mut self, keep_blobs: bool) -> Card {
        self.process = None;
        self.id = NodeId(self.id.0 + INCARNATION);
        let mut fresh = Card::blank(self.id);
        if keep_blobs {
            fresh.blobs = self.card.blobs.clone();
        }
        self.is_newcomer = true;
        std::mem::replace(&mut self.card, fresh)
    }
}

impl Member {
    /// The number of batches whose sync has not begun.
    pub fn waiting(&self) -> usize {
        self.pending_batches.iter().filter(|pending| pending.group.is_none()).count()
    }

    /// Completes a sync, and returns the sequence numbers of its batches. They count as durable, and reach
    /// `log` as soon as no earlier batch is missing.
    pub fn complete(&mut self, group: u64, log: &mut LogModel) -> Vec<Seq> {
        let mut done = Vec::new();
        for pending in &mut self.pending_batches {
            if pending.group == Some(group) && !pending.complete {
                pending.complete = true;
                done.push(pending.seq);
            }
        }

        while let Some(pending) = self.pending_batches.pop_front_if(|pending| pending.complete) {
            log.apply(&pending.batch);
        }
        self.in_flight -= 1;
        done
    }

    /// Returns the last entry that is both committed and durable on this member.
    pub fn settled(&self) -> LogId {
        self.replica.settled()
    }
}

/// The board to which a node id belongs.
pub fn index_of(id: NodeId) -> usize {
    ((id.0 - 1) % INCARNATION) as usize
}

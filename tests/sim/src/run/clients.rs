//! Clients: each makes one call at a time, and repeats it until the outcome is known or it gives up.
//!
//! A write keeps its serial number in all attempts. Once the outcome of an attempt is unknown, the write
//! stays open in the history unless a later answer settles it.

use raft::Index;
use replica::{Input, Origin, Stamp, state::Transaction};

use super::{
    calls::CallKind,
    plan::TICK,
    relay::{CollectedAcks, JoinedParts, PartsRead},
    world::{Event, Phase, World},
};
use crate::properties::Verdict;

/// If an attempt is not answered within this time, the client tries another node.
const TIMEOUT_TICKS: u64 = 120;
const ATTEMPTS_MAX: u32 = 12;
/// How often a client opens a new session, as every run of the command line does.
const NEW_SESSION_PERMILLE: u64 = 80;
/// How often clients write as HTTP clients do, once they can.
const OBJECT_PERMILLE: u64 = 700;
/// How often an upload is slow, so that the term may change and collections may happen before its end.
const SLOW_UPLOAD_PERMILLE: u64 = 400;

#[derive(Debug, Default)]
pub struct Client {
    pub session: Option<(u64, Index)>,
    pub serial: u64,
    pub pending: Option<PendingCall>,
    wakes: u64,
    pub hint: Option<usize>,
    /// The number of calls answered in this phase.
    pub served: u64,
}

#[derive(Debug)]
pub struct PendingCall {
    pub client: usize,
    pub key: usize,
    pub kind: CallKind,
    /// The value to write.
    pub value: u64,
    pub called: u64,
    /// What was committed when the call began.
    pub floor: Index,
    pub transaction: Option<Transaction>,
    pub origin: Option<Origin>,
    attempts: u32,
    /// An earlier attempt may have taken effect, or may still do so.
    pub uncertain: bool,
    pub ticket: Option<u64>,
    /// The boards that have the blob, while the upload is not over.
    held: Option<CollectedAcks>,
    pub stamp: Option<Stamp>,
    /// Writes as HTTP clients do.
    pub is_object: bool,
    /// The leader has the answers of the others from another board.
    pub is_relayed: bool,
    pub reading: Option<PartsRead>,
    pub joined: Option<JoinedParts>,
}

/// A request that was given to a member.
#[derive(Debug)]
pub struct Ticket {
    pub owner: TicketOwner,
    pub board: usize,
    pub boot: u64,
    pub answered: bool,
    /// What was committed when the request was made.
    pub floor: Index,
}

#[derive(Clone, Copy, Debug)]
pub enum TicketOwner {
    Client(usize),
    Admin,
    Change,
    /// A member that reads before it collects blobs.
    Start,
}

impl Client {
    pub fn is_idle(&self) -> bool {
        self.pending.is_none()
    }
}

impl World {
    pub(super) fn wake_client(&mut self, client: usize, at: u64) {
        self.clients[client].wakes += 1;
        let wake = self.clients[client].wakes;
        self.queue.post(at, Event::Client { client, wake });
    }

    pub(super) fn client_wakes(&mut self, client: usize, wake: u64) -> Verdict {
        if self.clients[client].wakes != wake {
            return Ok(());
        }
        if self.clients[client].pending.is_none() {
            if matches!(self.phase, Phase::Silent | Phase::Over) {
                return Ok(());
            }
            self.begin_call(client);
        }
        let pending = self.clients[client].pending.as_mut().expect("just begun");
        if pending.ticket.take().is_some() {
            pending.uncertain = true;
            self.answers.timed_out += 1;
            self.clients[client].hint = None;
        }
        self.attempt(client)
    }

    fn begin_call(&mut self, client: usize) {
        let (key, kind) = self.next_call();
        let is_object = self.model.level > 0 && self.client_rng.chance(OBJECT_PERMILLE);
        if self.client_rng.chance(NEW_SESSION_PERMILLE) {
            self.clients[client].session = None;
        }
        self.clock += 1;
        let transaction = matches!(kind, CallKind::Transact).then(|| self.transaction(self.clock));
        let origin = self.origin(client, kind);
        self.clients[client].serial += 1;
        self.clients[client].pending = Some(PendingCall {
            client,
            key,
            kind,
            value: self.clock,
            called: self.clock,
            floor: self.ledger.end(),
            transaction,
            origin,
            attempts: 0,
            uncertain: false,
            ticket: None,
            held: None,
            stamp: None,
            is_object: is_object || matches!(kind, CallKind::Part { .. }),
            is_relayed: false,
            reading: None,
            joined: None,
        });
    }

    fn attempt(&mut self, client: usize) -> Verdict {
        let pending = self.clients[client].pending.as_mut().expect("it asks for something");
        pending.attempts += 1;
        let give_up = pending.attempts > ATTEMPTS_MAX && self.phase == Phase::Safety;
        let kind = pending.kind;
        let is_object = pending.is_object;
        let held = pending.held.take();
        let has_read_parts = pending.joined.is_some();
        if give_up {
            return self.give_up(client);
        }
        if let CallKind::CompleteUpload { upload, .. } = kind
            && !has_read_parts
        {
            return self.read_parts(client, upload);
        }
        // A leader that has asked itself goes on with the write.
        let asker = if is_object { None } else { held.as_ref().map(|held| held.asker) };
        let board = self.choose_board(client, kind, asker);
        self.count_event(7, client as u64);
        if self.boards[board].member().is_none() || self.boards[board].paused_until > self.now {
            return self.retry_later(client);
        }
        let Some(command) = self.command(client, board) else {
            let ticket = self.issue_ticket(TicketOwner::Client(client), board);
            return self.submit(client, board, ticket, Input::Read { ticket });
        };
        let mut acks = None;
        if let Some(hash) = command.operation.spec().needs_blob() {
            let held = match held.and_then(|held| self.surviving_acks(held)) {
                Some(held) => held,
                None => {
                    let asker = if is_object { self.any_member() } else { Some(board) };
                    let Some(held) = asker.and_then(|asker| self.upload(asker, hash)) else {
                        return self.retry_later(client);
                    };
                    (0..self.boards.len()).try_for_each(|board| self.on_blobs_changed(board))?;
                    if self.client_rng.chance(SLOW_UPLOAD_PERMILLE) {
                        let pending = self.clients[client].pending.as_mut().expect("it asks for something");
                        pending.held = Some(held);
                        let at = self.now + self.client_rng.between(1, 60) * TICK;
                        self.wake_client(client, at);
                        return Ok(());
                    }
                    held
                }
            };
            let pending = self.clients[client].pending.as_mut().expect("it asks for something");
            pending.is_relayed = held.asker != board;
            acks = Some(held.acks);
        }
        let ticket = self.issue_ticket(TicketOwner::Client(client), board);
        self.submit(client, board, ticket, Input::Write { ticket, command, acks })
    }

    /// The board that gets the request, in most cases a leader.
    fn choose_board(&mut self, client: usize, kind: CallKind, asker: Option<usize>) -> usize {
        let draw = self.client_rng.draw();
        let is_read = matches!(kind, CallKind::Read);
        let leaders: Vec<usize> =
            (0..self.boards.len()).filter(|board| self.boards[*board].leads()).collect();
        // This includes a deposed leader that does not know it yet.
        let term = |board: &usize| self.boards[*board].member().map(|member| member.seen.term);
        let oldest = leaders.iter().copied().min_by_key(term);
        let leader = match (self.plan.hunts_leaders, is_read) {
            // Reads go to the oldest leader and writes to the newest, because the oldest must not answer
            // without the newest writes.
            (true, true) => oldest,
            (true, false) => leaders.iter().copied().max_by_key(term),
            (false, _) if draw & 1 << 50 == 0 => oldest,
            (false, _) => leaders.get((draw >> 20) as usize % leaders.len().max(1)).copied(),
        };
        let hint = self.clients[client].hint.take();
        let any = draw as usize / 4 % self.boards.len();
        match (asker, hint) {
            (Some(asker), _) => asker,
            (_, Some(hint)) if !is_read => hint,
            _ if draw.is_multiple_of(3) || self.plan.repeated_crashes && is_read && draw % 3 == 1 => any,
            _ => leader.unwrap_or(any),
        }
    }

    fn submit(&mut self, client: usize, board: usize, ticket: u64, input: Input) -> Verdict {
        self.clients[client].pending.as_mut().expect("it asks for something").ticket = Some(ticket);
        let timeout = if self.plan.hunts_leaders { TIMEOUT_TICKS / 5 } else { TIMEOUT_TICKS };
        let at = self.now + timeout * TICK;
        self.wake_client(client, at);
        self.feed(board, input)
    }
}

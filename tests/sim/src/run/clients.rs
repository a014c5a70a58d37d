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
    /// The session's id, and the applied index at which it was opened. If `None`, the next write opens one.
    pub session: Option<(u64, Index)>,
    pub serial: u64,
    pub pending: Option<PendingCall>,
    /// The number of the latest scheduled wake-up. Earlier ones are ignored.
    wakes: u64,
    /// The board that a `NotLeader` reply named as the leader.
    pub hint: Option<usize>,
    /// The number of answered calls. It is reset when the faults end.
    pub served: u64,
}

/// A call in progress, across all its attempts.
#[derive(Debug)]
pub struct PendingCall {
    pub client: usize,
    /// An index into `KEYS`.
    pub key: usize,
    pub kind: CallKind,
    /// The call's unique number, which stands for the written value in the history.
    pub value: u64,
    /// The logical time at which the call began.
    pub called: u64,
    /// The last committed index when the call began.
    pub floor: Index,
    pub transaction: Option<Transaction>,
    pub origin: Option<Origin>,
    attempts: u32,
    /// An earlier attempt may have taken effect, or may still do so.
    pub uncertain: bool,
    /// The ticket of the attempt that awaits a reply, if any.
    pub ticket: Option<u64>,
    /// The boards' confirmations that they have the blob, kept while a slow upload is in progress.
    held: Option<CollectedAcks>,
    pub stamp: Option<Stamp>,
    /// Whether the call writes as HTTP clients do: with metadata, and uploading through any member.
    pub is_object: bool,
    /// Whether the blob's confirmations were collected by another board than the one that gets the write.
    pub is_relayed: bool,
    /// Set while the call reads the parts of the upload that it is to complete.
    pub reading: Option<PartsRead>,
    /// The result of that read.
    pub joined: Option<JoinedParts>,
}

/// A request that was given to a member.
#[derive(Debug)]
pub struct Ticket {
    pub owner: TicketOwner,
    pub board: usize,
    pub boot: u64,
    pub answered: bool,
    /// The last committed index when the request was made.
    pub floor: Index,
}

/// The sender of a request, who gets its reply.
#[derive(Clone, Copy, Debug)]
pub enum TicketOwner {
    Client(usize),
    Admin,
    /// An operator who changes the membership.
    Change,
    /// A member that has just started, and must complete a read before it collects blobs.
    Start,
}

impl Client {
    pub fn is_idle(&self) -> bool {
        self.pending.is_none()
    }
}

impl World {
    /// Schedules the client's next wake-up, which cancels any earlier one.
    pub(super) fn wake_client(&mut self, client: usize, at: u64) {
        self.clients[client].wakes += 1;
        let wake = self.clients[client].wakes;
        self.queue.post(at, Event::Client { client, wake });
    }

    /// Handles a wake-up: begins a new call, or makes the next attempt of the pending one.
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

        // If a ticket is still open, this wake-up is its timeout.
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
        let has_objects = self.model.level > 0 || self.plan.old_events == 0;
        let is_object = has_objects && self.client_rng.chance(OBJECT_PERMILLE);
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

    /// Makes one attempt at the pending call. Uploads the blob first, if the command needs one.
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

        // Except over HTTP, the write goes to the board that collected the confirmations.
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

    /// Chooses the board that gets the request: `asker` if given, and otherwise most often a leader.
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
            (true, true) => oldest
                .map(|oldest| self.companion_of(oldest).filter(|_| draw & 1 << 50 == 0).unwrap_or(oldest)),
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

    /// Gives the request to the board, and schedules its timeout.
    fn submit(&mut self, client: usize, board: usize, ticket: u64, input: Input) -> Verdict {
        self.clients[client].pending.as_mut().expect("it asks for something").ticket = Some(ticket);
        let timeout = if self.plan.hunts_leaders { TIMEOUT_TICKS / 5 } else { TIMEOUT_TICKS };
        let at = self.now + timeout * TICK;
        self.wake_client(client, at);
        self.feed(board, input)
    }
}

//! Generates the calls that feature level 3 added: transactions, keys with a time to live, and a lock. Also
//! advances the expiry clock, as a leader does.

use replica::{
    Command, Input, Key, LEVEL, Metadata, Operation, Value, WallTime,
    state::{self, Check, Record, Transaction, TransactionWrite},
};

use super::{
    calls::{CallKind, KEYS, content},
    clients::TicketOwner,
    world::World,
};
use crate::properties::Verdict;

const CONDITIONS_MAX: u64 = 2;
const WRITES_MAX: u64 = 4;
/// The share of puts whose keys expire.
const EXPIRING_PERMILLE: u64 = 500;
/// The longest time to live, on the expiry clock.
const LIFE_MAX: u64 = 6;
/// The largest step by which a leader advances the expiry clock.
const STEP_MAX: u64 = 3;
/// The name of the lock for which clients compete.
pub const LOCK: &str = "gate";

impl World {
    /// Sometimes replaces `kind` with a transaction or a lock call, or gives a put an expiry time. Until the
    /// cluster has the newest feature level, returns `kind`.
    pub(super) fn transaction_call(&mut self, kind: CallKind) -> CallKind {
        if self.model.level < LEVEL {
            return kind;
        }

        match (self.client_rng.index(20), kind) {
            (0..6, _) => CallKind::Transact,
            (6, _) => CallKind::TakeLock,
            (7, _) => {
                let is_silent = self.client_rng.chance(500);
                let reader = self.any_member().and_then(|board| self.boards[board].member());
                let held = reader.and_then(|member| Some((member, state::lock(&member.state, LOCK).ok()??)));
                let Some((member, held)) = held else { return CallKind::TakeLock };
                self.model.locks.gives_up(held.fence);
                CallKind::FreeLock { fence: held.fence, term: is_silent.then_some(member.seen.term.0) }
            }
            (_, CallKind::Put { condition, blob, bytes, .. }) => {
                CallKind::Put { condition, blob, bytes, expires: self.choose_expiry() }
            }
            _ => kind,
        }
    }

    /// Chooses when a key expires; `None` for never.
    fn choose_expiry(&mut self) -> Option<u64> {
        let life = self.client_rng.between(0, LIFE_MAX);
        self.client_rng.chance(EXPIRING_PERMILLE).then_some(self.model.expiry_time + life)
    }

    /// Builds a random transaction for the call with this `number`. It writes some neighbouring keys, under
    /// conditions that mostly hold.
    pub(super) fn transaction(&mut self, number: u64) -> Transaction {
        let keys = self.plan.keys;

        let mut conditions = Vec::new();
        for _ in 0..self.client_rng.between(0, CONDITIONS_MAX) {
            let key = KEYS[self.client_rng.index(keys)];
            let is_old = self.client_rng.chance(150);
            let check = match (self.model.at(key, u64::MAX), self.client_rng.index(4)) {
                (None, 0) if is_old => Check::Present,
                (None, _) => Check::Absent,
                (Some(_), 0) if is_old => Check::Absent,
                (Some(Record { value: Value::Inline(value), .. }), 0 | 1) => Check::Value(value.clone()),
                (Some(_), 2) => Check::Present,
                (Some(record), _) => Check::Revision(record.modified - u64::from(is_old)),
            };
            conditions.push((Key::new(key).expect("a short key"), check));
        }

        let first = self.client_rng.index(keys);
        let mut writes = Vec::new();
        for offset in 0..self.client_rng.between(1, WRITES_MAX.min(keys as u64)) as usize {
            let bytes = self.client_rng.between(8, 60) as usize;
            let write = if self.client_rng.chance(200) {
                TransactionWrite::Delete
            } else {
                TransactionWrite::Put { value: content(number, bytes), expires: self.choose_expiry() }
            };
            writes.push((Key::new(KEYS[(first + offset) % keys]).expect("a short key"), write));
        }

        let metadata = Metadata::written(WallTime { ms: number, is_certain: true });
        Transaction::new(conditions, writes, metadata).expect("a small transaction")
    }

    /// Makes the leader propose a step of the expiry clock. A leader that lags, or is deposed and does not
    /// know it yet, may propose a time in the past.
    pub(super) fn advance_clock(&mut self, leader: usize) -> Verdict {
        let Some(member) = self.boards[leader].member() else { return Ok(()) };
        let now = state::expiry_time(&member.state).unwrap_or(0);
        let operation = Operation::Clock { at: now + self.client_rng.between(0, STEP_MAX) };
        let ticket = self.issue_ticket(TicketOwner::Admin, leader);
        self.count_event(8, leader as u64);
        let command = Command { session: None, operation, origin: None };
        self.feed(leader, Input::Write { ticket, command, acks: None })
    }
}

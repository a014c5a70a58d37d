//! Handles the members' replies, and records what clients saw of each key for the linearizability checker.
//!
//! In that history, a key is its index in `KEYS`, and a value is the number of the call that wrote it.

use linearizability::{Action, Call};
use replica::{
    Failure, Key, Reply, Value,
    state::{self, LockOutcome, Meta, ObjectOutcome, Outcome, Record, Transaction, TransactionWrite},
};
use storage::StateStore;

use super::{
    board::index_of,
    calls::{CallKind, KEYS},
    clients::TicketOwner,
    fault::Fault,
    jobs::Job,
    plan::TICK,
    world::{Phase, World},
};
use crate::properties::{ExactlyOnce, Linearizability, Property, Verdict, Violation};

impl World {
    /// Passes a member's reply to the owner of the request.
    pub(super) fn on_reply(&mut self, board: usize, ticket: u64, reply: Reply) -> Verdict {
        match self.take_ticket(board, ticket, &reply)? {
            TicketOwner::Client(client) => self.client_answered(client, board, ticket, reply),
            TicketOwner::Change => {
                self.change_answered(&reply);
                Ok(())
            }
            TicketOwner::Start => {
                match (&reply, self.boards[board].member_mut()) {
                    (Reply::ReadNow, Some(member)) => {
                        member.blobs.collects_from = Some(member.replica.applied())
                    }
                    _ => {
                        let longest = if self.plan.repeated_crashes { 4 } else { 60 };
                        self.begin_job(
                            board,
                            self.boards[board].boots,
                            Job::InitialRead,
                            TICK,
                            longest * TICK,
                        );
                    }
                }
                Ok(())
            }
            TicketOwner::Admin => {
                self.answers.transferred += u64::from(matches!(reply, Reply::Transferring(_)));
                if matches!(reply, Reply::Compacted(_)) {
                    self.answers.compacted += 1;
                    self.fault_counts.increment(Fault::Compact);
                }
                Ok(())
            }
        }
    }

    /// Checks a reply against the model, and then ends or retries the client's call.
    fn client_answered(&mut self, client: usize, board: usize, ticket: u64, reply: Reply) -> Verdict {
        if let (Reply::Written(outcome), Some(Some(stamp))) =
            (&reply, self.clients[client].pending.as_ref().map(|pending| pending.stamp))
            && self.clients[client].pending.as_ref().is_some_and(|pending| pending.ticket == Some(ticket))
            && !matches!(outcome, Outcome::Expired { .. } | Outcome::Superseded)
        {
            self.count_check(Property::ExactlyOnce);
            self.model.check_reply(stamp.session, stamp.serial, *outcome)?;
            let floor = self.clients[client].pending.as_ref().map_or(0, |pending| pending.floor);
            if let Some(at) = self.model.executed_at(stamp.session, stamp.serial) {
                Linearizability::write(at, floor, self.ledger.end())?;
            }
        }

        // The reply may be lost, or belong to an attempt that has timed out.
        if self.plan.has(Fault::Drop) && self.phase == Phase::Safety && self.client_rng.chance(40) {
            return Ok(());
        }
        let Some(pending) =
            self.clients[client].pending.as_mut().filter(|pending| pending.ticket == Some(ticket))
        else {
            return Ok(());
        };

        pending.ticket = None;
        let uncertain = pending.uncertain;
        match reply {
            Reply::ReadNow => {
                self.answers.read += 1;
                let found = self.read_from_state(board, client)?;
                self.finish(client, Some(Action::Read { found }));
            }
            Reply::Written(Outcome::Done(_) | Outcome::Absent) => {
                self.answers.written += 1;
                self.answers.copied += u64::from(matches!(pending.kind, CallKind::Copy { .. }));
                self.answers.moved += u64::from(matches!(pending.kind, CallKind::Copy { is_move: true, .. }));
                self.answers.restored += u64::from(matches!(pending.kind, CallKind::Undelete { .. }));
                self.answers.completed += u64::from(matches!(pending.kind, CallKind::CompleteUpload { .. }));
                self.answers.relayed += u64::from(pending.is_relayed);
                let seen = match pending.kind {
                    kind if kind.writes_a_value() => Action::Write { value: pending.value },
                    _ => Action::Delete { existed: None },
                };
                self.finish(client, Some(seen));
            }
            Reply::Written(Outcome::ConditionFalse(found)) => {
                self.answers.condition_false += 1;
                let key = pending.key;
                let found = self.value_of(key, found)?;
                self.finish(client, Some(Action::Read { found }));
            }
            Reply::Written(outcome @ Outcome::Trust(_)) => {
                self.answers.trusted += 1;
                if let CallKind::UseToken { id, .. } = pending.kind {
                    self.count_check(Property::ExactlyOnce);
                    self.model.tokens.check_reply(id, outcome)?;
                }
                self.finish_without_history(client);
            }
            Reply::Written(Outcome::Object(ObjectOutcome::Changed))
                if matches!(pending.kind, CallKind::Retire { .. }) =>
            {
                self.answers.retired += 1;
                self.finish_without_history(client);
            }
            Reply::Written(Outcome::Committed { .. }) => {
                self.answers.transacted += 1;
                let value = pending.value;
                self.finish(client, Some(Action::Write { value }));
            }
            Reply::Written(Outcome::ConditionFailed { .. }) => {
                self.answers.untrue += 1;
                self.finish_without_history(client);
            }
            Reply::Written(Outcome::Lock(outcome)) => {
                self.answers.locked += u64::from(matches!(outcome, LockOutcome::Taken { .. }));
                self.count_check(Property::Locks);
                self.model.locks.check_reply(client, outcome)?;
                self.finish_without_history(client);
            }
            Reply::Written(Outcome::Object(_) | Outcome::Housekeeping) => {
                let is_made_of_others =
                    matches!(pending.kind, CallKind::Copy { .. } | CallKind::CompleteUpload { .. });
                self.answers.source_changed += u64::from(is_made_of_others);
                self.answers.relayed += u64::from(pending.is_relayed);
                self.finish_without_history(client);
            }
            Reply::Written(Outcome::Expired { .. }) => {
                self.answers.expired += 1;
                self.clients[client].session = None;
                if uncertain { self.finish(client, None) } else { self.drop_call(client) }
            }
            Reply::Written(Outcome::Superseded) | Reply::Unknown => {
                self.answers.unknown += 1;
                pending.uncertain = true;
                return self.retry_later(client);
            }
            Reply::NotExecuted(failure) => {
                match failure {
                    Failure::Overwritten => self.answers.overwritten += 1,
                    Failure::NoSpace => self.answers.no_space += 1,
                    Failure::BlobNotHeld => self.answers.blob_not_held += 1,
                    _ => self.answers.refused += 1,
                }
                if let Failure::NotLeader(Some(leader)) = failure {
                    self.clients[client].hint = Some(index_of(leader));
                }
                return self.retry_later(client);
            }
            Reply::Changed(_) | Reply::Transferring(_) | Reply::Compacted(_) => {
                return Err(Property::ExactlyOnce.broken(format!("{reply:?} to a client's call")));
            }
        }
        Ok(())
    }

    /// Makes clients retry the requests that a stopped board left unanswered. Their outcome is unknown.
    pub(super) fn abandon_requests(&mut self, board: usize) {
        for client in 0..self.clients.len() {
            let Some(pending) = &mut self.clients[client].pending else { continue };
            let Some(ticket) = pending.ticket else { continue };
            if self.tickets[ticket as usize].board == board && !self.tickets[ticket as usize].answered {
                pending.ticket = None;
                pending.uncertain = true;
                let at = self.now + self.client_rng.between(1, 20) * TICK;
                self.wake_client(client, at);
            }
        }
    }

    pub(super) fn retry_later(&mut self, client: usize) -> Verdict {
        let at = self.now + self.client_rng.between(1, 12) * TICK;
        self.wake_client(client, at);
        Ok(())
    }

    /// Ends a call after too many attempts. A write that may have taken effect stays open in the history.
    pub(super) fn give_up(&mut self, client: usize) -> Verdict {
        let pending = self.clients[client].pending.as_ref().expect("it asks for something");
        if pending.uncertain && !matches!(pending.kind, CallKind::Read) {
            self.finish(client, None)
        } else {
            self.drop_call(client)
        }
        Ok(())
    }

    /// Ends the call, and adds it to the history if it concerns a key. `seen` is the effect that the client
    /// observed, or `None` if the outcome stays unknown.
    fn finish(&mut self, client: usize, seen: Option<Action>) {
        let pending = self.clients[client].pending.take().expect("it asks for something");
        self.clock += 1;
        if !pending.kind.concerns_a_key() {
            return self.schedule_next_call(client);
        }

        let action = seen.unwrap_or(match pending.kind {
            kind if kind.writes_a_value() => Action::Write { value: pending.value },
            CallKind::Delete { .. } => Action::Delete { existed: None },
            _ => Action::Read { found: None },
        });
        let actions = match &pending.transaction {
            Some(transaction) => actions(transaction, pending.value),
            None => vec![(pending.key, action)],
        };
        for (key, action) in actions {
            let call = Call::new(client as u64, key as u64, action, pending.called);
            match seen {
                Some(_) => self.linearizability.done(call, action, self.clock),
                None => self.linearizability.unknown(call),
            }
        }

        self.clients[client].served += u64::from(seen.is_some());
        self.add_to_trace(pending.value << 8 | u64::from(seen.is_some()));
        self.schedule_next_call(client);
    }

    /// Ends a call that was answered, and whose effect does not belong to the history of a key.
    fn finish_without_history(&mut self, client: usize) {
        self.clients[client].served += 1;
        self.drop_call(client);
    }

    /// Ends a call that has no effect and never will have one, or whose effect does not belong to the history
    /// of a key.
    pub(super) fn drop_call(&mut self, client: usize) {
        self.clients[client].pending = None;
        self.schedule_next_call(client);
    }

    fn schedule_next_call(&mut self, client: usize) {
        let at = self.now + self.client_rng.between(100, self.plan.think_max);
        self.wake_client(client, at);
    }

    /// Reads the client's key from the board's state, and checks it against the model. Returns the number of
    /// the write that it finds; `None` if the key is absent.
    fn read_from_state(&mut self, board: usize, client: usize) -> Result<Option<u64>, Violation> {
        let key = self.clients[client].pending.as_ref().map_or(0, |pending| pending.key);
        let member = self.boards[board].member().expect("it has just answered");
        let key = Key::new(KEYS[key]).expect("a short key");
        let record = state::get(&member.state, &key)
            .map_err(|error| Property::StateMachineSafety.broken(error.to_string()))?;

        let at = member.state.applied().map_err(|error| Property::Asserts.broken(error.to_string()))?;
        let same = record.as_ref() == self.model.at(key.as_bytes(), at.index);
        Property::Linearizability.holds(same, || format!("a read at {at} finds {record:?} under {key:?}"))?;

        let found = record.map(|record| write_number(&self.model, &record));
        // The planted bug returns a value that was never written.
        let canary = raft::planted::is_planted(raft::planted::Bug::CanaryRead);
        Ok(if canary { Some(u64::MAX) } else { found })
    }

    /// Returns the number of the write that a reply's `meta` describes; `None` if the key was absent.
    fn value_of(&self, key: usize, meta: Option<Meta>) -> Result<Option<u64>, Violation> {
        let Some(meta) = meta else { return Ok(None) };
        let record =
            self.model.at(KEYS[key], meta.modified).filter(|record| record.modified == meta.modified);
        match record {
            Some(record) => Ok(Some(write_number(&self.model, record))),
            None => Err(Property::ExactlyOnce.broken(format!("{meta:?} was never written"))),
        }
    }
}

/// Returns the number of each key that a transaction writes, with the action for that key's history.
fn actions(transaction: &Transaction, value: u64) -> Vec<(usize, Action)> {
    let action = |write: &TransactionWrite| match write {
        TransactionWrite::Put { .. } => Action::Write { value },
        TransactionWrite::Delete => Action::Delete { existed: None },
    };
    transaction.writes().iter().map(|(key, write)| (key_number(key.as_bytes()), action(write))).collect()
}

/// The number of a key in the history.
pub fn key_number(key: &[u8]) -> usize {
    KEYS.iter().position(|known| *known == key).expect("a key of a client")
}

/// Returns the number of the call that produced a record. The value's bytes are the last resort: a copy has
/// the bytes of another write, and a restored value also has that write's time.
fn write_number(model: &ExactlyOnce, record: &Record) -> u64 {
    if let Some(ms) = model.restored_ms(record.modified) {
        return ms;
    }
    if let Some(metadata) = &record.metadata {
        return metadata.written.ms;
    }

    let bytes = match &record.value {
        Value::Inline(bytes) => &bytes[..],
        Value::Blob { hash, .. } | Value::Parts { hash, .. } => &hash[..],
    };
    u64::from_le_bytes(bytes[..8].try_into().expect("every value begins with its number"))
}

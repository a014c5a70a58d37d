//! The model of one key: it holds a value with a revision, or nothing.
//!
//! A revision is known only once an answer contains it. Until then it is some number above all known ones.
//! Invariants:
//! - Revisions of a key only increase, even across a delete.
//! - Every answer that depends on a revision contains it, so there is never more than one possible state.

use std::collections::HashMap;

use crate::history::{Action, Operation, Reply, When};

/// The revision of each value, as far as any answer in the history reveals it. This only saves the search
/// from trying orders that must fail.
#[derive(Debug, Default)]
pub struct KnownRevisions {
    revision_by_value: HashMap<u64, u64>,
    value_by_revision: HashMap<u64, u64>,
}

/// The state of the key at one point of a candidate order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    /// The current value; `None` if the key does not exist.
    pub value: Option<u64>,
    /// The highest known revision; 0 before the first.
    revision: u64,
    /// Whether `revision` belongs to the current value.
    is_current: bool,
}

/// Returns the state after `action`, or `None` if its answer is impossible in `state`. An action without an
/// answer takes effect if its condition holds and is otherwise impossible, because an operation that changes
/// nothing can be left out of the order.
pub fn apply(state: State, action: Action, known: &KnownRevisions) -> Option<State> {
    match action {
        Action::Write { value } => state.after_write(value, None, known),
        Action::Delete { existed } => {
            existed.is_none_or(|existed| existed == state.value.is_some()).then_some(state.after_delete())
        }
        Action::Read { found } => (found == state.value).then_some(state),
        Action::Get { found: None } => state.value.is_none().then_some(state),
        Action::Get { found: Some(held) } => {
            state.assume_revision(held.revision, known).filter(|state| state.value == Some(held.value))
        }
        Action::Put { value, when, reply } => match reply {
            None => state.assume_condition_true(when, known)?.after_write(value, None, known),
            Some(Reply::Done { revision }) => {
                state.assume_condition_true(when, known)?.after_write(value, revision, known)
            }
            Some(Reply::ConditionFalse { now }) => state.assume_condition_false(when, now, known),
            Some(Reply::Absent) => None,
        },
        Action::Remove { when, reply } => match reply {
            None => Some(state.assume_condition_true(when, known)?.after_delete()),
            Some(Reply::Done { .. }) => state
                .assume_condition_true(when, known)
                .filter(|state| state.value.is_some())
                .map(State::after_delete),
            Some(Reply::ConditionFalse { now }) => state.assume_condition_false(when, now, known),
            Some(Reply::Absent) => {
                state.assume_condition_true(when, known).filter(|state| state.value.is_none())
            }
        },
    }
}

impl KnownRevisions {
    pub fn of(operations: &[Operation]) -> KnownRevisions {
        let mut known = KnownRevisions::default();
        for operation in operations {
            let pair = match operation.action {
                Action::Get { found: Some(held) } => Some((held.value, held.revision)),
                Action::Put { value, reply: Some(Reply::Done { revision: Some(revision) }), .. } => {
                    Some((value, revision))
                }
                _ => None,
            };
            if let Some((value, revision)) = pair {
                known.revision_by_value.insert(value, revision);
                known.value_by_revision.insert(revision, value);
            }
        }
        known
    }
}

impl State {
    /// The revision of the value, if it is known.
    pub fn revision(&self) -> Option<u64> {
        (self.value.is_some() && self.is_current).then_some(self.revision)
    }

    /// Returns the state after a write, or `None` if the write's revision is impossible here. `revision` is
    /// the one in the answer, if any.
    fn after_write(self, value: u64, revision: Option<u64>, known: &KnownRevisions) -> Option<State> {
        let unknown = State { value: Some(value), is_current: false, ..self };
        match revision.or_else(|| known.revision_by_value.get(&value).copied()) {
            None => Some(unknown),
            Some(revision) => unknown.assume_revision(revision, known),
        }
    }

    fn after_delete(self) -> State {
        State { value: None, is_current: false, ..self }
    }

    /// Returns this state with the knowledge that its value has `revision`, or `None` if that is impossible.
    fn assume_revision(self, revision: u64, known: &KnownRevisions) -> Option<State> {
        let value = self.value?;
        let possible = if self.is_current {
            revision == self.revision
        } else {
            revision > self.revision
                && known.value_by_revision.get(&revision).is_none_or(|owner| *owner == value)
        };
        possible.then_some(State { revision, is_current: true, ..self })
    }

    /// Returns this state with the knowledge that `when` holds, or `None` if it cannot hold.
    fn assume_condition_true(self, when: When, known: &KnownRevisions) -> Option<State> {
        match when {
            When::Always => Some(self),
            When::Absent => self.value.is_none().then_some(self),
            When::Revision(revision) => self.assume_revision(revision, known),
        }
    }

    /// Returns this state with the knowledge that `when` is false, or `None` if that answer is impossible.
    /// `now` is the key's revision according to the answer.
    fn assume_condition_false(self, when: When, now: Option<u64>, known: &KnownRevisions) -> Option<State> {
        match (when, now) {
            (When::Always, _) | (When::Absent, None) => None,
            (When::Revision(_), None) => self.value.is_none().then_some(self),
            (When::Revision(revision), Some(now)) if revision == now => None,
            (When::Absent | When::Revision(_), Some(now)) => self.assume_revision(now, known),
        }
    }
}

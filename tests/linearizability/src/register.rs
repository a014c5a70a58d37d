//! The model of one key: it holds a value with a revision, or nothing.
//!
//! A revision is known only once an answer contains it. Until then it is some number above all known ones.
//! Invariants:
//! - Revisions of a key only increase, even across a delete.
//! - Every answer that depends on a revision contains it, so there is never more than one possible state.

use std::collections::HashMap;

use crate::history::{Action, Operation, Reply, When};

/// The revisions of values, from all answers in the history. They only save the search from trying orders
/// that must fail.
#[derive(Debug, Default)]
pub struct Facts {
    revisions: HashMap<u64, u64>,
    values: HashMap<u64, u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    pub value: Option<u64>,
    /// The highest known revision; 0 before the first.
    revision: u64,
    /// Whether `revision` belongs to the current value.
    is_current: bool,
}

/// Returns the state after `action`, or `None` if its answer is impossible in `state`. An action without an
/// answer takes effect if its condition holds and is otherwise impossible, because an operation that changes
/// nothing can be left out of the order.
pub fn apply(state: State, action: Action, facts: &Facts) -> Option<State> {
    match action {
        Action::Write { value } => state.written(value, None, facts),
        Action::Delete { existed } => {
            existed.is_none_or(|existed| existed == state.value.is_some()).then_some(state.emptied())
        }
        Action::Read { found } => (found == state.value).then_some(state),
        Action::Get { found: None } => state.value.is_none().then_some(state),
        Action::Get { found: Some(held) } => {
            state.at(held.revision, facts).filter(|state| state.value == Some(held.value))
        }
        Action::Put { value, when, reply } => match reply {
            None => state.fulfilling(when, facts)?.written(value, None, facts),
            Some(Reply::Done { revision }) => state.fulfilling(when, facts)?.written(value, revision, facts),
            Some(Reply::ConditionFalse { now }) => state.refusing(when, now, facts),
            Some(Reply::Absent) => None,
        },
        Action::Remove { when, reply } => match reply {
            None => Some(state.fulfilling(when, facts)?.emptied()),
            Some(Reply::Done { .. }) => {
                state.fulfilling(when, facts).filter(|state| state.value.is_some()).map(State::emptied)
            }
            Some(Reply::ConditionFalse { now }) => state.refusing(when, now, facts),
            Some(Reply::Absent) => state.fulfilling(when, facts).filter(|state| state.value.is_none()),
        },
    }
}

impl Facts {
    pub fn of(operations: &[Operation]) -> Facts {
        let mut facts = Facts::default();
        for operation in operations {
            let reply = match operation.action {
                Action::Get { found: Some(held) } => Some((held.value, held.revision)),
                Action::Put { value, reply: Some(Reply::Done { revision: Some(revision) }), .. } => {
                    Some((value, revision))
                }
                _ => None,
            };
            if let Some((value, revision)) = reply {
                facts.revisions.insert(value, revision);
                facts.values.insert(revision, value);
            }
        }
        facts
    }
}

impl State {
    /// The revision of the value, if it is known.
    pub fn revision(&self) -> Option<u64> {
        (self.value.is_some() && self.is_current).then_some(self.revision)
    }

    fn written(self, value: u64, revision: Option<u64>, facts: &Facts) -> Option<State> {
        let unknown = State { value: Some(value), is_current: false, ..self };
        match revision.or_else(|| facts.revisions.get(&value).copied()) {
            None => Some(unknown),
            Some(revision) => unknown.at(revision, facts),
        }
    }

    fn emptied(self) -> State {
        State { value: None, is_current: false, ..self }
    }

    /// The same state, with the information that the value has this revision.
    fn at(self, revision: u64, facts: &Facts) -> Option<State> {
        let value = self.value?;
        let possible = if self.is_current {
            revision == self.revision
        } else {
            revision > self.revision && facts.values.get(&revision).is_none_or(|owner| *owner == value)
        };
        possible.then_some(State { revision, is_current: true, ..self })
    }

    fn fulfilling(self, when: When, facts: &Facts) -> Option<State> {
        match when {
            When::Always => Some(self),
            When::Absent => self.value.is_none().then_some(self),
            When::Revision(revision) => self.at(revision, facts),
        }
    }

    fn refusing(self, when: When, now: Option<u64>, facts: &Facts) -> Option<State> {
        match (when, now) {
            (When::Always, _) | (When::Absent, None) => None,
            (When::Revision(_), None) => self.value.is_none().then_some(self),
            (When::Revision(revision), Some(now)) if revision == now => None,
            (When::Absent | When::Revision(_), Some(now)) => self.at(now, facts),
        }
    }
}

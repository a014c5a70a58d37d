//! The history of the clients' requests and the answers to them, with the times of a single clock.

use std::collections::{BTreeMap, BTreeSet};

/// An operation, together with its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// An unconditional write. All writes to a key must write different values, so that a read identifies the
    /// write that it saw.
    Write { value: u64 },
    /// An unconditional delete. `existed` is whether the key existed; `None` if the answer did not say.
    Delete { existed: Option<bool> },
    /// A read of the value. `found` is `None` if the key does not exist.
    Read { found: Option<u64> },
    /// A conditional write, or one whose answer contains a revision. `reply` is `None` until there
    /// is one.
    Put { value: u64, when: When, reply: Option<Reply> },
    /// A conditional delete. `reply` is `None` until there is one.
    Remove { when: When, reply: Option<Reply> },
    /// A read whose answer also contains the revision.
    Get { found: Option<Held> },
}

/// The condition of a write. If it is false, nothing is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum When {
    Always,
    Absent,
    /// The key exists with this revision.
    Revision(u64),
}

/// The answer to a `Put` or `Remove`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The operation was executed. `revision`: the new revision; `None` if the answer does not contain it, as
    /// after a `Remove`.
    Done { revision: Option<u64> },
    /// The condition was false. `now` is the key's current revision; `None` if the key does not exist.
    ConditionFalse { now: Option<u64> },
    /// The key to remove did not exist.
    Absent,
}

/// The contents of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    pub value: u64,
    pub revision: u64,
}

/// One operation of one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Operation {
    pub client: u64,
    pub key: u64,
    pub action: Action,
    /// The time of the call. Any clock will do, because only the order matters. Events at the same time count
    /// as concurrent, even those of one client, so a clock that does not advance between an answer and the
    /// next call hides faults. In that case, number the events instead.
    pub called: u64,
    /// The time of the answer; `None` if the outcome is unknown.
    pub returned: Option<u64>,
}

/// An operation in progress. Pass it to `History::done` or `History::unknown`, or drop it if it is known not
/// to have been executed.
#[derive(Debug)]
#[must_use = "an operation ends somehow"]
pub struct Call {
    operation: Operation,
}

/// The operations of all clients on all keys, in any order.
#[derive(Clone, Debug, Default)]
pub struct History {
    operations: Vec<Operation>,
}

impl Call {
    /// Begins an operation at the time `now`. Any answer in `action` is only a placeholder.
    pub fn new(client: u64, key: u64, action: Action, now: u64) -> Call {
        Call { operation: Operation { client, key, action, called: now, returned: None } }
    }

    pub fn key(&self) -> u64 {
        self.operation.key
    }
}

impl History {
    pub fn new() -> History {
        History::default()
    }

    /// Records an operation that took effect. `seen` is the action together with its answer.
    pub fn done(&mut self, call: Call, seen: Action, now: u64) {
        let mut operation = call.operation;
        assert!(seen.asked() == operation.action.asked(), "{seen:?} answers {operation:?}");
        operation.action = seen;
        operation.returned = Some(now.max(operation.called));
        self.operations.push(operation);
    }

    /// Records an operation that may have taken effect, or may still do so. Reads of unknown outcome are not
    /// recorded.
    pub fn unknown(&mut self, call: Call) {
        let action = call.operation.action.asked();
        if !matches!(action, Action::Read { .. } | Action::Get { .. }) {
            self.operations.push(Operation { action, ..call.operation });
        }
    }

    /// Adds the operations of another recorder that used the same clock.
    pub fn merge(&mut self, other: History) {
        self.operations.extend(other.operations);
    }

    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// Returns the operations on each key, ordered by the time of their calls.
    ///
    /// Panics if a value is written twice to one key, or if a `Put` or `Remove` has only one of a reply and a
    /// return time.
    pub fn by_key(&self) -> BTreeMap<u64, Vec<Operation>> {
        let mut by_key: BTreeMap<u64, Vec<Operation>> = BTreeMap::new();
        for operation in &self.operations {
            by_key.entry(operation.key).or_default().push(*operation);
        }

        for operations in by_key.values_mut() {
            operations.sort_by_key(|operation| operation.called);
            assert_values_differ(operations);
            operations.iter().for_each(assert_reply_matches_return);
        }
        by_key
    }
}

impl Action {
    /// The action without its answer.
    pub fn asked(self) -> Action {
        match self {
            Action::Write { value } => Action::Write { value },
            Action::Delete { .. } => Action::Delete { existed: None },
            Action::Read { .. } => Action::Read { found: None },
            Action::Put { value, when, .. } => Action::Put { value, when, reply: None },
            Action::Remove { when, .. } => Action::Remove { when, reply: None },
            Action::Get { .. } => Action::Get { found: None },
        }
    }

    /// The value that the action writes, unless the answer says that it was not written.
    pub(crate) fn value_written(self) -> Option<u64> {
        match self {
            Action::Write { value } | Action::Put { value, reply: None | Some(Reply::Done { .. }), .. } => {
                Some(value)
            }
            _ => None,
        }
    }

    /// The value that the action has read.
    pub(crate) fn value_read(self) -> Option<u64> {
        match self {
            Action::Read { found } => found,
            Action::Get { found } => found.map(|held| held.value),
            _ => None,
        }
    }
}

fn assert_values_differ(operations: &[Operation]) {
    let mut written = BTreeSet::new();
    for operation in operations {
        if let Some(value) = operation.action.value_written() {
            assert!(
                written.insert(value),
                "value {value} is written twice to key {}: reads of it would prove nothing",
                operation.key
            );
        }
    }
}

fn assert_reply_matches_return(operation: &Operation) {
    if let Action::Put { reply, .. } | Action::Remove { reply, .. } = operation.action {
        assert!(
            reply.is_some() == operation.returned.is_some(),
            "an operation has a reply if and only if it returns: {operation:?}"
        );
    }
}

impl From<Vec<Operation>> for History {
    fn from(operations: Vec<Operation>) -> History {
        History { operations }
    }
}

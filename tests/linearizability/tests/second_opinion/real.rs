//! A register that executes operations one at a time, and can be made to execute one of them incorrectly.

use linearizability::{Action, Held, Reply, When};

#[derive(Default)]
pub struct Register {
    /// The current contents; `None` if the key does not exist.
    now: Option<Held>,
    /// The contents before the last change.
    earlier: Option<Held>,
    /// The number of the last operation, which is the revision of what it writes.
    index: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A write is acknowledged but changes nothing.
    LostWrite,
    /// A read returns the contents before the last change.
    StaleRead,
    /// A condition is checked against the contents before the last change.
    StaleCondition,
}

impl Register {
    /// Executes `asked`, with `fault` if that applies to this kind of action. Returns the action with its
    /// full answer, and whether the fault was applied.
    pub fn execute(&mut self, asked: Action, fault: Option<Fault>) -> (Action, bool) {
        self.index += 1;
        let fault = fault.filter(|fault| fault.applies_to(asked));
        let visible = match fault {
            Some(Fault::StaleRead | Fault::StaleCondition) => self.earlier,
            _ => self.now,
        };

        let (seen, after) = self.outcome(asked, visible);
        if let Some(after) = after
            && fault != Some(Fault::LostWrite)
        {
            self.earlier = self.now;
            self.now = after;
        }
        (seen, fault.is_some())
    }

    /// Returns the answer, and the effect on the key: `None` leaves it as it is, and `Some(None)` deletes it.
    fn outcome(&self, asked: Action, now: Option<Held>) -> (Action, Option<Option<Held>>) {
        let written = |value| Some(Some(Held { value, revision: self.index }));
        let refused = Some(Reply::ConditionFalse { now: now.map(|held| held.revision) });

        match asked {
            Action::Write { value } => (asked, written(value)),
            Action::Delete { .. } => (Action::Delete { existed: Some(now.is_some()) }, Some(None)),
            Action::Read { .. } => (Action::Read { found: now.map(|held| held.value) }, None),
            Action::Get { .. } => (Action::Get { found: now }, None),
            Action::Put { value, when, .. } if holds(when, now) => (
                Action::Put { value, when, reply: Some(Reply::Done { revision: Some(self.index) }) },
                written(value),
            ),
            Action::Put { value, when, .. } => (Action::Put { value, when, reply: refused }, None),
            Action::Remove { when, .. } if !holds(when, now) => {
                (Action::Remove { when, reply: refused }, None)
            }
            Action::Remove { when, .. } if now.is_none() => {
                (Action::Remove { when, reply: Some(Reply::Absent) }, None)
            }
            Action::Remove { when, .. } => {
                (Action::Remove { when, reply: Some(Reply::Done { revision: None }) }, Some(None))
            }
        }
    }
}

impl Fault {
    fn applies_to(self, asked: Action) -> bool {
        match (self, asked) {
            (Fault::LostWrite, Action::Write { .. } | Action::Put { .. }) => true,
            (Fault::StaleRead, Action::Read { .. } | Action::Get { .. }) => true,
            (Fault::StaleCondition, Action::Put { when, .. } | Action::Remove { when, .. }) => {
                when != When::Always
            }
            _ => false,
        }
    }
}

fn holds(when: When, now: Option<Held>) -> bool {
    match when {
        When::Always => true,
        When::Absent => now.is_none(),
        When::Revision(revision) => now.is_some_and(|held| held.revision == revision),
    }
}

//! Incidents (level 7): when the alerts of each subject last began and ended, so that all boards show the same times.
//!
//! Invariants:
//! - an incident is identified by its alert and its subject, and a change can be repeated without effect;
//! - an open incident keeps its start time, and is never evicted.

use raft::NodeId;
use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{ApplyBatch, Outcome, Table, layout};
use crate::Error;

/// Beyond this number, a new incident evicts the one that ended first.
pub const INCIDENTS_MAX: usize = 512;
/// The texts of one incident together.
const TEXTS_MAX_BYTES: usize = 2 << 10;

const INCIDENTS: Table<str, Incident> = Table::new(layout::INCIDENTS, "incident");

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IncidentChange {
    /// Replaces an incident that has ended, or whose start time is unknown.
    Begin(Incident),
    End {
        alert: String,
        subject: String,
        at_ms: u64,
    },
}

/// Times are in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    pub alert: String,
    pub subject: String,
    /// The id of the board that it is about.
    pub node: Option<u64>,
    /// Shown while the condition cannot be checked.
    pub message: String,
    /// `None` if no board had a usable clock.
    pub since_ms: Option<u64>,
    /// For a board that was down: since when it is up.
    pub ended_ms: Option<u64>,
}

impl Incident {
    pub fn is_open(&self) -> bool {
        self.ended_ms.is_none()
    }

    pub fn node(&self) -> Option<NodeId> {
        self.node.map(NodeId)
    }

    /// Apply ignores an incident that does not fit.
    pub fn fits(&self) -> bool {
        self.alert.len() + self.subject.len() + self.message.len() <= TEXTS_MAX_BYTES
    }
}

/// All incidents, open and ended.
pub fn incidents(store: &dyn StateStore) -> Result<Vec<Incident>, Error> {
    INCIDENTS.list(store, INCIDENTS_MAX)
}

impl ApplyBatch<'_> {
    pub(super) fn change_incidents(&mut self, change: IncidentChange) -> Result<Outcome, Error> {
        let all = incidents(self.store)?;
        let find =
            |key: &str| all.iter().find(|existing| incident_key(&existing.alert, &existing.subject) == key);
        match change {
            IncidentChange::Begin(new) => {
                let key = incident_key(&new.alert, &new.subject);
                let existing = find(&key);
                if !new.fits()
                    || existing.is_some_and(|existing| existing.is_open() && existing.since_ms.is_some())
                {
                    return Ok(Outcome::Housekeeping);
                }
                if existing.is_none() && all.len() >= INCIDENTS_MAX {
                    let past_incidents = all.iter().filter(|existing| !existing.is_open());
                    let Some(oldest) = past_incidents.min_by_key(|existing| existing.ended_ms) else {
                        return Ok(Outcome::Housekeeping);
                    };
                    self.writes.push(INCIDENTS.delete(&incident_key(&oldest.alert, &oldest.subject)));
                }
                self.writes.push(INCIDENTS.put(&key, &new));
            }
            IncidentChange::End { alert, subject, at_ms } => {
                let key = incident_key(&alert, &subject);
                if let Some(open) = find(&key).filter(|existing| existing.is_open()) {
                    let ended = Incident { ended_ms: Some(at_ms), ..open.clone() };
                    self.writes.push(INCIDENTS.put(&key, &ended));
                }
            }
        }
        Ok(Outcome::Housekeeping)
    }
}

fn incident_key(alert: &str, subject: &str) -> String {
    format!("{alert}/{subject}")
}

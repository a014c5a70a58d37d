//! Incidents (level 7) record when each alert last began and ended, so that all boards show the same times.
//! An alert's *subject* is the thing that it is about, such as a board. An incident is *open* until it ends.
//!
//! Invariants:
//! - an incident is identified by its alert and its subject, and a change can be repeated without effect;
//! - an open incident keeps its start time, and is never evicted.

use raft::NodeId;
use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{ApplyBatch, Outcome, Table, layout};
use crate::Error;

/// The most incidents that are stored. A further one evicts the one that ended first, or is dropped if all
/// are open.
pub const INCIDENTS_MAX: usize = 512;
/// The limit on the total length of an incident's alert, subject and message.
const TEXTS_MAX_BYTES: usize = 2 << 10;

const INCIDENTS: Table<str, Incident> = Table::new(layout::INCIDENTS, "incident");

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IncidentChange {
    /// Opens an incident. An existing one is replaced only if it has ended, or if its start time is unknown.
    Begin(Incident),
    End {
        alert: String,
        subject: String,
        at_ms: u64,
    },
}

/// The latest occurrence of one alert for one subject. Times are in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    pub alert: String,
    pub subject: String,
    /// The node id of the board that the incident is about, if any.
    pub node: Option<u64>,
    /// The alert's text, which is shown while its condition cannot be checked.
    pub message: String,
    /// When the incident began; `None` if no board had a usable clock.
    pub since_ms: Option<u64>,
    /// When the incident ended; `None` while it is open. For a board that was down, this is when it came up.
    pub ended_ms: Option<u64>,
}

impl Incident {
    pub fn is_open(&self) -> bool {
        self.ended_ms.is_none()
    }

    pub fn node(&self) -> Option<NodeId> {
        self.node.map(NodeId)
    }

    /// Whether the texts are within their size limit. Apply ignores an incident that does not fit.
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

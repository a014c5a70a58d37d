//! Incidents (level 7): when the alerts of each subject last began and ended, so that all boards show the same times.
//!
//! Invariants:
//! - an incident is identified by its alert and its subject, and a change can be repeated without effect;
//! - an open incident keeps its start time, and is never evicted.

use raft::NodeId;
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore, Write};

use super::{Outcome, Run, decode, encode, end_of_prefix};
use crate::Error;

pub const INCIDENTS_LEVEL: u32 = 7;
/// Beyond this number, a new incident evicts the one that ended first.
pub const INCIDENTS_MAX: usize = 512;
/// The texts of one incident together.
const TEXTS_MAX_BYTES: usize = 2 << 10;

const INCIDENTS: &[u8] = b"mincident";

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
    let (start, end) = (INCIDENTS.to_vec(), end_of_prefix(INCIDENTS));
    let found = store.scan(&Scan { start, end, max_items: INCIDENTS_MAX, max_bytes: usize::MAX })?;
    found.iter().map(|(_, record)| Ok(decode(record, "incident")?)).collect()
}

impl Run<'_> {
    pub(super) fn change_incidents(&mut self, change: IncidentChange) -> Result<Outcome, Error> {
        let all = incidents(self.store)?;
        let find = |key: &[u8]| all.iter().find(|known| incident_key(&known.alert, &known.subject) == key);
        match change {
            IncidentChange::Begin(new) => {
                let key = incident_key(&new.alert, &new.subject);
                let known = find(&key);
                if !new.fits() || known.is_some_and(|known| known.is_open() && known.since_ms.is_some()) {
                    return Ok(Outcome::Housekeeping);
                }
                if known.is_none() && all.len() >= INCIDENTS_MAX {
                    let ended = all.iter().filter(|known| !known.is_open());
                    let Some(oldest) = ended.min_by_key(|known| known.ended_ms) else {
                        return Ok(Outcome::Housekeeping);
                    };
                    self.writes.push(Write::Delete(incident_key(&oldest.alert, &oldest.subject)));
                }
                self.writes.push(Write::Put(key, encode(&new)));
            }
            IncidentChange::End { alert, subject, at_ms } => {
                let key = incident_key(&alert, &subject);
                if let Some(open) = find(&key).filter(|known| known.is_open()) {
                    let ended = Incident { ended_ms: Some(at_ms), ..open.clone() };
                    self.writes.push(Write::Put(key, encode(&ended)));
                }
            }
        }
        Ok(Outcome::Housekeeping)
    }
}

fn incident_key(alert: &str, subject: &str) -> Vec<u8> {
    [INCIDENTS, alert.as_bytes(), b"/", subject.as_bytes()].concat()
}

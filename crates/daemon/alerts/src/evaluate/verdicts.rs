//! Collects the verdicts on all conditions, and merges them with the alerts that are open already. A
//! check supplies the message of an alert, and this module adds the advice.

use raft::NodeId;
use rules::health::Condition;

use super::{full_disks::special_advice, old_copies};
use crate::{
    advice::advice,
    facts::ClusterFacts,
    report::{Alert, Report},
};

const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;

/// The verdict on one condition for one subject.
pub enum AlertCheck {
    /// The condition holds.
    Holds {
        message: String,
        /// When the condition began, if the facts show that.
        since_ms: Option<u64>,
    },
    /// The condition does not hold, so an open alert ends.
    Clear,
    /// The facts are missing, so an open alert stays, and no new one begins.
    Unknown,
}

/// The subject of a check. A board is identified by its id, and anything else by its name.
#[derive(Clone, Copy)]
pub struct AlertSubject<'a> {
    pub name: &'a str,
    pub node: Option<NodeId>,
}

/// Builds a report from the verdicts of the individual checks.
pub struct Verdicts<'a> {
    pub facts: &'a ClusterFacts,
    report: Report,
}

impl AlertCheck {
    pub fn holds(message: String) -> AlertCheck {
        AlertCheck::Holds { message, since_ms: None }
    }

    /// Returns `Holds` with the message if `holds` is true, and otherwise `Clear`.
    pub fn when(holds: bool, message: impl FnOnce() -> String) -> AlertCheck {
        if holds { AlertCheck::holds(message()) } else { AlertCheck::Clear }
    }
}

impl<'a> AlertSubject<'a> {
    /// Returns a subject that is not a board.
    pub fn named(name: &'a str) -> AlertSubject<'a> {
        AlertSubject { name, node: None }
    }

    /// Returns this subject's alert for `condition` among `alerts`.
    pub fn find(self, condition: Condition, alerts: &[Alert]) -> Option<&Alert> {
        alerts.iter().find(|alert| {
            alert.condition == condition
                && alert.node == self.node
                && (self.node.is_some() || alert.subject == self.name)
        })
    }
}

impl<'a> Verdicts<'a> {
    pub fn new(facts: &'a ClusterFacts) -> Verdicts<'a> {
        Verdicts { facts, report: Report::default() }
    }

    /// Returns the alert if it is open already: as recorded in the state, or else as in this node's last
    /// report.
    pub fn open(&self, condition: Condition, subject: AlertSubject<'_>) -> Option<&'a Alert> {
        subject
            .find(condition, &self.facts.recorded)
            .or_else(|| subject.find(condition, &self.facts.previous))
    }

    /// Applies a verdict to the report. An open alert keeps its subject's name, and a recorded start time
    /// takes precedence over any other.
    pub fn add(&mut self, condition: Condition, subject: AlertSubject<'_>, verdict: AlertCheck) {
        let open = self.open(condition, subject);
        let name = open.map_or_else(|| self.unused_name(condition, subject), |open| open.subject.clone());

        match verdict {
            AlertCheck::Clear => {}
            AlertCheck::Unknown => {
                self.report.unknown.insert((condition, Some(name)));
                self.report.alerts.extend(open.cloned());
            }
            AlertCheck::Holds { message, since_ms } => {
                let recorded = subject.find(condition, &self.facts.recorded).and_then(|alert| alert.since_ms);
                let previous = subject.find(condition, &self.facts.previous).and_then(|alert| alert.since_ms);
                let earliest = previous.into_iter().chain(since_ms).min();
                let since_ms = recorded.or(earliest).or(self.facts.now().map(|now| now.ms));

                let node = subject.node;
                let special = node.and_then(|id| {
                    upgrade_advice(self.facts, condition, id)
                        .or_else(|| old_copies::advice(self.facts, condition, id))
                        .or_else(|| special_advice(self.facts, condition, id))
                });
                let advice = special.unwrap_or_else(|| advice(condition, node));
                self.report.alerts.push(Alert { condition, subject: name, node, message, advice, since_ms });
            }
        }
    }

    /// Marks a condition as unknown for all subjects, and keeps its open alerts.
    pub fn add_unknown(&mut self, condition: Condition) {
        self.report.unknown.insert((condition, None));
        for open in self.facts.recorded.iter().chain(&self.facts.previous) {
            if open.condition == condition && !self.report.alerts.iter().any(|alert| alert.is_same(open)) {
                self.report.alerts.push(open.clone());
            }
        }
    }

    /// The alerts that have been found so far.
    pub fn alerts(&self) -> &[Alert] {
        &self.report.alerts
    }

    /// Adds a note for the owner about something that could not be checked.
    pub fn unchecked(&mut self, what: String) {
        self.report.unchecked.push(what);
    }

    pub fn into_report(self) -> Report {
        let mut report = self.report;
        report.alerts.sort_by(|a, b| (a.condition, &a.subject).cmp(&(b.condition, &b.subject)));
        report.has_quorum = report.alerts.iter().all(|alert| alert.condition != Condition::NoQuorum);
        report
    }

    /// Returns the subject's name for a new alert. Boards may have the same name, but their alerts must
    /// differ, so an ambiguous name gets the board's id appended.
    fn unused_name(&self, condition: Condition, subject: AlertSubject<'_>) -> String {
        let mut alerts = self.report.alerts.iter().chain(&self.facts.recorded).chain(&self.facts.previous);
        let is_taken = alerts.any(|alert| alert.condition == condition && alert.subject == subject.name);
        let namesakes =
            self.facts.own_status().members.iter().filter(|member| member.name == subject.name).count();
        match subject.node {
            Some(id) if is_taken || namesakes > 1 => format!("{} ({id})", subject.name),
            _ => subject.name.to_owned(),
        }
    }
}

/// Returns the advice for a board that stays behind because its version is too old for the others.
fn upgrade_advice(facts: &ClusterFacts, condition: Condition, id: NodeId) -> Option<String> {
    let status = facts.statuses.get(&id)?;
    let level = facts.own_status().members.iter().find(|member| member.node_id == id.0)?.feature_level?;
    (condition == Condition::MemberBehind && level < rules::floor::LEVEL)
        .then(|| rules::floor::too_old(&status.name, &status.version) + ".")
}

/// Formats a duration for a message, in the largest unit of which it has at least two, rounded down.
pub fn format_duration(seconds: u64) -> String {
    let units = [(DAY_S, "days"), (HOUR_S, "hours"), (60, "minutes")];
    let (unit_s, unit) = units.into_iter().find(|(unit_s, _)| seconds >= 2 * unit_s).unwrap_or((1, "s"));
    format!("{} {unit}", seconds / unit_s)
}

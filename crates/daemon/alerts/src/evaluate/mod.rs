//! Turns facts into a report, without I/O. An alert is *open* if it is recorded in the state, or was in this
//! node's last report.
//!
//! - An alert whose facts are missing stays as it was.
//! - An open alert keeps its subject and its start time. Those in the state take precedence, so all boards
//!   agree.

mod backups;
mod boards;
mod clones;
mod cluster;
mod data;
mod full_disks;
mod member_views;
mod old_copies;
mod overview;
mod refusals;
mod split;
#[cfg(test)]
mod tests;
mod uploads;
mod verdicts;

use rules::health::is_hung;

pub use self::refusals::is_outage;
use self::verdicts::Verdicts;
use crate::{facts::ClusterFacts, report::Report};

pub fn evaluate(facts: &ClusterFacts) -> Report {
    let mut verdicts = Verdicts::new(facts);
    let boards = boards::evaluate(&mut verdicts);
    for board in &boards {
        clones::evaluate(&mut verdicts, board.id, &board.name);
    }
    cluster::evaluate(&mut verdicts, &boards);
    split::evaluate(&mut verdicts);
    uploads::evaluate(&mut verdicts, &boards);
    // This comes last, because a camera gets no alert for refusals that an alert above explains.
    data::evaluate(&mut verdicts);

    let hung = facts.statuses.iter().filter(|(_, status)| is_hung(status.disk_waits_ms));
    let outages: Option<Vec<u64>> =
        facts.statuses.values().map(|status| status.unreported_outage_ms).collect();
    let report = verdicts.into_report();
    Report {
        boards: overview::describe(facts, &report, boards),
        backup_age_s: facts.own_status().backup_age_s,
        hung: hung.map(|(id, _)| *id).collect(),
        unreported_outage_ms: outages.and_then(|outages| outages.into_iter().max()),
        ..report
    }
}

//! Turns facts into a report. Pure.
//!
//! - An alert whose facts are missing stays as it was.
//! - An open alert keeps its subject and its start time. Those in the state take precedence, so all boards agree.

mod boards;
mod cluster;
mod data;
mod overview;
#[cfg(test)]
mod tests;
mod verdicts;

use proto::v1::StatusResponse;
use raft::NodeId;

use self::verdicts::Verdicts;
use crate::{facts::Facts, report::Report};

pub fn judge(facts: &Facts) -> Report {
    let mut verdicts = Verdicts::new(facts);
    let boards = boards::judge(&mut verdicts);
    cluster::judge(&mut verdicts, &boards);
    data::judge(&mut verdicts);
    let spare = |(id, status): (&NodeId, &StatusResponse)| {
        (*id, status.free_bytes.cast_signed().saturating_sub_unsigned(status.low_mark_bytes))
    };
    let report = verdicts.into_report();
    Report {
        spare_bytes: facts.statuses.iter().map(spare).collect(),
        boards: overview::describe(facts, &report, boards),
        backup_age_s: facts.own().backup_age_s,
        ..report
    }
}

//! Turns the facts into findings: what they mean for the store, and what to do. The checks do no I/O.
//!
//! - Every finding that needs attention says what the problem costs here, and the next step: a command
//!   wherever there is one.
//! - What does not apply has no finding: a laptop gets none about its disk, and a board with a cable none
//!   about its Wi-Fi.

mod alert_mapping;
mod alerts;
mod cluster;
mod credentials;
mod failover;
mod firewall;
#[cfg(test)]
mod fixtures;
mod guide;
mod machine;
mod mirrors;
mod node;
mod receivers;
mod trash;

use crate::commands::doctor::{facts::Facts, finding::Finding};
use alert_mapping::ClusterFinding;
pub use firewall::has_closed_ports;
pub use guide::missing_steps;

/// Returns all findings in the order of the report: first the machine, on which the rest depends.
pub fn run_checks(facts: &Facts) -> Vec<Finding> {
    let mut findings =
        [machine::run_checks(facts), node::run_checks(facts), firewall::run_checks(facts)].concat();

    let cluster_findings = [
        cluster::run_checks(facts),
        failover::run_checks(facts),
        receivers::run_checks(facts),
        credentials::run_checks(facts),
        trash::run_checks(facts),
        mirrors::run_checks(facts),
    ];
    findings.extend(cluster_findings.into_iter().flatten().map(ClusterFinding::into_finding));

    // Alerts come last, because they are merged into the findings about the same problems.
    alerts::add(facts, &mut findings);
    findings
}

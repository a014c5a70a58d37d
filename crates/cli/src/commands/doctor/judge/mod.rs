//! What the facts mean for the store, and what to do about them. Pure.
//!
//! - Every finding that needs attention says what the problem costs here, and the next step: a command
//!   wherever there is one.
//! - What does not apply has no finding: a laptop gets none about its disk, and a board with a cable none
//!   about its Wi-Fi.

mod alerts;
mod cluster;
mod declared;
mod firewall;
mod guide;
mod machine;
mod mirrors;
mod node;
mod receivers;
#[cfg(test)]
mod samples;
mod shared;
mod trash;

use crate::commands::doctor::{facts::Facts, finding::Finding};
use declared::Declared;
pub use firewall::has_closed_ports;
pub use guide::missing_steps;

/// The findings in the order in which they are reported: first the machine, on which the rest depends.
pub fn judge(facts: &Facts) -> Vec<Finding> {
    let mut findings = [machine::judge(facts), node::judge(facts), firewall::judge(facts)].concat();
    let of_cluster = [
        cluster::judge(facts),
        shared::judge(facts),
        receivers::judge(facts),
        trash::judge(facts),
        mirrors::judge(facts),
    ];
    findings.extend(of_cluster.into_iter().flatten().map(Declared::into_finding));
    alerts::add(facts, &mut findings);
    findings
}

//! Names the mirrors whose prefix has never matched a file.

use super::alert_mapping::{Advice, AlertMapping, ClusterFinding};
use crate::commands::doctor::{facts::Facts, mirrors::prefix_finding};

pub fn run_checks(facts: &Facts) -> Vec<ClusterFinding> {
    let unmatched = facts.cluster.unmatched_mirrors.iter();
    unmatched
        .map(|sentence| prefix_finding(sentence).because(AlertMapping::Advice(Advice::UnmatchedMirror)))
        .collect()
}

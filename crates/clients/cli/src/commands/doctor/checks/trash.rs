//! Suggests a trash for buckets with pictures. That is no fault, so it does not change the exit code.

use super::alert_mapping::ClusterFinding;
use crate::{commands::doctor::facts::Facts, messages::undo::trash_command};

pub fn run_checks(facts: &Facts) -> Vec<ClusterFinding> {
    let finding = |name: &String| {
        let command = trash_command(name);
        ClusterFinding::ok(
            "trash",
            format!("{name} has pictures but no trash; to be able to undo a deletion: {command}"),
        )
    };
    facts.cluster.without_trash.iter().map(finding).collect()
}

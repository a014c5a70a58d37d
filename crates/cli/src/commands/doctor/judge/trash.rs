//! Suggests a trash for buckets with pictures. That is no fault, so it does not change the exit code.

use crate::{
    commands::doctor::{facts::Facts, finding::Finding},
    undo::trash_command,
};

pub fn judge(facts: &Facts) -> Vec<Finding> {
    let finding = |name: &String| {
        let command = trash_command(name);
        Finding::ok(
            "trash",
            format!("{name} has pictures but no trash; to be able to undo a deletion: {command}"),
        )
    };
    facts.cluster.without_trash.iter().map(finding).collect()
}

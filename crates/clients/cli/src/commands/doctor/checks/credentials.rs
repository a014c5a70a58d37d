//! Names the credentials that reach more than the folder that they seem to be for. The owner may have meant
//! that, so it does not change the exit code.

use super::alert_mapping::ClusterFinding;
use crate::{cluster::credentials::Credential, commands::doctor::facts::Facts, terminal::escape::escape};

pub fn run_checks(facts: &Facts) -> Vec<ClusterFinding> {
    let finding = |(credential, neighbour): &(Credential, Vec<u8>)| {
        let prefix = escape(&credential.prefix);
        ClusterFinding::suggestion(
            "credentials",
            &format!("{} for {prefix} also reaches {}", credential.describe(), escape(neighbour)),
            &format!("If it is meant only for the folder {prefix}/, make a new one, and revoke this one."),
            &format!("sudo {}", credential.revoke_command()),
        )
    };
    facts.cluster.too_wide_credentials.iter().map(finding).collect()
}

//! Finds mirrors that copy nothing without raising an alert: a unit that cannot start, and a prefix without files.

use crate::commands::{
    doctor::{finding::Finding, program::answer},
    mirror::{ALBUM_PREFIXES, has_files, unmatched_prefix},
};
use client::{Client, Survey};
use proto::v1::Mirror;

const CHECK: &str = "mirror";
const PROOFS_LEVEL: u32 = 9;

pub fn failing_units() -> Vec<String> {
    let shown = answer("systemctl", &["show", "--property=Id,SubState,UnitFileState", "rusty-kv-mirror@*"]);
    shown.unwrap_or_default().split("\n\n").filter_map(name_if_failing).collect()
}

fn name_if_failing(unit: &str) -> Option<String> {
    let property = |name: &str| unit.lines().find_map(|line| line.strip_prefix(name));
    let state = property("SubState=")?;
    // systemd remembers the failure of a unit that was disabled since.
    let has_failed = state == "failed" && property("UnitFileState=") == Some("enabled");
    property("Id=").filter(|_| has_failed || state.starts_with("auto-restart")).map(str::to_owned)
}

pub fn judge_unit(unit: &str) -> Finding {
    Finding::attention(
        CHECK,
        format!("{unit} cannot start"),
        "This board copies no files for it. Usually rclone is missing, or its file in /etc/rusty-kv/mirror is wrong.",
        format!("sudo journalctl -n 20 -u {unit}"),
    )
}

/// A sentence for each.
pub async fn unmatched_prefixes(client: &Client, survey: &Survey) -> Vec<String> {
    let mut found = Vec::new();
    if survey.answers.iter().any(|(_, status)| status.feature_level >= PROOFS_LEVEL) {
        for mirror in client.list_mirrors().await.unwrap_or_default() {
            found.extend(unmatched_prefix(client, &mirror).await.unwrap_or_default());
        }
    }
    found
}

/// The usual buckets that have files, and no mirror of even a part of them.
pub async fn uncopied_buckets(client: &Client, mirrors: &[Mirror]) -> Vec<&'static str> {
    let mut uncopied = Vec::new();
    for prefix in ["cams/"].into_iter().chain(ALBUM_PREFIXES) {
        let mut settings = mirrors.iter().flat_map(|mirror| &mirror.settings);
        let is_copied = settings.any(|settings| settings.prefix.starts_with(prefix.as_bytes()));
        if !is_copied && has_files(client, prefix.as_bytes()).await == Ok(true) {
            uncopied.push(prefix);
        }
    }
    uncopied
}

pub fn judge_prefix(sentence: &str) -> Finding {
    Finding::attention(
        CHECK,
        sentence,
        "The mirror copies nothing. Unless the first file is still to come, correct PREFIX in /etc/rusty-kv/mirror.",
        "rusty-kv mirror list",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_fails_if_it_keeps_restarting_or_has_given_up() {
        let name = |state, file| name_if_failing(&format!("Id=a\nSubState={state}\nUnitFileState={file}"));
        assert_eq!(name("failed", "enabled").as_deref(), Some("a"));
        assert_eq!(name("auto-restart", "disabled").as_deref(), Some("a"));
        assert_eq!(name("failed", "disabled"), None);
        assert_eq!(name("running", "enabled"), None);
    }
}

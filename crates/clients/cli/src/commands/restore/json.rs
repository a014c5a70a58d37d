//! What `restore` prints with `-o json`. Fields are only ever added.

use serde::Serialize;

/// The summary of a restore. The keys that were kept are named on stderr.
#[derive(Serialize)]
pub struct RestoreReport {
    /// `done`, or `incomplete` if keys stay as they are, were skipped or failed.
    pub result: &'static str,
    /// Keys that were restored.
    pub keys: u64,
    pub bytes: u64,
    /// Keys that already had the backup's value.
    pub unchanged: u64,
    /// Keys that have a different value, which was not replaced.
    pub kept: u64,
    /// Keys that were skipped because their bucket would delete newer ones for them.
    pub too_old: u64,
    pub failed: u64,
    /// The numbers of up to two older backups with keys that this one lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub older: Vec<u64>,
    /// Only with `--dry-run`: the counts say what would happen.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
    /// The `cluster set` command for the settings in the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub settings_command: Option<String>,
    /// The things that the owner still has to set up on new boards, as text for people.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub set_up_again: Vec<&'static str>,
}

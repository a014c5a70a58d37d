//! What `restore` prints with `-o json`. Fields are only ever added.

use serde::Serialize;

/// What has come back from a backup. Keys that stay are named on stderr.
#[derive(Serialize)]
pub struct RestoreReport {
    /// `done`, or `incomplete` if keys stay as they are, were skipped or failed.
    pub result: &'static str,
    pub keys: u64,
    pub bytes: u64,
    /// Keys that had the same bytes.
    pub unchanged: u64,
    /// Keys that have other bytes, and stay.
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
    /// What new boards still lack, in words.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub set_up_again: Vec<&'static str>,
}

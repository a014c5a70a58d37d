//! What `powertest` prints with `-o json`. Fields are only ever added.

use serde::Serialize;

/// The summary of `powertest run`.
#[derive(Serialize)]
pub struct PowertestRun {
    /// Number of acknowledged writes.
    pub acknowledged: u64,
    /// Periods of a second or more without an acknowledged write.
    pub gaps: u32,
    pub longest_gap_ms: u64,
    /// Keys that did not hold what was acknowledged.
    pub wrong: u64,
}

/// The result of `powertest verify`: whether every acknowledged write is still there.
#[derive(Serialize)]
pub struct VerifyReport {
    /// Number of acknowledged writes, in all runs of the ledger.
    pub acknowledged: u64,
    pub keys: usize,
    /// Keys that do not hold what was acknowledged; empty if nothing is lost.
    pub wrong: Vec<WrongKey>,
}

/// A key that does not hold what was acknowledged.
#[derive(Serialize)]
pub struct WrongKey {
    pub key: String,
    /// `lost`, or `strange` if something else wrote to the key.
    pub result: &'static str,
    /// The revision of the last acknowledged write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub acknowledged_revision: Option<u64>,
    /// Absent if there is no such key, or if its bytes are missing or damaged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found_revision: Option<u64>,
}

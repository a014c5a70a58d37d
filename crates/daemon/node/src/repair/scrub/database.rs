//! Reads all records of the state, so that RocksDB verifies their checksums.
//!
//! Reading is enough: damaged values are recorded for `value_repair`, and damaged tables for `state_repair`.

use storage::{Error, Scan};
use tokio::task::spawn_blocking;

use super::check::at_idle_priority;
use crate::{engine::active_state::ActiveState, repair::damage::Damage};

const STEP_ITEMS: usize = 4_096;
const STEP_BYTES: usize = 1 << 20;

/// The result of one step of the scan.
pub struct ScanStep {
    /// The size of the keys and values that were read; 0 if the step met a damaged value.
    pub bytes: u64,
    /// Where the next step starts; `None` after the last record.
    pub next: Option<Vec<u8>>,
}

/// Reads one page of records, from the key `start` on. After a damaged value, the scan continues at the next
/// key. Damaged tables are an error, and are recorded in `damage`.
pub async fn step(state: &ActiveState, damage: &Damage, start: Vec<u8>) -> Result<ScanStep, Error> {
    let state = state.get();
    let scan = Scan { start, end: None, max_items: STEP_ITEMS, max_bytes: STEP_BYTES };
    let Ok(page) = spawn_blocking(move || at_idle_priority(|| state.scan(&scan))).await else {
        return Err(Error::Engine { what: "cannot read", message: "the node is stopping".into() });
    };

    let after = |key: &[u8]| [key, &[0]].concat();
    match page {
        Ok(page) => Ok(ScanStep {
            bytes: page.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum(),
            next: page.last().map(|(key, _)| after(key)),
        }),
        Err(Error::DamagedValue { key, .. }) => Ok(ScanStep { bytes: 0, next: Some(after(&key)) }),
        Err(error) => {
            if matches!(error, Error::DamagedTables { .. }) {
                damage.set_in_tables(true);
            }
            Err(error)
        }
    }
}

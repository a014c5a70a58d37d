//! The local file `outages`, which records since when boards have been down or the quorum has been lost.
//! Without a quorum, the state can neither record that, nor replay what it had recorded before a power cut.
//!
//! The file is only a hint. If it is missing or damaged, outages date from this node's start.

use std::{fs, io, path::Path};

use replica::state::Incident;

use crate::report::Alert;

const FILE: &str = "outages";

/// Returns the saved alerts, or none if the file is missing or damaged.
pub fn load(data_dir: &Path) -> Vec<Alert> {
    let bytes = fs::read(data_dir.join(FILE)).unwrap_or_default();
    serde_json::from_slice::<Vec<Incident>>(&bytes)
        .unwrap_or_default()
        .iter()
        .filter_map(Alert::from_incident)
        .collect()
}

/// Overwrites the file without a sync, or removes it if there are no alerts.
pub fn save(data_dir: &Path, alerts: &[Alert]) -> io::Result<()> {
    if alerts.is_empty() {
        return fs::remove_file(data_dir.join(FILE));
    }
    let incidents: Vec<Incident> = alerts.iter().map(Alert::incident).collect();
    fs::write(data_dir.join(FILE), serde_json::to_vec(&incidents)?)
}

#[cfg(test)]
mod tests {
    use rules::health::Condition;
    use storage::testing::Scratch;

    use super::*;

    #[test]
    fn hints_are_read_back_unless_damaged() {
        let scratch = Scratch::create();
        let alerts = [Alert::sample(Condition::BoardDown, "pi2", Some(u64::MAX), 7)];
        let dir = scratch.join("data");
        fs::create_dir(&dir).unwrap();

        save(&dir, &alerts).unwrap();
        assert_eq!(load(&dir), alerts);

        fs::write(dir.join(FILE), "[{").unwrap();
        assert_eq!(load(&dir), []);

        save(&dir, &[]).unwrap();
        assert!(!dir.join(FILE).exists());
    }
}

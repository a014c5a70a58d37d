//! Rebuilds a policy whose file is damaged or missing, so that it keeps at least what that file has kept.

use super::{BackupSummary, KEEP_UNKNOWN, Policy, successors};
use crate::repository::ManifestName;

impl Policy {
    /// Rebuilds the policy from its copy, if there is one, and from the backups. `count_lost` returns how
    /// many files of the first backup the second one lacks.
    pub fn recover(
        copy: Option<Policy>,
        backups: &[BackupSummary],
        count_lost: impl Fn(&ManifestName, &ManifestName) -> u64,
    ) -> Policy {
        let mut policy = Policy { is_recovered: true, ..copy.unwrap_or_default() };
        if backups.iter().all(|backup| policy.inventory.contains(backup)) {
            return policy;
        }

        // There is no copy, or it is outdated: older versions prune and change `keep` without updating it.
        policy.inventory.clear();
        policy.keep = None;
        for backup in backups.iter().filter(|backup| !backup.prefix.is_empty()) {
            policy.set_keep(KEEP_UNKNOWN, &backup.prefix);
        }

        for (at, backup) in backups.iter().enumerate() {
            let Some(next) = successors(backups, at).next() else { continue };
            let file = &backup.name.file;
            let is_decided =
                backup.is_archived || policy.protected.contains(file) || policy.released.contains(file);
            if !is_decided && !can_compare_again(backups, backup, next) {
                policy.protected.insert(file.clone());
                policy.precautionary.insert(file.clone(), count_lost(&backup.name, &next.name));
            }
        }
        policy
    }

    /// Completes a policy that an older version wrote last, and that therefore has no inventory.
    pub fn take_over(&mut self, copy: &Policy, backups: &[BackupSummary]) {
        // That version prunes no protected backup, so those must exist. A trim changes only the file's name.
        let Some(newest) = backups.last() else { return };
        for name in self.protected.iter().cloned().filter_map(ManifestName::parse) {
            if backups.iter().all(|backup| backup.name.number != name.number) {
                let known = copy.inventory.iter().find(|backup| backup.name == name).cloned();
                let unknown =
                    BackupSummary { name, time: "an unknown time".into(), keys: 0, ..newest.clone() };
                self.inventory.push(known.unwrap_or(unknown));
            }
        }

        // It replaces a missing file by one without the earlier protections.
        for file in copy.protected.difference(&self.released) {
            if self.protected.insert(file.clone()) {
                self.replaceable.extend(copy.replaceable.get(file).cloned());
                self.compared
                    .extend(copy.compared.get(file).map(|comparison| (file.clone(), comparison.clone())));
            }
        }
    }

    /// Whether the backup is protected because a lost policy may have protected it.
    pub fn is_precautionary(&self, name: &ManifestName) -> bool {
        self.precautionary.contains_key(&name.file)
    }
}

/// Whether all backups from `old` to `next` are still there and original. Otherwise the one that showed a
/// loss may be gone.
fn can_compare_again(backups: &[BackupSummary], old: &BackupSummary, next: &BackupSummary) -> bool {
    (old.name.number..next.name.number)
        .all(|number| backups.iter().any(|backup| backup.name.number == number && backup.is_original()))
}

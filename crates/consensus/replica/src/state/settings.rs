//! The settings that cameras rely on (feature level 9): the cluster's values, and those that boards have in
//! their own files.
//!
//! Invariants:
//! - no membership change makes the cluster forget a setting. Only an admin does, or a board that drops it;
//! - a former member is kept only for a setting that no newer board has, so there is at most one for each
//!   setting;
//! - values are text that apply does not validate, because a release may change which values are valid.

use std::collections::{BTreeMap, BTreeSet};

use raft::NodeId;
use serde::{Deserialize, Serialize};
use storage::StateStore;

use super::{ApplyBatch, ObjectOutcome, Table, layout, membership};
use crate::Error;

const SETTINGS: Table<(), Settings> = Table::new(layout::SETTINGS, "settings");

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Setting {
    Address,
    Name,
    FtpPort,
    RouterId,
}

pub type SettingValues = BTreeMap<Setting, String>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    pub cluster: SettingValues,
    /// The values from the files of present and former members, by node id, the latest report first.
    pub boards: Vec<(u64, SettingValues)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SettingsChange {
    /// Sets the cluster's values; `None` turns a setting off. Either way, the boards' own values for that
    /// setting are forgotten, and boards that still have one report it again.
    Set(Vec<(Setting, Option<String>)>),
    /// Reports all values that a board has in its own files, replacing its last report.
    Remember { node: u64, values: Vec<(Setting, String)> },
}

pub fn settings(store: &dyn StateStore) -> Result<Settings, Error> {
    Ok(SETTINGS.get(store, &())?.unwrap_or_default())
}

impl Settings {
    pub fn of_board(&self, node: u64) -> SettingValues {
        let board = self.boards.iter().find(|(id, _)| *id == node);
        board.map(|(_, values)| values.clone()).unwrap_or_default()
    }

    fn set(&mut self, setting: Setting, value: Option<String>) {
        match value {
            Some(value) => self.cluster.insert(setting, value),
            None => self.cluster.remove(&setting),
        };
        for (_, values) in &mut self.boards {
            values.remove(&setting);
        }
    }

    /// Replaces the own values of `node`, and drops the values of former members that are now superseded.
    fn remember(&mut self, node: u64, values: SettingValues, is_member: impl Fn(u64) -> bool) {
        // A setting that the owner has deleted on this board must not come back from a former member.
        let mut superseded: BTreeSet<Setting> = self.of_board(node).into_keys().collect();
        superseded.extend(values.keys());

        self.boards.retain(|(id, _)| *id != node);
        for (id, older) in &mut self.boards {
            if !is_member(*id) {
                older.retain(|setting, _| !superseded.contains(setting));
            }
            superseded.extend(older.keys());
        }

        self.boards.insert(0, (node, values));
    }
}

impl ApplyBatch<'_> {
    pub(super) fn change_settings(&mut self, change: SettingsChange) -> Result<ObjectOutcome, Error> {
        let before = settings(self.store)?;
        let mut after = before.clone();
        match change {
            SettingsChange::Set(values) => {
                for (setting, value) in values {
                    after.set(setting, value);
                }
            }
            SettingsChange::Remember { node, values } => {
                let members = membership(self.store)?;
                let is_member = |id| members.as_ref().is_none_or(|(_, members)| members.contains(NodeId(id)));
                after.remember(node, values.into_iter().collect(), is_member);
            }
        }
        after.boards.retain(|(_, values)| !values.is_empty());

        if after == before {
            return Ok(ObjectOutcome::Unchanged);
        }
        self.changes_access = true;
        self.writes.push(SETTINGS.put(&(), &after));
        Ok(ObjectOutcome::Changed)
    }
}

#[cfg(test)]
mod tests {
    use super::{Setting::*, *};

    fn with(setting: Setting) -> SettingValues {
        [(setting, "1".to_owned())].into()
    }

    fn boards_with(settings: &Settings, setting: Setting) -> Vec<u64> {
        settings
            .boards
            .iter()
            .filter(|(_, values)| values.contains_key(&setting))
            .map(|(id, _)| *id)
            .collect()
    }

    #[test]
    fn replacements_neither_lose_a_setting_nor_pile_up() {
        let mut settings = Settings::default();
        settings.remember(0, with(Address), |_| true);
        for node in 1..=100 {
            settings.remember(node, with(FtpPort), |id| id + 3 > node);
        }
        assert_eq!(boards_with(&settings, Address), [0]);
        assert_eq!(boards_with(&settings, FtpPort), [100, 99, 98]);

        settings.set(Address, None);
        assert!(boards_with(&settings, Address).is_empty());
    }

    #[test]
    fn deleting_the_files_of_all_members_forgets_a_setting() {
        let mut settings = Settings::default();
        for node in 1..=3 {
            settings.remember(node, with(Address), |_| true);
        }

        settings.remember(1, SettingValues::new(), |id| id != 3);
        assert_eq!(boards_with(&settings, Address), [2]);

        settings.remember(2, SettingValues::new(), |id| id != 3);
        assert!(boards_with(&settings, Address).is_empty());
    }
}

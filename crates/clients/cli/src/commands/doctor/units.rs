//! Finds the systemd units of mirrors and backups that fail on this board. Their alerts come late.

use crate::{
    commands::doctor::{finding::Finding, program::stdout_of},
    terminal::quote::quote,
};

const MIRROR: &str = "rusty-kv-mirror@";
const BACKUP: &str = "rusty-kv-backup@";

/// Returns the names of the units that have failed or are waiting to be restarted.
pub fn failing() -> Vec<String> {
    let output = stdout_of(
        "systemctl",
        &["show", "--property=Id,SubState,UnitFileState", &format!("{MIRROR}*"), &format!("{BACKUP}*")],
    );
    output.unwrap_or_default().split("\n\n").filter_map(name_if_failing).collect()
}

/// Takes one unit's properties from `systemctl show`, and returns its name if the unit is failing.
fn name_if_failing(unit: &str) -> Option<String> {
    let property = |name: &str| unit.lines().find_map(|line| line.strip_prefix(name));
    let state = property("SubState=")?;
    // systemd remembers the failure of a unit that was disabled since. A unit that a timer starts is static.
    let has_failed = state == "failed" && matches!(property("UnitFileState="), Some("enabled" | "static"));
    let is_restarting = state.starts_with("auto-restart");
    if has_failed || is_restarting { property("Id=").map(str::to_owned) } else { None }
}

/// Returns the warning for a failing unit, given its name.
pub fn to_finding(unit: &str) -> Finding {
    let next = format!("sudo journalctl -n 20 -u {}", quote(unit));
    if unit.starts_with(BACKUP) {
        return Finding::attention(
            "backup",
            format!("{unit} has failed"),
            "Usually its disk is unplugged, full or damaged. This ends with its next successful run, or with \
             `sudo systemctl reset-failed` if you no longer use it.",
            next,
        );
    }

    Finding::attention(
        "mirror",
        format!("{unit} cannot start"),
        "This board copies no files for it. Usually rclone or the bucket is missing, or its file in \
         /etc/rusty-kv/mirror is wrong.",
        next,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_fails_if_it_keeps_restarting_or_has_given_up() {
        let name = |state, file| name_if_failing(&format!("Id=a\nSubState={state}\nUnitFileState={file}"));
        assert_eq!(name("failed", "enabled").as_deref(), Some("a"));
        assert_eq!(name("failed", "static").as_deref(), Some("a"));
        assert_eq!(name("auto-restart", "disabled").as_deref(), Some("a"));
        assert_eq!(name("failed", "disabled"), None);
        assert_eq!(name("running", "enabled"), None);
        assert_eq!(name("dead", "static"), None);
    }

    #[test]
    fn the_name_of_a_backup_unit_survives_the_shell() {
        let finding = to_finding(r"rusty-kv-backup@srv-my\x2dpis.service");
        assert_eq!(finding.check, "backup");
        assert!(finding.next.ends_with(r"'rusty-kv-backup@srv-my\x2dpis.service'"), "{}", finding.next);
    }
}

//! Lists what the owner has to set up again after a restore onto new boards. A backup does not record what
//! ran on the old boards, so most steps apply only if the owner used that feature.

use backup::restore_plan::RestorePlan;

/// Returns the steps as text for people. `has_access_keys` says whether `--access-keys` was given.
pub fn steps(plan: &RestorePlan, has_access_keys: bool) -> Vec<&'static str> {
    let mut steps = Vec::new();
    if !has_access_keys && !plan.access_keys.records.is_empty() {
        steps.push("the passwords of cameras and programs: repeat this command with --access-keys");
    }
    if !has_access_keys && !plan.receivers.records.is_empty() {
        steps.push("notifications and heartbeats: repeat this command with --access-keys");
    }

    steps.extend([
        "nightly backups: the disk's line in /etc/fstab, and rusty-kv-backup@.timer",
        "each mirror: its rclone remote and password, its settings, and rusty-kv-mirror@.service",
        "each capture on a board: its settings, and rusty-kv-capture@.service",
        "your changes to /etc/rusty-kv/rusty-kv.toml, your own HTTPS certificate, and a VPN",
        "logins, and the HTTPS CA on your devices, unless this cluster was created with --authority",
    ]);
    steps
}

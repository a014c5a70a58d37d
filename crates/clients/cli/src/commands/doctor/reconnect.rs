//! Checks whether a board returns to its Wi-Fi after a restart of the router. NetworkManager needs
//! rusty-kv-reconnect.service for that; `packaging/reconnect` explains why.

use crate::commands::doctor::{finding::Finding, program::stdout_of};

const CHECK: &str = "reconnect";
const UNIT: &str = "rusty-kv-reconnect";

/// Returns whether the unit is running and enabled; `None` if NetworkManager has no Wi-Fi connection, or the
/// unit is not installed.
pub fn examine() -> Option<bool> {
    let devices = stdout_of("nmcli", &["--get-values", "TYPE,STATE", "device"])?;
    let unit = stdout_of("systemctl", &["show", "--property=LoadState,ActiveState,UnitFileState", UNIT])?;
    reconnects(&devices, &unit)
}

fn reconnects(devices: &str, unit: &str) -> Option<bool> {
    let applies = has_line(devices, "wifi:connected") && has_line(unit, "LoadState=loaded");
    applies.then(|| has_line(unit, "ActiveState=active") && has_line(unit, "UnitFileState=enabled"))
}

fn has_line(text: &str, wanted: &str) -> bool {
    text.lines().any(|line| line == wanted)
}

pub fn to_finding(reconnects: bool) -> Finding {
    if reconnects {
        return Finding::ok(CHECK, "NetworkManager keeps trying to connect");
    }

    Finding::attention(
        CHECK,
        "NetworkManager can give up on the Wi-Fi",
        "It pauses for five minutes after four failed attempts, and stops after an interrupted handshake. A restart \
         of the router can therefore leave all boards offline.",
        format!("sudo systemctl enable --now {UNIT}"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const WIFI: &str = "wifi:connected\nloopback:connected (externally)\nethernet:unavailable";
    const RUNNING: &str = "LoadState=loaded\nActiveState=active\nUnitFileState=enabled";

    #[test]
    fn the_unit_must_run_now_and_after_a_reboot() {
        assert_eq!(reconnects(WIFI, RUNNING), Some(true));
        assert_eq!(reconnects(WIFI, &RUNNING.replace("=active", "=inactive")), Some(false));
        assert_eq!(reconnects(WIFI, &RUNNING.replace("enabled", "disabled")), Some(false));
    }

    #[test]
    fn does_not_apply_to_a_cable_or_without_the_package() {
        assert_eq!(reconnects("ethernet:connected\nwifi:disconnected", RUNNING), None);
        assert_eq!(reconnects(WIFI, "LoadState=not-found\nActiveState=inactive\nUnitFileState="), None);
    }
}

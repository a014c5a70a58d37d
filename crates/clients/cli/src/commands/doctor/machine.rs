//! Examines the machine through /proc, /sys and system programs. Where a file or program is missing, as on
//! macOS, the fact stays unknown.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use crate::commands::doctor::{
    facts::{ClockFacts, Hidden, MachineFacts, WifiInterface},
    program::stdout_of,
    reconnect,
    ufw::{FirewallRules, Subnet},
};

const BOARD: &str = "/proc/device-tree/model";
const PROCESSOR: &str = "/proc/cpuinfo";
const INTERFACES: &str = "/sys/class/net";
const SYNCHRONISED: &str = "/run/systemd/timesync/synchronized";
const FIREWALL: &str = "/etc/ufw/ufw.conf";
const FIREWALL_DEFAULTS: &str = "/etc/default/ufw";
const FIREWALL_RULES: &str = "/etc/ufw/user.rules";
const AVAHI: &str = "/etc/avahi/avahi-daemon.conf";
const JOURNAL: &str = "/var/log/journal";

/// Gathers the facts about this machine. It runs several programs, and may block for some seconds.
pub fn examine() -> MachineFacts {
    let board = read(BOARD)
        .map(|model| model.trim_matches(['\0', '\n']).to_owned())
        .filter(|model| !model.is_empty());

    let is_raspberry_pi = board.as_ref().is_some_and(|board| board.contains("Raspberry Pi"));
    MachineFacts {
        throttled: if is_raspberry_pi { throttled() } else { None },
        board,
        is_container: stdout_of("systemd-detect-virt", &["--container"]).is_some(),
        kernel: stdout_of("uname", &["-m"]),
        packages: stdout_of("dpkg", &["--print-architecture"]),
        features: read(PROCESSOR).map(|text| features(&text)).unwrap_or_default(),
        page_bytes: rustix::param::page_size() as u64,
        clock: clock(),
        wifi: wifi(),
        reconnects: reconnect::examine(),
        failing_units: super::units::failing(),
        has_firewall: read(FIREWALL).is_some_and(|text| is_set(&text, "ENABLED", "yes")),
        firewall_rules: firewall_rules(),
        subnets: subnets(),
        has_only_ipv6: has_only_ipv6(),
        avahi_is_alone: read(AVAHI).is_some_and(|text| is_set(&text, "disallow-other-stacks", "yes")),
        journal_is_kept: stdout_of("systemd-analyze", &["cat-config", "systemd/journald.conf"])
            .and_then(|settings| journal_is_kept(&settings, Path::new(JOURNAL).is_dir())),
    }
}

fn read(path: impl AsRef<Path>) -> Option<String> {
    fs::read(path).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

fn firewall_rules() -> Option<FirewallRules> {
    Some(FirewallRules::parse(&read(FIREWALL_DEFAULTS)?, &read(FIREWALL_RULES)?))
}

/// Lists the local IPv4 networks that this machine is in.
fn subnets() -> Vec<Subnet> {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    let subnets = interfaces.into_iter().filter_map(|interface| {
        let if_addrs::IfAddr::V4(address) = &interface.addr else { return None };
        // The shared address has no network of its own.
        let is_lan = discovery::Scope::Lan.admits(&interface.name, interface.ip()) && address.prefixlen < 32;
        is_lan.then(|| Subnet::new(interface.name.clone(), address.ip, address.prefixlen))
    });
    subnets.collect()
}

fn has_only_ipv6() -> bool {
    let mut interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    interfaces.retain(|interface| {
        !interface.is_link_local() && discovery::Scope::Lan.admits(&interface.name, interface.ip())
    });
    !interfaces.is_empty() && interfaces.iter().all(|interface| interface.ip().is_ipv6())
}

fn clock() -> ClockFacts {
    let now_s = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let output = stdout_of("timedatectl", &["show"]).unwrap_or_default();
    // The kernel forgets that the clock was set when systemd-timesyncd is restarted, but the file stays.
    let was_set = Path::new(SYNCHRONISED).exists().then_some(true);
    ClockFacts {
        now_s,
        is_synchronised: was_set.or(parse_yes_no(&output, "NTPSynchronized")),
        is_kept: parse_yes_no(&output, "NTP"),
    }
}

/// Returns whether the journal survives a restart; `None` if it is off, or the setting is not understood.
/// `settings` is the text of all of journald's settings files, in which the last value wins.
fn journal_is_kept(settings: &str, has_directory: bool) -> Option<bool> {
    let storage = settings.lines().filter_map(|line| line.trim().strip_prefix("Storage=")).next_back();
    match storage.unwrap_or_default().trim() {
        "persistent" => Some(true),
        "volatile" => Some(false),
        "auto" | "" => Some(has_directory),
        _ => None,
    }
}

/// Examines the Wi-Fi interfaces that are up, sorted by name.
fn wifi() -> Vec<WifiInterface> {
    let interfaces = fs::read_dir(INTERFACES).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_up = |path: &Path| read(path.join("operstate")).is_some_and(|state| state.trim() == "up");
    let up = interfaces.filter(|path| path.join("phy80211").exists() && is_up(path));
    let mut wifi: Vec<WifiInterface> = up
        .filter_map(|path| Some(path.file_name()?.to_str()?.to_owned()))
        .map(examine_wifi_interface)
        .collect();
    wifi.sort_by(|a, b| a.interface.cmp(&b.interface));
    wifi
}

fn examine_wifi_interface(interface: String) -> WifiInterface {
    let hidden = || Hidden {
        why: "no installed program reports whether it saves power".into(),
        next: "sudo apt install iw".into(),
    };
    let saves_power = stdout_of("iw", &["dev", &interface, "get", "power_save"])
        .and_then(|output| parse_power_save(&output));
    WifiInterface { interface, saves_power: saves_power.ok_or_else(hidden) }
}

/// Reads the throttling bits of a Raspberry Pi. The firmware's own tool is preferred, because it remembers
/// what has happened since the start; the kernel's sensor shows only the present.
fn throttled() -> Option<u32> {
    let bits = stdout_of("vcgencmd", &["get_throttled"]).and_then(|output| parse_throttle_bits(&output));
    bits.or_else(|| parse_throttle_bits(&read(rules::board::voltage_alarm(rules::board::SENSORS.as_ref())?)?))
}

/// Reads `throttled=0x50005`, or the same number alone.
fn parse_throttle_bits(output: &str) -> Option<u32> {
    let number = output.trim();
    let number = number.strip_prefix("throttled=").unwrap_or(number);
    u32::from_str_radix(number.trim_start_matches("0x"), 16).ok()
}

/// Reads the features of the first processor, from whichever line names them.
fn features(cpuinfo: &str) -> std::collections::BTreeSet<String> {
    let line = cpuinfo.lines().find(|line| line.starts_with("Features") || line.starts_with("flags"));
    let (_, features) = line.and_then(|line| line.split_once(':')).unwrap_or_default();
    features.split_whitespace().map(str::to_owned).collect()
}

fn parse_power_save(output: &str) -> Option<bool> {
    match output.trim().strip_prefix("Power save: ")? {
        "on" => Some(true),
        "off" => Some(false),
        _ => None,
    }
}

/// Whether the setting `name` is `yes`, as in `NTP=yes`; `None` if no line has it.
fn parse_yes_no(output: &str, name: &str) -> Option<bool> {
    output.lines().find_map(|line| Some(line.strip_prefix(name)?.strip_prefix('=')? == "yes"))
}

/// Whether a settings file sets `name` to `value`. A comment is not a setting.
fn is_set(text: &str, name: &str, value: &str) -> bool {
    text.lines()
        .filter_map(|line| line.split_once('='))
        .any(|(key, actual)| key.trim() == name && actual.trim() == value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_system_prints_is_understood() {
        assert_eq!(parse_throttle_bits("throttled=0x50005\n"), Some(0x50005));
        assert_eq!(
            (
                parse_throttle_bits("1\n"),
                parse_throttle_bits("0"),
                parse_throttle_bits("VCHI initialization failed")
            ),
            (Some(1), Some(0), None)
        );

        assert_eq!(
            (parse_power_save("Power save: on\n"), parse_power_save("Power save: off"), parse_power_save("")),
            (Some(true), Some(false), None)
        );

        let show = "Timezone=Etc/UTC\nLocalRTC=no\nCanNTP=yes\nNTP=no\nNTPSynchronized=yes\nTimeUSec=Thu \
                    2026-12-17 18:00:00 UTC\n";
        assert_eq!(
            (parse_yes_no(show, "NTP"), parse_yes_no(show, "NTPSynchronized"), parse_yes_no("", "NTP")),
            (Some(false), Some(true), None)
        );

        assert!(is_set("# ENABLED=yes\nLOGLEVEL=low\nENABLED=yes\n", "ENABLED", "yes"));
        assert!(!is_set("[server]\n#disallow-other-stacks=yes\n", "disallow-other-stacks", "yes"));
    }

    #[test]
    fn the_features_are_those_of_either_kind_of_processor() {
        let pi4 = "processor\t: 0\nBogoMIPS\t: 108.00\nFeatures\t: fp asimd evtstrm crc32 cpuid\nCPU part\t: \
                   0xd08\n";
        assert!(features(pi4).contains("crc32") && !features(pi4).contains("aes"));
        assert!(features("model name\t: x\nflags\t\t: fpu aes avx\n").contains("aes"));
    }

    #[test]
    fn the_last_setting_says_where_the_journal_is() {
        let debian = "# /etc/systemd/journald.conf\n[Journal]\n#Storage=auto\n";
        assert_eq!(
            (journal_is_kept(debian, true), journal_is_kept(debian, false)),
            (Some(true), Some(false))
        );

        let raspberry_pi = format!("{debian}\n# 40-rpi-volatile-storage.conf\n[Journal]\nStorage=volatile\n");
        assert_eq!(journal_is_kept(&raspberry_pi, true), Some(false));
        let changed = format!("{raspberry_pi}\n# 90-rusty-kv.conf\n[Journal]\nStorage=persistent\n");
        assert_eq!(journal_is_kept(&changed, false), Some(true));
        assert_eq!(journal_is_kept("Storage=none", true), None);
    }

    #[test]
    fn every_machine_can_be_looked_at() {
        let machine = examine();
        assert!(machine.clock.now_s > 0 && machine.kernel.is_some(), "{machine:?}");
    }
}

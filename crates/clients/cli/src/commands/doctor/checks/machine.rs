//! Checks this machine: its clock, and on a board or a machine with a node, everything else that a node needs
//! from the hardware and the system.

use crate::{
    commands::doctor::{
        facts::{ClockFacts, Facts, MachineFacts, WifiInterface},
        finding::{CheckState, Finding},
        reconnect, units,
    },
    terminal::text::{age, name_or_id},
};

const YEAR_S: u64 = 31_556_952;
const DAY_S: u64 = 86_400;
/// The largest difference at which two clocks still agree. It is far more than the time between reading them,
/// and less than the 15 minutes at which S3 signatures fail.
const CLOCKS_APART_MAX_S: u64 = 600;
const TESTED_PAGES_BYTES: [u64; 2] = [4_096, 16_384];

/// Moves the journal to the disk.
///
/// The file is numbered 95 because the last name wins, over all directories: Raspberry Pi OS has a 40, and
/// raspi-config writes an 80. After a restart, journald stays in memory until it is flushed.
const KEEP_JOURNAL_COMMAND: &str = "sudo sh -c 'cd /etc/systemd && mkdir -p journald.conf.d && \
    (echo \"[Journal]\"; echo Storage=persistent) >journald.conf.d/95-persistent.conf && \
    systemctl restart systemd-journald && journalctl --flush'";

// The bits of `MachineFacts::throttled`.
const UNDER_VOLTAGE: u32 = 1 << 0;
const SLOWED_DOWN: u32 = 1 << 2;
const UNDER_VOLTAGE_SINCE_START: u32 = 1 << 16;

pub fn run_checks(facts: &Facts) -> Vec<Finding> {
    let Some(machine) = &facts.machine else {
        return vec![Finding::unknown(
            "machine",
            "the system does not answer in time",
            "sudo rusty-kv doctor --timeout 60s",
        )];
    };

    let is_for_a_node = facts.node.is_some() || machine.board.is_some();
    let clocks = disagreeing_clocks(machine, facts).unwrap_or_else(|| clock(machine, is_for_a_node));
    let mut findings = vec![with_clocks_of_boards(clocks, machine, facts)];

    if is_for_a_node {
        findings.extend([system(machine), processor(machine), pages(machine)]);
        findings.extend(power(machine));
        findings.extend(machine.wifi.iter().map(wifi));
        findings.extend(machine.reconnects.map(reconnect::to_finding));
    }
    findings.extend(machine.failing_units.iter().map(|unit| units::to_finding(unit)));
    if facts.node.is_some() {
        findings.extend(machine.journal_is_kept.map(journal));
    }
    findings
}

/// Compares the boards' clocks with each other and with this machine's. Returns `None` if they agree, or if
/// this machine's clock was obviously never set.
///
/// Cluster time would not do as the reference: it stands still while the boards are off, as their clocks do.
fn disagreeing_clocks(machine: &MachineFacts, facts: &Facts) -> Option<Finding> {
    let own_s = machine.clock.now_s;
    if own_s < rules::board::CLOCK_SET_FROM_MS / 1_000 {
        return None;
    }

    let answers = facts.cluster.survey.iter().flat_map(|survey| &survey.answers);
    let mut boards: Vec<_> = answers.map(|(_, status)| status).collect();
    let times_s = boards.iter().map(|board| board.clock_ms / 1_000).chain([own_s]);
    if times_s.clone().max()? - times_s.min()? <= CLOCKS_APART_MAX_S {
        return None;
    }

    // Of two clocks that disagree, at least one is this far from any third.
    boards.retain(|board| own_s.abs_diff(board.clock_ms / 1_000) > CLOCKS_APART_MAX_S / 2);
    let mut offsets = Vec::new();
    for board in &boards {
        let name = name_or_id(&board.name, board.node_id);
        offsets.push(format!("{name} is {}", offset(board.clock_ms / 1_000, own_s)));
    }
    let detail = format!("compared with this machine, {}", offsets.join(", "));

    let advice = "A board with a wrong clock names and dates new pictures wrongly, and browsers may refuse its \
                  HTTPS certificate. A board without a battery needs a reachable time server.";
    let next = if boards.iter().all(|board| board.clock_synchronized) {
        step_for_own_clock(machine)
    } else {
        "check `date` here and on these boards; where it is wrong, with a reachable time server: sudo timedatectl \
         set-ntp true"
    };
    Some(Finding::attention("clock", detail, advice, next))
}

/// Describes a board's clock relative to this machine's, such as "6 min behind".
fn offset(board_s: u64, own_s: u64) -> String {
    let apart_s = board_s.abs_diff(own_s);
    let amount =
        if apart_s >= 2 * DAY_S { format!("{} days", apart_s / DAY_S) } else { age(apart_s * 1_000) };
    format!("{amount} {}", if board_s < own_s { "behind" } else { "ahead" })
}

fn step_for_own_clock(machine: &MachineFacts) -> &'static str {
    if machine.is_container {
        "set the clock of the machine that this container runs on"
    } else if machine.clock.is_kept == Some(false) {
        "sudo timedatectl set-ntp true"
    } else {
        "timedatectl timesync-status"
    }
}

/// Checks that this machine's clock is plausible and, if the machine is meant for a node, synchronized.
fn clock(machine: &MachineFacts, is_for_a_node: bool) -> Finding {
    const CHECK: &str = "clock";
    const ADVICE: &str = "The store does not depend on clocks, but what a board stores meanwhile gets no \
                         reliable date, the journal shows wrong times, and apt rejects its sources. A board \
                         without a battery needs a reachable time server.";
    let ClockFacts { now_s, is_synchronised, .. } = machine.clock;
    let next = step_for_own_clock(machine);

    if now_s < rules::board::CLOCK_SET_FROM_MS / 1_000 {
        Finding::attention(
            CHECK,
            format!("it says that it is the year {}", 1970 + now_s / YEAR_S),
            ADVICE,
            next,
        )
    } else if is_synchronised == Some(true) {
        Finding::ok(CHECK, "set by the network")
    } else if !is_for_a_node {
        Finding::ok(CHECK, "plausible")
    } else if machine.is_container {
        Finding::unknown(CHECK, "it is the container host's clock, whose synchronization is unknown", "")
    } else if is_synchronised == Some(false) {
        Finding::attention(CHECK, "no time server has set it since the start", ADVICE, next)
    } else {
        Finding::unknown(CHECK, "plausible, but it is unknown whether it is synchronized", "date")
    }
}

/// Extends the finding about the clock with the boards whose clocks are not synchronized, because values get
/// their dates there. Such a clock may still be right, so this alone does not change the exit code.
fn with_clocks_of_boards(own: Finding, machine: &MachineFacts, facts: &Facts) -> Finding {
    let answers = facts.cluster.survey.iter().flat_map(|survey| &survey.answers);
    let uncertain = answers.filter(|(_, status)| facts.cluster.unsynchronized.contains(&status.node_id));
    let names: Vec<String> = uncertain.map(|(_, status)| name_or_id(&status.name, status.node_id)).collect();
    if names.is_empty() {
        return own;
    }

    let detail = format!("not synchronized on {}", names.join(", "));
    if own.state >= CheckState::Attention {
        return Finding { detail: format!("{}; {detail}", own.detail), ..own };
    }

    let next = if machine.is_container {
        "set the clock of the machine that the containers run on"
    } else {
        "on each of these boards, with a reachable time server: sudo timedatectl set-ntp true"
    };
    let advice = "What is written there meanwhile gets an uncertain date, so `delete --older-than` \
                  skips it without --trust-clock. Bucket rules do not depend on clocks, and still apply.";
    Finding { advice: advice.into(), ..Finding::unknown(own.check, detail, next) }
}

/// Warns of a 32-bit kernel or system, because packages exist only for arm64 and amd64.
fn system(machine: &MachineFacts) -> Finding {
    const CHECK: &str = "system";
    let kernel = machine.kernel.as_deref().unwrap_or("unknown architecture");
    let packages = machine.packages.as_deref();
    let is_kernel_32_bit = kernel.starts_with("armv") || (kernel.starts_with('i') && kernel.ends_with("86"));

    let detail = if is_kernel_32_bit {
        format!("32-bit kernel and packages ({kernel})")
    } else {
        match packages {
            Some(packages @ ("armhf" | "armel" | "i386")) => {
                format!("the kernel has 64 bits ({kernel}), all else 32 ({packages})")
            }
            Some(packages) => {
                return Finding::ok(CHECK, format!("64 bits: {kernel}, packages for {packages}"));
            }
            None => return Finding::ok(CHECK, kernel),
        }
    };

    let advice = "The packages are 64-bit only: apt neither installs nor upgrades rusty-kv here, and a \
                  database of this size may run out of address space.";
    let next = "flash the 64-bit Raspberry Pi OS to another card, install rusty-kv, and rejoin the board: sudo rusty-kv \
         cluster join TOKEN";
    Finding::attention(CHECK, detail, advice, next)
}

/// Reports whether the processor has AES instructions. Lacking them is ok: the programs use the optional
/// features of a 64-bit processor, but depend on none.
fn processor(machine: &MachineFacts) -> Finding {
    const CHECK: &str = "processor";
    if machine.features.is_empty() {
        Finding::unknown(CHECK, "the kernel does not report its features", "")
    } else if machine.features.contains("aes") {
        Finding::ok(CHECK, "it has instructions for encryption")
    } else {
        Finding::ok(
            CHECK,
            "without instructions for encryption, so a closed cluster costs it more (as any Raspberry Pi \
             before the 5)",
        )
    }
}

fn pages(machine: &MachineFacts) -> Finding {
    const CHECK: &str = "page size";
    let size = format!("{} KiB", machine.page_bytes >> 10);
    if TESTED_PAGES_BYTES.contains(&machine.page_bytes) {
        return Finding::ok(CHECK, size);
    }
    let advice = "rusty-kv is tested with pages of 4 and of 16 KiB, and with no others.";
    Finding::attention(CHECK, size, advice, "boot a kernel with pages of 4 or 16 KiB")
}

/// Checks a Raspberry Pi for under-voltage and overheating. Returns `None` in a container, and on other
/// machines, which do not report this.
fn power(machine: &MachineFacts) -> Option<Finding> {
    const CHECK: &str = "power";
    if machine.is_container || !machine.board.as_ref()?.contains("Raspberry Pi") {
        return None;
    }
    let Some(throttled) = machine.throttled else {
        return Some(Finding::unknown(
            CHECK,
            "the firmware does not report it",
            "sudo vcgencmd get_throttled",
        ));
    };

    let is_set = |bit: u32| throttled & bit != 0;
    let when = if is_set(UNDER_VOLTAGE) {
        "now"
    } else if is_set(UNDER_VOLTAGE_SINCE_START) {
        "at times since the start"
    } else if is_set(SLOWED_DOWN) {
        let advice = "It runs slower until it has cooled down. Give it air, or a heat sink.";
        return Some(Finding::attention(
            CHECK,
            "enough, but the board is too hot",
            advice,
            "vcgencmd measure_temp",
        ));
    } else {
        return Some(Finding::ok(CHECK, "enough since the start"));
    };

    let advice = "An underpowered board loses USB disks, tears writes, and eventually ruins its card.";
    let next = "use the power supply made for this board, with its own cable; a restart clears this warning";
    Some(Finding::attention(CHECK, format!("under-voltage {when}"), advice, next))
}

fn wifi(wifi: &WifiInterface) -> Finding {
    const CHECK: &str = "wi-fi";
    let name = &wifi.interface;
    match &wifi.saves_power {
        Ok(false) => Finding::ok(CHECK, format!("{name} is always awake")),
        Ok(true) => {
            let advice = "It sleeps when idle: heartbeats arrive late, which causes elections, and the \
                          multicast that boards use to find each other gets lost. The command lasts until \
                          the next restart; to make it permanent, put wifi.powersave=2 under [connection] \
                          into /etc/NetworkManager/conf.d/rusty-kv.conf.";
            Finding::attention(
                CHECK,
                format!("{name} saves power"),
                advice,
                format!("sudo iw dev {name} set power_save off"),
            )
        }
        Err(hidden) => Finding::unknown(CHECK, format!("{name}: {}", hidden.why), &hidden.next),
    }
}

/// Reports whether the journal survives a restart. One in memory gets only a note, because Raspberry Pi OS
/// chooses that to spare the card.
fn journal(is_kept: bool) -> Finding {
    const CHECK: &str = "journal";
    if is_kept {
        return Finding::ok(CHECK, "it is on the disk and survives a restart");
    }

    let advice = "A loss of power deletes what the node has logged, so a failure cannot be diagnosed \
                  afterwards. The command moves the journal to the disk, where it causes a few more writes. \
                  If Ansible manages the board, set board_journal_persistent: true instead.";
    let finding = Finding::ok(CHECK, "it is in memory only, and a restart deletes it");
    Finding { advice: advice.into(), next: KEEP_JOURNAL_COMMAND.into(), ..finding }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::doctor::checks::fixtures::{board, pi3, pi4, pi5};
    use crate::commands::doctor::facts::Hidden;

    fn findings_for(machine: MachineFacts) -> Vec<Finding> {
        // The nodes agree with the machine's clock, whatever that says.
        let now_ms = machine.clock.now_s * 1_000;
        let mut facts = board(machine);
        let answers = facts.cluster.survey.iter_mut().flat_map(|survey| &mut survey.answers);
        answers.for_each(|(_, status)| status.clock_ms = now_ms);
        run_checks(&facts)
    }

    /// Returns the finding that is not ok, and asserts that there is exactly one.
    #[track_caller]
    fn only_problem(machine: MachineFacts) -> Finding {
        let mut findings = findings_for(machine);
        findings.retain(|finding| finding.state != CheckState::Ok);
        assert_eq!(findings.len(), 1, "{findings:?}");
        findings.remove(0)
    }

    #[test]
    fn healthy_boards_of_every_kind_need_no_attention() {
        for machine in [pi3(), pi4(), pi5()] {
            let findings = findings_for(machine);
            assert!(
                findings.iter().all(|finding| finding.state == CheckState::Ok && finding.next.is_empty()),
                "{findings:?}"
            );
            let checks: Vec<&str> = findings.iter().map(|finding| finding.check).collect();
            assert_eq!(checks[..5], ["clock", "system", "processor", "page size", "power"]);
        }
        assert!(findings_for(pi5()).iter().any(|finding| finding.detail == "16 KiB"));
    }

    #[test]
    fn reports_under_voltage() {
        for (bits, part) in
            [(0x50005, "now"), (0x1, "now"), (0x50000, "since the start"), (0x60006, "too hot")]
        {
            let power = only_problem(MachineFacts { throttled: Some(bits), ..pi4() });
            assert!(
                power.state == CheckState::Attention && power.detail.contains(part),
                "{bits:x}: {power:?}"
            );
        }

        assert_eq!(only_problem(MachineFacts { throttled: None, ..pi4() }).state, CheckState::Unknown);
        let cooled_down = MachineFacts { throttled: Some(0x80000), ..pi3() };
        assert!(findings_for(cooled_down).iter().all(|finding| finding.state == CheckState::Ok));
    }

    #[test]
    fn a_64_bit_kernel_under_a_32_bit_system_is_found_out() {
        let system = only_problem(MachineFacts { packages: Some("armhf".into()), ..pi3() });
        assert!(
            system.detail.contains("aarch64")
                && system.detail.contains("armhf")
                && system.next.contains("64-bit"),
            "{system:?}"
        );

        let system = only_problem(MachineFacts {
            packages: Some("armhf".into()),
            kernel: Some("armv7l".into()),
            ..pi3()
        });
        assert!(system.detail.contains("armv7l"), "{system:?}");
    }

    #[test]
    fn a_clock_that_nobody_sets_is_found_whatever_it_says() {
        const TODAY: u64 = 1_797_000_000;
        let clock = |now_s, is_synchronised, is_kept| {
            only_problem(MachineFacts { clock: ClockFacts { now_s, is_synchronised, is_kept }, ..pi3() })
        };

        assert_eq!(clock(30, Some(false), Some(true)).detail, "it says that it is the year 1970");
        assert!(clock(1_600_000_000, Some(true), None).detail.contains("2020"));
        assert_eq!(clock(rules::board::CLOCK_SET_FROM_MS / 1_000, None, None).state, CheckState::Unknown);
        assert_eq!(clock(TODAY, Some(false), Some(false)).next, "sudo timedatectl set-ntp true");
        assert!(clock(TODAY, Some(false), Some(true)).next.contains("timesync-status"));
        assert_eq!(clock(TODAY, None, None).state, CheckState::Unknown);

        let in_container = MachineFacts {
            is_container: true,
            clock: ClockFacts { now_s: TODAY, ..ClockFacts::default() },
            ..pi3()
        };
        assert_eq!(only_problem(in_container).state, CheckState::Unknown);
    }

    /// Returns the finding about the clock if the boards are `offsets_s` ahead of this machine.
    fn with_offsets(offsets_s: [i64; 3], are_synchronized: bool) -> Finding {
        let mut facts = board(pi4());
        let own_s = pi4().clock.now_s;
        for ((_, status), offset_s) in
            facts.cluster.survey.as_mut().unwrap().answers.iter_mut().zip(offsets_s)
        {
            status.clock_ms = own_s.saturating_add_signed(offset_s) * 1_000;
            status.clock_synchronized = are_synchronized;
            status.cluster_time_s = own_s + YEAR_S;
        }
        run_checks(&facts).remove(0)
    }

    #[test]
    fn clocks_are_compared_with_each_other_and_not_with_cluster_time() {
        assert_eq!(with_offsets([0, 600, 0], false).state, CheckState::Ok);
        for (offsets_s, expected) in [
            ([0, 601, 0], "pi2 is 10 min ahead"),
            ([-360, 0, 360], "pi1 is 6 min behind, pi3 is 6 min ahead"),
            ([-425 * 86_400; 3], "pi1 is 425 days behind, pi2 is 425 days behind, pi3 is 425 days behind"),
        ] {
            let clock = with_offsets(offsets_s, false);
            assert_eq!(clock.detail, format!("compared with this machine, {expected}"));
            assert!(clock.state == CheckState::Attention && clock.next.contains("these boards"), "{clock:?}");
        }
    }

    #[test]
    fn this_machine_is_suspected_if_the_boards_are_synchronized() {
        assert_eq!(with_offsets([7_200; 3], true).next, "timedatectl timesync-status");
    }

    #[test]
    fn boards_whose_dates_are_uncertain_are_named_with_what_that_means() {
        let mut facts = board(pi4());
        facts.cluster.unsynchronized = vec![1 << 32, 3 << 32];
        let clock = run_checks(&facts).remove(0);
        assert_eq!(
            (clock.state, clock.detail.as_str()),
            (CheckState::Unknown, "not synchronized on pi1, pi3")
        );
        assert!(clock.advice.contains("--older-than") && clock.next.contains("set-ntp"), "{clock:?}");

        facts.machine.as_mut().unwrap().clock.is_synchronised = Some(false);
        let clock = run_checks(&facts).remove(0);
        assert_eq!(clock.state, CheckState::Attention);
        assert!(clock.detail.ends_with("since the start; not synchronized on pi1, pi3"), "{clock:?}");
    }

    #[test]
    fn reports_wifi_power_saving() {
        let saving = |saves_power| MachineFacts {
            wifi: vec![WifiInterface { interface: "wlan0".into(), saves_power }],
            ..pi4()
        };
        assert_eq!(only_problem(saving(Ok(true))).next, "sudo iw dev wlan0 set power_save off");
        let hidden =
            only_problem(saving(Err(Hidden { why: "no iw".into(), next: "sudo apt install iw".into() })));
        assert_eq!((hidden.state, hidden.next.as_str()), (CheckState::Unknown, "sudo apt install iw"));
    }

    #[test]
    fn reports_volatile_journal() {
        let machine = MachineFacts { journal_is_kept: Some(false), ..pi5() };
        let journal =
            |facts: &Facts| run_checks(facts).into_iter().find(|finding| finding.check == "journal");

        let finding = journal(&board(machine.clone())).unwrap();
        assert!(
            finding.detail.contains("memory") && finding.next.contains("Storage=persistent"),
            "{finding:?}"
        );
        assert_eq!(finding.state, CheckState::Ok, "the exit code stays 0");
        assert_eq!(journal(&Facts { node: None, ..board(machine) }), None);
        assert_eq!(journal(&board(MachineFacts { journal_is_kept: None, ..pi5() })), None);
    }

    #[test]
    fn a_laptop_is_asked_for_its_clock_alone() {
        let laptop = MachineFacts { board: None, ..pi5() };
        let findings = run_checks(&Facts { node: None, ..board(laptop) });
        assert_eq!(findings.iter().map(|finding| finding.check).collect::<Vec<_>>(), ["clock"]);
    }

    #[test]
    fn reports_untested_page_size() {
        assert_eq!(only_problem(MachineFacts { page_bytes: 65_536, ..pi5() }).detail, "64 KiB");
    }
}

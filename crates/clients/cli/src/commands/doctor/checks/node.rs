//! Checks the node of this machine: whether it runs, what it waits for, and how well its disk copes.

use std::net::Ipv4Addr;

use proto::v1::{Role, StatusResponse};
use rules::health::{
    Condition,
    thresholds::{SLOW_PROBE_MS, SLOW_SYNC_US},
};

use crate::{
    commands::doctor::{
        facts::{EXIT_CONFIG, Facts, LocalNode, NoSyncs, ServiceFacts},
        finding::Finding,
    },
    commands::status::disk_usage,
    terminal::text::size,
};

const SHOW_LOG: &str = "sudo journalctl -xeu rusty-kv";
const BOARD_ABSENT_ADVICE: &str =
    "The cluster keeps working without this board, as long as a majority is up.";
/// A node needs a few hundred inodes for its folders and its database, and one for each large value.
const FREE_INODES_MIN: u64 = 1_000;
/// Unfinished uploads are reported once they take more than the low mark divided by this.
const UNFINISHED_DIVISOR: u64 = 4;

pub fn run_checks(facts: &Facts) -> Vec<Finding> {
    let Some(node) = &facts.node else { return Vec::new() };
    let service = node.service.as_ref().map(service);
    let disk = disk(node, facts.cluster.listed().is_some());

    [
        configuration(node),
        service,
        port(node),
        http_without_ipv4(facts, node),
        status_reply(node),
        disk,
        free_space(node),
        inodes(node),
        unfinished_uploads(node),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn is_running(node: &LocalNode) -> bool {
    matches!(node.status_reply, Some(Ok(_))) || node.service.as_ref().is_some_and(ServiceFacts::is_active)
}

/// Checks that the configuration is valid. Returns `None` if `rusty-kvd` did not report on it.
fn configuration(node: &LocalNode) -> Option<Finding> {
    const CHECK: &str = "configuration";
    Some(match node.config.as_ref()? {
        Ok(config) => Finding::ok(CHECK, format!("the data is in {}", config.data_dir.display())),
        Err(faults) => {
            let detail = faults.lines().next().unwrap_or_default().trim_start_matches("rusty-kvd: ");
            let next = "rusty-kvd --check-config";
            if is_running(node) {
                Finding::attention(
                    CHECK,
                    detail,
                    "The node keeps running with its old configuration, but would not start again.",
                    next,
                )
            } else {
                Finding::broken(CHECK, detail, "The node does not start with it.", next)
            }
        }
    })
}

/// Reports an HTTP listener for IPv4 on a board that has only IPv6. The finding is ok, because a cluster that
/// serves only the command line needs no HTTP.
fn http_without_ipv4(facts: &Facts, node: &LocalNode) -> Option<Finding> {
    let http = node.config.as_ref()?.as_ref().ok()?.http?;
    if !facts.machine.as_ref()?.has_only_ipv6 || http.ip() != Ipv4Addr::UNSPECIFIED {
        return None;
    }

    let port = http.port();
    Some(Finding {
        advice: format!("Cameras and browsers cannot connect until network.http is \"[::]:{port}\"."),
        next: format!(
            "printf '[network]\\nhttp = \"[::]:{port}\"\\n' | sudo tee /etc/rusty-kv/conf.d/http.toml && \
             sudo systemctl restart rusty-kv"
        ),
        ..Finding::ok("configuration", "HTTP listens only for IPv4, but this board has no IPv4 address")
    })
}

/// Checks that the systemd service runs steadily and starts at boot, or explains why it does not run.
fn service(service: &ServiceFacts) -> Finding {
    const CHECK: &str = "service";
    let ServiceFacts { state, detail, status_text, exit_code, restarts, starts_at_boot, lacks_disk } =
        service;

    if service.is_active() {
        return if *restarts > 0 {
            let times = if *restarts == 1 { "once".into() } else { format!("{restarts} times") };
            let advice = "It exited or hung because of a fault, a stalled card or a lack of memory; the log \
                 shows which. To reset the counter: sudo systemctl reset-failed rusty-kv.";
            Finding::attention(
                CHECK,
                format!("it runs, but systemd had to restart it {times}"),
                advice,
                SHOW_LOG,
            )
        } else if !starts_at_boot {
            let advice = "After the next power cut, this board will not rejoin.";
            Finding::attention(
                CHECK,
                "it runs, but does not start with the board",
                advice,
                "sudo systemctl enable rusty-kv",
            )
        } else {
            Finding::ok(CHECK, "it runs, and starts with the board")
        };
    }

    if *lacks_disk {
        let problem = "it does not run: the disk for its data is not mounted";
        let advice = "systemd waits 90 s for the disk of /var/lib/rusty-kv and then gives up, also on \
                      the node. Check the disk, its cable and its line in /etc/fstab. The command mounts \
                      the disk, too.";
        return Finding::broken(CHECK, problem, advice, "sudo systemctl start rusty-kv");
    }
    if *exit_code == EXIT_CONFIG {
        return Finding::broken(
            CHECK,
            "it has refused its configuration",
            BOARD_ABSENT_ADVICE,
            "rusty-kvd --check-config",
        );
    }

    match state.as_str() {
        "activating" if detail == "auto-restart" => Finding::broken(
            CHECK,
            format!("it exits soon after each start, with exit code {exit_code}"),
            BOARD_ABSENT_ADVICE,
            SHOW_LOG,
        ),
        "activating" | "deactivating" => {
            let doing = if state == "activating" { "it is starting" } else { "it is stopping" };
            let status_text = if status_text.is_empty() { String::new() } else { format!(": {status_text}") };
            Finding::attention(
                CHECK,
                format!("{doing}{status_text}"),
                BOARD_ABSENT_ADVICE,
                "systemctl status rusty-kv",
            )
        }
        "failed" => Finding::broken(
            CHECK,
            format!("it has failed, with exit code {exit_code}"),
            BOARD_ABSENT_ADVICE,
            SHOW_LOG,
        ),
        _ => Finding::broken(CHECK, "it does not run", BOARD_ABSENT_ADVICE, "sudo systemctl start rusty-kv"),
    }
}

/// Reports the port of a node that answers, or that another program has taken the port of a stopped one.
fn port(node: &LocalNode) -> Option<Finding> {
    const CHECK: &str = "port";
    match (&node.status_reply, &node.config) {
        (Some(Ok(status)), _) => Some(Finding::ok(CHECK, format!("the node listens at {}", status.port))),
        (_, Some(Ok(config))) if node.port_taken == Some(true) && !is_running(node) => {
            let next = format!("sudo ss -ltnp 'sport = :{}'", config.port);
            Some(Finding::broken(
                CHECK,
                format!("another program listens at {}", config.port),
                "The node cannot start meanwhile. The command shows which it is.",
                next,
            ))
        }
        _ => None,
    }
}

/// Checks that the node answers, is not suspect, belongs to a cluster, and knows a leader.
fn status_reply(node: &LocalNode) -> Option<Finding> {
    const CHECK: &str = "node";
    let status = match &node.status_reply {
        Some(Ok(status)) => status,
        None if is_running(node) => {
            return Some(Finding::unknown(CHECK, "only root may ask it", "sudo rusty-kv doctor"));
        }
        Some(Err(error)) if is_running(node) || node.service.is_none() => {
            return Some(Finding::broken(
                CHECK,
                &error.message,
                "It serves no requests.",
                if error.next.is_empty() { SHOW_LOG } else { error.next.as_str() },
            ));
        }
        // The finding about the service already says everything.
        _ => return None,
    };

    let waits_for_or = |otherwise: &str| {
        if status.waits_for.is_empty() { otherwise.to_owned() } else { status.waits_for.clone() }
    };
    Some(if !status.suspect.is_empty() {
        let advice = "Its disk has lost data that the cluster relies on, so its id is permanently excluded. \
                      The member list shows the command that adds it again.";
        Finding::broken(CHECK, format!("suspect: {}", status.suspect), advice, "sudo rusty-kv member list")
    } else if status.cluster_id.is_empty() {
        let next = "sudo rusty-kv cluster join TOKEN (sudo rusty-kv token new, on a member, makes one); sudo \
                    rusty-kv cluster create only for a \
                    new cluster";
        Finding::attention(
            CHECK,
            format!("it belongs to no cluster: {}", waits_for_or("it is starting")),
            "It serves no requests yet.",
            next,
        )
    } else if status.leader_id == 0 {
        let advice = "This node serves no requests meanwhile. If the others have a leader, a firewall or the \
                      network keeps that leader from connecting to this board.";
        Finding::broken(
            CHECK,
            format!("it waits for {}", waits_for_or("a leader")),
            advice,
            "sudo rusty-kv status",
        )
    } else {
        Finding::ok(CHECK, format!("{} in \"{}\"", describe_role(status), status.cluster_name))
    })
}

fn describe_role(status: &StatusResponse) -> String {
    let leader = status
        .members
        .iter()
        .find(|member| member.node_id == status.leader_id)
        .map(|leader| leader.name.as_str());
    match status.role() {
        Role::Leader => "it leads".into(),
        _ => format!("it follows {}", leader.filter(|name| !name.is_empty()).unwrap_or("a leader")),
    }
}

/// Checks that the data is on a real disk, which accepts writes and syncs them fast enough.
fn disk(node: &LocalNode, are_alerts_listed: bool) -> Option<Finding> {
    const CHECK: &str = "disk";
    if node.has_data_in_memory() {
        let advice = "A reboot loses what the node stores, so the service does not start. Turn the overlay file \
                      system off, or put the data on a disk. If you want this, or to make a backup first, \
                      set storage.allow_memory.";
        let finding =
            Finding::attention(CHECK, "the data directory is in memory", advice, "sudo raspi-config");
        return Some(Finding { condition: Some(Condition::DataInMemory), repeats_alert: true, ..finding });
    }

    let Some(disk) = &node.disk else {
        let why = "rusty-kvd does not report its data directory: it is older than this command, or not \
             installed";
        return node.config.is_none().then(|| Finding::unknown(CHECK, why, "sudo apt install rusty-kv"));
    };
    let syncs = match disk {
        Ok(syncs) => syncs,
        Err(NoSyncs::Hidden(hidden)) => return Some(Finding::unknown(CHECK, &hidden.why, &hidden.next)),
        Err(NoSyncs::Hangs { waited_s }) => {
            let advice = "The node cannot store anything while its disk hangs. The command shows the \
                          kernel's errors: a failing card or cable, or too little power. If it does not come \
                          back, restart the board, and replace the card.";
            let detail = format!("a small write did not end within {waited_s} s");
            return Some(Finding::broken(CHECK, detail, advice, "sudo dmesg --level=err,warn"));
        }
        Err(NoSyncs::Refused(why)) => {
            let advice = "The node cannot store anything. A system turns a card read-only when the card \
                          fails, or has lost power while it wrote: the command \
                          shows which. If it does so again after a restart of the board, put in another \
                          card.";
            return Some(Finding::broken(CHECK, why, advice, "sudo dmesg --level=err,warn"));
        }
    };

    let detail = format!("a small write takes {} ms, {} at most", syncs.median_ms, syncs.longest_ms);
    // A node that has written lately knows its disk better than a few probes do, and raises `disk-slow`
    // itself.
    let health = node.status_reply.as_ref().and_then(|status| status.as_ref().ok()?.health);
    let node_judges_disk = are_alerts_listed && health.is_some_and(|health| health.sync_p99_us.is_some());
    if node_judges_disk || (syncs.median_ms < SLOW_PROBE_MS && syncs.longest_ms < SLOW_SYNC_US / 1_000) {
        return Some(Finding::ok(CHECK, detail));
    }

    let advice = "Every write waits for the disks of a majority, and a leader whose disk stalls for two \
                  seconds steps down. Cards become slow before they fail, and when power is short: the \
                  command shows errors of both kinds. An A1 or A2 card is faster, and an SSD much faster.";
    let next = "sudo dmesg --level=err,warn";
    Some(Finding::attention(CHECK, detail, advice, next))
}

/// Compares the free space with the node's low mark. If space is short, the finding says what fills the disk.
fn free_space(node: &LocalNode) -> Option<Finding> {
    const CHECK: &str = "free space";
    let (free, low) = node.space()?;
    if free >= low {
        let cache = match node.thumbnail_bytes {
            0 => String::new(),
            bytes => format!("; the thumbnail cache takes {}", size(bytes)),
        };
        return Some(Finding::ok(CHECK, format!("{}; the node needs {}{cache}", size(free), size(low))));
    }

    let advice = "The node accepts no new data, and once a majority is this full the cluster rejects it. \
                  Deletes free the space of files within ten minutes, unless an alert says that this board \
                  takes no changes. sudo rusty-kv list --long shows what the store holds; the command shows \
                  what else uses the disk.";
    let next = "sudo du -xh --max-depth=3 / | sort -h | tail -n 20";

    let mut detail = format!("{}, and the node needs {}", size(free), size(low));
    if let Some(Ok(status)) = &node.status_reply
        && let Some(usage) = status.disk_usage
    {
        detail += &format!("; {}", disk_usage(usage));
    }
    let large: Vec<String> =
        node.large_files.iter().map(|(bytes, path)| format!("{path} ({})", size(*bytes))).collect();
    if !large.is_empty() {
        detail += &format!("; large other files: {}", large.join(", "));
    }
    Some(Finding::attention(CHECK, detail, advice, next))
}

/// Warns if the disk is about to run out of inodes.
fn inodes(node: &LocalNode) -> Option<Finding> {
    let config = node.config.as_ref()?.as_ref().ok()?;
    let free = config.free_inodes.filter(|free| *free < FREE_INODES_MIN)?;
    Some(Finding::attention(
        "inodes",
        format!("the disk of {} has {free} free inodes", config.data_dir.display()),
        "Without inodes the node cannot create files, however much space is free, and nothing is evicted for that. \
         The command shows the folders with the most files; for another disk, name its mount point.",
        "sudo du -x --inodes --max-depth=3 / | sort -n | tail -n 20",
    ))
}

/// Reports unfinished S3 uploads that take much space. They may still be running, so this is only a note.
fn unfinished_uploads(node: &LocalNode) -> Option<Finding> {
    let status = node.status_reply.as_ref()?.as_ref().ok()?;
    let bytes = status.space.as_ref()?.unfinished_upload_bytes;
    (bytes > status.low_mark_bytes / UNFINISHED_DIVISOR).then(|| Finding {
        advice:
            "They are deleted after a week. An S3 client can list them, and abort those that were abandoned."
                .into(),
        next: "aws s3api list-multipart-uploads --bucket BUCKET, then abort-multipart-upload".into(),
        ..Finding::ok("uploads", format!("unfinished S3 uploads take {}", size(bytes)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::doctor::checks::fixtures::{board, pi4, status};
    use crate::commands::doctor::facts::{Config, Hidden, Syncs};
    use crate::commands::doctor::finding::CheckState;
    use client::{Error, Kind};

    /// Runs the checks on a healthy node to which `change` was applied.
    fn findings_after(change: impl FnOnce(&mut LocalNode)) -> Vec<Finding> {
        let mut facts = board(pi4());
        change(facts.node.as_mut().unwrap());
        run_checks(&facts)
    }

    #[test]
    fn a_board_without_ipv4_is_told_the_http_setting() {
        for (has_only_ipv6, http, is_told) in [
            (true, "0.0.0.0:50080", true),
            (true, "[::]:50080", false),
            (true, "127.0.0.1:50080", false),
            (false, "0.0.0.0:50080", false),
        ] {
            let mut facts = board(pi4());
            facts.machine.as_mut().unwrap().has_only_ipv6 = has_only_ipv6;
            let config = Config { http: http.parse().ok(), ..Config::default() };
            facts.node.as_mut().unwrap().config = Some(Ok(config));

            let names_setting = |finding: &Finding| finding.advice.contains("network.http is \"[::]:50080\"");
            assert_eq!(run_checks(&facts).iter().any(names_setting), is_told, "{has_only_ipv6} {http}");
        }
    }

    #[test]
    fn free_space_names_the_thumbnail_cache() {
        let node = LocalNode { thumbnail_bytes: 1 << 30, ..board(pi4()).node.unwrap() };
        assert!(free_space(&node).unwrap().detail.contains("; the thumbnail cache takes 1"));
    }

    /// Returns the finding that is not ok, and asserts that there is exactly one.
    #[track_caller]
    fn only_problem(change: impl FnOnce(&mut LocalNode)) -> Finding {
        let mut findings = findings_after(change);
        findings.retain(|finding| finding.state != CheckState::Ok);
        assert_eq!(findings.len(), 1, "{findings:?}");
        findings.remove(0)
    }

    /// Makes the node stop answering, and puts its service into systemd's `state`.
    fn stop(node: &mut LocalNode, state: &str) {
        node.status_reply = Some(Err(Error::new(Kind::NotExecuted, "nobody answers", "")));
        node.service.as_mut().unwrap().state = state.into();
        node.port_taken = Some(false);
    }

    #[test]
    fn a_node_that_is_well_needs_no_attention() {
        let findings = findings_after(|_| {});
        assert!(findings.iter().all(|finding| finding.state == CheckState::Ok), "{findings:?}");
        assert!(
            findings.iter().any(|finding| finding.detail == "it follows pi2 in \"home\""),
            "{findings:?}"
        );
    }

    #[test]
    fn a_service_that_does_not_run_says_how_it_can() {
        assert_eq!(only_problem(|node| stop(node, "inactive")).next, "sudo systemctl start rusty-kv");
        assert_eq!(only_problem(|node| stop(node, "failed")).next, SHOW_LOG);

        let refused = only_problem(|node| {
            stop(node, "failed");
            node.service.as_mut().unwrap().exit_code = EXIT_CONFIG;
        });
        assert_eq!((refused.state, refused.next.as_str()), (CheckState::Broken, "rusty-kvd --check-config"));

        assert_eq!(only_problem(|node| stop(node, "activating")).state, CheckState::Attention);
        assert_eq!(
            only_problem(|node| node.service.as_mut().unwrap().starts_at_boot = false).next,
            "sudo systemctl enable rusty-kv"
        );
        assert!(only_problem(|node| node.service.as_mut().unwrap().restarts = 3).detail.contains("3 times"));
    }

    #[test]
    fn a_missing_disk_explains_why_the_service_does_not_run() {
        let service = only_problem(|node| {
            stop(node, "inactive");
            node.service.as_mut().unwrap().lacks_disk = true;
        });
        assert!(service.state == CheckState::Broken && service.detail.contains("not mounted"), "{service:?}");

        let running = findings_after(|node| node.service.as_mut().unwrap().lacks_disk = true);
        assert!(running.iter().all(|finding| finding.state == CheckState::Ok), "{running:?}");
    }

    #[test]
    fn a_port_that_somebody_else_has_is_found() {
        let findings = findings_after(|node| {
            stop(node, "failed");
            node.port_taken = Some(true);
        });
        let port = findings.iter().find(|finding| finding.check == "port").unwrap();
        assert!(port.state == CheckState::Broken && port.next.contains("50051"), "{port:?}");
    }

    #[test]
    fn a_wrong_configuration_matters_most_while_the_node_is_down() {
        let faults = || Some(Err("rusty-kvd: 2 errors in the configuration\n  /etc/x:1: a\n".to_owned()));
        let running = only_problem(|node| node.config = faults());
        assert_eq!(
            (running.state, running.detail.as_str()),
            (CheckState::Attention, "2 errors in the configuration")
        );

        let findings = findings_after(|node| {
            stop(node, "failed");
            node.config = faults();
        });
        assert_eq!((findings[0].check, findings[0].state), ("configuration", CheckState::Broken));
    }

    #[test]
    fn reports_node_status() {
        let status_text = |change: fn(&mut StatusResponse)| {
            let mut status = status(1);
            change(&mut status);
            only_problem(|node| node.status_reply = Some(Ok(status)))
        };

        assert_eq!(
            status_text(|status| status.suspect = "its log is shorter".into()).state,
            CheckState::Broken
        );
        let alone = status_text(|status| status.cluster_id = Default::default());
        assert!(alone.state == CheckState::Attention && alone.next.contains("cluster join"), "{alone:?}");
        let waiting = status_text(|status| (status.leader_id, status.waits_for) = (0, "a leader".into()));
        assert_eq!((waiting.state, waiting.detail.as_str()), (CheckState::Broken, "it waits for a leader"));
    }

    #[test]
    fn suggests_sudo() {
        let hidden = || {
            Some(Err(NoSyncs::Hidden(Hidden {
                why: "only root may write".into(),
                next: "sudo rusty-kv doctor".into(),
            })))
        };

        let findings = findings_after(|node| (node.status_reply, node.disk) = (None, hidden()));
        let unknown: Vec<_> =
            findings.iter().filter(|finding| finding.state == CheckState::Unknown).collect();
        assert_eq!(unknown.len(), 2, "{findings:?}");
        assert!(unknown.iter().all(|finding| finding.next == "sudo rusty-kv doctor"));
    }

    #[test]
    fn a_card_that_takes_no_writes_or_hangs_is_broken() {
        for why in [
            NoSyncs::Refused("cannot write to /data: Read-only file system".into()),
            NoSyncs::Hangs { waited_s: 12 },
        ] {
            let disk = only_problem(|node| node.disk = Some(Err(why.clone())));
            assert!(disk.state == CheckState::Broken && disk.next.contains("dmesg"), "{disk:?}");
        }
    }

    #[test]
    fn a_card_that_is_slow_or_stalls_is_found() {
        for (median_ms, longest_ms) in [(300, 420), (9, 2_100)] {
            let disk = only_problem(|node| node.disk = Some(Ok(Syncs { median_ms, longest_ms })));
            assert!(
                disk.state == CheckState::Attention && disk.detail.contains(&median_ms.to_string()),
                "{disk:?}"
            );
        }

        let measured_by_the_node = findings_after(|node| {
            node.disk = Some(Ok(Syncs { median_ms: 300, longest_ms: 420 }));
            let health = proto::v1::BoardHealth { sync_p99_us: Some(9_000), ..Default::default() };
            node.status_reply.as_mut().unwrap().as_mut().unwrap().health = Some(health);
        });
        assert!(measured_by_the_node.iter().all(|finding| finding.state == CheckState::Ok));
    }

    #[test]
    fn data_in_memory_is_found_also_while_the_node_is_down() {
        let health = proto::v1::BoardHealth { data_in_memory: true, ..Default::default() };
        let disk =
            only_problem(|node| node.status_reply.as_mut().unwrap().as_mut().unwrap().health = Some(health));
        assert!(disk.state == CheckState::Attention && disk.detail.contains("in memory"), "{disk:?}");

        let findings = findings_after(|node| {
            stop(node, "failed");
            node.config = Some(Ok(Config { data_in_memory: Some(true), ..Config::default() }));
        });
        assert!(findings.contains(&disk), "{findings:?}");
    }

    #[test]
    fn a_full_card_is_judged_by_the_nodes_own_marks_also_while_it_is_down() {
        let full =
            only_problem(|node| node.status_reply.as_mut().unwrap().as_mut().unwrap().free_bytes = 300 << 20);
        assert_eq!(full.detail, "300 MiB, and the node needs 1.0 GiB");

        let findings = findings_after(|node| {
            stop(node, "failed");
            node.config = Some(Ok(Config {
                free_bytes: Some(0),
                low_mark_bytes: Some(512 << 20),
                ..Config::default()
            }));
        });
        assert!(
            findings
                .iter()
                .any(|finding| finding.check == "free space" && finding.state == CheckState::Attention),
            "{findings:?}"
        );
    }

    #[test]
    fn full_disk_names_what_fills_it() {
        let disk_usage = Some(proto::v1::DiskUsage { store_bytes: 3 << 20, other_bytes: 220 << 20 });
        let full = StatusResponse {
            free_bytes: 1 << 20,
            low_mark_bytes: 75 << 20,
            disk_usage,
            ..Default::default()
        };
        let large_files = vec![(200 << 20, "/var/log/runaway.log".into())];

        let finding =
            free_space(&LocalNode { status_reply: Some(Ok(full)), large_files, ..LocalNode::default() })
                .unwrap();
        assert!(finding.detail.ends_with(
            "other files take 220 MiB and the store 3 MiB; large other files: /var/log/runaway.log (200 MiB)"
        ));
    }

    #[test]
    fn few_inodes_and_large_unfinished_uploads_are_named() {
        for beyond in [0, 1] {
            let findings = findings_after(|node| {
                node.config.as_mut().unwrap().as_mut().unwrap().free_inodes = Some(FREE_INODES_MIN - beyond);
                let status = node.status_reply.as_mut().unwrap().as_mut().unwrap();
                let bytes = status.low_mark_bytes / UNFINISHED_DIVISOR + beyond;
                status.space.get_or_insert_default().unfinished_upload_bytes = bytes;
            });
            for check in ["inodes", "uploads"] {
                assert_eq!(findings.iter().any(|finding| finding.check == check), beyond == 1, "{check}");
            }
        }
    }
}

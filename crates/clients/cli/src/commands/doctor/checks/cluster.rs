//! Checks the health of the cluster, and the connection to it from this machine.

use std::collections::{BTreeMap, BTreeSet};

use discovery::DEFAULT_PORT;
use proto::v1::{Reason, StatusResponse};
use rules::{
    floor,
    health::{Condition, thresholds::BACKUP_OLD_S},
};

use super::alert_mapping::{Advice, AlertMapping, ClusterFinding};
use crate::{
    cluster::lost_blobs,
    commands::{
        doctor::{facts::Facts, finding::Finding},
        status::disk_usage,
    },
    terminal::text::{age, counted},
};
use client::{
    ClusterId, Kind, Survey,
    view::{CERTIFICATE_WARNING_S, ClusterView, DAY_S, MemberView, Verdict, waits_for_floor},
};

const OWN_VERSION: &str = env!("CARGO_PKG_VERSION");
pub const START_NODE: &str = "get this board's node running, and then run `sudo rusty-kv doctor` again";
const ALLOW_MDNS: &str = "sudo ufw allow 5353/udp";

pub fn run_checks(facts: &Facts) -> Vec<ClusterFinding> {
    let own = facts.node.as_ref().and_then(|node| node.status_reply.as_ref()?.as_ref().ok());
    if own.is_some_and(|status| status.cluster_id.is_empty()) {
        // The node belongs to no cluster. The check `node` already says so, and what to do.
        return vec![multicast(facts, &[])];
    }

    let survey = match &facts.cluster.survey {
        Ok(survey) => survey,
        Err(_) => {
            return [Some(no_node_answers(facts)), Some(multicast(facts, &[]))]
                .into_iter()
                .flatten()
                .collect();
        }
    };

    let mut view = ClusterView::of(survey);
    if let Some(Ok(listed)) = &facts.cluster.alerts {
        view.verdict = crate::messages::alerts::with_outcomes(view.verdict, &listed.alerts);
    }
    let members: Vec<&MemberView> = view.members.iter().filter(|member| member.status.is_some()).collect();

    let mut findings: Vec<ClusterFinding> =
        facts.cluster.login.iter().map(|login| ClusterFinding::ok("login", login)).collect();
    findings.push(cluster(facts, &view));
    findings.extend(own.and_then(|own| own_node_removed(own, &view)));
    findings.extend(unreachable_members(facts, &view));
    findings.extend(
        members
            .iter()
            .filter(|member| own.is_none_or(|own| own.node_id != member.node_id))
            .filter_map(|member| full_disk(member)),
    );
    findings.push(multicast(facts, &members));
    findings.push(versions(survey, &view));
    findings.extend(members.iter().filter_map(|member| follower_below_floor(member)));
    findings.extend(backup(facts, survey));
    findings.extend(certificates(&members));
    findings
}

/// Turns the survey's error into a finding about the login or the cluster. Panics if the survey succeeded.
fn no_node_answers(facts: &Facts) -> ClusterFinding {
    let error = facts.cluster.survey.as_ref().expect_err("there is no survey");
    let check =
        if error.reason == Reason::Permission || error.kind == Kind::File { "login" } else { "cluster" };

    let finding = if error.kind == Kind::Usage {
        // The user has to say which of several clusters is meant.
        Finding::unknown(check, &error.message, &error.next)
    } else if let Some(next) = instead_of_login(facts, error) {
        Finding::unknown(check, &error.message, next)
    } else {
        // A finding has one line for the next step.
        let next = error.next.replace("\n  ", "; ");
        Finding::broken(check, &error.message, "Nothing can be read or written from here.", &next)
    };
    finding.because(AlertMapping::Advice(Advice::ConnectionFromHere))
}

/// Returns the next step for a board that is refused for lack of a login, while its own node is out of reach. Root
/// needs no login there, because it gets one from that node.
pub fn instead_of_login(facts: &Facts, error: &client::Error) -> Option<&'static str> {
    let node = facts.node.as_ref().filter(|_| error.reason == Reason::Permission)?;
    let is_stopped = node.service.as_ref().is_some_and(|service| service.state != "active");
    match node.status_reply {
        Some(Ok(_)) => None,
        None if !is_stopped => Some("sudo rusty-kv doctor"),
        _ => Some(START_NODE),
    }
}

/// Reports the cluster's verdict. A healthy cluster still needs attention if it has lost data.
fn cluster(facts: &Facts, view: &ClusterView) -> ClusterFinding {
    const CHECK: &str = "cluster";
    const NEXT: &str = "sudo rusty-kv status";
    let caveat = facts.cluster.caveat.as_ref().map(|text| format!(" ({text})")).unwrap_or_default();
    let describe = |state: &str| format!("\"{}\" is {state}{caveat}", view.name);

    match &view.verdict {
        Verdict::Unavailable { why } => Finding::broken(
            CHECK,
            describe(&format!("unavailable: {}", why.join("; "))),
            "Writes fail meanwhile, and so may reads.",
            NEXT,
        )
        .because(AlertMapping::Verdict),
        Verdict::Degraded { can_lose, why } => {
            let advice = format!("It serves, and can lose {can_lose} more.");
            Finding::attention(CHECK, describe(&format!("degraded: {}", why.join("; "))), advice, NEXT)
                .because(AlertMapping::Verdict)
        }
        Verdict::Healthy { .. } if !view.lost.is_empty() => {
            let advice = format!(
                "If a board is off, start it: it may have a copy. Otherwise, for each file: {}. The \
                 command lists the keys.",
                lost_blobs::NEXT
            );
            Finding::attention(
                CHECK,
                describe(&format!(
                    "healthy, but {} on any board that answers",
                    lost_blobs::counted(view.lost.len())
                )),
                advice,
                NEXT,
            )
            .because(AlertMapping::Alert(Condition::DataLost))
        }
        Verdict::Healthy { can_lose } => {
            ClusterFinding::ok(CHECK, describe(&format!("healthy, and can lose {can_lose}")))
        }
    }
}

/// Reports what fills another board's disk. Returns `None` unless the board is short of space, because only
/// then does its status include the usage.
fn full_disk(member: &MemberView) -> Option<ClusterFinding> {
    let label = &member.label;
    let usage = member.status.as_ref()?.disk_usage?;
    let detail = format!("{label} is low on space: {}", disk_usage(usage));
    let advice = "It accepts no new data. On that board, the command lists the largest other files.";
    let next = format!("on {label}: sudo rusty-kv doctor");
    Some(
        Finding::attention("free space", detail, advice, next)
            .about(member.node_id)
            .because(AlertMapping::Alert(Condition::DiskFull)),
    )
}

/// Reports the age of the newest backup. A cluster with data that never had a backup gets only a note,
/// because it may have copies elsewhere.
fn backup(facts: &Facts, survey: &Survey) -> Option<ClusterFinding> {
    const CHECK: &str = "backup";
    let Some(age_s) = survey.answers.iter().filter_map(|(_, status)| status.backup_age_s).min() else {
        return facts.cluster.has_data.then(|| {
            ClusterFinding::suggestion(
                CHECK,
                "the cluster has data, and no backup is recorded",
                "Replication does not protect against deletion, theft or fire.",
                "sudo rusty-kv backup DIR",
            )
        });
    };

    let detail = format!("the last one is {} old", age(age_s.saturating_mul(1_000)));
    // Nodes that list alerts judge the age themselves.
    Some(if facts.cluster.listed().is_none() && age_s > BACKUP_OLD_S {
        let advice = "What was written since then would be lost with the boards.";
        Finding::attention(CHECK, detail, advice, "sudo rusty-kv backup DIR")
            .because(AlertMapping::Alert(Condition::BackupOld))
    } else {
        ClusterFinding::ok(CHECK, detail)
    })
}

/// Detects that this board's node was removed while it had no contact, and still believes it is a member.
///
/// Only its own cluster is trusted on this, through a leader whose term is not older than the node's, because
/// following the advice deletes the node's data.
fn own_node_removed(own: &StatusResponse, view: &ClusterView) -> Option<ClusterFinding> {
    let is_own_cluster = view.id.is_some() && view.id == ClusterId::from_wire(&own.cluster_id);
    if !is_own_cluster || view.member(own.node_id).is_some() {
        return None;
    }
    let leader = view.leader()?;
    if leader.status.as_ref()?.term < own.term {
        return None;
    }

    let advice = "Its id cannot be used again, and it receives no new data. Once wiped, the board can join \
                  as a new node: use the Ansible playbook reset or the commands below, and then sudo \
                  rusty-kv cluster join TOKEN. Both erase this board's copy of all data and its settings, so check \
                  first that the cluster has your files.";
    let detail = format!("the node of this board is no longer a member, says {}", leader.label);
    Some(
        Finding::broken("member", detail, advice, "sudo apt purge rusty-kv && sudo apt install rusty-kv")
            .because(AlertMapping::Advice(Advice::RemovedNode)),
    )
}

/// Returns a finding with the reason for each member that does not answer here, or a single ok if all do.
fn unreachable_members(facts: &Facts, view: &ClusterView) -> Vec<ClusterFinding> {
    const CHECK: &str = "reach";
    let silent: Vec<&MemberView> = view.members.iter().filter(|member| member.status.is_none()).collect();
    if silent.is_empty() {
        let all = view.members.len();
        return vec![ClusterFinding::ok(
            CHECK,
            format!("{all} of {} answer here", counted(all as u64, "node")),
        )];
    }

    let finding_for = |member: &MemberView| {
        let name = &member.label;
        let why = member.why_silent.as_deref().unwrap_or("no answer");
        let address = member.addresses.first().map(|address| format!(" at {address}")).unwrap_or_default();
        if member.heard_lately() {
            // The leader needs some seconds to notice that a node has just gone.
            let advice = "The leader heard from it in the last few seconds. If this persists, a firewall on \
                 either side or the network blocks only this machine.";
            let port = member
                .addresses
                .first()
                .and_then(|address| address.rsplit(':').next()?.parse().ok())
                .unwrap_or(DEFAULT_PORT);
            let allow = format!("sudo ufw allow {port}/tcp && {ALLOW_MDNS}");
            let next =
                if has_firewall(facts) { allow } else { format!("on {name}, if it has a firewall: {allow}") };
            return Finding::attention(
                CHECK,
                format!("{name} does not answer here{address}: {why}"),
                advice,
                next,
            )
            .about(member.node_id)
            .because(AlertMapping::Advice(Advice::ConnectionFromHere));
        }

        let (advice, next) = if why.contains("refused") {
            ("The board is up, its node is not.", format!("on {name}: sudo rusty-kv doctor"))
        } else {
            ("No node can reach it.", format!("check the power, the network and the firewall of {name}"))
        };
        Finding::attention(CHECK, format!("{name} does not answer{address}: {why}"), advice, next)
            .about(member.node_id)
            .because(AlertMapping::Alert(Condition::BoardDown))
    };
    silent.into_iter().map(finding_for).collect()
}

fn has_firewall(facts: &Facts) -> bool {
    facts.machine.as_ref().is_some_and(|machine| machine.has_firewall)
}

/// Checks that the nodes that answer are also heard by mDNS, which finds them again when their addresses
/// change.
fn multicast(facts: &Facts, members: &[&MemberView]) -> ClusterFinding {
    const CHECK: &str = "multicast";
    if let Some(node) = &facts.node
        && let Some(Ok(config)) = &node.config
    {
        let is_closed = matches!(&node.status_reply, Some(Ok(status)) if status.closed);
        let uses_mdns = if is_closed { config.mdns_when_closed } else { config.mdns };
        if !uses_mdns {
            return ClusterFinding::ok(CHECK, "disabled in the node's configuration");
        }
    }

    let discovered: BTreeSet<u64> = facts.discovered.iter().flatten().map(|seen| seen.node_id).collect();
    let unheard: Vec<&str> = members
        .iter()
        .filter(|member| !discovered.contains(&member.node_id))
        .map(|member| member.label.as_str())
        .collect();
    let detail = match &facts.discovered {
        Ok(seen) if unheard.is_empty() => {
            let names: Vec<&str> = seen.iter().map(|seen| seen.name.as_str()).collect();
            return ClusterFinding::ok(CHECK, format!("mDNS shows {}", names.join(", ")));
        }
        Err(_) if facts.cluster.was_named => {
            return ClusterFinding::ok(CHECK, "mDNS shows no node, but --addr does not need it");
        }
        Ok(_) => format!("{} cannot be found by mDNS", unheard.join(", ")),
        Err(error) => error.message.clone(),
    };

    let advice = "Boards and clients use it to find each other, at first and whenever addresses change. \
                  Routers may block it between cable and Wi-Fi or between clients (\"isolation\"), and \
                  firewalls at UDP port 5353.";
    let next = match &facts.machine {
        Some(machine) if machine.avahi_is_alone => {
            "take disallow-other-stacks=yes out of /etc/avahi/avahi-daemon.conf, then: sudo systemctl \
             restart avahi-daemon"
        }
        Some(machine) if machine.has_firewall => ALLOW_MDNS,
        _ => "on each board: rusty-kv discover",
    };
    Finding::attention(CHECK, detail, advice, next).because(AlertMapping::Advice(Advice::ConnectionFromHere))
}

/// Checks that the nodes and this program all have the same version.
fn versions(survey: &Survey, view: &ClusterView) -> ClusterFinding {
    const CHECK: &str = "versions";
    let mut by_version: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (_, status) in &survey.answers {
        by_version.entry(&status.version).or_default().push(&status.name);
    }
    by_version.entry(OWN_VERSION).or_default().push("this command");
    if by_version.len() == 1 {
        return ClusterFinding::ok(CHECK, format!("{OWN_VERSION} everywhere"));
    }

    // The oldest first. As text, 0.10.0 would come before 0.9.0.
    let mut by_version = Vec::from_iter(by_version);
    by_version.sort_by_cached_key(|(version, _)| {
        version.split('.').map_while(|number| number.parse().ok()).collect::<Vec<u64>>()
    });
    let all: Vec<String> =
        by_version.iter().map(|(version, names)| format!("{version} on {}", names.join(", "))).collect();
    if view.members.iter().any(MemberView::is_too_old) {
        let next = if view.feature_level < floor::LEVEL {
            floor::UPGRADE_STEP
        } else {
            "on each board that is too old: install the new packages, and run sudo systemctl restart rusty-kv"
        };
        return Finding::attention(
            CHECK,
            all.join("; "),
            "Some boards are too old to work beside this version.",
            next,
        )
        .because(AlertMapping::Advice(Advice::MixedVersions));
    }

    let advice = "They work together, but new features need every board upgraded. Upgrade one at a time.";
    // An upgrade leaves the old node running while the cluster cannot do without it.
    let next = "upgrade where the version is older (docs/upgrading.md); on a board that has the new packages \
                already: sudo rusty-kv can-stop && sudo systemctl restart rusty-kv";
    Finding::attention(CHECK, all.join("; "), advice, next)
        .because(AlertMapping::Advice(Advice::MixedVersions))
}

/// Reports a member that serves no reads, because its leader has not raised the feature level to the floor.
fn follower_below_floor(member: &MemberView) -> Option<ClusterFinding> {
    let status = member.status.as_ref().filter(|status| status.leader_id != 0 && waits_for_floor(status))?;
    let detail = format!("{} waits for {}", member.label, status.waits_for);
    let next = format!("sudo rusty-kv leader transfer {}", member.name);
    Some(
        Finding::broken("versions", detail, "Reads and uploads fail at that board meanwhile.", &next)
            .because(AlertMapping::Advice(Advice::MixedVersions)),
    )
}

/// Checks the node certificate that expires first. Returns `None` in an open cluster, which has none.
fn certificates(members: &[&MemberView]) -> Option<ClusterFinding> {
    const CHECK: &str = "certificates";
    let left = |status: &StatusResponse| status.certificate_left_s;
    let all = members.iter().filter_map(|member| Some((left(member.status.as_ref()?)?, &member.label)));
    let (left_s, label) = all.min()?;
    let days = left_s / DAY_S;
    if left_s >= CERTIFICATE_WARNING_S {
        return Some(ClusterFinding::ok(CHECK, format!("valid for at least {days} days")));
    }

    let advice = "Nodes normally renew them long before they expire. Without one, the other nodes reject it.";
    Some(
        Finding::attention(
            CHECK,
            format!("the certificate of {label} expires in {}", counted(days, "day")),
            advice,
            format!("on {label}: sudo journalctl -xeu rusty-kv"),
        )
        .because(AlertMapping::Advice(Advice::NodeCertificate)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::doctor::checks::fixtures::{board, discovered, pi4};
    use crate::commands::doctor::facts::MachineFacts;
    use crate::commands::doctor::finding::CheckState;
    use client::Error;
    use client::NodeError;

    fn judge(facts: &Facts) -> Vec<Finding> {
        super::run_checks(facts).into_iter().map(ClusterFinding::into_finding).collect()
    }

    /// Runs the checks on a healthy cluster to which `change` was applied.
    fn findings_after(change: impl FnOnce(&mut Facts)) -> Vec<Finding> {
        let mut facts = board(pi4());
        change(&mut facts);
        judge(&facts)
    }

    /// Returns the first finding of `check` after `change`, and panics if there is none.
    #[track_caller]
    fn finding_of(check: &str, change: impl FnOnce(&mut Facts)) -> Finding {
        let findings = findings_after(change);
        findings
            .iter()
            .find(|finding| finding.check == check)
            .unwrap_or_else(|| panic!("{findings:?}"))
            .clone()
    }

    fn survey(facts: &mut Facts) -> &mut Survey {
        facts.cluster.survey.as_mut().unwrap()
    }

    /// Makes pi3 unreachable from here. `contact_ms` is how long ago the other nodes heard from it.
    fn silence_pi3(facts: &mut Facts, why: &str, contact_ms: Option<u64>) {
        let survey = survey(facts);
        survey.answers.pop();
        survey.silent.push(("10.0.0.3".parse().unwrap(), NodeError::Unreachable(why.into())));
        for (_, status) in &mut survey.answers {
            status.members[2].last_contact_ms = contact_ms;
        }
    }

    fn block_mdns(facts: &mut Facts) {
        facts.discovered = Err(Error::new(Kind::NotExecuted, "no node was seen by mDNS", ""));
    }

    #[test]
    fn board_below_the_floor_is_named_with_its_remedy() {
        let make_old = |facts: &mut Facts| {
            let status = &mut survey(facts).answers[2].1;
            status.version = "0.5.0".into();
            status.members[2].feature_level = Some(9);
        };
        assert!(finding_of("cluster", make_old).detail.contains(&floor::too_old("pi3", "0.5.0")));
        assert!(finding_of("versions", make_old).next.starts_with("on each board that is too old"));
    }

    #[test]
    fn data_without_a_backup_is_mentioned() {
        let none = finding_of("backup", |facts| facts.cluster.has_data = true);
        assert_eq!((none.state, none.next.as_str()), (CheckState::Ok, "sudo rusty-kv backup DIR"));
    }

    #[test]
    fn backup_age_is_judged_only_for_nodes_without_alerts() {
        assert!(findings_after(|_| {}).iter().all(|finding| finding.check != "backup"));

        // Another node may have heard of a newer one.
        let aged = |facts: &mut Facts, days: [u64; 2]| {
            facts.cluster.alerts = None;
            for (answer, days) in survey(facts).answers.iter_mut().zip(days) {
                answer.1.backup_age_s = Some(days * DAY_S);
            }
        };
        assert_eq!(finding_of("backup", |facts| aged(facts, [9, 1])).state, CheckState::Ok);
        let old = finding_of("backup", |facts| aged(facts, [9, 4]));
        assert_eq!(old.state, CheckState::Attention);
        assert!(old.detail.contains("96 h"), "{}", old.detail);

        let listed = finding_of("backup", |facts| survey(facts).answers[0].1.backup_age_s = Some(9 * DAY_S));
        assert_eq!(listed.state, CheckState::Ok);
    }

    #[test]
    fn a_cluster_that_is_well_needs_no_attention() {
        let findings = findings_after(|_| {});
        assert!(findings.iter().all(|finding| finding.state == CheckState::Ok), "{findings:?}");
        assert!(
            findings.iter().any(|finding| finding.detail == "\"home\" is healthy, and can lose 1"),
            "{findings:?}"
        );
    }

    #[test]
    fn detects_own_removal() {
        let mut facts = board(pi4());
        for (_, status) in &mut facts.cluster.survey.as_mut().unwrap().answers {
            status.members.retain(|member| member.node_id != 1 << 32);
        }
        let removed = judge(&facts).into_iter().find(|finding| finding.check == "member").unwrap();
        assert!(removed.state == CheckState::Broken && removed.detail.contains("says pi2"), "{removed:?}");

        let believes = |change: fn(&mut StatusResponse)| {
            let mut facts = facts.clone();
            change(facts.node.as_mut().unwrap().status_reply.as_mut().unwrap().as_mut().unwrap());
            judge(&facts).iter().all(|finding| finding.check != "member")
        };
        assert!(believes(|own| own.cluster_id = vec![8; 16].into()), "another cluster was asked");
        assert!(believes(|own| own.term = 9), "the leader that answers is an old one");
    }

    #[test]
    fn unreachable_board_gets_advice() {
        let down = finding_of("reach", |facts| silence_pi3(facts, "no answer", None));
        assert!(
            down.state == CheckState::Attention
                && down.next.contains("power")
                && down.detail.contains("10.0.0.3:50051"),
            "{down:?}"
        );
        assert!(
            finding_of("reach", |facts| silence_pi3(facts, "Connection refused", None))
                .next
                .starts_with("on pi3: ")
        );

        let barred = finding_of("reach", |facts| silence_pi3(facts, "no answer", Some(20)));
        assert!(barred.advice.contains("firewall") && barred.next.contains("50051/tcp"), "{barred:?}");
        assert_eq!(
            finding_of("cluster", |facts| silence_pi3(facts, "no answer", None)).state,
            CheckState::Attention
        );
    }

    #[test]
    fn boards_that_answer_and_are_not_heard_are_named() {
        let unheard =
            finding_of("multicast", |facts| facts.discovered = Ok(vec![discovered(1), discovered(2)]));
        assert_eq!(
            (unheard.state, unheard.detail.as_str()),
            (CheckState::Attention, "pi3 cannot be found by mDNS")
        );
    }

    #[test]
    fn what_stops_multicast_here_is_named_with_its_cure() {
        let next = |change: fn(&mut MachineFacts)| {
            finding_of("multicast", |facts| {
                block_mdns(facts);
                change(facts.machine.as_mut().unwrap());
            })
            .next
        };
        assert!(next(|machine| machine.has_firewall = true).contains("5353/udp"));
        assert!(next(|machine| machine.avahi_is_alone = true).contains("disallow-other-stacks"));
        assert!(next(|_| {}).contains("rusty-kv discover"));
    }

    #[test]
    fn unused_multicast_is_ok() {
        let named = finding_of("multicast", |facts| {
            block_mdns(facts);
            facts.cluster.was_named = true;
        });
        assert_eq!(named.state, CheckState::Ok);

        let configured = finding_of("multicast", |facts| {
            block_mdns(facts);
            facts.node.as_mut().unwrap().config.as_mut().unwrap().as_mut().unwrap().mdns_when_closed = false;
        });
        assert_eq!(configured.state, CheckState::Ok);
    }

    #[test]
    fn versions_that_differ_are_listed_oldest_first() {
        let versions = finding_of("versions", |facts| survey(facts).answers[0].1.version = "0.9.0".into());
        assert!(
            versions.state == CheckState::Attention && versions.detail.starts_with("0.9.0 on pi1; "),
            "{versions:?}"
        );
    }

    #[test]
    fn a_node_older_than_its_package_is_told_to_restart() {
        let versions = finding_of("versions", |facts| survey(facts).answers[0].1.version = "0.9.0".into());
        assert!(versions.next.ends_with("can-stop && sudo systemctl restart rusty-kv"), "{versions:?}");
    }

    #[test]
    fn a_certificate_that_was_not_renewed_is_found() {
        let ends = |days| {
            move |facts: &mut Facts| {
                for (_, status) in &mut survey(facts).answers {
                    status.certificate_left_s = Some(days * DAY_S);
                }
            }
        };
        assert_eq!(finding_of("certificates", ends(200)).state, CheckState::Ok);
        assert_eq!(finding_of("certificates", ends(20)).detail, "the certificate of pi1 expires in 20 days");
    }

    #[test]
    fn connection_errors_become_findings() {
        let fails = |error: Error| move |facts: &mut Facts| facts.cluster.survey = Err(error);
        let error = |kind| Error::new(kind, "m", "n");
        let cluster = finding_of("cluster", fails(error(Kind::NotExecuted)));
        assert_eq!(
            (cluster.state, cluster.detail.as_str(), cluster.next.as_str()),
            (CheckState::Broken, "m", "n")
        );
        assert_eq!(finding_of("cluster", fails(error(Kind::Usage))).state, CheckState::Unknown);

        let refused = || fails(error(Kind::Rejected).because(Reason::Permission));
        assert_eq!(finding_of("login", refused()).state, CheckState::Broken);
        let as_ordinary_user = |facts: &mut Facts| {
            refused()(facts);
            facts.node.as_mut().unwrap().status_reply = None;
        };
        assert_eq!(finding_of("login", as_ordinary_user).next, "sudo rusty-kv doctor");
    }

    #[test]
    fn a_board_in_no_cluster_is_not_asked_for_one() {
        let findings = findings_after(|facts| {
            facts.node.as_mut().unwrap().status_reply.as_mut().unwrap().as_mut().unwrap().cluster_id =
                Default::default()
        });
        assert_eq!(findings.iter().map(|finding| finding.check).collect::<Vec<_>>(), ["multicast"]);
    }
}

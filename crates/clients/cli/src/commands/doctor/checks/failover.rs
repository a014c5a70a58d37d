//! Checks the name and the address that the boards share, which let cameras keep uploading when a board
//! fails. The *holder* is the board that currently has the shared address.

use std::collections::BTreeMap;

use client::view::ClusterView;
use proto::{
    failover::{BoardProblem, Failover},
    v1::SharedEndpoint,
};
use rules::health::Condition;

use super::alert_mapping::{Advice, AlertMapping, ClusterFinding};
use crate::{
    commands::doctor::{facts::Facts, finding::Finding},
    json_output::FailoverStatus,
    messages::failover::describe,
};

pub const CHECK: &str = "failover";

pub fn run_checks(facts: &Facts) -> Vec<ClusterFinding> {
    let Ok(survey) = &facts.cluster.survey else { return Vec::new() };
    let view = ClusterView::of(survey);
    let Some(shared) = FailoverStatus::of(&view) else {
        let needs_failover = facts.cluster.has_cameras == Some(true) && view.members.len() > 1;
        return if needs_failover { vec![suggestion()] } else { Vec::new() };
    };

    let mut problems = check_takeover(&view);
    if problems.is_empty() {
        problems.extend(check_settings_match(&view));
    }
    problems.extend(
        [check_holders(&shared), check_address_is_private(&shared), check_name(&shared, &view)]
            .into_iter()
            .flatten(),
    );

    if problems.is_empty() {
        return vec![ClusterFinding::ok(CHECK, describe(&shared).join("; "))];
    }
    problems
}

/// Suggests a shared address. Having none is not a fault: the owner may have a load balancer, or not mind.
fn suggestion() -> ClusterFinding {
    ClusterFinding::suggestion(
        CHECK,
        "the boards share no name and no address",
        "A camera knows one board, and stores nothing while that board is off. The boards can share an address or a \
         name that moves to one that works.",
        "sudo rusty-kv cluster set --shared-address IP; see failover.md in the manual",
    )
}

/// Returns one finding for each voter that could not take the cameras over.
fn check_takeover(view: &ClusterView) -> Vec<ClusterFinding> {
    let failover = Failover::of(view.members.iter().filter_map(|member| member.status.as_ref()));
    let bad_values = failover.bad_values();

    let finding = |board: BoardProblem| {
        let condition =
            if bad_values.contains(&board) { Condition::SettingUnusable } else { Condition::CannotTakeOver };
        let detail = format!("{} could not take the cameras over: {}", board.name, board.why);
        Finding::attention(
            CHECK,
            detail,
            "The cameras store nothing if only such boards are up.",
            board.advice,
        )
        .about(board.node_id)
        .repeating_its_alert()
        .because(AlertMapping::Alert(condition))
    };
    failover.unable().into_iter().map(finding).collect()
}

/// Warns if the boards differ in the shared name, the shared address, or the HTTP or FTP port.
fn check_settings_match(view: &ClusterView) -> Option<ClusterFinding> {
    let mut boards: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (label, report) in FailoverStatus::reports(view) {
        boards.entry(describe_settings(report)).or_default().push(label);
    }

    let groups: Vec<String> =
        boards.iter().map(|(settings, boards)| format!("{}: {settings}", boards.join(", "))).collect();
    (groups.len() > 1).then(|| {
        Finding::attention(
            CHECK,
            format!("the boards' settings differ ({})", groups.join("; ")),
            "Cameras fail when the name or the address moves to a board with other settings.",
            "set them with sudo rusty-kv cluster set, and give every board the same port in network.http",
        )
        .because(AlertMapping::Advice(Advice::DifferentSettings))
    })
}

fn describe_settings(report: &SharedEndpoint) -> String {
    let text =
        |what, text: &str| if text.is_empty() { format!("no {what}") } else { format!("{what} {text}") };
    let port = |what, port: u32| if port == 0 { format!("no {what}") } else { format!("{what} port {port}") };
    [
        text("name", &report.name),
        text("address", &report.address),
        port("HTTP", report.http_port),
        port("FTP", report.ftp_port),
    ]
    .join(", ")
}

/// Warns if a shared address is set, but has no holder or several.
fn check_holders(shared: &FailoverStatus) -> Option<ClusterFinding> {
    let address = shared.address.as_ref()?;
    match &shared.holders[..] {
        [_] => None,
        [] => Some(Finding::attention(
                CHECK,
                format!("no board that answers holds the shared address {address}"),
                "Cameras that use it store nothing. Its service may be off, the address may be outside the boards' \
             subnet, another device may have it, or another VRRP router may have the same id.",
                "after a change of the subnet: sudo rusty-kv cluster set --shared-address IP; otherwise, \
                 on every board: sudo systemctl enable --now rusty-kv-address; sudo journalctl -u rusty-kv-address; \
                 if all boards stand by: sudo rusty-kv cluster set --router-id N",
            ).repeating_its_alert().because(AlertMapping::Alert(Condition::AddressUnheld))),
        several => Some(Finding::attention(
            CHECK,
            format!("several boards hold the shared address {address}: {}", several.join(", ")),
            "No data is harmed, but uploads may break off. The boards do not hear each other's VRRP packets.",
            "allow IP protocol 112 to 224.0.0.18 in firewalls and access points, and compare \
             network.shared_router_id",
        ).repeating_its_alert().because(AlertMapping::Alert(Condition::AddressContested))),
    }
}

fn check_address_is_private(shared: &FailoverStatus) -> Option<ClusterFinding> {
    let address = shared.address.as_ref()?;
    address.parse().is_ok_and(|ip| !trust::is_private_address(ip)).then(|| {
        Finding::attention(
            CHECK,
            format!("the shared address {address} is not a private one"),
            "The authority for https signs only for private addresses, so https to this one is not trusted.",
            "use the shared name for https, or an address in 10.0.0.0/8, 172.16.0.0/12 or 192.168.0.0/16",
        )
        .because(AlertMapping::Advice(Advice::PublicAddress))
    })
}

/// Warns if another host uses the shared name, or no board announces it.
fn check_name(shared: &FailoverStatus, view: &ClusterView) -> Option<ClusterFinding> {
    let name = shared.name.as_ref()?;
    if let Some(host) = &shared.name_conflict {
        return Some(
            Finding::attention(
                CHECK,
                format!("another host has the shared name {name}, at {host}"),
                "The boards do not announce it, so cameras and browsers that use it reach that host.",
                "sudo rusty-kv cluster set --shared-name OTHER, or rename that host and wait three minutes",
            )
            .because(AlertMapping::Alert(Condition::SettingUnusable)),
        );
    }

    // Without a leader, the finding about the cluster says what is wrong.
    (shared.announcers.is_empty() && view.leader_id.is_some()).then(|| {
        Finding::attention(
            CHECK,
            format!("no board that answers announces the shared name {name}"),
            "It needs mDNS. A board also takes a few seconds after its start to check that the name is free.",
            "set network.mdns = true; in an open cluster, use cluster.expect instead of cluster.peers",
        )
        .repeating_its_alert()
        .because(AlertMapping::Alert(Condition::NameUnannounced))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        commands::doctor::{
            checks::fixtures::{board, pi3},
            finding::CheckState,
        },
        messages::failover::status_lines,
    };

    fn judge(facts: &Facts) -> Vec<Finding> {
        super::run_checks(facts).into_iter().map(ClusterFinding::into_finding).collect()
    }

    /// Returns a cluster in which pi1 holds the address and announces the name. `change` may then alter each
    /// board's report, given its number from 1.
    fn facts(change: impl Fn(usize, &mut SharedEndpoint)) -> Facts {
        let mut facts = board(pi3());
        for (n, (_, status)) in (1..).zip(&mut facts.cluster.survey.as_mut().unwrap().answers) {
            let shared = status.shared.insert(SharedEndpoint {
                name: "cams".into(),
                address: "10.0.0.50".into(),
                holds_address: n == 1,
                announces_name: n == 1,
                http_port: 50080,
                ..SharedEndpoint::default()
            });
            change(n, shared);
        }
        facts
    }

    fn lines(facts: &Facts) -> String {
        status_lines(&ClusterView::of(facts.cluster.survey.as_ref().unwrap()))
    }

    #[track_caller]
    fn assert_warns(facts: &Facts, detail: &str) {
        let findings = judge(facts);
        let [finding] = &findings[..] else { panic!("{findings:?}") };
        assert!(finding.state == CheckState::Attention && finding.detail.contains(detail), "{finding:?}");
    }

    #[test]
    fn holder_and_announcer_are_shown() {
        let facts = facts(|_, _| {});
        let expected = "shared address 10.0.0.50: held by pi1\nshared name cams.local: announced by pi1\n";
        assert_eq!(lines(&facts), expected);
        assert_eq!(judge(&facts), [Finding::ok(CHECK, expected.trim_end().replace('\n', "; "))]);
    }

    #[test]
    fn unheld_address_is_worded_once() {
        // The differing port is another finding of the same check.
        let mut facts = facts(|n, shared| (shared.holds_address, shared.http_port) = (false, n as u32));
        let message = "no board holds the shared address 10.0.0.50".into();
        let alerts = vec![proto::v1::Alert { alert: "address-unheld".into(), message, ..Default::default() }];
        facts.cluster.alerts = Some(Ok(proto::v1::ListAlertsResponse { alerts, unchecked: Vec::new() }));

        let findings = crate::commands::doctor::checks::run_checks(&facts);
        let own = findings.iter().filter(|finding| finding.check == CHECK);
        let details: String = own.map(|finding| finding.detail.as_str()).collect();
        assert_eq!(details.matches("holds the shared address").count(), 1, "{details}");
    }

    #[test]
    fn alert_joins_only_the_finding_about_its_board_and_condition() {
        use proto::v1::{AddressService, Alert, ListAlertsResponse, SettingsReport};
        let report = SettingsReport { service: AddressService::NoKeepalived.into(), ..Default::default() };
        let mut facts = facts(|_, shared| shared.settings = Some(report.clone()));
        let alert = |name: &str| Alert { alert: name.into(), node_id: 3 << 32, ..Alert::default() };
        let alerts = vec![alert("setting-unusable"), alert("cannot-take-over")];
        facts.cluster.alerts = Some(Ok(ListAlertsResponse { alerts, unchecked: Vec::new() }));

        let findings = crate::commands::doctor::checks::run_checks(&facts);
        let own = findings.iter().filter(|finding| finding.check == CHECK);
        let joined: Vec<_> = own.map(|finding| (finding.node_id, finding.alert.as_deref())).collect();
        assert_eq!(joined, [(Some(2 << 32), None), (Some(3 << 32), Some("cannot-take-over"))]);
    }

    #[test]
    fn unusable_setting_is_found_under_its_alert() {
        let report = proto::v1::SettingsReport { problems: vec!["in use".into()], ..Default::default() };
        let findings = judge(&facts(|n, shared| shared.settings = (n == 2).then(|| report.clone())));
        let conditions: Vec<_> = findings.iter().map(|finding| finding.condition).collect();
        assert_eq!(conditions, [Some(Condition::SettingUnusable)]);
    }

    #[test]
    fn each_fault_is_one_warning() {
        assert_warns(&facts(|_, shared| shared.holds_address = false), "no board that answers holds");
        assert_warns(&facts(|n, shared| shared.holds_address = n < 3), "10.0.0.50: pi1, pi2");
        assert_warns(&facts(|_, shared| shared.announces_name = false), "no board that answers announces");
        assert_warns(&facts(|_, shared| shared.address = "100.64.0.50".into()), "not a private one");
        assert_warns(
            &facts(|n, shared| {
                (shared.address, shared.holds_address) = (String::new(), false);
                shared.ftp_port = if n == 3 { 21 } else { 0 };
            }),
            "pi3: name cams, no address, HTTP port 50080, FTP port 21",
        );
        assert_warns(
            &facts(|n, shared| shared.name.truncate(if n == 2 { 0 } else { 4 })),
            "pi2 could not take the cameras over: it lacks the shared name",
        );
    }

    #[test]
    fn name_conflict_names_the_other_host() {
        let facts = facts(|_, shared| shared.name_conflict = "10.0.0.9".into());
        assert_warns(&facts, "another host has the shared name cams.local, at 10.0.0.9");
        assert!(lines(&facts).contains("another host has it, at 10.0.0.9\nwarning: "));
    }

    #[test]
    fn settings_are_suggested_only_for_cameras() {
        let mut facts =
            facts(|n, shared| *shared = SharedEndpoint { http_port: n as u32, ..Default::default() });
        assert_eq!((judge(&facts), lines(&facts)), (Vec::new(), String::new()));
        facts.cluster.has_cameras = Some(true);
        assert_eq!(judge(&facts), [suggestion().into_finding()]);
        assert_eq!(judge(&facts)[0].state, CheckState::Ok, "the exit code stays 0");
    }
}

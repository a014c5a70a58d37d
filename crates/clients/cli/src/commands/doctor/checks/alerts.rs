//! Adds the cluster's alerts to the findings. An alert joins the check that examined the same thing, so that
//! scripts find it under the name that they know. Any other is a finding of the check `alerts`.

use proto::v1::Alert;
use rules::health::{Condition, Effect};

use super::{
    cluster::{START_NODE, instead_of_login},
    failover::CHECK as FAILOVER,
};
use crate::{
    commands::doctor::{
        facts::Facts,
        finding::{CheckState, Finding},
    },
    messages::alerts::{has_effect, headline},
};

const CHECK: &str = "alerts";

/// Merges each alert into the finding about the same problem, or appends it. Also reports if there are no
/// alerts, or if they could not be checked.
pub fn add(facts: &Facts, findings: &mut Vec<Finding>) {
    let listed = match &facts.cluster.alerts {
        None => return,
        // The status was read with the stopped node's certificate, which opens nothing else.
        Some(Err(error)) if instead_of_login(facts, error).is_some() => {
            return findings.push(Finding::unknown(
                CHECK,
                "root reads them through this board's node",
                START_NODE,
            ));
        }
        Some(Err(error)) => return findings.push(Finding::unknown(CHECK, &error.message, &error.next)),
        Some(Ok(listed)) => listed,
    };

    let own_status = facts.node.as_ref().and_then(|node| node.status_reply.as_ref()?.as_ref().ok());
    for alert in &listed.alerts {
        let is_local =
            alert.node_id == 0 || own_status.is_some_and(|own_status| own_status.node_id == alert.node_id);
        let check = Condition::from_name(&alert.alert).map_or(CHECK, check_of);
        let is_same = |finding: &&mut Finding| {
            finding.alert.is_none() && finding.check == check && is_same_problem(finding, alert, is_local)
        };
        match findings.iter_mut().find(is_same) {
            Some(same) => *same = merge_with_alert(alert, same),
            None => findings.push(finding_for_alert(CHECK, alert)),
        }
    }

    findings.extend(listed.unchecked.iter().map(|why| Finding::unknown(CHECK, why, "")));
    if listed.alerts.is_empty() && listed.unchecked.is_empty() {
        findings.push(Finding::ok(CHECK, "none"));
    }
}

/// Returns the name of the check that examines the same thing as `condition`, or `alerts` if none does.
fn check_of(condition: Condition) -> &'static str {
    use Condition::*;
    match condition {
        BoardDown => "reach",
        AddressUnheld | AddressContested | NameUnannounced | CannotTakeOver | SettingUnusable
        | SettingsForgotten => FAILOVER,
        DiskNearlyFull | DiskFull => "free space",
        DiskSlow | DataInMemory => "disk",
        UnderVoltage => "power",
        BackupOld | BackupDamaged | BackupProtected => "backup",
        NoQuorum | UploadsFailing | DataLost | StatesDiffer | MemberSuspect | MemberBehind | DiskDamaged
        | CameraRefused | CameraSilent | CameraClockWrong | RetentionShort | TrashPurged | MirrorBehind
        | MirrorBroken | CertificateInvalid | CertificateExpiring | CardCloned | SnapshotNoSpace
        | SnapshotTooSlow | DiskCrowded | HistoryShortened | ClusterSplit => CHECK,
    }
}

/// Returns whether an alert belongs to `finding`, which must be of the alert's check. `is_local` means that
/// the alert is about this board, or about none.
fn is_same_problem(finding: &Finding, alert: &Alert, is_local: bool) -> bool {
    if finding.node_id.is_some_and(|id| id != alert.node_id) {
        return false;
    }

    // This check covers all boards, and finds several unrelated problems.
    if finding.check == FAILOVER {
        return finding.state == CheckState::Ok || has_condition(finding, alert);
    }

    finding.node_id.is_some() || is_local
}

/// Turns an alert into a finding. Even a critical alert only needs attention, unless it stops the service.
fn finding_for_alert(check: &'static str, alert: &Alert) -> Finding {
    Finding {
        state: if has_effect(alert, Effect::StopsService) {
            CheckState::Broken
        } else {
            CheckState::Attention
        },
        advice: alert.advice.clone(),
        alert: Some(alert.alert.clone()),
        ..Finding::ok(check, headline(alert))
    }
}

/// Combines an alert with the finding about the same thing. If the check saw no problem, the alert replaces
/// its finding. Otherwise the check knows more: why a board does not answer, or what fills a disk.
fn merge_with_alert(alert: &Alert, finding: &Finding) -> Finding {
    let from_alert = finding_for_alert(finding.check, alert);
    if finding.state < CheckState::Attention {
        return from_alert;
    }

    let detail = if finding.repeats_alert && has_condition(finding, alert) {
        from_alert.detail
    } else {
        format!("{}; {}", from_alert.detail, finding.detail)
    };
    Finding { detail, alert: from_alert.alert, ..finding.clone() }
}

fn has_condition(finding: &Finding, alert: &Alert) -> bool {
    finding.condition.map(Condition::name) == Some(alert.alert.as_str())
}

#[cfg(test)]
mod tests {
    use proto::v1::ListAlertsResponse;

    use super::*;
    use crate::commands::doctor::checks::{
        fixtures::{board, pi4},
        run_checks,
    };

    /// Returns the check, state and alert of each finding on pi1 that is not ok. Each of `alerts` is a name
    /// and the number of a board, or 0 for none.
    fn problems(mut facts: Facts, alerts: &[(&str, u64)]) -> Vec<(&'static str, CheckState, Option<String>)> {
        let alert =
            |&(name, n): &(&str, u64)| Alert { alert: name.into(), node_id: n << 32, ..Alert::default() };
        let listed = ListAlertsResponse { alerts: alerts.iter().map(alert).collect(), unchecked: Vec::new() };
        facts.cluster.alerts = Some(Ok(listed));
        let findings = run_checks(&facts).into_iter().filter(|finding| finding.state != CheckState::Ok);
        findings.map(|finding| (finding.check, finding.state, finding.alert)).collect()
    }

    #[test]
    fn alerts_keep_the_names_of_existing_checks() {
        let mut facts = board(pi4());
        facts.cluster.survey.as_mut().unwrap().answers[0].1.backup_age_s = Some(1);

        for (name, node, check, state) in [
            ("disk-slow", 1, "disk", CheckState::Attention),
            ("under-voltage", 1, "power", CheckState::Attention),
            ("disk-nearly-full", 1, "free space", CheckState::Attention),
            ("backup-old", 0, "backup", CheckState::Attention),
            ("disk-slow", 2, "alerts", CheckState::Attention),
            ("of-a-later-version", 0, "alerts", CheckState::Attention),
            ("no-quorum", 0, "alerts", CheckState::Broken),
        ] {
            assert_eq!(problems(facts.clone(), &[(name, node)]), [(check, state, Some(name.into()))]);
        }
    }

    #[test]
    fn a_board_whose_node_is_down_is_not_told_to_log_in() {
        let mut facts = board(pi4());
        let refused =
            client::Error::new(client::Kind::Rejected, "this needs a login", "rusty-kv login TOKEN");
        facts.node.as_mut().unwrap().status_reply = Some(Err(refused.clone()));
        facts.cluster.alerts = Some(Err(refused.because(proto::v1::Reason::Permission)));

        let mut findings = Vec::new();
        add(&facts, &mut findings);
        assert!(findings[0].next == START_NODE && !findings[0].detail.contains("login"), "{findings:?}");
    }

    #[test]
    fn down_board_is_listed_once() {
        let mut facts = board(pi4());
        facts.cluster.survey.as_mut().unwrap().answers.pop();
        assert_eq!(
            problems(facts, &[("board-down", 3)]),
            [
                ("cluster", CheckState::Attention, None),
                ("reach", CheckState::Attention, Some("board-down".into()))
            ]
        );
    }
}

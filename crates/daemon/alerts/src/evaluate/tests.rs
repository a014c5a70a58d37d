//! The verdicts on a cluster of three, as pi1 sees it.

mod clones;
mod failover;
mod half_working;
mod refusals;
mod split;

use std::{collections::BTreeSet, time::Duration};

use proto::v1::{BoardHealth, LostBlob, Member, Role, SharedEndpoint, StatusResponse, UploadOutcomes};
use raft::{Intent, Membership, NodeId};
use replica::WallTime;
use rules::health::Condition::{self, *};

use super::evaluate;
use crate::{
    board::{BoardRole, BoardState},
    facts::{BucketFacts, CameraFacts, ClusterFacts, DataFacts},
    failover_facts::failover_problems,
    report::Alert,
};

const NOW_MS: u64 = 1_800_000_000_000;
const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;
const GIB: u64 = 1 << 30;
const NONE: [&str; 0] = [];

/// Returns a cluster in which pi1 leads, and all is well.
fn healthy() -> ClusterFacts {
    let member =
        |id| Member { node_id: id, name: format!("pi{id}"), last_contact_ms: Some(50), ..Member::default() };
    let status = |id| StatusResponse {
        node_id: id,
        name: format!("pi{id}"),
        cluster_name: "home".into(),
        role: if id == 1 { Role::Leader } else { Role::Follower }.into(),
        leader_id: 1,
        members: (1..=3).map(member).collect(),
        free_bytes: 20 * GIB,
        low_mark_bytes: GIB,
        clock_ms: NOW_MS,
        clock_synchronized: true,
        health: Some(BoardHealth { uptime_s: 600, ..BoardHealth::default() }),
        ..StatusResponse::default()
    };

    ClusterFacts {
        me: NodeId(1),
        membership: Membership::of_voters((1..=3).map(NodeId)),
        statuses: (1..=3).map(|id| (NodeId(id), status(id))).collect(),
        last_up: Default::default(),
        suspects: Some(BTreeSet::new()),
        leaderless: Duration::ZERO,
        serving: Duration::from_secs(30 * DAY_S),
        problem_ages: Default::default(),
        since_outage: None,
        behind: Default::default(),
        data: Some(DataFacts::default()),
        recorded: Vec::new(),
        returned_ms: Default::default(),
        previous: Vec::new(),
        saved_outages: Vec::new(),
    }
}

impl ClusterFacts {
    /// Returns the status of a board, for the test to change.
    fn of(&mut self, id: u64) -> &mut StatusResponse {
        self.statuses.get_mut(&NodeId(id)).unwrap()
    }

    fn stored(&mut self) -> &mut DataFacts {
        self.data.as_mut().unwrap()
    }

    /// Makes a board stop responding. `heard_ms` is how long ago the others last heard it; `None` for never.
    fn unplug(&mut self, id: u64, heard_ms: Option<u64>) {
        self.statuses.remove(&NodeId(id));
        for status in self.statuses.values_mut() {
            status.members[id as usize - 1].last_contact_ms = heard_ms;
        }
    }

    fn lose_leader(&mut self) {
        for status in self.statuses.values_mut() {
            status.leader_id = 0;
            status.role = Role::Candidate.into();
        }
    }

    /// Makes all present failover problems this many seconds old.
    fn last_for(&mut self, seconds: u64) {
        self.problem_ages = failover_problems(&self.statuses)
            .into_keys()
            .map(|id| (id, Duration::from_secs(seconds)))
            .collect();
    }

    /// Evaluates the facts, and returns each alert as its name and subject.
    fn alerts(&self) -> Vec<String> {
        evaluate(self).alerts.iter().map(|alert| format!("{} {}", alert.name(), alert.subject)).collect()
    }

    fn since_ms(&self, condition: Condition) -> Option<u64> {
        evaluate(self).alerts.iter().find(|alert| alert.condition == condition).unwrap().since_ms
    }
}

fn health(status: &mut StatusResponse) -> &mut BoardHealth {
    status.health.as_mut().unwrap()
}

fn ago(seconds: u64) -> WallTime {
    WallTime { ms: NOW_MS - seconds * 1_000, is_certain: true }
}

/// Returns a healthy cluster with the camera `front`, whose last file is `silent_s` old.
fn with_camera(limit_s: Option<u64>, silent_s: u64) -> ClusterFacts {
    let mut facts = healthy();
    let name = "front".into();
    let added = ago(100 * DAY_S);
    let last_write = Some(ago(silent_s));
    facts.stored().cameras.push(CameraFacts {
        name,
        limit_s,
        is_limit_set: true,
        added,
        last_write,
        ..CameraFacts::default()
    });
    facts
}

#[test]
fn healthy_cluster_has_no_alerts() {
    let mut facts = healthy();
    // pi3 runs an older version, which reports neither its health nor its clock.
    facts.of(3).health = None;
    facts.of(3).clock_ms = 0;
    let report = evaluate(&facts);
    assert!(report.alerts.is_empty() && report.unchecked.is_empty() && report.has_quorum, "{report:?}");
}

#[test]
fn wrong_clock_is_reported_until_it_is_known_to_be_right() {
    use crate::facts::CameraClock;

    let mut facts = with_camera(None, 1);
    facts.stored().cameras[0].clock = CameraClock::Wrong(time::macros::date!(2020 - 04 - 01));
    facts.recorded = evaluate(&facts).alerts;
    assert!(facts.recorded[0].message.ends_with("2020-04-01"));

    facts.stored().cameras[0].clock = CameraClock::Unknown;
    assert_eq!(facts.alerts(), ["camera-clock-wrong front"]);
    facts.stored().cameras[0].clock = CameraClock::Plausible;
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn purged_trash_is_reported_for_a_day() {
    for (ago_s, expected) in [(DAY_S - 1, &["trash-purged photos"][..]), (DAY_S, &[])] {
        let mut facts = healthy();
        facts.stored().purged =
            vec![("photos".into(), replica::state::PurgedFiles { last: ago(ago_s), files: 2 })];
        assert_eq!(facts.alerts(), expected);
    }
}

#[test]
fn mirror_is_behind_while_it_is_stuck_or_stopped() {
    for (has_worker, is_waiting, stuck_s, is_behind) in [
        (true, false, 900, false),
        (true, true, 599, false),
        (true, true, 600, true),
        (false, false, 599, false),
        (false, false, 600, true),
    ] {
        let mut facts = healthy();
        let name = "away".into();
        let stuck = Duration::from_secs(stuck_s);
        facts.stored().mirrors = vec![crate::facts::MirrorFacts {
            name,
            limit_s: 600,
            has_worker,
            is_waiting,
            stuck,
            saw_progress: true,
            ..Default::default()
        }];
        assert_eq!(
            facts.alerts() == ["mirror-behind away"],
            is_behind,
            "{has_worker} {is_waiting} {stuck_s}"
        );
    }
}

#[test]
fn an_unfit_disk_is_reported_until_a_leader_has_found_that_it_fits() {
    let mut facts = healthy();
    let disk = proto::v1::UnfitDisk { node_id: 3, needed_bytes: GIB, remedy: "or shrink cams".into() };
    facts.of(1).space.get_or_insert_default().unfit_disks = vec![disk];
    facts.previous = evaluate(&facts).alerts;
    assert!(facts.previous[0].message.ends_with("free or replace that disk, or shrink cams"));

    facts.of(1).space = Some(proto::v1::SpaceFindings { disks_unreviewed: true, ..Default::default() });
    assert_eq!(facts.alerts(), ["disk-crowded pi3"]);
    facts.of(1).space = Some(Default::default());
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn status_thresholds() {
    type Change = fn(&mut StatusResponse);
    let cases: [(Change, &[&str]); 18] = [
        (|status| status.cloned_card = Some(Default::default()), &["card-cloned pi2"]),
        (|status| status.space.get_or_insert_default().crowded_voters = vec![3], &["disk-crowded pi3"]),
        (|status| status.space.get_or_insert_default().shortened_by = 3, &["history-shortened pi3"]),
        (
            |status| status.space.get_or_insert_default().snapshot_does_not_fit = true,
            &["snapshot-no-space pi2"],
        ),
        (
            |status| status.space.get_or_insert_default().transfer_does_not_fit = true,
            &["snapshot-too-slow pi2"],
        ),
        (|status| status.free_bytes = 2 * GIB, &[]),
        (|status| status.free_bytes = 2 * GIB - 1, &["disk-nearly-full pi2"]),
        (|status| (status.free_bytes, status.room_low) = (GIB - 1, true), &["disk-full pi2"]),
        (|status| health(status).sync_p99_us = Some(1_000_000), &[]),
        (|status| health(status).sync_p99_us = Some(2_500_000), &["disk-slow pi2"]),
        (|status| status.disk_waits_ms = 5_000, &["disk-slow pi2"]),
        (|status| health(status).blobs_damaged = 1, &[]),
        (|status| (health(status).blobs_damaged, status.values_damaged) = (1, 1), &["disk-damaged pi2"]),
        (|status| status.database_damaged = true, &["disk-damaged pi2"]),
        (|status| health(status).under_voltage = Some(true), &["under-voltage pi2"]),
        (|status| health(status).data_in_memory = true, &["data-in-memory pi2"]),
        (|status| status.blobs_lost = vec![LostBlob::default()], &["data-lost home"]),
        (|status| status.alarm = "they differ".into(), &["states-differ home"]),
    ];

    for (index, (change, expected)) in cases.into_iter().enumerate() {
        let mut facts = healthy();
        change(facts.of(2));
        assert_eq!(facts.alerts(), expected, "case {index}");
    }
}

#[test]
fn custom_certificate_alerts() {
    const DAY_S: u64 = 86_400;
    const END_S: u64 = 1_900_000_000;
    let invalid = "certificate-invalid pi2";
    let expiring = "certificate-expiring pi2";
    let cases: [(&str, u64, u64, &[&str]); 10] = [
        ("", 365, END_S - 14 * DAY_S, &[]),
        ("", 365, END_S - 14 * DAY_S + 1, &[expiring]),
        ("", 6, END_S - DAY_S, &[]),
        ("", 6, END_S - DAY_S + 1, &[expiring]),
        ("", 90, END_S + 1, &[expiring]),
        ("", 90, 12, &[]),
        ("", 90, END_S - 90 * DAY_S, &[]),
        ("", 90, END_S - 90 * DAY_S - 1, &[invalid]),
        ("no such file", 90, END_S - 60 * DAY_S, &[invalid]),
        ("no such file", 90, END_S, &[invalid, expiring]),
    ];

    for (index, (problem, life_days, now_s, expected)) in cases.into_iter().enumerate() {
        let mut facts = healthy();
        facts.of(2).clock_ms = now_s * 1_000;
        facts.of(2).custom_certificate = Some(proto::v1::CustomCertificate {
            problem: problem.into(),
            not_before_s: END_S - life_days * DAY_S,
            not_after_s: END_S,
        });
        assert_eq!(facts.alerts(), expected, "case {index}");
    }
}

#[test]
fn free_space_has_hysteresis() {
    let mut facts = healthy();
    facts.recorded.push(Alert::sample(DiskNearlyFull, "pi2", Some(2), 1));
    facts.of(2).free_bytes = 2 * GIB + 1;
    assert_eq!(facts.alerts(), ["disk-nearly-full pi2"]);

    facts.of(2).free_bytes = 3 * GIB;
    assert_eq!(facts.alerts(), NONE);

    facts.of(2).free_bytes = 1;
    facts.of(2).room_low = true;
    assert_eq!(facts.alerts(), ["disk-full pi2", "disk-nearly-full pi2"]);
}

#[test]
fn disk_that_delete_oldest_fills_is_not_nearly_full() {
    let mut facts = healthy();
    facts.of(2).free_bytes = GIB + GIB / 2;
    facts.stored().evictable_bytes = 20 * GIB;
    facts.of(2).allowance_bytes = Some(1 << 29);
    assert_eq!(facts.alerts(), NONE);
    facts.statuses.values_mut().for_each(|status| status.allowance_bytes = Some((1 << 29) - 1));
    assert_eq!(facts.alerts(), ["disk-nearly-full pi2"], "other buckets are about to be refused");
}

#[test]
fn board_is_down_since_it_was_last_heard() {
    let mut facts = healthy();
    facts.unplug(3, Some(4_000));
    assert_eq!(facts.alerts(), NONE, "a poll that timed out");

    facts.unplug(3, Some(6_000));
    // Followers do not hear each other.
    facts.of(2).members[2].last_contact_ms = Some(900_000);
    assert_eq!(facts.alerts(), ["board-down pi3"]);
    assert_eq!(facts.since_ms(BoardDown), Some(NOW_MS - 6_000));

    facts.recorded.push(Alert::sample(BoardDown, "pi3", Some(3), NOW_MS - 5_000));
    assert_eq!(facts.since_ms(BoardDown), Some(NOW_MS - 5_000));
}

#[test]
fn unrecorded_outage_survives_a_restart() {
    let mut facts = healthy();
    facts.unplug(3, None);
    assert_eq!(facts.since_ms(BoardDown), Some(ago(600).ms));

    facts.saved_outages.push(Alert::sample(BoardDown, "pi3", Some(3), ago(HOUR_S).ms));
    assert_eq!(facts.since_ms(BoardDown), Some(ago(HOUR_S).ms));
    facts.of(2).members[2].down_since_ms = Some(ago(DAY_S).ms);
    assert_eq!(facts.since_ms(BoardDown), Some(ago(DAY_S).ms));

    facts.unplug(3, Some(60_000));
    assert_eq!(facts.since_ms(BoardDown), Some(ago(60).ms), "it was up in between");
}

#[test]
fn start_time_comes_from_the_best_clock() {
    let mut facts = healthy();
    facts.unplug(3, Some(6_000));
    facts.of(1).clock_ms = ago(DAY_S).ms;
    facts.of(1).clock_synchronized = false;
    assert_eq!(facts.since_ms(BoardDown), Some(ago(6).ms));

    facts.of(2).clock_synchronized = false;
    assert_eq!(facts.since_ms(BoardDown), Some(ago(6).ms));

    facts.of(1).clock_ms = 90_000;
    facts.of(2).clock_ms = 90_000;
    assert_eq!(facts.since_ms(BoardDown), None);
    facts.of(1).clock_ms = rules::board::CLOCK_SET_FROM_MS - 1;
    assert_eq!(facts.since_ms(BoardDown), None);
}

#[test]
fn namesakes_never_share_a_subject() {
    let mut facts = healthy();
    facts.of(1).members[2].name = "pi2".into();
    facts.unplug(3, Some(6_000));
    assert_eq!(facts.alerts(), [format!("board-down pi2 ({})", NodeId(3))]);
}

#[test]
fn missing_facts_resolve_nothing() {
    let mut facts = healthy();
    let of_board = [MemberSuspect, DiskFull, BoardDown, DiskDamaged, DiskNearlyFull, DiskSlow, UnderVoltage];
    facts.recorded.push(Alert::sample(StatesDiffer, "home", None, 1));
    facts.recorded.extend(of_board.map(|condition| Alert::sample(condition, "pi3", Some(3), 1)));
    facts.recorded.push(Alert::sample(CameraSilent, "front", None, 1));
    assert_eq!(facts.alerts(), NONE);

    facts.unplug(3, Some(100));
    facts.data = None;
    let report = evaluate(&facts);
    assert_eq!(report.alerts, facts.recorded);
    assert!(report.is_unknown(DiskFull, "pi3") && !report.is_unknown(DiskFull, "pi2"));
    assert_eq!(report.unchecked.len(), 2);
}

#[test]
fn suspect_stays_until_it_is_replaced() {
    let mut facts = healthy();
    facts.suspects = Some([NodeId(3)].into());
    facts.recorded = evaluate(&facts).alerts;
    facts.suspects = None;
    assert_eq!(facts.alerts(), ["member-suspect pi3"]);
    facts.membership = Membership::of_voters([1, 2].map(NodeId));
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn lost_quorum_names_the_boards_and_dates_from_the_second() {
    let mut facts = healthy();
    facts.unplug(2, Some(60_000));
    assert!(evaluate(&facts).has_quorum);

    facts.unplug(3, Some(9_000));
    facts.lose_leader();
    assert_eq!(facts.alerts(), ["no-quorum home", "board-down pi2", "board-down pi3"]);
    let report = evaluate(&facts);
    assert!(!report.has_quorum && report.alerts[0].message.contains("pi1 cannot reach pi2, pi3"));
    assert_eq!(facts.since_ms(NoQuorum), Some(ago(9).ms));
}

#[test]
fn only_a_long_election_is_a_lost_quorum() {
    let mut facts = healthy();
    facts.lose_leader();
    assert_eq!(facts.alerts(), NONE);
    facts.leaderless = Duration::from_secs(20);
    assert_eq!(facts.alerts(), ["no-quorum home"]);
}

#[test]
fn boards_of_one_name_have_distinct_alerts() {
    let mut facts = healthy();
    for status in facts.statuses.values_mut() {
        status.members.iter_mut().for_each(|member| member.name = "pi".into());
        status.database_damaged = status.node_id != 1;
    }
    assert_eq!(facts.alerts(), [2, 3].map(|id| format!("disk-damaged pi ({})", NodeId(id))));

    facts.recorded = evaluate(&facts).alerts;
    facts.of(2).database_damaged = false;
    assert_eq!(evaluate(&facts).alerts, facts.recorded[1..]);
}

#[test]
fn camera_is_silent_after_its_limit() {
    assert_eq!(with_camera(Some(600), 599).alerts(), NONE);
    let mut facts = with_camera(Some(600), 700);
    assert_eq!(facts.alerts(), ["camera-silent front"]);
    assert_eq!(facts.since_ms(CameraSilent), Some(ago(700).ms));

    facts.stored().cameras[0].last_write = None;
    assert_eq!(facts.since_ms(CameraSilent), Some(ago(100 * DAY_S).ms), "it never sent anything");
    facts.serving = Duration::from_secs(599);
    assert_eq!(facts.alerts(), NONE, "the cluster was off");
}

#[test]
fn longer_time_or_none_ends_the_silence() {
    let mut facts = with_camera(Some(600), 700);
    facts.recorded = evaluate(&facts).alerts;
    for limit_s in [Some(701), None] {
        facts.stored().cameras[0].limit_s = limit_s;
        assert_eq!(facts.alerts(), NONE);
    }

    facts.stored().cameras[0].limit_s = Some(701);
    facts.stored().cameras[0].is_limit_set = false;
    assert_eq!(facts.alerts(), ["camera-silent front"], "the owner has changed nothing");
}

#[test]
fn uploads_fail_until_such_an_upload_is_stored() {
    let alerts = |failing_ms, failed_ms_ago, large, stored_ms_ago| {
        let mut facts = healthy();
        let cause = "no space".into();
        let failed_ms_ago = Some(failed_ms_ago);
        facts.of(2).uploads =
            vec![UploadOutcomes { large: true, failing_ms, failed_ms_ago, cause, stored_ms_ago: None }];
        facts.of(3).uploads = vec![UploadOutcomes { large, stored_ms_ago, ..UploadOutcomes::default() }];
        evaluate(&facts).alerts.into_iter().map(|alert| alert.message).collect::<Vec<_>>()
    };

    let failing = ["uploads to pi2 keep failing; it reports: no space"];
    assert_eq!(alerts(29_999, 0, true, None), NONE);
    assert_eq!(alerts(30_000, 600_000, true, Some(700_000)), failing);
    assert_eq!(alerts(30_000, 600_000, false, Some(0)), failing, "only small files are stored");
    assert_eq!(alerts(30_000, 29_999, true, Some(0)), failing, "a camera may know only that board");
    assert_eq!(alerts(30_000, 30_000, true, Some(0)), NONE, "the address has moved");
}

#[test]
fn address_without_a_holder_is_critical_after_a_while() {
    let mut facts = healthy();
    let shared = SharedEndpoint { address: "192.0.2.50".into(), ..SharedEndpoint::default() };
    facts.of(1).shared = Some(shared.clone());
    facts.last_for(14);
    assert_eq!(facts.alerts(), NONE);
    facts.last_for(15);
    assert_eq!(facts.alerts(), ["address-unheld home"]);

    facts.recorded = evaluate(&facts).alerts;
    facts.last_for(0);
    assert_eq!(facts.alerts(), ["address-unheld home"], "a new leader has only begun to watch");

    facts.of(3).shared = Some(SharedEndpoint { holds_address: true, ..shared });
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn different_hashes_count_only_at_the_same_index() {
    let mut facts = healthy();
    facts.of(1).state_hash = vec![1; 32].into();
    facts.of(2).state_hash = vec![2; 32].into();
    assert_eq!(facts.alerts(), ["states-differ home"]);
    facts.of(2).applied_index += 1;
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn voter_that_stays_behind_is_reported() {
    let mut facts = healthy();
    facts.behind = [(NodeId(2), Duration::from_secs(59)), (NodeId(3), Duration::from_secs(60))].into();
    assert_eq!(facts.alerts(), ["member-behind pi3"]);
    facts.membership.voters.remove(&NodeId(3));
    facts.membership.learners.insert(NodeId(3), Intent::Promote);
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn old_board_that_stays_behind_is_told_to_upgrade() {
    let mut facts = healthy();
    facts.behind = [(NodeId(3), Duration::from_secs(60))].into();
    facts.statuses.get_mut(&NodeId(1)).unwrap().members[2].feature_level = Some(9);
    facts.statuses.get_mut(&NodeId(3)).unwrap().version = "0.5.0".into();
    assert_eq!(evaluate(&facts).alerts[0].advice, rules::floor::too_old("pi3", "0.5.0") + ".");
}

#[test]
fn wrong_clock_does_not_silence_a_camera() {
    let mut facts = with_camera(Some(600), 50 * DAY_S);
    facts.stored().cameras[0].saw_arrival = true;
    assert_eq!(facts.alerts(), NONE);

    let mut facts = with_camera(Some(600), 0);
    facts.stored().cameras[0].last_write = Some(WallTime { ms: NOW_MS * 2, is_certain: false });
    facts.stored().cameras[0].quiet = Duration::from_secs(600);
    assert_eq!(facts.alerts(), ["camera-silent front"]);
}

#[test]
fn only_a_new_file_ends_the_silence() {
    let mut facts = with_camera(Some(600), 700);
    facts.recorded = evaluate(&facts).alerts;
    facts.serving = Duration::ZERO;
    assert_eq!(facts.alerts(), ["camera-silent front"]);

    facts.stored().cameras[0].saw_arrival = true;
    assert_eq!(facts.alerts(), ["camera-silent front"], "this node got the last file late");
    facts.stored().cameras[0].last_write = Some(ago(DAY_S));
    assert_eq!(facts.alerts(), NONE, "a board with a slow clock has received one");
    facts.stored().cameras[0].last_write = Some(ago(1));
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn retention_is_short_while_files_go_early() {
    let alerts = |oldest_s, saw_early_deletion, quiet_s| {
        let mut facts = healthy();
        let name = "cams".into();
        let quiet = Duration::from_secs(quiet_s);
        facts.stored().buckets.push(BucketFacts {
            name,
            keep_s: 30 * DAY_S,
            oldest_s,
            quiet,
            saw_early_deletion,
        });
        facts.alerts()
    };

    assert_eq!(alerts(9 * DAY_S, true, 60), ["retention-short cams"]);
    assert_eq!(alerts(9 * DAY_S, false, 60), NONE, "the bucket is young");
    assert_eq!(alerts(9 * DAY_S, true, DAY_S), NONE);
    assert_eq!(alerts(29 * DAY_S, true, 60), NONE);
}

#[test]
fn each_protected_backup_alerts_until_its_directory_is_abandoned() {
    let mut facts = healthy();
    for (number, days) in [(1, 15), (2, 14), (3, 1), (3, 0)] {
        let directory = format!("/disk{days}");
        let reported = ago(days * DAY_S);
        let backup = replica::state::ProtectedBackup { directory, number, lost_files: 20, reported };
        facts.stored().protected_backups.push(backup);
    }
    assert_eq!(facts.alerts(), ["backup-protected backup-2", "backup-protected backup-3"]);
}

#[test]
fn backup_is_old_until_there_is_a_new_one() {
    let mut facts = healthy();
    facts.stored().last_backup_ms = Some(ago(3 * DAY_S).ms);
    assert_eq!(facts.alerts(), NONE);
    facts.stored().last_backup_ms = Some(ago(4 * DAY_S).ms);
    assert_eq!(facts.since_ms(BackupOld), Some(ago(DAY_S).ms));

    facts.recorded = evaluate(&facts).alerts;
    facts.of(1).clock_ms = ago(2 * DAY_S).ms;
    assert_eq!(facts.alerts(), ["backup-old home"]);

    facts.stored().last_backup_ms = Some(ago(2 * DAY_S).ms);
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn timer_that_never_worked_counts_as_an_old_backup() {
    let mut facts = healthy();
    health(facts.of(2)).backup_timer_ms = Some(ago(3 * DAY_S).ms);
    assert_eq!(facts.alerts(), NONE);
    for enabled_ms in [NEXT_YEAR.ms, ago(3 * DAY_S + 1).ms] {
        health(facts.of(2)).backup_timer_ms = Some(enabled_ms);
        assert_eq!(facts.alerts(), ["backup-old home"]);
    }
    facts.recorded = evaluate(&facts).alerts;

    // The alert outlasts the timer's board, and ends with the timer or with a backup.
    let mut status = facts.statuses.remove(&NodeId(2)).unwrap();
    assert!(facts.alerts().contains(&"backup-old home".into()));
    health(&mut status).backup_timer_ms = None;
    facts.statuses.insert(NodeId(2), status);
    assert_eq!(facts.alerts(), NONE);

    health(facts.of(2)).backup_timer_ms = Some(ago(9 * DAY_S).ms);
    facts.stored().last_backup_ms = Some(NOW_MS);
    assert_eq!(facts.alerts(), NONE);
}

const NEXT_YEAR: WallTime = WallTime { ms: NOW_MS + 365 * DAY_S * 1_000, is_certain: false };

#[test]
fn backup_dated_in_the_future_counts_as_old() {
    let mut facts = healthy();
    facts.stored().last_backup_ms = Some(NOW_MS + DAY_S * 1_000);
    assert_eq!(facts.alerts(), NONE);
    facts.stored().last_backup_ms = Some(NOW_MS + DAY_S * 1_000 + 1);
    assert_eq!(facts.alerts(), ["backup-old home"]);
    facts.recorded = evaluate(&facts).alerts;
    facts.stored().last_backup_ms = Some(NOW_MS);
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn losses_dated_in_the_future_are_reported() {
    let mut facts = healthy();
    facts.stored().purged =
        vec![("photos".into(), replica::state::PurgedFiles { last: NEXT_YEAR, files: 2 })];
    assert_eq!(facts.alerts(), ["trash-purged photos"]);

    let mut facts = healthy();
    let directory = "/disk".into();
    let backup =
        replica::state::ProtectedBackup { directory, number: 1, lost_files: 20, reported: NEXT_YEAR };
    facts.stored().protected_backups.push(backup);
    assert_eq!(facts.alerts(), ["backup-protected backup-1"]);
}

#[test]
fn picture_dated_in_the_future_ends_no_silence_at_a_restart() {
    let mut facts = with_camera(Some(600), 0);
    facts.stored().cameras[0].last_write = Some(NEXT_YEAR);
    facts.stored().cameras[0].quiet = Duration::from_secs(600);
    facts.recorded = evaluate(&facts).alerts;
    facts.stored().cameras[0].quiet = Duration::ZERO;
    assert_eq!(facts.alerts(), ["camera-silent front"]);
    facts.stored().cameras[0].saw_arrival = true;
    assert_eq!(facts.alerts(), NONE);
}

#[test]
fn boards_agree_with_the_alerts() {
    use BoardRole::{Leader, Voter};
    use BoardState::{Down, Unresponsive, Up};
    let boards = |facts: &ClusterFacts| -> Vec<_> {
        evaluate(facts).boards.iter().map(|board| (board.role, board.state)).collect()
    };

    let mut facts = healthy();
    assert_eq!(boards(&facts), [(Leader, Up), (Voter, Up), (Voter, Up)]);
    (facts.of(2).term, facts.of(2).leader_id) = (2, 2);
    assert_eq!(boards(&facts), [(Voter, Up), (Leader, Up), (Voter, Up)], "pi1 is deposed");

    facts.unplug(3, Some(1_000));
    assert_eq!(boards(&facts)[2], (Voter, Unresponsive));
    facts.unplug(3, Some(9_000));
    assert_eq!(evaluate(&facts).boards[2].since_ms, facts.since_ms(BoardDown));

    facts.unplug(2, Some(9_000));
    assert_eq!(boards(&facts), [(Voter, Up), (Voter, Down), (Voter, Down)]);
}

#[test]
fn board_is_up_since_its_start_or_its_return() {
    let up_since = |returned_ms, is_old| {
        let mut facts = healthy();
        facts.returned_ms.insert(NodeId(2), returned_ms);
        facts.of(2).health.take_if(|_| is_old);
        evaluate(&facts).boards[1].since_ms
    };

    assert_eq!(up_since(ago(900).ms, false), Some(ago(600).ms));
    assert_eq!(up_since(ago(60).ms, false), Some(ago(60).ms));
    assert_eq!(up_since(ago(900).ms, true), Some(ago(900).ms));
    assert_eq!(up_since(NOW_MS + 1, true), None, "a clock was wrong");
}

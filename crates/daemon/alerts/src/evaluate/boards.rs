//! The conditions of each board: whether it is up, its disk, its power supply, and its own certificate.
//!
//! A disk refuses new data when its free space is below the *low mark*, and all log entries below the
//! *floor*. Several thresholds shift while their alert is open, so that a value near the limit does not make
//! it flap.

use std::time::Duration;

use proto::v1::{Member, Role, SpaceFindings, StatusResponse};
use raft::NodeId;
use rules::cli_values::{unfit_disk_finding, unfit_disk_message};
use rules::health::{
    Condition, is_hung,
    thresholds::{
        ALLOWANCE_MIN_DIVISOR, BEHIND, DAMAGED_VALUES_MAX, EXPIRING_DIVISOR, EXPIRING_S, NEARLY_FULL_FACTOR,
        SILENT, SLOW_SYNC_US, SPACE_HYSTERESIS_DIVISOR,
    },
};
use storage::FLOOR_DIVISOR;

use super::{
    full_disks::stalled_voter,
    member_views::{board_name, views},
    old_copies,
    verdicts::{AlertCheck, AlertSubject, Verdicts},
};
use crate::facts::{ClusterFacts, is_plausible};

/// How much later than the start of an outage the last contact may be dated. A connection to a board without
/// power seems to be up for several more seconds.
const CONTACT_SLACK_MS: u64 = 15_000;
const DAY_S: u64 = 86_400;

pub struct MemberLiveness {
    pub id: NodeId,
    pub name: String,
    pub state: Liveness,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    Up,
    Down {
        since_ms: Option<u64>,
    },
    /// The board did not respond, but has not been silent for long.
    Unknown,
}

/// Checks the conditions of every member, and returns each member's name and liveness.
pub fn evaluate(verdicts: &mut Verdicts<'_>) -> Vec<MemberLiveness> {
    let facts = verdicts.facts;
    let board = |id| MemberLiveness { id, name: board_name(facts, id), state: liveness(facts, id) };
    let boards: Vec<MemberLiveness> = facts.membership.members().map(board).collect();

    for MemberLiveness { id, name, state } in &boards {
        let subject = AlertSubject { name, node: Some(*id) };
        let status = facts.statuses.get(id);
        let down = match *state {
            Liveness::Up => AlertCheck::Clear,
            Liveness::Down { since_ms } => AlertCheck::Holds { message: format!("{name} is down"), since_ms },
            Liveness::Unknown => AlertCheck::Unknown,
        };
        verdicts.add(Condition::BoardDown, subject, down);
        verdicts.add(Condition::MemberSuspect, subject, suspect(facts, *id, name));
        verdicts.add(Condition::MemberBehind, subject, behind(facts, *id, name));

        if status.is_none() {
            verdicts.unchecked(format!("the disk and the power supply of {name}: it does not respond"));
        }
        for (condition, check) in CHECKS {
            let is_open = verdicts.open(condition, subject).is_some();
            let verdict = status.map(|status| check(&RespondingBoard { facts, name, status, is_open }));
            verdicts.add(condition, subject, verdict.unwrap_or(AlertCheck::Unknown));
        }
    }
    boards
}

/// Decides whether a member is up or down, and since when it has been down.
fn liveness(facts: &ClusterFacts, id: NodeId) -> Liveness {
    if facts.statuses.contains_key(&id) {
        return Liveness::Up;
    }

    // A member that nobody has heard has been silent for as long as any of the boards has been running.
    let contact = |member: &Member| member.last_contact_ms.map(Duration::from_millis);
    let contacts = views(facts, id).filter_map(|(_, member)| contact(member));
    let since_contact = contacts.chain(facts.last_up.get(&id).copied()).min();
    let uptimes = facts.statuses.values().filter_map(|status| status.health.as_ref());
    let silence = since_contact
        .unwrap_or(Duration::from_secs(uptimes.map(|health| health.uptime_s).max().unwrap_or(0)));
    // The leader exchanges heartbeats with every member, so it is the first to know.
    let leader = views(facts, id).filter(|(status, _)| status.role() == Role::Leader);
    let by_leader = leader.max_by_key(|(status, _)| status.term).and_then(|(_, member)| contact(member));
    if by_leader.unwrap_or(silence) < SILENT {
        return Liveness::Unknown;
    }

    // Boards remember an outage across their restarts. If one has heard the member since, that was an earlier
    // outage.
    let silent_since_ms = facts.ago_ms(silence);
    let floor_ms = since_contact.and(silent_since_ms).map_or(0, |ms| ms.saturating_sub(CONTACT_SLACK_MS));
    let saved_outage =
        AlertSubject { name: "", node: Some(id) }.find(Condition::BoardDown, &facts.saved_outages);
    let others = views(facts, id).filter(|(status, _)| status.node_id != facts.me.0);
    let remembered_starts = others
        .filter_map(|(_, member)| member.down_since_ms)
        .chain(saved_outage.and_then(|saved_outage| saved_outage.since_ms));
    let since_ms =
        remembered_starts.filter(|ms| is_plausible(*ms) && *ms >= floor_ms).chain(silent_since_ms).min();
    Liveness::Down { since_ms }
}

/// Checks whether the member's card does not belong to the others, or the leader has found that it lost acknowledged
/// entries.
fn suspect(facts: &ClusterFacts, id: NodeId, name: &str) -> AlertCheck {
    if let Some(finding) = old_copies::finding(facts, id, name) {
        return AlertCheck::holds(finding);
    }

    match &facts.suspects {
        Some(suspects) if suspects.contains(&id) => {
            AlertCheck::holds(format!("the disk of {name} has lost data, so the board no longer counts"))
        }
        // A suspect node exits, so a later leader cannot find out.
        Some(_) if facts.statuses.contains_key(&id) => AlertCheck::Clear,
        _ => AlertCheck::Unknown,
    }
}

/// Checks whether a voter has failed to catch up for too long. A learner is expected to be behind, and
/// nothing relies on it.
fn behind(facts: &ClusterFacts, id: NodeId, name: &str) -> AlertCheck {
    if !facts.membership.is_voter(id) {
        return AlertCheck::Clear;
    }

    match facts.behind.get(&id) {
        Some(time) if *time >= BEHIND && facts.own_status().leader_id != 0 => AlertCheck::Holds {
            message: format!("{name} stays behind the other boards"),
            since_ms: facts.ago_ms(*time),
        },
        None if facts.statuses.contains_key(&id) => AlertCheck::Clear,
        _ => AlertCheck::Unknown,
    }
}

/// A board that has responded, and whether it has the alert in question already.
struct RespondingBoard<'a> {
    facts: &'a ClusterFacts,
    name: &'a str,
    status: &'a StatusResponse,
    is_open: bool,
}

type BoardCheck = fn(&RespondingBoard<'_>) -> AlertCheck;

/// The checks that need the board's own status. Their verdict is unknown if the board does not respond.
const CHECKS: [(Condition, BoardCheck); 12] = [
    (Condition::SnapshotNoSpace, snapshot_no_space),
    (Condition::SnapshotTooSlow, snapshot_too_slow),
    (Condition::DiskCrowded, disk_crowded),
    (Condition::HistoryShortened, history_shortened),
    (Condition::DiskFull, disk_full),
    (Condition::DataInMemory, data_in_memory),
    (Condition::DiskNearlyFull, disk_nearly_full),
    (Condition::DiskSlow, disk_slow),
    (Condition::DiskDamaged, disk_damaged),
    (Condition::UnderVoltage, under_voltage),
    (Condition::CertificateInvalid, certificate_invalid),
    (Condition::CertificateExpiring, certificate_expiring),
];

impl RespondingBoard<'_> {
    /// Checks a condition that the leader detects. `message` returns the alert's text if the findings show
    /// it. A new leader's lack of the finding ends no alert until that leader has reviewed the disks.
    fn leader_finding(&self, message: impl Fn(&SpaceFindings) -> Option<String>) -> AlertCheck {
        let statuses = || self.facts.statuses.values();
        if let Some(message) = statuses().find_map(|status| message(status.space.as_ref()?)) {
            return AlertCheck::holds(message);
        }

        let mut leaders = statuses().filter(|status| status.role() == Role::Leader);
        let is_reviewed =
            leaders.any(|status| status.space.as_ref().is_none_or(|space| !space.disks_unreviewed));
        if self.is_open && !is_reviewed { AlertCheck::Unknown } else { AlertCheck::Clear }
    }

    /// Whether the free space is below `bytes`, plus a margin while the alert is open.
    fn has_less_free_than(&self, bytes: u64) -> bool {
        let margin = if self.is_open { bytes / SPACE_HYSTERESIS_DIVISOR } else { 0 };
        self.status.free_bytes < bytes.saturating_add(margin)
    }
}

/// Checks whether the board lacks the space to receive the snapshot that it needs.
fn snapshot_no_space(board: &RespondingBoard<'_>) -> AlertCheck {
    let RespondingBoard { facts, name, status, is_open } = *board;
    let has_failed = status.space.as_ref().is_some_and(|space| space.snapshot_does_not_fit);
    let needs_snapshot = views(facts, NodeId(status.node_id)).any(|(_, member)| member.snapshot_under_way);
    // Below the floor, a node does not even try. Another attempt does not end the alert.
    let is_below_floor = status.free_bytes < status.low_mark_bytes / FLOOR_DIVISOR;

    AlertCheck::when(has_failed || needs_snapshot && (is_below_floor || is_open), || {
        let finding = format!("{name} cannot catch up, because it has no space for a snapshot");
        if status.applied_index == 0 {
            return finding;
        }
        format!(
            "{finding}; it still holds the files that were deleted while it was away, which only that snapshot releases"
        )
    })
}

/// Checks whether the board's disk fills up before it has finished sending a snapshot.
fn snapshot_too_slow(board: &RespondingBoard<'_>) -> AlertCheck {
    AlertCheck::when(board.status.space.as_ref().is_some_and(|space| space.transfer_does_not_fit), || {
        format!(
            "a board cannot catch up, because new files fill the disk of {} before it has sent a snapshot",
            board.name
        )
    })
}

/// Checks whether the disk cannot hold all of the cluster's files, or other files take over a quarter of it.
fn disk_crowded(board: &RespondingBoard<'_>) -> AlertCheck {
    let RespondingBoard { facts, name, status, .. } = *board;
    board.leader_finding(|space| {
        let is_crowded = space.crowded_voters.contains(&status.node_id);
        let is_stalled = stalled_voter(facts, NodeId(status.node_id)).is_some();
        let exception = if is_crowded || is_stalled { " unless the quorum needs it" } else { "" };
        let Some(disk) = space.unfit_disks.iter().find(|disk| disk.node_id == status.node_id) else {
            return is_crowded.then(|| {
                format!(
                    "other files take over a quarter of the disk of {name}, so no pictures are evicted for it{exception}"
                )
            });
        };

        let finding = unfit_disk_finding(name, disk.needed_bytes) + exception;
        // The remedies for a stalled voter depend on the other boards, and are in the advice.
        Some(if is_stalled { finding } else { unfit_disk_message(&finding, &disk.remedy) })
    })
}

/// Checks whether other files on this disk have made the cluster evict many pictures.
fn history_shortened(board: &RespondingBoard<'_>) -> AlertCheck {
    let RespondingBoard { name, status, .. } = *board;
    board.leader_finding(|space| {
        (space.shortened_by == status.node_id).then(|| {
            format!(
                "other files on the disk of {name} have cost a tenth of the pictures or more, on all boards"
            )
        })
    })
}

fn disk_full(board: &RespondingBoard<'_>) -> AlertCheck {
    AlertCheck::when(board.status.room_low || board.has_less_free_than(board.status.low_mark_bytes), || {
        format!("the disk of {} is full, and accepts no new data", board.name)
    })
}

fn data_in_memory(board: &RespondingBoard<'_>) -> AlertCheck {
    AlertCheck::when(board.status.health.is_some_and(|health| health.data_in_memory), || {
        format!("the data of {} is in memory, so a reboot loses what it has stored", board.name)
    })
}

/// Checks whether little space is free, or little is left besides the reserve for `delete-oldest` buckets.
fn disk_nearly_full(board: &RespondingBoard<'_>) -> AlertCheck {
    let RespondingBoard { facts, name, status, is_open } = *board;
    let Some(data) = &facts.data else { return AlertCheck::Unknown };

    // The space that is reserved for cameras keeps a disk from ever becoming full, so no other alert would
    // come.
    let least_bytes =
        status.low_mark_bytes / if is_open { ALLOWANCE_MIN_DIVISOR / 2 } else { ALLOWANCE_MIN_DIVISOR };
    if status.allowance_bytes.is_some_and(|bytes| bytes < least_bytes.cast_signed())
        && board.has_less_free_than(status.low_mark_bytes.saturating_mul(NEARLY_FULL_FACTOR + 1))
        && !status.room_low
    {
        return AlertCheck::holds(format!(
            "the disk of {name} is nearly full: what remains is reserved for the buckets with delete-oldest"
        ));
    }

    // Buckets with `delete-oldest` keep a disk nearly full on purpose.
    let is_managed = data.evictable_bytes >= status.low_mark_bytes;
    let is_low = board.has_less_free_than(status.low_mark_bytes.saturating_mul(NEARLY_FULL_FACTOR));
    // A full disk has its own alert, but must not look like the end of this one.
    AlertCheck::when(is_low && !is_managed && (is_open || !status.room_low), || {
        format!("the disk of {name} is nearly full: {} MiB are free", status.free_bytes >> 20)
    })
}

fn disk_slow(board: &RespondingBoard<'_>) -> AlertCheck {
    let RespondingBoard { name, status, is_open, .. } = *board;
    if is_hung(status.disk_waits_ms) {
        return AlertCheck::holds(format!("the disk of {name} hangs"));
    }

    let limit_us = if is_open { SLOW_SYNC_US / 2 } else { SLOW_SYNC_US };
    let p99_us = status.health.as_ref().and_then(|health| health.sync_p99_us);
    AlertCheck::when(p99_us.is_some_and(|p99_us| p99_us > limit_us), || {
        format!("the disk of {name} is slow: some writes take more than {} ms", limit_us / 1_000)
    })
}

fn disk_damaged(board: &RespondingBoard<'_>) -> AlertCheck {
    let RespondingBoard { name, status, .. } = *board;
    if status.database_damaged {
        return AlertCheck::holds(format!("the disk of {name} has damaged its database"));
    }

    let past_damage = status
        .health
        .as_ref()
        .map_or(0, |health| health.blobs_damaged.saturating_add(health.values_repaired));
    let damaged = past_damage.saturating_add(status.values_damaged);
    AlertCheck::when(damaged > DAMAGED_VALUES_MAX, || {
        format!("the disk of {name} has damaged {damaged} values")
    })
}

fn under_voltage(board: &RespondingBoard<'_>) -> AlertCheck {
    let is_low = board.status.health.as_ref().is_some_and(|health| health.under_voltage == Some(true));
    AlertCheck::when(is_low, || format!("{} has had under-voltage within the last hour", board.name))
}

fn certificate_invalid(board: &RespondingBoard<'_>) -> AlertCheck {
    let RespondingBoard { name, status, .. } = *board;
    let Some(certificate) = &status.custom_certificate else { return AlertCheck::Clear };
    if !certificate.problem.is_empty() {
        return AlertCheck::holds(format!(
            "{name} cannot use the files of its HTTPS certificate: {}",
            certificate.problem
        ));
    }

    let is_early = is_plausible(status.clock_ms) && status.clock_ms / 1_000 < certificate.not_before_s;
    AlertCheck::when(is_early, || format!("the HTTPS certificate of {name} is not valid yet, by its clock"))
}

fn certificate_expiring(board: &RespondingBoard<'_>) -> AlertCheck {
    let RespondingBoard { name, status, .. } = *board;
    let Some(certificate) = &status.custom_certificate else { return AlertCheck::Clear };
    if certificate.not_after_s == 0 || !is_plausible(status.clock_ms) {
        // Neither a missing file nor a clock that was never set renews a certificate.
        return if board.is_open { AlertCheck::Unknown } else { AlertCheck::Clear };
    }

    let life_s = certificate.not_after_s.saturating_sub(certificate.not_before_s);
    match certificate.not_after_s.checked_sub(status.clock_ms / 1_000) {
        None => AlertCheck::holds(format!("the HTTPS certificate of {name} has expired")),
        Some(left_s) => AlertCheck::when(left_s < EXPIRING_S.min(life_s / EXPIRING_DIVISOR), || {
            let left = if left_s < DAY_S { "a day".into() } else { format!("{} days", left_s / DAY_S + 1) };
            format!("the HTTPS certificate of {name} expires within {left}")
        }),
    }
}

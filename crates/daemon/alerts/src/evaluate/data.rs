//! The conditions of what is stored: cameras, retention, backups and mirrors.

use std::time::Duration;

use replica::state::PurgedFiles;
use rules::health::{
    Condition,
    thresholds::{CAMERA_GRACE_MAX_S, PURGE_QUIET_S, RETENTION_QUIET_S},
};

use super::{
    backups,
    refusals::camera_refused,
    verdicts::{AlertCheck, AlertSubject, Verdicts, format_duration},
};
use crate::{
    facts::{BucketFacts, CameraClock, CameraFacts, ClusterFacts, MirrorFacts, is_short},
    report::Alert,
};

/// The start of a silence is at most this much later than the file with which it began.
const SAME_FILE_MS: u64 = 60_000;

/// Checks all conditions that are read from the state. They are unknown if the state cannot be read, or may
/// be outdated because this node knows no leader.
pub fn evaluate(verdicts: &mut Verdicts<'_>) {
    let facts = verdicts.facts;
    let data = match &facts.data {
        Some(data) if facts.own_status().leader_id != 0 => data,
        stale => {
            let why =
                if stale.is_some() { "there is no leader" } else { "this board's database does not respond" };
            verdicts.unchecked(format!("cameras, retention and backups: {why}"));
            for condition in [
                Condition::CameraRefused,
                Condition::CameraSilent,
                Condition::CameraClockWrong,
                Condition::RetentionShort,
                Condition::TrashPurged,
                Condition::BackupOld,
                Condition::BackupDamaged,
                Condition::BackupProtected,
                Condition::MirrorBehind,
                Condition::MirrorBroken,
            ] {
                verdicts.add_unknown(condition);
            }
            return;
        }
    };

    for camera in &data.cameras {
        let condition = Condition::CameraSilent;
        let subject = AlertSubject::named(&camera.name);
        verdicts.add(condition, subject, camera_silent(facts, camera, verdicts.open(condition, subject)));
        verdicts.add(Condition::CameraRefused, subject, camera_refused(verdicts, camera));
        verdicts.add(Condition::CameraClockWrong, subject, camera_clock_wrong(camera));
    }

    for bucket in &data.buckets {
        let condition = Condition::RetentionShort;
        let subject = AlertSubject::named(&bucket.name);
        verdicts.add(
            condition,
            subject,
            retention_short(bucket, verdicts.open(condition, subject).is_some()),
        );
    }
    for (name, purged) in &data.purged {
        verdicts.add(Condition::TrashPurged, AlertSubject::named(name), trash_purged(facts, name, *purged));
    }

    for mirror in &data.mirrors {
        let condition = Condition::MirrorBehind;
        let subject = AlertSubject::named(&mirror.name);
        verdicts.add(
            condition,
            subject,
            mirror_behind(facts, mirror, verdicts.open(condition, subject).is_some()),
        );
        verdicts.add(Condition::MirrorBroken, subject, mirror_broken(mirror));
    }

    backups::evaluate(verdicts, data);
}

/// Checks whether a camera has sent nothing for longer than its limit. `open` is its current alert, if any.
fn camera_silent(facts: &ClusterFacts, camera: &CameraFacts, open: Option<&Alert>) -> AlertCheck {
    let Some(limit_s) = camera.limit_s else { return AlertCheck::Clear };

    let last_file = camera.last_write.map_or(camera.added, |write| write.max(camera.added));
    // Wall clocks are needed only for the time before this node began to watch.
    let now = if last_file.is_certain && !camera.saw_arrival {
        facts.now().filter(|now| now.is_certain)
    } else {
        None
    };
    let by_clock = Duration::from_millis(now.map_or(0, |now| now.ms.saturating_sub(last_file.ms)));
    let silence = camera.quiet.max(by_clock);
    let is_past = facts.now().is_some_and(|now| last_file.ms <= now.ms);

    // After an outage of the cluster, the camera first gets time to reconnect.
    if silence.as_secs() >= limit_s && facts.serving.as_secs() >= limit_s.min(CAMERA_GRACE_MAX_S) {
        let message =
            format!("the camera {} has sent nothing for more than {}", camera.name, format_duration(limit_s));
        // The silence began no earlier than the last file, unless that is dated ahead of the clocks.
        let since_ms = facts.ago_ms(silence).map(|ms| if is_past { ms.max(last_file.ms) } else { ms });
        return AlertCheck::Holds { message, since_ms };
    }

    // Only a new file or the owner ends the alert. A restart does not, nor does retention that deletes its
    // last files.
    let is_sending = camera.saw_arrival && silence.as_secs() < limit_s;
    let has_ended = |since_ms: u64| {
        let lasted_ms = facts.now().and_then(|now| now.ms.checked_sub(since_ms));
        let is_allowed = camera.is_limit_set && lasted_ms.is_some_and(|ms| ms / 1_000 < limit_s);
        // A file that is dated ahead of the clocks may be the one with which the silence began.
        if last_file.ms > since_ms {
            return is_allowed || is_past || is_sending;
        }
        // A node that catches up sees the camera's last file arrive late.
        is_allowed || is_sending && since_ms - last_file.ms > SAME_FILE_MS
    };
    match open {
        Some(open) if !open.since_ms.map_or(is_sending, has_ended) => AlertCheck::Unknown,
        _ => AlertCheck::Clear,
    }
}

fn camera_clock_wrong(CameraFacts { name, clock, .. }: &CameraFacts) -> AlertCheck {
    match clock {
        CameraClock::Plausible => AlertCheck::Clear,
        CameraClock::Unknown => AlertCheck::Unknown,
        CameraClock::Wrong(date) => AlertCheck::holds(format!(
            "the clock of the camera {name} is wrong: its new pictures are listed under {date}"
        )),
    }
}

/// Checks whether a bucket has recently deleted files early, and still covers clearly less than its `--keep`.
fn retention_short(bucket: &BucketFacts, is_open: bool) -> AlertCheck {
    let is_recent = (bucket.saw_early_deletion || is_open) && bucket.quiet.as_secs() < RETENTION_QUIET_S;
    AlertCheck::when(is_recent && is_short(bucket.oldest_s, bucket.keep_s), || {
        let name = &bucket.name;
        let keep = format_duration(bucket.keep_s);
        format!("the bucket {name} should keep files for {keep}, but deletes them sooner for lack of space")
    })
}

/// Checks whether a bucket's trash has recently lost files for lack of space.
///
/// A loss that is dated in the future counts as recent. An admin can end that alert by setting the trash.
fn trash_purged(facts: &ClusterFacts, name: &str, purged: PurgedFiles) -> AlertCheck {
    let is_recent =
        facts.now().is_none_or(|now| now.ms.saturating_sub(purged.last.ms) < PURGE_QUIET_S * 1_000);
    AlertCheck::when(is_recent, || {
        format!("the disks are nearly full, so the trash of {name} has lost files before their time")
    })
}

/// Checks whether a mirror's remote copy is incomplete, or a board cannot find it or has a weak key for it.
fn mirror_broken(MirrorFacts { name, proof, .. }: &MirrorFacts) -> AlertCheck {
    AlertCheck::when(proof.is_incomplete || !proof.stray_boards.is_empty(), || {
        let mut boards = proof.stray_boards.iter();
        if let Some(board) = boards.find_map(|board| board.strip_suffix(rules::MIRROR_WEAK_KEY_SUFFIX)) {
            return format!(
                "{board} sends nothing for the mirror {name}, because anybody can read a copy with its weak key; \
                 make a new one: docs/upgrading.md#replace-a-weak-key"
            );
        }
        let mut boards = proof.stray_boards.iter();
        if let Some(board) = boards.find_map(|board| board.strip_suffix(rules::MIRROR_NO_SPACE_SUFFIX)) {
            return format!(
                "{board} sends nothing for the mirror {name}, because its folder is on the disk of the node's data, \
                 where the copy would evict pictures; mirror to another disk"
            );
        }
        if proof.stray_boards.is_empty() && proof.is_uncertain {
            return format!(
                "the copy of the mirror {name} may lack files; `sudo rusty-kv mirror check {name} --send` sends \
                 them all, if the remote has the space"
            );
        }
        if proof.stray_boards.is_empty() {
            return format!("the copy of the mirror {name} has missing or damaged files");
        }
        format!(
            "{} cannot find the copy of the mirror {name}: the remote was emptied or exchanged, or the settings \
             lead elsewhere",
            proof.stray_boards.join(", ")
        )
    })
}

/// Checks whether a mirror has been stuck or without a worker for longer than its limit.
///
/// Only progress ends the alert, not a restart. After an outage of the cluster, a mirror gets its full time
/// again.
fn mirror_behind(facts: &ClusterFacts, mirror: &MirrorFacts, is_open: bool) -> AlertCheck {
    let is_due =
        mirror.stuck.min(facts.serving).as_secs() >= mirror.limit_s || is_open && !mirror.saw_progress;
    AlertCheck::when(is_due && (mirror.is_waiting || !mirror.has_worker), || {
        if mirror.has_worker {
            format!("the mirror {} is more than {} behind", mirror.name, format_duration(mirror.limit_s))
        } else {
            format!("no board runs the mirror {}: it is stopped, or its remote fails", mirror.name)
        }
    })
}

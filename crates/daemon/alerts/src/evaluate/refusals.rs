//! The condition of a camera that logs in, but whose uploads are refused.

use std::time::Duration;

use proto::v1::CameraRefusals;
use raft::NodeId;
use rules::health::{
    Condition,
    thresholds::{REFUSAL_RECENT, REFUSALS_MIN, REFUSALS_SPAN},
};

use super::verdicts::{AlertCheck, AlertSubject, Verdicts};
use crate::{
    facts::{CameraFacts, ClusterFacts},
    report::Alert,
};

/// The refusals of one camera since its last picture, at all boards together.
struct RefusalSummary<'a> {
    count: u64,
    first_ago: Duration,
    last_ago: Duration,
    last_board: NodeId,
    last_cause: &'a str,
}

/// Whether this alert explains the refusals of every camera.
pub fn is_outage(alert: &Alert) -> bool {
    matches!(alert.condition, Condition::NoQuorum | Condition::UploadsFailing)
}

/// Checks whether a camera's uploads keep being refused for a reason that no other alert explains. The
/// boards, the quorum and the uploads must have been evaluated already.
pub fn camera_refused(verdicts: &Verdicts<'_>, camera: &CameraFacts) -> AlertCheck {
    let facts = verdicts.facts;
    if let Some(refusals) = RefusalSummary::of(facts, camera)
        && refusals.are_lasting()
        && !refusals.are_explained(verdicts)
    {
        let message =
            format!("the uploads of the camera {} are refused: {}", camera.name, refusals.last_cause);
        // The start is not before the last picture, even if the clock that dated that picture was ahead.
        let since_ms = facts.ago_ms(refusals.first_ago).map(|ms| ms.max(last_picture_ms(camera)));
        return AlertCheck::Holds { message, since_ms };
    }

    // A board forgets the refusals when it restarts, so only a picture ends the alert.
    match verdicts.open(Condition::CameraRefused, AlertSubject::named(&camera.name)) {
        Some(open) if !has_stored_since(camera, open) => AlertCheck::Unknown,
        _ => AlertCheck::Clear,
    }
}

/// Whether the camera has stored a picture since the open alert began.
fn has_stored_since(camera: &CameraFacts, open: &Alert) -> bool {
    // The last picture before the refusals is at least `REFUSALS_SPAN` old. Half of that is a margin for the
    // time that this node took to notice it.
    let has_just_arrived = camera.saw_arrival && camera.quiet < REFUSALS_SPAN / 2;
    has_just_arrived || open.since_ms.is_some_and(|since_ms| last_picture_ms(camera) > since_ms)
}

/// Returns when the camera's last picture was stored, or 0 if it has none.
fn last_picture_ms(camera: &CameraFacts) -> u64 {
    camera.last_write.map_or(0, |write| write.ms)
}

impl<'a> RefusalSummary<'a> {
    /// Adds up the refusals that the boards report. Returns `None` if there were none since the last picture.
    fn of(facts: &'a ClusterFacts, camera: &CameraFacts) -> Option<RefusalSummary<'a>> {
        // A board does not notice a picture that another one stores, so it names the last picture that it
        // knew.
        let is_current = |entry: &&CameraRefusals| {
            entry.camera == camera.name && entry.last_picture_ms == last_picture_ms(camera)
        };
        let entries: Vec<(NodeId, &CameraRefusals)> = facts
            .statuses
            .iter()
            .filter_map(|(id, status)| Some((*id, status.camera_refusals.iter().find(is_current)?)))
            .collect();

        let (last_board, last) = *entries.iter().min_by_key(|(_, entry)| entry.last_ms_ago)?;
        Some(RefusalSummary {
            count: entries.iter().map(|(_, entry)| entry.count).fold(0, u64::saturating_add),
            first_ago: Duration::from_millis(entries.iter().map(|(_, entry)| entry.first_ms_ago).max()?),
            last_ago: Duration::from_millis(last.last_ms_ago),
            last_board,
            last_cause: &last.cause,
        })
    }

    /// Whether the refusals are numerous, prolonged and recent enough for an alert.
    fn are_lasting(&self) -> bool {
        self.count >= REFUSALS_MIN
            && self.first_ago.saturating_sub(self.last_ago) >= REFUSALS_SPAN
            && self.last_ago < REFUSAL_RECENT
    }

    /// Whether an outage or a full disk explains the refusals. A full disk counts only on a board that the
    /// upload needed: the one that last refused, or the leader.
    fn are_explained(&self, verdicts: &Verdicts<'_>) -> bool {
        let needed = [Some(self.last_board), Some(NodeId(verdicts.facts.own_status().leader_id))];
        let is_full = |alert: &Alert| alert.condition == Condition::DiskFull && needed.contains(&alert.node);
        let were_during_outage = verdicts.facts.since_outage.is_some_and(|since| since <= self.last_ago);
        were_during_outage || verdicts.alerts().iter().any(|alert| is_outage(alert) || is_full(alert))
    }
}

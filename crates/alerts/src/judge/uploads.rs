//! The conditions under which cameras store nothing, judged by the outcome and not by its causes.

use std::time::Duration;

use proto::v1::{StatusResponse, UploadOutcomes};

use super::{
    boards::{Board, State},
    verdicts::{AlertCheck, Subject, Verdicts},
};
use crate::{
    condition::Condition,
    facts::{Facts, unheld_address},
};

/// Longer than an election, and than a move of the shared address.
const FAILING_MS: u64 = 30_000;
/// For this long, a failure counts even if other boards store uploads: its camera may know only that board.
const RECENT_MS: u64 = 30_000;
const UNHELD: Duration = Duration::from_secs(15);

pub fn judge(verdicts: &mut Verdicts<'_>, boards: &[Board]) {
    let facts = verdicts.facts;
    let cluster = Subject::named(&facts.own().cluster_name);
    // Without a leader nothing is stored anyway, which has its own alert.
    let is_led = facts.statuses.values().any(|status| status.leader_id != 0);
    let is_complete = boards.iter().all(|board| board.state != State::Unknown);
    for (condition, verdict) in [
        (Condition::UploadsFailing, uploads_failing(facts)),
        (Condition::AddressUnheld, address_unheld(facts)),
    ] {
        let verdict = match verdict {
            AlertCheck::Holds { .. } if is_led => verdict,
            AlertCheck::Clear if is_led && is_complete => verdict,
            _ => AlertCheck::Unknown,
        };
        verdicts.add(condition, cluster, verdict);
    }
}

fn uploads_failing(facts: &Facts) -> AlertCheck {
    let all = || facts.statuses.values().flat_map(|status| status.uploads.iter().map(move |of| (status, of)));
    let is_failing = |(_, failing): &(&StatusResponse, &UploadOutcomes)| {
        let Some(failed_ms_ago) = failing.failed_ms_ago else { return false };
        let mut stored_ms_ago = all()
            .filter(|(_, other)| other.large == failing.large)
            .filter_map(|(_, other)| other.stored_ms_ago);
        let has_moved = failed_ms_ago >= RECENT_MS && stored_ms_ago.any(|ms| ms < failed_ms_ago);
        failing.failing_ms >= FAILING_MS && !has_moved
    };
    let Some((status, last)) = all().filter(is_failing).min_by_key(|(_, failing)| failing.failed_ms_ago)
    else {
        return AlertCheck::Clear;
    };
    let age_ms = last.failed_ms_ago.unwrap_or(0).saturating_add(last.failing_ms);
    AlertCheck::Holds {
        message: format!("uploads to {} keep failing; it reports: {}", status.name, last.cause),
        since_ms: facts.ago_ms(Duration::from_millis(age_ms)),
    }
}

fn address_unheld(facts: &Facts) -> AlertCheck {
    match unheld_address(&facts.statuses) {
        None => AlertCheck::Clear,
        Some(_) if facts.unheld < UNHELD => AlertCheck::Unknown,
        Some(address) => AlertCheck::Holds {
            message: format!("no board holds the shared address {address}, so nothing can be uploaded there"),
            since_ms: facts.ago_ms(facts.unheld),
        },
    }
}

//! Aborts abandoned multipart uploads, whose parts would otherwise take space on every disk forever.
//!
//! Their age is measured by the `expiry_clock`, which a wrong wall clock cannot affect.
//! Completing a large upload takes hours on a card, so one that has changed within a day is kept.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use raft::Index;
use replica::{
    Command, Operation,
    state::{self, Upload, UploadChange},
};
use tokio::time::{Instant, sleep};

use crate::{
    Node,
    engine::requests::{read_state, write},
};

/// An upload older than this is aborted.
const OPEN_MAX_S: u64 = 7 * 86_400;
/// An old upload is aborted only if it has not changed for this long.
const QUIET_TIME: Duration = Duration::from_secs(86_400);
const PERIOD: Duration = Duration::from_secs(600);
/// Tells the two kinds of expiry clock apart. In clusters from earlier versions the clock holds wall-clock
/// time, which is later than this. In others it started at 1.
const WALL_CLOCK_MIN_S: u64 = 1_000_000_000;

/// The uploads that are too old. Maps an upload's id and the index of its last change to the time when this
/// leader first saw that pair, so each change restarts the quiet time.
type OverdueUploads = BTreeMap<(u64, Index), Instant>;

/// Aborts old uploads while this node is the leader. Runs as long as the node.
pub async fn expire_uploads(node: Arc<Node>) {
    let mut overdue = OverdueUploads::new();
    while !node.is_stopping() {
        sleep(PERIOD).await;
        if !node.member().is_some_and(|member| member.engine.status().settled_leader) {
            overdue.clear();
            continue;
        }

        let read =
            read_state(&node, move |state| Ok((state::uploads(state)?, state::expiry_time(state)?))).await;
        let Ok((uploads, now)) = read else { continue };

        overdue = overdue_at(now, &uploads, &overdue, Instant::now());
        for upload in abandoned(&overdue, Instant::now()) {
            abort(&node, upload).await;
        }
    }
}

/// Returns the uploads that are too old at `expiry_now`. Those that are unchanged since `before` keep their
/// time from there; the others get `seen_at`.
fn overdue_at(
    expiry_now: u64,
    uploads: &[Upload],
    before: &OverdueUploads,
    seen_at: Instant,
) -> OverdueUploads {
    let old = uploads.iter().filter(|upload| has_expired(upload.began, expiry_now));
    let to_entry = |upload: &Upload| {
        let version = (upload.id, upload.changed);
        (version, before.get(&version).copied().unwrap_or(seen_at))
    };
    old.map(to_entry).collect()
}

/// Returns the ids of the overdue uploads that have not changed for `QUIET_TIME`.
fn abandoned(overdue: &OverdueUploads, now: Instant) -> Vec<u64> {
    let is_quiet = |since: &Instant| now - *since >= QUIET_TIME;
    overdue.iter().filter(|(_, since)| is_quiet(since)).map(|((upload, _), _)| *upload).collect()
}

/// Returns whether an upload is older than `OPEN_MAX_S`. Both arguments are times on the expiry clock.
///
/// An upload may predate the clock (`began` is 0), or carry an earlier version's timestamp that is ahead of
/// it. It is then at least as old as the clock. But if the clock started from wall-clock time, the age is
/// unknown and the upload is left to its owner.
fn has_expired(began: u64, now: u64) -> bool {
    let age = if (1..=now).contains(&began) {
        now - began
    } else if now < WALL_CLOCK_MIN_S {
        now
    } else {
        0
    };
    age > OPEN_MAX_S
}

async fn abort(node: &Arc<Node>, upload: u64) {
    let operation = Operation::Upload(UploadChange::Abort { upload });
    match write(node, Command { session: None, operation, origin: None }, None).await {
        Ok(_) => log::info!(upload; "aborted an upload in parts that nobody has completed for a week"),
        Err(error) => log::debug!(upload, reason = error.message(); "an old upload is not aborted yet"),
    }
}

#[cfg(test)]
mod tests {
    use replica::{Key, Metadata};

    use super::*;

    const BEGAN: u64 = 1_800_000_000;

    #[test]
    fn an_upload_ends_after_a_week_as_far_as_its_age_is_known() {
        assert!(!has_expired(BEGAN, BEGAN + OPEN_MAX_S));
        assert!(has_expired(BEGAN, BEGAN + OPEN_MAX_S + 1));
        assert!(!has_expired(0, BEGAN), "the time jumped when it began");
        assert!(!has_expired(0, 12) && !has_expired(BEGAN, 12));
        assert!(has_expired(0, OPEN_MAX_S + 1) && has_expired(BEGAN, OPEN_MAX_S + 1));
    }

    #[test]
    fn an_old_upload_ends_only_after_a_day_without_change() {
        let upload = |id, began, changed| {
            let key = Key::new("cams/film").unwrap();
            Upload { id, key, metadata: Metadata::default(), began, changed }
        };
        let now = BEGAN + 2 * OPEN_MAX_S;
        let seen = Instant::now();

        let first = [upload(1, BEGAN, 1), upload(2, BEGAN, 5), upload(3, now, 3)];
        let overdue = overdue_at(now, &first, &OverdueUploads::new(), seen);
        assert!(abandoned(&overdue, seen).is_empty());

        let later = seen + QUIET_TIME;
        let second = [upload(1, BEGAN, 1), upload(2, BEGAN, 8), upload(3, now, 3)];
        let overdue = overdue_at(now, &second, &overdue, later);
        assert_eq!(abandoned(&overdue, later), [1]);
    }
}

//! Reads what the alerts need from this node's state. There is no read barrier, because that needs a quorum.
//! The cost does not grow with the number of files.

use std::collections::BTreeMap;

use raft::{Index, NodeId};
use replica::{
    Error,
    state::{self, Camera, CameraWatch, Incident, MirrorStatus, PurgedFiles, WhenFull},
};
use rules::health::Condition;
use storage::StateStore;
use store::gallery::wrong_clock_in_state;

use crate::facts::CameraClock;

/// The result of one read of the state. It may lag behind the cluster.
#[derive(Debug, Default)]
pub struct StateFacts {
    pub incidents: Vec<Incident>,
    /// The cameras that have an access key. Revoking the key is how an owner switches a camera off.
    pub cameras: Vec<StoredCamera>,
    /// The buckets with `--keep` and `delete-oldest` that are fully indexed and not empty.
    pub buckets: Vec<StoredBucket>,
    /// The total size of the buckets with `delete-oldest`.
    pub evictable_bytes: u64,
    /// The buckets whose trashes have lost files for lack of space.
    pub purged: Vec<(String, PurgedFiles)>,
    pub last_backup_ms: Option<u64>,
    pub protected_backups: Vec<state::ProtectedBackup>,
    pub backup_findings: Vec<state::BackupFindings>,
    pub mirrors: Vec<MirrorStatus>,
    /// The reading of the expiry clock, in seconds. The ages of values are measured by it.
    pub expiry_time: u64,
}

#[derive(Debug)]
pub struct StoredCamera {
    pub camera: Camera,
    pub watch: CameraWatch,
    pub clock: CameraClock,
}

#[derive(Clone, Debug)]
pub struct StoredBucket {
    pub name: String,
    pub keep_s: u64,
    /// How many values the bucket's rules have deleted so far.
    pub deleted_values: u64,
    pub oldest_revision: Index,
    /// The expiry time at which the oldest value was written, not counting those that eviction has skipped.
    pub oldest_at: i64,
}

impl StateFacts {
    /// Reads the facts. `oldest` has each bucket's oldest revision at the previous read. The search for the
    /// oldest value resumes there, because a database is slow to skip deleted values.
    pub fn read(state: &dyn StateStore, oldest: &BTreeMap<String, Index>) -> Result<StateFacts, Error> {
        let mut state_facts = StateFacts {
            incidents: state::incidents(state)?,
            purged: state::trashes(state)?
                .into_iter()
                .filter_map(|trash| Some((trash.name, trash.purged?)))
                .collect(),
            last_backup_ms: state::last_backup(state)?.map(|note| note.at.ms),
            protected_backups: state::protected_backups(state)?,
            backup_findings: state::backup_findings(state)?,
            mirrors: state::mirrors(state)?,
            ..StateFacts::default()
        };

        let cameras = if state::has_picture_index(state)? { state::cameras(state)? } else { Vec::new() };
        for camera in cameras {
            if state::access_key(state, &camera.key_id)?.is_some() {
                // One damaged picture must not keep the other alerts from being evaluated.
                let clock = match wrong_clock_in_state(state, &camera.folder()) {
                    Ok(None) => CameraClock::Plausible,
                    Ok(Some(clock)) => CameraClock::Wrong(clock.time.datetime.date()),
                    Err(_) => CameraClock::Unknown,
                };
                state_facts.cameras.push(StoredCamera {
                    watch: state::camera_watch(state, &camera)?,
                    camera,
                    clock,
                });
            }
        }

        for bucket in state::buckets(state)? {
            if bucket.rules.when_full != WhenFull::DeleteOldest {
                continue;
            }
            let Some(usage) = bucket.usage else { continue };
            state_facts.evictable_bytes = state_facts.evictable_bytes.saturating_add(usage.bytes);

            if bucket.is_being_indexed {
                continue;
            }
            let Some(keep_s) = bucket.rules.keep_s else { continue };
            let after = oldest.get(&bucket.name).map_or(0, |revision| revision.saturating_sub(1));
            if let Some(first) =
                state::age_entries(state, &bucket.name, after.max(bucket.evicted_through), 1)?.first()
            {
                state_facts.buckets.push(StoredBucket {
                    name: bucket.name,
                    keep_s,
                    deleted_values: usage.retired_values,
                    oldest_revision: first.revision,
                    oldest_at: first.at,
                });
            }
        }

        // Read last, so that no deletion seems earlier than it was.
        Ok(StateFacts { expiry_time: state::expiry_time(state)?, ..state_facts })
    }

    /// Returns when the last recorded outage of each board ended.
    pub fn returned_ms(&self) -> BTreeMap<NodeId, u64> {
        let outages = self.incidents.iter().filter(|incident| incident.alert == Condition::BoardDown.name());
        let mut ends: Vec<_> = outages.filter_map(|outage| outage.node().zip(outage.ended_ms)).collect();
        // A renamed board has an incident under each name. Sorting makes the latest end win in the map.
        ends.sort_unstable();
        ends.into_iter().collect()
    }

    /// Returns each bucket's oldest revision, for the next `read`.
    pub fn oldest_revisions(&self) -> BTreeMap<String, Index> {
        self.buckets.iter().map(|bucket| (bucket.name.clone(), bucket.oldest_revision)).collect()
    }
}

#[cfg(test)]
mod tests {
    use replica::{
        Key, Metadata, Operation, Value, WallTime,
        state::{BucketChange, BucketRules},
    };
    use store::fixture::Fixture;

    use super::*;

    #[test]
    fn a_file_that_eviction_has_skipped_is_not_the_oldest() {
        let now = WallTime { ms: 1, is_certain: true };
        let rules = BucketRules { max_bytes: None, when_full: WhenFull::DeleteOldest, keep_s: Some(86_400) };
        let changes = [
            BucketChange::SetRules { name: "cams".into(), rules, now },
            BucketChange::ListOlder { name: "cams".into() },
        ];
        let stores = ["cams/door/1", "cams/garden/2", "cams/garden/3"].map(|key| Operation::Store {
            key: Key::new(key).unwrap(),
            value: Value::Inline(vec![0]),
            condition: replica::Condition::Always,
            metadata: Metadata::written(now),
            in_bucket: true,
        });
        let fixture = Fixture::applying(changes.map(Operation::Bucket).into_iter().chain(stores));

        let oldest = |known| StateFacts::read(fixture.state(), known).unwrap().oldest_revisions();
        let nothing_known = BTreeMap::new();
        let before = oldest(&nothing_known);
        fixture.evict("cams/garden/2");
        assert_eq!(oldest(&before)["cams"], before["cams"] + 2);
    }
}

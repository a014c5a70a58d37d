//! Checks how many pictures stay on a full card: seeded histories run against the real state and against an
//! ideal store (`space_model`). The card is filled by the values and blobs that the state really has; records
//! take no space. The ideal store never evicts ahead of need, so the board measures no incoming data.
//!
//! - Check A: a move or a restore, of any number of files, stores nothing and evicts nothing.
//! - Check B: the cameras' history is never more than [`SLACK_BYTES`] shorter than the ideal store's.
//! - The account equals a count of all keys and entries, and each choice frees what it says.

use std::{collections::BTreeMap, time::Duration};

use replica::{
    Condition, INLINE_VALUE_MAX_BYTES, Key, LEVEL, Metadata, Operation, Value, levels,
    state::{self, BucketChange, BucketRules, Head, TrashEntry, WhenFull},
};
use space_model::{Bucket, Card, Model};

use super::{
    cluster::{Cluster, WriteOutcome, voter},
    random::Random,
    stores::{RealStore, Store},
};
use crate::space::disk::planted::{Bug, PLANTED};
use crate::space::retention::{deletion::ENTRY_BYTES, host::Report};

const SEEDS: u64 = 24;
const STEPS: u64 = 250;
const CARD: Card =
    Card { bytes: 28_000_000, low_mark_bytes: 4_000_000, margin_bytes: 2_000_000, working_bytes: 4_000_000 };
const PICTURE_BYTES: [u64; 3] = [2_000, 60_000, 500_000];
/// The size of a video, which exceeds the working space.
const VIDEO_BYTES: u64 = 4_500_000;
/// The tolerance of check B: a portion that is evicted ahead of need, as much garbage, and a whole picture on
/// each side. The video adds its own size while only the ideal store has it.
const SLACK_BYTES: u64 = 2 * CARD.low_mark_bytes / 16 + 2 * PICTURE_BYTES[2];
const BUCKETS: [(&str, Bucket); 3] = [
    ("cams", Bucket { deletes_oldest: true, has_trash: true }),
    ("album", Bucket { deletes_oldest: false, has_trash: true }),
    ("plain", Bucket { deletes_oldest: false, has_trash: false }),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Violation {
    /// Check A failed.
    MoveTookSpace,
    /// Check B failed.
    HistoryTooShort,
    /// The card was too full for a picture, although the ideal store had space to spare.
    CameraRefused,
    /// The account differs from a count of all keys and trash entries.
    WrongAccount,
    /// A choice did not free the bytes that it claimed.
    WrongChoice,
}

/// The real store (`cluster`) and the ideal one (`model`), which get the same operations.
struct World {
    random: Random,
    cluster: Cluster<RealStore>,
    model: Model,
    /// The space that other programs take on the card.
    other_bytes: u64,
    /// The size of the values and blobs in the state.
    stored_bytes: u64,
    /// The bytes that have left the state since the last collection.
    garbage_bytes: u64,
    reclaimed_index: u64,
    /// Whether to report `WrongAccount` and `WrongChoice`, which could hide the violation that a test
    /// expects.
    checks_account: bool,
    evicted_bytes: u64,
    transferred_files: u64,
}

impl World {
    fn new(seed: u64, level: u32) -> World {
        let mut store = RealStore::at_level(level);
        let mut model = Model::new(CARD);

        for (name, bucket) in BUCKETS {
            model.create_bucket(name, bucket);
            let when_full = if bucket.deletes_oldest { WhenFull::DeleteOldest } else { WhenFull::Refuse };
            // With any rule, a bucket stores the smallest pictures apart, which is where `measure` looks.
            let rules = BucketRules { when_full, keep_s: Some(u32::MAX.into()), max_bytes: None };
            store.create_bucket(name, rules, bucket.has_trash);
        }

        World {
            random: Random::new(seed),
            cluster: Cluster::new(store, 1, CARD.low_mark_bytes),
            model,
            other_bytes: 0,
            stored_bytes: 0,
            garbage_bytes: 0,
            reclaimed_index: 0,
            checks_account: true,
            evicted_bytes: 0,
            transferred_files: 0,
        }
    }

    fn files(&self, prefix: &str) -> Vec<(String, Head)> {
        let heads =
            state::heads(&self.cluster.store.state, prefix.as_bytes(), b"", usize::MAX, usize::MAX).unwrap();
        heads.into_iter().map(|(key, head)| (String::from_utf8(key).unwrap(), head)).collect()
    }

    fn entries(&self, prefix: &str) -> Vec<TrashEntry> {
        state::trash_entries(&self.cluster.store.state, prefix.as_bytes(), None, usize::MAX, usize::MAX)
            .unwrap()
    }

    /// Updates `stored_bytes`, and counts the bytes that the state has lost since the last call as garbage.
    /// `written_bytes` were added to the state meanwhile.
    fn measure(&mut self, written_bytes: u64) {
        let stored_bytes = self.cluster.store.stored_bytes();
        self.garbage_bytes += (self.stored_bytes + written_bytes).saturating_sub(stored_bytes);
        self.stored_bytes = stored_bytes;
    }

    /// Returns the distinct bytes that are live only in `cams`, and those that are only in trashes.
    fn count_distinct_bytes(&self) -> (u64, u64) {
        let mut owners = BTreeMap::new();
        let entries = self.entries("").into_iter().map(|entry| ("trash", entry.head));
        let files =
            BUCKETS.iter().flat_map(|(name, _)| self.files(name).into_iter().map(|(_, head)| (*name, head)));
        // Owners come in the order of their claims, so the strongest one is inserted last.
        for (owner, head) in entries.chain(files) {
            owners.insert(head.hash(), (owner, head.meta.size));
        }
        let bytes_of = |name| owners.values().filter(|(owner, _)| *owner == name).map(|(_, size)| size).sum();
        (bytes_of("cams"), bytes_of("trash"))
    }

    fn disk(&self) -> Report {
        let used_bytes = self.other_bytes + self.stored_bytes + self.garbage_bytes;
        Report {
            spare_bytes: (CARD.bytes - CARD.low_mark_bytes) as i64 - used_bytes as i64,
            used_bytes,
            reclaimed_index: self.reclaimed_index,
            uncollected_bytes: self.garbage_bytes,
            ..Report::default()
        }
    }

    /// Runs one pass of the leader, a few seconds later, and another if a write fails. Garbage is collected
    /// only when the leader asks for that.
    fn run_pass(&mut self) -> Result<(), Violation> {
        let pause = Duration::from_secs(3);
        self.model.pass(pause);
        self.cluster.store.wall_time.ms += pause.as_millis() as u64;

        let members = [voter(self.disk())];
        let mut deletions = Vec::new();
        let pass = self.cluster.run_pass(pause, &members, |store, choice, _| {
            deletions.push((choice.clone(), store.stored_bytes()));
        });

        for (choice, stored_bytes) in deletions {
            let stored_before = std::mem::replace(&mut self.stored_bytes, stored_bytes);
            self.garbage_bytes += stored_before - stored_bytes;
            let purged = choice.changes.iter().map(|change| match change {
                BucketChange::Purge { ids, .. } => ids.len() as u64,
                _ => 0,
            });
            let freed_bytes = stored_before - self.stored_bytes + purged.sum::<u64>() * ENTRY_BYTES;
            if self.checks_account && choice.bytes != freed_bytes {
                return Err(Violation::WrongChoice);
            }
            self.evicted_bytes += choice.evicted_bytes;
        }

        if pass.collects {
            self.garbage_bytes = 0;
            self.reclaimed_index = self.cluster.store.applied();
        }
        if pass.has_failed { self.run_pass() } else { Ok(()) }
    }

    fn new_name(&self, folder: &str) -> String {
        format!("{folder}/{:06}", self.cluster.store.applied())
    }

    /// Writes a new file to both stores and runs a pass. Returns false if either store refuses the file. A
    /// write that begins above the low mark may end below it.
    fn put(&mut self, name: &str, size: u64) -> Result<bool, Violation> {
        let mut hash = [0; 32];
        self.random.0.fill(&mut hash);
        let value = if size > INLINE_VALUE_MAX_BYTES as u64 {
            Value::Blob { hash, size }
        } else {
            Value::Inline([&hash[..], &vec![0; size as usize - hash.len()]].concat())
        };
        let metadata = Metadata::written(self.cluster.store.wall_time);
        let store = Operation::Store {
            key: key(name),
            value,
            condition: Condition::Always,
            metadata,
            in_bucket: true,
        };

        if self.disk().spare_bytes < 0 {
            let would_fit = name.starts_with("cams/") && self.model.clone().put(name, SLACK_BYTES);
            return if would_fit { Err(Violation::CameraRefused) } else { Ok(false) };
        }
        if !self.cluster.leader().disk.allowance.admits(&store) || !self.model.put(name, size) {
            return Ok(false);
        }

        self.cluster.store.apply(store);
        self.measure(size);
        self.run_pass()?;
        Ok(true)
    }

    /// Copies a file in both stores. Returns false instead if the copy would take the cameras' working space.
    fn copy(&mut self, from: &str, head: &Head, to: &str) -> bool {
        let allowance = &self.cluster.leader().disk.allowance;
        if !allowance.admits_copy(from.as_bytes(), to.as_bytes(), head.meta.size, true) {
            return false;
        }

        let metadata = Metadata::written(self.cluster.store.wall_time);
        let revision = head.meta.modified;
        self.cluster.store.apply(Operation::Copy {
            from: key(from),
            revision,
            key: key(to),
            condition: Condition::Always,
            metadata,
        });
        self.model.copy(from, to);
        true
    }

    fn rename(&mut self, from: &str, head: &Head, to: &str) {
        let metadata = head.metadata.clone().unwrap();
        let revision = head.meta.modified;
        self.cluster.store.apply(Operation::Move {
            from: key(from),
            revision,
            key: key(to),
            condition: Condition::Always,
            metadata,
        });
        self.model.rename(from, to);
    }

    fn delete(&mut self, name: &str) {
        self.cluster.store.apply(Operation::Delete { key: key(name), condition: Condition::Always });
        self.model.delete(name);
    }

    /// Returns the first or the second half, at random, of the files in `bucket` that both stores have.
    fn half_of(&mut self, bucket: &str) -> Vec<(String, Head)> {
        let mut files = self.files(bucket);
        files.retain(|(name, _)| self.model.contains(name));
        let second = files.split_off(files.len() / 2);
        if self.random.below(2) == 0 { files } else { second }
    }

    /// Runs `transfer` and a pass, and checks that they store nothing and evict nothing (check A).
    fn check_transfer(
        &mut self,
        transfer: impl FnOnce(&mut World) -> Result<(), Violation>,
    ) -> Result<(), Violation> {
        // While space is short, any deletion lets the leader take more.
        let is_short = self.disk().spare_bytes < CARD.margin_bytes as i64;
        let evicted_before = self.evicted_bytes;
        let stored_before = self.stored_bytes;

        transfer(self)?;
        self.measure(0);
        let has_grown = self.stored_bytes > stored_before;
        self.run_pass()?;

        let has_lost = self.evicted_bytes > evicted_before || self.stored_bytes < stored_before;
        if has_grown || has_lost && !is_short { Err(Violation::MoveTookSpace) } else { Ok(()) }
    }

    /// Moves, or sometimes only copies, half of the files in the bucket `from` to the bucket `to`.
    fn move_half(&mut self, from: &str, to: &str) -> Result<(), Violation> {
        // An S3 client copies and deletes, also within a bucket.
        let is_one_write = from == to && self.random.below(2) == 0;
        let keeps_source = self.random.below(4) == 0;

        for (name, head) in self.half_of(from) {
            let new_name = self.new_name(to);
            if is_one_write {
                self.rename(&name, &head, &new_name);
            } else if self.copy(&name, &head, &new_name) && !keeps_source {
                self.delete(&name);
            }
            self.transferred_files += 1;
        }
        Ok(())
    }

    fn delete_and_restore_half(&mut self, bucket: &str) -> Result<(), Violation> {
        let files = self.half_of(bucket);
        files.iter().for_each(|(name, _)| self.delete(name));
        self.run_pass()?;

        for (name, _) in files {
            if let Some(entry) = self.entries(&name).pop()
                && self.model.restore(&name)
            {
                self.cluster.store.apply(Operation::Undelete {
                    id: entry.id,
                    key: key(&name),
                    condition: Condition::Absent,
                });
                self.transferred_files += 1;
            }
        }
        Ok(())
    }

    /// Runs one random event, and then a pass of the leader.
    fn step(&mut self) -> Result<(), Violation> {
        let size = self.random.pick(&PICTURE_BYTES);
        let (bucket, _) = self.random.pick(&BUCKETS);
        let (with_trash, _) = self.random.pick(&BUCKETS[..2]);
        let picture = self.new_name("cams/door");

        match self.random.below(100) {
            0..4 => self.check_transfer(|world| world.move_half(with_trash, with_trash))?,
            4..6 => self.check_transfer(|world| world.move_half("album", "cams"))?,
            6 => self.check_transfer(|world| world.move_half(with_trash, bucket))?,
            7..10 => self.check_transfer(|world| world.delete_and_restore_half(with_trash))?,
            10..12 => {
                self.half_of(bucket).iter().for_each(|(name, _)| self.delete(name));
                self.measure(0);
            }
            12..14 => {
                self.other_bytes = self.random.below(CARD.bytes / 4);
                self.model.set_other_bytes(self.other_bytes);
            }
            14 => self.cluster.restart_all(),
            // A webcam overwrites its snapshot.
            15..25 => {
                for _ in 0..6 {
                    self.put(&format!("{bucket}/snapshot"), size.max(PICTURE_BYTES[1]))?;
                }
            }
            // A file arrives in pieces, each of which replaces it with a longer version.
            25..30 => {
                for pieces in 1..=5 {
                    self.put(&picture, pieces * PICTURE_BYTES[2] / 5)?;
                }
            }
            // A camera uploads under a temporary name, and renames the file.
            30..45 => {
                if self.put("cams/upload.tmp", size)? {
                    let (name, head) = self.files("cams/upload.tmp").remove(0);
                    self.rename(&name, &head, &picture);
                    self.measure(0);
                }
            }
            45..55 => {
                let name = self.new_name("album");
                self.put(&name, size)?;
            }
            _ => _ = self.put(&picture, size)?,
        }

        self.run_pass()
    }

    /// Checks the account, and the length of the cameras' history (check B).
    fn check(&mut self) -> Result<(), Violation> {
        let (history_bytes, trash_bytes) = self.count_distinct_bytes();
        let held = self.cluster.store.view().held;
        if self.checks_account && (held.file_bytes, held.trash_bytes) != (history_bytes, trash_bytes) {
            return Err(Violation::WrongAccount);
        }

        if history_bytes + SLACK_BYTES >= self.model.history_bytes() {
            return Ok(());
        }

        let lacks_video = self.model.files().any(|(_, size)| size == VIDEO_BYTES)
            && self.files("").iter().all(|(_, head)| head.meta.size != VIDEO_BYTES);
        let is_explained =
            lacks_video && history_bytes + SLACK_BYTES + VIDEO_BYTES >= self.model.history_bytes();
        if is_explained { Ok(()) } else { Err(Violation::HistoryTooShort) }
    }

    /// Fills the card until eviction starts, and then runs and checks `STEPS` random events.
    fn run(mut self) -> Result<World, Violation> {
        let video_at = self.random.below(STEPS / 2);
        while self.evicted_bytes == 0 {
            let name = self.new_name("cams/door");
            let size = self.random.pick(&PICTURE_BYTES);
            self.put(&name, size)?;
        }

        for step in 0..STEPS {
            if step == video_at {
                self.put("cams/video", VIDEO_BYTES)?;
            }
            if step % 10 == 0 {
                self.cluster.next_write =
                    if step % 20 == 0 { WriteOutcome::Refused } else { WriteOutcome::Unconfirmed };
            }
            self.step()?;
            self.check()?;
        }
        Ok(self)
    }
}

fn key(name: &str) -> Key {
    Key::new(name).unwrap()
}

#[test]
fn a_full_card_keeps_what_an_ideal_store_keeps() {
    let mut evicted_bytes = 0;
    let mut transferred_files = 0;
    for seed in 0..SEEDS {
        let world =
            World::new(seed, LEVEL).run().unwrap_or_else(|violation| panic!("seed {seed}: {violation:?}"));
        evicted_bytes += world.evicted_bytes;
        transferred_files += world.transferred_files;
    }

    assert!(evicted_bytes / SEEDS > CARD.bytes / 2, "{evicted_bytes} evicted bytes prove little");
    assert!(transferred_files / SEEDS > 200, "{transferred_files} moves and restores prove little");
}

#[test]
fn the_faults_of_an_earlier_version_are_found() {
    for (bug, level, found_by) in [
        (None, levels::TRASH, Violation::MoveTookSpace),
        (Some(Bug::OldFramesStay), LEVEL, Violation::HistoryTooShort),
        (Some(Bug::EntryPassesForCopy), LEVEL, Violation::HistoryTooShort),
        (Some(Bug::GarbageIgnored), LEVEL, Violation::HistoryTooShort),
        (Some(Bug::SharedBytesCountTwice), LEVEL, Violation::WrongAccount),
    ] {
        PLANTED.set(bug);
        let checks_account = found_by == Violation::WrongAccount;
        let is_found =
            |seed| World { checks_account, ..World::new(seed, level) }.run().err() == Some(found_by);
        assert!((0..SEEDS).any(is_found), "{bug:?}");
    }
}

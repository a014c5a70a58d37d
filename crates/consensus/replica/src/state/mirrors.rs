//! Mirrors (feature level 8). A mirror copies the files below a prefix to a remote, and the state records how
//! far it has got: its *position*. The process that holds the mirror's lock is its *worker*. The worker
//! writes a *marker* to the remote, to recognize the copy that the position describes.
//!
//! A position consists of revisions, and the bucket's age index and list of moves map revisions to files. So
//! a mirror adds no cost to a write. Backups leave mirrors out, because another cluster has other revisions.

use raft::Index;
use serde::{Deserialize, Serialize};
use storage::{Scan, StateStore};

use super::{
    AgeEntry, ApplyBatch, Head, ObjectOutcome, TRANSACTION_KEYS_MAX,
    age_index::age_entry_key,
    bucket_of, decode,
    formats::{FirstFormat, Successor},
    head, layout, lock,
    moves::{Arrival, move_key},
    table::VersionedTable,
};
use crate::{Error, Malformed, WallTime, levels};

pub const MIRRORS_MAX: usize = 16;
/// How many entries of each list one page reads. This is more than one revision can have, so paging always
/// makes progress.
const PAGE_ITEMS: usize = 2 * TRANSACTION_KEYS_MAX;

const MIRRORS: VersionedTable<str, Mirror> = VersionedTable::versioned(layout::MIRRORS, "mirror");

/// A range of revisions: those after the first number, up to and including the second.
pub type Revisions = (Index, Index);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MirrorChange {
    /// Creates a mirror, or changes its settings. An existing mirror keeps its position only if the
    /// fingerprint is the same.
    Start {
        settings: MirrorSettings,
        at: WallTime,
    },
    /// Saves the position, unless the mirror was removed or has another fingerprint.
    Save {
        name: String,
        fingerprint: u64,
        position: MirrorPosition,
        at: WallTime,
    },
    Remove {
        name: String,
    },
    /// Replaces the proof, and the position if one is given. Fails if the stored proof is neither `expected`
    /// nor `proof`, so that no position is saved for a copy that was given up.
    Prove {
        name: String,
        fingerprint: u64,
        expected: Box<MirrorProof>,
        proof: Box<MirrorProof>,
        position: Option<MirrorPosition>,
        at: WallTime,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorSettings {
    pub name: String,
    pub prefix: Vec<u8>,
    /// A description of the remote for display, without secrets.
    pub remote: String,
    /// Identifies the combination of prefix and remote.
    pub fingerprint: u64,
    pub alert_after_s: u64,
}

/// A mirror's progress: the remote has the files up to the revision `head`, except for those in the gaps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorPosition {
    pub head: Index,
    /// The ranges that are still to be copied, in ascending order.
    pub gaps: Vec<Revisions>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    pub settings: MirrorSettings,
    pub position: MirrorPosition,
    /// When a position without gaps was last saved, or else when the mirror started.
    pub caught_up: WallTime,
    /// How many files the bucket's rules have deleted before the position covered them.
    pub missed: u64,
    pub proof: MirrorProof,
}

/// The results of a mirror's checks of its remote. `mirrors.proto` describes the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorProof {
    pub copy_id: u64,
    pub marked_ms: u64,
    pub read_back_ms: u64,
    pub is_uncertain: bool,
    pub is_incomplete: bool,
    pub has_matched: bool,
    pub stray_boards: Vec<String>,
}

/// A mirror as it is stored at feature level 8, without a proof.
#[derive(Serialize, Deserialize)]
pub(super) struct MirrorV1 {
    settings: MirrorSettings,
    position: MirrorPosition,
    caught_up: WallTime,
    missed: u64,
}

impl Successor for Mirror {
    type Previous = FirstFormat<MirrorV1>;
    const LEVEL: u32 = levels::MIRROR_PROOFS;

    fn upgrade(previous: Self::Previous) -> Mirror {
        let MirrorV1 { settings, position, caught_up, missed } = previous.0;
        Mirror { settings, position, caught_up, missed, proof: MirrorProof::default() }
    }

    fn downgrade(self) -> Self::Previous {
        let Mirror { settings, position, caught_up, missed, proof: _ } = self;
        FirstFormat(MirrorV1 { settings, position, caught_up, missed })
    }
}

impl Mirror {
    fn advance(&mut self, position: MirrorPosition, at: WallTime) {
        if position.gaps.is_empty() {
            self.caught_up = at;
        }
        self.position = position;
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorStatus {
    pub mirror: Mirror,
    /// The holder of the mirror's lock; `None` if nobody runs the mirror.
    pub worker: Option<String>,
    /// Since when files have been waiting to be copied; `None` if none is waiting.
    pub waiting_since: Option<WallTime>,
}

/// One page of the files below a prefix that were written or moved within a range of revisions.
#[derive(Debug)]
pub struct WrittenFiles {
    /// The range that this page covers.
    pub revisions: Revisions,
    /// The files with their keys, the newest first.
    pub files: Vec<(Vec<u8>, Head)>,
    /// Whether the bucket has any files of these revisions, even outside the prefix.
    pub has_writes: bool,
}

impl MirrorPosition {
    /// Returns the revision up to which the remote has every file.
    pub fn complete(&self) -> Index {
        self.gaps.first().map_or(self.head, |(after, _)| *after)
    }

    fn lacks(&self, revision: Index) -> bool {
        revision > self.head
            || self.gaps.iter().any(|(after, through)| *after < revision && revision <= *through)
    }
}

impl MirrorStatus {
    pub fn behind_s(&self, now: WallTime) -> u64 {
        self.waiting_since.map_or(0, |since| now.ms.saturating_sub(since.ms) / 1_000)
    }
}

/// Returns the name of the lock that the mirror's worker holds.
pub fn mirror_lock(name: &str) -> String {
    format!("mirror/{name}")
}

pub fn mirrors(store: &dyn StateStore) -> Result<Vec<MirrorStatus>, Error> {
    let status = |mirror: Mirror| {
        let worker = lock(store, &mirror_lock(&mirror.settings.name))?.map(|lock| lock.who);
        Ok(MirrorStatus { worker, waiting_since: waiting_since(store, &mirror)?, mirror })
    };
    MIRRORS.list(store, MIRRORS_MAX)?.into_iter().map(status).collect()
}

/// Returns when the bucket's oldest file after `MirrorPosition::complete` was written, but no time before
/// `caught_up`. Returns `None` if the bucket has no such file, written or moved.
fn waiting_since(store: &dyn StateStore, mirror: &Mirror) -> Result<Option<WallTime>, Error> {
    let [ages, moves] = revision_scans(&mirror.settings.prefix, (mirror.position.complete(), Index::MAX), 1)?;
    let Some((_, first)) = store.scan(&ages)?.pop() else {
        return Ok((!store.scan(&moves)?.is_empty()).then_some(mirror.caught_up));
    };

    let first = head(store, &decode::<AgeEntry>(&first, "age of a value")?.key)?;
    let written = first.and_then(|head| head.metadata).map(|metadata| metadata.written);
    Ok(Some(written.filter(|written| written.ms > mirror.caught_up.ms).unwrap_or(mirror.caught_up)))
}

/// Returns the newest page of the files below `prefix` that were written or moved at the `wanted` revisions.
/// The bucket's age index must be complete.
pub fn written_files(
    store: &dyn StateStore,
    prefix: &[u8],
    wanted: Revisions,
) -> Result<WrittenFiles, Error> {
    let bucket = bucket_of(prefix).ok_or(Malformed("mirror"))?;
    let mut after = wanted.0;
    let through = wanted.1.min(store.applied()?.index).max(wanted.0);
    let [ages, moves] = revision_scans(prefix, (after, through), PAGE_ITEMS)?;

    let mut candidates = Vec::new();
    for (scan, is_moves) in [(ages, false), (moves, true)] {
        let page = store.scan_reverse(&scan)?;
        for (number, (key, record)) in (1..).zip(page) {
            let revision = key[scan.start.len() - 8..].first_chunk().ok_or(Malformed("revision"))?;
            let revision = Index::from_be_bytes(*revision);
            let age_entry = if is_moves {
                let (first, ordinal): Arrival = decode(&record, "move")?;
                store.get(&age_entry_key(bucket, first, ordinal))?
            } else {
                Some(record)
            };
            if let Some(age_entry) = age_entry {
                candidates.push((revision, decode::<AgeEntry>(&age_entry, "age of a value")?.key));
            }

            // A full page may end within a revision, so leave all of that revision to the next page.
            if number == PAGE_ITEMS {
                after = after.max(revision);
            }
        }
    }
    candidates.retain(|(revision, _)| *revision > after);
    candidates.sort_unstable_by(|one, other| other.cmp(one));

    let mut page =
        WrittenFiles { revisions: (after, through), files: Vec::new(), has_writes: !candidates.is_empty() };
    for (revision, key) in candidates.into_iter().filter(|(_, key)| key.starts_with(prefix)) {
        // Skip a file that was moved or replaced since: it has a later revision.
        page.files
            .extend(head(store, &key)?.filter(|head| head.meta.modified == revision).map(|head| (key, head)));
    }
    Ok(page)
}

/// Returns two scans over these revisions: one of the bucket's age index, and one of its list of moves.
fn revision_scans(
    prefix: &[u8],
    (after, through): Revisions,
    max_items: usize,
) -> Result<[Scan; 2], Malformed> {
    let bucket = bucket_of(prefix).ok_or(Malformed("mirror"))?;
    let first = after.saturating_add(1);
    let end = through.saturating_add(1);
    let scan = |start, end| Scan { start, end: Some(end), max_items, max_bytes: usize::MAX };
    Ok([
        scan(age_entry_key(bucket, first, 0), age_entry_key(bucket, end, 0)),
        scan(move_key(prefix, first)?, move_key(prefix, end)?),
    ])
}

impl ApplyBatch<'_> {
    pub(super) fn change_mirrors(
        &mut self,
        index: Index,
        change: MirrorChange,
    ) -> Result<ObjectOutcome, Error> {
        let mirror = match change {
            MirrorChange::Start { settings, at } => {
                let existing = MIRRORS.get(self.store, &settings.name)?;
                if existing.is_none() && MIRRORS.list(self.store, MIRRORS_MAX)?.len() >= MIRRORS_MAX {
                    return Ok(ObjectOutcome::TooMany);
                }
                if !self.start_age_index(index, &settings.prefix, at)? {
                    return Ok(ObjectOutcome::NoBucket);
                }

                match existing.filter(|existing| existing.settings.fingerprint == settings.fingerprint) {
                    Some(existing) => Mirror { settings, ..existing },
                    None => Mirror {
                        settings,
                        position: MirrorPosition::default(),
                        caught_up: at,
                        missed: 0,
                        proof: MirrorProof::default(),
                    },
                }
            }
            MirrorChange::Save { name, fingerprint, position, at } => {
                let Some(mut mirror) = self.mirror(&name, fingerprint)? else {
                    return Ok(ObjectOutcome::SourceChanged);
                };

                // A worker that sends `Save` does not check the marker, so it may have written to another
                // copy.
                mirror.proof.is_uncertain |= mirror.proof.copy_id != 0;
                mirror.advance(position, at);
                mirror
            }
            MirrorChange::Prove { name, fingerprint, expected, proof, position, at } => {
                let existing = self.mirror(&name, fingerprint)?;
                // A repeated request finds its own proof.
                let Some(mut mirror) =
                    existing.filter(|existing| existing.proof == *expected || existing.proof == *proof)
                else {
                    return Ok(ObjectOutcome::SourceChanged);
                };

                mirror.proof = *proof;
                if let Some(position) = position {
                    mirror.advance(position, at);
                }
                mirror
            }
            MirrorChange::Remove { name } => {
                if MIRRORS.get(self.store, &name)?.is_none() {
                    return Ok(ObjectOutcome::Unchanged);
                }
                self.writes.push(MIRRORS.delete(&name));
                return Ok(ObjectOutcome::Changed);
            }
        };

        self.put_mirror(mirror)?;
        Ok(ObjectOutcome::Changed)
    }

    /// Returns the mirror of this name, or `None` if it is gone or has another fingerprint.
    fn mirror(&self, name: &str, fingerprint: u64) -> Result<Option<Mirror>, Error> {
        Ok(MIRRORS.get(self.store, name)?.filter(|existing| existing.settings.fingerprint == fingerprint))
    }

    fn put_mirror(&mut self, mirror: Mirror) -> Result<(), Error> {
        let name = mirror.settings.name.clone();
        let level = self.level()?;
        self.writes.push(MIRRORS.put_at(level, &name, mirror));
        Ok(())
    }

    /// Adds the files that rules have deleted before they were copied to each mirror's `missed`. `retired`
    /// has the key and revision of every file that the current entry has deleted.
    pub(super) fn count_missed(&mut self, retired: &[(Vec<u8>, Index)]) -> Result<(), Error> {
        for mut mirror in MIRRORS.list(self.store, MIRRORS_MAX)? {
            let is_missed = |(key, revision): &&(Vec<u8>, Index)| {
                key.starts_with(&mirror.settings.prefix) && mirror.position.lacks(*revision)
            };
            let missed = retired.iter().filter(is_missed).count();
            if missed > 0 {
                mirror.missed = mirror.missed.saturating_add(missed as u64);
                self.put_mirror(mirror)?;
            }
        }
        Ok(())
    }
}

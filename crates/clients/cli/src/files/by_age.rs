//! Sorts the files for a delete-oldest bucket by age, and picks those to skip because they would evict newer
//! ones. The `eviction` module makes that decision.
//!
//! A file is dated by its modification time or, if that is implausible, by its arrival on this machine. A
//! stored key is dated like its local file if it has one, and otherwise by its write.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use bytes::Bytes;

use crate::files::{
    eviction::{DatedFile, EvictingBuckets, IncomingFile, NEW},
    walk::LocalFile,
};
use client::{Client, Error, Item, WallTime};

/// Maximum number of files that are sorted at a time. Each takes about 120 bytes of memory, plus its name.
const FILES_MAX: usize = 200_000;
/// Maximum number of folders that are searched for the local files of stored keys.
const ROOTS_MAX: usize = 16;
/// For a watch, a file this young is new, so that not every picture causes a listing of the bucket.
const RECENT: Duration = Duration::from_secs(600);

/// The start of 1990. An earlier modification time comes from a device without a clock.
const MODIFIED_MIN_MS: u64 = 631_152_000_000;

/// A file to upload, and the item that is stored under its key, if any.
pub type Candidate = (LocalFile, Option<Item>);

/// Holds back the files for delete-oldest buckets, and releases them oldest first.
pub struct AgeSorter<'a> {
    prefix: &'a [u8],
    is_watching: bool,
    evicting: EvictingBuckets<'a>,
    held: Vec<PackedCandidate>,
    /// The local folders that correspond to `prefix`.
    roots: BTreeSet<PathBuf>,
}

/// A [`Candidate`] in a compact form.
struct PackedCandidate {
    incoming: IncomingFile,
    name: Box<[u8]>,
    /// The start of the path, which consecutive files share. The rest is `name[path_rest_at..]`.
    path_start: Arc<[u8]>,
    path_rest_at: usize,
    size: u64,
    modified: SystemTime,
    existing: Option<Box<Item>>,
}

impl PackedCandidate {
    /// Packs a candidate. It shares the start of its path with `previous`, if that is the same.
    fn new(
        incoming: IncomingFile,
        (file, existing): Candidate,
        previous: Option<&PackedCandidate>,
    ) -> PackedCandidate {
        let path = file.path.as_os_str().as_bytes();
        let (start, path_rest_at) =
            path.strip_suffix(&file.name[..]).map_or((path, file.name.len()), |start| (start, 0));
        let shared = previous.map(|previous| &previous.path_start).filter(|shared| shared[..] == *start);

        PackedCandidate {
            incoming,
            name: file.name[..].into(),
            path_start: shared.cloned().unwrap_or_else(|| start.into()),
            path_rest_at,
            size: file.size,
            modified: file.modified,
            // Copy the key, which would otherwise keep its whole page of the listing in memory.
            existing: existing
                .map(|existing| Box::new(Item { key: Bytes::copy_from_slice(&existing.key), ..existing })),
        }
    }

    fn into_candidate(self) -> Candidate {
        let path =
            OsStr::from_bytes(&[&self.path_start[..], &self.name[self.path_rest_at..]].concat()).into();
        let file = LocalFile { name: self.name.into(), path, size: self.size, modified: self.modified };
        (file, self.existing.map(|existing| *existing))
    }
}

impl<'a> AgeSorter<'a> {
    pub async fn new(
        client: &'a Client,
        prefix: &'a [u8],
        is_watching: bool,
    ) -> Result<AgeSorter<'a>, Error> {
        let evicting = EvictingBuckets::find(client).await?;
        Ok(AgeSorter { prefix, is_watching, evicting, held: Vec::new(), roots: BTreeSet::new() })
    }

    /// Holds the file back if it would make a delete-oldest bucket grow. Otherwise returns it for sending.
    pub fn hold(&mut self, (file, existing): Candidate) -> Option<Candidate> {
        let Some(bucket) = self.evicting.bucket_of(&[self.prefix, &file.name].concat(), file.size) else {
            return Some((file, existing));
        };

        if self.roots.len() < ROOTS_MAX {
            let depth = file.name.split(|byte| *byte == b'/').count();
            self.roots.extend(file.path.ancestors().nth(depth).map(PathBuf::from));
        }

        let bytes = file.size.saturating_sub(existing.as_ref().map_or(0, |existing| existing.meta.size));
        if bytes == 0 {
            return Some((file, existing));
        }

        let is_new = self.is_watching && is_recent(&file.path, file.modified);
        let time_ms = if is_new { NEW } else { file_time_ms(&file.path, file.modified) };
        let incoming = IncomingFile { bucket, file: DatedFile { bytes, time_ms }, needs_disk: true };
        self.held.push(PackedCandidate::new(incoming, (file, existing), self.held.last()));
        None
    }

    pub fn is_full(&self) -> bool {
        self.held.len() >= FILES_MAX
    }

    /// Returns the files that were held back, the oldest first, each with whether it would evict newer ones.
    pub async fn release(&mut self) -> Result<impl Iterator<Item = (Candidate, bool)>, Error> {
        // A stable sort would need a second buffer.
        let age = |held: &PackedCandidate| (held.incoming.file.time_ms, held.modified);
        self.held.sort_unstable_by(|a, b| age(a).cmp(&age(b)).then_with(|| a.name.cmp(&b.name)));

        let incoming: Vec<IncomingFile> = self.held.iter().map(|held| held.incoming).collect();
        if incoming.iter().any(|one| one.file.time_ms != NEW) {
            // The buckets have filled since the walk began.
            self.evicting.refresh().await?;
        }

        let skipped =
            self.evicting.skipped(&incoming, self.prefix, |item, now| self.key_time_ms(item, now)).await?;
        Ok(self.held.drain(..).map(PackedCandidate::into_candidate).zip(skipped))
    }

    /// Dates a stored key by the clock of this machine. `node_now` is the time on the node that listed it.
    fn key_time_ms(&self, item: &Item, node_now: Option<WallTime>) -> u64 {
        let local = item.key.strip_prefix(self.prefix).and_then(|name| {
            self.roots.iter().map(|root| root.join(OsStr::from_bytes(name))).find_map(|path| {
                let file = path.metadata().ok().filter(|file| file.len() == item.meta.size)?;
                Some(file_time_ms(&path, file.modified().ok()?))
            })
        });

        match (local, item.written.zip(node_now)) {
            (Some(time_ms), _) => time_ms,
            (None, Some((written, now))) if written.ms.min(now.ms) >= rules::board::CLOCK_SET_FROM_MS => {
                // The clocks may differ, so only the value's age is taken from the node.
                millis(SystemTime::now()).saturating_sub(now.ms.saturating_sub(written.ms))
            }
            // A board's clock was not set, so the age is unknown.
            (None, Some(_)) => NEW,
            // Only the first release wrote values without a timestamp.
            (None, None) => 0,
        }
    }
}

/// Returns whether a file is so young that a watch never skips it.
pub fn is_recent(path: &Path, modified: SystemTime) -> bool {
    file_time_ms(path, modified) >= millis(SystemTime::now() - RECENT)
}

/// Dates a file by its modification time. If that is before 1990 or in the future, uses the inode's change
/// time, which approximates when the file arrived.
fn file_time_ms(path: &Path, modified: SystemTime) -> u64 {
    let modified_ms = millis(modified);
    let now_ms = millis(SystemTime::now());
    if (MODIFIED_MIN_MS..=now_ms).contains(&modified_ms) {
        return modified_ms;
    }
    let changed_ms =
        path.metadata().map(|file| file.ctime().saturating_mul(1_000) + file.ctime_nsec() / 1_000_000);
    changed_ms.ok().and_then(|ms| u64::try_from(ms).ok()).map_or(now_ms, |ms| ms.min(now_ms))
}

fn millis(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(NEW))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_times_count_from_the_arrival() {
        let path = std::env::current_exe().unwrap();
        let now = SystemTime::now();
        let yesterday = now - Duration::from_secs(86_400);
        let tomorrow = now + Duration::from_secs(86_400);
        assert_eq!(file_time_ms(&path, yesterday), millis(yesterday));
        let arrived_s = path.metadata().unwrap().ctime() as u64;
        assert_eq!(
            [UNIX_EPOCH, tomorrow].map(|modified| file_time_ms(&path, modified) / 1_000),
            [arrived_s; 2]
        );
    }

    #[test]
    fn held_files_share_their_root_and_come_back_unchanged() {
        let incoming = IncomingFile { bucket: 0, file: DatedFile { bytes: 1, time_ms: 2 }, needs_disk: true };
        let files = [("a/1", "/in/a/1"), ("b/2", "/in/b/2"), ("3", "3"), ("c/4", "other/c//4")].map(
            |(name, path)| LocalFile {
                name: name.into(),
                path: path.into(),
                size: 5,
                modified: SystemTime::now(),
            },
        );

        let mut held = Vec::new();
        for file in &files {
            held.push(PackedCandidate::new(incoming, (file.clone(), None), held.last()));
        }

        assert!(Arc::ptr_eq(&held[0].path_start, &held[1].path_start));
        assert_eq!(held.into_iter().map(|held| held.into_candidate().0).collect::<Vec<_>>(), files);
    }
}

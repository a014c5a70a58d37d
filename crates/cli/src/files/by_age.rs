//! Puts the files for a bucket that deletes its oldest in order of their age, and picks those to skip (`eviction`).
//!
//! A file's age is its modification time. A stored key has the age of its file here, if it has one, and otherwise
//! that of its write.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    os::unix::ffi::OsStrExt as _,
    path::PathBuf,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use crate::files::{
    eviction::{Dated, Evicting, Incoming, NEW},
    walk::LocalFile,
};
use client::{Client, Error, Item};

/// Files that are put in order at a time. Each takes a few hundred bytes of memory.
const FILES_MAX: usize = 200_000;
/// Folders in which the files of stored keys are looked for.
const ROOTS_MAX: usize = 16;
/// A file this young is new, whatever the clocks of the boards say.
const RECENT: Duration = Duration::from_secs(600);
/// 2020. A board that dates a write earlier does not know the time.
const PLAUSIBLE_MS: u64 = 1_577_836_800_000;

/// A file, and what is stored under its key.
pub type Candidate = (LocalFile, Option<Item>);

pub struct ByAge<'a> {
    prefix: &'a [u8],
    evicting: Evicting<'a>,
    held: Vec<(Incoming, Candidate)>,
    roots: BTreeSet<PathBuf>,
}

impl<'a> ByAge<'a> {
    pub async fn new(client: &'a Client, prefix: &'a [u8]) -> Result<ByAge<'a>, Error> {
        let evicting = Evicting::find(client).await?;
        Ok(ByAge { prefix, evicting, held: Vec::new(), roots: BTreeSet::new() })
    }

    /// Holds the file back if it would make such a bucket grow, and otherwise returns it.
    pub fn hold(&mut self, (file, there): Candidate) -> Option<Candidate> {
        let Some(bucket) = self.evicting.bucket_of(&[self.prefix, &file.name].concat(), file.size) else {
            return Some((file, there));
        };
        if self.roots.len() < ROOTS_MAX {
            let depth = file.name.split(|byte| *byte == b'/').count();
            self.roots.extend(file.path.ancestors().nth(depth).map(PathBuf::from));
        }
        let bytes = file.size.saturating_sub(there.as_ref().map_or(0, |there| there.meta.size));
        if bytes == 0 {
            return Some((file, there));
        }
        let is_old = file.modified.elapsed().is_ok_and(|age| age > RECENT);
        let time_ms = if is_old { millis(file.modified) } else { NEW };
        self.held.push((Incoming { bucket, file: Dated { bytes, time_ms } }, (file, there)));
        None
    }

    pub fn is_full(&self) -> bool {
        self.held.len() >= FILES_MAX
    }

    /// Returns the files that were held back, the oldest first, each with whether it would evict newer ones.
    pub async fn release(&mut self) -> Result<Vec<(Candidate, bool)>, Error> {
        let mut held = std::mem::take(&mut self.held);
        held.sort_by_key(|(_, (file, _))| file.modified);
        let incoming: Vec<Incoming> = held.iter().map(|(incoming, _)| *incoming).collect();
        if incoming.iter().any(|one| one.file.time_ms != NEW) {
            // The buckets have filled since the walk began.
            self.evicting.refresh().await?;
        }
        let skipped = self.evicting.skipped(&incoming, self.prefix, |item| self.time_of(item)).await?;
        Ok(held.into_iter().map(|(_, candidate)| candidate).zip(skipped).collect())
    }

    fn time_of(&self, item: &Item) -> u64 {
        let local = item.key.strip_prefix(self.prefix).and_then(|name| {
            let files =
                self.roots.iter().filter_map(|root| root.join(OsStr::from_bytes(name)).metadata().ok());
            files.filter(|file| file.len() == item.meta.size).find_map(|file| file.modified().ok())
        });
        match (local, item.written) {
            (Some(modified), _) => millis(modified),
            (None, Some(written)) if written.ms >= PLAUSIBLE_MS => written.ms,
            (None, Some(_)) => NEW,
            // Only the first release wrote values without a time.
            (None, None) => 0,
        }
    }
}

fn millis(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(NEW))
}

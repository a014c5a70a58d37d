//! Verifies one blob on the disk, at idle I/O priority where possible, and caches its block checksums.

use std::{sync::Arc, time::Duration};

use replica::state::BlobRef;
use storage::{BlobHash, BlockChecksums};
use tokio::{task::spawn_blocking, time::sleep};

use crate::{
    blobs::local::{LocalBlobs, VerifyingReader, on_disk, report_damage},
    monitoring::counters::Counters,
    space::disk::Disk,
};

/// From `linux/ioprio.h`, which libc lacks.
const IOPRIO_WHO_PROCESS: libc::c_int = 1;
const IOPRIO_IDLE: libc::c_int = 3 << 13;
/// Stands for the calling thread.
const SELF: libc::c_int = 0;

/// The result of verifying a blob.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlobStatus {
    Intact,
    Damaged,
    /// The blob is not on this disk, or could not be read for a reason that says nothing about the disk.
    Unread,
}

/// Verifies the blobs on this disk.
pub struct BlobChecker {
    pub blobs: Arc<LocalBlobs>,
    pub disk: Arc<Disk>,
    pub counts: Arc<Counters>,
}

impl BlobChecker {
    /// Compares a blob on the disk with its hash, and reports it if it is damaged. `pace` gets the size of each
    /// chunk that was read, and returns how long to wait before the next one.
    pub async fn check(&self, blob: BlobRef, mut pace: impl FnMut(u64) -> Duration + Send) -> BlobStatus {
        let files = self.blobs.files.clone();
        let hash = BlobHash(blob.hash);
        let mut next =
            on_disk(hash, move || at_idle_priority(|| VerifyingReader::uncached(&files, blob))).await;

        // Each iteration reads one chunk. The reader moves to a blocking thread and back in `next`.
        loop {
            let mut reader = match next {
                Ok(Some(reader)) => reader,
                Ok(None) => return BlobStatus::Unread,
                Err(error @ storage::Error::Corrupt { .. }) => {
                    report_damage(&self.blobs, hash, error).await;
                    return BlobStatus::Damaged;
                }
                Err(error) => {
                    log::debug!(blob:% = hash, error:%; "a blob cannot be verified now");
                    return BlobStatus::Unread;
                }
            };

            let step = on_disk(hash, move || {
                let chunk = at_idle_priority(|| reader.next())?;
                Ok((chunk.map(|chunk| chunk.len() as u64), reader))
            });
            next = match step.await {
                Ok((None, reader)) => {
                    self.save_checksums(&reader).await;
                    self.counts.blobs_verified.add_one();
                    return BlobStatus::Intact;
                }
                Ok((Some(bytes), reader)) => {
                    let pause = pace(bytes);
                    if !pause.is_zero() {
                        sleep(pause).await;
                    }
                    Ok(Some(reader))
                }
                Err(error) => Err(error),
            };
        }
    }

    /// Caches the block checksums that `reader` has computed, if they are worth saving and the disk has
    /// space. A failure is ignored.
    async fn save_checksums(&self, reader: &VerifyingReader) {
        if let Some(checksums) = reader.new_checksums().filter(BlockChecksums::is_worth_saving)
            && !self.disk.is_full()
        {
            let files = self.blobs.files.clone();
            let _ = spawn_blocking(move || files.save_checksums(&checksums)).await;
        }
    }

    /// Removes the checksums that a power cut or an older version has left without their blobs.
    pub async fn remove_orphaned_checksums(&self) {
        let files = self.blobs.files.clone();
        let _ = spawn_blocking(move || at_idle_priority(|| files.remove_orphaned_checksums())).await;
    }
}

/// Runs `work` at idle I/O priority, if the system and the disk's scheduler support that.
pub fn at_idle_priority<T>(work: impl FnOnce() -> T) -> T {
    let previous_priority = io_priority();
    let is_idle = set_io_priority(IOPRIO_IDLE);
    let result = work();
    // The thread does other work afterwards.
    if is_idle {
        set_io_priority(previous_priority);
    }
    result
}

/// Returns the I/O priority of the calling thread, or 0 if it cannot be read.
#[allow(unsafe_code)]
fn io_priority() -> libc::c_int {
    // SAFETY: the call takes two numbers, and returns one.
    let priority = unsafe { libc::syscall(libc::SYS_ioprio_get, IOPRIO_WHO_PROCESS, SELF) };
    libc::c_int::try_from(priority).unwrap_or(0).max(0)
}

/// Sets the I/O priority of the calling thread, and returns whether that succeeded.
#[allow(unsafe_code)]
fn set_io_priority(priority: libc::c_int) -> bool {
    // SAFETY: the call takes three numbers.
    unsafe { libc::syscall(libc::SYS_ioprio_set, IOPRIO_WHO_PROCESS, SELF, priority) == 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_work_itself_has_idle_priority() {
        let before = io_priority();
        let meanwhile = at_idle_priority(io_priority);
        assert!(meanwhile == IOPRIO_IDLE || !set_io_priority(before), "{meanwhile:#x}");
        assert_eq!(io_priority(), before);
    }
}

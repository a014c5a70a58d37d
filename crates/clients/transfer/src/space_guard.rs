//! Keeps our own jobs from filling the disk of a board's node, which would make all boards evict their oldest pictures.
//!
//! A job that writes to that file system sums up its new bytes before its first write, and stops unless they fit above
//! the point at which eviction begins.

use std::{
    fs::File,
    path::{Path, PathBuf},
};

use client::{Error, Kind, hash_of};
use proto::v1::StatusResponse;
use tokio::task::spawn_blocking;

use crate::{
    names::{LocalTarget, target_of},
    text::{clean, size},
};

/// A job that adds less than this always runs, because a cluster with cameras is always about to evict.
pub const SMALL_JOB_BYTES: u64 = 64 << 20;
/// What the smallest file takes on a board's file system.
const BLOCK_BYTES: u64 = 4 << 10;

/// The limit for a job whose target is on the file system of a node's data, in a cluster that evicts.
#[derive(Clone, Debug)]
pub struct SpaceGuard {
    target: PathBuf,
    node_name: String,
    headroom_bytes: u64,
    margin_bytes: u64,
}

impl SpaceGuard {
    /// Returns the guard for `target`, or `None` if none of these nodes would evict for files that are written there.
    pub fn among(statuses: &[StatusResponse], target: &Path) -> Option<SpaceGuard> {
        let file_system = rules::board::file_system_id(target)?;
        let guards = statuses.iter().filter_map(|status| {
            let disk =
                status.space.as_ref()?.data_disk.as_ref().filter(|disk| disk.file_system == file_system)?;
            Some(SpaceGuard {
                target: target.into(),
                node_name: clean(&status.name),
                headroom_bytes: disk.headroom_bytes,
                margin_bytes: disk.margin_bytes,
            })
        });
        guards.min_by_key(|guard| guard.headroom_bytes)
    }

    /// Fails unless a job that adds `new_bytes` once fits, or is small.
    pub fn check_job(&self, new_bytes: u64) -> Result<(), Error> {
        if new_bytes < SMALL_JOB_BYTES || new_bytes <= self.headroom_bytes {
            return Ok(());
        }
        Err(self.refusal(&format!(
            "{} more, where only {} are left,",
            size(new_bytes),
            size(self.headroom_bytes)
        )))
    }

    /// Fails unless a job that never ends can add `new_bytes` more. It must leave the space that each eviction frees,
    /// or it would take that again and again. The error has no figures, so that it stays the same.
    pub fn check_endless_job(&self, new_bytes: u64) -> Result<(), Error> {
        let fits = new_bytes.max(1) <= self.headroom_bytes.saturating_sub(self.margin_bytes);
        if fits { Ok(()) } else { Err(self.refusal("more files")) }
    }

    fn refusal(&self, what: &str) -> Error {
        let message = format!(
            "{} is on the disk of the node {}, so writing {what} would make all boards delete their oldest pictures",
            self.target.display(),
            self.node_name,
        );
        Error::new(
            Kind::File,
            message,
            "write to another disk, such as a USB disk, or do this on your computer",
        )
    }
}

/// Returns how much space it takes to give `folder` a file of this size and hash for `name`, a key without the folder's
/// prefix. A file with other contents is replaced only once the new one is complete beside it, unless the job
/// `keeps_existing` files.
pub async fn growth_bytes(
    folder: &Path,
    name: &[u8],
    size: u64,
    hash: Option<[u8; 32]>,
    keeps_existing: bool,
) -> u64 {
    let Ok(LocalTarget::File(path)) = target_of(name) else { return 0 };
    let path = folder.join(path);

    let stays = spawn_blocking(move || {
        let has_hash = || hash.is_some() && File::open(&path).and_then(hash_of).ok() == hash;
        path.metadata().is_ok_and(|old| keeps_existing || old.is_file() && old.len() == size && has_hash())
    });
    let stays = stays.await.expect("reading a file does not panic");
    if stays { 0 } else { size.div_ceil(BLOCK_BYTES).saturating_mul(BLOCK_BYTES) }
}

#[cfg(test)]
mod tests {
    use proto::v1::{DataDisk, SpaceFindings};

    use super::*;

    const MIB: u64 = 1 << 20;

    /// Returns the status of a node whose data is at `data_dir`.
    fn node(data_dir: &Path, headroom_bytes: u64) -> StatusResponse {
        let file_system = rules::board::file_system_id(data_dir).unwrap();
        let data_disk = Some(DataDisk { file_system, headroom_bytes, margin_bytes: 10 * MIB });
        let space = Some(SpaceFindings { data_disk, ..SpaceFindings::default() });
        StatusResponse { space, ..StatusResponse::default() }
    }

    #[test]
    fn only_the_disk_of_a_node_that_evicts_is_guarded() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("not/yet");
        assert!(
            SpaceGuard::among(&[node(Path::new("/proc"), 0), StatusResponse::default()], &target).is_none()
        );
        assert!(SpaceGuard::among(&[node(dir.path(), 0)], &target).is_some());

        let link = dir.path().join("link");
        std::os::unix::fs::symlink("/proc/not-yet", &link).unwrap();
        assert!(SpaceGuard::among(&[node(Path::new("/proc"), 0)], &link).is_some());
    }

    #[test]
    fn a_job_must_fit_unless_it_is_small_and_ends() {
        let dir = tempfile::tempdir().unwrap();
        let guard =
            |headroom_bytes| SpaceGuard::among(&[node(dir.path(), headroom_bytes)], dir.path()).unwrap();

        assert!(guard(0).check_job(SMALL_JOB_BYTES - 1).is_ok());
        assert_eq!(guard(0).check_job(SMALL_JOB_BYTES).unwrap_err().kind, Kind::File);
        assert_eq!([100, 101].map(|mib| guard(100 * MIB).check_job(mib * MIB).is_ok()), [true, false]);
        assert_eq!([90, 91].map(|mib| guard(100 * MIB).check_endless_job(mib * MIB).is_ok()), [true, false]);
        assert!(guard(10 * MIB).check_endless_job(0).is_err(), "the next picture would not fit");
    }

    #[tokio::test]
    async fn only_unchanged_and_kept_files_take_no_space() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("old"), [0; 5_000]).unwrap();

        for (name, bytes, blocks, blocks_if_kept) in [
            ("old", &[0; 5_000][..], 0, 0),
            ("old", &[1; 5_000], 2, 0),
            ("old", &[0; 9_000], 3, 0),
            ("new", &[0], 1, 1),
        ] {
            let hash = Some(blake3::hash(bytes).into());
            let growth = |keeps| growth_bytes(dir.path(), name.as_bytes(), bytes.len() as u64, hash, keeps);
            assert_eq!(growth(false).await, blocks * BLOCK_BYTES);
            assert_eq!(growth(true).await, blocks_if_kept * BLOCK_BYTES);
        }
    }
}

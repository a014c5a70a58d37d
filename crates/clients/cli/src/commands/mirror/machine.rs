//! What the layers need of this machine: its clock, a sync of its disks, and temporary folders in memory,
//! which spare the SD card.

use std::{env, io, path::PathBuf, time::UNIX_EPOCH};

use tempfile::TempDir;

use client::Error;

/// The size limit for a batch that is *staged* in memory. A single file above it is streamed instead.
pub const STAGED_MAX_BYTES: u64 = 12 << 20;

pub fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

/// Syncs all file systems of this machine. rclone syncs nothing, and a remote may wrap any local disk.
pub async fn sync_disks() {
    tokio::task::spawn_blocking(rustix::fs::sync).await.expect("syncing does not panic");
}

/// Creates a private folder in the runtime directory of the systemd service or the login session (below
/// `/run`), or in `/dev/shm` if there is none.
pub fn temp_dir_in_memory() -> Result<TempDir, Error> {
    let runtime_dirs =
        ["RUNTIME_DIRECTORY", "XDG_RUNTIME_DIR"].into_iter().filter_map(env::var_os).map(PathBuf::from);
    let parent = runtime_dirs.into_iter().find(|path| path.is_dir()).unwrap_or_else(|| "/dev/shm".into());

    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    tempfile::Builder::new()
        .prefix("rusty-kv-mirror-")
        .permissions(private)
        .tempdir_in(parent)
        .map_err(cannot_stage)
}

/// Wraps an I/O error from such a temporary folder.
pub fn cannot_stage(error: io::Error) -> Error {
    Error::file("cannot keep a batch in memory", error)
}

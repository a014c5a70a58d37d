//! Temporary folders in memory, so that a mirror does not wear the card.

use std::{env, io, path::PathBuf};

use tempfile::TempDir;

use client::Error;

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

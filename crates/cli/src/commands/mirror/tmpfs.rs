//! Temporary folders in memory, so that a mirror does not wear the card.

use std::{env, io, path::PathBuf};

use tempfile::TempDir;

use client::Error;

/// Below `/run` in a service or a session.
pub fn temp_dir_in_memory() -> Result<TempDir, Error> {
    let named =
        ["RUNTIME_DIRECTORY", "XDG_RUNTIME_DIR"].into_iter().filter_map(env::var_os).map(PathBuf::from);
    let parent = named.into_iter().find(|path| path.is_dir()).unwrap_or_else(|| "/dev/shm".into());
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    tempfile::Builder::new()
        .prefix("rusty-kv-mirror-")
        .permissions(private)
        .tempdir_in(parent)
        .map_err(cannot_stage)
}

pub fn cannot_stage(error: io::Error) -> Error {
    Error::file("cannot keep a batch in memory", error)
}

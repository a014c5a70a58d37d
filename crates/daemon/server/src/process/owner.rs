//! The user as which a node, or a command beside it, works on a data directory.
//!
//! The service runs as a user of its own. If root repaired its directory or started the node by hand, this
//! would leave files of root that the service cannot open. So root works as the directory's owner.

use std::{fs, io, os::unix::fs::MetadataExt as _, path::Path};

use rustix::{
    process::{Gid, Uid, geteuid},
    thread::{set_thread_gid, set_thread_groups, set_thread_uid},
};

/// Switches from root to the user and group that own `data_dir`. Does nothing if the process is not root.
///
/// Call this before there is a second thread: each thread has a user of its own, inherited from the thread
/// that starts it.
pub fn work_as_owner_of(data_dir: &Path) -> io::Result<()> {
    // If the directory does not exist yet, the user that creates it will own it.
    let Ok(owner) = fs::metadata(data_dir) else { return Ok(()) };
    if !geteuid().is_root() || owner.uid() == 0 {
        return Ok(());
    }

    // The user comes last, because only root may change the groups.
    let gid = Gid::from_raw(owner.gid());
    set_thread_groups(&[gid])?;
    set_thread_gid(gid)?;
    set_thread_uid(Uid::from_raw(owner.uid()))?;
    Ok(())
}

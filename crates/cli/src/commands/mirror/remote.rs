//! The remote, as far as this board's credential lets it see: which names are taken, and whether the *marker*
//! is there, the file that identifies the mirror's copy.
//!
//! A *probe* is a small test file, which is written where the credential may not look names up.
//!
//! A name is free only if a lookup has succeeded and has not found it.

use std::{
    cell::Cell,
    collections::HashMap,
    fs::File,
    io::{self, Write as _},
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use super::{
    rclone::{LOOKUP_NAMES_MAX, Rclone, ReadOutcome, UploadSource},
    rclone_log::{FileVerdict, RcloneResult, is_denied, remote_error},
    tmpfs::{cannot_stage, temp_dir_in_memory},
};
use client::Error;

const PROBE_NAME: &str = ".rusty-kv-mirror";
const PROBE_TEXT: &str = "rusty-kv mirror writes this file to test the remote. You can delete it.\n";
/// A name under which nothing is ever written. Looking it up tests the remote.
const FREE_NAME: &str = ".rusty-kv-mirror-free";
const MARKER_TEXT: &str =
    "rusty-kv mirror recognizes its copy by this file. You can delete it after a day.\n";
/// The modification time of every probe. It is fixed, so that the role `add` recognizes a repeated probe.
const PROBE_TIME: Duration = Duration::from_secs(1_700_000_000);

/// The rights that the credential has at the remote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoteAccess {
    /// Lookups work, so a name can be checked before it is written.
    Read,
    /// The role `add` of rusty-kv, which refuses a taken name, and says whether size and time are the same.
    Add,
    /// Lookups are denied, and a write may replace a file.
    Blind,
}

/// Maps each taken name to its file's size, and each name whose lookup has failed to the reason. Free names
/// are absent.
pub type Lookups = HashMap<String, Result<i64, String>>;

/// A destination, with the access that this board has to it.
pub struct Remote<'a> {
    pub rclone: &'a Rclone,
    access: Cell<RemoteAccess>,
}

impl<'a> Remote<'a> {
    pub fn new(rclone: &'a Rclone) -> Remote<'a> {
        Remote { rclone, access: RemoteAccess::Read.into() }
    }

    /// Returns the access that the last call of `probe` has found, or `Read` before the first.
    pub fn access(&self) -> RemoteAccess {
        self.access.get()
    }

    /// Finds out which access the credential has. Fails unless the remote responds.
    pub async fn probe(&self) -> Result<(), Error> {
        let access = match self.rclone.look_up(&[FREE_NAME.into()]).await? {
            Ok(_) => RemoteAccess::Read,
            Err(why) if is_denied(&why) => self.probe_by_writing().await?,
            Err(why) => return Err(remote_error(&why)),
        };
        self.access.set(access);
        Ok(())
    }

    /// Tells `Add` from `Blind` by whether the remote refuses to replace a probe.
    async fn probe_by_writing(&self) -> Result<RemoteAccess, Error> {
        // The first write may only create the file.
        for _ in 0..2 {
            if matches!(self.write_probe(PROBE_NAME).await?, FileVerdict::Refused { .. }) {
                return Ok(RemoteAccess::Add);
            }
        }
        Ok(RemoteAccess::Blind)
    }

    async fn write_probe(&self, name: &str) -> Result<FileVerdict, Error> {
        let folder = temp_dir_in_memory()?;
        let file = create_file(&folder.path().join(name), PROBE_TEXT).map_err(cannot_stage)?;
        file.set_modified(UNIX_EPOCH + PROBE_TIME).map_err(cannot_stage)?;
        self.rclone.add(UploadSource::Folder(folder.path())).await?.require(name)
    }

    /// Writes files in the way that `access` allows. With [`RemoteAccess::Read`], the caller must have found
    /// the names free.
    pub async fn write(&self, access: RemoteAccess, source: UploadSource<'_>) -> Result<RcloneResult, Error> {
        match access {
            RemoteAccess::Read => self.rclone.write_unchecked(source).await,
            RemoteAccess::Add | RemoteAccess::Blind => self.rclone.add(source).await,
        }
    }

    /// Looks up any number of names. A name whose lookup fails does not affect the others.
    pub async fn look_up(&self, names: &[String]) -> Result<Lookups, Error> {
        let mut lookups = Lookups::new();
        let mut groups: Vec<_> = names.chunks(LOOKUP_NAMES_MAX).collect();
        while let Some(group) = groups.pop() {
            match (self.rclone.look_up(group).await?, group) {
                (Ok(sizes), _) => lookups.extend(sizes.into_iter().map(|(name, size)| (name, Ok(size)))),
                (Err(why), [name]) => {
                    // Blame the name only if the remote still answers other lookups.
                    self.rclone.look_up(&[FREE_NAME.into()]).await?.map_err(|why| remote_error(&why))?;
                    lookups.insert(name.clone(), Err(why));
                }
                // One bad name fails the whole run, and rclone does not say which, so try each half.
                (Err(_), _) => groups.extend(group.chunks(group.len().div_ceil(2))),
            }
        }
        Ok(lookups)
    }

    /// Returns whether a file exists under each of the names. Fails if any lookup does.
    pub async fn has_all(&self, names: &[String]) -> Result<bool, Error> {
        for group in names.chunks(LOOKUP_NAMES_MAX) {
            let sizes = self.rclone.look_up(group).await?.map_err(|why| remote_error(&why))?;
            if !group.iter().all(|name| sizes.contains_key(name)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub async fn write_marker(&self, name: &str) -> Result<(), Error> {
        let folder = temp_dir_in_memory()?;
        create_file(&folder.path().join(name), MARKER_TEXT).map_err(cannot_stage)?;
        self.write(self.access(), UploadSource::Folder(folder.path())).await?.require(name)?;
        sync_disks().await;
        Ok(())
    }

    /// Returns whether the remote has this marker, or `None` if the credential cannot tell.
    pub async fn has_marker(&self, name: &str) -> Result<Option<bool>, Error> {
        match self.access() {
            RemoteAccess::Read => match self.rclone.read(name, MARKER_TEXT.len() as u64).await? {
                ReadOutcome::Hash(hash) => Ok(Some(hash == blake3::hash(MARKER_TEXT.as_bytes()))),
                ReadOutcome::Damaged => Ok(Some(false)),
                ReadOutcome::Withheld => self.has_all(&[name.into()]).await.map(Some),
                ReadOutcome::Failed(why) => Err(remote_error(&why)),
            },
            // A probe under the marker's name is refused as different only if the marker is there. Otherwise
            // the probe is stored, and later attempts are refused as the same.
            RemoteAccess::Add => {
                Ok(Some(self.write_probe(name).await? == FileVerdict::Refused { is_same: false }))
            }
            RemoteAccess::Blind => Ok(None),
        }
    }
}

/// Syncs all file systems of this machine. rclone syncs nothing, and a remote may wrap any local disk.
pub async fn sync_disks() {
    tokio::task::spawn_blocking(rustix::fs::sync).await.expect("syncing does not panic");
}

/// Writes a local file, and creates its folders if necessary.
fn create_file(path: &Path, text: &str) -> io::Result<File> {
    std::fs::create_dir_all(path.parent().unwrap_or(path))?;
    let mut file = File::create(path)?;
    file.write_all(text.as_bytes())?;
    atomic_file::close_duplicate(&file)?;
    Ok(file)
}

//! Stores, looks up and reads files at the *remote*, rclone's destination, as far as this board's credential
//! allows. Only [`Remote`] chooses the [`Driver`] of rclone: [`runs`], or the daemon [`rcd`].
//!
//! A *marker* is the file that identifies the mirror's copy. A *probe* is a small test file, which is written
//! where the credential may not look names up.
//!
//! A name is free only if a lookup has succeeded and has not found it.

mod common;
mod rcd;
mod runs;

use std::{
    cell::Cell,
    collections::HashMap,
    fs::File,
    io::{self, Write as _},
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

pub use self::common::disk::LocalDisk;
pub use self::common::rclone_log::{
    FileVerdict, RcloneResult, UploadSource, is_below_file, is_length_rejected, is_refused, is_remote_error,
    remote_error,
};
pub use self::runs::{LOOKUP_NAMES_MAX, ReadOutcome};
use self::{
    common::disk::{self, DiskJob},
    common::rclone_log::{is_denied, is_root_denied},
    rcd::{PartWriter, Session},
    runs::{ADD, Rclone, WRITE_UNCHECKED},
};
use super::machine::{cannot_stage, sync_disks, temp_dir_in_memory};
use crate::terminal::{console::Console, text::clean};
use client::{Error, Kind};

const PROBE_NAME: &str = ".rusty-kv-mirror";
const PROBE_TEXT: &str = "rusty-kv mirror writes this file to test the remote. You can delete it.\n";
/// A name under which nothing is ever written. Looking it up tests the remote.
const FREE_NAME: &str = ".rusty-kv-mirror-free";
const MARKER_TEXT: &str =
    "rusty-kv mirror recognizes its copy by this file. You can delete it after a day.\n";
/// The modification time of every probe. It is fixed, so that the role `add` recognizes a repeated probe.
const PROBE_TIME: Duration = Duration::from_secs(1_700_000_000);
/// The shortest wait after a refused connection. `ufw limit` counts the attempts of the last 30 seconds,
/// including the refused ones.
const REFUSED_PAUSE: Duration = Duration::from_secs(35);
/// The most that is randomly added to that wait, so that the mirrors of a house do not all retry at once.
const REFUSED_JITTER_MS: u64 = 30_000;
const REFUSED_RETRIES: u32 = 2;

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

/// The way in which rclone is driven for a destination.
enum Driver {
    /// Each request is one run of rclone. This is for every destination but a file server or a local disk.
    Runs,
    /// A session with the daemon makes the requests to a file server or a local disk. Runs remain for the
    /// writes of a credential that may not look names up, and for a read that has failed in the session.
    Rcd { session: Box<Session>, part_writer: PartWriter },
}

/// A destination, with the access that this board has to it.
pub struct Remote {
    rclone: Rclone,
    driver: Driver,
    access: Cell<RemoteAccess>,
    /// The name of the `crypt` remote, if anybody has its key.
    weak_remote: Option<String>,
}

impl Remote {
    /// Sets up the destination `to` without contacting it, and warns if its password is short. Fails if
    /// rclone is missing, or rejects `bwlimit`. Without a `config`, rclone chooses its configuration file.
    pub async fn new(
        to: String,
        bwlimit: Option<String>,
        config: Option<PathBuf>,
        console: &Console,
    ) -> Result<Remote, Error> {
        let (rclone, destination) = Rclone::find(to, bwlimit, config).await?;
        if let Some(name) = &destination.short_password_remote {
            console.warn(&format!(
                "rusty-kv: warning: the remote {} may have a weak key, which others could guess: its password is \
                 short, or was stored without --obscure. See docs/upgrading.md#replace-a-weak-key",
                clean(name)
            ));
        }

        let server = destination.file_server;
        let driver = if server.is_some() || rclone.disk.is_some() {
            let session = Session::new(rclone.root(), rclone.command(), rclone.disk.clone(), server);
            Driver::Rcd { session: Box::new(session), part_writer: PartWriter::default() }
        } else {
            Driver::Runs
        };
        Ok(Remote { rclone, driver, access: RemoteAccess::Read.into(), weak_remote: destination.weak_remote })
    }

    /// Fails if anybody has the encryption key. No file of the cluster may be sent then, but the copy may be
    /// read.
    pub fn check_key(&self) -> Result<(), Error> {
        let Some(name) = &self.weak_remote else { return Ok(()) };
        Err(Error::new(
            Kind::Rejected,
            format!(
                "the remote {} has a weak key, with which anybody can read the copy, so no file is sent: its \
                 password is very short, or was stored without --obscure",
                clean(name)
            ),
            "make a new copy with a new password, and then end this mirror: docs/upgrading.md#replace-a-weak-key",
        ))
    }

    /// Checks the destination, and returns its driver.
    async fn checked_driver(&self) -> Result<&Driver, Error> {
        self.rclone.check_destination().await?;
        Ok(&self.driver)
    }

    /// Runs `check` on the destination's disk. Always succeeds for a destination on another machine.
    pub async fn check_disk(&self, check: DiskJob) -> Result<(), Error> {
        disk::run(&self.rclone.disk, check).await
    }

    /// Returns the destination's folder if it is on this machine.
    pub fn local_folder(&self) -> Option<&std::path::Path> {
        self.rclone.disk.as_deref().map(LocalDisk::folder)
    }

    /// Returns the access that the last call of `probe` has found, or `Read` before the first.
    pub fn access(&self) -> RemoteAccess {
        self.access.get()
    }

    pub fn can_read(&self) -> bool {
        self.access() == RemoteAccess::Read
    }

    /// Finds out which access the credential has. Fails unless the remote responds.
    pub async fn probe(&self) -> Result<(), Error> {
        let access = match self.look_up_group(&[FREE_NAME.into()]).await? {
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
        self.write(RemoteAccess::Add, UploadSource::Folder(folder.path())).await?.require(name)
    }

    /// Writes files in the way that `access` allows. With [`RemoteAccess::Read`], the caller must have found
    /// the names free.
    pub async fn write(&self, access: RemoteAccess, source: UploadSource<'_>) -> Result<RcloneResult, Error> {
        if access != RemoteAccess::Read {
            let run = self.rclone.copy(ADD, source).await?;
            if !run.error.as_deref().is_some_and(is_root_denied) {
                return Ok(run);
            }
        }
        // This is also the fallback if rclone does not start with `ADD`.
        match self.checked_driver().await? {
            Driver::Runs => self.rclone.copy(WRITE_UNCHECKED, source).await,
            Driver::Rcd { session, part_writer } => Box::pin(part_writer.write(session, source)).await,
        }
    }

    /// Looks the name up and writes the file in one step, where that saves requests. `None` means that the
    /// caller must use `look_up` and `write` instead.
    pub async fn write_if_free(&self, file: &Path, name: &str) -> Result<Option<FileVerdict>, Error> {
        match self.driver {
            Driver::Runs => {
                let run = self.rclone.write_if_free(file, name).await?;
                Ok(run.verdict(&file.file_name().unwrap_or_default().to_string_lossy()))
            }
            Driver::Rcd { .. } => Ok(None),
        }
    }

    /// Deletes the temporary files that interrupted transfers have left on a file server or a disk.
    pub async fn delete_stale_parts(&self) -> Result<(), Error> {
        match self.checked_driver().await? {
            Driver::Runs => Ok(()),
            Driver::Rcd { session, part_writer } => Box::pin(part_writer.delete_stale_parts(session)).await,
        }
    }

    /// Reads and hashes a file. `expected_bytes` only decides whether a session's other requests wait meanwhile.
    pub async fn read(&self, name: &str, expected_bytes: u64) -> Result<ReadOutcome, Error> {
        // The session does not say why a read has failed, so a run of rclone repeats it then.
        if let Driver::Rcd { session, .. } = self.checked_driver().await?
            && let Some(hash) = Box::pin(session.hash(name, expected_bytes)).await?
        {
            return Ok(ReadOutcome::Hash(hash));
        }
        self.rclone.read(name).await
    }

    /// Downloads at most [`LOOKUP_NAMES_MAX`] files into `folder`, if that is cheaper than reading each. The
    /// caller must `read` those that do not arrive.
    pub async fn prefetch(&self, names: &[String], folder: &Path) -> Result<(), Error> {
        if names.len() > 1 && matches!(self.driver, Driver::Runs) {
            self.rclone.fetch(names, folder).await
        } else {
            Ok(())
        }
    }

    /// Like [`Rclone::look_up`], but with this destination's driver.
    async fn look_up_group(&self, names: &[String]) -> Result<Result<HashMap<String, i64>, String>, Error> {
        match self.checked_driver().await? {
            Driver::Runs => self.rclone.look_up(names).await,
            Driver::Rcd { session, .. } => Box::pin(session.look_up(names)).await,
        }
    }

    /// Looks up any number of names. A name whose lookup fails does not affect the others.
    pub async fn look_up(&self, names: &[String]) -> Result<Lookups, Error> {
        let mut lookups = Lookups::new();
        let mut groups: Vec<_> = names.chunks(LOOKUP_NAMES_MAX).collect();
        while let Some(group) = groups.pop() {
            match (self.look_up_group(group).await?, group) {
                (Ok(sizes), _) => lookups.extend(sizes.into_iter().map(|(name, size)| (name, Ok(size)))),
                (Err(why), [name]) => {
                    // Blame the name only if the remote still answers other lookups.
                    self.look_up_group(&[FREE_NAME.into()]).await?.map_err(|why| remote_error(&why))?;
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
            let sizes = self.look_up_group(group).await?.map_err(|why| remote_error(&why))?;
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
            RemoteAccess::Read => match self.read(name, MARKER_TEXT.len() as u64).await? {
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

/// Returns how long to wait after a [refused](is_refused) connection.
pub fn refused_pause() -> Duration {
    REFUSED_PAUSE + Duration::from_millis(getrandom::u64().unwrap_or(0) % REFUSED_JITTER_MS)
}

/// Runs a request, and repeats it after a pause if the remote refuses the connection. This is for commands
/// that would otherwise have to start over.
pub async fn with_retries<T>(mut request: impl AsyncFnMut() -> Result<T, Error>) -> Result<T, Error> {
    for _ in 0..REFUSED_RETRIES {
        match request().await {
            Err(error) if is_refused(&error) => tokio::time::sleep(refused_pause()).await,
            result => return result,
        }
    }
    request().await
}

/// Writes a local file, and creates its folders if necessary.
fn create_file(path: &Path, text: &str) -> io::Result<File> {
    std::fs::create_dir_all(path.parent().unwrap_or(path))?;
    let mut file = File::create(path)?;
    file.write_all(text.as_bytes())?;
    atomic_file::close_duplicate(&file)?;
    Ok(file)
}

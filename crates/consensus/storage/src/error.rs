//! Errors of the disk and of the data found on it.

use std::{
    io,
    path::{Path, PathBuf},
};

use rustix::io::Errno;

/// The next step for a node that does not start because its files are damaged.
pub const DAMAGE_ADVICE: &str = "Keep the data directory, which may hold the only copy. If the other boards serve \
    without this one, move it away and join as a new node; otherwise run `sudo rusty-kv cluster recover --accept-loss`";

/// A fault of the disk, the file system or the data found there. None of these is a bug in this program.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A system call failed. `what` says what was tried, such as "cannot write".
    #[error("{what} {}: {source}", path.display())]
    Io { what: &'static str, path: PathBuf, source: io::Error },

    /// The database engine reported a failure. The caller remembers it: a failed write or sync is never tried
    /// again.
    #[error("{what}: {message}")]
    Engine { what: &'static str, message: String },

    /// Stored data is missing, or fails a checksum or a consistency check. `what` names the data.
    #[error("{what} is damaged: {detail}")]
    Corrupt { what: String, detail: String },

    /// RocksDB's own checks have found that files of the state are not as they were written. The log may be
    /// sound, and another node can then supply a copy of the state.
    #[error("the database in {} is damaged: {detail}", path.display())]
    DamagedTables { path: PathBuf, detail: String },

    /// One value of the state is damaged, and no copy of it is available. All other records can be read.
    #[error(
        "a value on this disk is damaged, and no board that responds has an intact copy; `rusty-kv status` \
             names its key ({detail})"
    )]
    DamagedValue { key: Vec<u8>, detail: String },

    /// A command needs an existing node, but the data directory is missing or holds none.
    #[error("no node lives in {}; name its directory with --data-dir", path.display())]
    Uninhabited { path: PathBuf },

    /// The data is in a format that only a newer version can read.
    #[error("{} was written by a newer rusty-kv (format {found}, this program knows up to {known}); install \
             the newer version again", path.display())]
    Newer { path: PathBuf, found: u8, known: u8 },

    /// Another process holds the lock of the data directory.
    #[error("{} is in use by another rusty-kvd; stop it first or give this one another \
             --data-dir", path.display())]
    Locked { path: PathBuf },

    /// The parts of a data directory do not belong together, or one of them is missing.
    ///
    /// `forgot` is true if the missing part can only have been lost by the disk. Otherwise parts of different
    /// nodes were mixed or a part is not mounted, and an operator must decide what to do.
    #[error("{} does not belong together: {detail}", path.display())]
    Foreign { path: PathBuf, detail: String, forgot: bool },

    /// The caller named another cluster than the directory's, which is called `name`.
    #[error("the cluster of {} is called \"{name}\"", path.display())]
    OtherName { path: PathBuf, name: String },

    /// The node has lost data that other nodes may rely on, and must not start under its id again.
    #[error("the node in {} must not come up under its id again: {reason}", path.display())]
    Suspect { path: PathBuf, reason: String },

    /// A recovery would keep no keys, and the new cluster would then delete the blobs.
    #[error(
        "the node in {dir} cannot be recovered: {why}; recover on another board, or restore a backup. Keep this \
         directory: large files lie in {dir}/blobs/", dir = path.display()
    )]
    Unrecoverable { path: PathBuf, why: String },

    /// The disk is full, or a quota is used up.
    #[error("no space left for {what} {}", path.display())]
    NoSpace { what: &'static str, path: PathBuf },

    /// The log does not reach this index, or no longer holds it: the log may have been truncated since the
    /// caller looked.
    #[error("the log holds no entry {index}")]
    NotInLog { index: u64 },

    /// The operation would discard data that other nodes may rely on.
    #[error("{} holds data: {detail}", path.display())]
    HoldsData { path: PathBuf, detail: String },
}

impl Error {
    /// Returns whether this error, met at startup, means that the disk has lost or damaged data.
    ///
    /// The node can then go on only under a new id, with its old files set aside. The exception is
    /// [`Error::DamagedTables`] with a sound log: there the caller first tries to replace only the state.
    pub fn is_amnesia(&self) -> bool {
        use Error::{Corrupt, DamagedTables, Foreign, Suspect};
        matches!(self, Corrupt { .. } | DamagedTables { .. } | Suspect { .. } | Foreign { forgot: true, .. })
    }

    /// Returns whether a read has failed because the data is missing or damaged, and not for a reason that says
    /// nothing about the data, such as a missing permission.
    pub(crate) fn is_damage(&self) -> bool {
        if let Error::Io { source, .. } = self {
            let errno = Errno::from_io_error(source);
            return matches!(errno, Some(Errno::NOENT | Errno::IO | Errno::BADMSG | Errno::UCLEAN));
        }
        matches!(self, Error::Corrupt { .. } | Error::DamagedTables { .. })
    }

    /// Returns a closure for `map_err` that converts the error of a failed call on `path`. `what` says what
    /// was tried ("cannot write"). A full disk becomes `NoSpace`.
    pub fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        move |source| match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Error::NoSpace { what: "writing", path: path.into() }
            }
            _ => Error::Io { what, path: path.into(), source },
        }
    }
}

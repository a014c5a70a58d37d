//! Errors of the disk and of the data found on it.

use std::{
    io,
    path::{Path, PathBuf},
};

/// A fault of the disk, the file system or the data found there. None of these is a bug in this program.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{what} {}: {source}", path.display())]
    Io { what: &'static str, path: PathBuf, source: io::Error },

    /// The database engine reported a failure. The caller remembers it: a failed write or sync is never tried
    /// again.
    #[error("{what}: {message}")]
    Engine { what: &'static str, message: String },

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

    #[error("no node lives in {}; name its directory with --data-dir", path.display())]
    Uninhabited { path: PathBuf },

    #[error("{} was written by a newer rusty-kv (format {found}, this program knows up to {known}); install \
             the newer version again", path.display())]
    Newer { path: PathBuf, found: u8, known: u8 },

    #[error("{} is in use by another rusty-kvd; stop it first or give this one another \
             --data-dir", path.display())]
    Locked { path: PathBuf },

    /// `forgot` is true if the missing part can only have been lost by the disk. Otherwise parts of different
    /// nodes were mixed or a part is not mounted, and an operator must decide what to do.
    #[error("{} does not belong together: {detail}", path.display())]
    Foreign { path: PathBuf, detail: String, forgot: bool },

    #[error("the cluster of {} is called \"{name}\"", path.display())]
    OtherName { path: PathBuf, name: String },

    /// The node has lost data that other nodes may rely on, and must not start under its id again.
    #[error("the node in {} must not come up under its id again: {reason}", path.display())]
    Suspect { path: PathBuf, reason: String },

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
    /// Whether a start that fails with this error has found that the disk lost or damaged its data. The node
    /// can then go on only under a new id, with its old files set aside. With [`Error::DamagedTables`] and a
    /// sound log there is a better way, which the caller tries first.
    pub fn is_amnesia(&self) -> bool {
        use Error::{Corrupt, DamagedTables, Foreign, Suspect};
        matches!(self, Corrupt { .. } | DamagedTables { .. } | Suspect { .. } | Foreign { forgot: true, .. })
    }

    /// Converts the error of a failed call on `path`; `what` says what was tried ("cannot write"). A full
    /// disk gets its own variant.
    pub fn io(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
        move |source| match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => {
                Error::NoSpace { what: "writing", path: path.into() }
            }
            _ => Error::Io { what, path: path.into(), source },
        }
    }
}

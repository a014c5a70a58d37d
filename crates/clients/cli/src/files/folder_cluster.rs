//! Keeps a synced folder with its cluster, for a user who has logins to several.
//!
//! Other commands use whichever of these clusters is in reach. `sync` runs unattended, also while the laptop is
//! at somebody else's home, and `--delete` would then delete their files.
//!
//! A folder's *record* is a file in the user's state directory. It holds the cluster id of the login with which
//! the folder was first synced, because that id survives a recovery. A record counts only while the user has a
//! login to its cluster. If it is unreadable, a user with several logins must name the cluster. So must one
//! who runs `--delete` without a record: files that the cluster shares with the folder prove nothing, because
//! relatives have the same photographs.

use std::{
    fmt::Display,
    fs::File,
    io::{self, Read as _},
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use atomic_file::{FileSync, MODE_PRIVATE, Options, replace_file};
use client::{Client, ClusterId, Error, Kind, Login, Logins, Reason, home};
use tokio::time::timeout;

use super::prune::{forget_oldest, has_files};
use crate::{
    cluster::connect::{cluster_label, connect},
    input::settings::Settings,
    local_node::socket,
    terminal::{console::Console, program::program, quote::quote},
};

/// The directory of the records, in the user's state directory.
const RECORDS_DIR: &str = "sync-clusters";
/// The length of a record, which is a cluster id in hex.
const RECORD_BYTES: u64 = 32;
/// How long the sync of a user with one login waits for the cluster to accept it, before it goes on without
/// making a record.
const ONLY_LOGIN_WAIT: Duration = Duration::from_secs(3);

/// A `sync` that has yet to connect.
pub struct SyncedFolder<'a> {
    pub folder: &'a Path,
    pub deletes: bool,
    /// A dry run makes no record.
    pub is_dry_run: bool,
}

impl SyncedFolder<'_> {
    /// Connects to the folder's cluster, or to the one that the user singles out. Makes a record if there is
    /// none.
    pub async fn connect(&self, settings: &Settings, console: &Console) -> Result<Client, Error> {
        let Some(logins) = Logins::of_user() else { return connect(settings).await };
        let has_several_logins = logins.load().len() > 1;
        let has_several_candidates =
            logins.matching(settings.cluster.as_deref()).is_ok_and(|matching| matching.len() > 1);
        let is_singled_out = settings.given.addr
            || settings.given.cluster && !has_several_candidates
            || socket::is_named() && settings.cluster.is_none();

        let record = Record::of(self.folder);
        let recorded_id = match record.as_ref().map_or(Ok(None), Record::load) {
            Err(_) if is_singled_out || !has_several_candidates => None,
            loaded => loaded?,
        };
        // A login whose file is damaged is still there, and is reported if it is needed.
        let own_login = recorded_id.and_then(|id| {
            logins.matching(Some(&id.to_string())).map(|mut matching| matching.pop()).transpose()
        });
        if let Some(own_login) = own_login {
            if (has_several_logins || own_login.is_err()) && !is_singled_out {
                return self.connect_to_own(own_login?, settings).await;
            }
            return connect(settings).await;
        }

        // A record needs a cluster that has accepted the login, because connecting alone does not prove that.
        let client = connect(settings).await?;
        if has_several_candidates {
            check_login(&client).await?;
            if self.deletes && !is_singled_out {
                return Err(self.unknown_cluster_error(&client));
            }
        } else if !is_stored_login_accepted(&client, &logins).await {
            return Ok(client);
        }

        if !self.is_dry_run
            && let (Some(record), Some(login)) = (record, &client.options.login)
            && let Err(error) = record.save(login.cluster_id)
            && has_several_logins
        {
            console.warn(&format!(
                "rusty-kv: warning: cannot record this folder's cluster in {}: {error}; always name it with \
                 --cluster",
                record.dir.display()
            ));
        }
        Ok(client)
    }

    /// Connects with the login of the folder's record. Any other cluster in its place counts as none.
    async fn connect_to_own(&self, login: Login, settings: &Settings) -> Result<Client, Error> {
        // The record takes precedence over the default in `client.toml`.
        let cluster = if settings.given.cluster { settings.cluster.clone() } else { None };
        let settings = Settings { login: Some(login.clone()), cluster, ..settings.clone() };
        let connected = async {
            let client = connect(&settings).await?;
            check_login(&client).await?;
            Ok(client)
        };
        connected.await.map_err(|error| if is_away(&error) { self.away_error(&login, &error) } else { error })
    }

    fn away_error(&self, login: &Login, cause: &Error) -> Error {
        let message = format!(
            "{} is synced to {}, which is not in reach: {}",
            quote(&self.folder.to_string_lossy()),
            cluster_label(login),
            cause.message
        );
        let next = format!(
            "nothing was changed; try again when it is back, or name another cluster with --cluster\n  \
             if it is gone for good, this frees the folder: {} --cluster {} logout",
            program(),
            login.cluster_id.short()
        );
        Error::new(Kind::NotExecuted, message, next)
    }

    fn unknown_cluster_error(&self, client: &Client) -> Error {
        let login = client.options.login.as_ref();
        let message = format!(
            "you have several logins, and no cluster is recorded for {}, so --delete could delete somebody else's files in {}",
            quote(&self.folder.to_string_lossy()),
            login.map_or("the cluster in reach".into(), cluster_label)
        );
        let id = login.map_or("NAME".into(), |login| login.cluster_id.short());
        let next = format!("nothing was changed; if this is the folder's cluster, add --cluster {id} once");
        Error::new(Kind::Usage, message, next)
    }
}

/// Fails unless the cluster accepts the client's login.
async fn check_login(client: &Client) -> Result<(), Error> {
    client.clone().for_transfer().who_am_i().await.map(drop)
}

/// Returns whether the client uses one of `logins`, and its cluster accepts that within [`ONLY_LOGIN_WAIT`].
async fn is_stored_login_accepted(client: &Client, logins: &Logins) -> bool {
    let Some(used) = &client.options.login else { return false };
    logins.load().iter().any(|login| login.cluster_id == used.cluster_id)
        && client.cluster().is_some()
        && timeout(ONLY_LOGIN_WAIT, check_login(client)).await == Ok(Ok(()))
}

/// Returns whether the error means that no node has answered, or only nodes of other clusters.
fn is_away(error: &Error) -> bool {
    match error.reason {
        Reason::OtherCluster | Reason::ClusterRecovered | Reason::Permission => true,
        Reason::NoLeader => false,
        _ => error.kind == Kind::NotExecuted,
    }
}

/// The place of a folder's record, which need not exist.
struct Record {
    dir: PathBuf,
    /// The file in `dir`, named after a hash of `folder`.
    path: PathBuf,
    folder: PathBuf,
}

impl Record {
    /// Returns `None` if the user has no home directory, or the folder is gone.
    fn of(folder: &Path) -> Option<Record> {
        Some(Record::within(home::state()?.join(RECORDS_DIR), folder.canonicalize().ok()?))
    }

    fn within(dir: PathBuf, folder: PathBuf) -> Record {
        let path = dir.join(blake3::hash(folder.as_os_str().as_bytes()).to_hex().as_str());
        Record { dir, path, folder }
    }

    /// Returns the recorded id, if any, and marks the record as used, so that it is the last to be forgotten.
    fn load(&self) -> Result<Option<ClusterId>, Error> {
        let file = match File::open(&self.path) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            opened => opened.map_err(|error| self.unreadable_error(error))?,
        };
        let mut text = String::new();
        (&file).take(RECORD_BYTES).read_to_string(&mut text).map_err(|error| self.unreadable_error(error))?;
        let _may_be_read_only = file.set_modified(SystemTime::now());
        ClusterId::from_hex(&text).map(Some).ok_or_else(|| self.unreadable_error("it is damaged"))
    }

    fn unreadable_error(&self, cause: impl Display) -> Error {
        let message = format!(
            "you have several logins, and the record of this folder's cluster cannot be read: {}: {cause}",
            self.path.display()
        );
        Error::new(Kind::Usage, message, "nothing was changed; name the folder's cluster with --cluster once")
    }

    fn save(&self, id: ClusterId) -> io::Result<()> {
        // The record would make the mount point of an unplugged disk look filled.
        if self.dir.starts_with(&self.folder) && !has_files(&self.folder) {
            return Ok(());
        }

        home::make(&self.dir)?;
        let options = Options {
            temporary: &self.path.with_extension(std::process::id().to_string()),
            mode: MODE_PRIVATE,
            owner: None,
            sync_file: FileSync::All,
            sync_directory: true,
        };
        replace_file(&self.path, id.to_string().as_bytes(), options)?;
        home::hand_over(&self.path, &self.dir)?;
        forget_oldest(&self.dir, &self.path)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::files::prune::RECORDS_MAX;

    const ID: ClusterId = ClusterId([7; 16]);

    #[test]
    fn a_damaged_record_is_not_a_missing_one() {
        let dir = tempfile::tempdir().unwrap();
        let record = Record::within(dir.path().into(), "/photos".into());
        assert_eq!(record.load().unwrap(), None);
        record.save(ID).unwrap();
        assert_eq!(record.load().unwrap(), Some(ID));

        fs::write(&record.path, &ID.to_string()[1..]).unwrap();
        assert!(record.load().is_err());
    }

    #[test]
    fn a_record_does_not_fill_an_empty_folder() {
        let home = tempfile::tempdir().unwrap();
        Record::within(home.path().join("state"), home.path().into()).save(ID).unwrap();
        assert!(!has_files(home.path()));
    }

    #[test]
    fn the_record_that_was_unused_for_longest_is_forgotten() {
        let dir = tempfile::tempdir().unwrap();
        let record = |number: usize| Record::within(dir.path().into(), format!("/{number}").into());
        for number in 0..RECORDS_MAX {
            fs::write(record(number).path, ID.to_string()).unwrap();
            let used_at = SystemTime::UNIX_EPOCH + Duration::from_secs(number as u64);
            File::open(record(number).path).unwrap().set_modified(used_at).unwrap();
        }

        record(0).load().unwrap();
        record(RECORDS_MAX).save(ID).unwrap();
        assert_eq!([0, 1, 2].map(|number| record(number).load().unwrap()), [Some(ID), None, Some(ID)]);
    }
}

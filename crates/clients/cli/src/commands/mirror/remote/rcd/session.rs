//! Requests to a disk, or to an SFTP, SMB or FTP server. A file takes several requests, so one long-running
//! rclone, the [`Daemon`], makes them all.
//!
//! That also saves logins, which firewalls limit. [`Turns`] decides how many requests run at once, and
//! [`SpareConnections`] when the daemon ends early, which is the only way to close its connections.
//!
//! In a nested `Result`, the inner error is rclone's message about one request. The outer one means that the
//! daemon or the login has failed.

use std::{
    cell::{Cell, RefCell},
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::{StreamExt as _, stream};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use tokio::{
    process::Command,
    sync::Mutex,
    task::JoinSet,
    time::{Instant, sleep_until},
};

use super::{daemon::Daemon, spares::SpareConnections, turns::Turns};
use crate::commands::mirror::remote::common::{
    config::FileServer,
    disk::{self, LocalDisk},
    rclone_log::{is_failed_login, is_unlistable, remote_error},
};
use crate::files::walk::LocalFile;
use client::Error;

/// How long an unused daemon lives, so that a board that only waits for the mirror's lock keeps no rclone in
/// memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
/// The age at which a daemon is replaced, once no request uses it. The new one also reads changed settings.
const LIFETIME: Duration = Duration::from_hours(1);
/// The lifetime for a local disk, which has no logins to save.
const LOCAL_LIFETIME: Duration = Duration::from_secs(30);

/// A file to send, and where rclone reads it from.
pub struct Upload {
    /// The file's final name at the remote.
    pub name: String,
    source_root: String,
    source_path: String,
    /// `u64::MAX` for a stream, which always counts as a large transfer.
    size: u64,
}

impl Upload {
    /// Describes a local file, whose path must be absolute.
    pub fn of_file(file: &LocalFile) -> Upload {
        Upload {
            name: String::from_utf8_lossy(&file.name).into_owned(),
            source_root: "/".into(),
            source_path: file.path.to_string_lossy()[1..].into(),
            size: file.size,
        }
    }

    /// Describes a file that rclone fetches from `url`.
    pub fn of_stream(url: &str, name: &str) -> Upload {
        Upload {
            name: name.into(),
            source_root: format!(":http,url='{url}':"),
            source_path: "file".into(),
            size: u64::MAX,
        }
    }
}

/// A file in a folder at the remote.
#[derive(PartialEq, Eq)]
pub struct ListedFile {
    pub name: String,
    pub size: i64,
}

/// The newest daemon. It runs only while a request or the idle timer holds a strong reference.
struct StartedDaemon {
    daemon: Weak<Daemon>,
    /// A daemon that replaces one with spare connections inherits this time.
    started_at: Instant,
}

/// Access to one destination, through a daemon that is started on demand.
pub struct Session {
    /// The destination, to which all names are relative.
    root: String,
    /// The template for the daemon's command.
    rclone: Command,
    /// `None` for a server.
    disk: Option<Arc<LocalDisk>>,
    /// The daemon to use. The lock is held while one starts.
    current: Mutex<StartedDaemon>,
    /// Whether a request has succeeded, with that daemon or with one that was ended only to be replaced.
    has_logged_in: Cell<bool>,
    turns: Turns,
    spares: SpareConnections,
    /// The task that keeps the daemon alive between requests. Replacing the set aborts it.
    idle_timer: RefCell<JoinSet<()>>,
}

impl Session {
    pub fn new(
        root: String,
        rclone: Command,
        disk: Option<Arc<LocalDisk>>,
        server: Option<FileServer>,
    ) -> Session {
        Session {
            root,
            rclone,
            disk,
            current: Mutex::new(StartedDaemon { daemon: Weak::new(), started_at: Instant::now() }),
            has_logged_in: false.into(),
            turns: Turns::new(server),
            spares: SpareConnections::new(server),
            idle_timer: RefCell::default(),
        }
    }

    pub fn is_local(&self) -> bool {
        self.disk.is_some()
    }

    /// Returns how many files of one batch should be in transit at once.
    pub fn files_at_once(&self) -> usize {
        self.turns.files_at_once()
    }

    /// Returns the sizes of the files that exist. Stops at the first lookup that fails.
    pub async fn look_up(&self, names: &[String]) -> Result<Result<HashMap<String, i64>, String>, Error> {
        let mut sizes = HashMap::new();
        let mut lookups = stream::iter(names)
            .map(|name| async move { (name, self.size(name).await) })
            .buffer_unordered(self.files_at_once());
        while let Some((name, lookup)) = lookups.next().await {
            match lookup? {
                Ok(size) => sizes.extend(size.map(|size| (name.clone(), size))),
                Err(why) => return Ok(Err(why)),
            }
        }
        Ok(Ok(sizes))
    }

    /// Returns a file's size, or `None` if no file has this name.
    pub async fn size(&self, name: &str) -> Result<Result<Option<i64>, String>, Error> {
        let options = json!({"filesOnly": true, "noModTime": true, "noMimeType": true});
        let response =
            self.call("operations/stat", json!({"fs": self.root, "remote": name, "opt": options})).await?;
        Ok(match response {
            Err(why) if is_unlistable(&why) && self.lacks_folder_of(name).await? => Ok(None),
            response => response.map(|stat| stat["item"]["Size"].as_i64()),
        })
    }

    /// Returns whether the folder of `name`, which [cannot be listed](is_unlistable), is missing. The reply
    /// alone does not prove that, so the nearest listing further up decides.
    async fn lacks_folder_of(&self, name: &str) -> Result<bool, Error> {
        for folder in folders_of(name).rev() {
            match self.file_or_folder(folder).await? {
                Ok(item) => return Ok(item["IsDir"].as_bool() != Some(true)),
                Err(why) if is_unlistable(&why) => {}
                Err(_) => return Ok(false),
            }
        }
        // The destination itself is missing, as before a mirror's first file.
        Ok(true)
    }

    /// Returns rclone's description of the file or folder with this name, or null. This lists the parent.
    async fn file_or_folder(&self, name: &str) -> Result<Result<Value, String>, Error> {
        let options = json!({"noModTime": true, "noMimeType": true});
        let response =
            self.call("operations/stat", json!({"fs": self.root, "remote": name, "opt": options})).await?;
        Ok(response.map(|mut stat| stat["item"].take()))
    }

    /// Downloads a file of the expected `size`, and returns its hash. A missing file reads as empty. Returns
    /// `None` if the daemon cannot read the file, for which it gives no cause.
    pub async fn hash(&self, name: &str, size: u64) -> Result<Option<blake3::Hash>, Error> {
        // The daemon's URLs enclose the root in brackets, so a bracket in the root would lead elsewhere.
        if self.root.contains(']') {
            return Ok(None);
        }

        let download = self.request(size, async |daemon| {
            let mut hasher = blake3::Hasher::new();
            let mut body = match daemon.open(&self.root, name).await? {
                Ok(body) => body,
                Err(why) if why.ends_with("object not found") => return Ok(Ok(hasher.finalize())),
                Err(why) => return Ok(Err(why)),
            };

            while let Some(frame) = body.frame().await {
                match frame {
                    Ok(frame) => hasher.update(&frame.into_data().unwrap_or_default()),
                    Err(error) => return Ok(Err(error.to_string())),
                };
            }
            Ok(Ok(hasher.finalize()))
        });
        Ok(match download.await? {
            Err(why) if is_unlistable(&why) && self.lacks_folder_of(name).await? => Some(blake3::hash(&[])),
            download => download.ok(),
        })
    }

    pub async fn is_folder(&self, name: &str) -> Result<bool, Error> {
        let response = self.request(0, async |daemon| daemon.open(&self.root, name).await).await?;
        if response.is_err_and(|why| why.contains("is a directory")) {
            return Ok(true);
        }

        // FTP reports a folder as a missing file. This request comes second, because it lists the parent.
        Ok(self.file_or_folder(name).await?.is_ok_and(|item| item["IsDir"].as_bool() == Some(true)))
    }

    /// Returns the files in a folder that, by the server's times, were last modified at least `age` ago.
    pub async fn list_unchanged(
        &self,
        folder: &str,
        age: Duration,
    ) -> Result<Result<Vec<ListedFile>, String>, Error> {
        let options = json!({"filesOnly": true, "noMimeType": true});
        let filter = json!({"MinAge": format!("{}s", age.as_secs())});
        let parameters = json!({"fs": self.root, "remote": folder, "opt": options, "_filter": filter});

        Ok(self.call("operations/list", parameters).await?.map(|listing| {
            let files = listing["list"].as_array().into_iter().flatten();
            files
                .filter_map(|file| {
                    Some(ListedFile { name: file["Name"].as_str()?.into(), size: file["Size"].as_i64()? })
                })
                .collect()
        }))
    }

    /// Creates the missing folders of the file `name`, including the destination itself.
    pub async fn create_folders_of(&self, name: &str) -> Result<Result<(), String>, Error> {
        match self.create_folder(folders_of(name).next_back().unwrap_or_default()).await? {
            Err(why) if is_unlistable(&why) => {}
            result => return Ok(result),
        }

        // rclone must be able to list a new folder's parent, so create one level at a time.
        let mut result = self.create_folder("").await?;
        if result.as_ref().is_err_and(|why| is_unlistable(why)) {
            result = Box::pin(self.create_root_without_mlsd()).await?;
        }
        for folder in folders_of(name) {
            if result.is_ok() {
                result = self.create_folder(folder).await?;
            }
        }
        Ok(result)
    }

    async fn create_folder(&self, name: &str) -> Result<Result<(), String>, Error> {
        Ok(self.call("operations/mkdir", json!({"fs": self.root, "remote": name})).await?.map(drop))
    }

    /// Creates an FTP destination with its parents, which no relative name reaches. A daemon of its own lists
    /// them by LIST, which has no reply 501. Lookups keep MLSD, because LIST may hide a name that is taken.
    async fn create_root_without_mlsd(&self) -> Result<Result<(), String>, Error> {
        let daemon = Daemon::start(self.rclone.as_std(), &["--ftp-disable-mlsd"]).await?;
        Ok(daemon.call("operations/mkdir", json!({"fs": self.root, "remote": ""})).await?.map(drop))
    }

    /// Transfers a file to the name `to`, and replaces any file that has this name.
    pub async fn copy(&self, upload: &Upload, to: &str) -> Result<Result<(), String>, Error> {
        let Upload { source_root, source_path, size, .. } = upload;
        let parameters =
            json!({"srcFs": source_root, "srcRemote": source_path, "dstFs": self.root, "dstRemote": to});
        let send = async |daemon: &Daemon| daemon.call("operations/copyfile", parameters.clone()).await;
        let transfer = async || Ok(Box::pin(self.request(*size, &send)).await?.map(drop));

        // rclone creates missing folders itself, unless it fails to list them first.
        match transfer().await? {
            Err(why) if is_unlistable(&why) => match self.create_folders_of(to).await? {
                Ok(()) => transfer().await,
                Err(why) => Ok(Err(why)),
            },
            result => Ok(result),
        }
    }

    /// Renames a file, and replaces any file that has the name `to`.
    pub async fn rename(&self, from: &str, to: &str) -> Result<Result<(), String>, Error> {
        let parameters = json!({"srcFs": self.root, "srcRemote": from, "dstFs": self.root, "dstRemote": to});
        Ok(self.call("operations/movefile", parameters).await?.map(drop))
    }

    pub async fn delete(&self, name: &str) -> Result<Result<(), String>, Error> {
        Ok(self.call("operations/deletefile", json!({"fs": self.root, "remote": name})).await?.map(drop))
    }

    /// Syncs a local disk. Does nothing for a server, which rclone cannot ask to sync.
    pub async fn sync(&self) -> Result<(), Error> {
        disk::run(&self.disk, LocalDisk::sync).await
    }

    /// Calls an operation of rclone's remote control API that transfers no file.
    async fn call(&self, operation: &str, parameters: Value) -> Result<Result<Value, String>, Error> {
        Box::pin(self.request(0, async |daemon| daemon.call(operation, parameters.clone()).await)).await
    }

    /// Waits for this request's turn, and runs `send` with the daemon.
    ///
    /// A failed login is an outer error, so that the caller pauses instead of trying the next file.
    async fn request<T>(
        &self,
        transfer_bytes: u64,
        send: impl AsyncFn(&Daemon) -> Result<Result<T, String>, Error>,
    ) -> Result<Result<T, String>, Error> {
        let (daemon, response) = loop {
            let turn = self.turns.take(transfer_bytes).await;
            let daemon = self.running_daemon().await?;
            let had_only_turn = self.turns.is_single();
            let request = self.spares.begin_request();
            let response = send(&daemon).await;
            self.spares.end_request(request, Instant::now());

            // A server that has accepted this login before may limit its connections, so try with fewer.
            let may_be_limit =
                self.has_logged_in.get() && matches!(&response, Ok(Err(why)) if is_failed_login(why));
            if !may_be_limit || had_only_turn {
                break (daemon, response);
            }
            self.turns.remove(turn).await;
        };

        // Cancel the idle timer first, so that it does not keep the daemon alive after an outer error. The
        // next daemon then reads settings that were corrected.
        let mut idle_timer = self.idle_timer.borrow_mut();
        *idle_timer = JoinSet::new();
        let response = response?;
        if let Err(why) = &response
            && is_failed_login(why)
        {
            return Err(remote_error(why));
        }

        self.has_logged_in.update(|has_logged_in| has_logged_in || response.is_ok());

        // Each running request holds the daemon too, so its end interrupts no transfer.
        let now = Instant::now();
        let keep_until = self.spares.close_at().unwrap_or(now + IDLE_TIMEOUT);
        if keep_until > now {
            idle_timer.spawn(async move {
                sleep_until(keep_until).await;
                drop(daemon);
            });
        }
        Ok(response)
    }

    /// Returns the current daemon. Starts a new one if that has ended, or is too old.
    async fn running_daemon(&self) -> Result<Arc<Daemon>, Error> {
        let lifetime = if self.is_local() { LOCAL_LIFETIME } else { LIFETIME };
        let mut current = self.current.lock().await;
        let is_too_old = current.started_at.elapsed() >= lifetime;
        // The server may have no connection left for a second daemon, so the old one must end first.
        let is_connected = !self.is_local() && self.spares.has_running_request();
        if let Some(daemon) = current.daemon.upgrade()
            && (!is_too_old || is_connected)
        {
            return Ok(daemon);
        }
        let was_running = current.daemon.strong_count() > 0;
        self.idle_timer.take();

        let daemon = Arc::new(Daemon::start(self.rclone.as_std(), &[]).await?);
        current.daemon = Arc::downgrade(&daemon);

        // A planned replacement remembers the login, or a refused connection would count as a failed one.
        // Closing spare connections also keeps what is known about the server's limit.
        let has_closed_spares = self.spares.close_at().is_some_and(|time| time <= Instant::now());
        self.spares.reset();
        if !was_running && !has_closed_spares {
            self.has_logged_in.set(false);
        }
        if is_too_old || !has_closed_spares {
            current.started_at = Instant::now();
            self.turns.restore();
        }
        Ok(daemon)
    }
}

/// Returns the folders in a file's name, from the outermost: `a` and `a/b` for `a/b/c`.
fn folders_of(name: &str) -> impl DoubleEndedIterator<Item = &str> {
    name.match_indices('/').map(|(slash, _)| &name[..slash])
}

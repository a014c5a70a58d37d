//! Requests to a disk, or to an SFTP, SMB or FTP server. A file takes several requests, so one long-running
//! rclone, the [`Daemon`], makes them all.
//!
//! That also saves logins, which firewalls limit: `ufw limit ssh` allows five in 30 seconds, for all boards
//! of a house. Each run of rclone logs in, and so does each concurrent request. So requests take turns, and
//! only a large transfer runs beside the others, so that it delays no new picture.
//!
//! In a nested `Result`, the inner error is rclone's message about one request. The outer one means that the
//! daemon or the login has failed.

use std::{
    cell::RefCell,
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use tokio::{
    process::Command,
    sync::Mutex,
    task::{JoinSet, spawn_blocking},
    time::{Instant, sleep},
};

use super::{
    daemon::Daemon,
    disk::LocalDisk,
    rclone_log::{is_failed_login, remote_error},
};
use crate::files::walk::LocalFile;
use client::Error;

/// How long an unused daemon lives, so that a board that only waits for the mirror's lock keeps no rclone in
/// memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
/// The age at which a daemon is replaced. The new one also reads changed settings.
const LIFETIME: Duration = Duration::from_hours(1);
/// The lifetime for a local disk, which has no logins to save.
const LOCAL_LIFETIME: Duration = Duration::from_secs(30);
/// The largest transfer for which other requests wait.
const EXCLUSIVE_MAX_BYTES: u64 = 1 << 20;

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

/// The newest daemon. It runs only while a request or the idle timer holds a strong reference.
struct StartedDaemon {
    daemon: Weak<Daemon>,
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
    /// The daemon to use. Requests take turns by holding this lock.
    current: Mutex<StartedDaemon>,
    /// The task that keeps the daemon alive between requests. Replacing the set aborts it.
    idle_timer: RefCell<JoinSet<()>>,
}

impl Session {
    pub fn new(root: String, rclone: Command, disk: Option<Arc<LocalDisk>>) -> Session {
        Session {
            root,
            rclone,
            disk,
            current: Mutex::new(StartedDaemon { daemon: Weak::new(), started_at: Instant::now() }),
            idle_timer: RefCell::default(),
        }
    }

    pub fn is_local(&self) -> bool {
        self.disk.is_some()
    }

    /// Returns the sizes of the files that exist. Stops at the first lookup that fails.
    pub async fn look_up(&self, names: &[String]) -> Result<Result<HashMap<String, i64>, String>, Error> {
        let mut sizes = HashMap::new();
        for name in names {
            match self.size(name).await? {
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
        Ok(response.map(|stat| stat["item"]["Size"].as_i64()))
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
        Ok(download.await?.ok())
    }

    pub async fn is_folder(&self, name: &str) -> Result<bool, Error> {
        let response = self.request(0, async |daemon| daemon.open(&self.root, name).await).await?;
        if response.is_err_and(|why| why.contains("is a directory")) {
            return Ok(true);
        }

        // FTP reports a folder as a missing file. This request comes second, because it lists the parent.
        let options = json!({"noModTime": true, "noMimeType": true});
        let response =
            self.call("operations/stat", json!({"fs": self.root, "remote": name, "opt": options})).await?;
        Ok(response.is_ok_and(|stat| stat["item"]["IsDir"].as_bool() == Some(true)))
    }

    /// Returns the names of the files in a folder that were last modified at least `age` ago.
    pub async fn list_unchanged(
        &self,
        folder: &str,
        age: Duration,
    ) -> Result<Result<Vec<String>, String>, Error> {
        let options = json!({"filesOnly": true, "noMimeType": true});
        let filter = json!({"MinAge": format!("{}s", age.as_secs())});
        let parameters = json!({"fs": self.root, "remote": folder, "opt": options, "_filter": filter});

        Ok(self.call("operations/list", parameters).await?.map(|listing| {
            let files = listing["list"].as_array().into_iter().flatten();
            files.filter_map(|file| file["Name"].as_str().map(str::to_owned)).collect()
        }))
    }

    pub async fn create_folder(&self, name: &str) -> Result<Result<(), String>, Error> {
        Ok(self.call("operations/mkdir", json!({"fs": self.root, "remote": name})).await?.map(drop))
    }

    /// Transfers a file to the name `to`, and replaces any file that has this name.
    pub async fn copy(&self, upload: &Upload, to: &str) -> Result<Result<(), String>, Error> {
        let Upload { source_root, source_path, size, .. } = upload;
        let parameters =
            json!({"srcFs": source_root, "srcRemote": source_path, "dstFs": self.root, "dstRemote": to});
        let transfer =
            self.request(*size, async |daemon| daemon.call("operations/copyfile", parameters).await);
        Ok(Box::pin(transfer).await?.map(drop))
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
        let Some(disk) = self.disk.clone() else { return Ok(()) };
        spawn_blocking(move || disk.sync()).await.expect("syncing does not panic")
    }

    /// Calls an operation of rclone's remote control API that transfers no file.
    async fn call(&self, operation: &str, parameters: Value) -> Result<Result<Value, String>, Error> {
        Box::pin(self.request(0, async |daemon| daemon.call(operation, parameters).await)).await
    }

    /// Waits for this request's turn, and runs `send` with the daemon, which it starts if necessary.
    ///
    /// A failed login is an outer error, so that the caller pauses instead of trying the next file.
    async fn request<T>(
        &self,
        transfer_bytes: u64,
        send: impl AsyncFnOnce(&Daemon) -> Result<Result<T, String>, Error>,
    ) -> Result<Result<T, String>, Error> {
        let lifetime = if self.is_local() { LOCAL_LIFETIME } else { LIFETIME };
        let mut current = self.current.lock().await;
        let daemon = match current.daemon.upgrade().filter(|_| current.started_at.elapsed() < lifetime) {
            Some(daemon) => daemon,
            None => {
                let daemon = Arc::new(Daemon::start(self.rclone.as_std()).await?);
                *current = StartedDaemon { daemon: Arc::downgrade(&daemon), started_at: Instant::now() };
                daemon
            }
        };

        // A large transfer releases the lock here. Any other request holds it to the end.
        let _exclusive = (transfer_bytes <= EXCLUSIVE_MAX_BYTES).then_some(current);
        let response = send(&daemon).await;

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

        idle_timer.spawn(async move {
            sleep(IDLE_TIMEOUT).await;
            drop(daemon);
        });
        Ok(response)
    }
}

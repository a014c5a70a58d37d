//! Lookups and transfers for an SFTP server, with as few logins as possible.
//!
//! Firewalls limit those: `ufw limit ssh` allows five in 30 seconds, for all boards of a house. Each run of rclone logs
//! in, and so does each concurrent request. So one [`Daemon`] makes all requests, one at a time. Only a large
//! transfer runs beside the others, so that it delays no new picture.

use std::{
    cell::RefCell,
    collections::HashMap,
    path::Path,
    sync::{Arc, Weak},
    time::Duration,
};

use http_body_util::BodyExt as _;
use serde_json::json;
use tokio::{
    process::Command,
    sync::Mutex,
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    daemon::Daemon,
    memory::cannot_stage,
    rclone::Source,
    report::{Run, Verdict, remote_fails},
};
use crate::{
    exclude::Exclude,
    files::walk::{Visited, Walk},
};
use client::Error;

/// A board that only waits for its turn keeps no rclone in memory.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
/// A new daemon also reads changed settings.
const LIFETIME: Duration = Duration::from_hours(1);
/// The largest transfer for which other requests wait.
const EXCLUSIVE_MAX_BYTES: u64 = 1 << 20;

pub struct Sftp {
    root: String,
    rclone: Command,
    /// The daemon and when it was started. A request holds this lock for its turn.
    current: Mutex<(Weak<Daemon>, Instant)>,
    /// Owns the daemon between requests.
    idle_timer: RefCell<JoinSet<()>>,
}

impl Sftp {
    pub fn new(root: String, rclone: Command) -> Sftp {
        Sftp {
            root,
            rclone,
            current: Mutex::new((Weak::new(), Instant::now())),
            idle_timer: RefCell::default(),
        }
    }

    /// The sizes of those that exist, or why a lookup has failed.
    pub async fn look_up(&self, names: &[String]) -> Result<Result<HashMap<String, i64>, String>, Error> {
        let mut sizes = HashMap::new();
        for name in names {
            let options = json!({"filesOnly": true, "noModTime": true, "noMimeType": true});
            let parameters = json!({"fs": self.root, "remote": name, "opt": options});
            match self.request(0, async |daemon| daemon.call("operations/stat", parameters).await).await? {
                Ok(found) => sizes.extend(found["item"]["Size"].as_i64().map(|size| (name.clone(), size))),
                Err(why) => return Ok(Err(why)),
            }
        }
        Ok(Ok(sizes))
    }

    /// A missing file reads as empty. `None` after any other failure, whose cause the daemon does not give.
    pub async fn hash(&self, name: &str, size: u64) -> Result<Option<blake3::Hash>, Error> {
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

    /// Writes without any lookup.
    pub async fn write(&self, source: Source<'_>) -> Result<Run, Error> {
        let verdicts = match source {
            Source::Folder(folder) => self.write_folder(folder).await?,
            Source::Stream { url, name } => {
                vec![(
                    name.into(),
                    self.write_file(&format!(":http,url='{url}':"), "file", name, u64::MAX).await?,
                )]
            }
        };
        Ok(Run::of_verdicts(verdicts))
    }

    async fn write_folder(&self, folder: &Path) -> Result<Vec<(String, Verdict)>, Error> {
        let folder = std::path::absolute(folder).map_err(cannot_stage)?;
        let mut verdicts = Vec::new();
        for visited in Walk::within(&folder, Vec::new(), &Exclude::default()) {
            let Visited::File(file) = visited else { continue };
            let name = String::from_utf8_lossy(&file.name).into_owned();
            let verdict = self.write_file("/", &file.path.to_string_lossy()[1..], &name, file.size).await?;
            verdicts.push((name, verdict));
        }
        Ok(verdicts)
    }

    async fn write_file(&self, source: &str, path: &str, name: &str, size: u64) -> Result<Verdict, Error> {
        let parameters = json!({"srcFs": source, "srcRemote": path, "dstFs": self.root, "dstRemote": name});
        let copied = self.request(size, async |daemon| daemon.call("operations/copyfile", parameters).await);
        let Err(why) = copied.await? else { return Ok(Verdict::Done) };
        // A lookup takes the name of a folder for a free one.
        let opened = self.request(0, async |daemon| daemon.open(&self.root, name).await).await?;
        let is_folder = opened.is_err_and(|why| why.contains("is a directory"));
        Ok(if is_folder { Verdict::Differs } else { Verdict::Failed(why) })
    }

    /// A failed login is an outer error, so that the caller pauses instead of trying the next file.
    async fn request<T>(
        &self,
        transfer_bytes: u64,
        send: impl AsyncFnOnce(&Daemon) -> Result<Result<T, String>, Error>,
    ) -> Result<Result<T, String>, Error> {
        let mut current = self.current.lock().await;
        let daemon = match current.0.upgrade().filter(|_| current.1.elapsed() < LIFETIME) {
            Some(daemon) => daemon,
            None => {
                let daemon = Arc::new(Daemon::start(self.rclone.as_std()).await?);
                *current = (Arc::downgrade(&daemon), Instant::now());
                daemon
            }
        };
        let _turn = (transfer_bytes <= EXCLUSIVE_MAX_BYTES).then_some(current);
        let response = send(&daemon).await;

        // After an outer error, nothing keeps the daemon. The next one reads settings that were corrected.
        let mut idle_timer = self.idle_timer.borrow_mut();
        *idle_timer = JoinSet::new();
        let response = response?;
        if let Err(why) = &response
            && why.contains("couldn't connect SSH")
        {
            return Err(remote_fails(why));
        }
        idle_timer.spawn(async move {
            sleep(IDLE_TIMEOUT).await;
            drop(daemon);
        });
        Ok(response)
    }
}

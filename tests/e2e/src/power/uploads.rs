//! Clients that upload blobs, each one once and under its own key, and read them back from any node.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::{Client, Kind, Source};
use tokio::task::JoinSet;

use crate::cluster::Cluster;
use crate::kv::Kv;
use crate::noise::Noise;

/// A blob that was uploaded under `key`.
#[derive(Clone, Debug)]
pub struct Upload {
    pub key: String,
    /// The BLAKE3 hash of the content.
    pub hash: [u8; 32],
    pub size: u64,
}

/// Uploads that continue until they are stopped.
pub struct Uploads {
    shared: Arc<Shared>,
    tasks: JoinSet<Result<(), String>>,
}

/// The state that `Uploads` shares with its clients.
#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    next_number: AtomicU64,
    in_flight: AtomicU64,
    read_back: AtomicU64,
    acknowledged: Mutex<Vec<Upload>>,
    /// Uploads of unknown outcome. Such a blob may exist or not, but if it exists, it must be complete.
    unknown: Mutex<Vec<Upload>>,
}

const UPLOADERS: u64 = 2;
const PAUSE_MS: u64 = 60;
const TIMEOUT_S: u64 = 20;
const FINAL_READ_LIMIT_S: u64 = 60;
/// The sizes of most blobs: larger than a value that is stored in the log, and up to a few chunks long.
const SMALL_KIB: std::ops::Range<u64> = 65..400;
/// One blob in this many is so large that it is synced in several steps.
const LARGE_EVERY: u64 = 20;
const LARGE_BYTES: u64 = 5 << 20;

impl Uploads {
    /// Starts the uploaders, and one reader for each node.
    pub async fn start(cluster: &Cluster) -> Uploads {
        let shared = Arc::new(Shared::default());
        let mut tasks = JoinSet::new();
        for _ in 0..UPLOADERS {
            tasks.spawn(upload_loop(shared.clone(), cluster.client(Duration::from_secs(TIMEOUT_S)).await));
        }
        for node in &cluster.nodes {
            tasks.spawn(read_back_loop(shared.clone(), node.kv(), node.name.clone()));
        }
        Uploads { shared, tasks }
    }

    /// The number of uploads that are not answered yet.
    pub fn in_flight(&self) -> u64 {
        self.shared.in_flight.load(Ordering::Relaxed)
    }

    pub fn acknowledged(&self) -> Vec<Upload> {
        self.shared.acknowledged.lock().unwrap().clone()
    }

    /// The number of blobs that were read back from a single node during the load.
    pub fn read_back(&self) -> u64 {
        self.shared.read_back.load(Ordering::Relaxed)
    }

    /// Stops after the uploads in progress. Then checks that every node returns every acknowledged blob, and
    /// that each blob of unknown outcome is either complete or absent.
    pub async fn finish(mut self, cluster: &Cluster) -> Result<(), String> {
        self.shared.stop.store(true, Ordering::Relaxed);
        while let Some(outcome) = self.tasks.join_next().await {
            outcome.map_err(|error| format!("a client gave up: {error}"))??;
        }

        let unknown = self.shared.unknown.lock().unwrap().clone();
        for node in &cluster.nodes {
            let kv = node.kv();
            for upload in &self.acknowledged() {
                match digest_with_retries(&kv, upload).await? {
                    Some(digest) if digest == (upload.size, upload.hash) => {}
                    other => {
                        return Err(format!(
                            "{}: {} was acknowledged and is {other:?}",
                            node.name, upload.key
                        ));
                    }
                }
            }

            for upload in &unknown {
                if let Some(digest) = digest_with_retries(&kv, upload).await?
                    && digest != (upload.size, upload.hash)
                {
                    return Err(format!("{}: {} is {digest:?}", node.name, upload.key));
                }
            }
        }

        Ok(())
    }
}

/// Uploads new blobs and records their outcomes, until the uploads are stopped.
async fn upload_loop(shared: Arc<Shared>, client: Client) -> Result<(), String> {
    while !shared.stop.load(Ordering::Relaxed) {
        let number = shared.next_number.fetch_add(1, Ordering::Relaxed);
        let (upload, content) = generate(number);

        shared.in_flight.fetch_add(1, Ordering::Relaxed);
        let answer = client.put(upload.key.as_bytes(), Source::Bytes(content), None, &mut |_, _| {}).await;
        shared.in_flight.fetch_sub(1, Ordering::Relaxed);

        match answer {
            Ok(_) => shared.acknowledged.lock().unwrap().push(upload),
            Err(error) => match error.kind {
                Kind::NotExecuted => {}
                Kind::Unknown => shared.unknown.lock().unwrap().push(upload),
                other => return Err(format!("a plain upload was refused ({other:?}): {error}")),
            },
        }

        tokio::time::sleep(Duration::from_millis(PAUSE_MS)).await;
    }
    Ok(())
}

/// Returns the description and content of a blob, which depend only on `number`.
fn generate(number: u64) -> (Upload, Bytes) {
    let size = match number % LARGE_EVERY {
        0 => LARGE_BYTES,
        _ => (SMALL_KIB.start + number * 37 % (SMALL_KIB.end - SMALL_KIB.start)) << 10,
    };
    let content = Noise::new(number, size).into_bytes();
    (Upload { key: format!("image/{number}"), hash: *blake3::hash(&content).as_bytes(), size }, content)
}

/// Reads acknowledged blobs from the node `name` until the uploads are stopped. Fails if a blob is missing or
/// differs.
async fn read_back_loop(shared: Arc<Shared>, kv: Kv, name: String) -> Result<(), String> {
    let mut turn = 0_u64;
    while !shared.stop.load(Ordering::Relaxed) {
        turn += 1;
        let upload = {
            let uploads = shared.acknowledged.lock().unwrap();
            // The step shares no factor with most lengths, so that old and new blobs take turns.
            let index = turn.wrapping_mul(7_919) % (uploads.len() as u64).max(1);
            uploads.get(index as usize).cloned()
        };

        if let Some(upload) = upload {
            match kv.digest(upload.key.as_bytes()).await {
                Ok(Some(digest)) if digest == (upload.size, upload.hash) => {
                    shared.read_back.fetch_add(1, Ordering::Relaxed);
                }
                Ok(digest) => {
                    return Err(format!("{name}: {} was acknowledged and is {digest:?}", upload.key));
                }
                // The node is down or has no quorum. The read has seen nothing.
                Err(_) => {}
            }
        }

        tokio::time::sleep(Duration::from_millis(PAUSE_MS)).await;
    }
    Ok(())
}

/// Like `Kv::digest`, but retries a failed download for `FINAL_READ_LIMIT_S`.
async fn digest_with_retries(kv: &Kv, upload: &Upload) -> Result<Option<(u64, [u8; 32])>, String> {
    let deadline = Instant::now() + Duration::from_secs(FINAL_READ_LIMIT_S);
    loop {
        match kv.digest(upload.key.as_bytes()).await {
            Ok(digest) => return Ok(digest),
            Err(failure) if Instant::now() >= deadline => {
                return Err(format!("{} cannot be read: {failure:?}", upload.key));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(PAUSE_MS)).await,
        }
    }
}

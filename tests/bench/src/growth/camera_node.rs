//! A cluster of one node with the packaged timing and memory settings, whose data directory grows.
//!
//! The node is stopped between the steps of a benchmark, so that each step can choose the program and its settings.

use std::{
    fs,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use client::INLINE_VALUE_BYTES;
use e2e::{
    Cluster, Discovery, Node, eventually, no_sync,
    web::{AccessKey, Connection, Endpoint},
};
use proto::v1::{BucketStatus, StatusResponse};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::cameras::{self, BUCKET, WRITERS};
use crate::{cpu::CpuClock, size::is_complete_through};

/// The default low mark of a 32 GB card. The default of a large disk could make the bucket delete pictures
/// during the run.
const LOW_MARK_MIB: &str = "1600";
/// The number of pictures uploaded between two lines of progress.
const BATCH: u64 = 50_000;
const START_LIMIT_S: u64 = 200;
const COMPLETE_LIMIT: Duration = Duration::from_secs(3_600);
const POLL_MIN: Duration = Duration::from_millis(100);
const POLL_MAX: Duration = Duration::from_secs(2);

pub struct CameraNode {
    pub cluster: Cluster,
    pub endpoint: Endpoint,
    pub picture_bytes: usize,
    /// The number of the next picture.
    pub next: u64,
    cluster_name: String,
    /// A JSON file that lets a later run reuse the data directory: it has the cluster's name, the access key
    /// and `next`.
    notes: PathBuf,
}

impl CameraNode {
    /// Creates the cluster, or reuses the one that an earlier run has left in `persistent_dir`. Without that
    /// directory, the data is temporary. The node is not running when this returns.
    pub async fn open(program: &Path, picture_bytes: usize, persistent_dir: Option<&Path>) -> CameraNode {
        let mut cluster = Cluster::new("bench-growth", 1, Discovery::Alone).with_slow_timing().serving_http();
        cluster.set("RUSTY_KV_STORAGE_LOW_MARK_MIB", LOW_MARK_MIB);
        // Store even tiny pictures as blobs.
        if picture_bytes <= INLINE_VALUE_BYTES {
            cluster.set("RUSTY_KV_TEST_BLOB_THRESHOLD", &(picture_bytes / 2).to_string());
        }

        let dir = persistent_dir.unwrap_or(cluster.path()).to_owned();
        let data = dir.join("node");
        let notes = dir.join("bench.json");
        cluster.nodes[0].program = program.into();
        cluster.nodes[0].set_data_dir(&data);

        let (cluster_name, key, next) = if notes.exists() {
            let saved: Value =
                serde_json::from_slice(&fs::read(&notes).expect("it exists")).expect("it is JSON");
            let text = |field: &str| saved[field].as_str().expect("an earlier run wrote it").to_owned();
            let key = AccessKey { id: text("id"), secret: text("secret") };
            (text("cluster"), key, saved["next"].as_u64().expect("an earlier run wrote it"))
        } else {
            // Refuse unknown data, because the benchmark deletes pictures.
            assert!(!data.exists(), "{} is not from this benchmark", data.display());
            fs::create_dir_all(&dir).expect("the directory can be created");
            cluster = cluster.formed().await;
            let key = cameras::add(&cluster).await;
            cluster.nodes[0].stop(Signal::TERM);
            (cluster.name().to_owned(), key, 0)
        };

        cluster.nodes[0].args = ["--cluster", &cluster_name, "--interface", "lo"].map(String::from).into();
        let endpoint = cluster.endpoints(&key).remove(0);
        let node = CameraNode { cluster, endpoint, picture_bytes, next, cluster_name, notes };
        node.save_notes();
        node
    }

    fn save_notes(&self) {
        let AccessKey { id, secret } = &self.endpoint.key;
        let notes = json!({ "cluster": self.cluster_name, "id": id, "secret": secret, "next": self.next });
        fs::write(&self.notes, notes.to_string()).expect("the directory is writable");
    }

    pub fn process(&mut self) -> &mut Node {
        &mut self.cluster.nodes[0]
    }

    /// Selects the server program for the following starts.
    pub fn use_program(&mut self, program: &Path) {
        self.process().program = program.into();
    }

    /// Starts the node with additional environment variables for this start only, and returns its CPU clock.
    /// Does not wait until the node serves.
    pub fn start(&mut self, env: &[(&str, &str)]) -> CpuClock {
        let node = self.process();
        let usual_len = node.env.len();
        node.env.extend(env.iter().map(|&(name, value)| (name.into(), value.into())));
        node.start();
        node.env.truncate(usual_len);
        CpuClock::of(node.pid())
    }

    /// Stops the node with SIGTERM, and returns how long it took to exit.
    pub fn stop(&mut self) -> Duration {
        self.save_notes();
        let stop = self.process().stop(Signal::TERM);
        assert!(stop.status.success(), "the node has ended with {}", stop.status);
        stop.took
    }

    /// Uploads the next picture, as soon as the node accepts it.
    pub async fn add_picture(&mut self) {
        let picture = cameras::picture(self.next, self.picture_bytes);
        cameras::upload(&self.endpoint, &mut Connection::default(), self.next, picture).await;
        self.next += 1;
    }

    /// Starts the node, uploads until the bucket holds at least `pictures`, and stops the node. For speed,
    /// the node skips its syncs; one sync of all file systems follows.
    pub async fn fill(&mut self, pictures: u64) {
        let (preload, library) = no_sync(self.cluster.path());
        let mut clock =
            self.start(&[(&preload, &library), ("RUSTY_KV_LIMITS_MAX_UPLOADS", &WRITERS.to_string())]);
        self.add_picture().await;

        // Turn the trash off, so that a deletion frees its blob. This may fail: builds before 0.4.0 have no
        // trash.
        self.cluster.command(&["bucket", "set", BUCKET, "--trash", "off", "--yes"]);
        self.cluster.cli(&["bucket", "set", BUCKET, "--max", "none", "--yes"], 0);

        let mut stored = self.bucket().await.objects;
        while stored < pictures {
            let count = (pictures - stored).min(BATCH);
            let started_at = Instant::now();
            cameras::upload_all(&self.endpoint, self.next..self.next + count, self.picture_bytes).await;
            self.next += count;
            stored += count;
            self.save_notes();
            println!(
                "{stored} pictures stored, {:.0} per s",
                count as f64 / started_at.elapsed().as_secs_f64()
            );
        }

        self.wait_complete(&mut clock).await;
        clock.read_when_idle().await;
        self.stop();
        rustix::fs::sync();
    }

    /// Returns the node's status, retrying until the node responds.
    pub async fn status(&self) -> StatusResponse {
        let ask = async || self.cluster.kv(0).status().await;
        eventually(START_LIMIT_S, "the node responds", ask, Result::is_ok).await.expect("just seen")
    }

    /// Returns the status of the cameras' bucket, once the node has counted its contents.
    pub async fn bucket(&self) -> BucketStatus {
        let ask = async || self.status().await.buckets.into_iter().find(|bucket| bucket.name == BUCKET);
        let is_counted = |bucket: &Option<BucketStatus>| bucket.as_ref().is_some_and(|it| !it.counting);
        eventually(START_LIMIT_S, "the bucket is counted", ask, is_counted).await.expect("just seen")
    }

    /// Waits until the node reports that it has the blobs of all entries so far. Reads `clock` meanwhile, so
    /// that the clock sees threads before they exit.
    pub async fn wait_complete(&self, clock: &mut CpuClock) {
        let started_at = Instant::now();
        let index = self.status().await.last_index;
        while !is_complete_through(&self.status().await, index) {
            assert!(
                started_at.elapsed() < COMPLETE_LIMIT,
                "the blobs are not complete after {COMPLETE_LIMIT:?}"
            );
            // Back off, because each poll costs the node CPU time.
            sleep((started_at.elapsed() / 10).clamp(POLL_MIN, POLL_MAX)).await;
            clock.read();
        }
    }
}

//! The stopped, closed cluster that each cell copies.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use client::{Source, Written};
use e2e::{Cluster, Discovery, Node, Noise, copy_dir, eventually, no_sync};
use rustix::process::Signal;

use super::Layout;

/// The sizes of a value in the database's tables, of one in its files of values, and of a blob.
const SIZES: [u64; 3] = [200, 20_000, 100_000];
/// A blob of this size has a file of block checksums.
const VIDEO_BYTES: u64 = (4 << 20) + 1;

/// Where a board has recorded a write.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Recorded {
    /// The log was cut after the write.
    InDatabase,
    Twice,
    /// The node was killed before a flush. A lagging neighbour lacks these writes.
    InLog,
}

/// An acknowledged write.
pub struct Value {
    pub key: String,
    /// Incompressible, so that a search finds them in the files.
    pub bytes: Bytes,
    pub revision: u64,
    pub recorded: Recorded,
}

pub struct Original {
    pub cluster: Cluster,
    values: Vec<Value>,
}

impl Original {
    #[tokio::main(flavor = "multi_thread", worker_threads = 2)]
    pub async fn create(boards: usize) -> Original {
        let mut cluster = Cluster::new("original", boards, Discovery::Mdns);
        // No power is cut, so syncs would only take time.
        let (variable, library) = no_sync(cluster.path());
        cluster.set(&variable, &library);
        let mut original = Original { cluster: cluster.closed().await, values: Vec::new() };

        original.write(Recorded::InDatabase, &[VIDEO_BYTES]).await;
        original.write(Recorded::InDatabase, &SIZES).await;
        original.cluster.cli(&["--timeout", "60s", "compact"], 0);
        original.write(Recorded::Twice, &SIZES).await;
        original.cluster.cli(&["--timeout", "60s", "backup", &original.backup_dir()], 0);
        original.cluster.converged().await;

        for node in &mut original.cluster.nodes {
            assert!(node.stop(Signal::TERM).status.success());
        }
        copy_dir(original.cluster.nodes[0].data_dir(), &original.data_dir(Layout::AloneAfterStop));
        if let Some(neighbour) = original.cluster.nodes.get(1) {
            copy_dir(neighbour.data_dir(), &original.lagging_dir());
            // This copy stands for a board that was off, and must not be refused as a restored image.
            fs::remove_file(original.lagging_dir().join("starts")).unwrap();
        }
        original.cluster.start();
        original.cluster.settled().await;

        original.write(Recorded::InLog, &SIZES).await;
        original.advance_anchor().await;
        original.cluster.nodes.iter().for_each(Node::send_kill);
        original.cluster.nodes.iter_mut().for_each(Node::end);
        original
    }

    /// The neighbour's data directory before the last writes.
    pub fn lagging_dir(&self) -> PathBuf {
        self.cluster.path().join("lagging")
    }

    /// The first board's data directory in this layout.
    pub fn data_dir(&self, layout: Layout) -> PathBuf {
        if layout == Layout::AloneAfterStop {
            self.cluster.path().join("stopped")
        } else {
            self.cluster.nodes[0].data_dir().into()
        }
    }

    /// The values that the first board has in this layout.
    pub fn values(&self, layout: Layout) -> impl Iterator<Item = &Value> {
        let has_last_writes = layout != Layout::AloneAfterStop;
        self.values.iter().filter(move |value| has_last_writes || value.recorded != Recorded::InLog)
    }

    /// A backup of all values but those that are only in the log.
    pub fn backup_dir(&self) -> String {
        self.cluster.path().join("backup").to_string_lossy().into_owned()
    }

    /// Writes a value of each size, and waits until all boards have them.
    async fn write(&mut self, recorded: Recorded, sizes: &[u64]) {
        let client = self.cluster.client(Duration::from_secs(60)).await;
        for &size in sizes {
            let key = format!("{recorded:?}-{size}");
            let bytes = Noise::new(self.values.len() as u64, size).into_bytes();
            let source = Source::Bytes(bytes.clone());
            let written = client.put(key.as_bytes(), source, None, &mut |_, _| {}).await.unwrap();
            let Written::Done(meta) = written else { panic!("{key}: {written:?}") };
            self.values.push(Value { key, bytes, revision: meta.modify_revision, recorded });
        }
        self.cluster.converged().await;

        let blob_counts =
            async || self.cluster.nodes.iter().map(|node| node.blobs().len()).collect::<Vec<_>>();
        eventually(60, "all have the blobs", blob_counts, |counts| counts.iter().all(|n| *n == counts[0]))
            .await;
    }

    /// Waits until the first board's anchor covers all values. The loss of newer entries cannot be detected.
    async fn advance_anchor(&self) {
        let anchor = async || fs::read(self.cluster.nodes[0].data_dir().join("anchor")).unwrap();
        // The first change of the file may have begun before the last value was written.
        for _ in 0..2 {
            let before = anchor().await;
            self.cluster.cli(&["--timeout", "60s", "set", "filler", "1"], 0);
            eventually(60, "the anchor is written", anchor, |now| *now != before).await;
        }
        self.cluster.converged().await;
    }
}

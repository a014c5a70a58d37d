//! Three nodes on unequal cards that they share with other files, and the clients that talk to them.
//!
//! The first board has the largest card, but other programs leave it the least space. So it decides how much the cluster
//! keeps, and "the card" means its card. The third one is replaced, or stays away.

use std::fs::{self, File};
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::Bytes;
use e2e::web::{Endpoint, Program, Request};
use e2e::{Card, Cluster, Discovery, eventually, output_text};
use rustix::fs::{FallocateFlags, fallocate};
use rustix::process::Signal;
use tokio::time::sleep;

use super::checks::Listing;
use super::plan::{ALBUM, CAMERA_BUCKETS};
use crate::robustness::site::{LOW_MARK_BYTES, scale_storage_down};

/// The sizes of the cards. Without the other files, they are so empty that no burst evicts anything.
const CARD_BYTES: [u64; 3] = [740 << 20, 680 << 20, 720 << 20];
/// The space that other programs take, on the first card only.
const PROGRAMS_BYTES: u64 = 100 << 20;
const THIRD: usize = 2;
pub const MARGIN_BYTES: u64 = LOW_MARK_BYTES / 2;
/// An idle node evicts when less is free.
pub const FULL_FREE_BYTES: u64 = LOW_MARK_BYTES + MARGIN_BYTES;
/// Growing files leave this much free, so that the node refuses nothing.
const GROWING_FREE_BYTES: u64 = LOW_MARK_BYTES + MARGIN_BYTES / 4;
/// How long the card must keep its margin to count as settled. A node looks at a nearly full card once a
/// second. If the node is late, the next check sees what it has evicted.
const QUIET: Duration = Duration::from_millis(1_500);
const POLL: Duration = Duration::from_millis(100);
const LIMIT: Duration = Duration::from_secs(90);

pub struct Boards {
    pub cluster: Cluster,
    /// The files that stand for everything else on the cards: one on each, all of the same size.
    other_files: Vec<File>,
    cards: Vec<Card>,
    endpoint: Endpoint,
    curl: Program,
}

impl Boards {
    pub async fn start(name: &str) -> Boards {
        let mut cluster = Cluster::new(name, CARD_BYTES.len(), Discovery::Peers)
            .with_slow_timing()
            .serving_http()
            .serving_ftp();
        let curl = Program::find("curl", cluster.path());

        let mut cards = Vec::new();
        for (index, bytes) in CARD_BYTES.into_iter().enumerate() {
            cards.push(Card::insert(cluster.path(), &format!("card{index}"), bytes));
            crate::robustness::board::use_card(&mut cluster.nodes[index], &cards[index]);
        }
        let create = |card: &Card, name| File::create(card.seen_from_outside().join(name)).unwrap();
        fallocate(create(&cards[0], "programs"), FallocateFlags::empty(), 0, PROGRAMS_BYTES).unwrap();
        let other_files = cards.iter().map(|card| create(card, "other")).collect();

        scale_storage_down(&mut cluster);
        cluster.set("RUSTY_KV_STORAGE_THUMBNAIL_CACHE_MIB", "0");
        let cluster = cluster.formed().await;
        let key = cluster.access_key("user", &[]).await;
        let endpoint = cluster.endpoints(&key).remove(0);
        let boards = Boards { cluster, other_files, cards, endpoint, curl };

        boards.cluster.bucket(ALBUM).await;
        for bucket in CAMERA_BUCKETS {
            boards.command(&["bucket", "create", bucket, "--when-full", "delete-oldest", "--yes"]);
        }
        boards
    }

    /// Restarts the nodes that are running.
    pub async fn restart(&mut self) {
        let mut running: Vec<_> = self.cluster.nodes.iter_mut().filter(|node| node.is_running()).collect();
        running.iter_mut().for_each(|node| assert!(node.stop(Signal::TERM).status.success()));
        running.iter_mut().for_each(|node| node.start());
        self.cluster.assert_no_panics();
        self.cluster.settled().await;
    }

    pub async fn stop_third(&mut self) {
        assert!(self.cluster.nodes[THIRD].stop(Signal::TERM).status.success());
        self.cluster.settled().await;
    }

    /// Starts the third board again. Cuts the log first, so that the board needs a snapshot.
    pub async fn bring_third_back(&mut self) {
        self.command(&["compact"]);
        self.cluster.nodes[THIRD].start();
        self.command(&["wait", "--healthy"]);
        self.cluster.blobs_replicated(LIMIT.as_secs()).await;
    }

    /// Gives the third board a blank card, which the first one fills at this rate.
    pub async fn begin_replacement(&mut self, megabits_per_s: u32) {
        let old = self.cluster.statuses().await.remove(THIRD).expect("it runs").node_id;
        self.stop_third().await;
        self.command(&["leader", "transfer", &self.cluster.nodes[0].name]);
        fs::remove_dir_all(self.cards[THIRD].seen_from_outside().join("data")).unwrap();
        self.cards[THIRD].sync();

        let port = self.cluster.nodes[0].port;
        tc("qdisc add dev lo root handle 1: htb");
        tc(&format!("class add dev lo parent 1: classid 1:2 htb rate {megabits_per_s}mbit quantum 65536"));
        tc(&format!("filter add dev lo parent 1: protocol ip u32 match ip sport {port} 0xffff flowid 1:2"));

        self.cluster.nodes[THIRD].start();
        let new = self.cluster.wait_pending(THIRD).await;
        self.command(&["member", "replace", &format!("{old:016x}"), &format!("{new:016x}"), "--no-wait"]);
    }

    /// Returns whether the new node votes and the old one is gone. Asks only the third board, because the
    /// first one's response would queue behind the snapshot.
    pub async fn is_replaced(&self) -> bool {
        let Ok(third) = self.cluster.nodes[THIRD].kv().status().await else { return false };
        let votes = third.members.iter().any(|member| member.node_id == third.node_id && member.voter);
        votes && third.members.len() == CARD_BYTES.len()
    }

    pub fn end_slow_link(&self) {
        tc("qdisc del dev lo root");
    }

    pub fn free_bytes(&self) -> u64 {
        free_bytes(&self.other_files[0])
    }

    pub fn other_bytes(&self) -> u64 {
        self.other_files[0].metadata().expect("it is mounted").len()
    }

    /// Resizes the other files. They grow only as fast as the nodes make space.
    pub async fn set_other_bytes(&self, bytes: u64) {
        let kept = bytes.min(self.other_bytes());
        for file in &self.other_files {
            file.set_len(kept).unwrap();
            file.sync_all().unwrap();
        }

        let grow = async || {
            let length = self.other_bytes();
            let free = self.other_files.iter().map(free_bytes).min().expect("there are cards");
            let more = free.saturating_sub(GROWING_FREE_BYTES).min(bytes - length);
            for file in self.other_files.iter().filter(|_| more > 0) {
                fallocate(file, FallocateFlags::empty(), length, more).unwrap();
            }
            bytes - length - more
        };
        eventually(LIMIT.as_secs(), "the node frees the bytes that other files need", grow, |left| {
            *left == 0
        })
        .await;
    }

    /// Waits until the node has had no reason to evict for a while.
    pub async fn settle(&self) {
        let began = Instant::now();
        let mut last_short = began;
        while last_short.elapsed() < QUIET {
            let free = self.free_bytes();
            if free < FULL_FREE_BYTES {
                assert!(
                    began.elapsed() < LIMIT,
                    "the node does not restore its margin: {free} bytes are free"
                );
                last_short = Instant::now();
            }
            sleep(POLL).await;
        }
    }

    /// Returns the standard output; panics unless the command succeeds.
    pub fn command(&self, args: &[&str]) -> String {
        let output = self.cluster.command(&[args, &["--timeout", &format!("{}s", LIMIT.as_secs())]].concat());
        assert!(output.status.success(), "{args:?}: {}", output_text(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    pub fn list(&self) -> Listing {
        let file = |line: &str| {
            let mut words = line.split_whitespace();
            let bytes = words.next()?.parse().ok()?;
            Some((words.last()?.to_owned(), bytes))
        };
        self.command(&["list", "--long"]).lines().map(|line| file(line).expect(line)).collect()
    }

    pub async fn put(&self, key: &str, content: Bytes) {
        self.send(key, self.endpoint.request("PUT", key).body(content)).await;
    }

    pub async fn copy_and_delete(&self, from: &str, to: &str) {
        self.send(to, self.endpoint.request("PUT", to).header("x-amz-copy-source", from)).await;
        self.send(from, self.endpoint.request("DELETE", from)).await;
    }

    async fn send(&self, key: &str, request: Request) {
        let response = self.endpoint.send(Request { timeout: LIMIT, ..request }).await.expect(key);
        assert!(response.status < 300, "{key} is refused: {response}");
    }

    pub fn ftp_and_rename(&self, temporary: &str, key: &str, content: Bytes) {
        let rename = ["--quote", &format!("-RNFR /{temporary}"), "--quote", &format!("-RNTO /{key}")];
        self.ftp(temporary, &[content], &rename);
    }

    pub fn ftp_in_pieces(&self, key: &str, pieces: &[Bytes]) {
        self.ftp(key, pieces, &["--append"]);
    }

    /// Uploads all pieces on one connection.
    fn ftp(&self, key: &str, pieces: &[Bytes], options: &[&str]) {
        let names: Vec<String> = (0..pieces.len()).map(|number| format!("piece{number}")).collect();
        let url = format!("ftp://127.0.0.1:{}/{key}", self.cluster.nodes[0].ftp.expect("it serves FTP"));
        let login = format!("{}:{}", self.endpoint.key.id, self.endpoint.key.secret);

        let mut args =
            vec!["--silent", "--show-error", "--fail-early", "--ftp-method", "nocwd", "--user", &login];
        args.extend(options);
        for (name, piece) in names.iter().zip(pieces) {
            fs::write(self.cluster.path().join(name), piece).unwrap();
            args.extend(["--upload-file", name, &url]);
        }

        self.curl.run_ok(&args);
    }
}

fn free_bytes(file: &File) -> u64 {
    let stat = rustix::fs::fstatvfs(file).expect("it is mounted");
    stat.f_bavail * stat.f_frsize
}

/// Runs `tc` (traffic control) in the network namespace of the calling thread.
fn tc(words: &str) {
    let output = Command::new("tc").args(words.split(' ')).output().expect("iproute2 is installed");
    assert!(output.status.success(), "tc {words}: {}", output_text(&output));
}

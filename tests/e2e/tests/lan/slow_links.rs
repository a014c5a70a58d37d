//! A voter on weak Wi-Fi catches up with the log, a snapshot and blobs, and its link carries little twice.

use std::time::Duration;

use e2e::{Cluster, Lan, Noise, SlowLink, eventually, on_lan};
use proto::v1::StatusResponse;
use rustix::process::Signal;

const BITS_PER_SECOND: u32 = 1_000_000;
/// A value of this size is stored in the log.
const SMALL_BYTES: u64 = 50_000;
const BLOB_BYTES: u64 = 250_000;
/// Several times what any of these transfers takes.
const LIMIT_S: u64 = 150;
/// Longer than the packaged election timeout.
const INTERRUPTION: Duration = Duration::from_secs(3);
const LOST: &str = "lost the stream to a peer";

/// Three voters, of which one is going to have a slow link.
struct Boards {
    cluster: Cluster,
    lan: Lan,
    leader: usize,
    fast: usize,
    slow: usize,
    stored_bytes: u64,
}

impl Boards {
    async fn new(test: &str, lan: Lan) -> Boards {
        let mut cluster = Cluster::on_lan(test, &lan.boards);
        let leader = cluster.close(3).await;
        cluster.converged().await;
        let followers = cluster.followers(leader);
        Boards { cluster, lan, leader, fast: followers[0], slow: followers[1], stored_bytes: 0 }
    }

    fn slow_down(&self) {
        let mut conditions = self.lan.boards[self.slow].conditions();
        conditions.link = Some(SlowLink::new(BITS_PER_SECOND));
        conditions.arrived_bytes = 0;
    }

    async fn store(&mut self, count: u64, bytes: u64) {
        let client = self.cluster.client_at_node(self.leader, Duration::from_secs(LIMIT_S)).await;
        for _ in 0..count {
            self.stored_bytes += bytes;
            Noise::new(self.stored_bytes, bytes)
                .store(&client, &format!("image/{}", self.stored_bytes))
                .await;
        }
    }

    async fn store_while_off(&mut self, count: u64, bytes: u64) {
        self.cluster.nodes[self.slow].kill();
        self.store(count, bytes).await;
    }

    async fn has_carried(&self, bytes: u64) {
        let carried = async || self.lan.boards[self.slow].conditions().arrived_bytes;
        eventually(LIMIT_S, "data arrives", carried, |carried| *carried > bytes).await;
    }

    fn compact(&self) {
        self.cluster.cli(&["compact", "--node", &self.cluster.nodes[self.leader].name], 0);
    }

    async fn leader_status(&self) -> StatusResponse {
        self.cluster.kv(self.leader).status().await.expect("it answers")
    }

    async fn status_says(&self, texts: [&str; 2]) {
        let status = async || String::from_utf8_lossy(&self.cluster.command(&["status"]).stdout).into_owned();
        eventually(LIMIT_S, texts[0], status, |status| texts.iter().all(|text| status.contains(text))).await;
    }

    /// Waits until the slow voter has all entries and blobs, and checks that its link carried little twice.
    /// Asks the leader, to add no traffic to the slow link.
    async fn catches_up(&self) {
        let commit = self.leader_status().await.commit_index;
        let name = &self.cluster.nodes[self.slow].name;
        let complete_through = async || {
            let members = self.leader_status().await.members;
            members.iter().find(|member| member.name == *name)?.whole_index
        };
        eventually(LIMIT_S, "it catches up", complete_through, |index| *index >= Some(commit)).await;

        let carried = self.lan.boards[self.slow].conditions().arrived_bytes;
        println!("the link has carried {carried} bytes for {} bytes of values", self.stored_bytes);
        assert!((self.stored_bytes..self.stored_bytes * 8 / 5).contains(&carried));
    }
}

#[test]
#[ignore = "end-to-end"]
fn a_slow_voter_gets_the_log_and_counts_only_then() {
    on_lan(3, async |lan| {
        let mut boards = Boards::new("slow-log", lan).await;
        boards.store_while_off(70, SMALL_BYTES).await;
        boards.slow_down();
        boards.cluster.nodes[boards.slow].start();
        boards.status_says(["entries behind", "can lose 0"]).await;
        boards.catches_up().await;
        boards.status_says(["healthy", "can lose 1"]).await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn a_leader_that_needs_the_slow_voter_stays() {
    on_lan(3, async |lan| {
        let mut boards = Boards::new("slow-quorum", lan).await;
        boards.store_while_off(40, SMALL_BYTES).await;
        boards.slow_down();
        boards.cluster.nodes[boards.slow].start();
        boards.has_carried(6 * SMALL_BYTES).await;

        let term = boards.leader_status().await.term;
        boards.cluster.nodes[boards.fast].kill();
        boards.catches_up().await;
        boards.store(1, BLOB_BYTES).await;
        assert_eq!(boards.leader_status().await.term, term);
    });
}

#[test]
#[ignore = "end-to-end"]
fn a_slow_voter_gets_a_snapshot_despite_an_interruption() {
    on_lan(3, async |lan| {
        let mut boards = Boards::new("slow-snapshot", lan).await;
        boards.store_while_off(50, SMALL_BYTES).await;
        boards.compact();
        boards.slow_down();
        boards.cluster.nodes[boards.slow].start();
        boards.has_carried(boards.stored_bytes / 2).await;

        boards.lan.boards[boards.slow].conditions().unplugged = true;
        boards.store(1, SMALL_BYTES).await;
        tokio::time::sleep(INTERRUPTION).await;
        boards.compact();
        boards.lan.boards[boards.slow].conditions().unplugged = false;

        boards.catches_up().await;
        assert_eq!(boards.cluster.nodes[boards.slow].count_logged("fetching a snapshot"), 1);
    });
}

#[test]
#[ignore = "end-to-end"]
fn a_slow_voter_fetches_many_blobs() {
    on_lan(3, async |lan| {
        let mut boards = Boards::new("slow-fetches", lan).await;
        boards.store_while_off(16, BLOB_BYTES).await;
        boards.slow_down();
        boards.cluster.nodes[boards.slow].start();
        boards.catches_up().await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn a_slow_voter_does_not_fetch_what_it_is_being_sent() {
    on_lan(3, async |lan| {
        let mut boards = Boards::new("slow-pushes", lan).await;
        boards.slow_down();
        boards.store(2, 3 * BLOB_BYTES).await;
        boards.catches_up().await;
        assert_eq!(boards.cluster.nodes[boards.slow].count_logged("fetched a blob that was missing here"), 0);
    });
}

#[test]
#[ignore = "end-to-end"]
fn a_dead_link_and_a_frozen_peer_are_not_taken_for_slow() {
    on_lan(3, async |lan| {
        let mut boards = Boards::new("slow-or-dead", lan).await;
        boards.slow_down();
        boards.store(4, SMALL_BYTES).await;
        let lost = async || boards.cluster.nodes[boards.leader].count_logged(LOST);
        let before = lost().await;

        boards.lan.boards[boards.slow].conditions().unplugged = true;
        boards.cluster.nodes[boards.fast].signal(Signal::STOP);
        eventually(30, "both streams end", lost, |lost| *lost >= before + 2).await;
        boards.cluster.nodes[boards.fast].signal(Signal::CONT);
    });
}

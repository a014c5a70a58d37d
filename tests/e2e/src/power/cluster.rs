//! Nodes that each have their own card, and the switch that cuts their power: three that form a cluster, and
//! optionally a spare one.
//!
//! Nodes are identified by their index in the cluster. The *victims* are the nodes that a fault affects.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use proto::v1::StatusResponse;

use super::log_checker::{LOG_FILTER, LogChecker};
use super::uploads::Upload;
use crate::card::Card;
use crate::cluster::{Cluster, Discovery};
use crate::node::{Node, blob_file};
use crate::ports::free_ports;

const VOTERS: usize = 3;
/// The data directory. It is a subdirectory of the card, so that the node has to create it.
const DATA: &str = "data";
/// Settings that make a node truncate its Raft log early.
const SHORT_LOG: [(&str, &str); 2] =
    [("RUSTY_KV_STORAGE_LOG_KEEP_ENTRIES", "100"), ("RUSTY_KV_STORAGE_LOG_KEEP_MIB", "1")];
/// The size of a card. Its image file is sparse, and a run writes only a fraction of it.
const CARD_BYTES: u64 = 4 << 30;
/// The time limit for a start and for an election, on a machine that does other work as well.
const UP_LIMIT_S: u64 = 60;
const POLL_MS: u64 = 10;
const LOG_LINES_SHOWN: usize = 12;
/// A card that was not used for this long is idle.
const IDLE_MS: u64 = 1_200;

/// A description of data that was lost although a power cut must not lose it.
pub type Loss = String;

/// A cluster in which each node's power can be cut.
#[derive(Debug)]
pub struct PowerCluster {
    /// The card of each node. Declared before `cluster`, so that the cards are removed after `drop` has ended
    /// the nodes, and before the cluster's directory is removed.
    cards: Vec<Card>,
    pub cluster: Cluster,
    log_checker: LogChecker,
    /// Node id and cluster id of each node that is known to belong to the cluster.
    identities: BTreeMap<usize, (u64, Vec<u8>)>,
    /// Nodes that are not known to belong to the cluster. They open no log before they are added.
    outside: BTreeSet<usize>,
    before_start: Vec<BeforeStart>,
}

/// What a node had reported before its latest start.
#[derive(Clone, Copy, Debug, Default)]
struct BeforeStart {
    /// How many times the node had opened its Raft log.
    openings: u64,
    /// The term on the node's disk.
    term: u64,
}

impl PowerCluster {
    /// Starts three nodes, which form a cluster.
    pub async fn of_three(test: &str, program: Option<PathBuf>, env: &[(String, String)]) -> PowerCluster {
        let mut power = PowerCluster::blank(test, program, env);
        power.cluster.start();
        power.formed().await.unwrap_or_else(|loss| panic!("{loss}"));
        power
    }

    /// Prepares three nodes on blank cards without starting them. `program`, if given, replaces the usual
    /// server binary, and `env` is added to each node's environment.
    pub fn blank(test: &str, program: Option<PathBuf>, env: &[(String, String)]) -> PowerCluster {
        PowerCluster::on_cards(Cluster::new(test, VOTERS, Discovery::Peers), program, env)
    }

    /// Starts a cluster of three nodes, and a fourth node that runs outside it. Logs are truncated so soon
    /// that a node that was away for a moment needs a snapshot.
    pub async fn with_spare(test: &str) -> PowerCluster {
        let mut cluster = Cluster::new(test, VOTERS, Discovery::Peers);
        let mut spare = Node::new(cluster.path(), "spare", free_ports::<1>()[0]);
        spare.args = vec!["--cluster".into(), cluster.name().into(), "--peers".into(), cluster.addresses()];
        cluster.nodes.push(spare);

        let mut power = PowerCluster::on_cards(
            cluster,
            None,
            &SHORT_LOG.map(|(name, value)| (name.to_owned(), value.to_owned())),
        );
        power.outside.insert(VOTERS);

        power.cluster.nodes[..VOTERS].iter_mut().for_each(Node::start);
        power.formed().await.unwrap_or_else(|loss| panic!("{loss}"));
        power.cluster.nodes[VOTERS].start();
        power
    }

    /// Gives each node a new card for its data, and makes it log the events that the `LogChecker` needs.
    fn on_cards(mut cluster: Cluster, program: Option<PathBuf>, env: &[(String, String)]) -> PowerCluster {
        let mut cards = Vec::new();
        let dir = cluster.path().to_path_buf();
        for node in &mut cluster.nodes {
            let card = Card::insert(&dir, &format!("card-{}", node.name), CARD_BYTES);
            node.set_data_dir(&card.path().join(DATA));
            node.launcher = card.enter();
            node.env.push((LOG_FILTER.0.into(), LOG_FILTER.1.into()));
            node.env.extend_from_slice(env);
            node.program = program.clone().unwrap_or(node.program.clone());
            cards.push(card);
        }

        let log_checker = LogChecker::new(&cluster.nodes);
        let before_start = vec![BeforeStart::default(); cluster.nodes.len()];
        PowerCluster {
            cards,
            cluster,
            log_checker,
            identities: BTreeMap::new(),
            outside: BTreeSet::new(),
            before_start,
        }
    }

    /// Waits until the started nodes have formed their cluster. From then on, they must keep their node id
    /// and cluster id.
    pub async fn formed(&mut self) -> Result<(), Loss> {
        self.leader().await?;
        let statuses = self.cluster.statuses().await;
        for (index, status) in statuses.iter().enumerate().filter(|(index, _)| !self.outside.contains(index))
        {
            self.identities.insert(index, identity(status.as_ref().expect("it has just answered")));
        }
        Ok(())
    }

    /// Wipes the boards of nodes that were removed from the membership and starts them as new nodes. Returns
    /// how many there were.
    pub async fn renew(&mut self) -> Result<usize, Loss> {
        let removed = self.cluster.removed().await;
        for index in &removed {
            self.cluster.nodes[*index].end();
            self.log_checker.read_logs()?;

            fs::remove_dir_all(self.cards[*index].seen_from_outside().join(DATA))
                .map_err(|error| error.to_string())?;
            self.cards[*index].sync();

            self.log_checker.forget(*index);
            self.identities.remove(index);
            self.outside.insert(*index);
            self.start(&[*index])?;
        }

        Ok(removed.len())
    }

    /// Checks that no node has become suspect or set its files aside. Neither may happen on a disk that keeps
    /// all synced data.
    pub fn check_no_suspects(&self) -> Result<(), Loss> {
        for (node, card) in self.cluster.nodes.iter().zip(&self.cards) {
            let aside = card.files().into_keys().find(|path| {
                path.components().any(|part| part.as_os_str().to_string_lossy().starts_with("aside."))
            });
            let log = node.log_text();
            let line = log.lines().find(|line| {
                ["has forgotten", "has lost data", "suspect"].iter().any(|text| line.contains(*text))
            });

            if aside.is_some() || line.is_some() {
                return Err(format!(
                    "{} lost nothing that was synced, and is suspect: {line:?} {aside:?}",
                    node.name
                ));
            }
        }

        Ok(())
    }

    /// Makes all writes to this node's card wait until `meanwhile` has ended.
    pub async fn stall(&mut self, index: usize, meanwhile: impl Future<Output = ()>) {
        self.cards[index].freeze();
        meanwhile.await;
        self.cards[index].thaw();
    }

    /// The indexes of all nodes, including the spare one.
    pub fn all(&self) -> Vec<usize> {
        (0..self.cluster.nodes.len()).collect()
    }

    /// Cuts the power of these nodes at the same time and restores it, without starting the nodes. Returns
    /// how many of their files are shorter afterwards or missing.
    pub fn cut(&mut self, victims: &[usize]) -> usize {
        let nodes = &self.cluster.nodes;
        let affected =
            self.cards.iter_mut().zip(nodes).enumerate().filter(|(index, _)| victims.contains(index));
        std::thread::scope(|scope| {
            for (_, (card, node)) in affected {
                scope.spawn(move || {
                    // The process has to die before its card loses power. Otherwise it could see an fsync
                    // succeed that was in progress when the file system was shut down, although the data is
                    // lost. That cannot happen when a plug is pulled.
                    node.send_kill();
                    card.cut();
                });
            }
        });

        for victim in victims {
            self.cluster.nodes[*victim].end();
        }

        let affected = self.cards.iter_mut().enumerate().filter(|(index, _)| victims.contains(index));
        std::thread::scope(|scope| {
            let threads: Vec<_> = affected.map(|(_, card)| scope.spawn(|| restore(card))).collect();
            threads.into_iter().map(|thread| thread.join().expect("the card comes back")).sum()
        })
    }

    /// Kills the nodes with SIGKILL and starts them again at once. Unsynced data is still in the page cache.
    pub fn restart(&mut self, victims: &[usize]) -> Result<(), Loss> {
        for victim in victims {
            self.cluster.nodes[*victim].end();
        }
        self.start(victims)
    }

    /// Starts these nodes without waiting for them. First records their earlier reports, with which `awake`
    /// and `up` compare.
    pub fn start(&mut self, victims: &[usize]) -> Result<(), Loss> {
        self.log_checker.read_logs()?;
        for victim in victims {
            self.before_start[*victim] = BeforeStart {
                openings: self.log_checker.openings_of(*victim),
                term: self.log_checker.term_of(*victim),
            };
            self.cluster.nodes[*victim].start();
        }
        Ok(())
    }

    /// Waits until these nodes have opened their Raft logs. From then on they vote and acknowledge entries.
    /// Nodes outside the cluster are skipped.
    pub async fn awake(&mut self, victims: &[usize]) -> Result<(), Loss> {
        let end = deadline();
        loop {
            self.log_checker.read_logs()?;
            let is_awake = |victim: &usize| {
                self.outside.contains(victim)
                    || self.log_checker.openings_of(*victim) > self.before_start[*victim].openings
            };
            if victims.iter().all(is_awake) {
                return Ok(());
            }

            self.check_alive_and_in_time(victims, end)?;
            tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
        }
    }

    /// Waits until these nodes answer, and checks that each has kept its identity and has not gone back to an
    /// earlier term.
    pub async fn up(&mut self, victims: &[usize]) -> Result<(), Loss> {
        self.awake(victims).await?;

        let end = deadline();
        for victim in victims {
            let kv = self.cluster.kv(*victim);
            // A node with a term on its disk has joined by now, perhaps just before its power was cut.
            let is_outside = self.outside.contains(victim) && self.before_start[*victim].term == 0;
            let status = loop {
                match kv.status().await {
                    Ok(status) if !status.cluster_id.is_empty() || is_outside => break status,
                    _ => self.check_alive_and_in_time(victims, end)?,
                }
                tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
            };

            let name = &self.cluster.nodes[*victim].name;
            if self.identities.get(victim).is_some_and(|before| *before != identity(&status)) {
                return Err(format!("{name} has come back as another node: {status:?}"));
            }

            let term_before = self.before_start[*victim].term;
            if status.term < term_before {
                return Err(format!(
                    "{name} has come back in term {}, and had term {term_before} on its disk",
                    status.term
                ));
            }
        }

        Ok(())
    }

    /// Waits until all members follow one leader. Returns its index.
    pub async fn leader(&mut self) -> Result<usize, Loss> {
        let running: Vec<usize> =
            self.all().into_iter().filter(|index| self.cluster.nodes[*index].is_running()).collect();
        self.up(&running).await?;

        let end = deadline();
        loop {
            self.log_checker.read_logs()?;
            let statuses = self.cluster.statuses().await;
            for status in statuses.iter().flatten() {
                self.log_checker.observe(status)?;
            }

            if let Some(leader) = self.cluster.leader_of_members(&statuses) {
                self.note_newcomers(&statuses);
                return Ok(leader);
            }

            self.check_alive_and_in_time(&running, end)?;
            tokio::time::sleep(Duration::from_millis(POLL_MS)).await;
        }
    }

    /// Checks that a majority of the cards holds the complete blob. With `verify_hash`, compares the content and
    /// not only the size. The nodes must not be running.
    pub fn holds(&self, upload: &Upload, verify_hash: bool) -> Result<(), Loss> {
        let is_intact = |card: &&Card| {
            let path = blob_file(&card.seen_from_outside().join(DATA).join("blobs"), &upload.hash);
            if verify_hash {
                fs::read(&path).is_ok_and(|bytes| *blake3::hash(&bytes).as_bytes() == upload.hash)
            } else {
                fs::metadata(&path).is_ok_and(|meta| meta.len() == upload.size)
            }
        };

        let copies = self.cards.iter().filter(is_intact).count();
        if copies > VOTERS / 2 {
            Ok(())
        } else {
            Err(format!("{} was acknowledged, and {copies} cards hold it", upload.key))
        }
    }

    /// The directory with this node's blobs, as the test sees it.
    pub fn blob_dir(&self, index: usize) -> PathBuf {
        self.cards[index].seen_from_outside().join(DATA).join("blobs")
    }

    /// Syncs all cards, so that everything written so far is durable.
    pub fn sync_cards(&self) {
        self.cards.iter().for_each(Card::sync);
    }

    /// Waits until this card has not been used for a while.
    pub async fn idle(&self, index: usize) {
        let end = deadline();
        let mut before = String::new();
        loop {
            let now = self.cards[index].activity();
            if now == before {
                return;
            }

            assert!(Instant::now() < end, "the card of an idle node is used over and over: {now}");
            before = now;
            tokio::time::sleep(Duration::from_millis(IDLE_MS)).await;
        }
    }

    pub fn log_checker(&self) -> &LogChecker {
        &self.log_checker
    }

    /// Records the identities of the outside nodes that have joined the cluster by now.
    fn note_newcomers(&mut self, statuses: &[Option<StatusResponse>]) {
        for (index, status) in statuses.iter().enumerate() {
            let Some(status) = status.as_ref().filter(|status| !status.cluster_id.is_empty()) else {
                continue;
            };
            if self.outside.remove(&index) {
                self.identities.insert(index, identity(status));
            }
        }
    }

    /// Fails if one of these nodes has exited, or if the deadline `end` has passed. The error includes the
    /// last lines of the node's log.
    fn check_alive_and_in_time(&mut self, victims: &[usize], end: Instant) -> Result<(), Loss> {
        for victim in victims {
            let node = &mut self.cluster.nodes[*victim];
            let exit = node.ended().map(|status| format!("has ended by itself, {status}"));
            let timeout = (Instant::now() >= end).then(|| format!("does not serve within {UP_LIMIT_S} s"));
            if let Some(problem) = exit.or(timeout) {
                let log = node.log_text();
                let lines: Vec<&str> = log.lines().filter(|line| !line.contains(" DEBUG ")).collect();
                return Err(format!(
                    "{} {problem}:\n{}",
                    node.name,
                    lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n")
                ));
            }
        }

        Ok(())
    }
}

impl Drop for PowerCluster {
    fn drop(&mut self) {
        for node in &mut self.cluster.nodes {
            node.end();
        }
    }
}

/// Returns the node id and the cluster id.
fn identity(status: &StatusResponse) -> (u64, Vec<u8>) {
    (status.node_id, status.cluster_id.to_vec())
}

/// Restores the card's power and returns the number of files that have lost data.
fn restore(card: &mut Card) -> usize {
    let before = card.files();
    card.restore();
    let after = card.files();
    before.iter().filter(|(path, length)| after.get(*path).is_none_or(|now| now < *length)).count()
}

fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(UP_LIMIT_S)
}

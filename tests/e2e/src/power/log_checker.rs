//! Compares what nodes reported about themselves with what they report later.
//!
//! A node logs its term and vote, and the end of its log, after they are synced and before any other node
//! learns of them. It also logs that it drops entries before it does so, and what it finds on its disk when
//! it starts. This output is not on the node's card, so it survives every power cut.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::PathBuf;

use proto::v1::{Role, StatusResponse};

use crate::node::Node;

/// The environment variable that makes a node log these events.
pub const LOG_FILTER: (&str, &str) = ("RUST_LOG", "info,node::engine::persist=debug");
/// A sync of at least this much counts as large.
const LARGE_SYNC_BYTES: u64 = 1 << 20;

/// Checks that no node loses its id, or a term, vote or entry that it has synced, and that no term has two
/// leaders.
#[derive(Debug, Default)]
pub struct LogChecker {
    nodes: Vec<NodeLog>,
    /// The node id of each term's leader.
    leaders: BTreeMap<u64, u64>,
    /// The number of terms and votes that nodes reported after a sync.
    pub hard_states: u64,
    /// The number of syncs of at least `LARGE_SYNC_BYTES`.
    pub large_syncs: u64,
    pub largest_sync_bytes: u64,
}

/// One node's log file, and the state that the node has reported in it so far.
#[derive(Debug)]
struct NodeLog {
    name: String,
    log: PathBuf,
    /// The position of the first unread byte in the file.
    offset: u64,
    hard_state: Option<HardState>,
    /// The index of the last log entry that the node has synced.
    last_index: u64,
    /// The node id, which other nodes can learn as soon as the node is listening.
    id: Option<String>,
    /// How many times the node has opened its Raft log and reported what it found.
    openings: u64,
}

/// The kind of a log line, for the checker's counters.
enum Event {
    Sync { bytes: u64 },
    HardState,
    Other,
}

#[derive(Clone, Debug, PartialEq)]
struct HardState {
    term: u64,
    vote: Option<String>,
}

impl LogChecker {
    pub fn new(nodes: &[Node]) -> LogChecker {
        let log = |node: &Node| NodeLog {
            name: node.name.clone(),
            log: node.log_path().into(),
            offset: 0,
            hard_state: None,
            last_index: 0,
            id: None,
            openings: 0,
        };
        LogChecker { nodes: nodes.iter().map(log).collect(), ..LogChecker::default() }
    }

    /// Reads the lines that the nodes have logged since the last call. Fails if a report contradicts an
    /// earlier one, or lacks a field.
    pub fn read_logs(&mut self) -> Result<(), String> {
        for node in &mut self.nodes {
            for line in node.read_new_lines() {
                match node.observe(&line)? {
                    Event::Sync { bytes } => {
                        self.large_syncs += u64::from(bytes >= LARGE_SYNC_BYTES);
                        self.largest_sync_bytes = self.largest_sync_bytes.max(bytes);
                    }
                    Event::HardState => self.hard_states += 1,
                    Event::Other => {}
                }
            }
        }
        Ok(())
    }

    /// Records the node as the leader of its term, if the status says that it leads. Two leaders in one term
    /// are an error, because a leader needs the votes of a quorum.
    pub fn observe(&mut self, status: &StatusResponse) -> Result<(), String> {
        if status.role() != Role::Leader {
            return Ok(());
        }

        let first = *self.leaders.entry(status.term).or_insert(status.node_id);
        if first != status.node_id {
            return Err(format!(
                "term {} has two leaders: {first:016x} and {:016x}",
                status.term, status.node_id
            ));
        }
        Ok(())
    }

    /// The term on this node's disk according to its latest report; 0 if there is no report.
    pub fn term_of(&self, index: usize) -> u64 {
        self.nodes[index].hard_state.as_ref().map_or(0, |hard_state| hard_state.term)
    }

    /// Forgets the state of a node whose board was wiped. From now on, its reports are those of a new node.
    pub fn forget(&mut self, index: usize) {
        let log = &mut self.nodes[index];
        log.hard_state = None;
        log.last_index = 0;
        log.id = None;
    }

    /// How many times this node has opened its Raft log.
    pub fn openings_of(&self, index: usize) -> u64 {
        self.nodes[index].openings
    }

    pub fn terms_with_leader(&self) -> usize {
        self.leaders.len()
    }
}

impl NodeLog {
    fn read_new_lines(&mut self) -> Vec<String> {
        let mut bytes = Vec::new();
        let read = File::open(&self.log).and_then(|mut log| {
            log.seek(SeekFrom::Start(self.offset))?;
            log.read_to_end(&mut bytes)
        });

        // An incomplete last line is left for the next call.
        let complete_bytes = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        if read.is_ok() {
            self.offset += complete_bytes as u64;
        }
        String::from_utf8_lossy(&bytes[..complete_bytes]).lines().map(String::from).collect()
    }

    /// Checks one line against the node's earlier reports, and records what it reports.
    fn observe(&mut self, line: &str) -> Result<Event, String> {
        if line.contains("persist: synced ") {
            self.last_index = numeric_field(line, "last=")?;
            return Ok(Event::Sync { bytes: numeric_field(line, "bytes=")? });
        }
        if line.contains("term and vote are on the disk") {
            self.observe_hard_state(line)?;
            return Ok(Event::HardState);
        }

        if line.contains("the leader has replaced entries") {
            self.last_index = self.last_index.min(numeric_field(line, "from=")?.saturating_sub(1));
        } else if line.contains("found on the disk") {
            self.observe_hard_state(line)?;
            self.observe_log_end(line)?;
            self.openings += 1;
        } else if line.contains("run: listening ") {
            self.observe_node_id(line)?;
        }
        Ok(Event::Other)
    }

    /// Records where the Raft log ends at a start, and fails if synced entries are missing.
    ///
    /// The entries found at a start count as synced from then on, because the node may acknowledge them. The
    /// next start must find them again.
    fn observe_log_end(&mut self, line: &str) -> Result<(), String> {
        let before = std::mem::replace(&mut self.last_index, numeric_field(line, "last=")?);
        if self.last_index < before {
            return Err(format!(
                "{} had synced its log up to {before}, and finds it ending at {}",
                self.name, self.last_index
            ));
        }
        Ok(())
    }

    /// Records the node id, and fails if it has changed.
    fn observe_node_id(&mut self, line: &str) -> Result<(), String> {
        let now = field(line, "node=").ok_or_else(|| format!("no node id in: {line}"))?;
        match self.id.replace(now.to_owned()) {
            Some(before) if before != now => Err(format!("{} was node {before}, then {now}", self.name)),
            _ => Ok(()),
        }
    }

    /// Records the term and vote. Fails if the term has decreased, or a vote was changed or lost within its
    /// term.
    fn observe_hard_state(&mut self, line: &str) -> Result<(), String> {
        let vote = field(line, "vote=").ok_or_else(|| format!("no vote in: {line}"))?;
        let now = HardState {
            term: numeric_field(line, "term=")?,
            vote: (vote != "nobody").then(|| vote.to_owned()),
        };

        if let Some(before) = self.hard_state.replace(now.clone()) {
            let is_allowed = now.term > before.term
                || now.term == before.term && (before.vote.is_none() || before.vote == now.vote);
            if !is_allowed {
                return Err(format!("{} had {before:?} on its disk, then {now:?}", self.name));
            }
        }
        Ok(())
    }
}

fn numeric_field(line: &str, name: &str) -> Result<u64, String> {
    field(line, name).and_then(|word| word.parse().ok()).ok_or_else(|| format!("no {name} in: {line}"))
}

/// Returns the value of a field in a log line. `name` includes the `=`.
fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.split(' ').find_map(|word| word.strip_prefix(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Feeds these lines to a new `NodeLog`, and returns it or the first violation.
    fn observe(lines: &[&str]) -> Result<NodeLog, String> {
        let mut log = NodeLog {
            name: "node1".into(),
            log: PathBuf::new(),
            offset: 0,
            hard_state: None,
            last_index: 0,
            id: None,
            openings: 0,
        };

        for line in lines {
            log.observe(&format!("2026-11-23T15:10:25.397Z INFO  server::{line}"))?;
        }
        Ok(log)
    }

    #[test]
    fn accepts_increasing_terms() {
        let log = observe(&[
            "run: listening listen=127.0.0.1:1 node=0a name=x",
            "membership: found on the disk term=0 vote=nobody last=0",
            "engine::persist: term and vote are on the disk term=1 vote=nobody",
            "engine::persist: term and vote are on the disk term=1 vote=0a",
            "run: listening listen=127.0.0.1:1 node=0a name=x",
            "membership: found on the disk term=1 vote=0a last=7",
            "engine::persist: term and vote are on the disk term=3 vote=0b",
            "membership: found on the disk term=4 vote=nobody last=7",
        ]);
        assert_eq!(log.unwrap().openings, 3);
    }

    #[test]
    fn detects_lost_term_vote_or_id() {
        let on_disk = "engine::persist: term and vote are on the disk term=3 vote=0b";
        for after in [
            "membership: found on the disk term=2 vote=0b last=7",
            "membership: found on the disk term=3 vote=nobody last=7",
            "membership: found on the disk term=3 vote=0c last=7",
            "engine::persist: term and vote are on the disk term=3 vote=0c",
        ] {
            assert!(observe(&[on_disk, after]).is_err(), "{after}");
        }

        let listening = |id: &str| format!("run: listening listen=127.0.0.1:1 node={id} name=x");
        assert!(observe(&[&listening("0a"), &listening("0b")]).is_err());
    }

    #[test]
    fn detects_shortened_log() {
        let synced = "engine::persist: synced batches=1 bytes=100 last=9";
        let found = |last| format!("membership: found on the disk term=1 vote=nobody last={last}");
        assert!(observe(&[synced, &found(9), &found(10), &found(10)]).is_ok());
        assert!(observe(&[synced, &found(8)]).is_err());
        assert!(observe(&[&found(10), &found(9)]).is_err(), "it may have acknowledged what it found");

        let cut = "engine::persist: the leader has replaced entries that were not committed from=7";
        assert!(observe(&[synced, cut, &found(6)]).is_ok());
        assert!(observe(&[synced, cut, &found(5)]).is_err());
        assert!(
            observe(&[synced, cut, "engine::persist: synced batches=1 bytes=100 last=8", &found(7)]).is_err()
        );
    }

    #[test]
    fn rejects_incomplete_log_lines() {
        assert!(observe(&["membership: found on the disk last=7"]).is_err());
        assert!(observe(&["engine::persist: synced batches=1 bytes=7"]).is_err());
    }

    #[test]
    fn detects_two_leaders_in_a_term() {
        let led_by = |node_id, term| StatusResponse {
            node_id,
            term,
            role: Role::Leader.into(),
            ..StatusResponse::default()
        };

        let mut log_checker = LogChecker::default();
        log_checker.observe(&led_by(1, 5)).unwrap();
        log_checker.observe(&led_by(2, 6)).unwrap();
        log_checker.observe(&led_by(1, 5)).unwrap();
        assert!(log_checker.observe(&led_by(2, 5)).is_err());
    }
}

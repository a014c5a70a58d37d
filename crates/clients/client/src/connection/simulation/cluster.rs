//! The state of the scripted boards: who runs, who leads, and which writes were executed.
//!
//! The boards share one state, so Raft is not simulated. Sessions follow rule 16 of `docs/internals/safety.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use proto::v1::{FreezeResponse, Member, Meta, Session, StatusResponse, UploadProgressResponse};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::sleep;
use tonic::Status;

pub const BOARDS: usize = 3;
const ELECTION_TIME: Duration = Duration::from_millis(1_500);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    Running,
    /// The process is gone, and the kernel refuses connections.
    Killed,
    /// Nothing answers at the address.
    Off,
    /// The kernel accepts connections and bytes, but the process reads none.
    Frozen,
    /// The process answers pings, but finishes no read and no write.
    DiskHung,
}

#[derive(Clone, Copy)]
pub struct Board {
    pub condition: Condition,
    /// How often the process has ended, and its connections with it.
    pub deaths: u32,
}

pub struct Cluster {
    pub boards: [watch::Sender<Board>; BOARDS],
    /// Makes all open connections send GOAWAY.
    pub goaway: Notify,
    state: Mutex<State>,
}

pub struct State {
    term: u64,
    pub leader: Option<usize>,
    /// How fast a board passes an upload on, after its last byte.
    pub replicated_bytes_per_s: u64,
    /// The progress of the latest call of each upload, by its board and its id.
    pub uploads: BTreeMap<(usize, u64), Arc<Mutex<UploadProgressResponse>>>,
    /// The stream that keeps the latest snapshot alive.
    pub snapshot: Option<mpsc::UnboundedSender<Result<FreezeResponse, Status>>>,
    pub keys: BTreeMap<Bytes, KeyRecord>,
    /// The serial number and the result of each session's last write.
    sessions: BTreeMap<u64, (u64, Meta)>,
}

/// What has happened to a key, which one request writes.
#[derive(Clone, Default)]
pub struct KeyRecord {
    /// The session ids and serial numbers of all attempts.
    pub stamps: BTreeSet<(u64, u64)>,
    /// The attempts whose bytes a board began to take.
    pub accepted_uploads: u32,
    pub executions: u32,
    pub meta: Option<Meta>,
}

pub fn address_of(board: usize) -> String {
    format!("pi{board}:1")
}

fn node_id(board: usize) -> u64 {
    board as u64 + 1
}

impl Cluster {
    pub fn new() -> Cluster {
        let state = State {
            term: 1,
            leader: Some(0),
            replicated_bytes_per_s: 10_000_000,
            uploads: BTreeMap::new(),
            snapshot: None,
            keys: BTreeMap::new(),
            sessions: BTreeMap::new(),
        };
        let board = || watch::Sender::new(Board { condition: Condition::Running, deaths: 0 });
        Cluster { boards: std::array::from_fn(|_| board()), goaway: Notify::new(), state: Mutex::new(state) }
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    pub fn record_of(&self, key: &str) -> KeyRecord {
        self.state().keys.get(key.as_bytes()).cloned().unwrap_or_default()
    }

    pub fn condition(&self, board: usize) -> Condition {
        self.boards[board].borrow().condition
    }

    pub fn set_condition(&self, board: usize, condition: Condition) {
        let dies = matches!(condition, Condition::Killed | Condition::Off);
        self.boards[board]
            .send_modify(|board| *board = Board { condition, deaths: board.deaths + u32::from(dies) });
    }

    pub fn set_all(&self, condition: Condition) {
        (0..BOARDS).for_each(|board| self.set_condition(board, condition));
    }

    /// Makes the next running board the leader, after a time without one.
    pub async fn elect(&self) {
        let former = self.state().leader.take().expect("elections do not overlap");
        sleep(ELECTION_TIME).await;

        let mut candidates = (1..=BOARDS).map(|step| (former + step) % BOARDS);
        let mut state = self.state();
        state.leader = candidates.find(|board| self.condition(*board) == Condition::Running);
        state.term += 1;
    }

    pub fn status(&self, board: usize) -> StatusResponse {
        let member = |board| Member {
            node_id: node_id(board),
            voter: true,
            feature_level: Some(rules::floor::LEVEL),
            addresses: vec![address_of(board)],
            ..Member::default()
        };
        let state = self.state();
        StatusResponse {
            node_id: node_id(board),
            cluster_id: vec![7; 16].into(),
            term: state.term,
            leader_id: state.leader.map_or(0, node_id),
            members: (0..BOARDS).map(member).collect(),
            ..StatusResponse::default()
        }
    }
}

impl State {
    /// Records that an attempt to write `key` has reached a board.
    pub fn record_attempt(&mut self, key: &Bytes, session: Session) -> &mut KeyRecord {
        let record = self.keys.entry(key.clone()).or_default();
        record.stamps.insert((session.id, session.serial));
        record
    }

    /// Executes a write, unless its session has done so already. `hash` is empty for a small value.
    pub fn apply(&mut self, key: &Bytes, session: Session, size: u64, hash: Bytes) -> Meta {
        if let Some((serial, meta)) = self.sessions.get(&session.id)
            && *serial >= session.serial
        {
            return meta.clone();
        }

        let meta = Meta { create_revision: 1, modify_revision: 1, size, hash };
        let record = self.record_attempt(key, session);
        record.executions += 1;
        record.meta = Some(meta.clone());
        self.sessions.insert(session.id, (session.serial, meta.clone()));
        meta
    }
}

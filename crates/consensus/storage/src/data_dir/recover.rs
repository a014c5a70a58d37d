//! Forms a new cluster from one surviving node when the majority of the old cluster is lost for good.
//!
//! `examine` finds the data, and `reach` decides how much of it is kept. No file with data is deleted. Each
//! step is durable before the next:
//!
//! 1. on a full disk, the reserve is released;
//! 2. new credentials, and a new log in place of a damaged one, are written under temporary names;
//! 3. the plan is saved: from here on a start is refused, and the same command completes the recovery;
//! 4. damaged files, and those of a node that never received data, move to `replaced.<n>/`. The new files, and
//!    those that were set aside, take their places;
//! 5. a database that is behind the log's mark skips to it;
//! 6. the formation record names the new cluster, with this node as its only voter;
//! 7. a configuration entry that says the same is appended to the log, in a new term, together with the caller's
//!    first commands;
//! 8. the anchor names the new cluster and the end of the kept entries;
//! 9. the plan is removed.

use std::{
    ffi::OsStr,
    fs, mem,
    path::{Path, PathBuf},
    sync::Arc,
};

use raft::{Batch, Entry, HardState, LogId, Membership, NodeId, Payload, Term};

use super::{
    ANCHOR, CREDENTIALS, PEERS, RAFT, RAFT_TEMP, RESERVE, SUSPECT,
    examine::{Examination, Work},
    lock, names_in,
    node_files::{NodeFiles, numbers_in},
    reach::Salvage,
    recovery_plan::{Move, RecoveryPlan},
};
use crate::{
    Anchor, AnchorRecord, Error, Formation, LogStore, Reserve, SegmentLog, Started, StateGenerations,
    StateStore,
    codec::LogMeta,
    durable,
    generations::{STATE_PREFIX, is_state},
    segment_log::FORMATION,
    space,
};

const REPLACED_PREFIX: &str = "replaced.";
const CREDENTIALS_TEMP: &str = "papers.recovered";
/// Entries are copied to a new log in batches of about this size, which bounds the memory.
const COPY_BATCH_BYTES: usize = 1 << 20;

/// Returns the first commands of a recovered cluster, given its state, if it has one, and its log.
pub type FirstCommands<'a> =
    &'a dyn Fn(Option<&dyn StateStore>, &dyn LogStore) -> Result<Vec<Arc<[u8]>>, Error>;

/// The caller's part of a recovery. An interrupted recovery keeps the ids and the credentials that it began with.
pub struct RecoveryRequest<'a> {
    /// The name of the old cluster, as confirmation.
    pub cluster_name: &'a str,
    pub new_cluster_id: [u8; 16],
    /// The node's id, in case its files no longer have it.
    pub node_if_lost: NodeId,
    /// The contents of `papers.toml` after the recovery; `None` in an open cluster.
    pub credentials: Option<&'a [u8]>,
    /// The states in the data directory itself.
    pub generations: &'a dyn StateGenerations,
    pub first_commands: FirstCommands<'a>,
    /// Called after each durable step, so that tests can see what an interruption would leave.
    pub after_step: &'a dyn Fn(),
}

impl Examination {
    /// Makes the node the only voter of a new cluster that keeps all data up to its reach, committed or not.
    /// Returns the last entry kept.
    ///
    /// Any later entries that only the lost majority had are lost, so a person must decide this.
    pub fn recover(mut self, request: &RecoveryRequest<'_>) -> Result<LogId, Error> {
        let path = self.path.clone();
        if let Some(name) = self.cluster_name.clone().filter(|name| name != request.cluster_name) {
            return Err(Error::OtherName { path, name });
        }
        let _lock = self.lock.take().map_or_else(|| lock(&path), Ok)?;

        let plan = match &self.work {
            Work::Refuse(_, why) => return Err(Error::Unrecoverable { path, why: why.clone() }),
            Work::Resume(plan) => {
                release_reserve_if_full(&path)?;
                plan.clone()
            }
            Work::Begin(files, salvage) => {
                release_reserve_if_full(&path)?;
                (request.after_step)();
                self.prepare(files, salvage, request)?
            }
        };
        // Close the database before its directory moves.
        drop(self);

        plan.save(&path)?;
        (request.after_step)();
        for step in &plan.moves {
            step.carry_out(&path)?;
            (request.after_step)();
        }

        let last = start_new_cluster(&path, &plan, request)?;
        RecoveryPlan::remove(&path)?;
        Ok(last)
    }

    /// Writes the new files (step 2), and returns the plan that puts them in place.
    fn prepare(
        &self,
        files: &NodeFiles,
        salvage: &Salvage,
        request: &RecoveryRequest<'_>,
    ) -> Result<RecoveryPlan, Error> {
        let path = &self.path;
        let source = self.source.strip_prefix(path).expect("the source is in the data directory");
        let node = self.node.unwrap_or(request.node_if_lost);
        let incoming_file = |from: PathBuf, name: &str| Move { from, to: name.into() };

        // List the parts of the recovered node. Some may be in place already.
        let mut parts = Vec::new();
        if let Some(credentials) = request.credentials {
            let is_in_place = fs::read(path.join(CREDENTIALS)).is_ok_and(|stored| stored == credentials);
            if is_in_place {
                parts.push(incoming_file(CREDENTIALS.into(), CREDENTIALS));
            } else {
                durable::replace_private_file(&path.join(CREDENTIALS_TEMP), credentials)?;
                (request.after_step)();
                parts.push(incoming_file(CREDENTIALS_TEMP.into(), CREDENTIALS));
            }
        }
        if let Some(generation) = salvage.generation {
            let name = format!("{STATE_PREFIX}{generation}");
            parts.push(incoming_file(source.join(&name), &name));
        }
        if salvage.keeps_log {
            parts.push(incoming_file(source.join(RAFT), RAFT));
        } else {
            copy_log(files, salvage, node, &path.join(RAFT_TEMP))?;
            (request.after_step)();
            parts.push(incoming_file(RAFT_TEMP.into(), RAFT));
        }
        if self.source.join(PEERS).exists() {
            parts.push(incoming_file(source.join(PEERS), PEERS));
        }

        // The new term must exceed every term that the log, the state or the anchor knows.
        let anchor_term = files.anchor.as_ref().map(|anchor| anchor.hard.term).unwrap_or_default();
        let term = files.log.term().max(salvage.last.term).max(anchor_term).next();
        Ok(RecoveryPlan {
            source: source.into(),
            node: node.0,
            cluster_name: self.cluster_name.clone(),
            old_cluster_id: self.cluster_id,
            new_cluster_id: request.new_cluster_id,
            term: term.0,
            reach: self.reach.map(|reach| (reach.term.0, reach.index)),
            findings: self.findings.clone(),
            moves: plan_moves(path, source, files, parts)?,
        })
    }
}

fn release_reserve_if_full(path: &Path) -> Result<(), Error> {
    let reserve = Reserve::new(&path.join(RESERVE))?;
    let (free_bytes, _) = space::free_and_total_bytes(path)?;
    if free_bytes < reserve.bytes() { reserve.release() } else { Ok(()) }
}

/// Creates a log in `dir` that begins where the database ends, and has the entries that are kept.
fn copy_log(files: &NodeFiles, salvage: &Salvage, node: NodeId, dir: &Path) -> Result<(), Error> {
    if dir.exists() {
        fs::remove_dir_all(dir).map_err(Error::io("cannot remove", dir))?;
    }
    let formation = Formation { node, cluster_name: String::new(), promised: None, started: None };
    let meta = LogMeta { generation: salvage.generation.unwrap_or(0), mark: salvage.base };
    let log = SegmentLog::create_at(dir, &formation, meta)?;

    let mut batch = Batch::default();
    let mut bytes = 0;
    files.log.read_after(salvage.base, |entry| {
        bytes += entry.size_bytes();
        batch.entries.push(entry);
        if bytes < COPY_BATCH_BYTES {
            return Ok(());
        }
        bytes = 0;
        log.persist(&[mem::take(&mut batch)])
    })?;
    log.persist(&[batch])
}

/// Returns the moves (step 4) after which `parts` are the only files of a node in the data directory `path`.
/// `source` is the name of an `aside.<n>`, or empty.
fn plan_moves(path: &Path, source: &Path, files: &NodeFiles, parts: Vec<Move>) -> Result<Vec<Move>, Error> {
    let number = numbers_in(path, REPLACED_PREFIX)?.last().map_or(1, |last| last + 1);
    let replaced = PathBuf::from(format!("{REPLACED_PREFIX}{number}"));
    let out_of_the_way = |name: &Path| Move { from: name.into(), to: replaced.join(name) };
    let (in_place, incoming): (Vec<Move>, Vec<Move>) =
        parts.into_iter().partition(|part| part.from == part.to);

    let mut moves = Vec::new();
    let formation = source.join(RAFT).join(FORMATION);
    if files.formation.is_none() && path.join(&formation).exists() {
        moves.push(Move { from: formation, to: replaced.join(FORMATION) });
    }

    // Other states move too, because the next start would delete them.
    for name in names_in(path)? {
        let is_part =
            [RAFT, SUSPECT, PEERS, CREDENTIALS].contains(&name.as_str()) || is_state(OsStr::new(&name));
        if is_part && in_place.iter().all(|part| part.to != Path::new(&name)) {
            moves.push(out_of_the_way(Path::new(&name)));
        }
    }

    moves.extend(incoming);
    if !source.as_os_str().is_empty() {
        moves.push(out_of_the_way(source));
    }
    Ok(moves)
}

/// Runs steps 5 to 8, each of which can be repeated. Returns the last entry of the old cluster.
fn start_new_cluster(
    path: &Path,
    plan: &RecoveryPlan,
    request: &RecoveryRequest<'_>,
) -> Result<LogId, Error> {
    let node = NodeId(plan.node);
    let log = SegmentLog::open(&path.join(RAFT))?;

    let state = request.generations.open_to_read(log.generation())?;
    let applied = state.map_or(Ok(LogId::ZERO), |state| state.applied())?;
    if applied.index < log.mark().index {
        if applied == LogId::ZERO {
            let why = "its database was lost during the recovery".into();
            return Err(Error::Unrecoverable { path: path.into(), why });
        }
        let state = request.generations.open(log.generation())?;
        state.write(&[], log.mark())?;
        state.flush()?;
        drop(state);
        (request.after_step)();
    }

    let membership = Membership::of_voters([node]);
    log.save_formation(&Formation {
        node,
        cluster_name: plan.cluster_name.clone().unwrap_or_default(),
        promised: None,
        started: Some(Started { cluster_id: plan.new_cluster_id, membership: membership.clone() }),
    })?;
    (request.after_step)();

    let image = log.load(0)?;
    let hard = HardState { term: Term(plan.term), vote: None };
    let last = image.terms().last_possible_match(image.last.index, Term(plan.term - 1));
    if last == image.last {
        let state = request.generations.open_to_read(log.generation())?;
        let commands = (request.first_commands)(state.as_deref(), &log)?;
        let payloads =
            [Payload::Membership(membership)].into_iter().chain(commands.into_iter().map(Payload::Command));
        let entry = |(index, payload)| Entry { id: LogId::new(hard.term, index), payload };
        let entries = (last.index + 1..).zip(payloads).map(entry).collect();
        log.persist(&[Batch { hard: Some(hard), entries, ..Batch::default() }])?;
    }
    (request.after_step)();

    // The anchor is created anew, because the position in an existing one never decreases.
    let record = AnchorRecord { cluster_id: Some(plan.new_cluster_id), node, hard, reached: last };
    Anchor::create(&path.join(ANCHOR), record)?;
    (request.after_step)();
    Ok(last)
}

//! Forms a new cluster from one surviving node when the majority of the old cluster is lost for good.
//!
//! Each step is durable before the next. If a crash interrupts them, a start is refused, and running the same
//! command again completes them:
//!
//! 1. the formation record names the new cluster, with this node as its only voter: from here on, nodes of
//!    the old cluster are refused;
//! 2. a configuration entry that says the same is appended to the log, in a new term;
//! 3. the anchor names the new cluster and the current end of the log;
//! 4. the mark that this node is suspect is removed: the data that its disk lost is part of the accepted
//!    loss.
//!
//! If the log lost its end and the state is ahead of it, the state's position becomes the log's mark. If the
//! state lost more than the log can replay, it continues at the log's mark, and the entries in between are
//! lost.

use std::{fs, path::Path};

use raft::{Batch, Entry, HardState, Install, LogId, Membership, Payload};

use super::{
    ANCHOR, DataDir, RAFT, SUSPECT, foreign, is_blank, lock,
    set_aside::{CUT_SHORT, unfinished_aside},
};
use crate::{
    Anchor, AnchorRecord, Error, LogStore as _, SegmentLog, Started, StateGenerations, durable,
    generations::state_path,
};

impl DataDir {
    /// Makes this member the only voter of a new cluster that keeps everything in its log, committed or not.
    /// `cluster_name` must be the name of the old cluster, and `generations` holds the states in `path`.
    /// Returns the last entry kept.
    ///
    /// Any later entries that only the lost majority had are lost, so a person must decide this.
    pub fn recover(
        path: &Path,
        cluster_name: &str,
        new_cluster_id: [u8; 16],
        generations: &dyn StateGenerations,
    ) -> Result<LogId, Error> {
        if !path.exists() {
            return Err(Error::Uninhabited { path: path.into() });
        }
        let _lock = lock(path)?;
        if unfinished_aside(path)?.is_some() {
            return Err(Error::Suspect { path: path.into(), reason: CUT_SHORT.into() });
        }
        if is_blank(path)? {
            return Err(Error::Uninhabited { path: path.into() });
        }

        let log = SegmentLog::open(&path.join(RAFT))?;
        let mut formation = log.formation()?;
        if formation.cluster_name != cluster_name {
            return Err(Error::OtherName { path: path.into(), name: formation.cluster_name });
        }
        let never_a_member =
            || foreign(path, "this node never belonged to a cluster, so there is nothing to recover");
        let started = formation.started.clone().ok_or_else(never_a_member)?;

        // The data that this disk lost is part of the accepted loss, so neither a missing anchor nor one that
        // is ahead of the log stops the recovery.
        let anchor = path.join(ANCHOR).exists().then(|| Anchor::open(&path.join(ANCHOR))).transpose();
        let mut old_anchor = match anchor {
            Ok(Some(anchor)) => anchor.read().clone(),
            Err(error) if !matches!(error, Error::Corrupt { .. }) => return Err(error),
            _ => AnchorRecord::blank(formation.node),
        };

        // The anchor must name the old cluster before step 1, so that an interruption can be recognized.
        if old_anchor.cluster_id.is_none() {
            old_anchor.cluster_id = Some(started.cluster_id);
            Anchor::create(&path.join(ANCHOR), old_anchor.clone())?;
        }

        // If the ids differ, an earlier call was interrupted after step 1, and its new id is kept.
        let cluster_id = if old_anchor.cluster_id == Some(started.cluster_id) {
            new_cluster_id
        } else {
            started.cluster_id
        };

        let image = log.load(0)?;
        let (generation, applied) = find_state(path, log.generation(), generations)?;

        // Step 1: from here on, nodes of the old cluster are refused.
        let membership = Membership::of_voters([formation.node]);
        formation.started = Some(Started { cluster_id, membership: membership.clone() });
        log.save_formation(&formation)?;

        // The log cannot replay entries up to its mark, so a state that is behind the mark skips to it.
        if applied.index < image.mark.index {
            log::warn!(after:% = applied, through:% = image.mark; "the disk has lost the entries between; \
                                                                   the new cluster goes on without them");
            let state = generations.open(generation)?;
            state.write(&[], image.mark)?;
            state.flush()?;
        }

        // The state may be ahead of a log that lost its end. It is then treated as a snapshot.
        let is_state_ahead = applied.index > image.last.index;
        let last = if is_state_ahead { applied } else { image.last };
        if is_state_ahead && generation == log.generation() {
            move_to_next_generation(path, generation)?;
        }
        let install = is_state_ahead.then_some(Install { mark: applied, generation: log.generation() + 1 });

        // Step 2: the new term must exceed every term that the log, the state or the anchor knows.
        let term = image.hard.term.max(last.term).max(old_anchor.hard.term).next();
        let hard = HardState { term, vote: None };
        let entry = Entry { id: LogId::new(term, last.index + 1), payload: Payload::Membership(membership) };
        log.persist(&[Batch { hard: Some(hard), install, entries: vec![entry], ..Batch::default() }])?;

        // Steps 3 and 4. The anchor is created anew, because the position in an existing one never decreases.
        Anchor::create(
            &path.join(ANCHOR),
            AnchorRecord { cluster_id: Some(cluster_id), node: formation.node, hard, reached: last },
        )?;
        clear_suspect_mark(path)?;
        Ok(last)
    }
}

/// Returns the state's generation and applied position. The generation is the active one, or the next one if
/// an interrupted recovery has already moved the state there.
fn find_state(path: &Path, active: u64, generations: &dyn StateGenerations) -> Result<(u64, LogId), Error> {
    let was_moved = !state_path(path, active).exists() && state_path(path, active + 1).exists();
    let generation = if was_moved { active + 1 } else { active };
    Ok((generation, generations.open(generation)?.applied()?))
}

/// Renames the state to the next generation, because a log accepts a snapshot only under a new generation.
/// The state must not be open.
fn move_to_next_generation(path: &Path, generation: u64) -> Result<(), Error> {
    let from = state_path(path, generation);
    let to = state_path(path, generation + 1);
    if to.exists() {
        // Left over from a snapshot that was never activated.
        fs::remove_dir_all(&to).map_err(Error::io("cannot remove", &to))?;
    }

    fs::rename(&from, &to).map_err(Error::io("cannot move", &from))?;
    durable::sync_dir(path)
}

/// Removes the mark that the node must not start again, if there is one.
fn clear_suspect_mark(path: &Path) -> Result<(), Error> {
    let marker = path.join(SUSPECT);
    if marker.exists() { durable::unlink(&marker) } else { Ok(()) }
}

//! Builds the newest state that this node's disk can provide, for a backup without a quorum.
//!
//! The state alone is not enough. After a power cut it is back at its last flush, which may be days ago, and without
//! a leader nothing is applied. A follower also learns only later that its last entries were acknowledged. So the
//! whole durable log is applied to a *fork*, a writable copy of the state. The node's own state and log are
//! only read.

use std::sync::Arc;

use proto::v1::Reason;
use raft::{Entry, Index, LogId, Payload};
use replica::{WallTime, state};
use storage::{LogStore, SpaceState, StateStore};

use crate::{
    Error, Member, Node,
    engine::requests::{blocking, read_state},
    error::{not_executed, stopping},
    space::disk::Disk,
};

/// Size of the entries that are applied in one step.
const STEP_BYTES: usize = 1 << 20;
const PAGE_ITEMS: usize = 4_096;
const PAGE_BYTES: usize = 1 << 20;

/// Returns a fork of the state with the whole durable log applied, including uncommitted entries. Fails if a
/// leader replaces those entries meanwhile.
pub async fn replayed(node: &Node, member: &Member) -> Result<Arc<dyn StateStore>, Error> {
    let fork = read_state(node, |state| Ok(state.fork()?)).await?;
    let log = member.engine.log().ok_or_else(stopping)?;
    let last = member.engine.status().durable;
    let mut replay = Replay { log, fork, last, end: None };

    loop {
        check_space(&node.disk)?;
        let step;
        (step, replay) = blocking(move || Ok((replay.step()?, replay))).await?;
        match step {
            ReplayStep::More => {}
            ReplayStep::Done => return Ok(replay.fork),
            ReplayStep::LogChanged => {
                return Err(not_executed(Reason::Changed, "a leader has changed this node's log"));
            }
        }
    }
}

/// Applies the log to a fork in steps, between which the caller can check the free space.
struct Replay {
    log: Arc<dyn LogStore>,
    fork: Arc<dyn StateStore>,
    /// The index of the last entry to apply.
    last: Index,
    /// The entry at `last` before the first step. If the replay ends at another, it may have mixed two histories.
    end: Option<LogId>,
}

#[derive(Debug, PartialEq)]
enum ReplayStep {
    More,
    Done,
    /// Entries were replaced or removed during the replay, so the fork is unusable.
    LogChanged,
}

impl Replay {
    fn step(&mut self) -> Result<ReplayStep, replica::Error> {
        let applied = self.fork.applied()?;
        if applied.index >= self.last {
            return Ok(if self.end.is_none_or(|end| end == applied) {
                ReplayStep::Done
            } else {
                ReplayStep::LogChanged
            });
        }

        let entries = match self.read(applied.index + 1) {
            Err(storage::Error::NotInLog { .. }) => return Ok(ReplayStep::LogChanged),
            entries => entries?,
        };
        match state::apply(&*self.fork, &entries) {
            // The copy or move of a damaged value is left out. Its source stays, and is reported when it is read.
            Err(error) if error.is_damaged_value() => {
                state::apply(&*self.fork, &[Entry { id: entries[0].id, payload: Payload::Noop }])?
            }
            applied => applied?,
        };
        Ok(ReplayStep::More)
    }

    /// Reads the entries for one step, from `first` on. The first call also sets `end`.
    fn read(&mut self, first: Index) -> Result<Vec<Entry>, storage::Error> {
        if self.end.is_none() {
            self.end = Some(self.log.entries(self.last, self.last, 0)?[0].id);
        }
        self.log.entries(first, self.last, STEP_BYTES)
    }
}

/// Returns when the value with the highest revision was written; `None` if there is no value, or it has no
/// metadata. The state records no later time of its own.
pub fn last_write(state: &dyn StateStore) -> Result<Option<WallTime>, replica::Error> {
    let mut from = Vec::new();
    let mut newest_revision = 0;
    let mut written = None;
    loop {
        let page = state::heads(state, b"", &from, PAGE_ITEMS, PAGE_BYTES)?;
        let Some((last, _)) = page.last() else { return Ok(written) };
        from = [last, &[0][..]].concat();
        for (_, head) in page {
            if head.meta.modified > newest_revision {
                newest_revision = head.meta.modified;
                written = head.metadata.map(|metadata| metadata.written);
            }
        }
    }
}

/// Fails if the free space is below the floor, because a copy of the state writes to the disk.
pub fn check_space(disk: &Disk) -> Result<(), Error> {
    if disk.space.borrow().state == SpaceState::Floor {
        let message = "the disk of this node is too full for a backup; delete data or free space there";
        return Err(not_executed(Reason::NoRoom, message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use raft::{Batch, NodeId, Term};
    use replica::{Command, Condition, Key, Operation, Value};
    use storage::{Formation, MemLog, MemState};

    use super::*;

    const ENTRIES: Index = 40;

    /// Builds the entries from `first` to `ENTRIES`, each with a key of its own. They are so large that a
    /// replay needs several steps.
    fn batch(term: u64, first: Index) -> Batch {
        let entry = |index: Index| {
            let key = Key::new(&index.to_be_bytes()[..]).unwrap();
            let value = Value::Inline(vec![7; 60_000]);
            let operation = Operation::Put { key, value, condition: Condition::Always, expires: None };
            let payload =
                Payload::Command(Command { session: None, operation, origin: None }.encode().into());
            Entry { id: LogId::new(Term(term), index), payload }
        };
        let truncate = (first > 1).then_some(first);
        Batch { truncate, entries: (first..=ENTRIES).map(entry).collect(), ..Batch::default() }
    }

    /// Returns how the replay ends, and how many keys it has then. `meanwhile` is persisted after the first step.
    fn replay(meanwhile: Batch) -> (ReplayStep, usize) {
        let formation =
            Formation { node: NodeId(1), cluster_name: "home".into(), promised: None, started: None };
        let log = Arc::new(MemLog::create(&formation));
        log.persist(&[batch(1, 1)]).unwrap();

        let mut replay =
            Replay { log: log.clone(), fork: Arc::new(MemState::new()), last: ENTRIES, end: None };
        assert_eq!(replay.step().unwrap(), ReplayStep::More);

        log.persist(&[meanwhile]).unwrap();
        let end =
            std::iter::repeat_with(|| replay.step().unwrap()).find(|step| *step != ReplayStep::More).unwrap();
        (end, state::heads(&*replay.fork, b"", b"", usize::MAX, usize::MAX).unwrap().len())
    }

    #[test]
    fn replays_the_whole_log() {
        assert_eq!(replay(Batch::default()), (ReplayStep::Done, ENTRIES as usize));
    }

    #[test]
    fn never_mixes_two_histories() {
        assert_eq!(replay(batch(2, 2)).0, ReplayStep::LogChanged);
        assert_eq!(replay(Batch { truncate: Some(2), ..Batch::default() }).0, ReplayStep::LogChanged);
    }
}

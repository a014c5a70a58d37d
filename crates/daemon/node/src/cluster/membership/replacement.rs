//! Replaces voters that are gone.
//!
//! *A board that comes back with an empty card replaces the voter that it was.* This happens only if all of
//! these conditions hold:
//! - a new node reports the same *board hint* (a hash that identifies the hardware) as a voter;
//! - that voter has been silent for the configured time;
//! - no other live member and no other new node reports the same hint.
//!
//! The rest is the same replacement that `member replace` starts: the new node first becomes a learner. A new
//! node is a blank board that was discovered. In a closed cluster, where a board must first be admitted, it
//! can also be a learner that is meant to stay one.
//!
//! *A learner that fell silent before it became a voter gives up its slot.* In a closed cluster, every board
//! that is admitted gets a voter's slot at once, while slots are free. A board that was wiped while it was
//! joining would keep that slot forever. So it keeps the slot only until another learner can take it, and
//! then stays a learner: nothing is lost if it comes back.
//!
//! The leader does this one membership change at a time. Each change follows from the membership alone, so if
//! a leader fails in between, the next one sees what is left to do.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use raft::{Change, Intent, Membership, NodeId, RoleName};
use replica::{Reply, state};
use tokio::time::timeout;

use super::{
    board,
    features::usable_level,
    newcomers::{LevelSource, check_newcomer},
    pending::pending_nodes,
};
use crate::{
    Node,
    engine::{EngineStatus, Request},
};

const PERIOD: Duration = Duration::from_secs(1);
/// How long to wait for the commit of a change. It may still take effect afterwards.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// A node with contact this recent counts as alive.
const ALIVE_WITHIN: Duration = Duration::from_secs(30);
/// A voter silent for this long may be down: one that is up responds far more often.
const QUIET_AFTER: Duration = Duration::from_secs(2);

/// Replaces voters that are gone, while this node leads. Runs until the node stops, or returns at once if
/// replacement is turned off.
pub async fn replace_failed_voters(node: Arc<Node>) {
    let Some(replace_after) = node.config.replace_after else { return };

    let mut leads_since = None;
    while !node.is_stopping() {
        tokio::time::sleep(PERIOD).await;
        let Some(member) = node.member() else { continue };
        let status = member.engine.status();
        if status.role != RoleName::Leader || !status.settled_leader {
            leads_since = None;
            continue;
        }

        let time_as_leader = leads_since.get_or_insert_with(Instant::now).elapsed();
        let next_change = || {
            (MembersView { node: &node, status: &member.engine.status(), time_as_leader, replace_after })
                .next_change()
        };
        let Some(change) = next_change() else { continue };

        // The guard keeps the feature level from rising while the newcomer is added.
        let _level_guard = match newcomer(change) {
            None => None,
            Some(id) => match check_newcomer(&node, id, LevelSource::ToProbe(None)).await {
                Ok(level_guard) if level_guard.is_valid(&member.engine.status()) => Some(level_guard),
                Ok(_) => continue,
                Err(error) => {
                    log::debug!(node:% = id, reason = error.message(); "it replaces no voter yet");
                    continue;
                }
            },
        };

        // The silent member may have come back while its successor was asked for its version.
        if next_change() != Some(change) {
            continue;
        }

        let Ok(answer) = member.engine.request(|reply| Request::Change { change, login: None, reply }) else {
            continue;
        };
        let answer = timeout(CHANGE_TIMEOUT, answer).await;
        if let Ok(Ok(Reply::Changed(_))) = answer {
            log_change(change);
        }
    }
}

/// The node that this change makes a member or a voter.
fn newcomer(change: Change) -> Option<NodeId> {
    match change {
        Change::AddLearner(id, Intent::Replace(_)) | Change::Promote(id) => Some(id),
        _ => None,
    }
}

fn log_change(change: Change) {
    match change {
        Change::AddLearner(new, Intent::Replace(old)) => {
            log::info!(
                old:% = old, new:% = new;
                "a board came back as a new node and replaces the member that it was"
            );
        }
        Change::Promote(id) => {
            log::info!(
                node:% = id;
                "a learner replaces one that fell silent before it became a voter"
            )
        }
        Change::AddLearner(id, _) => {
            log::info!(
                node:% = id;
                "silent since it was let in, and others are voters instead: it stays a learner, until \
                 `rusty-kv member promote` or `remove`"
            );
        }
        _ => {}
    }
}

/// The leader's view of the members.
struct MembersView<'a> {
    node: &'a Node,
    status: &'a EngineStatus,
    /// How long this node has led.
    time_as_leader: Duration,
    /// The silence after which a member counts as gone.
    replace_after: Duration,
}

impl MembersView<'_> {
    /// Returns the membership change that is due; `None` if there is none, or another is in progress.
    fn next_change(&self) -> Option<Change> {
        if self.status.changing {
            return None;
        }
        self.replace_wiped_board().or_else(|| self.replace_gone_learner())
    }

    /// How long a member has been silent. The time before this node became leader does not count, because
    /// this node cannot know about it.
    fn silence(&self, id: NodeId) -> Duration {
        if id == self.node.id {
            Duration::ZERO
        } else {
            self.node
                .book
                .nodes
                .since_contact(id)
                .map_or(self.time_as_leader, |since| since.min(self.time_as_leader))
        }
    }

    fn is_gone(&self, id: NodeId) -> bool {
        self.silence(id) >= self.replace_after
    }

    fn is_alive(&self, id: NodeId) -> bool {
        self.silence(id) < self.replace_after.min(ALIVE_WITHIN)
    }

    /// Returns whether a member supports the active feature level; true if its level is unknown.
    fn supports_active_level(&self, id: NodeId) -> bool {
        self.node.book.level_of(id).is_none_or(|level| level >= usable_level(self.node))
    }

    /// Returns the change that replaces a silent voter whose board now runs a new node.
    fn replace_wiped_board(&self) -> Option<Change> {
        let members = &self.status.membership;

        // A node whose version is too old must not block the others.
        let active = usable_level(self.node);
        let blank = pending_nodes(self.node).into_iter().filter(|other| other.level >= active);
        let blank = blank.filter_map(|other| Some((other.id, other.board?)));
        let blank = blank.filter(|(id, _)| !members.contains(*id));
        let learners = members.learners.iter().filter(|(id, intent)| {
            **intent == Intent::Stay && self.is_alive(**id) && self.supports_active_level(**id)
        });
        let newcomers: Vec<(NodeId, u64)> =
            blank.chain(learners.filter_map(|(id, _)| Some((*id, board::of(self.node, *id)?)))).collect();

        let is_unique = |hint: u64| newcomers.iter().filter(|(_, other)| *other == hint).count() == 1;
        let replacements = newcomers.iter().filter(|(_, hint)| is_unique(*hint)).filter_map(|(new, hint)| {
            let is_other_live_member = |id| id != *new && self.is_alive(id);
            let old =
                board::predecessor(self.node, members, *hint, |id| self.is_gone(id), is_other_live_member)?;
            Some((old, *new))
        });
        replacements.min().map(|(old, new)| Change::AddLearner(new, Intent::Replace(old)))
    }

    /// Returns the next change that reassigns the voter slot of a learner that is gone.
    fn replace_gone_learner(&self) -> Option<Change> {
        let voters_wanted = || Some(state::trust(&*self.node.state.get()).ok()??.voters_wanted.into());
        reassign_slot(
            &self.status.membership,
            voters_wanted,
            |id| self.is_gone(id),
            |id| self.is_alive(id) && !self.may_be_wiped_voter(id) && self.supports_active_level(id),
        )
    }

    /// Returns whether this learner's board may have been a voter that is silent now. The learner is then
    /// reserved for that voter's slot. The possibility is enough, even if another member has the same hint.
    fn may_be_wiped_voter(&self, id: NodeId) -> bool {
        let is_quiet = |old| self.silence(old) >= QUIET_AFTER;
        let Some(hint) = board::of(self.node, id) else { return false };
        board::predecessor(self.node, &self.status.membership, hint, is_quiet, |_| false).is_some()
    }
}

/// Returns the next of the two changes that reassign the slot of a learner that is gone: first a live learner
/// takes the slot, then the silent one loses it. `voters_wanted` returns `None` in an open cluster.
fn reassign_slot(
    members: &Membership,
    voters_wanted: impl FnOnce() -> Option<usize>,
    is_gone: impl Fn(NodeId) -> bool,
    is_alive: impl Fn(NodeId) -> bool,
) -> Option<Change> {
    let learners = |wanted_intent| {
        members.learners.iter().filter(move |(_, intent)| **intent == wanted_intent).map(|(id, _)| *id)
    };
    let (gone, joining): (Vec<NodeId>, Vec<NodeId>) = learners(Intent::Promote).partition(|id| is_gone(*id));
    let gone = gone.first()?;

    if members.voters.len() + joining.len() >= voters_wanted()? {
        return Some(Change::AddLearner(*gone, Intent::Stay));
    }
    learners(Intent::Stay).find(|id| is_alive(*id)).map(Change::Promote)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slot_passes_from_a_silent_learner_to_a_live_one() {
        let [one, two, gone, spare] = [1, 2, 3, 4].map(NodeId);
        let next =
            |members: &Membership| reassign_slot(members, || Some(3), |id| id == gone, |id| id != gone);
        let mut members = Membership::of_voters([one, two]);
        members.learners.insert(gone, Intent::Promote);
        assert_eq!(next(&members), None, "nobody else needs it");

        members.learners.insert(spare, Intent::Stay);
        assert_eq!(reassign_slot(&members, || Some(3), |_| false, |_| true), None, "it is only slow");
        assert_eq!(
            reassign_slot(&members, || Some(3), |id| id == gone, |_| false),
            None,
            "the other one is silent as well"
        );

        for (expected, becomes) in [
            (Change::Promote(spare), Intent::Promote),
            (Change::AddLearner(gone, Intent::Stay), Intent::Stay),
        ] {
            assert_eq!(next(&members), Some(expected));
            members = members.after(expected).unwrap();
            assert!(members.learners.values().any(|intent| *intent == becomes));
        }
        assert_eq!(next(&members), None, "a slot is handed over once");
    }
}

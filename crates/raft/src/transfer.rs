//! Leadership transfer (the dissertation's section 3.10).
//!
//! Invariants:
//! - the successor has every entry on its disk when it is asked to stand for election. No proposal is accepted
//!   meanwhile, so its log is as good as the leader's, and a quorum that would vote for the leader votes for
//!   it;
//! - a transfer that takes longer than an election timeout is abandoned; only time is lost.

use crate::{
    DiskSpace, Message, Node, NodeId, Refusal,
    planted::{Bug, is_planted},
    progress::Progress,
    role::{Role, Transfer},
};

/// The pause between two attempts to transfer leadership because of short disk space, in election timeouts.
const SEEK_HEIR_ELECTION_TIMEOUTS: u64 = 20;

impl Node {
    /// Starts to transfer leadership to the voter `to`, or to the best one if none is named. Returns the
    /// voter that will lead if the transfer succeeds.
    pub fn transfer(&mut self, to: Option<NodeId>) -> Result<NodeId, Refusal> {
        if !self.is_leader() {
            return Err(Refusal::NotLeader(self.leader()));
        }
        let to = match to {
            Some(to) if to == self.config.id => return Ok(to),
            Some(to) if self.membership().voters.contains(&to) => to,
            Some(_) => return Err(Refusal::Invalid("it is not a voter")),
            None => self.best_successor(|_| true).ok_or(Refusal::Invalid("no other voter is in touch"))?,
        };
        let until = self.now + self.config.election_max_ticks;
        if let Role::Leader(leader) = &mut self.role {
            leader.transfer = Some(Transfer { to, until });
        }
        self.prompt_successor();
        Ok(to)
    }

    /// Asks the successor to stand for election as soon as it has the complete log.
    pub(crate) fn prompt_successor(&mut self) {
        let last = self.log.last().index;
        let Role::Leader(leader) = &self.role else { return };
        let Some(Transfer { to, .. }) = leader.transfer else { return };
        let complete = |durable| durable == last || is_planted(Bug::StaleHeir);
        if leader.peers.get(&to).is_some_and(|peer| complete(peer.durable) && !peer.forgot) {
            self.send(to, Message::Campaign);
        }
    }

    /// Steps down in favour of a voter that has the complete log. During continuous writes no voter has it,
    /// so proposals are refused for up to an election timeout until one does. Without a successor, the others
    /// would notice only after a timeout that there is no leader. Returns true if this node has stepped down.
    pub(crate) fn makes_way(&mut self) -> bool {
        let last = self.log.last().index;
        let successor = self.best_successor(|peer| peer.durable == last);
        if successor.is_none() && self.waits_for_successor() {
            return false;
        }
        if let Some(successor) = successor {
            self.send(successor, Message::Campaign);
        }
        self.become_follower(None);
        true
    }

    fn waits_for_successor(&mut self) -> bool {
        let Some(to) = self.best_successor(|_| true).filter(|_| !is_planted(Bug::ReplacedLeaderLeaves))
        else {
            return false;
        };
        let (now, timeout) = (self.now, self.config.election_max_ticks);
        let Role::Leader(leader) = &mut self.role else { return false };
        let until = *leader.goes_at.get_or_insert(now + timeout);
        leader.transfer = Some(Transfer { to, until });
        now < until
    }

    /// Before a leader removes itself from the voters, it transfers leadership, and its successor makes the
    /// change. Otherwise the others would have no leader for an election timeout, and clients would never
    /// learn the outcome of their writes in progress. Returns false if this was already tried or there is no
    /// successor.
    pub(crate) fn seeks_successor(&mut self) -> bool {
        let pace = self.pace();
        let successor = self.best_successor(|peer| peer.durable >= pace);
        let Role::Leader(leader) = &mut self.role else { return false };
        let tried =
            std::mem::replace(&mut leader.sought_successor, true) || is_planted(Bug::ReplacedLeaderLeaves);
        successor.filter(|_| !tried).is_some_and(|successor| self.transfer(Some(successor)).is_ok())
    }

    /// A leader that is short of disk space looks for a successor that has enough. It accepts no proposals
    /// during a transfer, so the pause between two failed attempts leaves time to delete data.
    pub(crate) fn seek_successor_with_space(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        if self.now < leader.seeks_successor_at
            || self.disk_space == DiskSpace::Enough
            || self.disk_space == DiskSpace::Unknown
            || leader.transfer.is_some()
            || !self.is_settled_leader()
        {
            return;
        }
        if let Some(successor) = self.best_successor(|peer| peer.disk_space() == DiskSpace::Enough) {
            // This cannot fail: the successor is a voter.
            let _ = self.transfer(Some(successor));
            let pause = SEEK_HEIR_ELECTION_TIMEOUTS * self.config.election_max_ticks;
            if let Role::Leader(leader) = &mut self.role {
                leader.seeks_successor_at = self.now + pause;
            }
        }
    }

    pub(crate) fn on_campaign(&mut self, from: NodeId, current: bool) {
        let from_leader = matches!(&self.role, Role::Follower(follower) if follower.leader == Some(from));
        let fit = self.hard_is_durable() && self.stalled_on.is_none() && self.may_stand();
        if current && from_leader && fit {
            self.become_follower(None);
            self.stand();
        }
    }

    /// Among the responding voters for which `fit` holds, the one with the most durable entries.
    fn best_successor(&self, fit: impl Fn(&Progress) -> bool) -> Option<NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        let voters = leader.peers.iter().filter(|(id, _)| self.membership().voters.contains(id));
        let able = voters
            .filter(|(_, peer)| peer.is_in_touch(self.now, self.config.election_max_ticks) && fit(peer));
        able.max_by_key(|(_, peer)| peer.durable).map(|(id, _)| *id)
    }
}

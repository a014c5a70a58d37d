//! Leadership transfer (the dissertation's section 3.10).
//!
//! Invariants:
//! - the successor has every entry on its disk when it is asked to campaign. No proposal is accepted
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
const TRANSFER_RETRY_ELECTION_TIMEOUTS: u64 = 20;
/// The least time between two transfers because of a slow disk, in the whole cluster.
const SLOW_DISK_PAUSE_S: u64 = 60;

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

        let deadline = self.now + self.config.election_max_ticks;
        if let Role::Leader(leader) = &mut self.role {
            leader.transfer = Some(Transfer { to, deadline });
        }
        self.send_timeout_now_if_caught_up();
        Ok(to)
    }

    /// Asks the successor to campaign as soon as it has the complete log.
    pub(crate) fn send_timeout_now_if_caught_up(&mut self) {
        let last = self.log.last().index;
        let Role::Leader(leader) = &self.role else { return };
        let Some(Transfer { to, .. }) = leader.transfer else { return };
        let is_caught_up = |durable| durable == last || is_planted(Bug::StaleSuccessor);
        if leader.peers.get(&to).is_some_and(|peer| is_caught_up(peer.match_index) && !peer.forgot) {
            self.send(to, Message::TimeoutNow);
        }
    }

    /// Steps down in favour of a voter that has the complete log. During continuous writes no voter has it,
    /// so proposals are refused for up to an election timeout until one does. Without a successor, the others
    /// would notice only after a timeout that there is no leader. Returns true if this node has stepped down.
    pub(crate) fn try_step_down(&mut self) -> bool {
        let last = self.log.last().index;
        let successor = self.best_successor(|peer| peer.match_index == last);
        if successor.is_none() && self.wait_for_successor() {
            return false;
        }

        if let Some(successor) = successor {
            self.send(successor, Message::TimeoutNow);
        }
        self.become_follower(None);
        true
    }

    /// Starts or continues a transfer to the best voter. Returns false if there is none, or if the deadline
    /// has passed.
    fn wait_for_successor(&mut self) -> bool {
        let Some(to) = self.best_successor(|_| true) else { return false };
        if is_planted(Bug::ReplacedLeaderLeaves) {
            return false;
        }

        let now = self.now;
        let timeout = self.config.election_max_ticks;
        let Role::Leader(leader) = &mut self.role else { return false };
        let deadline = *leader.step_down_deadline.get_or_insert(now + timeout);
        leader.transfer = Some(Transfer { to, deadline });
        now < deadline
    }

    /// Starts a transfer before this leader removes itself from the voters, so that its successor makes the
    /// change. Returns false if this was already tried or there is no successor.
    ///
    /// Without the transfer, the others would have no leader for an election timeout, and clients would never
    /// learn the outcome of their writes in progress.
    pub(crate) fn try_transfer_before_removal(&mut self) -> bool {
        let catch_up_index = self.catch_up_index();
        let successor = self.best_successor(|peer| peer.match_index >= catch_up_index);
        let Role::Leader(leader) = &mut self.role else { return false };
        let has_tried = std::mem::replace(&mut leader.tried_transfer_before_removal, true)
            || is_planted(Bug::ReplacedLeaderLeaves);
        !has_tried && successor.is_some_and(|successor| self.transfer(Some(successor)).is_ok())
    }

    /// Transfers the leadership if this node is short of disk space and another voter has enough. No
    /// proposals are accepted during a transfer, so the pause between two failed attempts leaves time to
    /// delete data.
    pub(crate) fn transfer_if_low_on_space(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        if self.now < leader.next_space_transfer_at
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
            let pause = TRANSFER_RETRY_ELECTION_TIMEOUTS * self.config.election_max_ticks;
            if let Role::Leader(leader) = &mut self.role {
                leader.next_space_transfer_at = self.now + pause;
            }
        }
    }

    /// Transfers the leadership if this disk stays far behind the quorum's. The successor must be caught up
    /// and have space. Without one, this node keeps leading.
    pub(crate) fn transfer_if_disk_is_slow(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        if leader.transfer.is_some() || !leader.slow_disk.is_slow(self.config.ticks_per_second) {
            return;
        }

        // The previous leader may have handed over for the same reason, soon after it was last heard.
        let pause = SLOW_DISK_PAUSE_S * self.config.ticks_per_second + self.config.election_max_ticks;
        let last_transfer_at = self.slow_disk_transfer_at.max(self.leader_heard_at);
        if last_transfer_at.is_some_and(|at| self.now < at + pause) {
            return;
        }

        // Choose in the very tick in which the others have committed without this disk. Later, another slow
        // voter would have caught up too, and could be chosen.
        if !leader.syncs.iter().any(|sync| sync.committed_at == Some(self.now)) {
            return;
        }

        let is_fit =
            |peer: &Progress| peer.match_index >= self.commit_index && peer.disk_space() == DiskSpace::Enough;
        if let Some(successor) = self.best_successor(is_fit) {
            self.transfer(Some(successor)).expect("the successor is a voter");
            self.slow_disk_transfer_at = Some(self.now);
            self.out.slow_disk_successor = Some(successor);
        }
    }

    /// Returns the voters that could take over because nobody can open a new connection to this leader: those
    /// that are caught up and have space. Empty unless every other voter in contact reports that.
    pub fn successors_if_unconnectable(&self) -> Vec<NodeId> {
        let Role::Leader(leader) = &self.role else { return Vec::new() };
        let in_contact = leader.peers.iter().filter(|(id, peer)| {
            self.membership().voters.contains(id) && peer.is_active(self.now, self.config.election_max_ticks)
        });
        if !in_contact.clone().all(|(_, peer)| peer.report.is_some_and(|report| report.cannot_connect)) {
            return Vec::new();
        }

        let is_fit = |peer: &Progress| {
            peer.match_index >= self.catch_up_index() && peer.disk_space() == DiskSpace::Enough
        };
        in_contact.filter(|(_, peer)| is_fit(peer)).map(|(id, _)| *id).collect()
    }

    /// Campaigns without a pre-vote if the current leader asks for it, unless this member may not campaign or
    /// is waiting for its own disk.
    pub(crate) fn on_timeout_now(&mut self, from: NodeId, is_current_term: bool) {
        let from_leader = matches!(&self.role, Role::Follower(follower) if follower.leader == Some(from));
        let is_eligible = self.is_hard_state_durable() && self.stalled_seq.is_none() && self.may_campaign();
        if is_current_term && from_leader && is_eligible {
            self.become_follower(None);
            self.campaign();
        }
    }

    /// Among the responding voters for which `is_eligible` holds, the one with the most durable entries.
    fn best_successor(&self, is_eligible: impl Fn(&Progress) -> bool) -> Option<NodeId> {
        let Role::Leader(leader) = &self.role else { return None };
        let voters = leader.peers.iter().filter(|(id, _)| self.membership().voters.contains(id));
        let eligible = voters.filter(|(_, peer)| {
            peer.is_active(self.now, self.config.election_max_ticks) && is_eligible(peer)
        });
        eligible.max_by_key(|(_, peer)| peer.match_index).map(|(id, _)| *id)
    }
}

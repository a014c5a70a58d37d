//! The cluster's members and how they change: joint consensus (the dissertation's section 4.3) and learners
//! (4.2.1).
//!
//! A *blob* is a large value that is copied outside the log, so a member can have an entry and lack its blob.
//!
//! Invariants:
//! - a configuration takes effect as soon as its entry is in the log; truncation restores the previous
//!   one;
//! - there is one change at a time. None begins while the newest configuration is joint or not committed, or
//!   before the leader's own no-op is committed (otherwise an earlier leader's change could still be
//!   undecided);
//! - a learner becomes a voter only after it has caught up and lacks no blob, and only if the cluster could
//!   continue without it: see [`Node::tolerates_loss_of_new_voter`];
//! - a leader that a change removes from the voters transfers leadership before the change begins, if it can;
//! - a joint phase ends only when a quorum of the new voters has every blob of the joint entry's state: the
//!   leaving voters may be the only ones that have them;
//! - a leader that is no longer a voter leads until that change is committed and then transfers leadership.
//!   Any other member that is no longer a voter can still campaign until it knows that the change
//!   is committed.

use crate::{
    Change, Index, LogId, Membership, Node, NodeId, Payload, Refusal,
    planted::{Bug, is_planted},
    progress::Progress,
    role::Role,
};

/// For this many election timeouts the leader notifies a removed member of its removal. Then it gives up.
const REMOVAL_NOTICE_ELECTION_TIMEOUTS: u64 = 10;

/// The most that a learner may lag, in election timeouts, and still count as caught up, even if
/// `disk_stall_ticks` is longer.
const CAUGHT_UP_ELECTION_TIMEOUTS_MAX: u64 = 10;

impl Node {
    /// Begins a membership change, on the leader only. Returns the position of its entry, which is not
    /// committed yet.
    pub fn change(&mut self, change: Change) -> Result<LogId, Refusal> {
        self.check_can_propose()?;
        if !self.may_change() {
            return Err(Refusal::Busy);
        }
        let next = self.membership().after(change).map_err(Refusal::Invalid)?;
        Ok(self.append_as_leader(Payload::Membership(next)))
    }

    /// The active configuration: the newest in the log, committed or not.
    pub fn membership(&self) -> &Membership {
        if is_planted(Bug::ConfigOnCommit) {
            return &self.committed_membership().1;
        }
        &self.newest_membership().1
    }

    /// The newest configuration that is committed here, and the index of its entry.
    pub fn committed_membership(&self) -> &(Index, Membership) {
        &self.memberships[0]
    }

    /// All nodes to which this member may have to send messages on its own initiative, including removed
    /// members that have not yet learned of their removal.
    pub fn peers_to_reach(&self) -> Vec<NodeId> {
        match &self.role {
            Role::Leader(leader) => leader.peers.keys().copied().collect(),
            _ => self.membership().members().filter(|id| *id != self.config.id).collect(),
        }
    }

    /// Whether a membership change is in progress.
    pub fn is_changing(&self) -> bool {
        let (index, membership) = self.newest_membership();
        membership.is_joint() || *index > self.commit_index
    }

    pub(crate) fn newest_membership(&self) -> &(Index, Membership) {
        self.memberships.last().expect("there is always one")
    }

    fn may_change(&self) -> bool {
        self.is_settled_leader() && !self.is_changing()
    }

    /// Updates the leader's peers after a configuration has entered its log.
    pub(crate) fn update_peers(&mut self) {
        let now = self.now;
        let me = self.config.id;
        let next = self.log.last().index + 1;
        let (config_index, membership) = self.newest_membership().clone();
        let Role::Leader(leader) = &mut self.role else { return };

        for id in membership.members().filter(|id| *id != me) {
            leader.peers.entry(id).or_insert_with(|| Progress::new(next, now)).removal_index = None;
        }
        for (id, peer) in &mut leader.peers {
            if !membership.contains(*id) {
                peer.removal_index.get_or_insert(config_index);
                peer.since = now;
            }
        }

        // The remaining voters may all have answered the open round already, and without any peers no further
        // answer would arrive.
        self.confirm_round();
    }

    /// Takes the next step of a membership change if its conditions are met: ends a joint phase or promotes a
    /// learner.
    pub(crate) fn advance_membership_change(&mut self) {
        if !self.is_settled_leader() {
            return;
        }
        let (config_index, membership) = self.newest_membership();
        if *config_index > self.commit_index {
            return;
        }

        let next = if membership.is_joint() {
            self.new_voters_have_all_blobs(*config_index).then(|| membership.leave_joint())
        } else {
            self.next_promotion()
        };
        let Some(next) = next else { return };
        if self.check_can_propose().is_err() {
            return;
        }

        let me = self.config.id;
        let removes_self = next.is_joint() && !next.voters.contains(&me) && next.outgoing.contains(&me);
        if removes_self && self.try_transfer_before_removal() {
            return;
        }
        self.append_as_leader(Payload::Membership(next));
    }

    /// Returns the interval, in ticks, at which the leader samples its commit index.
    ///
    /// A peer has caught up if its disk holds what was committed one to two intervals ago. An SD card that
    /// stalls for less than `disk_stall_ticks` is good enough for a voter, and during continuous writes it
    /// always lags by that much.
    pub(crate) fn catch_up_window(&self) -> u64 {
        if is_planted(Bug::SlowLearnerWaits) {
            return self.config.election_min_ticks;
        }
        let timeout = self.config.election_max_ticks;
        self.config.disk_stall_ticks.clamp(timeout, CAUGHT_UP_ELECTION_TIMEOUTS_MAX * timeout)
    }

    /// Returns the index that a peer must have on its disk to count as caught up; `Index::MAX` unless this
    /// node leads.
    pub(crate) fn catch_up_index(&self) -> Index {
        let Role::Leader(leader) = &self.role else { return Index::MAX };
        leader.commit_samples.older
    }

    /// Drops removed peers that know of their removal, or that have had enough time to learn of it.
    pub(crate) fn drop_removed_peers(&mut self) {
        let timeout = REMOVAL_NOTICE_ELECTION_TIMEOUTS * self.config.election_max_ticks;
        let now = self.now;
        let commit = self.commit_index;
        let Role::Leader(leader) = &mut self.role else { return };

        // After the peer has acknowledged the entry, one more heartbeat brings it the commit index.
        let is_notified = |peer: &Progress, config_index: Index| {
            peer.match_index >= config_index && commit >= config_index && peer.sent_commit >= config_index
        };
        leader.peers.retain(|_, peer| {
            peer.removal_index
                .is_none_or(|config_index| !is_notified(peer, config_index) && now - peer.since <= timeout)
        });
    }

    /// Whether this member may campaign: it is a voter, or it was one before changes that may not
    /// be committed. Its log may be the only one that can win an election (the dissertation's section 4.2.2),
    /// so it campaigns although its own vote does not count.
    pub(crate) fn may_campaign(&self) -> bool {
        self.memberships.iter().any(|(_, membership)| membership.is_voter(self.config.id))
    }

    /// Whether this node leads although it is no voter, and no change is in progress. This also holds for a
    /// learner that was elected, once its no-op is committed.
    pub(crate) fn is_own_removal_committed(&self) -> bool {
        self.is_settled_leader() && !self.membership().is_voter(self.config.id) && !self.is_changing()
    }

    /// Whether a majority of the new voters has every blob that is referred to up to `config_index`.
    fn new_voters_have_all_blobs(&self, config_index: Index) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        if is_planted(Bug::JointLeftIncomplete) {
            return true;
        }

        let complete_through = |id: NodeId| {
            if id == self.config.id {
                self.complete_through
            } else {
                leader.peers.get(&id).map_or(0, Progress::complete_through)
            }
        };
        self.membership().has_majority_of_new(|id| complete_through(id) >= config_index)
    }

    /// Returns the joint configuration that promotes a learner, or `None` if no learner can be promoted now.
    fn next_promotion(&self) -> Option<Membership> {
        let Role::Leader(leader) = &self.role else { return None };
        let is_ready = |id: NodeId| {
            leader.peers.get(&id).is_some_and(|peer| self.has_caught_up(peer, leader.commit_samples.older))
        };
        let learners = self.membership().learners.keys().filter(|id| is_ready(**id));
        let promotions = learners.filter_map(|id| Some((*id, self.membership().promoting(*id)?)));
        promotions
            .filter(|(id, next)| self.tolerates_loss_of_new_voter(*id, next))
            .map(|(_, next)| next)
            .next()
    }

    /// Whether the voters that respond and keep up could still decide in `next` if the newcomer died at once.
    ///
    /// For example, one of three voters is down and a fourth is added. If the fourth dies in the joint phase,
    /// the two that are up are no majority of four: they can neither commit anything nor take the change
    /// back. So the newcomer waits until the third voter is back. If it replaced the third voter, it could
    /// begin at once. If the newcomer is needed even with all voters up, like the second of two, waiting
    /// would not help.
    fn tolerates_loss_of_new_voter(&self, new_voter: NodeId, next: &Membership) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let window = self.config.election_max_ticks;
        let keeps_up = |peer: &Progress| {
            peer.is_active(self.now, window) && peer.match_index >= leader.commit_samples.older
        };
        let is_up = |id: NodeId| id == self.config.id || leader.peers.get(&id).is_some_and(keeps_up);

        next.has_quorum(|id| id != new_voter && is_up(id))
            || !next.has_quorum(|id| id != new_voter)
            || is_planted(Bug::NewcomerNeeded)
    }

    fn has_caught_up(&self, peer: &Progress, catch_up_index: Index) -> bool {
        if is_planted(Bug::LearnerPromotedEarly) {
            return true;
        }
        peer.is_active(self.now, self.config.election_max_ticks)
            && peer.match_index >= catch_up_index
            && peer.complete_through() >= catch_up_index
    }
}

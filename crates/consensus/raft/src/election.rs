//! Elections: timeout, PreVote, candidacy, votes.
//!
//! Invariants:
//! - a member votes for one candidate per term, and the vote is sent only once it is durable. A candidate's
//!   own vote also counts only then;
//! - a candidate's timer starts when its own vote is durable, and a voter's timer restarts when its vote is
//!   durable. Otherwise the sync on a slow SD card would use up the timeout, and every election would be
//!   overtaken by the next;
//! - a learner also campaigns, but only when no leader has been heard for long: see
//!   [`Node::campaign_delay`];
//! - a vote counts as long as the candidate is in the term of the vote, even after its timer has run out. On
//!   slow cards the sync of the vote takes longer than the timer, and another candidacy would cost every card
//!   another sync;
//! - no new candidacy begins while the member's own hard state is still being written;
//! - each lost candidacy (not a lost pre-vote) doubles the next timeout, up to a limit, until a leader is
//!   heard. A candidacy that is overtaken by a higher term also counts as lost: on slow disks candidates
//!   overtake each other before any of them times out.

use std::collections::BTreeSet;

use crate::{
    HardState, LogId, Message, Node, NodeId, Term,
    planted::{Bug, is_planted},
    role::Role,
};

/// Limits how often the election timeout doubles. `backoff_max_ticks` is reached long before.
const BACKOFF_MAX_DOUBLINGS: u32 = 16;

/// How much longer than a voter a learner waits before it campaigns.
const LEARNER_DELAY_ELECTION_TIMEOUTS: u64 = 4;

impl Node {
    /// Draws a new election deadline. The timeout doubles with each failed candidacy, up to a limit.
    pub(crate) fn restart_election_timer(&mut self) {
        let min = self.config.election_min_ticks;
        let max = self.config.election_max_ticks;
        let cap = self.config.backoff_max_ticks.max(max);
        // The whole range is scaled, even at the cap: candidates that waited equally long would split the
        // votes forever.
        let longest = (max << self.failed_candidacies.min(BACKOFF_MAX_DOUBLINGS)).min(cap);
        self.election_deadline = self.now + self.rng.between(longest * min / max, longest);
    }

    /// Starts a pre-vote if the election timer has run out, unless this member is waiting for its own disk, or
    /// abstains.
    pub(crate) fn pre_vote_if_timed_out(&mut self) {
        let Some(delay) = self.campaign_delay() else { return };
        if self.now < self.election_deadline + delay
            || !self.is_hard_state_durable()
            || self.stalled_seq.is_some()
        {
            return;
        }

        if self.abstains() {
            self.become_follower(None);
            self.restart_election_timer();
            return;
        }

        // The term does not change yet, so late votes can still win the candidacy that has timed out.
        let votes = match &mut self.role {
            Role::Candidate { granted: votes } | Role::PreCandidate { votes, .. }
                if !is_planted(Bug::LateVoteLost) =>
            {
                std::mem::take(votes)
            }
            _ => BTreeSet::new(),
        };
        self.become_follower(None);
        self.role = Role::PreCandidate { granted: BTreeSet::from([self.config.id]), votes };
        self.restart_election_timer();

        let last = self.log.last();
        self.send_to_voters(Message::PreVote { last });
        self.campaign_if_pre_vote_won();
    }

    /// Returns how many ticks this member waits after its timer has run out before it campaigns; `None` if it
    /// never campaigns.
    ///
    /// A learner can be the only member that can win. Another member's log may end with an uncommitted
    /// configuration that makes the learner a voter, while the learner's own log is newer and does not
    /// contain that configuration. The other member then needs the learner's vote and does not get it. The
    /// learner, elected by the voters that it knows, commits the existing entries and transfers leadership.
    fn campaign_delay(&self) -> Option<u64> {
        if self.may_campaign() {
            return Some(0);
        }
        self.membership()
            .contains(self.config.id)
            .then_some(LEARNER_DELAY_ELECTION_TIMEOUTS * self.config.election_max_ticks)
    }

    /// Whether this member leads, or has heard a leader within the shortest election timeout.
    pub(crate) fn hears_leader(&self) -> bool {
        self.is_leader()
            || self.leader_heard_at.is_some_and(|at| self.now - at < self.config.election_min_ticks)
    }

    pub(crate) fn on_pre_vote(&mut self, from: NodeId, term: Term, last: LogId) {
        // While a leader is heard, no pre-vote is granted to replace it (the other half of CheckQuorum).
        let granted = term == self.hard_state.term && !self.hears_leader() && last >= self.log.last();
        self.send(from, Message::PreVoteReply { granted, asked: term });
    }

    pub(crate) fn on_pre_vote_reply(&mut self, from: NodeId, granted: bool, asked: Term) {
        if let Role::PreCandidate { granted: pre_votes, .. } = &mut self.role
            && granted
            && asked == self.hard_state.term
        {
            pre_votes.insert(from);
            self.campaign_if_pre_vote_won();
        }
    }

    /// Grants the vote unless this member has voted for another candidate in this term, or has a newer log.
    pub(crate) fn on_request_vote(&mut self, from: NodeId, is_current_term: bool, last: LogId) {
        let can_vote = self.hard_state.vote.is_none_or(|vote| vote == from);
        let granted = is_current_term && can_vote && last >= self.log.last();
        if granted && self.hard_state.vote.is_none() {
            self.set_hard_state(HardState { term: self.hard_state.term, vote: Some(from) });
            self.vote_seq = Some(self.hard_state_seq);
            if matches!(self.role, Role::PreCandidate { .. }) {
                self.become_follower(None);
            }
        }

        self.send(from, Message::RequestVoteReply { granted });
    }

    pub(crate) fn on_request_vote_reply(&mut self, from: NodeId, granted: bool) {
        if !granted {
            return;
        }

        match &mut self.role {
            Role::Candidate { granted: votes } => votes.insert(from),
            // Without votes, this member has not campaigned in this term, or has already led in it. No member
            // leads a term twice: the numbers of its heartbeat rounds would start again, and answers to the
            // old rounds would confirm new reads.
            Role::PreCandidate { votes, .. } if !votes.is_empty() => votes.insert(from),
            _ => return,
        };
        self.become_leader_if_elected();
    }

    /// Counts a candidate's own vote once it is durable, and starts the candidate's timer. Called after every
    /// completed persist.
    pub(crate) fn count_own_vote_if_durable(&mut self) {
        let id = self.config.id;
        if !self.is_hard_state_durable() {
            return;
        }

        if let Role::Candidate { granted } = &mut self.role
            && granted.insert(id)
        {
            self.restart_election_timer();
            self.become_leader_if_elected();
        }
    }

    fn campaign_if_pre_vote_won(&mut self) {
        let Role::PreCandidate { granted, .. } = &self.role else { return };
        if self.membership().has_quorum(|id| granted.contains(&id)) {
            self.campaign();
        }
    }

    /// Becomes a candidate in the next term.
    pub(crate) fn campaign(&mut self) {
        self.set_hard_state(HardState { term: self.hard_state.term.next(), vote: Some(self.config.id) });
        let votes = match &mut self.role {
            Role::PreCandidate { votes, .. } if is_planted(Bug::VotesOfEarlierTerm) => std::mem::take(votes),
            _ => BTreeSet::new(),
        };
        self.role = Role::Candidate { granted: votes };

        let last = self.log.last();
        self.send_to_voters(Message::RequestVote { last });

        if is_planted(Bug::OwnVoteBeforeSync) {
            self.role = Role::Candidate { granted: BTreeSet::from([self.config.id]) };
            self.become_leader_if_elected();
        }
    }

    fn become_leader_if_elected(&mut self) {
        let (Role::Candidate { granted: votes } | Role::PreCandidate { votes, .. }) = &self.role else {
            return;
        };
        if self.membership().has_quorum(|id| votes.contains(&id)) {
            self.become_leader();
        }
    }

    fn send_to_voters(&mut self, message: Message) {
        for voter in self.other_voters() {
            self.send(voter, message.clone());
        }
    }

    pub(crate) fn other_voters(&self) -> Vec<NodeId> {
        let me = self.config.id;
        self.membership().members().filter(|id| *id != me && self.membership().is_voter(*id)).collect()
    }
}

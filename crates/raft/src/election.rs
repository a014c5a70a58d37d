//! Elections: timeout, PreVote, candidacy, votes.
//!
//! Invariants:
//! - a member votes for one candidate per term, and the vote is sent only once it is durable. A candidate's
//!   own vote also counts only then;
//! - a candidate's timer starts when its own vote is durable, and a voter's timer restarts when its vote is
//!   durable. Otherwise the sync on a slow SD card would use up the timeout, and every election would be
//!   overtaken by the next;
//! - a learner also stands for election, but only when no leader has been heard for long: see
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

/// The limit on the number of doublings. The limit in ticks is reached long before.
const BACKOFF_MAX_DOUBLINGS: u32 = 16;

const LEARNER_DELAY_ELECTION_TIMEOUTS: u64 = 4;

impl Node {
    pub(crate) fn restart_election_timer(&mut self) {
        let (min, max) = (self.config.election_min_ticks, self.config.election_max_ticks);
        let cap = self.config.backoff_max_ticks.max(max);
        // The whole range is scaled, even at the cap: candidates that waited equally long would split the
        // votes forever.
        let longest = (max << self.failed_candidacies.min(BACKOFF_MAX_DOUBLINGS)).min(cap);
        self.election_due = self.now + self.rng.between(longest * min / max, longest);
    }

    pub(crate) fn campaign_if_due(&mut self) {
        let Some(delay) = self.campaign_delay() else { return };
        if self.now < self.election_due + delay || !self.hard_is_durable() || self.stalled_on.is_some() {
            return;
        }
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
        self.ask_voters(Message::PreVote { last });
        self.stand_if_encouraged();
    }

    /// How long this member waits after its timer has run out before it stands for election; `None` if it
    /// never does.
    ///
    /// A learner can be the only member that can win. Another member's log may end with an uncommitted
    /// configuration that makes the learner a voter, while the learner's own log is newer and does not
    /// contain that configuration. The other member then needs the learner's vote and does not get it. The
    /// learner, elected by the voters that it knows, commits the existing entries and transfers leadership.
    fn campaign_delay(&self) -> Option<u64> {
        if self.may_stand() {
            return Some(0);
        }
        self.membership()
            .contains(self.config.id)
            .then_some(LEARNER_DELAY_ELECTION_TIMEOUTS * self.config.election_max_ticks)
    }

    pub(crate) fn on_pre_vote(&mut self, from: NodeId, term: Term, last: LogId) {
        // While a leader is heard, no pre-vote is granted to replace it (the other half of CheckQuorum).
        let led = self.is_leader()
            || self.leader_heard.is_some_and(|at| self.now - at < self.config.election_min_ticks);
        let granted = term == self.hard.term && !led && last >= self.log.last();
        self.send(from, Message::PreVoteReply { granted, asked: term });
    }

    pub(crate) fn on_pre_vote_reply(&mut self, from: NodeId, granted: bool, asked: Term) {
        if let Role::PreCandidate { granted: encouraged_by, .. } = &mut self.role
            && granted
            && asked == self.hard.term
        {
            encouraged_by.insert(from);
            self.stand_if_encouraged();
        }
    }

    pub(crate) fn on_vote(&mut self, from: NodeId, current: bool, last: LogId) {
        let free = self.hard.vote.is_none_or(|vote| vote == from);
        let granted = current && free && last >= self.log.last();
        if granted && self.hard.vote.is_none() {
            self.set_hard(HardState { term: self.hard.term, vote: Some(from) });
            self.voted_in = Some(self.hard_seq);
            if matches!(self.role, Role::PreCandidate { .. }) {
                self.become_follower(None);
            }
        }
        self.send(from, Message::VoteReply { granted });
    }

    pub(crate) fn on_vote_reply(&mut self, from: NodeId, granted: bool) {
        if !granted {
            return;
        }
        match &mut self.role {
            Role::Candidate { granted: votes } => votes.insert(from),
            // Without votes, this member has not stood in this term, or has already led in it. No member
            // leads a term twice: the numbers of its heartbeat rounds would start again, and answers to the
            // old rounds would confirm new reads.
            Role::PreCandidate { votes, .. } if !votes.is_empty() => votes.insert(from),
            _ => return,
        };
        self.lead_if_elected();
    }

    /// Called when a persist has completed, because it may have contained this member's own vote.
    pub(crate) fn own_vote_durable(&mut self) {
        let id = self.config.id;
        if !self.hard_is_durable() {
            return;
        }
        if let Role::Candidate { granted } = &mut self.role
            && granted.insert(id)
        {
            self.restart_election_timer();
            self.lead_if_elected();
        }
    }

    fn stand_if_encouraged(&mut self) {
        let Role::PreCandidate { granted, .. } = &self.role else { return };
        if self.membership().has_quorum(|id| granted.contains(&id)) {
            self.stand();
        }
    }

    /// Stands for election in the next term.
    pub(crate) fn stand(&mut self) {
        self.set_hard(HardState { term: self.hard.term.next(), vote: Some(self.config.id) });
        let earlier = match &mut self.role {
            Role::PreCandidate { votes, .. } if is_planted(Bug::VotesOfEarlierTerm) => std::mem::take(votes),
            _ => BTreeSet::new(),
        };
        self.role = Role::Candidate { granted: earlier };
        let last = self.log.last();
        self.ask_voters(Message::Vote { last });
        if is_planted(Bug::OwnVoteBeforeSync) {
            self.role = Role::Candidate { granted: BTreeSet::from([self.config.id]) };
            self.lead_if_elected();
        }
    }

    fn lead_if_elected(&mut self) {
        let (Role::Candidate { granted: votes } | Role::PreCandidate { votes, .. }) = &self.role else {
            return;
        };
        if self.membership().has_quorum(|id| votes.contains(&id)) {
            self.become_leader();
        }
    }

    fn ask_voters(&mut self, question: Message) {
        let me = self.config.id;
        let voters: Vec<NodeId> =
            self.membership().members().filter(|id| *id != me && self.membership().is_voter(*id)).collect();
        for voter in voters {
            self.send(voter, question.clone());
        }
    }
}

//! How a leader issues read indexes: at once if the follower that asks completes a quorum, and otherwise after a
//! round ([`crate::reads`]). This is rule 12 of `safety.md`.

use crate::{
    Index, Message, Node, NodeId, ReadDone, ReadId,
    planted::{Bug, is_planted},
    reads::Reader,
    role::Role,
};

impl Node {
    /// Answers a peer's read request, or queues it for the next round. Refuses it if this node does not lead the
    /// request's term, or if too many requests are waiting.
    pub(crate) fn on_read_index(&mut self, from: NodeId, is_current_term: bool, id: ReadId) {
        if is_current_term && self.request_proves_leadership(from, id) {
            return self.answer_read(Reader::Peer(from, id), Some(self.commit_index));
        }

        let is_queued = match &mut self.role {
            Role::Leader(leader) => is_current_term && leader.rounds.join_from_peer(from, id),
            _ => false,
        };
        if !is_queued {
            self.answer_read(Reader::Peer(from, id), None);
        }
    }

    /// Whether a request of the current term makes a round unnecessary. It was sent after its reads arrived, so
    /// it counts like its sender's answer to a round, under the same conditions.
    fn request_proves_leadership(&self, from: NodeId, id: ReadId) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let is_settled = self.is_settled_leader() || is_planted(Bug::AskerBeforeNoop);
        let counts = leader
            .peers
            .get(&from)
            .is_some_and(|peer| !peer.forgot && peer.report.is_some_and(|report| report.boot == id.boot));
        let is_quorum = self.membership().is_voter(from) && self.is_quorum_with(&[from]);
        is_settled && counts && (is_quorum || is_planted(Bug::AskerIsNoQuorum))
    }

    /// If reads are waiting, a leader opens a round, and a follower asks its leader.
    pub(crate) fn flush_reads(&mut self) {
        let is_settled = self.is_settled_leader() || is_planted(Bug::ReadIndexBeforeNoop);
        let leader = match &mut self.role {
            Role::Leader(leader) if is_settled => leader,
            Role::Follower(_) => return self.forward_reads(),
            _ => return,
        };
        let Some(quick_peers) = leader.rounds.open(self.commit_index, self.now) else { return };

        if !self.membership().is_joint() && !quick_peers.is_empty() && self.is_quorum_with(&quick_peers) {
            quick_peers.into_iter().for_each(|peer| self.probe(peer));
        } else {
            self.heartbeat();
        }
        self.confirm_round();
    }

    /// Answers the reads of the open round if a quorum has responded to it.
    pub(crate) fn confirm_round(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let Some(round) = leader.rounds.open_round() else { return };

        let answered = leader.peers.iter().filter(|(_, peer)| peer.round >= round && !peer.forgot);
        let voters = Vec::from_iter(answered.map(|(id, _)| *id).filter(|id| self.membership().is_voter(*id)));
        if !self.is_quorum_with(&voters) && !is_planted(Bug::ReadWithoutRound) {
            return;
        }

        let Role::Leader(leader) = &mut self.role else { return };
        let Some((index, readers)) = leader.rounds.confirm(voters, self.now) else { return };
        for reader in readers {
            self.answer_read(reader, Some(index));
        }
    }

    /// Gives a reader its read index, or refuses its read if there is none.
    pub(crate) fn answer_read(&mut self, reader: Reader, index: Option<Index>) {
        match (reader, index) {
            (Reader::Own(token), Some(index)) => self.out.reads.push(ReadDone { token, result: Ok(index) }),
            (Reader::Own(token), None) => self.refuse_reads(vec![token]),
            (Reader::Peer(peer, id), index) => {
                // The peer has to apply the log up to the index, and would otherwise learn only at the next tick
                // that it may.
                if let (Role::Leader(leader), Some(index)) = (&self.role, index)
                    && leader.peers.get(&peer).is_some_and(|progress| progress.sent_commit < index)
                {
                    self.probe(peer);
                }
                self.send(peer, Message::ReadIndexReply { id, index });
            }
        }
    }

    /// Whether this node and `peers` are a quorum.
    fn is_quorum_with(&self, peers: &[NodeId]) -> bool {
        self.membership().has_quorum(|id| id == self.config.id || peers.contains(&id))
    }
}

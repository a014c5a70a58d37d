//! Heartbeat rounds: how a leader proves that it still leads, without a clock (the dissertation's section
//! 6.4, ReadIndex).
//!
//! Invariants:
//! - a read joins only a round whose first message is sent after the read arrived. While one round is open,
//!   new reads wait for the next. An answer to an earlier message would prove leadership only for a time
//!   before the read;
//! - no read is confirmed before the leader's own no-op is committed: until then its commit index may lack
//!   entries that an earlier leader has acknowledged;
//! - answers are matched by round number within one term; answers from another boot or another term never
//!   match. A new round number may be issued while a round is open, to probe a restarted peer. The open round
//!   stays valid: answers to it or to any later round confirm it;
//! - a round may begin with only the *quick* peers: the voters that confirmed the previous one within a tick. If
//!   it is still open at the next tick, all peers are asked;
//! - the number of waiting read requests from other members is limited, for each member and in total. Further
//!   requests are refused, as if there were no leader.

use std::collections::BTreeMap;

use crate::{
    Index, NodeId, ReadId,
    planted::{Bug, is_planted},
};

/// How many read requests of one other member may wait for a round. A follower sends one request for all
/// reads that arrived together, so the number of its requests in progress is about the number of its own
/// processing cycles in one round trip.
pub const PENDING_READS_MAX: usize = 1_024;
/// How many read requests of all other members together may wait for a round.
pub const PENDING_READS_TOTAL_MAX: usize = 8_192;

/// For how many election timeouts a follower's read waits for its leader's answer, before it is refused.
pub const READ_TIMEOUTS_MAX: u64 = 15;

/// The origin of a read that waits for its read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A read of this node's own driver, by its token.
    Own(u64),
    /// A request of another member, on behalf of its clients.
    Peer(NodeId, ReadId),
}

/// The heartbeat rounds of one leadership.
#[derive(Clone, Debug, Default)]
pub struct ReadRounds {
    /// Number of the latest round; 0 before the first.
    latest: u64,
    open: Option<Round>,
    /// The reads that wait for the next round.
    waiting: Vec<Reader>,
    /// How many of the waiting reads are requests of each member.
    requests_by_peer: BTreeMap<NodeId, usize>,
    quick_peers: Vec<NodeId>,
}

#[derive(Clone, Debug)]
struct Round {
    number: u64,
    /// The read index: the commit index at the time when the round was opened.
    index: Index,
    readers: Vec<Reader>,
    /// The tick at which the round was opened.
    opened_at: u64,
    has_asked_all: bool,
}

impl ReadRounds {
    pub fn latest(&self) -> u64 {
        self.latest
    }

    /// Issues a new round number, to distinguish answers to later messages from answers to earlier ones.
    pub fn advance(&mut self) {
        self.latest += 1;
    }

    /// The number of the open round, which waits for answers.
    pub fn open_round(&self) -> Option<u64> {
        self.open.as_ref().map(|round| round.number)
    }

    /// Queues a read for the next round.
    pub fn join(&mut self, reader: Reader) {
        match &mut self.open {
            Some(round) if is_planted(Bug::ReadJoinsOpenRound) => round.readers.push(reader),
            _ => self.waiting.push(reader),
        }
    }

    /// Adds a read request of another member. Returns false if too many are waiting already.
    pub fn join_from_peer(&mut self, from: NodeId, id: ReadId) -> bool {
        if self.requests_by_peer.values().sum::<usize>() >= PENDING_READS_TOTAL_MAX {
            return false;
        }
        let count = self.requests_by_peer.entry(from).or_default();
        if *count >= PENDING_READS_MAX {
            return false;
        }

        *count += 1;
        self.join(Reader::Peer(from, id));
        true
    }

    /// Opens a round for all waiting reads, unless one is open. If it does, a quorum must be asked now, and the
    /// quick peers are returned.
    pub fn open(&mut self, commit: Index, now: u64) -> Option<Vec<NodeId>> {
        if self.open.is_some() || self.waiting.is_empty() {
            return None;
        }

        self.latest += 1;
        self.requests_by_peer.clear();
        let readers = std::mem::take(&mut self.waiting);
        self.open =
            Some(Round { number: self.latest, index: commit, readers, opened_at: now, has_asked_all: false });
        Some(std::mem::take(&mut self.quick_peers))
    }

    /// Whether a round is open that has not been sent to all peers.
    pub fn has_unasked_peers(&self) -> bool {
        self.open.as_ref().is_some_and(|round| !round.has_asked_all)
    }

    /// Records that the open round, if there is one, has been sent to all peers.
    pub fn record_all_asked(&mut self) {
        if let Some(round) = &mut self.open {
            round.has_asked_all = true;
        }
    }

    /// Closes the open round after `voters` have completed a quorum for it. Returns the read index and the reads
    /// that waited for it.
    pub fn confirm(&mut self, voters: Vec<NodeId>, now: u64) -> Option<(Index, Vec<Reader>)> {
        let round = self.open.take()?;
        if round.opened_at == now {
            self.quick_peers = voters;
        }
        Some((round.index, round.readers))
    }

    /// Takes all reads that still wait when the leadership ends.
    pub fn drain(&mut self) -> Vec<Reader> {
        let mut readers = self.open.take().map_or(Vec::new(), |round| round.readers);
        readers.append(&mut self.waiting);
        self.requests_by_peer.clear();
        readers
    }
}

/// A follower's reads: those that wait for the next request to the leader, and the requests in progress.
///
/// A request without an answer may be lost, or wait in the queue of a busy link. So the follower asks again, and
/// takes whichever answer comes first. An answer also counts for the reads of earlier requests, because they
/// had arrived before its request was sent.
#[derive(Clone, Debug, Default)]
pub struct ForwardedReads {
    /// The tokens of the reads that wait for the next request.
    waiting: Vec<u64>,
    /// The requests in progress, by the counter of their read id.
    inflight: BTreeMap<u64, ReadRequest>,
}

/// A read request that a follower has sent to its leader.
#[derive(Clone, Debug, Default)]
pub struct ReadRequest {
    /// The tick at which the request was sent.
    sent_at: u64,
    /// This member's commit index at that time. A leader with the same history never answers with a lower
    /// one.
    pub commit: Index,
    /// The reads that wait for the answer.
    pub tokens: Vec<u64>,
}

impl ForwardedReads {
    /// Queues a read for the next request.
    pub fn join(&mut self, token: u64) {
        self.waiting.push(token);
    }

    /// Moves all waiting reads into a request under `counter`, which the caller must then send. Returns false
    /// if no read is waiting, unless earlier ones have been waiting for `retry_ticks` since the last request.
    pub fn start_request(&mut self, counter: u64, now: u64, commit: Index, retry_ticks: u64) -> bool {
        let must_ask_again =
            self.inflight.last_key_value().is_some_and(|(_, last)| now > last.sent_at + retry_ticks)
                && self.inflight.values().any(|request| !request.tokens.is_empty());
        if self.waiting.is_empty() && !must_ask_again {
            return false;
        }

        self.inflight
            .insert(counter, ReadRequest { sent_at: now, commit, tokens: std::mem::take(&mut self.waiting) });
        true
    }

    /// Removes and returns the request with this counter, with the reads of all earlier ones added; `None` if it
    /// was already answered or given up.
    pub fn finish_request(&mut self, counter: u64) -> Option<ReadRequest> {
        let mut request = self.inflight.remove(&counter)?;
        while let Some(earlier) = self.inflight.first_entry().filter(|first| *first.key() < counter) {
            request.tokens.append(&mut earlier.remove().tokens);
        }
        Some(request)
    }

    /// Takes the reads whose first request was sent before `cutoff`.
    pub fn take_overdue(&mut self, cutoff: u64) -> Vec<u64> {
        let mut tokens = Vec::new();
        while self.inflight.first_key_value().is_some_and(|(_, request)| request.sent_at < cutoff) {
            tokens.append(&mut self.inflight.pop_first().map_or(Vec::new(), |(_, request)| request.tokens));
        }
        tokens
    }

    /// Takes all reads, whether or not their request has been sent.
    pub fn drain(&mut self) -> Vec<u64> {
        let mut tokens = self.take_overdue(u64::MAX);
        tokens.append(&mut self.waiting);
        tokens
    }
}

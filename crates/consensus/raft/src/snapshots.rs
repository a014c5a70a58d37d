//! Log compaction, and the snapshots that replace the deleted entries (the dissertation's chapter 5).
//!
//! The driver handles the bytes of snapshots: it makes a checkpoint of its state when a peer needs one, lets
//! the peer fetch it, and stages the snapshots that it has fetched itself. Here a snapshot is only a position
//! in the log, its *mark*. To *cut* the log is to delete its entries up to a mark. An *offer* tells a peer
//! the mark of the checkpoint that it can fetch.
//!
//! Invariants:
//! - the log is cut only at a committed entry that is durable here and, as the driver confirms, included in
//!   the flushed state;
//! - a snapshot is installed only if it is ahead of the commit index. Its position counts as committed and,
//!   once the installation is on the disk, as durable and matched: every leader of this term or a later one
//!   holds that entry;
//! - the installed snapshot is exactly the one that was offered. Its position was committed in the term of
//!   the offer, which this member adopted on receiving the offer. A later snapshot of the same node may be
//!   from a term that this member has not heard of. A leader that was deposed in that term may hold another
//!   entry at that position, and this member may still follow that leader;
//! - a snapshot changes neither the term nor the vote;
//! - a snapshot contains the configuration at its position; the log after it brings newer ones.

use crate::{
    DiskSpace, Fetch, HardState, Index, Install, LogId, Node, NodeId, Snapshot,
    planted::{Bug, is_planted},
    progress::{Mode, Progress},
    role::Role,
};

/// How long a silent peer keeps its offer, in election timeouts. A snapshot can take hours on a weak link,
/// and must not begin again after each short interruption.
const OFFER_KEPT_ELECTION_TIMEOUTS: u64 = 15;

impl Node {
    /// Deletes the log up to and including `mark`, which must be applied and flushed. Does nothing if the log
    /// is already cut there or later.
    pub fn compact(&mut self, mark: LogId) {
        if mark.index <= self.log.mark().index {
            return;
        }
        assert!(
            mark.index <= self.commit_index.min(self.durable.index()),
            "only what is committed and durable is cut"
        );
        assert!(self.log.contains(mark), "the state has applied another entry than the log holds");

        self.log.cut(mark);
        self.pending.cut = Some(mark);

        if let Role::Leader(leader) = &mut self.role {
            for peer in leader.peers.values_mut().filter(|peer| peer.next_index <= mark.index) {
                peer.become_snapshot(mark.index);
            }
        }
    }

    /// The entry before the first one in the log.
    pub fn mark(&self) -> LogId {
        self.log.mark()
    }

    /// Reports that a checkpoint of the state at `mark` can be fetched from this node.
    pub fn snapshot_ready(&mut self, mark: LogId) {
        if let Role::Leader(leader) = &mut self.role {
            leader.offer = Some(mark);
        }
    }

    /// Reports that the checkpoint no longer exists.
    pub fn snapshot_gone(&mut self) {
        if let Role::Leader(leader) = &mut self.role {
            leader.offer = None;
        }
    }

    /// The position of the checkpoint that some peer is fetching. If the log were cut after this position,
    /// the peer could not continue from there. A peer that no longer responds does not count: otherwise the
    /// log would grow for as long as the peer is away.
    pub fn offer_in_use(&self) -> Option<LogId> {
        let Role::Leader(leader) = &self.role else { return None };
        let silence_max_ticks = OFFER_KEPT_ELECTION_TIMEOUTS * self.config.election_max_ticks;
        let offer = leader.offer?;
        self.is_any_peer_fetching(silence_max_ticks).then_some(offer)
    }

    /// Whether a peer that has installed a snapshot still lacks the entry at `index`. A cut there would make
    /// the peer fetch another snapshot, and under steady writes it would never catch up.
    ///
    /// To keep the log bounded, the peer counts only until the log has grown by as many entries as the peer
    /// still lacked after the snapshot.
    pub fn is_needed_to_catch_up(&self, index: Index) -> bool {
        let last = self.log.last().index;
        let silence_max_ticks = OFFER_KEPT_ELECTION_TIMEOUTS * self.config.election_max_ticks;
        self.receiving_peers(silence_max_ticks)
            .any(|peer| peer.match_index < index && last < peer.catch_up_limit)
    }

    /// Replaces the log up to the snapshot's mark with the staged snapshot. Returns false if the snapshot is
    /// of no use and should be discarded.
    pub fn install(&mut self, snapshot: Snapshot) -> bool {
        let Snapshot { mark, generation, membership } = snapshot;
        if mark.index <= self.commit_index || self.is_leader() {
            return false;
        }

        let keeps_suffix = self.log.contains(mark) && !is_planted(Bug::SnapshotCutsNewer);
        if is_planted(Bug::SnapshotClearsVote) {
            self.hard_state = HardState { vote: None, ..self.hard_state };
            self.hard_state_seq = self.next_seq;
            self.pending.hard = Some(self.hard_state);
        }

        self.pending.install = Some(Install { mark, generation });
        self.pending.cut = None;
        if keeps_suffix {
            self.pending.entries.retain(|entry| entry.id.index > mark.index);
            // The entries that replace the truncated ones are in this batch, too. Those up to the mark are no
            // longer needed, so the truncation begins after the mark.
            self.pending.truncate = self.pending.truncate.map(|from| from.max(mark.index + 1));
            self.log.cut(mark);
        } else {
            self.pending.entries.clear();
            self.pending.truncate = Some(mark.index + 1);
            self.log.restart_at(mark);
            self.durable.record_install(mark.index, self.next_seq, self.commit_index);
        }

        self.rebase_memberships(mark.index, membership);
        self.commit_index = mark.index;
        if let Role::Follower(follower) = &mut self.role {
            follower.matched = if keeps_suffix { follower.matched.max(mark.index) } else { mark.index };
        }
        true
    }

    /// Handles the leader's offer of a snapshot in place of entries that it no longer has.
    pub(crate) fn on_snapshot_offer(&mut self, from: NodeId, offer: Option<LogId>) {
        if let Some(mark) = offer.filter(|mark| mark.index > self.commit_index) {
            self.out.fetch = Some(Fetch { from, mark });
        }
    }

    /// Whether some peer waits for a checkpoint that does not exist yet.
    pub(crate) fn needs_checkpoint(&self) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let lacks_usable_offer = leader.offer.is_none_or(|offer| offer.index < self.log.mark().index);
        lacks_usable_offer && self.is_any_peer_fetching(self.config.election_max_ticks)
    }

    /// Whether some peer is fetching a snapshot.
    fn is_any_peer_fetching(&self, silence_max_ticks: u64) -> bool {
        self.receiving_peers(silence_max_ticks).any(|peer| peer.mode == Mode::Snapshot)
    }

    /// Returns the peers that respond and have space. One with a full disk receives nothing, however long it
    /// stays full.
    fn receiving_peers(&self, silence_max_ticks: u64) -> impl Iterator<Item = &Progress> {
        let peers = match &self.role {
            Role::Leader(leader) => leader.peers.values(),
            _ => Default::default(),
        };
        peers.filter(move |peer| {
            peer.disk_space() != DiskSpace::Floor && peer.is_active(self.now, silence_max_ticks)
        })
    }

    /// Updates the list of configurations for a log that now begins at `mark`.
    fn rebase_memberships(&mut self, mark: Index, in_snapshot: Option<(Index, crate::Membership)>) {
        let last = self.log.last().index;
        let old_base = self.memberships[0].clone();
        self.memberships.retain(|(index, _)| *index > mark && *index <= last);
        let base = if is_planted(Bug::SnapshotWithoutMembership) {
            old_base
        } else {
            in_snapshot.unwrap_or(old_base)
        };
        self.memberships.insert(0, base);
    }
}

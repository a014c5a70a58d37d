//! Checks elections, commits and membership changes, and records newly committed entries in the *ledger*, the
//! simulator's own copy of the committed log.

use raft::{Index, LogId, Membership, NodeId};
use replica::{
    Value,
    state::{ChangeKind, DeleteReason},
};

use super::{
    board::{Member, ObservedStatus, index_of},
    card::{Card, Hash},
    client_history::key_number,
    world::World,
};
use crate::properties::{
    BlobsAreHeld, CommittedEntry, CommittedIsImmutable, DurableOnAQuorum, ElectionSafety, LeaderCompleteness,
    Property, Verdict, caught_up, digest,
};

impl World {
    /// Checks the changes in a member's term, role, commit index and applied index.
    ///
    /// `config` is the configuration that was active before, if a newer one was appended to the log in the
    /// same step. The changes were made under the earlier one.
    pub(super) fn check_status_change(
        &mut self,
        board: usize,
        before: ObservedStatus,
        seen: ObservedStatus,
        config: Option<&(Index, Membership)>,
    ) -> Verdict {
        let id = self.boards[board].id;
        let boot = self.boards[board].boots;
        self.count_check(Property::Monotonic);
        self.monotonic.check_progress(id, boot, seen.term, seen.commit, seen.applied)?;

        if seen.leads && (!before.leads || before.term != seen.term) {
            self.add_to_trace(id.0 << 40 | seen.term.0);
            self.count_check(Property::ElectionSafety);
            self.count_check(Property::LeaderCompleteness);
            self.election.leads(seen.term, id, self.boards[board].card.log.hard)?;
            let member = self.boards[board].member().expect("it has just moved");
            let known = before.commit.max(before.applied);
            ElectionSafety::belongs(seen.term, id, member.view.memberships_from(known))?;
            if let Some((_, membership)) = config.or(member.view.membership()) {
                ElectionSafety::elected(seen.term, id, membership, |voter| {
                    self.card_of(voter).map(|card| card.log.hard)
                })?;
            }
            self.completeness.elected(id, seen.term, &member.view, &self.ledger)?;
        } else if before.leads && !seen.leads {
            self.completeness.resigned(id);
        }

        if seen.commit > before.commit {
            self.check_commits(board, before, seen, config)?;
        }
        Ok(())
    }

    /// Checks the entries that a member has newly committed. Those in the ledger must match it, and the
    /// others are added to it.
    pub(super) fn check_commits(
        &mut self,
        board: usize,
        before: ObservedStatus,
        seen: ObservedStatus,
        config: Option<&(Index, Membership)>,
    ) -> Verdict {
        let id = self.boards[board].id;
        if seen.leads
            && let Some(member) = self.boards[board].member()
        {
            self.checks.increment(Property::LeaderCompleteness);
            let newest = LogId::new(member.view.term_at(seen.commit).unwrap_or_default(), seen.commit);
            LeaderCompleteness::counts(id, seen.term, newest)?;
        }

        let mut index = before.commit;
        while index < seen.commit {
            index += 1;
            let member = self.boards[board].member().expect("it has just committed");
            let Some(term) = member.view.term_at(index) else { continue };
            let at = LogId::new(term, index);

            if index <= self.ledger.end() {
                self.checks.increment(Property::CommittedIsImmutable);
                let entry_digest =
                    member.view.entry(index).map(|_| self.matching.digest_of(at)).unwrap_or_default();
                CommittedIsImmutable::again(id, at, entry_digest, &self.ledger)?;
                continue;
            }

            let Some(entry) = member.view.entry(index).cloned() else {
                return Err(Property::CommittedIsImmutable
                    .broken(format!("{id:?} commits {at}, which nobody has committed before its snapshot")));
            };
            LeaderCompleteness::decides(id, at, before.leads || seen.leads)?;
            self.record_first_commit(board, &entry, seen, config)?;
        }

        Property::CommittedIsImmutable.holds(self.ledger.end() >= seen.commit, || {
            format!("{id:?} commits {} out of nowhere", seen.commit)
        })
    }

    /// Handles an entry that no member has committed before: checks that a quorum holds it and its blobs,
    /// executes it in the model, and adds it to the ledger.
    pub(super) fn record_first_commit(
        &mut self,
        board: usize,
        entry: &raft::Entry,
        seen: ObservedStatus,
        config: Option<&(Index, Membership)>,
    ) -> Verdict {
        self.count_check(Property::DurableOnAQuorum);
        self.count_check(Property::LeaderCompleteness);
        let at = entry.id;
        let member = self.boards[board].member().expect("it has just committed");
        let nobody = (0, Membership::default());
        let (_, membership) = config.or(member.view.membership()).unwrap_or(&nobody);
        let holders = DurableOnAQuorum::committed(at, membership, |id| self.had_entry(id, at))?;
        self.completeness.committed(at, seen.term, |id| {
            let host = &self.boards[index_of(id)];
            if host.id == id { host.member().map(|member| &member.view) } else { None }
        })?;

        let outcome = match &entry.payload {
            raft::Payload::Command(bytes) => {
                let command = replica::Command::decode(bytes)
                    .map_err(|error| Property::LogMatching.broken(error.to_string()))?;
                self.count_check(Property::ExactlyOnce);
                let command = command.owned();
                let kind = samples::Kind::of(&command.operation);
                let level = self.model.level;
                self.answers.commands |= 1 << kind as u32;
                Property::StateMachineSafety.holds(command.spec().level <= level, || {
                    format!("{kind:?} is committed at {at}, at feature level {level}")
                })?;
                Some(self.model.execute(at, &command))
            }
            _ => None,
        };

        // Entries are committed in order, so this configuration was active when the entry was appended to
        // the log.
        let active = self.ledger.membership();
        if let Some(hash) = manifest_blob(entry) {
            self.checks.increment(Property::BlobsAreHeld);
            BlobsAreHeld::committed(at, active, |id| self.has_blob(id, &hash))?;
        }

        if let Some(record) = self.model.written_at(at.index) {
            // In a joint phase, the new voters may still lack older blobs, to which copies and multipart
            // values refer. They must have those blobs when the phase ends.
            let old = Membership::of_voters(active.outgoing.iter().copied());
            let required = if active.is_joint() { &old } else { active };
            let mut blobs = Vec::new();
            match record.value {
                Value::Inline(_) => {}
                Value::Blob { hash, .. } => blobs.push(hash),
                Value::Parts { hash, list, .. } => {
                    let parts = self.model.uploads.list_at(list, at.index);
                    blobs.extend(parts.into_iter().flat_map(|parts| parts.values()));
                    BlobsAreHeld::made_of(at, hash, &blobs)?;
                }
            }
            for hash in blobs {
                self.checks.increment(Property::BlobsAreHeld);
                BlobsAreHeld::committed(at, required, |id| self.has_blob(id, &hash))?;
            }
        }

        self.add_to_trace(at.index);
        self.ledger
            .push(entry, CommittedEntry { id: at, digest: digest(entry), by: seen.term, holders, outcome });
        for change in self.model.ended_at(at.index) {
            self.answers.ended += u64::from(change.kind == ChangeKind::Deleted(DeleteReason::Expired));
            self.linearizability.ended(key_number(&change.key) as u64, &mut self.clock);
        }
        Ok(())
    }

    /// Checks a configuration that a leader has appended after `before`. New voters must have caught up to
    /// `since`, the first entry of this leadership.
    pub(super) fn check_change(
        &mut self,
        board: usize,
        before: &(Index, Membership),
        since: Option<LogId>,
    ) -> Verdict {
        let member = self.boards[board].member().expect("it has just changed its membership");
        let Some((_, next)) = member.view.membership() else { return Ok(()) };
        let (at, before) = before;

        if before.is_joint() {
            self.checks.increment(Property::BlobsAreHeld);
            BlobsAreHeld::joint_ends(*at, next, |id| {
                self.card_of(id).map_or(0, |card| card.complete_through)
            })?;
        }

        for id in next.voters.iter().filter(|id| !before.is_voter(**id)) {
            if let Some(since) = since {
                self.checks.increment(Property::QuorumOverlap);
                caught_up(*id, since, self.had_entry(*id, since))?;
            }
        }
        Ok(())
    }

    /// Returns a node's card, even if its board has since become another node.
    pub(super) fn card_of(&self, id: NodeId) -> Option<&Card> {
        let host = &self.boards[index_of(id)];
        if host.id == id { Some(&host.card) } else { self.dead_cards.get(&id) }
    }

    /// Whether this node has the blob on its disk. A replaced disk counts as having it, because the cluster
    /// cannot know otherwise.
    fn has_blob(&self, id: NodeId, hash: &Hash) -> bool {
        let host = &self.boards[index_of(id)];
        if host.id == id { host.card.blobs.contains(hash) } else { self.dead_cards.contains_key(&id) }
    }

    /// Whether this node has the entry on its disk, or had it once.
    pub(super) fn had_entry(&self, id: NodeId, at: LogId) -> bool {
        self.card_of(id).is_some_and(|card| card.had_entry(at))
    }
}

/// Returns the entry with which the member's leadership began; `None` if the member does not lead, or the
/// entry was compacted away.
pub(super) fn leadership_start(member: &Member) -> Option<LogId> {
    let since = member.replica.node().leads_since()?;
    member.view.term_at(since).map(|term| LogId::new(term, since))
}

/// Returns the blob that a quorum must hold for this entry's command, if it needs one.
pub(super) fn manifest_blob(entry: &raft::Entry) -> Option<Hash> {
    match &entry.payload {
        raft::Payload::Command(bytes) => replica::Command::decode(bytes).ok()?.operation.spec().needs_blob(),
        _ => None,
    }
}

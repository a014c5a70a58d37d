//! Feeds inputs to the members' replicas, and executes the resulting effects as a server would.

use raft::NeedEntries;
use replica::{Effects, Input};

use super::{
    board::{ObservedStatus, PendingBatch, Process},
    commits::leadership_start,
    jobs::Job,
    plan::TICK,
    world::{Phase, World},
};
use crate::properties::{
    CommittedIsImmutable, ElectionSafety, Property, Verdict, active_configuration, digest,
    leader_append_only, quorum_overlap, suspected,
};

impl World {
    /// Gives a member one input and executes the effects. Like a real node, the member may batch several
    /// messages first, at most until its next tick. Does nothing if the board runs no member.
    pub(super) fn feed(&mut self, board: usize, input: Input) -> Verdict {
        let Some(member) = self.boards[board].member_mut() else { return Ok(()) };
        let is_message = matches!(input, Input::Message(_) | Input::Persisted(_) | Input::Connected(_));
        member.replica.handle(input);

        // Every new leader must be checked, even one that is deposed at once.
        let is_role_checked = member.replica.node().is_leader() == member.seen.leads;
        if is_message
            && is_role_checked
            && self.phase == Phase::Safety
            && self.disk_rng.chance(self.plan.batching_permille)
        {
            return Ok(());
        }
        self.execute_effects(board)
    }

    /// Takes the replica's accumulated effects, checks them against the properties, and executes them.
    pub(super) fn execute_effects(&mut self, board: usize) -> Verdict {
        let host = &mut self.boards[board];
        let id = host.id;
        let boot = host.boots;
        let Some(Process::Member(member)) = &mut host.process else { return Ok(()) };
        let effects = member.replica.effects();

        let node = member.replica.node();
        let before = member.seen;
        let seen = ObservedStatus {
            term: node.term(),
            leads: node.is_leader(),
            commit: node.commit(),
            applied: member.replica.applied(),
        };
        member.seen = seen;
        if before.leads && !seen.leads {
            member.change_history.deposed();
        }

        let Effects {
            persist,
            send,
            apply,
            need_entries,
            replies,
            flush,
            checkpoint,
            fetch,
            suspect,
            alarm,
            collected,
            release_checkpoint,
            contradiction,
            slow_disk_successor: _,
        } = effects;
        if let Some(contradiction) = contradiction {
            return Err(Property::CommittedIsImmutable.broken(format!("{id:?}: {contradiction}")));
        }

        // Check the log batch, apply it to the member's view, and queue it for a sync.
        let mut config_before = None;
        if let Some((seq, batch)) = persist {
            if seen.leads {
                self.checks.increment(Property::LeaderAppendOnly);
                leader_append_only(id, &batch)?;
            }
            if let Some(hard) = batch.hard {
                self.checks.increment(Property::ElectionSafety);
                ElectionSafety::votes(id, member.view.hard, hard)?;
            }
            if let Some(from) = batch.truncate {
                member.acked.truncates(
                    id,
                    member.view.hard.term.max(batch.hard.map_or(member.view.hard.term, |hard| hard.term)),
                    from,
                )?;
                self.checks.increment(Property::CommittedIsImmutable);
                CommittedIsImmutable::truncates(id, from, &member.view, &self.ledger)?;
            }

            if batch.entries.iter().any(|entry| matches!(entry.payload, raft::Payload::Membership(_))) {
                config_before = member.view.membership().cloned();
            }
            member.view.apply(&batch);
            if let Some(install) = batch.install {
                self.answers.installed += 1;
                if let Some((generation, base)) = member.staged.take()
                    && generation == install.generation
                    && base.is_some()
                {
                    member.view.set_base(base);
                }
            }

            let mut previous_term =
                batch.entries.first().and_then(|entry| member.view.term_at(entry.id.index - 1));
            for entry in &batch.entries {
                if let Some(previous_term) = previous_term {
                    self.checks.increment(Property::LogMatching);
                    self.matching.appended(entry, previous_term)?;
                }
                previous_term = Some(entry.id.term);
                if seen.leads
                    && let raft::Payload::Membership(next) = &entry.payload
                    && let Some(before) = &config_before
                {
                    self.checks.increment(Property::QuorumOverlap);
                    quorum_overlap(before, next, seen.commit)?;
                }
            }
            if config_before.is_some() || batch.install.is_some() || batch.truncate.is_some() {
                self.checks.increment(Property::QuorumOverlap);
                active_configuration(id, member.view.membership(), member.replica.node().membership())?;
            }

            let mut word = seq.0 << 20;
            if let Some(last) = batch.entries.last() {
                word ^= digest(last);
            }
            self.trace = (self.trace ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);

            let since = leadership_start(member);
            member.pending_batches.push_back(PendingBatch { seq, batch, group: None, complete: false });
            if seen.leads
                && let Some(before) = &config_before
            {
                self.check_change(board, before, since)?;
            }
            self.begin_syncs(board);
        }

        if seen != before {
            self.check_status_change(board, before, seen, config_before.as_ref())?;
        }
        self.send(board, send)?;
        if let Some(why) = alarm {
            return Err(Property::StateMachineSafety.broken(why));
        }

        if let Some(job) = apply {
            self.begin_apply(board, boot, job)?;
        }
        for need in need_entries {
            self.begin_read(board, boot, need);
        }
        if let Some(index) = flush {
            self.begin_job(board, boot, Job::Flush(index), TICK / 2, 6 * TICK);
        }
        if checkpoint {
            self.begin_job(board, boot, Job::Freeze, TICK / 2, 6 * TICK);
        }
        if release_checkpoint {
            let host = &mut self.boards[board];
            let generation = host.card.log.generation;
            host.card.release(generation);
        }
        if let Some(fetch) = fetch {
            self.begin_fetch(board, boot, fetch);
        }
        if let Some(at) = collected {
            self.begin_collection(board, at)?;
        }

        for (ticket, reply) in replies {
            self.on_reply(board, ticket, reply)?;
        }
        match suspect {
            Some(why) => self.check_suspect(board, &why),
            None => Ok(()),
        }
    }

    /// Schedules a read of log entries that a peer needs.
    pub(super) fn begin_read(&mut self, board: usize, boot: u64, need: NeedEntries) {
        self.begin_job(board, boot, Job::Read(need), 100, 2 * TICK);
    }

    /// Checks that a member that has become suspect really lost data, whichever member detected it. Then
    /// restarts its board as a new node.
    pub(super) fn check_suspect(&mut self, board: usize, why: &replica::SuspectReason) -> Verdict {
        let host = &self.boards[board];
        let forgot = host.card.log_before_loss.is_some();
        self.count_check(Property::HonestDisks);
        suspected(self.boards[board].id, Some(&why.to_string()), forgot)?;
        self.answers.suspected += 1;
        self.set_aside(board)
    }
}

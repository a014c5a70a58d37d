//! Faults that affect boards and links, and their limits.
//!
//! A disk may lose data only if the remaining voters can still form a quorum in every configuration that is
//! or may come into force; the cluster guarantees nothing beyond that. The loss always includes entries that
//! the anchor covers, because a disk that lost only newer entries looks like the same disk at an earlier
//! time.

use raft::{DiskSpace, Membership, Message, NodeId, Payload};
use replica::Input;

use super::{
    board::NextSync,
    fault::Fault,
    network::Packet,
    plan::{Settings, TICK},
    world::{Event, Phase, World},
};
use crate::properties::Verdict;

/// The faults that `inject_fault` chooses from. `Crash` is listed twice to double its chance.
const INJECTED_FAULTS: [Fault; 13] = [
    Fault::OneWay,
    Fault::Partition,
    Fault::Crash,
    Fault::Crash,
    Fault::SlowSync,
    Fault::StalledSync,
    Fault::FailingSync,
    Fault::LostTail,
    Fault::BitFlip,
    Fault::DiskFull,
    Fault::Wipe,
    Fault::Pause,
    Fault::Reconfigure,
];

impl World {
    /// Injects random faults into one board and schedules the next injection, until the safety phase ends.
    pub(super) fn inject_fault(&mut self) -> Verdict {
        if self.phase != Phase::Safety {
            return Ok(());
        }

        let next = self.now + self.fault_rng.between(TICK, self.plan.fault_interval_max);
        self.queue.post(next, Event::InjectFault);
        if self.fault_rng.chance(250) {
            self.reconnect()?;
        }

        let enabled: Vec<Fault> = INJECTED_FAULTS.into_iter().filter(|fault| self.plan.has(*fault)).collect();
        if enabled.is_empty() {
            return Ok(());
        }
        let fault = enabled[self.fault_rng.index(enabled.len())];

        let leader = self
            .boards
            .iter()
            .position(|board| board.member().is_some_and(|member| member.replica.node().is_settled_leader()));
        if self.plan.hunts_leaders && leader.is_none() {
            // Waits until there is a leader to aim at.
            return Ok(());
        }
        let fault =
            if self.plan.hunts_leaders && self.fault_rng.chance(500) { Fault::Partition } else { fault };
        let board = match leader {
            // Leaders are affected more often than other boards.
            Some(leader) if self.fault_rng.chance(if self.plan.hunts_leaders { 800 } else { 350 }) => leader,
            _ => self.fault_rng.index(self.boards.len()),
        };
        self.apply_fault(fault, board)?;

        // Often a second fault affects the same board.
        if !self.plan.hunts_leaders && self.fault_rng.chance(400) {
            let other = enabled[self.fault_rng.index(enabled.len())];
            self.apply_fault(other, board)?;
        }
        Ok(())
    }

    /// Returns the board that a hunted leader may keep on its side of a partition, and that also gets its reads. There is
    /// one only if the others can elect a leader without the two.
    pub(super) fn companion_of(&self, leader: usize) -> Option<usize> {
        (self.plan.hunts_leaders && self.plan.voters >= 5).then(|| (leader + 1) % self.plan.voters)
    }

    /// Applies a fault to the board or its links if that is possible now, and counts it if it has an effect.
    fn apply_fault(&mut self, fault: Fault, board: usize) -> Verdict {
        let now = self.now;
        let count = self.boards.len();
        let duration = self.fault_rng.between(20, 200) * TICK;
        let draw = self.fault_rng.draw();
        let is_up = self.boards[board].process.is_some();

        let has_effect = match fault {
            Fault::OneWay => {
                let other = draw as usize % count;
                let (from, to) = if draw & 1 << 40 == 0 { (board, other) } else { (other, board) };
                self.network.set_cut(from, to, true);
                from != to
            }
            Fault::Partition => {
                let alone = self.plan.hunts_leaders || draw & 3 << 55 == 0;
                let companion = self.companion_of(board).filter(|_| draw & 3 << 52 != 0);
                let is_cut_off = |other| other == board || Some(other) == companion;
                for from in 0..count {
                    for to in 0..count {
                        // Sometimes one board still reaches both sides.
                        let bridge = !alone && draw & 1 << 50 != 0 && (from == board || to == board);
                        let apart = if companion.is_some() {
                            is_cut_off(from) != is_cut_off(to)
                        } else if alone {
                            from == board || to == board
                        } else {
                            (draw >> from) & 1 != (draw >> to) & 1
                        };
                        self.network.set_cut(from, to, apart && !bridge);
                    }
                }

                if self.plan.hunts_leaders {
                    // Stall the isolated leader's disk, so that its writes from the time of the partition are
                    // still being synced when it learns of its successor.
                    self.boards[board].next_sync = NextSync::Stalls(duration);
                    let mut back = now + self.fault_rng.between(15, 70) * TICK;
                    if let Some(companion) = companion {
                        // The two miss the election, and then go on as if nothing had happened.
                        self.boards[board].paused_until = back;
                        self.boards[companion].paused_until = back;
                        back += self.fault_rng.between(15, 70) * TICK;
                    }
                    self.queue.post(back, Event::Reconnect);
                }
                alone || draw & ((1 << count) - 1) != 0
            }
            Fault::Crash if is_up => {
                // Sometimes the board crashes repeatedly, soon after each start.
                self.boards[board].crashes_left = if self.plan.repeated_crashes {
                    1 + (draw >> 2 & 7)
                } else if draw & 3 == 0 {
                    draw >> 2 & 3
                } else {
                    0
                };
                return self.crash_and_count(Fault::Crash, board);
            }
            Fault::SlowSync if is_up => {
                self.boards[board].slow_until = now + duration;
                true
            }
            Fault::StalledSync if is_up => {
                self.boards[board].next_sync = NextSync::Stalls(duration * 2);
                true
            }
            Fault::FailingSync if is_up => {
                // The fault is counted when the sync fails.
                self.boards[board].next_sync = NextSync::Fails;
                false
            }
            Fault::LostTail => return self.lose_synced_data(fault, board, draw),
            Fault::BitFlip => return self.lose_synced_data(fault, board, draw),
            Fault::DiskFull if is_up => {
                let disk_space = [
                    DiskSpace::Enough,
                    DiskSpace::Enough,
                    DiskSpace::Enough,
                    DiskSpace::Low,
                    DiskSpace::Floor,
                ][draw as usize % 5];
                self.boards[board].disk_space = disk_space;
                if disk_space != DiskSpace::Enough {
                    self.fault_counts.increment(fault);
                    self.count_event(4, board as u64);
                }
                return self.feed(board, Input::DiskSpace(disk_space));
            }
            Fault::Wipe if self.may_lose_data(board) => {
                self.fault_counts.increment(fault);
                self.count_event(4, board as u64);
                return self.wipe(board);
            }
            Fault::Pause if is_up => {
                self.boards[board].paused_until = now + duration;
                true
            }
            Fault::Reconfigure if is_up => {
                self.boards[board].settings = Settings::any(&mut self.fault_rng);
                self.save_inventory(board)?;
                return self.crash_and_count(fault, board);
            }
            _ => false,
        };

        if has_effect {
            self.fault_counts.increment(fault);
            self.count_event(4, (fault as u64) << 8 | board as u64);
        }
        Ok(())
    }

    /// Restores all links, and tells the members that their peers are connected.
    pub(super) fn reconnect(&mut self) -> Verdict {
        self.network.reconnect_all();
        (0..self.boards.len()).try_for_each(|board| self.connect(board))
    }

    /// Schedules the next repeated crash of a board that has just started, if any are left.
    pub(super) fn schedule_repeated_crash(&mut self, board: usize) {
        let host = &mut self.boards[board];
        if host.crashes_left > 0 && self.phase == Phase::Safety {
            host.crashes_left -= 1;
            let at = self.now + self.fault_rng.between(TICK, 16 * TICK);
            self.queue.post(at, Event::Die { board, boot: host.boots });
        }
    }

    /// Carries out a scheduled crash, unless that process or the safety phase has already ended.
    pub(super) fn die(&mut self, board: usize, boot: u64) -> Verdict {
        if self.boards[board].boots == boot
            && self.boards[board].process.is_some()
            && self.phase == Phase::Safety
        {
            self.crash_and_count(Fault::Crash, board)?;
        }
        Ok(())
    }

    fn crash_and_count(&mut self, fault: Fault, board: usize) -> Verdict {
        self.fault_counts.increment(fault);
        self.count_event(5, board as u64);
        self.crash(board)
    }

    /// Makes a disk lose a part of its synced log, if the cluster can tolerate that. The loss is detected
    /// when the damaged entry is read, or when the board starts again.
    fn lose_synced_data(&mut self, fault: Fault, board: usize, draw: u64) -> Verdict {
        let card = &self.boards[board].card;
        let mark = card.log.mark.index;
        let reached = card.anchor.reached.index;
        if reached <= mark || !self.may_lose_data(board) {
            return Ok(());
        }

        self.fault_counts.increment(fault);
        self.count_event(6, board as u64);

        // The entry at the anchor's index, or one before it.
        let first_lost = mark + 1 + draw % (reached - mark);
        if fault == Fault::BitFlip && draw & 1 << 60 == 0 {
            // The next read of the entry detects the damage.
            self.boards[board].card.rot(first_lost);
            return Ok(());
        }

        self.crash(board)?;
        let card = &mut self.boards[board].card;
        // A write that was in progress at the crash may have compacted the log.
        let mark = card.log.mark.index;
        if reached <= mark {
            return Ok(());
        }

        let first_lost = mark + 1 + draw % (reached - mark);
        if fault == Fault::BitFlip {
            card.rot(first_lost)
        } else {
            card.forget_after(first_lost - 1)
        }
        Ok(())
    }

    /// Inserts a new card, which makes the board another node without any data.
    pub(super) fn wipe(&mut self, board: usize) -> Verdict {
        let id = self.boards[board].id;
        if self.boards[board].process.is_some() {
            self.power_off(board)?;
        }
        let old = self.boards[board].start_over(false);
        self.dead_cards.insert(id, old);
        let back = self.fault_rng.between(TICK, 100 * TICK);
        self.queue.post(self.now + back, Event::Start { board });
        Ok(())
    }

    /// Whether this board's disk is still intact, and the cluster would survive its loss.
    fn may_lose_data(&self, board: usize) -> bool {
        let host = &self.boards[board];
        self.has_formed() && host.card.log_before_loss.is_none() && self.can_do_without(board, &[])
    }

    /// Whether an entry is committed, and the boards of all initial voters know their cluster. A cluster that
    /// is still forming needs all its boards.
    pub(super) fn has_formed(&self) -> bool {
        self.ledger.end() > 0
            && self.boards.iter().take(self.plan.voters).all(|board| board.card.formation.started.is_some())
    }

    /// Whether every configuration that is or may come into force still has a quorum without this board and
    /// the others given.
    pub(super) fn can_do_without(&self, board: usize, others: &[usize]) -> bool {
        let gone: Vec<NodeId> = others.iter().chain([&board]).map(|board| self.boards[*board].id).collect();
        self.configurations().iter().all(|membership| self.has_quorum_without(membership, &gone))
    }

    /// Whether the live voters of a configuration can form a quorum without those in `gone`.
    pub(super) fn has_quorum_without(&self, membership: &Membership, gone: &[NodeId]) -> bool {
        membership.has_quorum_of(|id| !gone.contains(&id) && self.is_alive(id))
    }

    /// Whether a board still has this id and its disk has not lost data.
    pub(super) fn is_alive(&self, id: NodeId) -> bool {
        let board = &self.boards[super::board::index_of(id)];
        board.id == id && board.card.log_before_loss.is_none()
    }

    /// The active configuration, the uncommitted ones, and all to which they lead without a further
    /// request.
    ///
    /// Uncommitted configurations are those that some log contains after the last committed one, and those in
    /// messages on their way: a leader sends entries before it has written them, and may crash before any
    /// other board receives them.
    pub(super) fn configurations(&self) -> Vec<Membership> {
        let (committed, active) = self.ledger.memberships().last().expect("there is one from the start");
        let mut all = vec![active.clone()];

        for board in &self.boards {
            let logs = board.member().map(|member| &member.view).into_iter().chain([&board.card.log]);
            for log in logs {
                all.extend(
                    log.configs()
                        .iter()
                        .filter(|(index, _)| index > committed)
                        .map(|(_, membership)| membership.clone()),
                );
            }
        }

        for event in self.queue.iter() {
            let Event::Deliver { packet: Packet::Raft(envelope, _), .. } = event else { continue };
            let Message::Append(append) = &envelope.message else { continue };
            let in_flight = append.entries.iter().filter(|entry| entry.id.index > *committed);
            all.extend(in_flight.filter_map(|entry| match &entry.payload {
                Payload::Membership(membership) => Some(membership.clone()),
                _ => None,
            }));
        }

        with_successors(all)
    }
}

/// Extends `all` by the configurations that follow without a further request, as learners are promoted.
pub(super) fn with_successors(mut all: Vec<Membership>) -> Vec<Membership> {
    let mut looked_at = 0;
    while looked_at < all.len() {
        let settled = all[looked_at].leave_joint();
        for learner in settled.learners.keys() {
            all.extend(settled.promoting(*learner).filter(|next| !all.contains(next)));
        }
        looked_at += 1;
    }
    all
}

/// Counts quorums, implemented independently of the code under test.
trait Quorum {
    fn has_quorum_of(&self, agrees: impl Fn(NodeId) -> bool) -> bool;
}

impl Quorum for Membership {
    fn has_quorum_of(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        let halves = [&self.voters, &self.outgoing];
        halves
            .into_iter()
            .filter(|half| !half.is_empty())
            .all(|half| half.iter().filter(|id| agrees(**id)).count() * 2 > half.len())
    }
}

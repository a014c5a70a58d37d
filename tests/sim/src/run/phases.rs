//! The phases of a run: first faults, then the cluster must serve everybody, and in the end all must agree.

use raft::DiskSpace;
use replica::Input;

use super::{
    board::NextSync,
    clients::Client,
    plan::TICK,
    world::{Event, Phase, World},
};
use crate::properties::{Property, Verdict};

/// After the faults have ended, every client must be served within this time.
const SERVED_WITHIN_TICKS: u64 = 2_000;
/// After the clients have stopped, all members must agree within this time. The time that the most lagging
/// member needs to catch up is added.
const AGREED_WITHIN_TICKS: u64 = 1_500;
/// The time that a lagging member gets for each entry. With the smallest window and the slowest disk that a
/// plan may choose, an entry takes one round trip and one sync.
const CATCH_UP_TICKS_PER_ENTRY: u64 = 8;
/// How often the world checks whether the goal of the phase is reached.
pub const GOAL_CHECK_TICKS: u64 = 20;

impl World {
    /// Handles a phase that has reached its limit. The safety phase ends this way; for a later phase, it is a
    /// violation of liveness.
    pub(super) fn next_phase(&mut self) -> Verdict {
        match self.phase {
            Phase::Safety => {
                self.phase = Phase::Served;
                self.phase_ends = self.now + SERVED_WITHIN_TICKS * TICK;
                self.heal()
            }
            Phase::Served => {
                let waiting = self.clients.iter().filter(|client| client.served == 0).count();
                Err(Property::Liveness.broken(format!(
                    "{waiting} clients were not served within {SERVED_WITHIN_TICKS} ticks: {}",
                    self.describe_boards()
                )))
            }
            Phase::Silent => {
                Err(Property::Liveness.broken(format!("no agreement in time: {}", self.describe_boards())))
            }
            Phase::Over => Ok(()),
        }
    }

    /// Moves on to the next phase if the goal of this one is reached, and schedules the next check.
    pub(super) fn check_phase_goal(&mut self) -> Verdict {
        self.queue.post(self.now + GOAL_CHECK_TICKS * TICK, Event::CheckGoal);

        match self.phase {
            Phase::Served if self.clients.iter().all(|client| client.served >= 3) => {
                self.count_check(Property::Liveness);
                self.phase = Phase::Silent;
                let lag = self
                    .boards
                    .iter()
                    .filter_map(|board| board.member())
                    .map(|member| self.ledger.end() - member.seen.commit);
                let catch_up = lag.max().unwrap_or_default() * CATCH_UP_TICKS_PER_ENTRY;
                self.phase_ends = self.now + (AGREED_WITHIN_TICKS + catch_up) * TICK;
            }
            Phase::Silent if self.all_agree() => {
                self.count_check(Property::Liveness);
                self.phase = Phase::Over;
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether the cluster is at rest: it has one leader, no joint configuration and no pending call, and
    /// every running member has applied all committed entries and has their blobs.
    pub(super) fn all_agree(&self) -> bool {
        let membership = self.ledger.membership();
        let end = self.ledger.end();
        let leaders = self.boards.iter().filter(|board| board.leads()).count();
        let members =
            self.boards.iter().filter(|board| membership.contains(board.id) && board.process.is_some());

        leaders == 1
            && !membership.is_joint()
            && self.clients.iter().all(Client::is_idle)
            && members.clone().all(|board| {
                board.member().is_some_and(|member| {
                    member.seen.applied == end
                        && member.seen.commit == end
                        && member.blobs.missing.is_settled()
                })
            })
    }

    /// A readable description of the state of all boards.
    pub fn describe_boards(&self) -> String {
        let mut lines = vec![format!("committed {} under {:?}", self.ledger.end(), self.ledger.membership())];
        for board in &self.boards {
            lines.push(match board.member() {
                None => {
                    format!("{:?}: {}", board.id, if board.process.is_some() { "forming" } else { "off" })
                }
                Some(member) => format!(
                    "{:?}: {:?} log {}..{} disk ..{} role {:?} leader {:?} members {:?} applying {:?} \
                     missing {} handed {}",
                    board.id,
                    member.seen,
                    member.view.mark,
                    member.view.last(),
                    board.card.log.last(),
                    member.replica.status().role,
                    member.replica.node().leader(),
                    member.replica.node().membership(),
                    member.applying.is_some(),
                    member.blobs.missing.count(),
                    member.pending_batches.len(),
                ),
            });
        }
        lines.join("\n  ")
    }

    /// Ends all faults and starts the boards, except for some that the cluster can do without.
    pub(super) fn heal(&mut self) -> Verdict {
        self.network.heal();
        let to_stop = self.choose_boards_to_stop();

        for board in 0..self.boards.len() {
            let host = &mut self.boards[board];
            host.paused_until = 0;
            host.slow_until = 0;
            host.next_sync = NextSync::Fine;
            host.interval = TICK;
            host.disk_space = DiskSpace::Enough;

            if to_stop.contains(&board) {
                self.power_off(board)?;
                continue;
            }
            self.feed(board, Input::DiskSpace(DiskSpace::Enough))?;
            self.start(board)?;
        }

        self.clients.iter_mut().for_each(|client| client.served = 0);
        Ok(())
    }

    /// Chooses boards to power off for the liveness phase, possibly none, so that a quorum remains. A board
    /// whose start is already scheduled still comes back.
    pub(super) fn choose_boards_to_stop(&mut self) -> Vec<usize> {
        let mut to_stop = Vec::new();
        if !self.has_formed() {
            return to_stop;
        }

        for board in 0..self.boards.len() {
            if self.fault_rng.chance(250) && self.can_do_without(board, &to_stop) {
                to_stop.push(board);
            }
        }
        to_stop
    }
}

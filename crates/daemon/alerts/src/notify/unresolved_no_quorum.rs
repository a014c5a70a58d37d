//! Decides when the leader resolves a `no-quorum` that another board may have sent. Pure: time is an
//! argument.
//!
//! A board without a quorum can tell no other one what it has sent, and it may never return. So the leader
//! sends the end without knowing of a beginning, in the two cases in which nobody else would:
//! - the cluster has come back without that board, and none of the others has reported the outage;
//! - that board is removed while it is down. Usually its card has died and it has sent nothing, so people get
//!   this message only if the other boards had lost the quorum too.
//!
//! A receiver may therefore get `resolved` without `firing`, or with another `since`.

use std::time::Duration;

use raft::NodeId;

use super::plan::boot_grace;
use crate::{Board, BoardState, Report};

/// For this long after the boot grace, a leader resolves an outage for a board that has not come back. After
/// that, it assumes that an earlier leader has done so.
const WINDOW: Duration = Duration::from_secs(60);
/// How far apart two boards may date the end of the same outage.
const SAME_OUTAGE: Duration = Duration::from_secs(15);

/// The leader's view in one round, with the settings of one receiver.
pub struct LeaderObservation<'a> {
    pub report: &'a Report,
    /// The time since the last outage, as this node saw it.
    pub uptime: Duration,
    /// The members that this node has not heard since then.
    pub unheard: &'a [NodeId],
    pub wall_ms: u64,
    /// How long an alert must last before it is announced to this receiver.
    pub after: Duration,
    /// Whether people read the messages, rather than a program.
    pub is_for_people: bool,
}

/// Tracks, during one leader's term, the boards that may have left a `no-quorum` unresolved.
#[derive(Default)]
pub struct UnresolvedNoQuorum {
    /// The members that have been down for long enough to send an alert, which their removal resolves.
    down: Vec<Board>,
    /// Whether this leader has already resolved an outage for a board that did not come back.
    has_covered_outage: bool,
    /// The board whose alert is to be resolved. The caller takes it once that is in the outbox.
    pub due: Option<Board>,
}

impl UnresolvedNoQuorum {
    /// Sets `due` if a board was removed while it was down, or has stayed away after an outage.
    pub fn observe(&mut self, now: &LeaderObservation<'_>) {
        let LeaderObservation { report, uptime, after, .. } = *now;
        let down = || report.boards.iter().filter(|board| board.state == BoardState::Down);
        let is_removed = |known: &&Board| report.boards.iter().all(|board| board.id != known.id);
        let mut absent_board = self.down.iter().find(is_removed).cloned();

        // Look for a board that has been missing since an outage that none of the others has reported.
        let is_shared = |ms: u64| Duration::from_millis(ms) <= uptime + SAME_OUTAGE;
        let is_outage_open =
            uptime < boot_grace(after) + WINDOW && report.unreported_outage_ms.is_some_and(is_shared);
        let has_left_in_outage = |board: &&Board| is_outage_open && now.unheard.contains(&board.id);
        if uptime >= boot_grace(after)
            && let Some(missing) = down().find(has_left_in_outage)
            && !self.has_covered_outage
        {
            self.has_covered_outage = true;
            absent_board = Some(missing.clone());
        }

        // Remember the boards whose removal would have to resolve an alert.
        let has_lasted = |board: &&Board| {
            board.since_ms.is_none_or(|ms| Duration::from_millis(now.wall_ms.saturating_sub(ms)) >= after)
        };
        let needs_end =
            |board: &&Board| !now.is_for_people || has_left_in_outage(board) && !self.has_covered_outage;
        self.down = down().filter(has_lasted).filter(needs_end).cloned().collect();
        self.due = self.due.take().or(absent_board);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::BoardRole;

    const GRACE_S: u64 = 300;
    const PEOPLE: bool = true;
    const PROGRAM: bool = false;

    /// Makes one observation, and returns whether a `resolved` is due. `pi3` is that board's state, or `None`
    /// if it was removed. It is the only board that can be unheard.
    fn is_due(
        (unresolved, is_for_people): &mut (UnresolvedNoQuorum, bool),
        uptime_s: u64,
        pi3: Option<BoardState>,
        outage_s: Option<u64>,
        is_heard: bool,
    ) -> bool {
        let board = |(id, state)| {
            let name = format!("pi{id}");
            let role = BoardRole::Voter;
            Board { id: NodeId(id), name, role, state, since_ms: Some(0), readings: None }
        };
        let boards =
            [(1, BoardState::Up)].into_iter().chain(pi3.map(|state| (3, state))).map(board).collect();
        let report =
            Report { boards, unreported_outage_ms: outage_s.map(|s| s * 1_000), ..Report::default() };

        unresolved.observe(&LeaderObservation {
            report: &report,
            uptime: Duration::from_secs(uptime_s),
            unheard: if is_heard { &[] } else { &[NodeId(3)] },
            wall_ms: uptime_s * 1_000,
            after: Duration::from_secs(120),
            is_for_people: *is_for_people,
        });
        unresolved.due.take().is_some()
    }

    #[test]
    fn outage_is_resolved_once_if_only_a_missing_board_can_have_reported_it() {
        let mut unresolved = (UnresolvedNoQuorum::default(), PEOPLE);
        let down = Some(BoardState::Down);
        let due = [GRACE_S - 1, GRACE_S, GRACE_S + 5]
            .map(|at_s| is_due(&mut unresolved, at_s, down, Some(at_s), false));
        assert_eq!(due, [false, true, false]);

        for (uptime_s, pi3, outage_s, is_heard, why) in [
            (GRACE_S, Some(BoardState::Up), Some(GRACE_S), false, "all are back"),
            (GRACE_S, down, Some(GRACE_S), true, "it died later"),
            (GRACE_S, down, None, false, "a board that is up resolves its own"),
            (GRACE_S, down, Some(GRACE_S + 16), false, "only this board was off"),
            (GRACE_S + 60, down, Some(GRACE_S), false, "an earlier leader has done it"),
        ] {
            assert!(
                !is_due(&mut (UnresolvedNoQuorum::default(), PROGRAM), uptime_s, pi3, outage_s, is_heard),
                "{why}"
            );
        }
    }

    #[test]
    fn removal_resolves_what_a_board_that_was_down_may_have_sent() {
        for (state, down_s, expected) in
            [(BoardState::Down, 120, true), (BoardState::Down, 119, false), (BoardState::Up, 120, false)]
        {
            let mut unresolved = (UnresolvedNoQuorum::default(), PROGRAM);
            let due = [Some(state), None, None].map(|pi3| is_due(&mut unresolved, down_s, pi3, None, true));
            assert_eq!(due, [false, expected, false]);
        }
    }

    #[test]
    fn people_hear_of_a_removal_only_after_a_lost_quorum() {
        for (uptime_s, is_heard, expected, why) in [
            (86_400, true, [false, false], "a card has died"),
            (200, true, [false, false], "it died soon after a start"),
            (86_400, false, [false, false], "the outage was resolved long ago"),
            (200, false, [false, true], "the outage is not resolved yet"),
            (GRACE_S, false, [true, false], "the outage is resolved only once"),
        ] {
            let mut unresolved = (UnresolvedNoQuorum::default(), PEOPLE);
            let due = [Some(BoardState::Down), None]
                .map(|pi3| is_due(&mut unresolved, uptime_s, pi3, Some(uptime_s), is_heard));
            assert_eq!(due, expected, "{why}");
        }
    }
}

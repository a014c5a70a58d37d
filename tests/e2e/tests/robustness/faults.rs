//! Begins and ends the planned faults, and records how long each board was affected.
//!
//! A step that a board's state does not allow waits until it does: no file can be written to a card that hangs.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use e2e::Lan;

use super::board::{Board, State};
use super::damage::Damage;
use super::history::{FaultSpan, Recorder, Span, Time};
use super::plan::{BOARDS, Fault, Partition, PlannedFault, Target};
use super::site::{LOW_MARK_BYTES, leased_address};

const FILLER: &str = "filler";
/// A node with a damaged file outside its data that has not started for this long is gone for good.
const GONE_AFTER: Duration = Duration::from_secs(40);

pub struct Faults<'a> {
    recorder: &'a Recorder,
    lan: &'a Lan,
    damage: Damage,
    /// The faults that have not begun. Their times count from `start`. Those that could not begin by `end`
    /// are dropped.
    waiting: Vec<PlannedFault>,
    start: Time,
    end: Time,
    active: Vec<Active>,
    /// A board that may have lost its identity is faulty until it votes again. `until` is when it booted.
    rejoining: Option<Active>,
    /// Since when that board's node has failed to start, although the board had no other fault.
    failing_since: Time,
}

#[derive(Clone, Copy)]
struct Active {
    fault: Fault,
    board: usize,
    until: Time,
    /// The fault's position in `History::faults`.
    index: usize,
}

impl<'a> Faults<'a> {
    pub fn new(
        seed: u64,
        planned: &[PlannedFault],
        length: Duration,
        lan: &'a Lan,
        recorder: &'a Recorder,
    ) -> Self {
        let (damage, waiting, start) = (Damage::new(seed), planned.to_vec(), recorder.now());
        Faults {
            recorder,
            lan,
            damage,
            waiting,
            start,
            end: start + length,
            active: Vec::new(),
            rejoining: None,
            failing_since: start,
        }
    }

    pub fn are_over(&self) -> bool {
        self.recorder.now() >= self.end && self.active.is_empty()
    }

    pub fn tick(&mut self, boards: &mut [Board]) {
        let now = self.recorder.now();
        while let Some(due) =
            self.active.iter().position(|a| a.until <= now && can_end(a.fault, &boards[a.board]))
        {
            let active = self.active.remove(due);
            self.finish(active, &mut boards[active.board]);
            self.wire(boards);
        }

        for planned in
            std::mem::take(&mut self.waiting).into_iter().filter(|_| now < self.end).collect::<Vec<_>>()
        {
            let board = (self.start + planned.at <= now).then(|| match planned.target {
                Target::Board(board) => board,
                Target::Holder => boards.iter().position(Board::holds_address).unwrap_or(0),
            });
            match board.filter(|board| self.can_begin(planned.fault, &boards[*board])) {
                Some(board) => self.begin(planned, board, boards),
                None => self.waiting.push(planned),
            }
        }

        self.fill(boards);
        self.watch_rejoining(boards);
    }

    fn fill(&self, boards: &[Board]) {
        for active in self.active.iter().filter(|active| boards[active.board].state == State::Working) {
            let Fault::Fill { to_the_last_byte } = active.fault else { continue };
            let (board, left) =
                (&boards[active.board], if to_the_last_byte { 0 } else { LOW_MARK_BYTES / 2 });
            board.allocate(&format!("{FILLER}{}", active.index), board.free_bytes().saturating_sub(left));
        }
    }

    fn can_begin(&self, fault: Fault, board: &Board) -> bool {
        let may_lose_identity =
            |active: &Active| matches!(active.fault, Fault::DamageOtherFile | Fault::Replace { .. });
        let is_member = self.rejoining.is_none() && !self.active.iter().any(may_lose_identity);

        match fault {
            Fault::Partition(_) | Fault::Lease(_) => true,
            Fault::PowerCut | Fault::Kill | Fault::Restart => board.state != State::Off,
            Fault::Replace { .. } => board.state != State::Off && is_member,
            Fault::DamageOtherFile => board.state == State::Working && is_member,
            Fault::Hang
            | Fault::ReadOnly
            | Fault::Fill { .. }
            | Fault::DamageValues
            | Fault::DeleteBlobs
            | Fault::DamageData => board.state == State::Working,
        }
    }

    fn begin(
        &mut self,
        PlannedFault { fault, length, .. }: PlannedFault,
        number: usize,
        boards: &mut [Board],
    ) {
        let (now, index) = (self.recorder.now(), self.recorder.history().faults.len());
        self.recorder
            .history()
            .faults
            .push(FaultSpan { board: number, span: Span { from: now, to: Time::MAX } });
        self.active.push(Active { fault, board: number, until: (now + length).min(self.end), index });

        let others: Vec<_> = others(number).map(|other| boards[other].data_dir()).into();
        let board = &mut boards[number];
        let role = if board.holds_address() { ", the holder" } else { "" };
        let mut detail = String::new();
        match fault {
            Fault::PowerCut | Fault::Replace { .. } => self.cut_power(number, board),
            Fault::Kill => board.node.process.send_kill(),
            Fault::Restart => board.node.restart(),
            Fault::Partition(_) | Fault::Fill { .. } => {}
            Fault::Lease(lease) => board.move_to(leased_address(lease)),
            Fault::Hang => {
                board.card.freeze();
                board.state = State::Hung;
            }
            Fault::ReadOnly => {
                board.card.turn_read_only();
                board.state = State::ReadOnly;
            }
            Fault::DamageValues => detail = self.damage.change_values(&board.data_dir(), &others),
            Fault::DeleteBlobs => detail = self.damage.delete_blobs(&board.data_dir(), &others),
            Fault::DamageData => detail = self.damage.change_data(&board.data_dir()),
            Fault::DamageOtherFile => detail = self.damage.change_other_file(&board.data_dir()),
        }

        self.recorder.note(format!("FAULT {fault:?} on {}{role} {detail}", board.name()));
        self.wire(boards);
    }

    fn finish(&mut self, active: Active, board: &mut Board) {
        match active.fault {
            Fault::PowerCut => board.boot(),
            Fault::Hang if board.state == State::Hung => {
                board.card.thaw();
                board.state = State::Working;
            }
            Fault::ReadOnly if board.state == State::ReadOnly => self.reboot(active.board, board),
            Fault::DamageOtherFile => self.reboot(active.board, board),
            Fault::Replace { smaller } => board.boot_blank_card(smaller),
            Fault::Fill { .. } => {
                // The file is missing if the board got a new card meanwhile.
                let _ =
                    fs::remove_file(board.card.seen_from_outside().join(format!("{FILLER}{}", active.index)));
                board.card.sync();
            }
            // A power cut has ended these two.
            Fault::Hang | Fault::ReadOnly => {}
            Fault::Partition(_) => {}
            Fault::Lease(_) => self.lan.client.network.ip("neigh flush dev eth0\n").unwrap(),
            Fault::Kill | Fault::Restart | Fault::DamageValues | Fault::DeleteBlobs | Fault::DamageData => {
                return self.close(active);
            }
        }

        self.recorder.note(format!("END   {:?} on {}", active.fault, board.name()));
        match active.fault {
            Fault::DamageOtherFile | Fault::Replace { .. } => {
                self.rejoining = Some(Active { until: self.recorder.now(), ..active })
            }
            _ => self.close(active),
        }
    }

    /// Records the end of a fault in the history.
    fn close(&self, active: Active) {
        self.recorder.history().faults[active.index].span.to = self.recorder.now();
    }

    fn watch_rejoining(&mut self, boards: &mut [Board]) {
        let Some(active) = self.rejoining else { return };
        let (board, now) = (&mut boards[active.board], self.recorder.now());
        if board.node.is_ready() || self.active.iter().any(|other| other.board == active.board) {
            self.failing_since = now;
        }

        let (asked, status) = self.recorder.history().status.clone();
        if asked > active.until && status.has_voter(board.name()) {
            self.recorder.note(format!("{} is a voter again", board.name()));
            self.close(active);
            self.rejoining = None;
        } else if active.fault == Fault::DamageOtherFile
            && now > active.until.max(self.failing_since) + GONE_AFTER
            && status.alerts.contains(&("board-down".into(), board.name().into()))
        {
            // The advice of that alert is `member replace`, which needs a new node.
            self.recorder.note(format!("HELP  {} does not start, and gets a blank card", board.name()));
            self.cut_power(active.board, board);
            board.boot_blank_card(false);
            self.rejoining = Some(Active { fault: Fault::Replace { smaller: false }, until: now, ..active });
            self.wire(boards);
        }
    }

    /// Unplugs the network cable before the power, because a board without power does not close its
    /// connections.
    fn cut_power(&self, number: usize, board: &mut Board) {
        self.lan.boards[number].conditions().unplugged = true;
        board.cut_power();
    }

    fn reboot(&self, number: usize, board: &mut Board) {
        self.cut_power(number, board);
        board.boot();
    }

    /// Unplugs boards and cuts links as all active faults together require.
    fn wire(&self, boards: &[Board]) {
        let mut unplugged: Vec<bool> = boards.iter().map(|board| board.state == State::Off).collect();
        let mut cuts = BTreeSet::new();
        for &Active { fault, board, .. } in &self.active {
            let [next, last] = others(board);
            match fault {
                Fault::Partition(Partition::Unplugged) | Fault::Lease(_) => unplugged[board] = true,
                Fault::Partition(Partition::FromBoards) => {
                    cuts.extend([(board, next), (next, board), (board, last), (last, board)])
                }
                Fault::Partition(Partition::FromNextBoard) => cuts.extend([(board, next), (next, board)]),
                Fault::Partition(Partition::Deaf) => cuts.extend([(next, board), (last, board)]),
                _ => {}
            }
        }

        self.lan.heal();
        cuts.into_iter().for_each(|(from, to)| self.lan.cut(from, to));
        for (board, is_unplugged) in self.lan.boards.iter().zip(unplugged) {
            board.conditions().unplugged = is_unplugged;
        }
    }
}

fn can_end(fault: Fault, board: &Board) -> bool {
    match fault {
        Fault::Fill { .. } => board.state == State::Working,
        Fault::DamageOtherFile => board.state != State::Off,
        _ => true,
    }
}

fn others(board: usize) -> [usize; 2] {
    [(board + 1) % BOARDS, (board + 2) % BOARDS]
}

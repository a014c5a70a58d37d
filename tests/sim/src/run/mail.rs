//! Messages between boards. Each is checked against what its sender has on its disk.

use raft::Envelope;
use replica::Input;

use super::{
    board::{Process, index_of},
    network::{Letter, ends},
    world::{Event, World},
};
use crate::properties::{
    LeaderCompleteness, Property, Verdict, acked_is_durable, acked_is_the_leaders, speaks,
};

impl World {
    pub(super) fn post(&mut self, from: usize, to: usize, letter: Letter) {
        let fates = self.network.fates(from, to, self.now, &self.plan, &mut self.acts);
        if fates[0].is_none() {
            self.count(9, to as u64);
        }
        if let Some(again) = fates[1] {
            self.queue.post(again, Event::Deliver { to, letter: letter.clone() });
        }
        if let Some(due) = fates[0] {
            self.queue.post(due, Event::Deliver { to, letter });
        }
    }

    pub(super) fn deliver(&mut self, to: usize, letter: Letter) -> Verdict {
        let board = &mut self.boards[to];
        match (letter, &mut board.process) {
            (_, None) => Ok(()),
            (Letter::WhoAreYou { from }, Some(process)) => {
                let sighting = match process {
                    Process::Forming(forming) => forming.identify(),
                    Process::Member(_) => super::forming::identify(&board.card.formation),
                };
                self.note(Property::OneCluster);
                self.one_cluster.check_sighting(&sighting, &self.boards[to].card.formation)?;
                self.post(to, from, Letter::IAm(Box::new(sighting)));
                Ok(())
            }
            (Letter::IAm(sighting), Some(Process::Forming(forming))) => {
                forming.sees(*sighting);
                Ok(())
            }
            (Letter::Raft(envelope, cluster), Some(Process::Forming(forming))) => {
                let record = forming.hears(envelope.from, cluster);
                self.write_record(to, record);
                Ok(())
            }
            (Letter::Raft(envelope, _), Some(Process::Member(member))) => {
                let removed = replica::state::is_removed(&member.state, envelope.from).unwrap_or(false);
                if envelope.to != board.id || removed {
                    Ok(())
                } else {
                    self.feed(to, Input::Message(*envelope))
                }
            }
            (Letter::IAm(_), Some(Process::Member(_))) => Ok(()),
        }
    }

    pub(super) fn send(&mut self, board: usize, envelopes: Vec<Envelope>) -> Verdict {
        let Some(cluster) = self.cluster_of(board) else { return Ok(()) };
        for envelope in envelopes {
            let one = &self.boards[board];
            let member = one.member().expect("it speaks");
            // A message from an earlier term was true when it was created, but the sender may have replaced
            // entries since.
            let is_current = envelope.term == member.seen.term;
            if is_current {
                self.checks.note(Property::AckedIsDurable);
                acked_is_durable(&envelope, &member.view, &one.card.log)?;
            }
            speaks(one.id, one.card.before.is_some() && one.card.rotten.is_none())?;
            let other = &self.boards[index_of(envelope.to)];
            let leader = other.member().filter(|to| to.seen.leads && to.seen.term == envelope.term);
            if let Some(leader) = leader.filter(|_| is_current && other.id == envelope.to) {
                acked_is_the_leaders(&envelope, &member.view, &leader.view)?;
            }
            // A receiver that is already in a later term ignores the message.
            let listens = self.card_of(envelope.to).is_none_or(|card| card.log.hard.term <= envelope.term);
            if listens && is_current && matches!(envelope.message, raft::Message::TimeoutNow) {
                let everything = member.view.last();
                LeaderCompleteness::hands_over(envelope.to, everything, self.had(envelope.to, everything))?;
            }
            if let Some(member) = self.boards[board].member_mut() {
                member.acked.says(&envelope);
            }
            self.monotonic.check_sent(envelope.from, envelope.term)?;
            let (from, to) = ends(&envelope);
            if to < self.boards.len() {
                self.post(from, to, Letter::Raft(Box::new(envelope), cluster));
            }
        }
        Ok(())
    }

    pub(super) fn cluster_of(&self, board: usize) -> Option<[u8; 16]> {
        self.boards[board].card.formation.started.as_ref().map(|started| started.cluster_id)
    }
}

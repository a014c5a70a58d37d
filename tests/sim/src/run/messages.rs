//! Messages between boards. Each is checked against what its sender has on its disk.

use raft::Envelope;
use replica::Input;

use super::{
    board::{Process, index_of},
    network::{Packet, endpoints},
    world::{Event, World},
};
use crate::properties::{
    LeaderCompleteness, Property, Verdict, acked_is_durable, acked_is_the_leaders, check_may_send,
};

impl World {
    /// Hands a packet to the network, which may deliver it once, twice or never.
    pub(super) fn post(&mut self, from: usize, to: usize, packet: Packet) {
        let arrival_times =
            self.network.arrival_times(from, to, self.now, &self.plan, &mut self.fault_counts);
        if arrival_times[0].is_none() {
            self.count_event(9, to as u64);
        }

        if let Some(again) = arrival_times[1] {
            self.queue.post(again, Event::Deliver { to, packet: packet.clone() });
        }
        if let Some(due) = arrival_times[0] {
            self.queue.post(due, Event::Deliver { to, packet });
        }
    }

    /// Gives an arriving packet to the board's process. It is dropped if the board is off.
    pub(super) fn deliver(&mut self, to: usize, packet: Packet) -> Verdict {
        let board = &mut self.boards[to];
        match (packet, &mut board.process) {
            (_, None) => Ok(()),
            (Packet::WhoAreYou { from }, Some(process)) => {
                let sighting = match process {
                    Process::Forming(forming) => forming.identify(),
                    Process::Member(_) => super::forming::identify(&board.card.formation),
                };
                self.count_check(Property::OneCluster);
                self.one_cluster.check_sighting(&sighting, &self.boards[to].card.formation)?;
                self.post(to, from, Packet::IAm(Box::new(sighting)));
                Ok(())
            }
            (Packet::IAm(sighting), Some(Process::Forming(forming))) => {
                forming.on_sighting(*sighting);
                Ok(())
            }
            (Packet::Raft(envelope, cluster), Some(Process::Forming(forming))) => {
                let record = forming.on_member_message(envelope.from, cluster);
                self.write_record(to, record);
                Ok(())
            }
            (Packet::Raft(envelope, _), Some(Process::Member(member))) => {
                let removed = replica::state::is_removed(&member.state, envelope.from).unwrap_or(false);
                if envelope.to != board.id || removed {
                    Ok(())
                } else {
                    self.feed(to, Input::Message(*envelope))
                }
            }
            (Packet::IAm(_), Some(Process::Member(_))) => Ok(()),
        }
    }

    /// Checks a member's outgoing Raft messages against the properties, and posts them.
    pub(super) fn send(&mut self, board: usize, envelopes: Vec<Envelope>) -> Verdict {
        let Some(cluster) = self.cluster_of(board) else { return Ok(()) };
        for envelope in envelopes {
            let host = &self.boards[board];
            let member = host.member().expect("it speaks");

            // A message from an earlier term was true when it was created, but the sender may have replaced
            // entries since.
            let is_current = envelope.term == member.seen.term;
            if is_current {
                self.checks.increment(Property::AckedIsDurable);
                acked_is_durable(&envelope, &member.view, &host.card.log)?;
            }
            check_may_send(host.id, host.card.log_before_loss.is_some() && host.card.rotten.is_none())?;

            let other = &self.boards[index_of(envelope.to)];
            let leader = other.member().filter(|to| to.seen.leads && to.seen.term == envelope.term);
            if let Some(leader) = leader
                && is_current
                && other.id == envelope.to
            {
                acked_is_the_leaders(&envelope, &member.view, &leader.view)?;
            }

            // A receiver that is already in a later term ignores the message.
            let listens = self.card_of(envelope.to).is_none_or(|card| card.log.hard.term <= envelope.term);
            if listens && is_current && matches!(envelope.message, raft::Message::TimeoutNow) {
                let last_entry = member.view.last();
                LeaderCompleteness::hands_over(
                    envelope.to,
                    last_entry,
                    self.had_entry(envelope.to, last_entry),
                )?;
            }

            if let Some(member) = self.boards[board].member_mut() {
                member.acked.record_sent(&envelope);
            }
            self.monotonic.check_sent(envelope.from, envelope.term)?;

            let (from, to) = endpoints(&envelope);
            if to < self.boards.len() {
                self.post(from, to, Packet::Raft(Box::new(envelope), cluster));
            }
        }
        Ok(())
    }

    pub(super) fn cluster_of(&self, board: usize) -> Option<[u8; 16]> {
        self.boards[board].card.formation.started.as_ref().map(|started| started.cluster_id)
    }
}

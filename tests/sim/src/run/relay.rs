//! Blobs on their way to the boards, and who has them.
//!
//! Any board takes in a value over HTTP. It asks the others whether they have it, and passes their answers on
//! to the leader with the command. Answers live as long as the process that asked. Our own client library
//! uploads to the leader, which then asks itself.

use raft::planted::{Bug, is_planted};
use replica::{
    BlobAcks,
    state::{self, PartSet},
};

use super::{board::Process, card::Hash, plan::TICK, world::World};
use crate::properties::{Verdict, joined};

/// Reading the parts of an upload takes at most this long.
const READING_MAX_TICKS: u64 = 12;

/// Answers of boards that have a blob.
#[derive(Clone, Debug)]
pub struct CollectedAcks {
    /// Who asked, and in which run of its process.
    pub asker: usize,
    pub boot: u64,
    pub acks: BlobAcks,
}

/// The chosen parts of an upload, as they were read.
#[derive(Clone, Debug)]
pub struct JoinedParts {
    pub changed: u64,
    pub chosen: PartSet,
    pub hash: Hash,
    pub count: u16,
}

/// An upload whose parts are being read.
#[derive(Clone, Copy, Debug)]
pub struct PartsRead {
    board: usize,
    boot: u64,
    changed: u64,
}

impl World {
    /// A member that takes requests.
    pub(super) fn any_member(&mut self) -> Option<usize> {
        let is_available = |board: &usize| {
            let host = &self.boards[*board];
            host.member().is_some() && host.paused_until <= self.now
        };
        let members: Vec<usize> = (0..self.boards.len()).filter(is_available).collect();
        (!members.is_empty()).then(|| members[self.client_rng.index(members.len())])
    }

    /// Copies a blob to the boards that `asker` reaches, and collects their answers. Returns `None` if it is
    /// a leader that cannot ask yet.
    pub(super) fn upload(&mut self, asker: usize, hash: Hash) -> Option<CollectedAcks> {
        let host = &self.boards[asker];
        let boot = host.boots;
        let member = host.member()?;
        let mut acks = BlobAcks {
            term: member.seen.term,
            collect: member.replica.collect_index()?,
            nodes: Default::default(),
        };
        for to in 0..self.boards.len() {
            let apart = self.network.is_cut(asker, to)
                || self.network.is_cut(to, asker)
                || self.boards[to].paused_until > self.now;
            if apart || to != asker && self.client_rng.chance(200) {
                continue;
            }
            let volatile = is_planted(Bug::DirectoryNotSynced) && self.client_rng.chance(300);
            let host = &mut self.boards[to];
            let Some(Process::Member(member)) = &mut host.process else { continue };
            if !volatile {
                host.card.blobs.insert(hash);
                host.card.unlinked.remove(&hash);
                member.blobs.garbage.arrived(hash);
            }
            // A leader may ask about a collection that is not committed yet, and keeps its own copy then.
            if to == asker || state::collect(&member.state).is_ok_and(|applied| applied >= acks.collect) {
                // A delayed request, or one from a deposed leader, must not reduce what was confirmed before.
                let promised = member.blobs.promised.entry(hash).or_default();
                *promised = acks.collect.max(*promised);
                acks.nodes.insert(host.id);
            }
        }
        Some(CollectedAcks { asker, boot, acks })
    }

    /// The answers, if the process that asked for them still runs.
    pub(super) fn surviving_acks(&self, mut held: CollectedAcks) -> Option<CollectedAcks> {
        let host = &self.boards[held.asker];
        if host.boots != held.boot {
            return None;
        }
        let member = host.member()?;
        if is_planted(Bug::AnswersRestamped) {
            held.acks.term = member.seen.term;
            held.acks.collect = member.replica.collect_index()?;
        }
        Some(held)
    }

    /// Reads an upload, and some time later its parts from the same board, to hash them. If this is not
    /// possible, the call ends.
    pub(super) fn read_parts(&mut self, client: usize, upload: u64) -> Verdict {
        let pending = self.clients[client].pending.as_mut().expect("it completes an upload");
        let next = match pending.reading.take() {
            None => self.begin_reading(upload).map(|reading| {
                let duration = self.client_rng.between(1, READING_MAX_TICKS) * TICK;
                (Some(reading), None, duration)
            }),
            Some(reading) => self.end_reading(upload, reading).map(|joined| (None, Some(joined), 1)),
        };
        let Some((reading, joined, duration)) = next else {
            self.drop_call(client);
            return Ok(());
        };
        let pending = self.clients[client].pending.as_mut().expect("it completes an upload");
        pending.reading = reading;
        pending.joined = joined;
        self.wake_client(client, self.now + duration);
        Ok(())
    }

    fn begin_reading(&mut self, upload: u64) -> Option<PartsRead> {
        let board = self.any_member()?;
        let host = &self.boards[board];
        let known = state::upload(&host.member()?.state, upload).ok()??;
        Some(PartsRead { board, boot: host.boots, changed: known.changed })
    }

    /// The client chooses all parts, or some of them.
    fn end_reading(&mut self, upload: u64, reading: PartsRead) -> Option<JoinedParts> {
        let host = &self.boards[reading.board];
        if host.boots != reading.boot {
            return None;
        }
        let member = host.member()?;
        let mut parts = state::parts(&member.state, upload, 0, usize::MAX).ok()?;
        if parts.len() > 1 && self.client_rng.chance(300) {
            parts.remove(self.client_rng.index(parts.len()));
        }
        let mut chosen = PartSet::default();
        parts.iter().for_each(|part| chosen.add(part.number));
        let hash = joined(parts.iter().map(|part| &part.hash));
        (!parts.is_empty()).then_some(JoinedParts {
            changed: reading.changed,
            chosen,
            hash,
            count: parts.len() as u16,
        })
    }
}

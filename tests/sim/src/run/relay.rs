//! Simulates uploading blobs to the boards, and reading the parts of a multipart upload.
//!
//! Any board accepts a value over HTTP. That board, the *asker*, collects the others' confirmations that they
//! have the blob, and relays them to the leader with the command. The confirmations are lost if the asker
//! restarts. Our own client library uploads to the leader, which is then the asker.

use raft::planted::{Bug, is_planted};
use replica::{
    BlobAcks,
    state::{self, PartSet},
};

use super::{board::Process, card::Hash, plan::TICK, world::World};
use crate::properties::{Verdict, joined};

/// Reading the parts of an upload takes at most this long.
const READING_MAX_TICKS: u64 = 12;

/// The boards' confirmations that they have a blob.
#[derive(Clone, Debug)]
pub struct CollectedAcks {
    /// The board that collected the confirmations.
    pub asker: usize,
    /// The asker's boot number at that time.
    pub boot: u64,
    pub acks: BlobAcks,
}

/// The chosen parts of an upload, as they were read.
#[derive(Clone, Debug)]
pub struct JoinedParts {
    /// The upload's `changed` value when the read began, by which a later change is detected.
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
    /// Chooses a random board whose member is running and not paused; `None` if there is none.
    pub(super) fn any_member(&mut self) -> Option<usize> {
        let is_available = |board: &usize| {
            let host = &self.boards[*board];
            host.member().is_some() && host.paused_until <= self.now
        };
        let members: Vec<usize> = (0..self.boards.len()).filter(is_available).collect();
        (!members.is_empty()).then(|| members[self.client_rng.index(members.len())])
    }

    /// Copies a blob to most of the boards that `asker` reaches, and collects their confirmations. Returns
    /// `None` if `asker` runs no member, or is a new leader that cannot ask yet.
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

    /// Returns the confirmations if the process that collected them is still running.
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

    /// Takes the next of two steps before an upload is completed: reads the upload, and some time later its
    /// parts from the same board, to hash them. If a step fails, the client's call ends.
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

    /// Reads the upload on a random member. Returns `None` if there is no member, or it lacks the upload.
    fn begin_reading(&mut self, upload: u64) -> Option<PartsRead> {
        let board = self.any_member()?;
        let host = &self.boards[board];
        let known = state::upload(&host.member()?.state, upload).ok()??;
        Some(PartsRead { board, boot: host.boots, changed: known.changed })
    }

    /// Reads the upload's parts, sometimes leaves one out, and hashes them. Returns `None` if the member has
    /// stopped since the read began, or has no parts.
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

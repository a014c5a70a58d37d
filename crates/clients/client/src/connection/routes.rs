//! Knows which addresses answer and who leads, and so in which order a request tries them. It does no I/O.
//!
//! *Given* addresses are those that the client was created with, and *learned* ones were reported or discovered
//! later. An address is *silent* once a dial or a connection has got no usable answer from it.
//!
//! Invariants:
//! - Silent addresses come last, until they answer or are named as the leader. They are never left out.
//! - A status of an older term never replaces the leader.

use std::collections::BTreeSet;

use discovery::Peer;
use proto::v1::StatusResponse;

/// The maximum number of learned addresses. A cluster has at most 7 members.
pub const LEARNED_PEERS_MAX: usize = 32;

/// Which node a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    Any,
    Leader,
}

/// The addresses of one cluster, with the latest facts about them.
#[derive(Default)]
pub struct Routes {
    given: Vec<Peer>,
    learned: Vec<Peer>,
    silent: BTreeSet<Peer>,
    /// The presumed leader's address.
    leader: Option<Peer>,
    /// Whether every request tries the leader first. That begins with the first write or redirect, so a client
    /// that only reads stays at the node that it was given.
    prefers_leader: bool,
    /// The highest term for which a node has named a leader, and that leader's id; 0 if none has.
    term: u64,
    leader_id: u64,
}

impl Routes {
    pub fn new(given: Vec<Peer>) -> Routes {
        Routes { given, ..Routes::default() }
    }

    pub fn given(&self) -> &[Peer] {
        &self.given
    }

    /// Returns the highest term that is known to have had a leader.
    pub fn term(&self) -> u64 {
        self.term
    }

    pub fn is_silent(&self, peer: &Peer) -> bool {
        self.silent.contains(peer)
    }

    /// Returns the address to try first; `None` if all are silent.
    pub fn first(&self, destination: Destination) -> Option<&Peer> {
        self.by_preference(destination).find(|peer| !self.is_silent(peer))
    }

    /// Returns each address once, in the order in which to try them.
    pub fn candidates(&self, destination: Destination) -> Vec<Peer> {
        let mut peers: Vec<Peer> = Vec::new();
        for peer in self.by_preference(destination) {
            if !peers.contains(peer) {
                peers.push(peer.clone());
            }
        }
        peers.sort_by_key(|peer| self.is_silent(peer));
        peers
    }

    /// Returns the leader's address, if it was elected after `term` and is not the node `node_id`.
    pub fn successor_of(&self, node_id: u64, term: u64) -> Option<&Peer> {
        if self.term > term && self.leader_id != node_id { self.leader.as_ref() } else { None }
    }

    /// Records that `peer` has answered with this status, which may name the members and the leader.
    pub fn record_status(&mut self, peer: &Peer, status: &StatusResponse) {
        self.silent.remove(peer);
        for address in status.members.iter().flat_map(|member| &member.addresses) {
            if let Ok(address) = address.parse()
                && !self.given.contains(&address)
                && !self.learned.contains(&address)
                && self.learned.len() < LEARNED_PEERS_MAX
            {
                self.learned.push(address);
            }
        }

        // Followers go on naming a dead leader until they elect another, so their word counts once a term.
        let is_leader = status.leader_id == status.node_id;
        let is_news = status.term > self.term || self.leader_id == 0 || is_leader && status.term == self.term;
        if status.leader_id == 0 || !is_news {
            return;
        }
        if let Some(leader) = if is_leader { Some(peer.clone()) } else { leader_address(status) } {
            self.term = status.term;
            self.leader_id = status.leader_id;
            self.set_leader(&leader);
        }
    }

    /// Records that `peer` has executed a write, or that a node has redirected a request to it.
    pub fn record_leader(&mut self, peer: &Peer) {
        self.prefers_leader = true;
        self.set_leader(peer);
    }

    pub fn record_silence(&mut self, peer: &Peer) {
        self.silent.insert(peer.clone());
        // Forget addresses that are no candidates any more, which bounds the set.
        let candidates = self.candidates(Destination::Leader);
        self.silent.retain(|silent| candidates.contains(silent));
    }

    /// Learns an address and makes it the first candidate, even if that evicts another learned address.
    pub fn promote(&mut self, peer: &Peer) {
        self.learned.retain(|learned| learned != peer);
        self.learned.insert(0, peer.clone());
        self.learned.truncate(LEARNED_PEERS_MAX);
        self.record_leader(peer);
    }

    fn set_leader(&mut self, peer: &Peer) {
        self.silent.remove(peer);
        if self.leader.as_ref() != Some(peer) {
            self.leader = Some(peer.clone());
        }
    }

    /// Lists the addresses regardless of their silence. The leader's may appear twice.
    fn by_preference(&self, destination: Destination) -> impl Iterator<Item = &Peer> {
        let is_leader_first = self.prefers_leader || destination == Destination::Leader;
        let leader = if is_leader_first { self.leader.as_ref() } else { None };
        leader.into_iter().chain(&self.given).chain(&self.learned)
    }
}

fn leader_address(status: &StatusResponse) -> Option<Peer> {
    let leader = status.members.iter().find(|member| member.node_id == status.leader_id)?;
    leader.addresses.first()?.parse().ok()
}

#[cfg(test)]
mod tests;

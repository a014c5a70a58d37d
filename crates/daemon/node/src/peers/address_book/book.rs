//! The address book: which node was found at which address.
//!
//! An address is *proven* once a node has answered there with its identity. The *shared* address and name
//! belong to the whole cluster, and move to another board on failover.
//!
//! A *recheck* is a probe outside a search, which measures an address, or finds out that a failed one works
//! again. [`Candidate`] decides when one is due, and which of a node's addresses is preferred.
//!
//! Invariants:
//! - an address counts for a node only after that node answered there. Addresses from mDNS, a list, a caller or
//!   the file of an earlier run are only candidates to probe;
//! - an address that answers with another identity belongs to that node from then on; this never removes anything
//!   from the membership;
//! - an address at which another cluster answers is probed again with exponential backoff, or at once if it is
//!   reported again;
//! - the shared address and name from this node's configuration are never entered, because they lead to
//!   changing nodes. Those from the cluster's settings are merely tried last: a mistake there reaches all
//!   boards, and must not cut off a member;
//! - the book is bounded. When it is full, the oldest candidate from mDNS or a caller is evicted, starting
//!   with those that never answered.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use config::FailoverConfig;
use raft::NodeId;
use tokio::sync::watch;

use super::{
    Address, CloneSuspects, Origin, PeerStreams, Speed, SplitSuspects, candidate::Candidate,
    nodes::KnownNodes,
};
use crate::convert::Identity;

/// The most addresses that are kept, including proven ones.
const CANDIDATES_MAX: usize = 256;
/// During a search, an address at which this node or a reachable member answered last is probed this often.
const UNLIKELY_PERIOD: Duration = Duration::from_secs(5);

/// The candidate addresses of nodes, and the identities that have answered there.
#[derive(Debug)]
pub struct AddressBook {
    me: NodeId,
    /// The shared address and name from this node's configuration, which are never entered.
    shared: FailoverConfig,
    state: Mutex<BookState>,
    pub nodes: KnownNodes,
    /// Nodes to which this node's stream is up.
    pub streams: Arc<PeerStreams>,
    pub(crate) clones: CloneSuspects,
    pub(crate) split: SplitSuspects,
    /// Counts changes, so that other tasks can wait for one.
    changes: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct BookState {
    /// The shared address and name that are in effect, which are tried last.
    floating: FailoverConfig,
    candidates: BTreeMap<Address, Candidate>,
    /// The address at which the stream to each node has ended, until the next one shows whether that was a break.
    stream_ends: BTreeMap<NodeId, Address>,
}

impl BookState {
    /// Records a break at this address of node `id`, and at its others on the same link.
    fn record_break(&mut self, id: NodeId, broken: &Address) {
        let speed = self.candidates.get(broken).and_then(|candidate| candidate.speed);
        for (address, candidate) in &mut self.candidates {
            if address == broken || candidate.node() == Some(id) && candidate.is_about_as_fast_as(speed) {
                candidate.record_break(Instant::now());
            }
        }
    }
}

impl AddressBook {
    pub fn new(me: NodeId, shared: FailoverConfig) -> AddressBook {
        AddressBook {
            me,
            shared,
            state: Mutex::default(),
            nodes: KnownNodes::default(),
            streams: Arc::default(),
            clones: CloneSuspects::default(),
            split: SplitSuspects::default(),
            changes: watch::Sender::new(0),
        }
    }

    /// Sets the shared address and name that are in effect, so that `addresses_of` returns them last.
    pub fn set_floating(&self, shared: FailoverConfig) {
        self.state.lock().unwrap().floating = shared;
    }

    /// Adds an address where a node may listen. If the address is known already, this ends its backoff.
    pub fn suggest(&self, address: Address, origin: Origin) {
        if address.is_shared(&self.shared) {
            return;
        }

        let mut state = self.state.lock().unwrap();
        let now = Instant::now();
        if let Some(candidate) = state.candidates.get_mut(&address) {
            candidate.suggested_at = now;
            candidate.pause = Duration::ZERO;
            if origin == Origin::Fixed {
                candidate.origin = Origin::Fixed;
            }
            return;
        }

        if state.candidates.len() >= CANDIDATES_MAX {
            let evictable =
                state.candidates.iter().filter(|(_, candidate)| candidate.origin == Origin::Heard);
            // Addresses that responded are evicted last. They cannot stay forever: a board has many over the
            // years.
            let last_activity = |candidate: &Candidate| {
                (candidate.answer.as_ref().map(|(_, at)| *at), candidate.suggested_at)
            };
            let stalest = evictable
                .min_by_key(|(_, candidate)| last_activity(candidate))
                .map(|(address, _)| address.clone());
            let Some(stalest) = stalest else { return };
            state.candidates.remove(&stalest);
        }

        state.candidates.insert(address, Candidate::new(origin, now));
        drop(state);
        self.notify_change();
    }

    /// Adds addresses at which `id` answered in an earlier run of this node, the preferred one first.
    pub fn restore(
        &self,
        id: NodeId,
        name: String,
        board: Option<u64>,
        addresses: impl IntoIterator<Item = Address>,
    ) {
        for (rank, address) in addresses.into_iter().enumerate() {
            self.suggest(address.clone(), Origin::Remembered);
            if let Some(candidate) = self.state.lock().unwrap().candidates.get_mut(&address) {
                candidate.remembered = Some(id);
                candidate.remembered_rank = rank;
            }
        }

        self.nodes.restore(id, name, board);
    }

    /// Records that a node answered at this address.
    pub fn record_identity(&self, address: &Address, identity: Identity) {
        self.nodes.record_answer(&identity);

        let mut state = self.state.lock().unwrap();
        let Some(candidate) = state.candidates.get_mut(address) else { return };
        let has_changed = candidate.record_answer(identity, Instant::now());
        drop(state);

        if has_changed {
            self.notify_change();
        }
    }

    /// Records how long a successful probe of this address took.
    pub fn record_speed(&self, address: &Address, sample: Speed) {
        let mut state = self.state.lock().unwrap();
        let Some(candidate) = state.candidates.get_mut(address) else { return };
        if candidate.record_speed(sample) {
            drop(state);
            self.notify_change();
        }
    }

    /// Records that a dial of this address has failed, or is overdue.
    pub fn record_failure(&self, address: &Address) {
        if let Some(candidate) = self.state.lock().unwrap().candidates.get_mut(address) {
            candidate.failing_since.get_or_insert_with(Instant::now);
        }
    }

    /// Records that a dial of this address has succeeded, which ends its failure.
    pub fn record_success(&self, address: &Address) {
        let mut state = self.state.lock().unwrap();
        let Some(candidate) = state.candidates.get_mut(address) else { return };
        if candidate.record_success(Instant::now()) {
            drop(state);
            self.notify_change();
        }
    }

    /// Records that the stream to node `id` has ended at this address.
    pub fn record_stream_end(&self, id: NodeId, address: &Address) {
        self.state.lock().unwrap().stream_ends.insert(id, address.clone());
    }

    /// Records a new stream to the process `boot` of node `id`, and requests a recheck of all that node's
    /// addresses: they have all failed if the node was off. Returns whether it is the first stream to that process.
    pub fn record_stream(&self, id: NodeId, boot: u64) -> bool {
        let is_new_process = self.nodes.boot_of(id) != Some(boot);
        self.nodes.record_boot(id, boot);

        let mut state = self.state.lock().unwrap();
        if let Some(broken) = state.stream_ends.remove(&id).filter(|_| !is_new_process) {
            state.record_break(id, &broken);
        }
        for candidate in state.candidates.values_mut().filter(|candidate| candidate.node() == Some(id)) {
            candidate.record_stream(Instant::now());
        }
        is_new_process
    }

    /// Records that member `id` has announced a change. Requests a recheck of the `announced` addresses, and of
    /// its known ones: while another address works, nothing else shows that a lease has ended.
    pub fn record_announcement(&self, id: NodeId, announced: &[Address]) {
        for (address, candidate) in &mut self.state.lock().unwrap().candidates {
            candidate.is_recheck_requested |= candidate.node() == Some(id) || announced.contains(address);
        }
    }

    /// Returns the next address that is due for a recheck, and marks it as probed. Leaves out the addresses
    /// for which `is_being_probed` is true.
    pub fn take_recheck(&self, is_being_probed: impl Fn(&Address) -> bool) -> Option<Address> {
        let mut state = self.state.lock().unwrap();
        let now = Instant::now();
        let mut address_counts: BTreeMap<Option<NodeId>, usize> = BTreeMap::new();
        for candidate in state.candidates.values() {
            *address_counts.entry(candidate.node()).or_default() += 1;
        }

        let is_due = |candidate: &Candidate| {
            let has_others = candidate.node().is_some() && address_counts[&candidate.node()] > 1;
            candidate.is_due_for_recheck(now, has_others)
        };
        let (address, candidate) = state
            .candidates
            .iter_mut()
            .filter(|(address, candidate)| is_due(candidate) && !is_being_probed(address))
            .min_by_key(|(_, candidate)| candidate.probed_at)?;

        candidate.is_recheck_requested = false;
        candidate.probed_at = Some(now);
        Some(address.clone())
    }

    /// Records that the node at this address belongs to another cluster, or cannot communicate with this one.
    pub fn record_other_cluster(&self, address: &Address) {
        if let Some(candidate) = self.state.lock().unwrap().candidates.get_mut(address) {
            candidate.record_other_cluster(Instant::now());
        }
    }

    /// Records that no node of this cluster answered at this address just now.
    pub fn record_no_answer(&self, address: &Address) {
        if let Some(candidate) = self.state.lock().unwrap().candidates.get_mut(address) {
            candidate.failing_since.get_or_insert_with(Instant::now);
            candidate.probed_at = Some(Instant::now());
        }
    }

    /// Whether this node's stream to another is up.
    pub fn is_reached(&self, id: NodeId) -> bool {
        self.streams.level_of(id).is_some()
    }

    /// Returns the addresses that have neither been probed nor answered for `max_age`, and marks them as
    /// probed. Addresses in backoff are left out.
    ///
    /// If `is_likely` rejects an address's last answer, `UNLIKELY_PERIOD` replaces `max_age`. Such an address
    /// is still probed, because DHCP may have reassigned it.
    pub fn due_for_probe(
        &self,
        max_age: Duration,
        is_likely: impl Fn(Option<&Identity>) -> bool,
    ) -> Vec<Address> {
        let mut state = self.state.lock().unwrap();
        let now = Instant::now();
        let mut due = Vec::new();
        for (address, candidate) in &mut state.candidates {
            let answer = candidate.answer.as_ref();
            let max_age =
                if is_likely(answer.map(|(identity, _)| identity)) { max_age } else { UNLIKELY_PERIOD };
            let is_due =
                candidate.probed_at.is_none_or(|probed_at| now - probed_at >= max_age.max(candidate.pause))
                    && answer.is_none_or(|(_, at)| now - *at >= max_age);
            if is_due {
                candidate.probed_at = Some(now);
                due.push(address.clone());
            }
        }
        due
    }

    /// Records a node that asked for this node's identity and gave its own.
    pub fn record_caller(&self, address: Address, identity: Identity) {
        if !address.is_shared(&self.shared) {
            self.nodes.record_caller(address, identity);
        }
    }

    /// Returns the other nodes that answered within `freshness`, each with its latest answer. With
    /// `listed_only`, only addresses that the operator configured count.
    pub fn recently_seen(&self, freshness: Duration, listed_only: bool) -> Vec<(Address, Identity)> {
        let state = self.state.lock().unwrap();
        let mut latest: BTreeMap<NodeId, (Instant, &Address, &Identity)> = BTreeMap::new();
        for (address, candidate) in &state.candidates {
            if let Some((identity, at)) = &candidate.answer
                && identity.id != self.me
                && at.elapsed() <= freshness
                && (candidate.origin == Origin::Fixed || !listed_only)
                && latest.get(&identity.id).is_none_or(|(before, ..)| before < at)
            {
                latest.insert(identity.id, (*at, address, identity));
            }
        }
        latest.into_values().map(|(_, address, identity)| (address.clone(), identity.clone())).collect()
    }

    /// An address that the operator configured for another node, but that is this node's own.
    pub fn listed_self(&self) -> Option<Address> {
        let state = self.state.lock().unwrap();
        let mut listed = state.candidates.iter().filter(|(_, candidate)| candidate.origin == Origin::Fixed);
        listed
            .find(|(_, candidate)| {
                candidate.answer.as_ref().is_some_and(|(identity, _)| identity.id == self.me)
            })
            .map(|(address, _)| address.clone())
    }

    /// Returns the addresses where a node may be reached: the fastest first, then those on probation, then those that
    /// have failed, and shared ones last.
    pub fn addresses_of(&self, id: NodeId) -> Vec<Address> {
        let boot = self.nodes.boot_of(id);
        let state = self.state.lock().unwrap();
        let mut candidates: Vec<_> =
            state.candidates.iter().filter(|(_, candidate)| candidate.node() == Some(id)).collect();

        candidates.sort_by_cached_key(|(address, candidate)| {
            candidate.rank(address.is_shared(&state.floating), boot, Instant::now())
        });
        candidates.into_iter().map(|(address, _)| address.clone()).collect()
    }

    /// Returns the preferred address of node `id`, if a stream to `current` should move there.
    pub fn faster_address(&self, id: NodeId, current: &Address) -> Option<Address> {
        let preferred = self.addresses_of(id).into_iter().next()?;
        let candidates = &self.state.lock().unwrap().candidates;
        candidates
            .get(&preferred)?
            .is_worth_moving_from(candidates.get(current)?, Instant::now())
            .then_some(preferred)
    }

    /// Whether a node has answered at this IP address, on any port.
    pub fn has_node_at(&self, address: IpAddr) -> bool {
        let state = self.state.lock().unwrap();
        let mut proven = state.candidates.iter().filter(|(_, candidate)| candidate.node().is_some());
        proven.any(|(other, _)| other.is_at(address))
    }

    /// Whether a node of this cluster was reported at this IP address, even if it has not answered there.
    pub fn has_candidate_at(&self, address: IpAddr) -> bool {
        let state = self.state.lock().unwrap();
        state.candidates.iter().any(|(other, candidate)| candidate.pause.is_zero() && other.is_at(address))
    }

    /// The feature level that the node reported on the stream that is up now; without one, with its latest
    /// answer. `None` if it has not answered in this run.
    pub fn level_of(&self, id: NodeId) -> Option<u32> {
        self.streams.level_of(id).or_else(|| self.read_latest_answer(id, |identity| identity.level))
    }

    /// Returns the message for the user if the process `boot` of node `id` is known to be below the floor of
    /// feature levels. Another process of that node may have been upgraded.
    pub fn too_old(&self, id: NodeId, boot: u64) -> Option<String> {
        self.read_latest_answer(id, |identity| if identity.boot == boot { identity.too_old() } else { None })?
    }

    fn read_latest_answer<T>(&self, id: NodeId, read: impl FnOnce(&Identity) -> T) -> Option<T> {
        let state = self.state.lock().unwrap();
        let answers = state.candidates.values().filter_map(|candidate| candidate.answer.as_ref());
        let latest = answers.filter(|(identity, _)| identity.id == id).max_by_key(|(_, at)| *at);
        latest.map(|(identity, _)| read(identity))
    }

    /// Subscribes to a counter that grows when an address is added, works again, answers with a changed
    /// identity, or has a new sample that matters.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn notify_change(&self) {
        self.changes.send_modify(|count| *count += 1);
    }
}

#[cfg(test)]
mod tests;

//! The address book: which node was found at which address.
//!
//! An address is *proven* once a node has answered there with its identity. The *shared* address and name
//! belong to the whole cluster, and move to another board on failover.
//!
//! A node often has several addresses, such as those of a cable and of Wi-Fi. The one with the fastest probe is
//! preferred until it *fails*: a dial there ends with an error, or takes over a second. A *recheck* is a probe
//! outside a search, which measures an address, or finds out that a failed one works again.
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
    cmp::Reverse,
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use config::FailoverConfig;
use raft::NodeId;
use tokio::sync::watch;

use super::{Address, CloneSuspects, PeerStreams, SplitSuspects};
use crate::convert::Identity;

/// The most addresses that are kept, including proven ones.
const CANDIDATES_MAX: usize = 256;
/// Backoff for probing an address of another cluster; it doubles up to the maximum. DHCP may give the address to
/// a member later.
const OTHER_CLUSTER_PAUSE_MIN: Duration = Duration::from_secs(1);
const OTHER_CLUSTER_PAUSE_MAX: Duration = Duration::from_secs(60);
/// During a search, an address at which this node or a reachable member answered last is probed this often.
const UNLIKELY_PERIOD: Duration = Duration::from_secs(5);
/// The shortest pause before a failed address is rechecked. The pause grows with the duration of the failure, so
/// an old lease costs ever fewer probes.
const RECHECK_PAUSE_MIN: Duration = Duration::from_secs(1);
/// Callers remembered for display. Beyond this number, the least recently seen is evicted.
const CALLERS_MAX: usize = 32;

/// How an address came to be known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Configured by the operator. Never evicted, and probed without backoff.
    Fixed,
    /// Proven in an earlier run.
    Remembered,
    /// From mDNS or from a caller.
    Heard,
}

/// A sample of an address's speed. The smaller one is the better: any measurement replaces an estimate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Speed {
    /// The round trip of a recheck's padded request.
    Measured(Duration),
    /// The duration of a whole probe in a search. It depends on the processors as much as on the link.
    Estimated(Duration),
}

impl Speed {
    fn time(self) -> Duration {
        let (Speed::Measured(time) | Speed::Estimated(time)) = self;
        time
    }
}

/// The candidate addresses of nodes, and the identities that have answered there.
#[derive(Debug)]
pub struct AddressBook {
    me: NodeId,
    /// The shared address and name from this node's configuration, which are never entered.
    shared: FailoverConfig,
    state: Mutex<BookState>,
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
    names: BTreeMap<NodeId, String>,
    /// The board that each node said it runs on, also from earlier runs of this node.
    boards: BTreeMap<NodeId, u64>,
    /// The boot nonce of the process at the other end of the latest stream to each node.
    boots: BTreeMap<NodeId, u64>,
    /// The time of the last contact with each node.
    contacts: BTreeMap<NodeId, Instant>,
    /// Nodes that asked for this node's identity. What they say about themselves is unproven and only ever
    /// shown.
    callers: BTreeMap<NodeId, (Address, Identity, Instant)>,
}

/// The book's record of one address.
#[derive(Debug)]
struct Candidate {
    origin: Origin,
    /// The identity that answered last, and when.
    answer: Option<(Identity, Instant)>,
    /// The node that answered here in an earlier run; cleared by the first answer in this run.
    remembered: Option<NodeId>,
    /// The address's place among those of that node in the earlier run; 0 was the preferred one.
    remembered_rank: usize,
    /// The best sample. The others show only that a board or its link was busy.
    speed: Option<Speed>,
    /// The time of the first failure since the address last worked; `None` if it has not failed since.
    failing_since: Option<Instant>,
    is_recheck_requested: bool,
    probed_at: Option<Instant>,
    suggested_at: Instant,
    /// How long to wait before asking again, because another cluster answered there.
    pause: Duration,
}

impl Candidate {
    /// The node that answered here last, in this run or an earlier one.
    fn node(&self) -> Option<NodeId> {
        self.answer.as_ref().map(|(identity, _)| identity.id).or(self.remembered)
    }

    fn is_due_for_recheck(&self, now: Instant) -> bool {
        let Some(failing_since) = self.failing_since else { return self.is_recheck_requested };
        let tried_at = self.probed_at.map_or(failing_since, |probed_at| probed_at.max(failing_since));
        self.is_recheck_requested || now - tried_at >= (tried_at - failing_since).max(RECHECK_PAUSE_MIN)
    }
}

impl AddressBook {
    pub fn new(me: NodeId, shared: FailoverConfig) -> AddressBook {
        AddressBook {
            me,
            shared,
            state: Mutex::default(),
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

        let fresh = Candidate {
            origin,
            answer: None,
            remembered: None,
            remembered_rank: 0,
            speed: None,
            failing_since: None,
            is_recheck_requested: false,
            probed_at: None,
            suggested_at: now,
            pause: Duration::ZERO,
        };
        state.candidates.insert(address, fresh);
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

        let mut state = self.state.lock().unwrap();
        state.names.insert(id, name);
        if let Some(board) = board {
            state.boards.insert(id, board);
        }
    }

    /// Records that a node answered at this address.
    pub fn record_identity(&self, address: &Address, identity: Identity) {
        let mut state = self.state.lock().unwrap();
        let now = Instant::now();

        // An address that keeps answering with new ids must not fill the memory.
        if state.names.len() < CANDIDATES_MAX || state.names.contains_key(&identity.id) {
            state.names.insert(identity.id, identity.name.clone());
            if let Some(board) = identity.board {
                state.boards.insert(identity.id, board);
            }
            state.contacts.insert(identity.id, now);
        }

        let Some(candidate) = state.candidates.get_mut(address) else { return };
        let has_changed = candidate.answer.as_ref().is_none_or(|(before, _)| *before != identity);
        if candidate.node() != Some(identity.id) {
            candidate.speed = None;
        }
        candidate.answer = Some((identity, now));
        candidate.remembered = None;
        candidate.failing_since = None;
        candidate.pause = Duration::ZERO;
        drop(state);

        if has_changed {
            self.notify_change();
        }
    }

    /// Records how long a successful probe of this address took.
    pub fn record_speed(&self, address: &Address, sample: Speed) {
        let mut state = self.state.lock().unwrap();
        let Some(candidate) = state.candidates.get_mut(address) else { return };
        if candidate.speed.is_none_or(|best| sample < best) {
            candidate.speed = Some(sample);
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
        if let Some(candidate) = self.state.lock().unwrap().candidates.get_mut(address) {
            candidate.failing_since = None;
        }
    }

    /// Records a new stream to the process `boot` of node `id`, and requests a recheck of all that node's
    /// addresses: they have all failed if the node was off.
    pub fn record_stream(&self, id: NodeId, boot: u64) {
        let mut state = self.state.lock().unwrap();
        state.boots.insert(id, boot);
        for candidate in state.candidates.values_mut().filter(|candidate| candidate.node() == Some(id)) {
            candidate.is_recheck_requested = true;
            // The speed of an old lease must not count when the current address fails too.
            if candidate.failing_since.is_some() {
                candidate.speed = None;
            }
        }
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
        let (address, candidate) = state
            .candidates
            .iter_mut()
            .filter(|(address, candidate)| candidate.is_due_for_recheck(now) && !is_being_probed(address))
            .min_by_key(|(_, candidate)| candidate.probed_at)?;

        candidate.is_recheck_requested = false;
        candidate.probed_at = Some(now);
        Some(address.clone())
    }

    /// Records that the node at this address belongs to another cluster, or cannot communicate with this one.
    pub fn record_other_cluster(&self, address: &Address) {
        if let Some(candidate) = self.state.lock().unwrap().candidates.get_mut(address) {
            candidate.answer = None;
            candidate.remembered = None;
            candidate.failing_since = None;
            candidate.probed_at = Some(Instant::now());
            if candidate.origin != Origin::Fixed {
                candidate.pause =
                    (candidate.pause * 2).clamp(OTHER_CLUSTER_PAUSE_MIN, OTHER_CLUSTER_PAUSE_MAX);
            }
        }
    }

    /// Records that no node of this cluster answered at this address just now.
    pub fn record_no_answer(&self, address: &Address) {
        if let Some(candidate) = self.state.lock().unwrap().candidates.get_mut(address) {
            candidate.failing_since.get_or_insert_with(Instant::now);
            candidate.probed_at = Some(Instant::now());
        }
    }

    /// Records contact with a member, by any means.
    pub fn record_contact(&self, id: NodeId) {
        self.state.lock().unwrap().contacts.insert(id, Instant::now());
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
        if address.is_shared(&self.shared) {
            return;
        }

        let mut state = self.state.lock().unwrap();
        state.callers.insert(identity.id, (address, identity, Instant::now()));
        if state.callers.len() > CALLERS_MAX
            && let Some(quietest) = state.callers.iter().min_by_key(|(_, (.., at))| *at).map(|(id, _)| *id)
        {
            state.callers.remove(&quietest);
        }
    }

    /// Nodes that called within `freshness`.
    pub fn callers(&self, freshness: Duration) -> Vec<(Address, Identity)> {
        let state = self.state.lock().unwrap();
        let fresh = state.callers.values().filter(|(.., at)| at.elapsed() <= freshness);
        fresh.map(|(address, identity, _)| (address.clone(), identity.clone())).collect()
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

    /// Returns the addresses where a node may be reached: the fastest first, then those that have failed, and
    /// shared ones last.
    pub fn addresses_of(&self, id: NodeId) -> Vec<Address> {
        let state = self.state.lock().unwrap();
        let mut candidates: Vec<_> =
            state.candidates.iter().filter(|(_, candidate)| candidate.node() == Some(id)).collect();

        candidates.sort_by_cached_key(|(address, candidate)| {
            let answer = candidate.answer.as_ref();
            // A copy of the node's card answers with the same id, and may be faster.
            let is_other_process = state
                .boots
                .get(&id)
                .is_some_and(|boot| answer.is_none_or(|(identity, _)| identity.boot != *boot));
            (
                address.is_shared(&state.floating),
                candidate.failing_since.is_some(),
                is_other_process,
                candidate.speed.map_or(Duration::MAX, Speed::time),
                Reverse(answer.map(|(_, at)| *at)),
                candidate.remembered_rank,
            )
        });
        candidates.into_iter().map(|(address, _)| address.clone()).collect()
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

    /// The name in the node's last answer; if it never answered, the name that it gave when it called.
    pub fn name_of(&self, id: NodeId) -> Option<String> {
        let state = self.state.lock().unwrap();
        let name = state.names.get(&id).filter(|name| !name.is_empty());
        name.or_else(|| state.callers.get(&id).map(|(_, identity, _)| &identity.name)).cloned()
    }

    /// Joins the nodes' names with commas, for a message. A node whose name is unknown appears with its id.
    pub fn names(&self, ids: impl IntoIterator<Item = NodeId>) -> String {
        let name = |id| self.name_of(id).unwrap_or_else(|| id.to_string());
        ids.into_iter().map(name).collect::<Vec<_>>().join(", ")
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

    /// The hash that identifies the node's board, if the node has reported one.
    pub fn board_of(&self, id: NodeId) -> Option<u64> {
        self.state.lock().unwrap().boards.get(&id).copied()
    }

    /// The time since the last contact with a node; `None` if there was none in this run.
    pub fn since_contact(&self, id: NodeId) -> Option<Duration> {
        self.state.lock().unwrap().contacts.get(&id).map(Instant::elapsed)
    }

    /// Subscribes to a counter that grows when an address is added, answers with a changed identity, or
    /// answers faster than before.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn notify_change(&self) {
        self.changes.send_modify(|count| *count += 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::PROTOCOL_VERSION;

    fn identity(id: u64, name: &str) -> Identity {
        Identity {
            protocol_version: PROTOCOL_VERSION,
            id: NodeId(id),
            boot: 1,
            cluster_name: "home".into(),
            cluster_id: None,
            promised: None,
            name: name.into(),
            version: String::new(),
            port: 7,
            board: None,
            level: 0,
        }
    }

    fn address(host: u8) -> Address {
        Address::from(format!("10.0.0.{host}:7"))
    }

    /// Records that node 2 has answered a probe at `address` after `time_ms`.
    fn answer(book: &AddressBook, address: &Address, time_ms: u64) {
        book.suggest(address.clone(), Origin::Heard);
        book.record_identity(address, identity(2, "pi2"));
        book.record_speed(address, Speed::Measured(Duration::from_millis(time_ms)));
    }

    /// Asserts the order of node 2's addresses.
    #[track_caller]
    fn assert_order<const N: usize>(book: &AddressBook, expected: [&Address; N]) {
        assert_eq!(book.addresses_of(NodeId(2)), expected.map(Address::clone));
    }

    #[test]
    fn fastest_address_is_first_until_it_fails() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let [wifi, cable] = [1, 2].map(address);
        answer(&book, &cable, 5);
        answer(&book, &wifi, 50);
        answer(&book, &cable, 500);
        answer(&book, &wifi, 50);
        assert_order(&book, [&cable, &wifi]);

        book.record_failure(&cable);
        assert_order(&book, [&wifi, &cable]);
        book.record_success(&cable);
        assert_order(&book, [&cable, &wifi]);

        // The board is off.
        book.record_no_answer(&cable);
        book.record_no_answer(&wifi);
        assert_order(&book, [&cable, &wifi]);
    }

    #[test]
    fn measurement_replaces_a_lucky_estimate() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let [wifi, cable] = [1, 2].map(address);
        answer(&book, &cable, 5);
        book.suggest(wifi.clone(), Origin::Heard);
        book.record_identity(&wifi, identity(2, "pi2"));
        book.record_speed(&wifi, Speed::Estimated(Duration::from_millis(1)));
        assert_order(&book, [&wifi, &cable]);

        answer(&book, &wifi, 50);
        book.record_speed(&wifi, Speed::Estimated(Duration::from_millis(1)));
        assert_order(&book, [&cable, &wifi]);
    }

    #[test]
    fn new_lease_outranks_a_faster_old_one_for_good() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let [old, new] = [1, 2].map(address);
        answer(&book, &old, 5);
        book.record_failure(&old);
        answer(&book, &new, 50);
        assert_order(&book, [&new, &old]);

        book.record_stream(NodeId(2), 1);
        book.record_failure(&new);
        assert_order(&book, [&new, &old]);
    }

    #[test]
    fn faster_clone_does_not_outrank_the_node() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let [clone, original] = [1, 2].map(address);
        answer(&book, &original, 50);
        book.record_stream(NodeId(2), 1);
        answer(&book, &clone, 5);
        book.record_identity(&clone, Identity { boot: 2, ..identity(2, "pi2") });
        assert_order(&book, [&original, &clone]);
    }

    #[test]
    fn order_of_an_earlier_run_is_kept() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let [wifi, cable] = [1, 2].map(address);
        book.restore(NodeId(2), "pi2".into(), None, [cable.clone(), wifi.clone()]);
        assert_order(&book, [&cable, &wifi]);
    }

    #[test]
    fn stream_and_announcement_request_one_recheck() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let rechecks = || Vec::from_iter(std::iter::from_fn(|| book.take_recheck(|_| false)));
        let [known, new] = [1, 2].map(address);
        answer(&book, &known, 5);
        book.suggest(new.clone(), Origin::Heard);
        assert_eq!(rechecks(), []);

        book.record_announcement(NodeId(2), std::slice::from_ref(&new));
        assert_eq!(book.take_recheck(|_| true), None);
        assert_eq!(rechecks(), [known.clone(), new]);

        book.record_stream(NodeId(2), 1);
        assert_eq!(rechecks(), [known]);
    }

    #[test]
    fn failed_address_is_rechecked_ever_more_rarely() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        answer(&book, &address(1), 5);
        book.record_failure(&address(1));

        let mut candidate = book.state.lock().unwrap().candidates.remove(&address(1)).unwrap();
        let failed_at = candidate.failing_since.unwrap();
        let mut recheck_times = Vec::new();
        for halves in 0..40 {
            let now = failed_at + RECHECK_PAUSE_MIN * halves / 2;
            if candidate.is_due_for_recheck(now) {
                candidate.probed_at = Some(now);
                recheck_times.push(now - failed_at);
            }
        }
        assert_eq!(recheck_times, [1, 2, 4, 8, 16].map(|factor| RECHECK_PAUSE_MIN * factor));
    }

    #[test]
    fn shared_address_and_name_are_never_entered() {
        let shared = FailoverConfig {
            name: Some("cams".into()),
            address: Some([10, 0, 0, 50].into()),
            router_id: None,
        };
        let book = AddressBook::new(NodeId(1), shared);
        let all = ["10.0.0.50:7", "Cams.local:7", "10.0.0.5:7"].map(|text| Address::from(text.to_owned()));
        book.restore(NodeId(2), "pi2".into(), None, all.clone());
        book.record_caller(all[0].clone(), identity(2, "pi2"));

        assert_eq!(book.addresses_of(NodeId(2)), all[2..]);
        assert!(book.callers(Duration::MAX).is_empty());
    }

    #[test]
    fn foreign_address_backs_off_until_named_again() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let address = Address::from("10.0.0.2:7".to_owned());
        let is_probed = || book.due_for_probe(Duration::ZERO, |_| true) == [address.clone()];
        book.suggest(address.clone(), Origin::Heard);
        book.record_identity(&address, identity(2, "pi2"));
        assert!(is_probed());

        let pauses: Vec<u64> = (0..8)
            .map(|_| {
                book.record_other_cluster(&address);
                assert!(!is_probed());
                book.state.lock().unwrap().candidates[&address].pause.as_secs()
            })
            .collect();
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(book.addresses_of(NodeId(2)), [], "no member is dialled there any more");

        book.suggest(address.clone(), Origin::Heard);
        assert!(is_probed());
    }

    #[test]
    fn level_comes_from_the_stream_or_the_latest_response() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let level = |level| Identity { level, ..identity(2, "pi2") };
        let [lan, wlan] = ["10.0.0.2:7", "10.0.1.2:7"].map(|address| Address::from(address.to_owned()));
        assert_eq!(book.level_of(NodeId(2)), None);

        for (address, level) in [(&lan, level(1)), (&wlan, level(0))] {
            book.suggest(address.clone(), Origin::Heard);
            book.record_identity(address, level);
        }
        assert_eq!(book.level_of(NodeId(2)), Some(0), "it was downgraded since it answered at the first one");

        let stream = book.streams.open(NodeId(2), 1);
        assert_eq!(book.level_of(NodeId(2)), Some(1));
        drop(stream);
        assert_eq!(book.level_of(NodeId(2)), Some(0));
    }

    #[test]
    fn one_that_called_and_died_before_it_answered_keeps_its_name() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        assert_eq!(book.name_of(NodeId(2)), None);

        book.record_caller(Address::from("10.0.0.2:7".to_owned()), identity(2, "pi2"));
        assert_eq!(book.name_of(NodeId(2)).as_deref(), Some("pi2"));

        book.record_identity(&Address::from("10.0.0.2:7".to_owned()), identity(2, "pi2-renamed"));
        assert_eq!(
            book.name_of(NodeId(2)).as_deref(),
            Some("pi2-renamed"),
            "what it answers counts for more than what it called itself"
        );
    }

    #[test]
    fn an_unlikely_address_is_probed_again_after_a_while() {
        let book = AddressBook::new(NodeId(1), FailoverConfig::default());
        let address = Address::from("pi2:50051".to_owned());
        book.suggest(address.clone(), Origin::Heard);
        book.record_no_answer(&address);
        assert_eq!(book.due_for_probe(Duration::ZERO, |_| false), []);

        book.state.lock().unwrap().candidates.get_mut(&address).unwrap().probed_at =
            Some(Instant::now() - UNLIKELY_PERIOD);
        assert_eq!(book.due_for_probe(Duration::ZERO, |_| false), [address]);
    }
}

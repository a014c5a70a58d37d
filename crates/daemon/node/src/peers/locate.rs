//! Finds other nodes by probing addresses for their identity.
//!
//! A node that belongs to no cluster probes every address repeatedly, because this is how promises to form a
//! cluster spread. A member searches while it has no leader, or while another member is silent or cannot be
//! reached: messages from a member with a new address still arrive here, but the responses would never get
//! back.
//!
//! A search probes every known address within a bounded time, whoever answered there last. The last answer
//! only decides how often; see the address book. While all members are in contact, none of them searches.
//!
//! A member that answers also names the addresses of those that it reaches, and the search goes on there. So two
//! members find each other without mDNS if both reach a third, as when they have joined at the same time.
//!
//! A member also makes the *rechecks* that the address book asks for. It starts one in each round, so that they
//! do not slow each other down, and their durations show which address is the fastest.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use proto::{
    details,
    v1::{self as wire, Reason},
};
use raft::NodeId;
use tokio::{
    task::JoinSet,
    time::{Instant, timeout},
};

use super::{
    DIAL_TIMEOUT, PeerConnection,
    dial::{dial, record_outcome},
    suspect_split,
};
use crate::{
    Node,
    convert::Identity,
    peers::address_book::{Address, Origin, Speed},
};

const UNFORMED_PERIOD: Duration = Duration::from_millis(200);
const FORMED_PERIOD: Duration = Duration::from_millis(250);
/// The shortest pause between two probes of an address that may lead to a missing member.
const REPROBE_PAUSE: Duration = Duration::from_millis(500);
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Up to this many probes at a time wait for a slow link; further ones get `PROBE_TIMEOUT`. Each holds several
/// sockets, and anybody can announce addresses.
const PATIENT_PROBES_MAX: usize = 8;
/// Maximum number of addresses of one node that are probed to identify it, or named to another node.
const ADDRESSES_MAX: usize = 4;
/// Maximum number of addresses that are taken from one answer; further ones are ignored.
const NAMED_ADDRESSES_MAX: usize = 64;
/// The padding of a recheck's request. Without it, a slow link adds less to a probe than a busy processor does.
const PADDING_BYTES: usize = 8 << 10;
/// A member that is silent for this long is searched for.
const MISSING_AFTER: Duration = Duration::from_secs(1);

/// Probes the addresses that are due, round after round, and records the answers in the address book. Never
/// returns.
pub async fn locate(node: Arc<Node>) {
    // Probes outlast their round, so that an address that does not answer delays no other.
    let mut probes = JoinSet::new();
    let mut in_progress = BTreeSet::new();
    loop {
        while let Some(Ok(address)) = probes.try_join_next() {
            in_progress.remove(&address);
        }

        let is_formed = node.member().is_some();
        let due = if is_formed {
            addresses_to_search(&node)
        } else {
            node.book.due_for_probe(UNFORMED_PERIOD, |_| true)
        };
        let recheck =
            if is_formed { node.book.take_recheck(|address| in_progress.contains(address)) } else { None };

        let recheck = recheck.map(|address| (address, Purpose::Recheck));
        for (address, purpose) in
            recheck.into_iter().chain(due.into_iter().map(|address| (address, Purpose::Search)))
        {
            if in_progress.insert(address.clone()) {
                let limit = if probes.len() < PATIENT_PROBES_MAX { DIAL_TIMEOUT } else { PROBE_TIMEOUT };
                probes.spawn(probe_and_record(node.clone(), address, purpose, limit));
            }
        }

        let period = if is_formed { FORMED_PERIOD } else { UNFORMED_PERIOD };
        tokio::time::sleep(period).await;
    }
}

/// Asks a node that is to become a member for its current identity, because its earlier answer may be out of
/// date. An operator's `given_address` is tried first. Returns `None` if the node does not answer.
pub async fn identify(node: &Node, id: NodeId, given_address: Option<Address>) -> Option<Identity> {
    let callers = node.book.nodes.callers(Duration::MAX).into_iter();
    let called_from = callers.filter(|(_, caller)| caller.id == id).map(|(address, _)| address);
    let candidates = given_address.into_iter().chain(called_from).chain(node.book.addresses_of(id));

    for address in candidates.take(ADDRESSES_MAX) {
        if let Some(identity) = probe(node, &address).await {
            node.book.record_identity(&address, identity.clone());
            if identity.id == id {
                return Some(identity);
            }
        }
    }
    None
}

/// Returns the preferred addresses of the members that this node reaches, except those of the `caller`.
pub(super) fn reached_addresses(node: &Node, caller: Option<NodeId>) -> Vec<String> {
    let Some(member) = node.member() else { return Vec::new() };
    let status = member.engine.status();

    let reached = status.membership.members().filter(|id| Some(*id) != caller && node.book.is_reached(*id));
    let addresses = reached.flat_map(|id| node.book.addresses_of(id).into_iter().take(ADDRESSES_MAX));
    addresses.map(|address| address.to_string()).collect()
}

/// Returns the identity of the node at an address; `None` if none answers in time, or it belongs to another
/// cluster.
pub(super) async fn probe(node: &Node, address: &Address) -> Option<Identity> {
    match timeout(PROBE_TIMEOUT, exchange_identities(node, address, Purpose::Search)).await {
        Ok(ProbeResult::Node(identity, _)) => Some(identity),
        _ => None,
    }
}

#[derive(Clone, Copy)]
enum Purpose {
    Search,
    Recheck,
}

/// The result of probing an address.
enum ProbeResult {
    NoAnswer,
    /// The other end belongs to another cluster, as far as this node knows.
    Untrusted,
    Node(Identity, Speed),
}

/// Probes an address for up to `limit`, records the result, and returns the address.
async fn probe_and_record(node: Arc<Node>, address: Address, purpose: Purpose, limit: Duration) -> Address {
    match timeout(limit, exchange_identities(&node, &address, purpose)).await.unwrap_or(ProbeResult::NoAnswer)
    {
        ProbeResult::NoAnswer => node.book.record_no_answer(&address),
        ProbeResult::Untrusted => node.book.record_other_cluster(&address),
        ProbeResult::Node(identity, speed) => {
            node.book.record_identity(&address, identity);
            node.book.record_speed(&address, speed);
        }
    }
    address
}

/// Calls `Identify` at an address. If a proven peer responds that this node was removed, records that claim. A
/// member's search adds the addresses that the answer names to the address book.
async fn exchange_identities(node: &Node, address: &Address, purpose: Purpose) -> ProbeResult {
    let dialled_at = Instant::now();
    let connection = record_outcome(&node.book, address, dial(&node.tls, address)).await;
    let PeerConnection { mut client, proven_id, .. } = match connection {
        Ok(connection) => connection,
        Err(error) if error.is_untrusted => return ProbeResult::Untrusted,
        Err(_) => return ProbeResult::NoAnswer,
    };

    let me = crate::convert::identity_to_wire(&node.identity());
    let padding = match purpose {
        Purpose::Search => Vec::new(),
        Purpose::Recheck => vec![0; PADDING_BYTES],
    };
    let sent_at = Instant::now();
    let answer = match client.identify(wire::IdentifyRequest { me: Some(me), padding: padding.into() }).await
    {
        Ok(answer) => answer.into_inner(),
        // A node that belongs to no cluster connects without TLS, and a closed cluster refuses that.
        Err(_) if proven_id.is_none() && node.member().is_none() => return ProbeResult::Untrusted,
        Err(refusal) => {
            // This counts only from a proven node; in an open cluster anybody could claim it.
            if let Some(peer) = proven_id
                && details::read(refusal.details()).is_some_and(|detail| detail.reason() == Reason::Removed)
            {
                node.record_removal_claim(peer, false);
            }
            return ProbeResult::NoAnswer;
        }
    };

    let speed = match purpose {
        Purpose::Search => Speed::Estimated(dialled_at.elapsed()),
        Purpose::Recheck => Speed::Measured(sent_at.elapsed()),
    };

    // An identity that contradicts the certificate counts as no answer.
    let identity = answer.me.and_then(|identity| crate::convert::identity_from_wire(identity).ok());
    match identity.filter(|identity| proven_id.is_none_or(|proven_id| proven_id == identity.id)) {
        Some(identity) if node.is_other_cluster(&identity.cluster_name, identity.cluster_id) => {
            suspect_split(node, address.clone(), &identity, proven_id.is_some());
            // A recovered node does not know the members that joined while it lagged. Its address is kept, so
            // that the stream to it goes on asking.
            if proven_id.is_some_and(|peer| {
                node.member().is_some_and(|member| member.engine.status().membership.is_voter(peer))
            }) {
                node.record_removal_claim(identity.id, true);
                return ProbeResult::NoAnswer;
            }
            ProbeResult::Untrusted
        }
        Some(identity) => {
            if matches!(purpose, Purpose::Search) && node.member().is_some() {
                let named = answer.member_addresses.iter().take(NAMED_ADDRESSES_MAX);
                for peer in named.filter_map(|text| text.parse::<discovery::Peer>().ok()) {
                    node.book.suggest(Address::from(&peer), Origin::Heard);
                }
            }
            ProbeResult::Node(identity, speed)
        }
        None => ProbeResult::NoAnswer,
    }
}

/// Returns the addresses that a member should probe now, and marks them as probed. Empty while the leader's
/// address is known and no member is missing.
fn addresses_to_search(node: &Node) -> Vec<Address> {
    let Some(member) = node.member() else { return Vec::new() };
    let status = member.engine.status();

    let is_silent = |id| node.book.nodes.since_contact(id).is_none_or(|since| since > MISSING_AFTER);
    // Two followers do not exchange messages, so silence between them is normal.
    let expects_messages = |id| status.leader == Some(node.id) || status.leader == Some(id);
    let is_missing = |id| !node.book.is_reached(id) || expects_messages(id) && is_silent(id);

    // A new node that was first contacted by a follower knows neither the members nor the leader. The leader
    // learns of it only if the new node asks it. And a new node that was first contacted by the leader does
    // not know where the leader listens, although it may have to fetch the whole state from there.
    let without_address = |leader: NodeId| leader != node.id && node.book.addresses_of(leader).is_empty();
    if status.leader.is_none_or(without_address) {
        return node
            .book
            .due_for_probe(REPROBE_PAUSE, |identity| identity.is_none_or(|identity| identity.id != node.id));
    }

    let missing: Vec<_> =
        status.membership.members().filter(|id| *id != node.id && is_missing(*id)).collect();
    if missing.is_empty() {
        return Vec::new();
    }

    // An address of a member that is in contact is unlikely to lead to a missing one.
    let is_in_contact = |id| status.membership.contains(id) && !missing.contains(&id);
    node.book.due_for_probe(REPROBE_PAUSE, |identity| {
        identity.is_none_or(|identity| identity.id != node.id && !is_in_contact(identity.id))
    })
}

//! Checks whether a board's cluster still counts the board as a member. This is asked when `cluster join` is
//! run on a board that already belongs to a cluster.
//!
//! The board still belongs if the leader that it follows answers it. Otherwise the other boards may have
//! removed it, or have continued as a new cluster after the loss of a majority, or too few of them are
//! running. Each case has its own remedy, which only an operator can apply.
//!
//! A token names only the authority, which a copied card and a recovered cluster have too. So the boards in sight are
//! asked as well.

use std::{sync::Arc, time::Duration};

use proto::{
    details,
    v1::{self as wire, Reason},
};
use replica::state;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, timeout},
};
use trust::Token;

use crate::{
    Error, Member, Node,
    convert::Identity,
    engine::requests::read_state,
    error::{not_executed, rejected},
    peers::{DIAL_TIMEOUT, PeerConnection, address_book::Address, dial, is_in_contact},
};

/// Long enough for an election, even among boards that have just started.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
const ROUND_PAUSE: Duration = Duration::from_millis(500);
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Returns `Ok` if the board still belongs to its cluster; otherwise the error says why not, and what to do.
/// `given` has the addresses from the operator, and `announced` those from mDNS.
pub async fn check_membership(
    node: &Arc<Node>,
    member: &Member,
    token: &Token,
    given: &[String],
    announced: Vec<String>,
) -> Result<(), Error> {
    let clone = node.book.clones.proven(Instant::now().into_std()).pop().map(|clone| clone.other_address);
    let mut other_cluster = None;
    for (address, answer) in identify_all(node, given.iter().cloned().chain(announced).chain(clone)).await {
        match answer {
            Ok(other) if other.cluster_id.is_some_and(|id| id != member.cluster_id) => {
                other_cluster = Some(address)
            }
            Err(Reason::Removed) => other_cluster = Some(address),
            Ok(other) if node.is_cloned_by(&other) => return Err(cloned_card_error(&address)),
            _ => {}
        }
    }

    check_leader(node, member, given).await?;

    // Alone, an unknown token proves nothing: a script may repeat its `join` after the token has expired.
    let id = token.id;
    match other_cluster {
        Some(address) if read_state(node, move |state| state::token(state, id)).await?.is_none() => {
            Err(split_cluster_error(node, member, &address))
        }
        _ => Ok(()),
    }
}

/// Asks all addresses for their identities concurrently.
async fn identify_all(
    node: &Arc<Node>,
    addresses: impl Iterator<Item = String>,
) -> Vec<(Address, Result<Identity, Reason>)> {
    let mut probes = JoinSet::new();
    for address in addresses.map(Address::from) {
        let node = node.clone();
        probes.spawn(async move {
            let answer = timeout(PROBE_TIMEOUT, identify(&node, &address)).await;
            (address, answer.unwrap_or(Err(Reason::TimedOut)))
        });
    }
    crate::tasks::join_all(probes).await
}

/// Waits until this node leads, or its leader answers it. Fails after `LEADER_TIMEOUT`, or as soon as an
/// answer shows that the cluster has gone on without this node. The `given` addresses are asked in addition
/// to those in the address book.
async fn check_leader(node: &Arc<Node>, member: &Member, given: &[String]) -> Result<(), Error> {
    let deadline = Instant::now() + LEADER_TIMEOUT;
    let mut has_peer_answered = false;
    loop {
        let status = member.engine.status();
        let leader = if status.membership.contains(node.id) { status.leader } else { None };
        if leader == Some(node.id) {
            return Ok(());
        }

        let addresses =
            leader.into_iter().chain(status.membership.members()).flat_map(|id| node.book.addresses_of(id));
        for address in addresses.chain(given.iter().cloned().map(Address::from)) {
            // A leader that is heard is worth the wait for a slow link.
            let is_live_leader = leader.is_some_and(|id| {
                is_in_contact(node, id) && node.book.addresses_of(id).first() == Some(&address)
            });
            let limit = if is_live_leader { DIAL_TIMEOUT } else { PROBE_TIMEOUT };
            match timeout(limit, identify(node, &address)).await {
                // Only the leader's own answer counts: a removed board still remembers its leader, but that
                // leader refuses to answer it.
                Ok(Ok(other)) if other.cluster_id == Some(member.cluster_id) && Some(other.id) == leader => {
                    return Ok(());
                }
                Ok(Ok(other)) if other.cluster_id == Some(member.cluster_id) => {
                    has_peer_answered |= other.id != node.id
                }
                Ok(Ok(Identity { cluster_id: Some(_), .. }) | Err(Reason::Removed)) => {
                    return Err(removed_error(node, member));
                }
                _ => {}
            }
        }

        if Instant::now() >= deadline {
            return Err(no_leader_error(node, member, has_peer_answered));
        }
        sleep(ROUND_PAUSE).await;
    }
}

/// Asks the node at `address` for its identity. The error is `UnknownNode` if there is no connection.
async fn identify(node: &Node, address: &Address) -> Result<Identity, Reason> {
    let PeerConnection { mut client, .. } =
        dial(&node.tls, address).await.map_err(|_| Reason::UnknownNode)?;
    let me = crate::convert::identity_to_wire(&node.identity());
    let answer = client.identify(wire::IdentifyRequest { me: Some(me), ..Default::default() }).await;
    let answer = answer.map_err(|status| details::read(status.details()).unwrap_or_default().reason())?;
    let other = answer.into_inner().me.ok_or(Reason::Malformed)?;
    crate::convert::identity_from_wire(other).map_err(|_| Reason::Malformed)
}

fn cloned_card_error(address: &Address) -> Error {
    let message = format!(
        "this board and the one at {address} run copies of one card, so they have one id and share no data. \
         Stopping the wrong one can end the quorum: see `sudo rusty-kv alerts`, and follow \"A copied card\" in members.md"
    );
    rejected(Reason::OtherCluster, message)
}

fn split_cluster_error(node: &Node, member: &Member, address: &Address) -> Error {
    let message = format!(
        "this board's {} does not know that token, and `cluster recover` has separated it from the cluster at \
         {address}",
        cluster_label(node, member)
    );
    rejected(Reason::OtherCluster, message)
}

/// The error for a board that was removed. It also covers a recovery, which removes all absent nodes.
fn removed_error(node: &Node, member: &Member) -> Error {
    let message = format!(
        "{} goes on without this board: it was removed, or the others had to recover from the loss of a \
         majority",
        cluster_label(node, member)
    );
    rejected(Reason::Removed, message)
}

fn no_leader_error(node: &Node, member: &Member, has_peer_answered: bool) -> Error {
    let why = if has_peer_answered {
        "which has no leader: fewer than a quorum of its boards are up"
    } else {
        "of which no other board answers"
    };
    let message =
        format!("this board belongs to {} already, {why}. Start the others", cluster_label(node, member));
    let gone = "if they are gone for good, `sudo rusty-kv cluster recover --accept-loss` goes on with what \
                this board holds";
    not_executed(Reason::NoLeader, format!("{message}; {gone}"))
}

/// The cluster's name with the start of its id, as two clusters may have the same name.
fn cluster_label(node: &Node, member: &Member) -> String {
    let id = hex::encode(&member.cluster_id[..4]);
    format!("cluster \"{}\" ({id})", node.config.cluster_name)
}

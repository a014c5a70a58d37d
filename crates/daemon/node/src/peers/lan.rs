//! mDNS on the LAN: the node announces itself and records the addresses of others. Announcements are only
//! hints; each address is then asked for its identity.
//!
//! The cluster's shared address *floats* between the boards, so a node does not announce it as its own.

use std::{
    convert::Infallible,
    net::{Ipv6Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use config::Listen;
use discovery::{Discovery, Event, PROTOCOL_VERSION, Record, Scope, Sighting, State};
use raft::NodeId;

use super::{
    clones,
    shared_name::{self, floating_address},
    split::is_namesake,
};
use crate::{
    Node,
    peers::address_book::{Address, Origin, SplitClaim},
};

const START_RETRY_PAUSE: Duration = Duration::from_secs(30);
const STATE_POLL_PERIOD: Duration = Duration::from_millis(200);
/// Pause between two checks for tunnels: one may come up after the node has started.
const TUNNEL_CHECK_PERIOD: Duration = Duration::from_secs(10);

/// Advice for the operator, shown with the names of the interfaces concerned.
pub const WITHOUT_MDNS: &str = "mDNS does not work on point-to-point interfaces, such as those of WireGuard; \
                                name other nodes there: \
     --peers HOST:PORT,..., or `sudo rusty-kv cluster join TOKEN --addr HOST:PORT`";

/// Announces this node and the shared name, and browses for other nodes. Restarts mDNS after a failure, or
/// when the scope or the floating address changes.
///
/// Runs until the node stops, and then sends a goodbye, within a second.
pub async fn announce(node: Arc<Node>, listen: SocketAddr) {
    shared_name::warn_if_address_is_own(&node);

    let mut is_logged = false;
    let mut credentials = node.tls.watch();
    loop {
        let is_closed = credentials.borrow_and_update().is_some();
        let scope = if is_closed { &node.config.network.mdns_when_closed } else { &node.config.network.mdns };
        let scope_changed = async {
            let _ = credentials.wait_for(|configs| configs.is_some() != is_closed).await;
        };
        let Some(scope) = scope.clone() else {
            tokio::select! {
                () = scope_changed => continue,
                () = node.stopped() => return,
            }
        };

        let floating = floating_address(&node);
        match Discovery::start_without(scope.clone(), floating) {
            Ok(discovery) => {
                let should_restart = tokio::select! {
                    never = warn_of_tunnels(&node, &scope) => match never {},
                    never = shared_name::announce(&node, &discovery, &scope) => match never {},
                    result = announce_and_browse(&node, &discovery, announced_address(&node, listen)) => {
                        if let Err(error) = result {
                            log::warn!(error:%; "mDNS stopped working; trying again");
                        }
                        false
                    }
                    () = scope_changed => true,
                    () = shared_name::floating_address_changed(&node, floating) => true,
                };
                discovery.shutdown().await;
                if should_restart {
                    continue;
                }
            }
            Err(error) if !is_logged => {
                log::warn!(error:%; "mDNS is not available; trying again in the background, and --peers \
                                     HOST:PORT,... does without it");
                is_logged = true;
            }
            Err(_) => {}
        }

        // mDNS has failed, or the node is stopping.
        tokio::select! {
            () = tokio::time::sleep(START_RETRY_PAUSE) => {}
            () = node.stopped() => return,
        }
    }
}

/// Warns the operator if mDNS does not work on an interface that the configuration names. The node would wait
/// there for others in vain.
async fn warn_of_tunnels(node: &Node, scope: &Scope) -> Infallible {
    let mut checks = tokio::time::interval(TUNNEL_CHECK_PERIOD);
    while let Scope::Named(_) = scope {
        checks.tick().await;
        let tunnels = scope.tunnels();
        if node.unformed.set_tunnels(&tunnels) && !tunnels.is_empty() {
            log::warn!(interfaces = tunnels.as_str(); "{WITHOUT_MDNS}");
        }
    }
    std::future::pending().await
}

/// The address where others reach this node.
fn announced_address(node: &Node, listen: SocketAddr) -> SocketAddr {
    match node.listen() {
        Listen::Loopback => listen,
        Listen::Any => SocketAddr::new(Ipv6Addr::UNSPECIFIED.into(), listen.port()),
    }
}

/// Keeps this node's announcement current, and adds the addresses that others announce to the address book.
/// Returns `Ok` when the node stops or the browser ends.
async fn announce_and_browse(
    node: &Arc<Node>,
    discovery: &Discovery,
    listen: SocketAddr,
) -> Result<(), discovery::Error> {
    let mut browser = discovery.browse().including_own_id();
    let mut announced = own_record(node);
    discovery.announce(&announced, listen)?;

    let mut poll = tokio::time::interval(STATE_POLL_PERIOD);
    let mut formed = node.formed();
    loop {
        tokio::select! {
            event = browser.next() => match event {
                Some(Event::Seen(Sighting { record, addresses })) if is_namesake(node, record.cluster_name.as_str(), record.cluster_id) => {
                    let id = NodeId(record.node_id);
                    let claim = SplitClaim { id, name: record.node_name.to_string(), is_certified: false };
                    for address in addresses {
                        node.book.split.suspect(address.into(), claim.clone(), Instant::now());
                    }
                }
                // Nodes of clusters with other names are ignored.
                Some(Event::Seen(Sighting { record, .. })) if node.is_other_cluster(record.cluster_name.as_str(), record.cluster_id) => {}
                Some(Event::Seen(sighting)) if sighting.record.node_id == node.id.0 => {
                    clones::suspect_announced_addresses(node, sighting.addresses);
                }
                Some(Event::Seen(sighting)) => {
                    let addresses: Vec<_> = sighting.addresses.into_iter().map(Address::from).collect();
                    for address in &addresses {
                        node.book.suggest(address.clone(), Origin::Heard);
                    }
                    if sighting.record.cluster_id.is_some() {
                        node.book.record_announcement(NodeId(sighting.record.node_id), &addresses);
                    }
                }
                // A goodbye never removes a node: a member that stops announcing itself is still a member.
                Some(Event::Gone(_)) => {}
                None => return Ok(()),
            },
            _ = poll.tick(), if node.member().is_none() => {
                let current = own_record(node);
                if current != announced {
                    discovery.update(&current)?;
                    announced = current;
                }
            }
            _ = formed.changed() => {
                announced = own_record(node);
                discovery.update(&announced)?;
            }
            () = node.stopped() => return Ok(()),
        }
    }
}

/// Returns the mDNS record that describes this node now.
fn own_record(node: &Node) -> Record {
    let state = match (node.member().is_some(), node.unformed.has_promised()) {
        (true, _) => State::Formed,
        (false, true) => State::Promised,
        (false, false) => State::Blank,
    };

    Record {
        protocol_version: PROTOCOL_VERSION,
        cluster_name: node.config.cluster_name.clone(),
        cluster_id: node.member().map(|member| member.cluster_id),
        node_id: node.id.0,
        node_name: node.config.node_name.clone(),
        state,
        board_hint: node.board,
    }
}

//! Detects a *clone*: a running copy of this node's card. A clone is only reported: the alert says which
//! board the owner may stop.
//!
//! A clone is confirmed when a probe is answered with this node's id but a different boot nonce. Moving the
//! card or restarting the node raises no false alarm, because the old process no longer answers. Nor does a
//! second network interface: this process answers there, with its own nonce.

use std::{net::SocketAddr, sync::Arc, time::Instant};

use proto::v1::ClonedCard;
use tokio::net::UdpSocket;

use super::locate::probe;
use crate::{
    Node,
    peers::address_book::{Address, Unconfirmed},
};

/// Marks for probing the addresses that were announced with this node's id, except for its own.
pub(super) fn suspect_announced_addresses(node: &Node, addresses: Vec<SocketAddr>) {
    let interfaces = if_addrs::get_if_addrs().unwrap_or_default();
    for address in addresses {
        let is_local = interfaces.iter().any(|interface| interface.ip() == address.ip());
        if !is_local || address.port() != node.config.port {
            node.book.clones.suspect(address.into(), (), Instant::now());
        }
    }
}

/// Probes the addresses where a clone is suspected, and records a confirmed one. Runs as long as the node,
/// and sleeps while there is no suspect.
pub async fn watch_for_clones(node: Arc<Node>) {
    tokio::select! {
        () = node.book.clones.keep_probing(|address, ()| find_clone(&node, address)) => {}
        () = node.stopped() => {}
    }
}

/// Checks that a clone answers at `address`. Another node there refutes nothing, because a shared address moves
/// between boards.
async fn find_clone(node: &Arc<Node>, address: Address) -> Result<ClonedCard, Unconfirmed> {
    if !probe(node, &address).await.is_some_and(|other| node.is_cloned_by(&other)) {
        return Err(Unconfirmed::NoAnswer);
    }

    let own_address = own_address_towards(&address, node.config.port).await.unwrap_or_default();
    if node.book.clones.proven(Instant::now()).is_empty() {
        log::warn!(address:%; "a copy of this board's card is running; see `rusty-kv alerts`");
    }
    Ok(ClonedCard { own_address, other_address: address.to_string() })
}

/// Returns `ip:port` of this node on the route to `other`; `None` if that cannot be determined.
async fn own_address_towards(other: &Address, port: u16) -> Option<String> {
    let other = tokio::net::lookup_host(other.to_string()).await.ok()?.next()?;
    // Connecting a UDP socket sends nothing, and lets the kernel choose the source address.
    let socket = UdpSocket::bind(if other.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await.ok()?;
    socket.connect(other).await.ok()?;
    Some(SocketAddr::new(socket.local_addr().ok()?.ip(), port).to_string())
}

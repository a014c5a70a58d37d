//! Checks whether new settings would work on this board. The checks change nothing.
//!
//! An *objection* is a reason against a setting. `--force` overrides it, unless it is *final*.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};

use config::Config;
use proto::v1::{SharedSettings, check_settings_response::Objection};
use tokio::net::TcpSocket;

use super::arp;
use crate::{
    Node,
    cluster::live_settings::ftp_listener,
    net::subnet::{self, UnusableAddress},
};

/// Returns this board's objections; with `force`, only the final ones. The others do not say which board
/// objects, so that equal ones can be merged.
pub async fn objections(node: &Node, settings: SharedSettings, force: bool) -> Vec<Objection> {
    let settings = settings.enabled();
    let board = node.config.node_name.as_str();
    let address = settings.address().parse().ok();

    if let Some(address) = address.filter(|address| is_own(*address)) {
        return vec![own_address(address, board)];
    }
    if force {
        return Vec::new();
    }

    let mut reasons = Vec::new();
    if let Some(address) = address {
        reasons.extend(address_problem(node, address).await);
    }
    if settings.name().eq_ignore_ascii_case(board) {
        reasons.push(format!("{board} is the name of a board"));
    }
    if let Some(port) = settings.ftp_port.and_then(|port| port.try_into().ok()) {
        reasons
            .extend(port_problem(node, port).map(|why| format!("FTP cannot listen on port {port}: {why}")));
    }

    reasons.into_iter().map(|why| Objection { why, is_final: false }).collect()
}

/// Returns the final objection to using a board's own address as the shared one.
pub(super) fn own_address(address: Ipv4Addr, board: &str) -> Objection {
    Objection { why: format!("{address} is {board}'s own address"), is_final: true }
}

/// Returns whether this board has the address as its own, rather than as the holder of the shared address.
fn is_own(address: Ipv4Addr) -> bool {
    let assigned = subnet::assigned().unwrap_or_default();
    // A tunnel's address looks like one that keepalived has assigned, but is in none of the board's subnets.
    assigned.iter().any(|own| own.ip == address) && subnet::interface(address, &assigned).is_err()
}

/// Returns why `address` cannot be the shared address here; `None` if no problem is found.
async fn address_problem(node: &Node, address: Ipv4Addr) -> Option<String> {
    let assigned = subnet::assigned().ok()?;
    match subnet::interface(address, &assigned) {
        Err(UnusableAddress::NoSubnet) => {
            Some(format!("{address} is outside the subnet ({})", subnet::describe(&assigned)))
        }
        Err(unusable) => Some(format!("{address} is unusable: {unusable}")),
        // A known address is no typo, and the ARP table may still name a dead holder. The address service
        // checks for other devices before it takes the address.
        Ok(_) if node.settings.knows_address(address) => None,
        Ok(_) => {
            let mac = arp::other_device(address, |ip| node.book.has_node_at(ip.into())).await?;
            Some(format!(
                "{address} is taken by another device ({mac}; if that has just left, try again in a minute)"
            ))
        }
    }
}

/// Returns why FTP cannot listen on `port` here; `None` if it can, or if this board has its own FTP setting.
fn port_problem(node: &Node, port: u16) -> Option<String> {
    let is_listening = node.settings.ftp_port() == Some(port) && node.settings.ftp_problem().is_none();
    if is_listening || node.settings.own().ftp_port.is_some() {
        return None;
    }

    own_use_of(&node.config, port).or_else(|| {
        let error = try_bind(ftp_listener(&node.config.network, node.listen(), port)).err()?;
        Some(match error.kind() {
            io::ErrorKind::AddrInUse => "it is in use".into(),
            io::ErrorKind::PermissionDenied => "ports below 1024 need a privilege that its node lacks".into(),
            _ => error.to_string(),
        })
    })
}

/// Returns a reason if another listener of this node needs the port. The cluster's FTP must then leave the
/// port alone, even while it is free.
pub fn own_use_of(config: &Config, port: u16) -> Option<String> {
    if config.network.ftp_passive_ports.contains(&port) {
        return Some("it is in use for passive transfers (network.ftp_passive_ports)".into());
    }

    let listeners = [
        ("gRPC", Some(config.port)),
        ("HTTP", config.network.http.map(|listener| listener.port())),
        ("metrics", config.network.metrics.map(|listener| listener.port())),
    ];
    let (protocol, _) = listeners.into_iter().find(|(_, used)| *used == Some(port))?;
    Some(format!("it is in use for {protocol}"))
}

/// Tests whether the address can be bound. The socket does not listen, so it obstructs no other attempt.
fn try_bind(address: SocketAddr) -> io::Result<()> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)
}

//! The addresses at which users reach the boards over HTTP. These are hints: other boards are assumed to use
//! this node's port, and an address need not be reachable from where the user is.

use std::net::{IpAddr, SocketAddr};

use discovery::{Peer, Scope};
use if_addrs::get_if_addrs;
use raft::NodeId;

use super::shared_name::shared_address;
use crate::Node;

/// Returns `host:port` of the whole cluster if it has one, of this node, and then of the other members. A
/// listener on one specific address gives only that address. Empty if this node does not serve HTTP.
pub fn http_addresses(node: &Node) -> Vec<String> {
    let Some(http) = node.config.network.http else { return Vec::new() };
    if !http.ip().is_unspecified() {
        // The others have different addresses, or listen on their own loopback.
        return vec![http.to_string()];
    }

    let hosts = shared_host(node).into_iter().chain([own_host(node)]).chain(hosts_of_others(node));
    hosts.map(|host| Peer { host, port: http.port() }.to_string()).collect()
}

/// Returns the `host:port` to enter in a camera for one of this node's listeners.
pub fn public_address(node: &Node, listener: SocketAddr) -> String {
    if listener.ip().is_unspecified() {
        Peer { host: public_host(node), port: listener.port() }.to_string()
    } else {
        listener.to_string()
    }
}

/// The host of the whole cluster if it has one, else this board's.
pub fn public_host(node: &Node) -> String {
    shared_host(node).unwrap_or_else(|| own_host(node))
}

/// Returns the host of the whole cluster: the shared address, which every device can use, or else the shared
/// name, if other machines resolve it to this cluster.
fn shared_host(node: &Node) -> Option<String> {
    let network = &node.config.network;
    let scope = if node.tls.current().is_some() { &network.mdns_when_closed } else { &network.mdns };
    let is_name_usable = scope.as_ref().is_some_and(|scope| *scope != Scope::Loopback)
        && node.settings.name_status().conflict.is_none();

    let shared = node.settings.shared();
    let name = if is_name_usable { shared.name.as_ref().map(|name| format!("{name}.local")) } else { None };
    shared.address.map(|address| address.to_string()).or(name)
}

/// The host at which other machines reach this board.
fn own_host(node: &Node) -> String {
    preferred_host(own_hosts(shared_address(node)))
        .unwrap_or_else(|| format!("{}.local", node.config.node_name))
}

/// Returns this board's addresses in networks that may have other machines, except for `shared`.
fn own_hosts(shared: Option<IpAddr>) -> impl Iterator<Item = String> {
    let interfaces = get_if_addrs().unwrap_or_default().into_iter();
    let in_lan = interfaces
        .filter(|interface| interface.is_oper_up() && Scope::Lan.admits(&interface.name, interface.ip()));
    in_lan.map(|interface| interface.ip()).filter(move |ip| Some(*ip) != shared).map(|ip| ip.to_string())
}

/// Returns the `host:port` at which a member serves HTTP, never the shared one; `None` if it is unknown or
/// HTTP is off. `port` is the member's HTTP port if it has reported one, where 0 means off.
pub fn http_address_of(node: &Node, id: NodeId, port: Option<u16>) -> Option<String> {
    if port == Some(0) {
        return None;
    }
    let http = node.config.network.http?;

    if http.ip().is_unspecified() {
        let host = if id == node.id { own_host(node) } else { host_of(node, id)? };
        return Some(Peer { host, port: port.unwrap_or(http.port()) }.to_string());
    }

    // In a cluster on one machine, only the ports differ.
    let is_local = |address: String| address.parse::<SocketAddr>().is_ok_and(|at| at.ip().is_loopback());
    let is_here = node.book.addresses_of(id).iter().any(|at| is_local(at.to_string()));
    if http.ip().is_loopback() && is_here {
        port.map(|port| SocketAddr::new(http.ip(), port).to_string())
    } else {
        None
    }
}

/// One host for each other member that was found.
fn hosts_of_others(node: &Node) -> Vec<String> {
    let Some(member) = node.member() else { return Vec::new() };
    let status = member.engine.status();
    let others = status.membership.members().filter(|id| *id != node.id);
    others.filter_map(|id| host_of(node, id)).collect()
}

fn host_of(node: &Node, id: NodeId) -> Option<String> {
    let host = |address: String| Some(address.parse::<Peer>().ok()?.host);
    preferred_host(node.book.addresses_of(id).into_iter().filter_map(|at| host(at.to_string())))
}

/// Picks the host to show for a node: one that is valid from every machine, and preferably usable in a URL as
/// is.
fn preferred_host(hosts: impl Iterator<Item = String>) -> Option<String> {
    let is_routable = |host: &String| match host.parse::<IpAddr>() {
        Ok(IpAddr::V6(ip)) => !ip.is_loopback() && !ip.is_unicast_link_local(),
        Ok(IpAddr::V4(ip)) => !ip.is_loopback() && !ip.is_link_local(),
        // A link-local address with its interface means something only on one machine.
        Err(_) => !host.contains('%'),
    };
    // Certificates for https cover only private addresses.
    let is_certified = |host: &String| host.parse().is_ok_and(trust::is_private_address);
    hosts.filter(is_routable).min_by_key(|host| (host.contains(':'), !is_certified(host)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_shown_works_from_another_machine() {
        let preferred_host = |hosts: &[&str]| preferred_host(hosts.iter().map(ToString::to_string));
        assert_eq!(preferred_host(&["fd00::5", "192.168.1.5", "pi2"]).as_deref(), Some("192.168.1.5"));
        assert_eq!(preferred_host(&["fe80::5", "fd00::5"]).as_deref(), Some("fd00::5"));
        assert_eq!(preferred_host(&["127.0.0.1", "::1", "fe80::5%2", "169.254.7.7"]), None);
        assert_eq!(preferred_host(&["pi2.local", "100.64.0.5", "10.0.0.5"]).as_deref(), Some("10.0.0.5"));
        assert_eq!(preferred_host(&[]), None);
    }
}

//! Chooses the address that a table shows for a member: if possible, one that also works from other machines.
//!
//! A view lists first the address at which a member answered. For root on a board that is loopback, and it may be
//! link-local for the others. JSON output keeps that order.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use discovery::{Peer, Scope};
use tokio::{net::TcpStream, time::timeout};

use crate::input::settings::Settings;
use client::view::{ClusterView, MemberView};

/// Longest wait for a connection within this machine, which a firewall may drop.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// From where an address works, the most useful first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum AddressScope {
    Network,
    Link,
    Machine,
}

/// Puts the address to show first in each member's list.
pub async fn choose(view: &mut ClusterView, settings: &Settings) {
    let own_port = |member: &MemberView| {
        let peer: Peer = member.status.as_ref().and(member.addresses.first())?.parse().ok()?;
        // A loopback address that the user has given may be a tunnel to another machine.
        (settings.peers.is_none() && scope_of(&peer.to_string()) == AddressScope::Machine)
            .then_some(peer.port)
    };
    let own_ports: Vec<Option<u16>> = view.members.iter().map(own_port).collect();

    sort_reported(view);

    // If this machine's node still has no network address, try the machine's interfaces.
    for (member, port) in view.members.iter_mut().zip(own_ports) {
        if let Some(port) = port
            && member.addresses.iter().all(|address| scope_of(address) != AddressScope::Network)
            && let Some(address) = own_address(member, port).await
        {
            member.addresses.insert(0, address.to_string());
        }
    }
}

/// Adds the addresses that the other members report for each member, and sorts the most useful first. A node
/// does not list its own addresses.
fn sort_reported(view: &mut ClusterView) {
    let statuses = view.members.iter().filter_map(|member| member.status.as_ref());
    let listed: Vec<_> = statuses.flat_map(|status| status.members.clone()).collect();
    for member in &mut view.members {
        let reported = listed.iter().filter(|listed| listed.node_id == member.node_id);
        member.addresses.extend(reported.flat_map(|listed| listed.addresses.clone()));

        // Within a scope, the address that answered stays first, and IPv6 addresses come last.
        let first = member.addresses.first().cloned();
        member.addresses.sort_by_key(|address| {
            (scope_of(address), Some(address) != first.as_ref(), address.starts_with('['))
        });
    }
}

/// Picks a network address of this machine, preferably IPv4, and never the one that the boards share. Returns
/// it only if it accepts a connection on `port`.
async fn own_address(member: &MemberView, port: u16) -> Option<SocketAddr> {
    let shared_ip = member.status.as_ref()?.shared.as_ref().and_then(|shared| shared.address.parse().ok());
    let interfaces = if_addrs::get_if_addrs().ok()?.into_iter();
    let address = interfaces
        .filter(|interface| interface.is_oper_up() && Scope::Lan.admits(&interface.name, interface.ip()))
        .map(|interface| SocketAddr::new(interface.ip(), port))
        .filter(|address| {
            Some(address.ip()) != shared_ip && scope_of(&address.to_string()) == AddressScope::Network
        })
        .min_by_key(SocketAddr::is_ipv6)?;

    timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await.ok()?.ok().map(|_| address)
}

/// Classifies an address of the form `host:port`, where an IPv6 host is in brackets and may have a zone.
fn scope_of(address: &str) -> AddressScope {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    match host.split('%').next().unwrap_or(host).parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(ip) if ip.is_loopback() => AddressScope::Machine,
        Ok(IpAddr::V4(ip)) if ip.is_link_local() => AddressScope::Link,
        Ok(IpAddr::V6(ip)) if ip.is_unicast_link_local() => AddressScope::Link,
        Err(_) if host == "localhost" => AddressScope::Machine,
        _ => AddressScope::Network,
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::{Member, Role, StatusResponse};

    use super::*;
    use client::Survey;

    /// The address shown for the leader, which answered at `asked`, and which its follower knows at `reported`.
    fn shown(asked: &str, reported: &[&str]) -> String {
        let status = |node_id, role: Role, addresses: &[&str]| {
            let addresses = addresses.iter().map(ToString::to_string).collect();
            let member = |node_id, addresses| Member { node_id, addresses, voter: true, ..Member::default() };
            StatusResponse {
                node_id,
                cluster_id: vec![7; 16].into(),
                role: role.into(),
                leader_id: 1,
                members: vec![member(1, addresses), member(2, Vec::new())],
                ..StatusResponse::default()
            }
        };
        let answers = vec![
            (asked.parse().unwrap(), status(1, Role::Leader, &[])),
            ("10.0.0.2:1".parse().unwrap(), status(2, Role::Follower, reported)),
        ];

        let mut view = ClusterView::of(&Survey { answers, silent: Vec::new() });
        sort_reported(&mut view);
        view.member(1).unwrap().addresses[0].clone()
    }

    #[test]
    fn loopback_and_link_local_addresses_come_last() {
        let all = ["[fe80::1%2]:1", "169.254.0.1:1", "[fd00::1]:1", "10.0.0.1:1"];
        assert_eq!(shown("127.0.0.1:1", &all), "10.0.0.1:1");
        assert_eq!(shown("[fe80::1]:1", &all[..3]), "[fd00::1]:1");
        assert_eq!(shown("localhost:1", &all[..1]), "[fe80::1%2]:1");
        assert_eq!(shown("127.0.0.1:1", &["127.0.0.2:1"]), "127.0.0.1:1");
        for asked in ["pi1.local:1", "[fd00::1]:1"] {
            assert_eq!(shown(asked, &all), asked);
        }
    }
}

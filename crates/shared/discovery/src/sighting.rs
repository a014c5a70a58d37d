//! A node that was seen: its record, and those of its claimed addresses that may be used.

use std::net::{IpAddr, Ipv6Addr, SocketAddr, SocketAddrV6};

use mdns_sd::{ResolvedService, ScopedIp};

use crate::interfaces::Scope;
use crate::record::{Malformed, Record, parse_hex};

/// Most addresses kept for one node. IPv4 addresses are kept first, the rest is dropped.
const ADDRESSES_LIMIT: usize = 8;

/// An unproven claim that a node answers at certain addresses.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Sighting {
    pub record: Record,
    /// Never empty. IPv4 comes first, link-local IPv6 last.
    pub addresses: Vec<SocketAddr>,
}

/// Why an announcement of our service type is not used.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("its record: {0}")]
    Record(#[from] Malformed),
    #[error("its instance name is not the id in its record")]
    Name,
    #[error("it has port 0")]
    Port,
    #[error("no address of it is within reach of this node's interfaces")]
    Unreachable,
}

/// An address, and the name and index of the interface on which it was heard.
#[derive(Clone, Debug)]
pub(crate) struct ScopedAddress {
    pub ip: IpAddr,
    pub interface: String,
    pub index: u32,
}

impl Sighting {
    /// Parses and checks a service that the mDNS daemon resolved under the instance name `instance`.
    pub(crate) fn read(
        scope: &Scope,
        instance: &str,
        service: &ResolvedService,
    ) -> Result<Sighting, Refusal> {
        let record = Record::parse(|key| service.get_property_val(key).flatten())?;

        // The instance name must be the node id, because a goodbye carries only the name and has to identify
        // the node that left.
        if parse_hex(instance, 16) != Some(record.node_id.into()) {
            return Err(Refusal::Name);
        }
        if service.port == 0 {
            return Err(Refusal::Port);
        }

        let addresses =
            usable_addresses(scope, service.port, service.addresses.iter().flat_map(scoped_addresses));
        if addresses.is_empty() { Err(Refusal::Unreachable) } else { Ok(Sighting { record, addresses }) }
    }
}

/// Pairs an address with each interface on which it was heard.
fn scoped_addresses(address: &ScopedIp) -> Vec<ScopedAddress> {
    let ip = address.to_ip_addr();
    let interfaces = match address {
        ScopedIp::V4(v4) => v4.interface_ids(),
        ScopedIp::V6(v6) => std::slice::from_ref(v6.scope_id()),
        _ => &[],
    };
    interfaces.iter().map(|id| ScopedAddress { ip, interface: id.name.clone(), index: id.index }).collect()
}

/// Returns up to `ADDRESSES_LIMIT` distinct addresses that `scope` admits, the preferred ones first.
fn usable_addresses(
    scope: &Scope,
    port: u16,
    scoped: impl Iterator<Item = ScopedAddress>,
) -> Vec<SocketAddr> {
    let mut addresses: Vec<SocketAddr> = scoped
        .filter(|scoped| scope.admits(&scoped.interface, scoped.ip))
        .filter_map(|scoped| match scoped.ip {
            IpAddr::V4(ip) => Some((ip, port).into()),
            // A link-local address is only meaningful together with its interface.
            IpAddr::V6(ip) if ip.is_unicast_link_local() => {
                (scoped.index != 0).then(|| SocketAddrV6::new(ip, port, 0, scoped.index).into())
            }
            IpAddr::V6(ip) => Some((ip, port).into()),
        })
        .collect();

    addresses.sort_by_key(|address| (rank(address.ip()), *address));
    addresses.dedup();
    addresses.truncate(ADDRESSES_LIMIT);
    addresses
}

/// Ranks an address by preference; lower is better.
fn rank(ip: IpAddr) -> u8 {
    match ip {
        IpAddr::V4(_) => 0,
        IpAddr::V6(ip) if !Ipv6Addr::is_unicast_link_local(&ip) => 1,
        IpAddr::V6(_) => 2,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(scope: Scope, scoped: &[(&str, u32, &str)]) -> Vec<String> {
        let scoped = scoped.iter().map(|(interface, index, ip)| ScopedAddress {
            ip: ip.parse().unwrap(),
            interface: interface.to_string(),
            index: *index,
        });
        usable_addresses(&scope, 50051, scoped).iter().map(SocketAddr::to_string).collect()
    }

    #[test]
    fn ipv4_first_link_local_last_and_only_with_its_interface() {
        let scoped = [
            ("wlan0", 3, "fe80::7"),
            ("wlan0", 0, "fe80::8"),
            ("wlan0", 3, "fd00::7"),
            ("wlan0", 3, "192.168.1.7"),
            ("eth0", 2, "192.168.1.7"),
        ];
        assert_eq!(
            addresses(Scope::Lan, &scoped),
            ["192.168.1.7:50051", "[fd00::7]:50051", "[fe80::7%3]:50051"]
        );
    }

    #[test]
    fn spoofed_local_addresses_are_dropped() {
        let scoped = [
            ("eth0", 2, "127.0.0.1"),
            ("eth0", 2, "::1"),
            ("eth0", 2, "0.0.0.0"),
            ("eth0", 2, "224.0.0.251"),
        ];
        for scope in [Scope::Lan, Scope::Loopback, Scope::Everywhere, Scope::Named(vec!["eth0".into()])] {
            assert!(addresses(scope.clone(), &scoped).is_empty(), "{scope:?}");
        }
    }

    #[test]
    fn addresses_per_node_are_bounded() {
        let ips: Vec<String> = (1..=200).map(|n| format!("192.168.1.{n}")).collect();
        let scoped: Vec<(&str, u32, &str)> = ips.iter().map(|ip| ("eth0", 2, ip.as_str())).collect();
        assert_eq!(addresses(Scope::Lan, &scoped).len(), ADDRESSES_LIMIT);
    }
}

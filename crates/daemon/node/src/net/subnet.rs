//! Chooses the interface for the *shared address*: the cluster's IP address, which keepalived moves between
//! boards. The node and the address service both use this module.

use std::{collections::BTreeSet, fmt, io, net::Ipv4Addr};

use if_addrs::{IfAddr, Interface};

/// Returns the IPv4 addresses of all interfaces of this board.
pub fn assigned() -> io::Result<Vec<InterfaceAddress>> {
    Ok(if_addrs::get_if_addrs()?.into_iter().filter_map(InterfaceAddress::of).collect())
}

/// An IPv4 address of this board.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InterfaceAddress {
    pub interface: String,
    pub ip: Ipv4Addr,
    pub netmask: Ipv4Addr,
    pub is_up: bool,
}

impl InterfaceAddress {
    /// Converts an entry of the system's interface list; `None` unless it is IPv4.
    fn of(entry: Interface) -> Option<InterfaceAddress> {
        let IfAddr::V4(address) = &entry.addr else { return None };
        // An address may have a label, such as eth0:1.
        let interface = entry.name.split(':').next()?.to_owned();
        Some(InterfaceAddress {
            interface,
            ip: address.ip,
            netmask: address.netmask,
            is_up: entry.is_oper_up(),
        })
    }

    /// Whether this is the shared address as keepalived assigns it, and not a board's own.
    pub fn is_shared(&self, shared: Ipv4Addr) -> bool {
        self.ip == shared && self.netmask == Ipv4Addr::BROADCAST
    }

    /// Whether a host in this subnet can have `address`, which the network and broadcast addresses rule out.
    pub fn has_host(&self, address: Ipv4Addr) -> bool {
        let network = self.ip & self.netmask;
        address & self.netmask == network && ![network, network | !self.netmask].contains(&address)
    }
}

/// Why no interface can have the address.
#[derive(Debug, PartialEq, Eq)]
pub enum UnusableAddress {
    /// No connected interface is in the address's subnet.
    NoSubnet,
    /// The named interface has the address as the board's own.
    Own(String),
    /// The address is the subnet's network or broadcast address.
    NoHost,
    /// The interface has this name, which `is_plain` rejects.
    Name(String),
}

impl fmt::Display for UnusableAddress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            UnusableAddress::NoSubnet => write!(out, "no connected interface is in its subnet"),
            UnusableAddress::Own(interface) => write!(out, "it is this board's own address on {interface}"),
            UnusableAddress::NoHost => write!(out, "it is the subnet's network or broadcast address"),
            UnusableAddress::Name(interface) => {
                write!(out, "the name of the interface {interface:?} is unusual; rename it")
            }
        }
    }
}

/// Returns the name of the connected interface in the subnet of `shared`. A cable is preferred to Wi-Fi.
pub fn interface(shared: Ipv4Addr, assigned: &[InterfaceAddress]) -> Result<String, UnusableAddress> {
    own_address(shared, assigned).map(|own| own.interface)
}

/// Returns the board's own address on the [`interface`] for `shared`.
pub fn own_address(
    shared: Ipv4Addr,
    assigned: &[InterfaceAddress],
) -> Result<InterfaceAddress, UnusableAddress> {
    let own = || assigned.iter().filter(|own| !own.is_shared(shared));
    if let Some(own) = own().find(|own| own.ip == shared) {
        return Err(UnusableAddress::Own(own.interface.clone()));
    }

    let chosen = own()
        .filter(|own| own.is_up && own.ip & own.netmask == shared & own.netmask)
        .min_by_key(|own| (own.interface.starts_with("wl"), &own.interface))
        .ok_or(UnusableAddress::NoSubnet)?;

    if !chosen.has_host(shared) {
        return Err(UnusableAddress::NoHost);
    }
    if is_plain(&chosen.interface) {
        Ok(chosen.clone())
    } else {
        Err(UnusableAddress::Name(chosen.interface.clone()))
    }
}

/// Lists the connected subnets for a message, such as `192.168.1.0/24`.
pub fn describe(assigned: &[InterfaceAddress]) -> String {
    let connected = assigned
        .iter()
        .filter(|own| own.is_up && !own.ip.is_loopback() && own.netmask != Ipv4Addr::BROADCAST);
    let subnets: BTreeSet<String> = connected
        .map(|own| format!("{}/{}", own.ip & own.netmask, own.netmask.to_bits().count_ones()))
        .collect();
    if subnets.is_empty() { "none".into() } else { Vec::from_iter(subnets).join(", ") }
}

/// Whether keepalived and `ip -batch` read this as one word, without substitutions or comments.
pub fn is_plain(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Chooses among interfaces written as `eth0 10.0.0.2/24`, with ` down` for one without a link.
    fn choose(shared: &str, board: &[&str]) -> Result<String, UnusableAddress> {
        let parse = |line: &&str| {
            let words: Vec<&str> = line.split([' ', '/']).collect();
            let netmask = Ipv4Addr::from(u32::MAX << (32 - words[2].parse::<u32>().unwrap()));
            let interface = words[0].into();
            let ip = words[1].parse().unwrap();
            InterfaceAddress { interface, ip, netmask, is_up: words.len() == 3 }
        };
        interface(shared.parse().unwrap(), &board.iter().map(parse).collect::<Vec<_>>())
    }

    #[test]
    fn interface_is_chosen_by_subnet() {
        let board = ["lo 127.0.0.1/8", "docker0 172.17.0.1/16", "wlan0 10.0.0.3/24", "eth0 10.0.4.2/22"];
        assert_eq!(choose("10.0.0.50", &board).unwrap(), "wlan0");
        assert_eq!(choose("10.0.5.255", &board).unwrap(), "eth0");
        assert_eq!(choose("10.0.1.50", &board), Err(UnusableAddress::NoSubnet));
    }

    #[test]
    fn connected_cable_is_preferred() {
        let wifi = "wlan0 10.0.0.3/24";
        assert_eq!(choose("10.0.0.50", &[wifi, "xeth 10.0.0.2/24"]).unwrap(), "xeth");
        assert_eq!(choose("10.0.0.50", &[wifi, "eth0 10.0.0.2/24 down"]).unwrap(), "wlan0");
    }

    #[test]
    fn held_address_is_no_subnet() {
        let held = "eth0 10.0.0.50/32";
        assert_eq!(choose("10.0.0.50", &[held, "eth0 10.0.0.2/24"]).unwrap(), "eth0");
        assert_eq!(choose("10.0.0.50", &[held]), Err(UnusableAddress::NoSubnet));
    }

    #[test]
    fn unusable_addresses_are_rejected() {
        let board = ["eth0 10.0.0.2/24", "a#b 10.0.1.2/24"];
        assert_eq!(choose("10.0.0.2", &board), Err(UnusableAddress::Own("eth0".into())));
        assert_eq!(choose("10.0.0.0", &board), Err(UnusableAddress::NoHost));
        assert_eq!(choose("10.0.0.255", &board), Err(UnusableAddress::NoHost));
        assert_eq!(choose("10.0.1.50", &board), Err(UnusableAddress::Name("a#b".into())));
    }
}

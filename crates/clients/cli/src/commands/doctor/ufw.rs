//! Parses the IPv4 rules of the firewall ufw, and tells what they do to packets from a local network. This
//! module does no I/O.
//!
//! Only rules for the whole network count: a port that is open to single hosts is closed to the next camera.

use std::fmt;
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

/// The multicast group to which keepalived, which moves the shared address, sends its advertisements.
pub const VRRP_GROUP: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 18);

/// A range of IPv4 addresses that share a prefix, such as `192.168.1.0/24`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    first: Ipv4Addr,
    prefix_bits: u8,
}

impl Network {
    /// Returns the network with this prefix length that contains `address`.
    fn around(address: Ipv4Addr, prefix_bits: u8) -> Network {
        let host_mask = u32::MAX.checked_shr(prefix_bits.into()).unwrap_or(0);
        Network { first: Ipv4Addr::from_bits(address.to_bits() & !host_mask), prefix_bits }
    }

    /// Parses `ADDRESS/BITS`, or a single address.
    fn parse(text: &str) -> Option<Network> {
        let (address, prefix_bits) = text.split_once('/').unwrap_or((text, "32"));
        Some(Network::around(address.parse().ok()?, prefix_bits.parse().ok()?))
    }

    pub fn contains(self, address: Ipv4Addr) -> bool {
        Network::around(address, self.prefix_bits) == self
    }

    /// Returns whether every address of `other` is in this network.
    fn covers(self, other: Network) -> bool {
        self.prefix_bits <= other.prefix_bits && self.contains(other.first)
    }
}

impl fmt::Display for Network {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.first, self.prefix_bits)
    }
}

/// A network that this machine is in.
#[derive(Clone, Debug)]
pub struct Subnet {
    interface: String,
    /// This machine's address in the network.
    pub own: Ipv4Addr,
    pub network: Network,
}

impl Subnet {
    pub fn new(interface: String, own: Ipv4Addr, prefix_bits: u8) -> Subnet {
        Subnet { interface, own, network: Network::around(own, prefix_bits) }
    }
}

/// An incoming packet to test against the rules.
#[derive(Clone, Copy, Debug)]
pub enum Packet {
    Tcp { to: Ipv4Addr, port: u16 },
    Vrrp,
}

/// The firewall's decision on a packet. The variants are ordered by how much it takes to let the packet in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PacketVerdict {
    Allowed,
    DeniedByDefault,
    /// A rule denies the packet. That includes `limit`, whose six connections in 30 s are too few.
    DeniedByRule,
}

/// The default policy for incoming packets, and the rules in the order in which they apply.
#[derive(Clone, Debug)]
pub struct FirewallRules {
    allows_by_default: bool,
    incoming: Vec<FirewallRule>,
}

impl FirewallRules {
    /// Parses the texts of `/etc/default/ufw` and `/etc/ufw/user.rules`.
    pub fn parse(defaults: &str, rules: &str) -> FirewallRules {
        let policy = defaults.lines().rev().find_map(|line| line.strip_prefix("DEFAULT_INPUT_POLICY="));
        FirewallRules {
            allows_by_default: policy.is_some_and(|policy| policy.contains("ACCEPT")),
            incoming: rules.lines().filter_map(FirewallRule::parse).collect(),
        }
    }

    /// Decides on a packet by the first rule that matches it for the whole subnet, or else by the default.
    pub fn verdict(&self, from: &Subnet, packet: Packet) -> PacketVerdict {
        match self.incoming.iter().find(|rule| rule.matches(from, packet)) {
            Some(rule) if rule.allows => PacketVerdict::Allowed,
            Some(_) => PacketVerdict::DeniedByRule,
            None if self.allows_by_default => PacketVerdict::Allowed,
            None => PacketVerdict::DeniedByDefault,
        }
    }
}

#[derive(Clone, Debug)]
struct FirewallRule {
    allows: bool,
    protocol: String,
    /// The destination ports; empty for any port.
    ports: Vec<RangeInclusive<u16>>,
    destination: Network,
    source: Network,
    /// The interface on which the packet must arrive; `None` for any.
    interface: Option<String>,
}

impl FirewallRule {
    /// Parses a rule, which ufw stores as `### tuple ### allow tcp 22 0.0.0.0/0 any 0.0.0.0/0 in`. Returns
    /// `None` for other lines, and for rules about forwarded or outgoing packets, or a source port.
    fn parse(line: &str) -> Option<FirewallRule> {
        let tuple = line.strip_prefix("### tuple ### ")?.split(" comment=").next()?;
        let fields: Vec<&str> = tuple.split_whitespace().collect();
        let [action, protocol, ports, destination, "any", source, .., direction] = fields[..] else {
            return None;
        };
        if action.starts_with("route:") {
            return None;
        }

        Some(FirewallRule {
            allows: action.starts_with("allow"),
            protocol: protocol.into(),
            ports: ports.split(',').filter(|ports| *ports != "any").map(port_range).collect::<Option<_>>()?,
            destination: Network::parse(destination)?,
            source: Network::parse(source)?,
            interface: direction.strip_prefix("in")?.strip_prefix('_').map(String::from),
        })
    }

    fn matches(&self, from: &Subnet, packet: Packet) -> bool {
        let (protocol, to, is_port_listed) = match packet {
            Packet::Tcp { to, port } => ("tcp", to, self.ports.iter().any(|range| range.contains(&port))),
            Packet::Vrrp => ("vrrp", VRRP_GROUP, false),
        };
        [protocol, "any"].contains(&self.protocol.as_str())
            && (is_port_listed || self.ports.is_empty())
            && self.destination.contains(to)
            && self.source.covers(from.network)
            && self.interface.as_ref().is_none_or(|name| *name == from.interface)
    }
}

/// Parses `FIRST:LAST`, or a single port.
fn port_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once(':').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::PacketVerdict::*;
    use super::*;

    #[test]
    fn first_rule_for_the_whole_network_decides() {
        let subnet = Subnet::new("eth0".into(), Ipv4Addr::new(192, 168, 1, 11), 24);
        let http = Packet::Tcp { to: subnet.own, port: 50080 };

        for (tuples, expected) in [
            ("allow tcp 22 * any * in", DeniedByDefault),
            ("allow any 50080 * any * in comment=6869", Allowed),
            ("allow_log tcp 22,50000:50080 * any 192.168.0.0/16 in_eth0", Allowed),
            ("allow tcp 50080 * any * My%20App - in", Allowed),
            ("allow any any * any 192.168.1.0/24 in", Allowed),
            ("allow any any * any 192.168.1.0/25 in", DeniedByDefault),
            ("allow any any 192.168.1.12 any * in", DeniedByDefault),
            ("allow udp 50080 * any * in", DeniedByDefault),
            ("allow any any * 53 * in", DeniedByDefault),
            ("allow any any * any * in_wg0", DeniedByDefault),
            ("allow any any * any * out", DeniedByDefault),
            ("route:deny any any * any * in;allow any any * any * in", Allowed),
            ("deny any any * any 192.168.1.66 in;allow any any * any * in", Allowed),
            ("limit tcp 50080 * any * in;allow any any * any * in", DeniedByRule),
        ] {
            let text = format!(";{tuples}").replace(';', "\n### tuple ### ").replace('*', "0.0.0.0/0");
            let rules = FirewallRules::parse("DEFAULT_INPUT_POLICY=\"DROP\"", &text);
            assert_eq!(rules.verdict(&subnet, http), expected, "{tuples}");
        }

        assert_eq!(
            FirewallRules::parse("DEFAULT_INPUT_POLICY=\"ACCEPT\"", "").verdict(&subnet, http),
            Allowed
        );
    }
}

//! Which network interfaces a node announces on and listens to.
//!
//! A board often has interfaces that reach no other board: container bridges, VPN tunnels, virtual machines.
//! An address of such an interface is worse than none, because a peer that dials it waits for a timeout or
//! reaches an unrelated container. [`Scope::admits`] is the one rule for both the interfaces used here and
//! each address heard.
//!
//! The mDNS daemon checks the interfaces every 5 seconds. When an interface comes up later (Wi-Fi) or DHCP
//! changes an address, the node is announced again there with the new address. Other nodes drop the old
//! address a second after they hear of the new one. When an interface loses its link, the nodes heard on it
//! are reported as gone.
//!
//! The daemon skips point-to-point interfaces, such as those of WireGuard and other tunnels, even if the user
//! names them. [`Scope::tunnels`] lists them.
//!
//! Limit: when the daemon starts, it joins the multicast group on every interface, then leaves it on those
//! outside the scope. The kernel reports this to the routers there with a few IGMP and MLD packets. No name,
//! query or answer is sent outside the scope.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use if_addrs::Interface;

/// Where to announce and to listen.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Scope {
    /// This machine only, at 127.0.0.1; for several nodes on one machine.
    Loopback,
    /// The interfaces with these names, even virtual ones.
    Named(Vec<String>),
    /// Every interface that may reach another board.
    Lan,
    /// `Lan` and `Loopback`; for a client that looks for any node it can reach.
    Everywhere,
}

impl Scope {
    /// The scope for interface names given by the user: no name means the LAN, only `lo` means loopback.
    pub fn from_names(names: Vec<String>) -> Scope {
        if names.is_empty() {
            Scope::Lan
        } else if names.iter().all(|name| is_loopback(name)) {
            Scope::Loopback
        } else {
            Scope::Named(names)
        }
    }

    /// Returns whether `address` may be used. The address is either this machine's own on `interface`, or one
    /// that was heard over that interface.
    pub fn admits(&self, interface: &str, address: IpAddr) -> bool {
        if address.is_unspecified() || address.is_multicast() {
            return false;
        }

        // Only IPv4 is used on loopback: each node then has one address, which exists even if IPv6 is
        // switched off.
        let loopback = is_loopback(interface) && address.is_ipv4() && address.is_loopback();
        let lan = !is_loopback(interface) && !address.is_loopback();
        match self {
            Scope::Loopback => loopback,
            Scope::Named(names) => names.iter().any(|name| name == interface) && (loopback || lan),
            Scope::Lan => lan && !is_virtual(interface),
            Scope::Everywhere => loopback || (lan && !is_virtual(interface)),
        }
    }

    /// This machine's addresses in this scope at which mDNS works now, sorted.
    pub fn addresses(&self) -> Vec<IpAddr> {
        let all = if_addrs::get_if_addrs().unwrap_or_default();
        let usable = self.up_among(&all).filter(|interface| !interface.is_p2p());
        usable.map(Interface::ip).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The point-to-point interfaces of this scope that have an address now: `wg0, tun1`. mDNS does not work
    /// on them. Empty if there are none.
    pub fn tunnels(&self) -> String {
        self.tunnels_among(&if_addrs::get_if_addrs().unwrap_or_default())
    }

    fn tunnels_among(&self, all: &[Interface]) -> String {
        let tunnels: BTreeSet<&str> = self
            .up_among(all)
            .filter(|interface| interface.is_p2p())
            .map(|tunnel| tunnel.name.as_str())
            .collect();
        tunnels.into_iter().collect::<Vec<_>>().join(", ")
    }

    /// Returns the entries of `all` that are up and in this scope. An interface has one entry per address.
    fn up_among<'a>(&self, all: &'a [Interface]) -> impl Iterator<Item = &'a Interface> {
        all.iter().filter(|interface| interface.is_oper_up() && self.admits(&interface.name, interface.ip()))
    }

    /// The interfaces of this scope that have an address now, for messages: `eth0, wlan0`. Named interfaces
    /// that have none are marked as not up.
    pub fn interfaces(&self) -> String {
        self.interfaces_among(&if_addrs::get_if_addrs().unwrap_or_default())
    }

    fn interfaces_among(&self, all: &[Interface]) -> String {
        let is_p2p_by_name: BTreeMap<&str, bool> =
            self.up_among(all).map(|interface| (interface.name.as_str(), interface.is_p2p())).collect();
        let missing = match self {
            Scope::Named(names) => names
                .iter()
                .filter(|name| !is_p2p_by_name.contains_key(name.as_str()))
                .map(|name| format!("{name} (not up)"))
                .collect(),
            _ => Vec::new(),
        };

        let describe = |(name, is_p2p): (&str, bool)| {
            if is_p2p { format!("{name} (point-to-point: no mDNS)") } else { String::from(name) }
        };
        let descriptions: Vec<String> = is_p2p_by_name.into_iter().map(describe).chain(missing).collect();
        if descriptions.is_empty() { "none is up".to_string() } else { descriptions.join(", ") }
    }
}

/// Name prefixes of virtual interfaces, such as those of containers, virtual machines and VPNs.
const VIRTUAL_PREFIXES: [&str; 18] = [
    "docker",
    "br-",
    "veth",
    "podman",
    "cni",
    "flannel",
    "cali",
    "kube",
    "lxc",
    "lxd",
    "virbr",
    "vnet",
    "tun",
    "tap",
    "wg",
    "tailscale",
    "zt",
    "dummy",
];

fn is_virtual(interface: &str) -> bool {
    VIRTUAL_PREFIXES.iter().any(|prefix| interface.starts_with(prefix))
}

/// `lo` on Linux, `lo0` on macOS.
fn is_loopback(interface: &str) -> bool {
    matches!(interface, "lo" | "lo0")
}

#[cfg(test)]
mod tests {
    use super::*;

    const LO: (&str, &str) = ("lo", "127.0.0.1");
    const LO_V6: (&str, &str) = ("lo", "::1");
    const ETH: (&str, &str) = ("eth0", "192.168.1.5");
    const WIFI_V6: (&str, &str) = ("wlan0", "fe80::1");
    const DOCKER: (&str, &str) = ("docker0", "172.17.0.1");
    const LYING: (&str, &str) = ("eth0", "127.0.0.1");
    const ALL: [(&str, &str); 6] = [LO, LO_V6, ETH, WIFI_V6, DOCKER, LYING];

    fn admitted(scope: Scope) -> Vec<(&'static str, &'static str)> {
        ALL.into_iter()
            .filter(|(interface, address)| scope.admits(interface, address.parse().unwrap()))
            .collect()
    }

    fn named(names: &[&str]) -> Scope {
        Scope::from_names(names.iter().map(|name| name.to_string()).collect())
    }

    #[test]
    fn each_scope_has_its_interfaces() {
        assert_eq!(admitted(Scope::Loopback), [LO]);
        assert_eq!(admitted(Scope::Lan), [ETH, WIFI_V6]);
        assert_eq!(admitted(Scope::Everywhere), [LO, ETH, WIFI_V6]);
        assert_eq!(admitted(named(&["docker0"])), [DOCKER]);
        assert_eq!(admitted(named(&["eth0", "lo"])), [LO, ETH]);
    }

    #[test]
    fn names_as_the_user_gives_them() {
        assert_eq!(named(&[]), Scope::Lan);
        assert_eq!(named(&["lo"]), Scope::Loopback);
        assert_eq!(named(&["lo", "eth0"]), Scope::Named(vec!["lo".into(), "eth0".into()]));
    }

    #[test]
    fn software_made_interfaces_are_not_the_lan() {
        let address = "10.1.2.3".parse().unwrap();
        for name in [
            "docker0",
            "br-5f2a",
            "veth12",
            "virbr0",
            "cni0",
            "flannel.1",
            "tun0",
            "tap1",
            "wg0",
            "tailscale0",
        ] {
            assert!(!Scope::Lan.admits(name, address), "{name}");
        }
        for name in ["eth0", "end0", "wlan0", "enp1s0", "br0", "usb0"] {
            assert!(Scope::Lan.admits(name, address), "{name}");
        }
    }

    #[test]
    fn named_tunnels_are_reported() {
        let interface = |name: &str, is_p2p| {
            let (ip, netmask) = ([10, 1, 2, 3].into(), [255, 255, 255, 0].into());
            let addr =
                if_addrs::IfAddr::V4(if_addrs::Ifv4Addr { ip, netmask, prefixlen: 24, broadcast: None });
            Interface {
                name: name.into(),
                addr,
                index: None,
                mac_addr: None,
                oper_status: if_addrs::IfOperStatus::Up,
                is_p2p,
            }
        };
        let all = [
            interface("eth0", false),
            interface("wg0", true),
            interface("wg0", true),
            interface("ppp0", true),
        ];

        assert_eq!(named(&["wg0", "eth0"]).tunnels_among(&all), "wg0");
        assert_eq!(named(&["wg0", "ppp0"]).tunnels_among(&all), "ppp0, wg0");
        assert_eq!(named(&["eth0"]).tunnels_among(&all), "");
        assert_eq!(
            named(&["eth0", "wg0", "wlan0"]).interfaces_among(&all),
            "eth0, wg0 (point-to-point: no mDNS), wlan0 (not up)"
        );
    }

    #[test]
    fn a_missing_interface_is_named() {
        assert_eq!(named(&["absent0"]).interfaces(), "absent0 (not up)");
        assert_eq!(Scope::Loopback.interfaces(), "lo");
    }
}

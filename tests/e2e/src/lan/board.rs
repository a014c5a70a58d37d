//! One board of a LAN: a separate network with one Ethernet interface, whose cable leads to the bridge.

use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::cable::{Cable, Conditions};
use super::frame::Mac;
use super::namespace::Namespace;
use super::tap::open_tap;

/// The name of a board's Ethernet interface, as on a Raspberry Pi.
pub(super) const INTERFACE: &str = "eth0";

#[derive(Debug)]
pub struct Board {
    pub network: Namespace,
    pub address: Ipv4Addr,
    pub(super) mac: Mac,
    conditions: Arc<Mutex<Conditions>>,
}

impl Board {
    /// Creates a board and its cable to the bridge. No frame passes until the caller runs `Cable::carry`.
    pub(super) fn plug_in(number: u8, address: Ipv4Addr, bridge: &Namespace) -> io::Result<(Board, Cable)> {
        let network = Namespace::new()?;
        let port = format!("port{number}");
        // The second bit marks a locally administered address.
        let mac = [0x02, 0, 0, 0, 0, number];
        let cable = Cable {
            board: open_tap(&network, INTERFACE)?,
            bridge: open_tap(bridge, &port)?,
            conditions: Arc::default(),
        };

        let mac_text = format_mac(mac);
        network.ip(&format!("link set {INTERFACE} address {mac_text}\nlink set {INTERFACE} up\n"))?;
        bridge.ip(&format!("link set {port} master {} up\n", super::BRIDGE))?;

        let board = Board { network, address, mac, conditions: cable.conditions.clone() };
        board.assign_address()?;
        Ok((board, cable))
    }

    /// Changes the address, as DHCP may do. All old addresses, including those of IPv6, are gone at once.
    pub fn move_to(&mut self, address: Ipv4Addr) {
        self.address = address;
        self.network
            .ip(&format!("addr flush dev {INTERFACE}\n"))
            .and_then(|()| self.assign_address())
            .expect("an interface takes an address");
    }

    /// Takes over the interface and the address of the unused board `spare`, as `wlan0`. The conditions of `spare`
    /// then apply to that interface. As with NetworkManager, the board sends by its cable while that is up.
    pub fn add_wifi(&self, spare: &Board) -> io::Result<()> {
        let rename = format!("link set {INTERFACE} down\nlink set {INTERFACE} name wlan0\n");
        spare.network.ip(&format!("{rename}link set wlan0 netns {}\n", self.network.path()))?;

        // Each interface answers ARP only for its own address, so that an address stands for one link.
        self.network.run(|| std::fs::write("/proc/sys/net/ipv4/conf/all/arp_ignore", "1"))?;
        self.network.run(|| std::fs::write("/proc/sys/net/ipv4/conf/all/arp_announce", "2"))?;
        let address = format!("{}/{}", spare.address, super::PREFIX_BITS);
        self.network.ip(&format!("link set wlan0 up\naddr add {address} brd + dev wlan0 metric 600\n"))
    }

    /// Drops all frames from and to this board for a while.
    pub async fn drop_out(&self, duration: Duration) {
        self.conditions().unplugged = true;
        tokio::time::sleep(duration).await;
        self.conditions().unplugged = false;
    }

    pub fn disable_ipv6(&self) {
        // A kernel without IPv6 lacks the file.
        let _ = self
            .network
            .run(|| std::fs::write(format!("/proc/sys/net/ipv6/conf/{INTERFACE}/disable_ipv6"), "1"));
    }

    /// Sets the MTU at both ends of the board's cable.
    pub(super) fn set_mtu(&self, bridge: &Namespace, bytes: usize) -> io::Result<()> {
        let [.., number] = self.mac;
        bridge.ip(&format!("link set port{number} mtu {bytes}\n"))?;
        self.network.ip(&format!("link set {INTERFACE} mtu {bytes}\n"))
    }

    pub fn mac_address(&self) -> String {
        format_mac(self.mac)
    }

    /// Locks the network conditions of this board's cable. All cables stall if the guard is held for long,
    /// because one thread carries them.
    pub fn conditions(&self) -> MutexGuard<'_, Conditions> {
        self.conditions.lock().expect("no cable has panicked")
    }

    fn assign_address(&self) -> io::Result<()> {
        self.network.ip(&format!("addr add {}/{} brd + dev {INTERFACE}\n", self.address, super::PREFIX_BITS))
    }
}

fn format_mac(mac: Mac) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

//! Finds out, without any privilege, whether a device uses an IPv4 address. An empty datagram makes the
//! kernel ask by ARP, and the ARP table shows the answer. This finds even a device with a firewall.

use std::{net::Ipv4Addr, time::Duration};

use tokio::{fs, net::UdpSocket, time::sleep};

/// The kernel's ARP table. The usual path is of no use, because the node's systemd unit hides /proc/net.
const TABLE: &str = "/proc/self/net/arp";
const DISCARD_PORT: u16 = 9;
/// The pauses before each look at the table. The kernel sends three requests, a second apart, and a pause
/// ends shortly after each.
const PAUSES: [Duration; 3] = [Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(1)];

/// Returns the MAC address of a device outside the cluster that answers at `address`; `None` if there is
/// none, or the probe fails.
///
/// `address` must be in a subnet of this board. `is_board` recognizes the boards' own addresses.
pub async fn other_device(address: Ipv4Addr, is_board: impl Fn(Ipv4Addr) -> bool) -> Option<String> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await.ok()?;
    socket.send_to(&[], (address, DISCARD_PORT)).await.ok()?;

    for pause in PAUSES {
        sleep(pause).await;
        if let Some(mac) = find(&fs::read_to_string(TABLE).await.ok()?, address, &is_board) {
            return Some(mac.to_owned());
        }
    }
    None
}

/// Looks up the MAC address for `address`, unless it belongs to one of the boards. The table still names the
/// board that held the shared address last, long after that board has released it.
fn find(table: &str, address: Ipv4Addr, is_board: impl Fn(Ipv4Addr) -> bool) -> Option<&str> {
    let entries = || table.lines().filter_map(parse_resolved_entry);
    let (_, holder_mac) = entries().find(|(ip, _)| *ip == address)?;
    let is_of_board = entries().any(|(ip, mac)| mac == holder_mac && ip != address && is_board(ip));
    (!is_of_board).then_some(holder_mac)
}

/// Parses a line of the table into an IP and a MAC address; `None` for the header and unanswered requests.
fn parse_resolved_entry(line: &str) -> Option<(Ipv4Addr, &str)> {
    let columns: Vec<&str> = line.split_whitespace().collect();
    let [ip, _, flags, mac, ..] = columns[..] else { return None };
    (flags != "0x0").then_some((ip.parse().ok()?, mac))
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_answers_of_other_devices_count() {
        let table = "IP address HW type Flags HW address Mask Device
            10.0.0.2  0x1 0x2 02:00:00:00:00:02 * eth0
            10.0.0.50 0x1 0x2 02:00:00:00:00:02 * eth0
            10.0.0.51 0x1 0x0 02:00:00:00:00:07 * eth0
            10.0.0.52 0x1 0x2 02:00:00:00:00:08 * eth0";
        let find = |last| super::find(table, [10, 0, 0, last].into(), |ip| ip.octets()[3] == 2);
        assert_eq!([50, 51, 52, 53].map(find), [None, None, Some("02:00:00:00:00:08"), None]);
    }
}

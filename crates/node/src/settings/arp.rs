//! Finds out without any privilege whether a device has an address: an empty datagram makes the kernel ask by ARP, and
//! its table shows the answer. So a device with a firewall is found too.

use std::{net::Ipv4Addr, time::Duration};

use tokio::{fs, net::UdpSocket, time::sleep};

/// The node's unit hides /proc/net.
const TABLE: &str = "/proc/self/net/arp";
const DISCARD_PORT: u16 = 9;
/// The kernel sends three requests, a second apart. These pauses end shortly after each.
const PAUSES: [Duration; 3] = [Duration::from_millis(200), Duration::from_secs(1), Duration::from_secs(1)];

/// The MAC address of a device at `address`, which must be in a subnet of this board. `is_board` knows the own
/// addresses of the cluster's boards.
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

/// The table still names the board that held the address last, long after it has released it.
fn find(table: &str, address: Ipv4Addr, is_board: impl Fn(Ipv4Addr) -> bool) -> Option<&str> {
    let entries = || table.lines().filter_map(parse_resolved_entry);
    let (_, holder_mac) = entries().find(|(ip, _)| *ip == address)?;
    let is_of_board = entries().any(|(ip, mac)| mac == holder_mac && ip != address && is_board(ip));
    (!is_of_board).then_some(holder_mac)
}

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

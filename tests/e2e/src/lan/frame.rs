//! Parses the parts of an Ethernet frame that the tests need: its sender, whether it is a VRRP advertisement, and
//! whether it mentions an address.

use std::net::Ipv4Addr;

/// A hardware address.
pub type Mac = [u8; 6];

const ETHERNET_HEADER_BYTES: usize = 14;
const TYPE_IPV4: [u8; 2] = [0x08, 0x00];
const TYPE_ARP: [u8; 2] = [0x08, 0x06];
const PROTOCOL_UDP: u8 = 17;
const PROTOCOL_VRRP: u8 = 112;
const MDNS_PORT: [u8; 2] = 5353u16.to_be_bytes();

/// Returns the sender's hardware address, or all zeros if the frame is too short.
pub fn source(frame: &[u8]) -> Mac {
    frame.get(6..12).and_then(|mac| mac.try_into().ok()).unwrap_or_default()
}

/// How a VRRP advertisement is addressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Advertisement {
    Multicast,
    Unicast,
}

/// Returns `None` unless the frame is a VRRP advertisement.
pub fn advertisement(frame: &[u8]) -> Option<Advertisement> {
    if frame.get(12..ETHERNET_HEADER_BYTES)? != TYPE_IPV4
        || *frame.get(ETHERNET_HEADER_BYTES + 9)? != PROTOCOL_VRRP
    {
        return None;
    }
    // The lowest bit of the receiver's hardware address marks a group.
    Some(if frame[0] & 1 == 1 { Advertisement::Multicast } else { Advertisement::Unicast })
}

/// Whether the frame is an ARP message about `address`, is sent to or from it, or announces it by mDNS over
/// IPv4.
pub fn mentions(frame: &[u8], address: Ipv4Addr) -> bool {
    let (Some(ether_type), Some(packet)) =
        (frame.get(12..ETHERNET_HEADER_BYTES), frame.get(ETHERNET_HEADER_BYTES..))
    else {
        return false;
    };
    let address = &address.octets()[..];

    if ether_type == TYPE_ARP {
        // The IP addresses of the sender and of the target.
        return packet.get(14..18) == Some(address) || packet.get(24..28) == Some(address);
    }
    if ether_type != TYPE_IPV4 || packet.len() < 20 {
        return false;
    }

    let ip_header_bytes = usize::from(packet[0] & 0x0f) * 4;
    let is_mdns = || {
        packet[9] == PROTOCOL_UDP && packet.get(ip_header_bytes + 2..ip_header_bytes + 4) == Some(&MDNS_PORT)
    };
    let is_in_payload = || {
        packet
            .get(ip_header_bytes..)
            .is_some_and(|datagram| datagram.windows(4).any(|bytes| bytes == address))
    };
    &packet[12..16] == address || &packet[16..20] == address || (is_mdns() && is_in_payload())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: Ipv4Addr = Ipv4Addr::new(172, 17, 0, 1);
    const OTHER: [u8; 4] = [10, 0, 0, 1];

    fn frame(ether_type: [u8; 2], packet: &[u8]) -> Vec<u8> {
        [&[0xff; 6][..], &[2, 0, 0, 0, 0, 7], &ether_type, packet].concat()
    }

    /// Builds a frame that carries `text` in a UDP datagram to `port`.
    fn ipv4(from: [u8; 4], to: [u8; 4], port: u16, text: &[u8]) -> Vec<u8> {
        let head = [&[0x45, 0, 0, 0, 0, 0, 0, 0, 64, PROTOCOL_UDP, 0, 0][..], &from, &to].concat();
        frame(TYPE_IPV4, &[&head[..], &[0, 0], &port.to_be_bytes(), &[0; 4], text].concat())
    }

    #[test]
    fn parses_source() {
        assert_eq!(source(&frame(TYPE_ARP, &[])), [2, 0, 0, 0, 0, 7]);
        assert_eq!(source(b"short"), [0; 6]);
    }

    #[test]
    fn detects_mentioned_address() {
        let octets = ADDRESS.octets();
        let question = [&[0; 24][..], &octets].concat();
        for named in [
            ipv4(octets, OTHER, 80, b""),
            ipv4(OTHER, octets, 80, b""),
            ipv4(OTHER, OTHER, 5353, &[b"A ", &octets[..]].concat()),
            frame(TYPE_ARP, &question),
        ] {
            assert!(mentions(&named, ADDRESS), "{named:?}");
        }

        for silent in [
            ipv4(OTHER, OTHER, 80, &octets),
            ipv4(OTHER, OTHER, 5353, b"nothing of that kind"),
            frame(TYPE_ARP, &[0; 28]),
            frame([0x86, 0xdd], &question),
            vec![0; 5],
        ] {
            assert!(!mentions(&silent, ADDRESS), "{silent:?}");
        }
    }
}

//! How a node appears in DNS: its names, and which of the host's addresses it may claim.
//!
//! The instance name and the host name are derived from the node id, so two boards flashed with the same host
//! name never conflict over a record. Because the id is 64 random bits, names are announced without probing
//! for them first (RFC 6762, section 8.1), which would take 750 ms.

use std::net::SocketAddr;

use mdns_sd::{IfKind, IfPredicate, ServiceInfo};

use crate::record::Record;

/// The service type that nodes announce.
pub(crate) const SERVICE_TYPE: &str = "_rusty-kv._tcp.local.";

/// Builds the announcement of `record` for a node whose listener is bound to `listen`. It claims only the
/// addresses on which that listener accepts connections.
pub(crate) fn service_info(record: &Record, listen: SocketAddr) -> mdns_sd::Result<ServiceInfo> {
    let instance = instance_name(record.node_id);
    let host = format!("rusty-kv-{instance}.local.");
    let txt = record.to_txt();

    let mut info =
        ServiceInfo::new(SERVICE_TYPE, &instance, &host, (), listen.port(), &txt[..])?.enable_addr_auto();
    info.set_requires_probe(false);
    info.set_interfaces(vec![IfKind::Predicate(IfPredicate::new(move |interface| {
        listener_accepts(listen, interface.ip())
    }))]);
    Ok(info)
}

/// Returns a node's DNS-SD instance name: its id in hex. The name must be lower case, because the mDNS daemon
/// looks up its own services by lower-cased name when it repeats an announcement.
pub(crate) fn instance_name(node_id: u64) -> String {
    format!("{node_id:016x}")
}

/// Whether a listener bound to `listen` accepts connections to `address`.
fn listener_accepts(listen: SocketAddr, address: std::net::IpAddr) -> bool {
    match listen {
        SocketAddr::V4(v4) if v4.ip().is_unspecified() => address.is_ipv4(),
        SocketAddr::V6(v6) if v6.ip().is_unspecified() => true,
        _ => listen.ip() == address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_that_the_listener_answers_are_claimed() {
        for (listen, address, claimed) in [
            ("0.0.0.0:1", "192.168.1.5", true),
            ("0.0.0.0:1", "fd00::5", false),
            ("[::]:1", "192.168.1.5", true),
            ("[::]:1", "fd00::5", true),
            ("192.168.1.5:1", "192.168.1.5", true),
            ("192.168.1.5:1", "10.0.0.5", false),
        ] {
            assert_eq!(
                listener_accepts(listen.parse().unwrap(), address.parse().unwrap()),
                claimed,
                "{listen} {address}"
            );
        }
    }
}

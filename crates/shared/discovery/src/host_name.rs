//! Announces and resolves a host name in `.local` that moves between nodes.
//!
//! - It is announced without probing. A successor that still hears its predecessor would otherwise rename
//!   itself. So the caller must ask first whether another host has the name: see [`resolve`].
//! - It is withdrawn with a goodbye. If other nodes announce the same record, they answer the next query.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use mdns_sd::{HostnameResolutionEvent, ServiceInfo};

use crate::announce::instance_name;
use crate::discovery::{Discovery, engine_error};
use crate::error::Error;
use crate::interfaces::Scope;
use crate::mdns_state::MdnsState;

/// A service type that only carries the name: the mDNS daemon announces no host name without a service.
const SERVICE_TYPE: &str = "_rusty-kv-name._tcp.local.";
/// Most addresses collected for one name.
const RESOLVED_MAX: usize = 64;

/// This node's announcement of a name. Dropping it withdraws the name.
pub struct HostName {
    mdns: Arc<MdnsState>,
    host: String,
    instance: String,
    port: u16,
}

impl HostName {
    /// Prepares `label`.local for the node that listens on `port`. Nothing is sent yet.
    pub fn new(discovery: &Discovery, label: &str, node_id: u64, port: u16) -> HostName {
        HostName {
            mdns: discovery.mdns.clone(),
            host: local_host_name(label),
            instance: instance_name(node_id),
            port,
        }
    }

    /// Announces the name now and a second later, and answers queries from then on. Each address is used on
    /// the interfaces of its subnet. An empty list withdraws the name.
    pub fn announce(&self, addresses: &[IpAddr]) -> Result<(), Error> {
        if addresses.is_empty() {
            let withdrawal = self.mdns.daemon.unregister(&format!("{}.{SERVICE_TYPE}", self.instance));
            return withdrawal.map(drop).map_err(|why| engine_error(&self.mdns.scope, why));
        }

        let no_text: &[(&str, &str)] = &[];
        ServiceInfo::new(SERVICE_TYPE, &self.instance, &self.host, addresses, self.port, no_text)
            .and_then(|mut info| {
                info.set_requires_probe(false);
                self.mdns.daemon.register(info)
            })
            .map_err(|why| engine_error(&self.mdns.scope, why))
    }
}

impl Drop for HostName {
    fn drop(&mut self) {
        let _ended_already_or_busy = self.announce(&[]);
    }
}

/// Collects the addresses that are reported for `label`.local during `time`. Queries are sent after 0, 1 and
/// 3 s.
pub async fn resolve(scope: Scope, label: &str, time: Duration) -> Result<BTreeSet<IpAddr>, Error> {
    // A new daemon has an empty cache, so only hosts that answer now count.
    let discovery = Discovery::open(scope.clone(), None)?;
    let to_error = |why| engine_error(&scope, why);
    let events = discovery.mdns.daemon.resolve_hostname(&local_host_name(label), None).map_err(to_error)?;

    let mut all_addresses = BTreeSet::new();
    let collect = async {
        while let Ok(event) = events.recv_async().await {
            if let HostnameResolutionEvent::AddressesFound(_, addresses) = event {
                let slots_left = RESOLVED_MAX - all_addresses.len();
                all_addresses.extend(addresses.iter().map(|address| address.to_ip_addr()).take(slots_left));
            }
        }
    };

    // Timing out is the normal case: the events end only if the daemon stops.
    match tokio::time::timeout(time, collect).await {
        Ok(()) => Err(to_error(mdns_sd::Error::DaemonShutdown)),
        Err(_elapsed) => Ok(all_addresses),
    }
}

fn local_host_name(label: &str) -> String {
    format!("{label}.local.")
}

//! The name and the address that all boards of a cluster share.
//!
//! The shared address moves between the boards. So if one is set, HTTP and FTP must not listen on a single
//! address, and the list of peers must not contain it.

use std::net::{Ipv4Addr, SocketAddr};

use super::error::Source;
use super::formation::Formation;
use super::options::{FTP, HTTP, PEERS, SHARED_ADDRESS, SHARED_NAME, SHARED_ROUTER_ID};
use super::settings::Settings;

/// The shared name and address, under which clients reach the cluster even if a board is down.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FailoverConfig {
    /// The shared mDNS name: one label in lower case, without `.local`.
    pub name: Option<String>,
    /// The shared address, which VRRP keeps on a working board.
    pub address: Option<Ipv4Addr>,
    /// VRRP's router id, from 1 to 255. `None`: it is derived from the address.
    pub router_id: Option<u8>,
}

impl FailoverConfig {
    /// Returns the configured router id, or else one derived from the address. `None` if there is no address.
    pub fn effective_router_id(&self) -> Option<u8> {
        // The last byte is unique within a /24. VRRP has no id 0.
        let derived = match self.address?.octets()[3] {
            0 => u8::MAX,
            last => last,
        };
        Some(self.router_id.unwrap_or(derived))
    }
}

/// The keys that are set to "" on this board, which overrides the cluster's value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TurnedOff {
    pub address: bool,
    pub name: bool,
    pub ftp: bool,
}

pub fn turned_off(settings: &Settings) -> TurnedOff {
    let is_off = |key| settings.text(key) == Some("") && settings.source(key) != Source::Default;
    TurnedOff { address: is_off(&SHARED_ADDRESS), name: is_off(&SHARED_NAME), ftp: is_off(&FTP) }
}

/// Reads the shared name and address, and records an error if the listeners or peers conflict with the
/// address. Returns `None` if one of the values was rejected.
pub fn read(settings: &mut Settings, formation: &Formation) -> Option<FailoverConfig> {
    let name = Some(settings.text(&SHARED_NAME)?).filter(|name| !name.is_empty()).map(str::to_owned);
    let address: Option<Ipv4Addr> = settings.text(&SHARED_ADDRESS)?.parse().ok();
    let router_id = u8::try_from(settings.integer(&SHARED_ROUTER_ID)?).ok().filter(|id| *id > 0);

    if let Some(address) = address {
        check_listeners(settings, address);
        check_peers(settings, formation, address);
    }
    Some(FailoverConfig { name, address, router_id })
}

/// Records an error for each HTTP or FTP listener that is bound to a single address.
fn check_listeners(settings: &mut Settings, shared: Ipv4Addr) {
    for key in [&HTTP, &FTP] {
        let listener = settings.text(key).and_then(|text| text.parse::<SocketAddr>().ok());
        if let Some(listener) = listener.filter(|listener| !listener.ip().is_unspecified()) {
            let problem = format!(
                "{} = {listener} listens on one address, but {} = {shared} ({}) moves between the boards",
                key.path,
                SHARED_ADDRESS.path,
                settings.source(&SHARED_ADDRESS)
            );
            let advice = format!("set {} = \"0.0.0.0:{}\"", key.path, listener.port());
            settings.add_error(settings.source(key), problem, advice);
        }
    }
}

/// Records an error if the list of peers contains the shared address.
fn check_peers(settings: &mut Settings, formation: &Formation, shared: Ipv4Addr) {
    let Formation::Peers(peers) = formation else { return };
    if let Some(peer) = peers.iter().find(|peer| peer.to_string().starts_with(&format!("{shared}:"))) {
        let problem = format!("{} names {peer}, which is {}", PEERS.path, SHARED_ADDRESS.path);
        let advice = "name each board by its own address, and share one that no board has";
        settings.add_error(settings.source(&PEERS), problem, advice);
    }
}

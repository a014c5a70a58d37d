//! The shared address and name and the FTP port that are in effect: this board's own values, or else the
//! cluster's.
//!
//! The apply thread flushes the state and updates this copy before it reports a change as applied. So readers
//! need no disk, and a node that restarts without a quorum has the same values.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Mutex,
};

use config::{FailoverConfig, Listen, Network};
pub use proto::v1::AddressService;
use proto::v1::{RememberedSettings, SettingsReport, SharedSettings};
use replica::state::{self, Settings};
use storage::StateStore;
use tokio::sync::watch;

use crate::convert::settings::to_wire;

#[derive(Debug, Default)]
pub struct LiveSettings {
    /// This board's own values, which override the cluster's. An empty string or port 0 turns a setting off.
    own: SharedSettings,
    /// A copy of the settings in the replicated state.
    stored: watch::Sender<Settings>,
    service: Mutex<Option<AddressService>>,
    ftp_problem: Mutex<Option<String>>,
    name_status: Mutex<NameStatus>,
}

/// Whether this node announces the shared name, and whether another host has it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NameStatus {
    pub is_announced: bool,
    /// The address of a host outside the cluster that has the name.
    pub conflict: Option<IpAddr>,
}

impl LiveSettings {
    pub(crate) fn new(network: &Network) -> LiveSettings {
        let configured = SharedSettings {
            address: network.shared.address.map(|address| address.to_string()),
            name: network.shared.name.clone(),
            ftp_port: network.ftp.map(|listener| listener.port().into()),
            router_id: network.shared.router_id.map(u32::from),
        };
        let off = SharedSettings {
            address: network.turned_off.address.then(String::new),
            name: network.turned_off.name.then(String::new),
            ftp_port: network.turned_off.ftp.then_some(0),
            router_id: None,
        };

        LiveSettings { own: configured.or(off), ..LiveSettings::default() }
    }

    /// Reloads the stored settings, and notifies the subscribers if they have changed. Blocks on the disk. If
    /// the state cannot be read, the values stay as they are.
    pub(crate) fn load(&self, state: &dyn StateStore) {
        match state::settings(state) {
            Ok(new) if new != *self.stored.borrow() => drop(self.stored.send_replace(new)),
            Ok(_) => {}
            Err(error) => log::warn!(error:%; "cannot read the cluster's settings"),
        }
    }

    pub(crate) fn own(&self) -> &SharedSettings {
        &self.own
    }

    /// Subscribes to the settings in the replicated state.
    pub(crate) fn stored(&self) -> watch::Receiver<Settings> {
        self.stored.subscribe()
    }

    pub(crate) fn of_cluster(&self) -> SharedSettings {
        to_wire(&self.stored.borrow().cluster)
    }

    /// Whether the cluster stores this shared address, or remembers it from a board's files.
    pub(crate) fn knows_address(&self, address: Ipv4Addr) -> bool {
        let stored = self.stored.borrow();
        let mut all = stored.boards.iter().map(|(_, values)| values).chain([&stored.cluster]);
        all.any(|values| to_wire(values).address().parse() == Ok(address))
    }

    /// Returns this board's values, or else the cluster's, without those that are turned off.
    fn in_effect(&self) -> SharedSettings {
        self.own.clone().or(self.of_cluster()).enabled()
    }

    /// Returns the shared address, name and router id that are in effect.
    pub fn shared(&self) -> FailoverConfig {
        let values = self.in_effect();
        FailoverConfig {
            address: values.address.and_then(|text| text.parse().ok()),
            name: values.name,
            router_id: values.router_id.and_then(|id| id.try_into().ok()),
        }
    }

    /// Returns the FTP port that is in effect; `None` if FTP is off.
    pub(crate) fn ftp_port(&self) -> Option<u16> {
        self.in_effect().ftp_port?.try_into().ok()
    }

    /// Resolves once `condition` holds. It is checked now, and after each change of the settings.
    pub async fn until(&self, condition: impl Fn() -> bool) {
        let mut stored = self.stored();
        while !condition() && stored.changed().await.is_ok() {}
    }

    pub(crate) fn name_status(&self) -> NameStatus {
        *self.name_status.lock().unwrap()
    }

    /// Sets the status of the shared name, and returns the previous one.
    pub(crate) fn replace_name_status(&self, status: NameStatus) -> NameStatus {
        std::mem::replace(&mut *self.name_status.lock().unwrap(), status)
    }

    /// Returns the state of `rusty-kv-address.service` on this board.
    pub fn service(&self) -> AddressService {
        self.service.lock().unwrap().unwrap_or(AddressService::Absent)
    }

    pub fn set_service(&self, service: AddressService) {
        *self.service.lock().unwrap() = Some(service);
    }

    /// Records why FTP does not listen although it is on. `None` clears the problem.
    pub fn set_ftp_problem(&self, problem: Option<String>) {
        *self.ftp_problem.lock().unwrap() = problem;
    }

    pub(crate) fn ftp_problem(&self) -> Option<String> {
        self.ftp_problem.lock().unwrap().clone()
    }

    pub(crate) fn report(&self, problems: Vec<String>) -> SettingsReport {
        let stored = self.stored.borrow();
        let boards = stored.boards.iter();
        let remembered =
            boards.map(|(id, values)| RememberedSettings { node_id: *id, settings: Some(to_wire(values)) });
        SettingsReport {
            cluster: Some(to_wire(&stored.cluster)),
            own: Some(self.own.clone()),
            remembered: remembered.collect(),
            service: self.service().into(),
            problems,
        }
    }
}

/// Returns the address on which a node listens for the cluster's FTP port. A node that listens on loopback
/// uses its IPv4 address for HTTP, or else 127.0.0.1, so that FTP is no more exposed than HTTP.
pub(crate) fn ftp_listener(network: &Network, listen: Listen, port: u16) -> SocketAddr {
    let http = network.http.map(|http| http.ip()).filter(IpAddr::is_ipv4);
    let ip = match listen {
        Listen::Any => Ipv4Addr::UNSPECIFIED.into(),
        Listen::Loopback => http.unwrap_or(Ipv4Addr::LOCALHOST.into()),
    };
    SocketAddr::new(ip, port)
}

//! Combines [`SharedSettings`], and writes them as the flags of `rusty-kv cluster set`.

use crate::v1::{SharedEndpoint, SharedSettings};

impl SharedSettings {
    /// Fills the settings that have no value from `fallback`.
    pub fn or(self, fallback: SharedSettings) -> SharedSettings {
        SharedSettings {
            address: self.address.or(fallback.address),
            name: self.name.or(fallback.name),
            ftp_port: self.ftp_port.or(fallback.ftp_port),
            router_id: self.router_id.or(fallback.router_id),
        }
    }

    /// Keeps only the settings for which `other` has no value.
    pub fn missing_from(self, other: &SharedSettings) -> SharedSettings {
        SharedSettings {
            address: self.address.filter(|_| other.address.is_none()),
            name: self.name.filter(|_| other.name.is_none()),
            ftp_port: self.ftp_port.filter(|_| other.ftp_port.is_none()),
            router_id: self.router_id.filter(|_| other.router_id.is_none()),
        }
    }

    /// Keeps only the settings that are not turned off.
    pub fn enabled(self) -> SharedSettings {
        SharedSettings {
            address: self.address.filter(|address| !address.is_empty()),
            name: self.name.filter(|name| !name.is_empty()),
            ftp_port: self.ftp_port.filter(|port| *port != 0),
            router_id: self.router_id.filter(|id| *id != 0),
        }
    }

    /// Returns the flag of `cluster set` and its argument for each setting that has a value.
    pub fn flags(&self) -> Vec<(&'static str, String)> {
        let text = |text: &String| if text.is_empty() { "off".to_owned() } else { text.clone() };
        let number = |number: u32| if number == 0 { "off".to_owned() } else { number.to_string() };
        let all = [
            ("--shared-address", self.address.as_ref().map(text)),
            ("--shared-name", self.name.as_ref().map(text)),
            ("--ftp", self.ftp_port.map(number)),
            ("--router-id", self.router_id.map(number)),
        ];
        all.into_iter().filter_map(|(flag, value)| Some((flag, value?))).collect()
    }

    /// The command that stores these values in a cluster; `None` if there are none.
    pub fn command(&self) -> Option<String> {
        let flags: String = self.flags().iter().map(|(flag, value)| format!(" {flag} {value}")).collect();
        (!flags.is_empty()).then(|| format!("rusty-kv cluster set{flags}"))
    }
}

impl SharedEndpoint {
    /// The values that are in effect on this board, without those that are off.
    pub fn in_effect(&self) -> SharedSettings {
        let all = SharedSettings {
            address: Some(self.address.clone()),
            name: Some(self.name.clone()),
            ftp_port: Some(self.ftp_port),
            router_id: Some(self.router_id),
        };
        all.enabled()
    }

    /// The values in the board's own files and flags.
    pub fn own(&self) -> SharedSettings {
        self.settings.as_ref().and_then(|report| report.own.clone()).unwrap_or_default()
    }

    /// The cluster's values, as far as this board knows them.
    pub fn of_cluster(&self) -> SharedSettings {
        self.settings.as_ref().and_then(|report| report.cluster.clone()).unwrap_or_default()
    }
}

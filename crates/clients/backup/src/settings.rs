//! The cluster's settings in a backup. A restore only prints them, because a trial restore must not take the
//! address of the real cluster.

use proto::v1::{FreezeResponse, SharedSettings};
use serde::{Deserialize, Serialize};

use transfer::{quote::quote, text::clean};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedSettings {
    shared_address: Option<String>,
    shared_name: Option<String>,
    ftp_port: Option<u32>,
    router_id: Option<u32>,
}

impl SavedSettings {
    /// Takes the settings from a snapshot; `None` if nothing is set.
    pub fn save(snapshot: &FreezeResponse) -> Option<SavedSettings> {
        let settings = snapshot.settings.clone().filter(|settings| *settings != SharedSettings::default())?;
        let SharedSettings { address, name, ftp_port, router_id } = settings;
        Some(SavedSettings { shared_address: address, shared_name: name, ftp_port, router_id })
    }

    /// Returns the shell command that restores the settings; `None` if nothing is set. It is safe to paste,
    /// whatever the file contains.
    pub fn command(&self) -> Option<String> {
        let word = |text: &str| quote(&clean(text));
        let settings = SharedSettings {
            address: self.shared_address.as_deref().map(word),
            name: self.shared_name.as_deref().map(word),
            ftp_port: self.ftp_port,
            router_id: self.router_id,
        };
        settings.command()
    }
}

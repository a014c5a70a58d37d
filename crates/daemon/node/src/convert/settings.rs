//! Converts the settings that cameras rely on between protobuf and their stored form, which is text.

use config::{is_shared_address, is_shared_name};
use proto::v1::SharedSettings;
use replica::state::{Setting, SettingValues, Settings};

/// Converts stored settings, leaving out values that this version does not accept.
pub fn to_wire(values: &SettingValues) -> SharedSettings {
    SharedSettings {
        address: values.get(&Setting::Address).filter(|text| is_shared_address(text)).cloned(),
        name: values.get(&Setting::Name).filter(|text| is_shared_name(text)).cloned(),
        ftp_port: values.get(&Setting::FtpPort).and_then(|text| text.parse::<u16>().ok()).map(u32::from),
        router_id: values.get(&Setting::RouterId).and_then(|text| text.parse::<u8>().ok()).map(u32::from),
    }
}

pub fn from_wire(settings: SharedSettings) -> SettingValues {
    let all = [
        (Setting::Address, settings.address),
        (Setting::Name, settings.name),
        (Setting::FtpPort, settings.ftp_port.map(|port| port.to_string())),
        (Setting::RouterId, settings.router_id.map(|id| id.to_string())),
    ];
    all.into_iter().filter_map(|(setting, value)| Some((setting, value?))).collect()
}

/// The cluster's settings, with unset ones taken from the boards' own. A backup needs both, because the boards'
/// configuration files may be lost too.
pub fn for_backup(settings: &Settings) -> SharedSettings {
    let board_settings = settings.boards.iter().map(|(_, values)| to_wire(values));
    board_settings.fold(to_wire(&settings.cluster), SharedSettings::or)
}

//! What an examination has found, as plain data. The checks know nothing else.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;

use proto::v1::{ListAlertsResponse, StatusResponse};
use serde::{Deserialize, Serialize};

use super::ufw::{FirewallRules, Subnet};
use crate::alerts::AlertListResult;
use client::{Error, Survey, find::Seen};

#[derive(Clone, Debug)]
pub struct Facts {
    /// `None` if the system did not answer in time.
    pub machine: Option<MachineFacts>,
    /// `None` if this machine has no node.
    pub node: Option<LocalNode>,
    pub cluster: ClusterFacts,
    /// Every node that announces itself by mDNS; the error if none does.
    pub discovered: Result<Vec<Seen>, Error>,
}

/// Something that could not be examined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hidden {
    pub why: String,
    /// How it can be examined: a command, or empty.
    pub next: String,
}

/// Why there are no timings for a disk's writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoSyncs {
    Hidden(Hidden),
    /// The disk accepts no writes.
    Refused(String),
    /// A write did not end within this time.
    Hangs {
        waited_s: u64,
    },
}

#[derive(Clone, Debug, Default)]
pub struct MachineFacts {
    /// The name that the firmware of a small board reports: `Raspberry Pi 5 Model B Rev 1.0`.
    pub board: Option<String>,
    /// Whether this is a container. The machine around it is responsible for its clock and its power.
    pub is_container: bool,
    /// The architecture of the kernel: `aarch64`.
    pub kernel: Option<String>,
    /// The architecture of the Debian packages on this machine: `arm64`.
    pub packages: Option<String>,
    /// The features of the processor, as the kernel names them.
    pub features: BTreeSet<String>,
    pub page_bytes: u64,
    pub clock: ClockFacts,
    /// As `vcgencmd get_throttled` reports it: bits 0 and 16 mean under-voltage now and since the start, bits
    /// 3 and 19 the same for heat.
    pub throttled: Option<u32>,
    pub wifi: Vec<WifiInterface>,
    /// Whether NetworkManager keeps trying to connect to the Wi-Fi; `None` if that does not apply.
    pub reconnects: Option<bool>,
    /// The units of mirrors and backups that fail.
    pub failing_units: Vec<String>,
    /// Whether its firewall `ufw` is on.
    pub has_firewall: bool,
    /// Its rules, which only root may read.
    pub firewall_rules: Option<FirewallRules>,
    /// The IPv4 networks of its cable and Wi-Fi interfaces.
    pub subnets: Vec<Subnet>,
    /// Whether avahi-daemon lets no other program use mDNS.
    pub avahi_is_alone: bool,
    /// Whether the journal is on a disk and survives a restart; `None` if unknown, or if there is no journal.
    pub journal_is_kept: Option<bool>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockFacts {
    /// Seconds since 1970.
    pub now_s: u64,
    /// Whether a time server on the network has set it; `None` if unknown.
    pub is_synchronised: Option<bool>,
    /// Whether a service keeps it set; `None` if unknown.
    pub is_kept: Option<bool>,
}

/// An interface that is up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WifiInterface {
    pub interface: String,
    pub saves_power: Result<bool, Hidden>,
}

/// The node of this machine.
#[derive(Clone, Debug, Default)]
pub struct LocalNode {
    /// `None` if systemd knows no such service.
    pub service: Option<ServiceFacts>,
    /// The node's own report; `None` if only root may ask it.
    pub status_reply: Option<Result<StatusResponse, Error>>,
    /// The configuration in effect, or what is wrong with it; `None` if the node's program does not report
    /// it.
    pub config: Option<Result<Config, String>>,
    /// Whether a program listens on its port.
    pub port_taken: Option<bool>,
    pub disk: Option<Result<Syncs, NoSyncs>>,
    /// If the disk is short of space: the largest other files on it, with their sizes.
    pub large_files: Vec<(u64, String)>,
    /// What the cache of thumbnails takes on the disk; also 0 if that is unknown.
    pub thumbnail_bytes: u64,
}

impl LocalNode {
    pub fn has_data_in_memory(&self) -> bool {
        match (&self.status_reply, &self.config) {
            (Some(Ok(status)), _) => status.health.is_some_and(|health| health.data_in_memory),
            (_, Some(Ok(config))) => config.data_in_memory == Some(true),
            _ => false,
        }
    }

    /// The free bytes of its disk, and how many the node needs.
    pub fn space(&self) -> Option<(u64, u64)> {
        match (&self.status_reply, &self.config) {
            (Some(Ok(status)), _) => Some((status.free_bytes, status.low_mark_bytes)),
            (_, Some(Ok(config))) => config.free_bytes.zip(config.low_mark_bytes),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceFacts {
    /// `active`, `activating`, `inactive`, `failed`, ...
    pub state: String,
    /// `running`, `auto-restart`, ...
    pub detail: String,
    /// The status text that the service reports.
    pub status_text: String,
    /// The exit code of its last run.
    pub exit_code: i32,
    /// Restarts by systemd since the service was last started by hand.
    pub restarts: u64,
    pub starts_at_boot: bool,
    /// Whether its data belongs on a separate disk that is not mounted.
    pub lacks_disk: bool,
}

impl ServiceFacts {
    pub fn is_active(&self) -> bool {
        matches!(self.state.as_str(), "active" | "reloading")
    }
}

/// The exit code of `rusty-kvd` if its configuration is wrong.
pub const EXIT_CONFIG: i32 = 78;

/// The answer of `rusty-kvd --describe-config`. Later versions may add fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Config {
    pub data_dir: PathBuf,
    pub port: u16,
    pub cluster_name: String,
    pub mdns: bool,
    pub mdns_when_closed: bool,
    pub http: Option<SocketAddr>,
    pub ftp_passive_ports: Option<(u16, u16)>,
    pub free_bytes: Option<u64>,
    pub low_mark_bytes: Option<u64>,
    pub free_inodes: Option<u64>,
    pub data_in_memory: Option<bool>,
}

/// How long small writes took until the disk confirmed them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Syncs {
    pub median_ms: u64,
    pub longest_ms: u64,
}

#[derive(Clone, Debug)]
pub struct ClusterFacts {
    /// The answers of all nodes, or why no node was found.
    pub survey: Result<Survey, Error>,
    /// What the user should know about the survey besides its content.
    pub caveat: Option<String>,
    /// The logins of this user that may be meant, and what each one allows.
    pub login: Option<String>,
    /// Whether the nodes to ask were named, so that none had to be found.
    pub was_named: bool,
    /// `None` if that is unknown, as are the next four.
    pub has_cameras: Option<bool>,
    /// A heartbeat does not count, because it carries no alerts.
    pub has_receivers: Option<bool>,
    pub has_heartbeat: Option<bool>,
    pub has_mirrors: Option<bool>,
    /// Whether it has an access key with which a browser can log in.
    pub has_viewer_key: Option<bool>,
    /// The id and the error of each receiver of notifications that fails. Only administrators learn of them.
    pub failing_receivers: Vec<(u64, String)>,
    /// The buckets that have pictures, but no trash.
    pub without_trash: Vec<String>,
    /// A sentence for each mirror whose prefix has never matched a file.
    pub unmatched_mirrors: Vec<String>,
    /// The buckets that have files and no mirror.
    pub uncopied_buckets: Vec<String>,
    /// Whether it has any key; also `false` if that is unknown.
    pub has_data: bool,
    /// The nodes that do not call their clocks synchronized.
    pub unsynchronized: Vec<u64>,
    /// The HTTP and FTP ports of answering nodes that drop connections from here, by the name of the node.
    pub filtered_ports: Vec<(String, u16)>,
    /// `None` if no member of a cluster answers.
    pub alerts: Option<AlertListResult>,
}

impl ClusterFacts {
    /// The alerts, if a node has listed them.
    pub fn listed(&self) -> Option<&ListAlertsResponse> {
        self.alerts.as_ref()?.as_ref().ok()?.as_ref()
    }
}

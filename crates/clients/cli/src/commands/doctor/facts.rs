//! The facts that `doctor` has gathered, as plain data. They are the only input of the checks.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;

use proto::v1::{ListAlertsResponse, StatusResponse};
use serde::{Deserialize, Serialize};

use super::ufw::{FirewallRules, Subnet};
use crate::messages::alerts::AlertListResult;
use client::{Error, Survey, find::Seen};

/// Everything that is known about this machine, its node and the cluster.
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

/// The reason why something could not be examined, such as missing rights or a missing program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hidden {
    pub why: String,
    /// A command that makes the examination possible; empty if there is none.
    pub next: String,
}

/// Why there are no timings for a disk's writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoSyncs {
    /// The disk could not be measured, which says nothing about its health.
    Hidden(Hidden),
    /// The disk accepts no writes.
    Refused(String),
    /// A write did not end within this time.
    Hangs { waited_s: u64 },
}

/// The hardware and the operating system of this machine.
#[derive(Clone, Debug, Default)]
pub struct MachineFacts {
    /// The name that the firmware of a small board reports: `Raspberry Pi 5 Model B Rev 1.0`.
    pub board: Option<String>,
    /// Whether this is a container, whose host is responsible for the clock and the power.
    pub is_container: bool,
    /// The architecture of the kernel: `aarch64`.
    pub kernel: Option<String>,
    /// The architecture of the Debian packages on this machine: `arm64`.
    pub packages: Option<String>,
    /// The features of the processor, as the kernel names them.
    pub features: BTreeSet<String>,
    pub page_bytes: u64,
    pub clock: ClockFacts,
    /// A Raspberry Pi's bits from `vcgencmd get_throttled`: 0 and 16 mean under-voltage now and since the
    /// start, and 2 that the board is slowed down now. `None` on other machines, or if unknown.
    pub throttled: Option<u32>,
    pub wifi: Vec<WifiInterface>,
    /// Whether NetworkManager keeps trying to connect to the Wi-Fi; `None` if that does not apply.
    pub reconnects: Option<bool>,
    /// The names of the failing systemd units of mirrors and backups.
    pub failing_units: Vec<String>,
    /// Whether the firewall `ufw` is on.
    pub has_firewall: bool,
    /// The rules of `ufw`; `None` if they cannot be read, which takes root.
    pub firewall_rules: Option<FirewallRules>,
    /// The IPv4 networks of the cable and Wi-Fi interfaces.
    pub subnets: Vec<Subnet>,
    /// Whether those interfaces have IPv6 addresses, but no IPv4 address. Link-local ones do not count.
    pub has_only_ipv6: bool,
    /// Whether avahi-daemon lets no other program use mDNS.
    pub avahi_is_alone: bool,
    /// Whether the journal is on a disk and survives a restart; `None` if unknown, or if there is no journal.
    pub journal_is_kept: Option<bool>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockFacts {
    /// Seconds since 1970.
    pub now_s: u64,
    /// Whether a time server on the network has set the clock; `None` if unknown.
    pub is_synchronised: Option<bool>,
    /// Whether a service for time synchronization is enabled; `None` if unknown.
    pub is_kept: Option<bool>,
}

/// A Wi-Fi interface that is up.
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
    /// The node's own report. `None` if no socket was found: the node is stopped, or only root may see it.
    pub status_reply: Option<Result<StatusResponse, Error>>,
    /// The configuration in effect, or what is wrong with it; `None` if the node's program does not report
    /// it.
    pub config: Option<Result<Config, String>>,
    /// Whether any program listens on the node's port; `None` if unknown.
    pub port_taken: Option<bool>,
    /// The timings of test writes to the data directory; `None` without a configuration that names it.
    pub disk: Option<Result<Syncs, NoSyncs>>,
    /// The size and path of the largest other files on the disk. Empty unless the disk is short of space.
    pub large_files: Vec<(u64, String)>,
    /// The disk space that the thumbnail cache takes; also 0 if that is unknown.
    pub thumbnail_bytes: u64,
}

impl LocalNode {
    /// Returns whether the data directory is known to be in memory, where a reboot erases it.
    pub fn has_data_in_memory(&self) -> bool {
        match (&self.status_reply, &self.config) {
            (Some(Ok(status)), _) => status.health.is_some_and(|health| health.data_in_memory),
            (_, Some(Ok(config))) => config.data_in_memory == Some(true),
            _ => false,
        }
    }

    /// Returns the free bytes on the node's disk and its low mark, below which it refuses new data.
    pub fn space(&self) -> Option<(u64, u64)> {
        match (&self.status_reply, &self.config) {
            (Some(Ok(status)), _) => Some((status.free_bytes, status.low_mark_bytes)),
            (_, Some(Ok(config))) => config.free_bytes.zip(config.low_mark_bytes),
            _ => None,
        }
    }
}

/// The state of `rusty-kv.service`, as systemd reports it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceFacts {
    /// systemd's `ActiveState`: `active`, `activating`, `inactive`, `failed`, ...
    pub state: String,
    /// systemd's `SubState`: `running`, `auto-restart`, ...
    pub detail: String,
    /// The status text that the service reports.
    pub status_text: String,
    /// The exit code of its last run.
    pub exit_code: i32,
    /// Restarts by systemd since the service was last started by hand.
    pub restarts: u64,
    pub starts_at_boot: bool,
    /// Whether the node's data belongs on a separate disk that is not mounted.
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

/// The cluster as this user sees it from this machine. An `Option<bool>` is `None` if the answer is unknown.
#[derive(Clone, Debug)]
pub struct ClusterFacts {
    /// The answers of all nodes, or why no node was found.
    pub survey: Result<Survey, Error>,
    /// A remark on the limits of the survey, to be shown beside its verdict.
    pub caveat: Option<String>,
    /// A description of the user's matching logins and of what each allows; `None` if there are none.
    pub login: Option<String>,
    /// Whether the nodes to ask were named, so that none had to be found.
    pub was_named: bool,
    pub has_cameras: Option<bool>,
    /// Whether alerts are sent to any receiver. A heartbeat does not count, because it carries no alerts.
    pub has_receivers: Option<bool>,
    pub has_heartbeat: Option<bool>,
    pub has_mirrors: Option<bool>,
    /// Whether there is an access key with which a browser can log in.
    pub has_viewer_key: Option<bool>,
    /// The id and the error of each receiver of notifications that fails. Only administrators learn of them.
    pub failing_receivers: Vec<(u64, String)>,
    /// The buckets that have pictures, but no trash.
    pub without_trash: Vec<String>,
    /// The credentials whose prefix is a folder's name, each with a longer name that it reaches too.
    pub too_wide_credentials: Vec<(crate::cluster::credentials::Credential, Vec<u8>)>,
    /// A sentence for each mirror whose prefix has never matched a file.
    pub unmatched_mirrors: Vec<String>,
    /// The buckets that have files and no mirror.
    pub uncopied_buckets: Vec<String>,
    /// Whether the cluster has any key; also `false` if that is unknown.
    pub has_data: bool,
    /// The ids of the nodes that report their clocks as not synchronized.
    pub unsynchronized: Vec<u64>,
    /// The HTTP and FTP ports of answering nodes that drop connections from here, by the name of the node.
    pub filtered_ports: Vec<(String, u16)>,
    /// The result of asking for the alerts; `None` if no member of a cluster answers.
    pub alerts: Option<AlertListResult>,
}

impl ClusterFacts {
    /// Returns the alerts, or `None` if no node could list them.
    pub fn listed(&self) -> Option<&ListAlertsResponse> {
        self.alerts.as_ref()?.as_ref().ok()
    }
}

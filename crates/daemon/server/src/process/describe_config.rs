//! Prints the effective configuration for programs on the same board: `rusty-kvd --describe-config`.
//!
//! Promises:
//! - there is one TOML table on stdout. Fields are only ever added, and a value that cannot be determined is
//!   absent;
//! - the data directory is neither opened nor created, so this works at any time, even while a node starts.

use std::io::{self, Write};
use std::process::ExitCode;

use serde::Serialize;
use storage::SpaceMonitor;

use config::{Config, InMemory};

#[derive(Debug, Serialize)]
struct ConfigDescription {
    data_dir: String,
    port: u16,
    cluster_name: String,
    /// Whether the node announces itself and looks for others by mDNS.
    mdns: bool,
    /// Whether the node uses mDNS once it is a member of a closed cluster.
    mdns_when_closed: bool,
    /// The address of `/metrics`.
    metrics: Option<String>,
    /// The address for HTTP and S3.
    http: Option<String>,
    /// The address for FTP.
    ftp: Option<String>,
    /// The first and the last port for passive FTP.
    ftp_passive_ports: (u16, u16),
    /// The address that the boards share.
    shared_address: Option<String>,
    /// Free space on the disk of the data directory; absent if that directory does not exist.
    free_bytes: Option<u64>,
    /// Free space below which the node takes no new data.
    low_mark_bytes: Option<u64>,
    /// How many more files that disk can have; absent if it has no such limit.
    free_inodes: Option<u64>,
    /// Present if the data directory is in memory, and the configuration does not allow that.
    data_in_memory: Option<bool>,
}

pub fn describe(config: &Config) -> ExitCode {
    let space = SpaceMonitor::new(&config.data_dir, config.storage.low_mark_bytes).read().ok();
    let description = ConfigDescription {
        data_dir: config.data_dir.display().to_string(),
        port: config.port,
        cluster_name: config.cluster_name.to_string(),
        mdns: config.network.mdns.is_some(),
        mdns_when_closed: config.network.mdns_when_closed.is_some(),
        metrics: config.network.metrics.map(|address| address.to_string()),
        http: config.network.http.map(|address| address.to_string()),
        ftp: config.network.ftp.map(|address| address.to_string()),
        ftp_passive_ports: config.network.ftp_passive_ports.clone().into_inner(),
        shared_address: config.network.shared.address.map(|address| address.to_string()),
        free_bytes: space.map(|space| space.free_bytes),
        low_mark_bytes: space.map(|space| space.low_mark_bytes),
        free_inodes: rustix::fs::statvfs(&config.data_dir)
            .ok()
            .filter(|disk| disk.f_files > 0)
            .map(|disk| disk.f_favail),
        data_in_memory: (config.storage.in_memory != InMemory::Allowed
            && storage::is_in_memory(&config.data_dir))
        .then_some(true),
    };

    let text = toml::to_string(&description).expect("plain fields have a form");
    // The reader may have closed the pipe.
    let _ = io::stdout().write_all(text.as_bytes());
    ExitCode::SUCCESS
}

//! Every option of a node, with its default and its limits, in one table.
//!
//! Parsing, error texts, flags, `--help` and the packaged sample file are all made from this table, so that
//! all of them know the same keys.

use std::{
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    ops::RangeInclusive,
};

use discovery::{ClusterName, NodeName};

use super::value::{Kind, Rule};

/// One configurable value.
#[derive(Debug)]
pub struct Key {
    /// `section.name`, as in `node.port`.
    pub path: &'static str,
    /// The type of the value, and which values are allowed.
    pub kind: Kind,
    pub default: Default,
    /// The TOML literal that the packaged file sets in place of the default.
    pub packaged: Option<&'static str>,
    pub flag: Option<Flag>,
    /// One paragraph for the user who edits the file.
    pub doc: &'static str,
}

/// What applies if the key is not set.
#[derive(Debug)]
pub enum Default {
    /// A TOML literal.
    Fixed(&'static str),
    /// There is no fixed value. `says` describes what applies instead, and `example` is a TOML literal.
    Otherwise { says: &'static str, example: &'static str },
}

/// A command line flag. If two keys name the same flag, its text is `FIRST-SECOND`, in the table's order.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// The flag's name without the dashes.
    pub long: &'static str,
    /// The placeholder for the value in `--help`; empty for a switch.
    pub value_name: &'static str,
}

/// The sections in the order of the sample file, with what each is about.
pub static SECTIONS: [(&str, &str); 8] = [
    ("node", "This node."),
    ("cluster", "Cluster membership. Set peers or expect, not both; with neither, a new node stays pending."),
    ("network", "Listeners and discovery."),
    ("security", "Access control."),
    ("timing", "Timeouts. Use the same values on all nodes of a cluster."),
    ("storage", "Disk and memory."),
    ("limits", "Concurrency limits per node."),
    ("log", "Logging."),
];

/// All keys, section by section.
pub static KEYS: [&Key; 39] = [
    &PORT,
    &NODE_NAME,
    &DATA_DIR,
    &BOARD,
    &CLUSTER_NAME,
    &PEERS,
    &EXPECT,
    &REPLACE_AFTER_S,
    &INTERFACES,
    &MDNS,
    &METRICS,
    &HTTP,
    &HTTPS_CERTIFICATE,
    &HTTPS_KEY,
    &FTP,
    &FTP_PASSIVE_PORTS,
    &SHARED_NAME,
    &SHARED_ADDRESS,
    &SHARED_ROUTER_ID,
    &INSECURE,
    &HEARTBEAT_MS,
    &ELECTION_MIN_MS,
    &ELECTION_MAX_MS,
    &DISK_STALL_MS,
    &ALLOW_MEMORY,
    &LOW_MARK_MIB,
    &LOG_KEEP_MIB,
    &LOG_KEEP_ENTRIES,
    &BLOCK_CACHE_MIB,
    &WRITE_BUFFER_MIB,
    &THUMBNAIL_CACHE_MIB,
    &BACKGROUND_THUMBNAILS,
    &MAX_REQUESTS_QUEUED,
    &MAX_UPLOADS,
    &MAX_STREAMS_PER_CONNECTION,
    &MAX_CONNECTIONS,
    &MAX_CONNECTIONS_PER_ADDRESS,
    &COLLECT_MINUTES,
    &LOG_LEVEL,
];

pub static PORT: Key = Key {
    path: "node.port",
    kind: Kind::Integer { min: 1, max: 65_535, of: "" },
    default: Default::Fixed("50051"),
    packaged: None,
    flag: Some(Flag { long: "port", value_name: "P" }),
    doc: "The TCP port for clients and for the other nodes.",
};

pub static NODE_NAME: Key = Key {
    path: "node.name",
    kind: Kind::Text(Rule {
        says: "1 to 63 letters, digits, '.', '_' or '-'",
        holds: |text| text.parse::<NodeName>().is_ok(),
    }),
    default: Default::Otherwise { says: "the host's name", example: "\"pi1\"" },
    packaged: None,
    flag: Some(Flag { long: "name", value_name: "NAME" }),
    doc: "Display name of this node. It need not be unique: nodes are identified by id.",
};

pub static DATA_DIR: Key = Key {
    path: "node.data_dir",
    kind: Kind::Text(Rule {
        says: "a path; write a home directory out, only a shell expands ~",
        holds: is_path,
    }),
    default: Default::Otherwise {
        says: "$STATE_DIRECTORY where systemd sets it, else rusty-kv/PORT in $XDG_STATE_HOME or \
               ~/.local/state",
        example: "\"/var/lib/rusty-kv\"",
    },
    packaged: Some("\"/var/lib/rusty-kv\""),
    flag: Some(Flag { long: "data-dir", value_name: "D" }),
    doc: "Directory for all persistent data. It belongs to one node permanently; never copy it to another \
          node. A relative path is resolved from the working directory.",
};

pub static BOARD: Key = Key {
    path: "node.board",
    kind: Kind::Text(Rule {
        says: "1 to 128 printable characters",
        holds: |text| (1..=128).contains(&text.len()) && !text.contains(char::is_control),
    }),
    default: Default::Otherwise { says: "its serial number, else /etc/machine-id", example: "\"garage-3\"" },
    packaged: None,
    flag: None,
    doc: "Identifies this board after its card was replaced, so that the new node replaces the old one \
          automatically. \
          Only a keyed hash of it leaves the board.",
};

pub static REPLACE_AFTER_S: Key = Key {
    path: "cluster.replace_after_s",
    kind: Kind::Integer { min: 0, max: 31_536_000, of: "seconds" },
    default: Default::Fixed("600"),
    packaged: None,
    flag: None,
    doc: "A voter silent for this long is replaced when the same board comes back as a new node, and a \
          learner that was to become a voter \
          is replaced by another. 0: never replace automatically.",
};

pub static CLUSTER_NAME: Key = Key {
    path: "cluster.name",
    kind: Kind::Text(Rule { says: "1 to 32 characters of a-z, 0-9 and '-'", holds: is_cluster_name }),
    default: Default::Fixed("\"rusty-kv\""),
    packaged: None,
    flag: Some(Flag { long: "cluster", value_name: "NAME" }),
    doc: "Nodes form a cluster only with nodes of the same cluster name. Two clusters on one network need \
          two names.",
};

pub static PEERS: Key = Key {
    path: "cluster.peers",
    kind: Kind::List {
        rule: Rule { says: "addresses: HOST:PORT, HOST or http://HOST:PORT", holds: |_| true },
        example: "[\"10.0.0.12:50051\", \"10.0.0.13:50051\"]",
    },
    default: Default::Fixed("[]"),
    packaged: None,
    flag: Some(Flag { long: "peers", value_name: "LIST" }),
    doc: "Addresses of all other nodes, excluding this one. Exactly these nodes and this one form a \
          cluster, without mDNS. At most 6. For networks without multicast and for several nodes on one \
          machine.",
};

pub static EXPECT: Key = Key {
    path: "cluster.expect",
    kind: Kind::Integer { min: 1, max: 7, of: "nodes" },
    default: Default::Otherwise { says: "not set", example: "3" },
    packaged: None,
    flag: Some(Flag { long: "expect", value_name: "N" }),
    doc: "Form a cluster of exactly this many nodes, this one included, that find each other by mDNS. Set \
          it on each of them. Ignored once the node belongs to a cluster.",
};

pub static INTERFACES: Key = Key {
    path: "network.interfaces",
    kind: Kind::List {
        rule: Rule { says: "interface names of 1 to 15 characters", holds: is_interface },
        example: "[\"eth0\", \"wlan0\"]",
    },
    default: Default::Fixed("[]"),
    packaged: None,
    flag: Some(Flag { long: "interface", value_name: "NAME" }),
    doc: "Interfaces on which mDNS announces this node and discovers others. Empty: all LAN interfaces, \
          excluding loopback and container interfaces. \"lo\" alone restricts both discovery and listening \
          to this machine.",
};

pub static MDNS: Key = Key {
    path: "network.mdns",
    kind: Kind::Switch,
    default: Default::Fixed("true"),
    packaged: None,
    flag: None,
    doc: "Announce this node by mDNS, and find others. Required by expect; always off with peers.",
};

/// A listen address. An empty one disables the listener.
const ADDRESS: Rule = Rule {
    says: "an IP address and a port, or nothing",
    holds: |text| text.is_empty() || text.parse::<SocketAddr>().is_ok_and(|address| address.port() > 0),
};

pub static METRICS: Key = Key {
    path: "network.metrics",
    kind: Kind::Text(ADDRESS),
    default: Default::Fixed("\"\""),
    packaged: Some("\"127.0.0.1:50050\""),
    flag: None,
    doc: "The monitoring endpoint: /metrics for Prometheus, /livez and /readyz. It has no authentication, \
          and shows the names and the state of the nodes but no data. Empty: disabled.",
};

pub static HTTP: Key = Key {
    path: "network.http",
    kind: Kind::Text(ADDRESS),
    default: Default::Fixed("\"\""),
    packaged: Some("\"0.0.0.0:50080\""),
    flag: Some(Flag { long: "http", value_name: "ADDRESS" }),
    doc: "Listen address for HTTP and S3 clients (cameras, browsers, backup programs), with http and https \
          on the same port. Clients need an access key; none exists until `rusty-kv key new` creates one. \
          Empty: disabled.",
};

const OPTIONAL_PATH: Rule = Rule {
    says: "a path, or nothing; write a home directory out, only a shell expands ~",
    holds: |text| text.is_empty() || is_path(text),
};

pub static HTTPS_CERTIFICATE: Key = Key {
    path: "network.https_certificate",
    kind: Kind::Text(OPTIONAL_PATH),
    default: Default::Fixed("\"\""),
    packaged: None,
    flag: None,
    doc: "A PEM file with a certificate of your own and its chain, as certbot or `tailscale cert` writes it. \
          It is served for the names that it covers, and reloaded when it changes. Other names and addresses \
          keep the cluster's certificate. Empty: none.",
};

pub static HTTPS_KEY: Key = Key {
    path: "network.https_key",
    kind: Kind::Text(OPTIONAL_PATH),
    default: Default::Fixed("\"\""),
    packaged: None,
    flag: None,
    doc: "A PEM file with the private key of https_certificate, without a passphrase. The node's user must be \
          able to read both files. Empty: the key is in the certificate's file.",
};

pub static FTP: Key = Key {
    path: "network.ftp",
    // A socket bound to [::] cannot tell an IPv4 client the address for its data connection.
    kind: Kind::Text(Rule {
        says: "an IP address other than [::], and a port; or nothing",
        holds: |text| {
            let is_usable = |address: SocketAddr| address.port() > 0 && address.ip() != Ipv6Addr::UNSPECIFIED;
            text.is_empty() || text.parse().is_ok_and(is_usable)
        },
    }),
    default: Default::Fixed("\"\""),
    packaged: None,
    flag: Some(Flag { long: "ftp", value_name: "ADDRESS" }),
    doc: "Listen address for cameras that support only FTP, for example 0.0.0.0:50021. They log in with an \
          access key, whose secret crosses the network unencrypted, so other machines can use only access \
          keys created with --allow-http. Empty: disabled. `rusty-kv cluster set` sets this for all \
          boards; a value here, even an empty one, overrides that.",
};

pub static FTP_PASSIVE_PORTS: Key = Key {
    path: "network.ftp_passive_ports",
    kind: Kind::Text(Rule {
        says: "two ports from 1024 to 65535, FIRST-LAST",
        holds: |text| ports(text).is_some(),
    }),
    default: Default::Fixed("\"50100-50199\""),
    packaged: None,
    flag: None,
    doc: "Ports for passive FTP data connections (files and listings). Open them in the firewall too.",
};

pub static SHARED_NAME: Key = Key {
    path: "network.shared_name",
    kind: Kind::Text(Rule {
        says: "1 to 63 characters of a-z, 0-9 and '-', without .local and without '-' at either end; or \
               nothing",
        holds: |text| text.is_empty() || is_shared_name(text),
    }),
    default: Default::Fixed("\"\""),
    packaged: None,
    flag: Some(Flag { long: "shared-name", value_name: "NAME" }),
    doc: "A host name for the whole cluster: with \"cams\", cameras and browsers reach it as cams.local \
          (mDNS), whichever board is down. Use a name that no other host has. Empty: none. `rusty-kv \
          cluster set` sets this for all boards; a value here, even an empty one, overrides that.",
};

pub static SHARED_ADDRESS: Key = Key {
    path: "network.shared_address",
    kind: Kind::Text(Rule {
        says: "an IPv4 address of the boards' subnet, without a port or a prefix length; or nothing",
        holds: |text| text.is_empty() || is_shared_address(text),
    }),
    default: Default::Fixed("\"\""),
    packaged: None,
    flag: Some(Flag { long: "shared-address", value_name: "IP" }),
    doc: "An address for the whole cluster, for devices without mDNS. rusty-kv-address.service keeps it on \
          a working board. Use an address that no host has and that is outside the router's DHCP range. \
          Empty: none. `rusty-kv cluster set` sets this for all boards; a value here, even an empty one, \
          overrides that.",
};

pub static SHARED_ROUTER_ID: Key = Key {
    path: "network.shared_router_id",
    kind: Kind::Integer { min: 0, max: 255, of: "" },
    default: Default::Fixed("0"),
    packaged: None,
    flag: None,
    doc: "The VRRP router id of shared_address. Set it, to the same on every board, only if other VRRP \
          routers on the network use the derived one. 0: derived from the address.",
};

pub static INSECURE: Key = Key {
    path: "security.insecure",
    kind: Kind::Switch,
    default: Default::Fixed("false"),
    packaged: None,
    flag: Some(Flag { long: "insecure", value_name: "" }),
    doc: "Accept connections from other machines in an open cluster, without encryption or authentication: \
          anyone who can reach the port can then read, change and delete everything. A closed cluster, made \
          by `rusty-kv cluster create`, does not need it.",
};

pub static HEARTBEAT_MS: Key = Key {
    path: "timing.heartbeat_ms",
    kind: Kind::Integer { min: 5, max: 60_000, of: "milliseconds" },
    default: Default::Fixed("50"),
    packaged: Some("200"),
    flag: Some(Flag { long: "heartbeat-ms", value_name: "MS" }),
    doc: "Interval between the leader's heartbeats.",
};

pub static ELECTION_MIN_MS: Key = Key {
    path: "timing.election_min_ms",
    kind: Kind::Integer { min: 10, max: 600_000, of: "milliseconds" },
    default: Default::Fixed("150"),
    packaged: Some("1000"),
    flag: Some(Flag { long: "election-ms", value_name: "MIN-MAX" }),
    doc: "Election timeout: a node that hears from no leader starts an election after a random time between \
          election_min_ms and election_max_ms. The minimum must be at least twice the heartbeat. Slow SD \
          cards and Wi-Fi need the longer values of the packaged file.",
};

pub static ELECTION_MAX_MS: Key = Key {
    path: "timing.election_max_ms",
    kind: Kind::Integer { min: 10, max: 600_000, of: "milliseconds" },
    default: Default::Fixed("300"),
    packaged: Some("2000"),
    flag: Some(Flag { long: "election-ms", value_name: "MIN-MAX" }),
    doc: "Maximum election timeout, at least 1.2 times the minimum: the spread keeps two nodes from \
          starting an election at the same time.",
};

pub static DISK_STALL_MS: Key = Key {
    path: "timing.disk_stall_ms",
    kind: Kind::Integer { min: 100, max: 600_000, of: "milliseconds" },
    default: Default::Fixed("2000"),
    packaged: None,
    flag: None,
    doc: "A leader whose disk has not finished a write for this long, while another node's disk has, steps \
          down.",
};

pub static ALLOW_MEMORY: Key = Key {
    path: "storage.allow_memory",
    kind: Kind::Switch,
    default: Default::Fixed("false"),
    packaged: None,
    flag: None,
    doc: "Allow a data directory in memory (tmpfs, or the overlay file system of raspi-config), where a reboot \
          loses every write. Otherwise that is a critical alert, and rusty-kv.service does not start.",
};

pub static LOW_MARK_MIB: Key = Key {
    path: "storage.low_mark_mib",
    kind: Kind::Integer { min: 0, max: 1_048_576, of: "MiB" },
    default: Default::Fixed("0"),
    packaged: None,
    flag: None,
    doc: "Below this much free space on the data disk, writes and uploads are refused for lack of space; \
          deletes still work. 0: the larger of 512 MiB and 5 % of the disk, less on small disks.",
};

pub static LOG_KEEP_MIB: Key = Key {
    path: "storage.log_keep_mib",
    kind: Kind::Integer { min: 1, max: 1_048_576, of: "MiB" },
    default: Default::Fixed("256"),
    packaged: None,
    flag: None,
    doc: "How much of the Raft log is kept after it has been applied. A node that was off catches up from \
          it; one that missed more is sent the whole state. It is never more than a sixteenth of the disk.",
};

pub static LOG_KEEP_ENTRIES: Key = Key {
    path: "storage.log_keep_entries",
    kind: Kind::Integer { min: 100, max: 1_000_000_000, of: "entries" },
    default: Default::Fixed("1000000"),
    packaged: None,
    flag: None,
    doc: "Like log_keep_mib, for many small entries: whichever bound is reached first.",
};

pub static BLOCK_CACHE_MIB: Key = Key {
    path: "storage.block_cache_mib",
    kind: Kind::Integer { min: 1, max: 65_536, of: "MiB" },
    default: Default::Fixed("16"),
    packaged: None,
    flag: None,
    doc: "Memory for recently read blocks of the database.",
};

pub static WRITE_BUFFER_MIB: Key = Key {
    path: "storage.write_buffer_mib",
    kind: Kind::Integer { min: 1, max: 4_096, of: "MiB" },
    default: Default::Fixed("16"),
    packaged: None,
    flag: None,
    doc: "Memory that the database fills before it writes a table file. There are up to two such buffers.",
};

pub static THUMBNAIL_CACHE_MIB: Key = Key {
    path: "storage.thumbnail_cache_mib",
    kind: Kind::Integer { min: 0, max: 1_048_576, of: "MiB" },
    default: Default::Fixed("1024"),
    packaged: None,
    flag: None,
    doc: "Disk space for the web page's thumbnails and screen-sized pictures. It is never more than 1/32 of the \
          disk, and is freed when the disk is full. 0: no cache on the disk.",
};

pub static BACKGROUND_THUMBNAILS: Key = Key {
    path: "storage.background_thumbnails",
    kind: Kind::Switch,
    default: Default::Fixed("true"),
    packaged: None,
    flag: None,
    doc: "Make the thumbnail of each picture that a camera sends to this board, at idle priority. Otherwise it is \
          made at its first view.",
};

pub static MAX_REQUESTS_QUEUED: Key = Key {
    path: "limits.max_requests_queued",
    kind: Kind::Integer { min: 1, max: 1_048_576, of: "requests" },
    default: Default::Fixed("1024"),
    packaged: None,
    flag: None,
    doc: "Maximum number of queued requests. Further ones are rejected as \"overloaded\".",
};

pub static MAX_UPLOADS: Key = Key {
    path: "limits.max_uploads",
    kind: Kind::Integer { min: 1, max: 1_024, of: "uploads" },
    default: Default::Fixed("64"),
    packaged: None,
    flag: None,
    doc: "Maximum number of concurrent uploads of large values, each of which takes up to 1 MiB of memory. \
          Further ones wait, or are rejected as \"overloaded\".",
};

pub static MAX_STREAMS_PER_CONNECTION: Key = Key {
    path: "limits.max_streams_per_connection",
    kind: Kind::Integer { min: 1, max: 65_536, of: "streams" },
    default: Default::Fixed("256"),
    packaged: None,
    flag: None,
    doc: "Maximum number of concurrent calls per connection. Further ones wait in the client.",
};

pub static MAX_CONNECTIONS: Key = Key {
    path: "limits.max_connections",
    kind: Kind::Integer { min: 16, max: 65_536, of: "connections" },
    default: Default::Fixed("1024"),
    packaged: None,
    flag: None,
    doc: "Maximum number of client connections; other nodes have a separate limit. Further ones are closed \
          at once.",
};

pub static MAX_CONNECTIONS_PER_ADDRESS: Key = Key {
    path: "limits.max_connections_per_address",
    kind: Kind::Integer { min: 1, max: 65_536, of: "connections" },
    default: Default::Fixed("64"),
    packaged: None,
    flag: None,
    doc: "Maximum number of client connections from one address, in a closed cluster. Further ones are \
          closed at once. Other nodes, and this machine itself, are not counted.",
};

pub static COLLECT_MINUTES: Key = Key {
    path: "limits.collect_minutes",
    kind: Kind::Integer { min: 0, max: 1_440, of: "minutes" },
    default: Default::Fixed("10"),
    packaged: None,
    flag: None,
    doc: "Interval between garbage collections of unreferenced large values. 0: one second.",
};

pub static LOG_LEVEL: Key = Key {
    path: "log.level",
    kind: Kind::OneOf(&["error", "warn", "info", "debug", "trace"]),
    default: Default::Fixed("\"info\""),
    packaged: None,
    flag: Some(Flag { long: "log-level", value_name: "LEVEL" }),
    doc: "Log level. The environment variable RUST_LOG overrides it, and can set levels per module.",
};

impl Key {
    /// Returns the part of the path before the dot: `node` for `node.port`.
    pub fn section(&self) -> &'static str {
        self.split().0
    }

    /// Returns the part of the path after the dot: `port` for `node.port`.
    pub fn name(&self) -> &'static str {
        self.split().1
    }

    /// The environment variable that sets this key: `RUSTY_KV_NODE_PORT` for `node.port`.
    pub fn env(&self) -> String {
        format!("RUSTY_KV_{}", self.path.to_uppercase().replace('.', "_"))
    }

    fn split(&self) -> (&'static str, &'static str) {
        self.path.split_once('.').expect("every key stands in a section")
    }
}

/// Looks a key up by its path, `section.name`.
pub fn find(path: &str) -> Option<&'static Key> {
    KEYS.iter().copied().find(|key| key.path == path)
}

/// The keys that a flag sets: usually one, but two for a flag such as `--election-ms MIN-MAX`.
pub fn keys_of_flag(long: &str) -> impl Iterator<Item = &'static Key> {
    KEYS.iter().copied().filter(move |key| key.flag.is_some_and(|flag| flag.long == long))
}

/// The keys of a section in the table's order.
pub fn in_section(section: &str) -> impl Iterator<Item = &'static Key> {
    KEYS.iter().copied().filter(move |key| key.section() == section)
}

/// Returns whether `text` may be configured as a cluster's name. The rule is stricter than for names from
/// other nodes, so that no two names differ only in case.
fn is_cluster_name(text: &str) -> bool {
    text.parse::<ClusterName>().is_ok()
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}

/// Returns whether `text` is one lower-case label of a host name (RFC 1123), or empty.
pub fn is_shared_name(text: &str) -> bool {
    const LABEL_BYTES: usize = 63;
    text.len() <= LABEL_BYTES
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
        && !text.starts_with('-')
        && !text.ends_with('-')
}

/// Returns whether `text` is a unicast IPv4 address that another host can reach.
pub fn is_shared_address(text: &str) -> bool {
    text.parse::<Ipv4Addr>().is_ok_and(|ip| (1..224).contains(&ip.octets()[0]) && !ip.is_loopback())
}

/// Parses the port range `FIRST-LAST`. Returns `None` if it is invalid or contains a privileged port.
pub fn ports(text: &str) -> Option<RangeInclusive<u16>> {
    const UNPRIVILEGED: u16 = 1_024;
    let (first, last) = text.split_once('-')?;
    let (first, last) = (first.parse().ok()?, last.parse().ok()?);
    (UNPRIVILEGED <= first && first <= last).then_some(first..=last)
}

/// Returns whether `text` is usable as a path. `~` for the home directory is not: only a shell expands it.
fn is_path(text: &str) -> bool {
    !text.is_empty() && !text.contains('\0') && text != "~" && !text.starts_with("~/")
}

/// Returns whether `text` can name a network interface. Linux allows 15 bytes: `IFNAMSIZ` less the closing
/// zero.
fn is_interface(text: &str) -> bool {
    (1..=15).contains(&text.len()) && text.chars().all(|c| c.is_ascii_graphic() && c != '/' && c != ',')
}

//! The configuration of a node.
//!
//! There are several layers, and later ones override earlier ones: built-in defaults, one TOML file, the
//! files of `conf.d` beside it in name order, the environment, flags. [`KEYS`] is the one list of what can be
//! set. This crate turns the layers into a [`Config`] in which every value is allowed, so that no later code
//! has to check again.
//! - All errors are reported at once, each with its location. Only checks across keys may be skipped after
//!   another error.
//! - An unknown key is an error: a misspelt limit must not silently have no effect.
//! - A wrong value is an error even if a later layer overrides it.
//! - Nothing here touches the network or creates a file.
//!
//! Not covered are what a node does with the configuration, and checks that only a running node can make,
//! such as whether an interface exists.

mod data_dir;
mod did_you_mean;
mod env;
mod error;
mod failover;
mod file;
mod flag;
mod formation;
mod host_env;
mod network;
mod options;
mod settings;
mod socket;
mod timing;
mod value;

use std::{path::PathBuf, time::Duration};

use discovery::{ClusterName, NodeName};
use log::LevelFilter;

pub use error::{ConfigError, SettingError, Source};
pub use failover::{FailoverConfig, TurnedOff};
pub use flag::GivenFlag;
pub use formation::Formation;
pub use host_env::HostEnv;
pub use network::{HttpsFiles, Listen, Network};
pub use options::{Default, Flag, KEYS, Key, SECTIONS, is_shared_address, is_shared_name, keys_of_flag};
pub use timing::Timing;
pub use value::{Kind, Rule, Value};

use settings::{Setting, Settings};

/// A node's configuration, every value checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    pub node_name: NodeName,
    /// The TCP port for gRPC, which clients and the other nodes call.
    pub port: u16,
    /// The directory for all persistent data. It may be relative to the working directory, and may not exist
    /// yet.
    pub data_dir: PathBuf,
    /// The socket where the node listens for callers on its own board.
    pub socket: PathBuf,
    pub cluster_name: ClusterName,
    pub formation: Formation,
    pub network: Network,
    pub timing: Timing,
    /// Identifies the board, in place of its serial number.
    pub board: Option<String>,
    /// A voter silent for this long may be replaced by a new node on the same board; `None`: never
    /// automatically.
    pub replace_after: Option<Duration>,
    pub storage: Storage,
    pub limits: Limits,
    pub log_level: LevelFilter,
    /// The files that were read, in order.
    pub files: Vec<PathBuf>,
    /// The files beside them that were not read because of their names.
    pub ignored_files: Vec<PathBuf>,
}

impl Config {
    /// Returns messages about problems that do not keep the node from starting: one for each ignored file.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.ignored_files.iter().map(|file| {
            format!(
                "{} is ignored: the name of a configuration file must end in .toml and not begin with a dot",
                error::visible(&file.to_string_lossy())
            )
        })
    }
}

/// How a node uses its disk and memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Storage {
    pub in_memory: InMemory,
    /// Free space below which writes are refused. `None`: it depends on the size of the disk.
    pub low_mark_bytes: Option<u64>,
    /// How much of the Raft log is kept after it has been applied, so that other nodes can catch up.
    pub log_keep_bytes: u64,
    /// The same limit as a number of entries. Whichever is reached first applies.
    pub log_keep_entries: u64,
    /// Disk space for cached thumbnails; 0 turns the cache on the disk off.
    pub thumbnail_cache_bytes: u64,
    /// Whether thumbnails are made when pictures arrive, instead of at their first view.
    pub background_thumbnails: bool,
    pub block_cache_bytes: usize,
    /// The size of one write buffer (memtable). Each database has up to two.
    pub write_buffer_bytes: usize,
}

/// What a node does if its data directory is in memory, where a reboot loses every write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InMemory {
    /// The node runs without an alert, because `storage.allow_memory` is set.
    Allowed,
    /// The node runs, but raises an alert. This is for nodes started by hand, often as a trial in `/tmp`.
    Alert,
    /// The node does not start. This is for the packaged service.
    Refused,
}

/// Limits on the work that one node takes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    pub requests_queued: usize,
    pub uploads: usize,
    pub streams_per_connection: u32,
    pub connections: usize,
    /// Connections from one address, in a closed cluster.
    pub connections_per_address: usize,
    /// The shortest time between two collections of blobs that nothing refers to.
    pub collect: Duration,
}

/// The command line's part of the configuration.
#[derive(Clone, Debug, std::default::Default)]
pub struct Request {
    /// The file to read, which must exist; `None` for the default file, which may be missing.
    pub file: Option<PathBuf>,
    pub flags: Vec<GivenFlag>,
}

/// Reads all layers, and returns the checked configuration or the errors found in it.
pub fn load(request: &Request, host_env: &HostEnv) -> Result<Config, ConfigError> {
    let mut settings = Settings::defaults();
    let file = request.file.as_ref().unwrap_or(&host_env.default_file);
    let (files, ignored_files) = file::read(file, request.file.is_some(), &mut settings);
    env::read(&host_env.vars, &mut settings);
    flag::read(&request.flags, &mut settings);

    let config = build_config(&mut settings, files, ignored_files, host_env);
    let errors = settings.into_errors();
    match config {
        Some(config) if errors.is_empty() => Ok(config),
        _ => {
            assert!(!errors.is_empty(), "a configuration without a fault is a configuration");
            Err(ConfigError { errors })
        }
    }
}

/// Builds the configuration from the merged layers. Returns `None` only if `settings` has recorded an error;
/// it may have errors with `Some` too.
fn build_config(
    settings: &mut Settings,
    files: Vec<PathBuf>,
    ignored_files: Vec<PathBuf>,
    host_env: &HostEnv,
) -> Option<Config> {
    // No `?` yet: an error in one part must not hide those in the other parts.
    let port =
        settings.integer(&options::PORT).map(|port| u16::try_from(port).expect("a port is at most 65535"));
    let formation = formation::formation(settings, port);
    let network = network::network(settings, formation.as_ref());
    let timing = timing::timing(settings);
    let data_dir = data_dir(settings, port, host_env);

    let node_name = match settings.optional(&options::NODE_NAME, Settings::text) {
        Setting::Unset => {
            NodeName::from_hostname(host_env.hostname.trim().split('.').next().unwrap_or_default())
        }
        Setting::Set(text) => text.parse().expect("an allowed name is a name"),
        Setting::Broken => return None,
    };
    let board = match settings.optional(&options::BOARD, Settings::text) {
        Setting::Unset => None,
        Setting::Set(text) => Some(text.to_owned()),
        Setting::Broken => return None,
    };
    let replace_after = settings.integer(&options::REPLACE_AFTER_S)?;

    Some(Config {
        node_name,
        board,
        replace_after: (replace_after > 0).then(|| Duration::from_secs(replace_after)),
        port: port?,
        socket: socket::socket(data_dir.as_ref()?, host_env),
        data_dir: data_dir?,
        cluster_name: settings.text(&options::CLUSTER_NAME)?.parse().expect("an allowed name is a name"),
        formation: formation?,
        network: network?,
        timing: timing?,
        storage: storage(settings, host_env)?,
        limits: limits(settings)?,
        log_level: settings.text(&options::LOG_LEVEL)?.parse().expect("every allowed level is one of log's"),
        files,
        ignored_files,
    })
}

/// Returns the configured data directory, or else the default. Records an error if there is neither.
fn data_dir(settings: &mut Settings, port: Option<u16>, host_env: &HostEnv) -> Option<PathBuf> {
    match settings.optional(&options::DATA_DIR, Settings::text) {
        Setting::Set(path) => Some(PathBuf::from(path)),
        Setting::Broken => None,
        Setting::Unset => {
            let default_dir = data_dir::default(port?, host_env);
            if default_dir.is_none() {
                let problem =
                    format!("{} is not set, and without HOME there is no default", options::DATA_DIR.path);
                settings.add_error(Source::Default, problem, "set node.data_dir in the file, or --data-dir");
            }
            default_dir
        }
    }
}

fn storage(settings: &Settings, host_env: &HostEnv) -> Option<Storage> {
    let bytes = |mib: u64| mib << 20;
    let size = |key| {
        Some(usize::try_from(bytes(settings.integer(key)?)).expect("memory sizes fit a 64-bit machine"))
    };

    let low_mark = settings.integer(&options::LOW_MARK_MIB)?;
    let in_memory = if settings.switch(&options::ALLOW_MEMORY)? {
        InMemory::Allowed
    } else if host_env.is_packaged_service() {
        InMemory::Refused
    } else {
        InMemory::Alert
    };

    Some(Storage {
        in_memory,
        low_mark_bytes: (low_mark > 0).then(|| bytes(low_mark)),
        log_keep_bytes: bytes(settings.integer(&options::LOG_KEEP_MIB)?),
        log_keep_entries: settings.integer(&options::LOG_KEEP_ENTRIES)?,
        thumbnail_cache_bytes: bytes(settings.integer(&options::THUMBNAIL_CACHE_MIB)?),
        background_thumbnails: settings.switch(&options::BACKGROUND_THUMBNAILS)?,
        block_cache_bytes: size(&options::BLOCK_CACHE_MIB)?,
        write_buffer_bytes: size(&options::WRITE_BUFFER_MIB)?,
    })
}

fn limits(settings: &Settings) -> Option<Limits> {
    let count =
        |key| Some(u32::try_from(settings.integer(key)?).expect("every limit's range ends below 2^32"));
    Some(Limits {
        requests_queued: count(&options::MAX_REQUESTS_QUEUED)? as usize,
        uploads: count(&options::MAX_UPLOADS)? as usize,
        streams_per_connection: count(&options::MAX_STREAMS_PER_CONNECTION)?,
        connections: count(&options::MAX_CONNECTIONS)? as usize,
        connections_per_address: count(&options::MAX_CONNECTIONS_PER_ADDRESS)? as usize,
        collect: Duration::from_secs(60 * u64::from(count(&options::COLLECT_MINUTES)?)),
    })
}

//! Describes the data directory of a stopped node for programs: `rusty-kvd --describe-data`.
//!
//! Promises:
//! - there is one TOML table on stdout, whatever is found. Fields are only ever added, and a value that
//!   cannot be determined is absent;
//! - a directory that is missing or empty stays so;
//! - the log is opened as at a start, and nothing else is repaired. A damaged directory is described as such.

use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use raft::NodeId;
use serde::Serialize;
use storage::{DataDir, Error, LogStore as _};

use config::Config;

/// The folder of the log within a data directory.
const LOG_DIR: &str = "raft";

#[derive(Debug, Default, Serialize)]
struct DataDescription {
    data_dir: String,
    /// The node's name in the configuration.
    node_name: String,
    /// Why the directory cannot be described: `in_use`, `uninhabited` (it holds no node) or `unreadable`.
    trouble: Option<&'static str>,
    /// The trouble, described for users.
    message: Option<String>,
    /// The node's id as 16 hexadecimal digits.
    node_id: Option<String>,
    cluster_name: Option<String>,
    /// The cluster's id as 32 hexadecimal digits; absent if the node never belonged to a cluster.
    cluster_id: Option<String>,
    /// The index of the last entry in the node's log.
    last_index: Option<u64>,
}

/// Prints the description. Returns a failure if it has the field `trouble`.
pub fn describe(config: &Config) -> ExitCode {
    let description = inspect(config);
    let text = toml::to_string(&description).expect("plain fields have a form");
    // The reader may have closed the pipe.
    let _ = io::stdout().write_all(text.as_bytes());
    if description.trouble.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn inspect(config: &Config) -> DataDescription {
    let path = &config.data_dir;
    let mut description = DataDescription {
        data_dir: path.display().to_string(),
        node_name: config.node_name.to_string(),
        ..DataDescription::default()
    };

    if let Err(error) = read_into(path, config.cluster_name.as_str(), &mut description) {
        description.trouble = Some(match error {
            Error::Locked { .. } => "in_use",
            Error::Uninhabited { .. } => "uninhabited",
            _ => "unreadable",
        });
        description.message = Some(error.to_string());
    }
    description
}

/// Fills `description` from the data directory. After an error, the fields that were read so far stay set.
fn read_into(path: &Path, cluster_name: &str, description: &mut DataDescription) -> Result<(), Error> {
    // Opening the directory would create a new node in it.
    if !path.join(LOG_DIR).is_dir() {
        return Err(Error::Uninhabited { path: path.into() });
    }

    let opened = DataDir::open(path, NodeId(0), cluster_name)?;
    let formation = &opened.formation;
    description.node_id = Some(formation.node.to_string());
    description.cluster_name = Some(formation.cluster_name.clone());
    description.cluster_id =
        formation.started.as_ref().map(|started| format!("{:032x}", u128::from_be_bytes(started.cluster_id)));
    description.last_index = Some(opened.log.load(0)?.last.index);
    Ok(())
}

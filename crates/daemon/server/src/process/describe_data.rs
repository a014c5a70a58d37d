//! Describes the data directory of a stopped node for programs: `rusty-kvd --describe-data`.
//!
//! Promises:
//! - there is one TOML table on stdout, whatever is found. Fields are only ever added, and a value that
//!   cannot be determined is absent;
//! - no file is created or changed. A damaged directory is described as such.
//!
//! The fields up to `last_index` describe the node that would start. The others describe the data that a recovery
//! would use, which may be that of an earlier node in `aside.<n>/`.

use std::io::{self, Write};
use std::process::ExitCode;

use config::{Config, Formation};
use node::startup::Survivor;
use serde::Serialize;
use storage::{CurrentNode, DatabaseCheck, Error};

use crate::wiring::rocks_generations;

#[derive(Debug, Default, Serialize)]
struct DataDescription {
    data_dir: String,
    /// The node's name in the configuration.
    node_name: String,
    /// The addresses in `cluster.peers`; absent if the configuration has none.
    configured_peers: Option<Vec<String>>,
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
    /// The term and the index of the last entry that a recovery would keep.
    reach_term: Option<u64>,
    reach_index: Option<u64>,
    /// True if the data is not the whole history up to any entry; otherwise absent.
    reaches_nowhere: Option<bool>,
    /// Why no recovery is possible here.
    recovery_obstacle: Option<String>,
    /// What a recovery would repair and lose, as sentences for users.
    recovery_findings: Option<Vec<String>>,
    /// How many values are damaged or missing; absent if none is, or without `--read-database`.
    recovery_lost_values: Option<u64>,
    recovery_node_id: Option<String>,
    /// The name under which the node last ran.
    recovery_node_name: Option<String>,
    recovery_cluster_name: Option<String>,
    recovery_cluster_id: Option<String>,
    /// The ids of the old cluster's members.
    recovery_members: Option<Vec<String>>,
    /// The files with the members' addresses, and with the credentials for asking them.
    recovery_peers_file: Option<String>,
    recovery_credentials_file: Option<String>,
}

/// Prints the description. Returns a failure if it has the field `trouble`.
pub fn describe(config: &Config, check: DatabaseCheck) -> ExitCode {
    let description = inspect(config, check);
    let text = toml::to_string(&description).expect("plain fields have a form");
    // The reader may have closed the pipe.
    let _ = io::stdout().write_all(text.as_bytes());
    if description.trouble.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn inspect(config: &Config, check: DatabaseCheck) -> DataDescription {
    let path = &config.data_dir;
    let configured_peers = match &config.formation {
        Formation::Peers(peers) => Some(peers.iter().map(ToString::to_string).collect()),
        _ => None,
    };
    let mut description = DataDescription {
        data_dir: path.display().to_string(),
        node_name: config.node_name.to_string(),
        configured_peers,
        ..DataDescription::default()
    };

    match Survivor::examine(config, rocks_generations, check) {
        Ok(survivor) => {
            description.add_current_node(&survivor.data.current);
            description.add_recovery(&survivor);
        }
        Err(error) => {
            description.trouble = Some(match error {
                Error::Locked { .. } => "in_use",
                Error::Uninhabited { .. } => "uninhabited",
                _ => "unreadable",
            });
            description.message = Some(error.to_string());
        }
    }
    description
}

impl DataDescription {
    fn add_current_node(&mut self, current: &Result<CurrentNode, String>) {
        match current {
            Ok(CurrentNode { formation, last_index }) => {
                self.node_id = Some(formation.node.to_string());
                self.cluster_name = Some(formation.cluster_name.clone());
                self.cluster_id = formation.started.as_ref().map(|started| to_hex(started.cluster_id));
                self.last_index = Some(*last_index);
            }
            Err(message) => {
                self.trouble = Some("unreadable");
                self.message = Some(message.clone());
            }
        }
    }

    fn add_recovery(&mut self, survivor: &Survivor<'_>) {
        let data = &survivor.data;
        self.reach_term = data.reach.map(|reach| reach.term.0);
        self.reach_index = data.reach.map(|reach| reach.index);
        self.reaches_nowhere = data.reach.is_none().then_some(true);
        self.recovery_obstacle = survivor.obstacle().map(str::to_owned);
        self.recovery_findings = Some(data.findings.clone());
        self.recovery_lost_values = (survivor.lost_values > 0).then_some(survivor.lost_values);

        self.recovery_node_id = data.node.map(|id| id.to_string());
        self.recovery_node_name = survivor.name();
        self.recovery_cluster_name = data.cluster_name.clone();
        self.recovery_cluster_id = data.cluster_id.map(to_hex);

        self.recovery_members = survivor.members().map(|ids| ids.iter().map(ToString::to_string).collect());
        self.recovery_peers_file = Some(survivor.peers_file().display().to_string());
        self.recovery_credentials_file = survivor.credentials_file().map(|file| file.display().to_string());
    }
}

fn to_hex(cluster_id: [u8; 16]) -> String {
    format!("{:032x}", u128::from_be_bytes(cluster_id))
}

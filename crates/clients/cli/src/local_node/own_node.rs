//! Reads the identity and the peers of this machine's stopped node from its data directory.
//!
//! - Only `rusty-kvd` reads its own data, so it is asked with `--describe-data`. If it fails or does not
//!   exist, most of this stays unknown, which is not an error.
//! - `peers.toml`, in which the node keeps the addresses of the others, is read here. They are hints, like
//!   all addresses.
//! - `papers.toml`, with which a node of a closed cluster proves its identity, is read here as well. Without
//!   it the other nodes would report nothing, and there may be no node left that could admit anybody.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use discovery::Peer;
use serde::Deserialize;

use client::{ClusterId, Error, Kind, Login};

use super::reach::Reach;

/// The size above which a file is ignored, because the node cannot have written it.
const FILE_BYTES_MAX: u64 = 64 * 1024;
const PEERS_FILE: &str = "peers.toml";
const CREDENTIALS_FILE: &str = "papers.toml";

/// The facts about a stopped node. Those that are not known are `None` or empty.
#[derive(Debug, Default)]
pub struct StoppedNode {
    pub node_id: Option<u64>,
    pub name: String,
    pub cluster_name: Option<String>,
    pub cluster_id: Option<ClusterId>,
    pub data_dir: PathBuf,
    pub reach: Reach,
    /// Why no recovery is possible from this node.
    pub obstacle: Option<String>,
    /// What a recovery would repair and lose, as sentences for the user.
    pub findings: Vec<String>,
    /// How many values are damaged or missing.
    pub lost_values: u64,
    /// The ids of all members, from the log or the database.
    pub members: Vec<u64>,
    /// The other members, from `peers.toml`.
    pub others: Vec<OtherMember>,
    /// The addresses in the node's `cluster.peers`. mDNS does not find such nodes.
    pub configured_peers: Vec<Peer>,
    /// The login for asking the other members, in a closed cluster.
    pub login: Option<Login>,
    /// The error if the data directory cannot be used: it is missing, in use, or holds no node.
    pub trouble: Option<Error>,
    /// Why `rusty-kvd` could not describe the data, as text for the user; empty if it gave no reason.
    pub why_unknown: String,
}

#[derive(Debug, PartialEq, Eq)]
pub struct OtherMember {
    pub node_id: u64,
    pub name: String,
    pub addresses: Vec<Peer>,
}

/// The output of `rusty-kvd --describe-data`. Later versions may add fields.
#[derive(Debug, Default, Deserialize)]
struct Description {
    data_dir: PathBuf,
    #[serde(default)]
    node_name: String,
    #[serde(default)]
    configured_peers: Vec<String>,
    trouble: Option<String>,
    message: Option<String>,
    node_id: Option<String>,
    cluster_name: Option<String>,
    cluster_id: Option<String>,
    reach_term: Option<u64>,
    reach_index: Option<u64>,
    #[serde(default)]
    reaches_nowhere: bool,
    recovery_obstacle: Option<String>,
    #[serde(default)]
    recovery_findings: Vec<String>,
    #[serde(default)]
    recovery_lost_values: u64,
    recovery_node_id: Option<String>,
    recovery_node_name: Option<String>,
    recovery_cluster_name: Option<String>,
    recovery_cluster_id: Option<String>,
    #[serde(default)]
    recovery_members: Vec<String>,
    recovery_peers_file: Option<PathBuf>,
    recovery_credentials_file: Option<PathBuf>,
}

/// An entry of `peers.toml`, whose key is the node id in hex.
#[derive(Deserialize)]
struct Remembered {
    #[serde(default)]
    name: String,
    #[serde(default)]
    addresses: Vec<String>,
}

impl StoppedNode {
    /// Examines a data directory with the help of `program`, the path of `rusty-kvd`. If `data_dir` is
    /// `None`, that program uses the configured directory.
    pub async fn examine(program: Option<PathBuf>, data_dir: Option<PathBuf>) -> StoppedNode {
        if let Some(dir) = data_dir.as_deref().filter(|dir| !dir.is_dir()) {
            let message = format!("there is no directory {}", dir.display());
            let trouble = Error::new(
                Kind::File,
                message,
                "name the one that the node of this machine keeps its data in with --data-dir",
            );
            return StoppedNode { trouble: Some(trouble), ..StoppedNode::default() };
        }

        let task = tokio::task::spawn_blocking(move || {
            // A damaged database may end the first attempt before it prints anything.
            let description = program.and_then(|program| {
                describe(&program, &["--describe-data", "--read-database"], data_dir.as_deref())
                    .or_else(|| describe(&program, &["--describe-data"], data_dir.as_deref()))
            });
            let without_program = data_dir.map(|data_dir| Description { data_dir, ..Description::default() });
            let Some(description) = description.or(without_program) else { return StoppedNode::default() };

            let dir = &description.data_dir;
            let peers_file = description.recovery_peers_file.clone().unwrap_or(dir.join(PEERS_FILE));
            let credentials_file =
                description.recovery_credentials_file.clone().unwrap_or(dir.join(CREDENTIALS_FILE));
            let own = StoppedNode::from(description);
            let (others, login) =
                read_members(&peers_file, &credentials_file, own.cluster_name.as_deref().unwrap_or_default());
            StoppedNode { others, login, ..own }
        });
        task.await.expect("looking at files does not panic")
    }

    /// Returns the addresses of all other members.
    pub fn addresses(&self) -> impl Iterator<Item = &Peer> {
        self.others.iter().flat_map(|other| &other.addresses)
    }

    /// Returns whether another member has no remembered address, as after the loss of `peers.toml`.
    pub fn lacks_addresses(&self) -> bool {
        let has_address =
            |id: u64| self.others.iter().any(|other| other.node_id == id && !other.addresses.is_empty());
        self.members.iter().any(|&id| Some(id) != self.node_id && !has_address(id))
    }
}

impl From<Description> for StoppedNode {
    fn from(description: Description) -> StoppedNode {
        let message = description.message.unwrap_or_default();
        let trouble = match description.trouble.as_deref() {
            Some("in_use") => {
                let message = format!(
                    "{} is in use: the node of this machine still runs",
                    description.data_dir.display()
                );
                Some(Error::new(
                    Kind::NotExecuted,
                    message,
                    "stop it first (sudo systemctl stop rusty-kv), then try again",
                ))
            }
            Some("uninhabited") => Some(Error::new(Kind::File, message.clone(), "")),
            _ => None,
        };

        let reach = if description.reaches_nowhere {
            Reach::Nowhere
        } else {
            Reach::reported(description.reach_term, description.reach_index)
        };
        let parse_id = |id: String| u64::from_str_radix(&id, 16).ok();

        StoppedNode {
            node_id: description.recovery_node_id.or(description.node_id).and_then(parse_id),
            name: description.recovery_node_name.unwrap_or(description.node_name),
            cluster_name: description
                .recovery_cluster_name
                .or(description.cluster_name)
                .filter(|name| !name.is_empty()),
            cluster_id: description
                .recovery_cluster_id
                .or(description.cluster_id)
                .and_then(|id| ClusterId::from_hex(&id)),
            data_dir: description.data_dir,
            reach,
            obstacle: description.recovery_obstacle,
            findings: description.recovery_findings,
            lost_values: description.recovery_lost_values,
            members: description.recovery_members.into_iter().filter_map(parse_id).collect(),
            others: Vec::new(),
            configured_peers: parse_addresses(&description.configured_peers),
            login: None,
            trouble,
            why_unknown: message,
        }
    }
}

/// Runs `rusty-kvd` with these options; `None` if it cannot be run, or prints no description.
fn describe(program: &Path, options: &[&str], data_dir: Option<&Path>) -> Option<Description> {
    let mut command = Command::new(program);
    command.args(options).stdin(Stdio::null()).stderr(Stdio::null());
    if let Some(dir) = data_dir {
        command.arg("--data-dir").arg(dir);
    }
    let output = command.output().ok()?;
    toml::from_str(str::from_utf8(&output.stdout).ok()?).ok()
}

/// Reads the other members from a node's data directory, and the login for asking them.
pub fn read_cached_members(data_dir: &Path, cluster_name: &str) -> (Vec<OtherMember>, Option<Login>) {
    read_members(&data_dir.join(PEERS_FILE), &data_dir.join(CREDENTIALS_FILE), cluster_name)
}

fn read_members(
    peers_file: &Path,
    credentials_file: &Path,
    cluster_name: &str,
) -> (Vec<OtherMember>, Option<Login>) {
    let others = parse(&read(peers_file));
    let peers = others.iter().flat_map(|other| &other.addresses).cloned().collect();
    let login =
        Login::of_node(&trust::credentials_file::contents(&read(credentials_file)), cluster_name, peers);
    (others, login)
}

/// Reads a small text file. Returns an empty string if it is unreadable or too large.
fn read(path: &Path) -> String {
    if std::fs::metadata(path).map_or(true, |meta| meta.len() > FILE_BYTES_MAX) {
        return String::new();
    }
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned()
}

/// Parses `peers.toml`. Invalid ids and addresses are skipped, and an invalid file gives no members.
fn parse(text: &str) -> Vec<OtherMember> {
    let members: BTreeMap<String, Remembered> = toml::from_str(text).unwrap_or_default();
    let other = |(id, member): (String, Remembered)| {
        let node_id = u64::from_str_radix(&id, 16).ok()?;
        Some(OtherMember { node_id, name: member.name, addresses: parse_addresses(&member.addresses) })
    };
    members.into_iter().filter_map(other).collect()
}

fn parse_addresses(addresses: &[String]) -> Vec<Peer> {
    addresses.iter().filter_map(|address| address.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_others_are_read_as_the_node_wrote_them() {
        let text = "[00000000000000ab]\nname = \"pi2\"\naddresses = [\"10.0.0.2:50051\", \"no \
                    address\"]\nboard = \"17\"\n";
        let pi2 = OtherMember {
            node_id: 0xab,
            name: "pi2".into(),
            addresses: vec!["10.0.0.2:50051".parse().unwrap()],
        };
        assert_eq!(parse(text), [pi2]);
        assert_eq!(parse("{ not ours"), []);
    }

    #[test]
    fn description_allows_unknown_fields() {
        let parse = |text: &str| StoppedNode::from(toml::from_str::<Description>(text).unwrap());
        let id = "0a".repeat(16);
        let own = parse(&format!(
            "data_dir = '/d'\nnode_name = 'pi1'\nnode_id = '00000000000000ff'\ncluster_name = \
             'attic'\ncluster_id = '{id}'\nreach_term = 2\nreach_index = 7\nnew = 1"
        ));
        assert_eq!(
            (own.node_id, own.reach.index(), own.cluster_id),
            (Some(0xff), Some(7), Some(ClusterId([0x0a; 16])))
        );
        assert!(own.trouble.is_none());

        let busy = parse("data_dir = '/d'\ntrouble = 'in_use'\nmessage = 'm'").trouble.unwrap();
        assert!(busy.kind == Kind::NotExecuted && busy.message.contains("/d is in use"), "{busy}");
        assert_eq!(
            parse("data_dir = '/d'\ntrouble = 'uninhabited'\nmessage = 'm'").trouble.unwrap().kind,
            Kind::File
        );

        let damaged = parse("data_dir = '/d'\ntrouble = 'unreadable'\nmessage = 'it is damaged'");
        assert!(
            damaged.trouble.is_none() && damaged.why_unknown == "it is damaged",
            "rusty-kvd itself decides"
        );
    }
}

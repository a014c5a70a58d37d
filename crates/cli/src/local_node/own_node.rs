//! Reads the identity and the peers of this machine's stopped node from its data directory.
//!
//! - Only `rusty-kvd` reads its own data, so it is asked with `--describe-data`. If it does not know this
//!   option, or does not exist, most of this stays unknown, which is not an error.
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
    /// The index of the last entry in the node's log.
    pub last_index: Option<u64>,
    /// The other members, from `peers.toml`.
    pub others: Vec<OtherMember>,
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
    trouble: Option<String>,
    message: Option<String>,
    node_id: Option<String>,
    cluster_name: Option<String>,
    cluster_id: Option<String>,
    last_index: Option<u64>,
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
            let description = program.and_then(|program| describe(&program, data_dir.as_deref()));
            let dir = description.as_ref().map(|description| description.data_dir.clone()).or(data_dir);
            let own = description.map(StoppedNode::from).unwrap_or_default();

            let Some(dir) = dir else { return own };
            let (others, login) = read_cached_members(&dir, own.cluster_name.as_deref().unwrap_or_default());
            StoppedNode { others, login, ..own }
        });
        task.await.expect("looking at files does not panic")
    }

    /// Returns the addresses of all other members.
    pub fn addresses(&self) -> impl Iterator<Item = &Peer> {
        self.others.iter().flat_map(|other| &other.addresses)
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

        StoppedNode {
            node_id: description.node_id.and_then(|id| u64::from_str_radix(&id, 16).ok()),
            name: description.node_name,
            cluster_name: description.cluster_name,
            cluster_id: description.cluster_id.and_then(|id| ClusterId::from_hex(&id)),
            last_index: description.last_index,
            others: Vec::new(),
            login: None,
            trouble,
            why_unknown: message,
        }
    }
}

/// Runs `rusty-kvd --describe-data`; `None` if it cannot be run, or prints no description.
fn describe(program: &Path, data_dir: Option<&Path>) -> Option<Description> {
    let mut command = Command::new(program);
    command.arg("--describe-data").stdin(Stdio::null()).stderr(Stdio::null());
    if let Some(dir) = data_dir {
        command.arg("--data-dir").arg(dir);
    }
    let output = command.output().ok()?;
    toml::from_str(str::from_utf8(&output.stdout).ok()?).ok()
}

/// Reads the other members from a node's data directory, and the login for asking them.
pub fn read_cached_members(data_dir: &Path, cluster_name: &str) -> (Vec<OtherMember>, Option<Login>) {
    let others = parse(&read(&data_dir.join(PEERS_FILE)));
    let peers = others.iter().flat_map(|other| &other.addresses).cloned().collect();
    let login = Login::of_node(&read(&data_dir.join(CREDENTIALS_FILE)), cluster_name, peers);
    (others, login)
}

/// Reads a small text file. Returns an empty string if it is unreadable or too large.
fn read(path: &Path) -> String {
    if std::fs::metadata(path).map_or(true, |meta| meta.len() > FILE_BYTES_MAX) {
        return String::new();
    }
    std::fs::read_to_string(path).unwrap_or_default()
}

/// Parses `peers.toml`. Invalid ids and addresses are skipped, and an invalid file gives no members.
fn parse(text: &str) -> Vec<OtherMember> {
    let members: BTreeMap<String, Remembered> = toml::from_str(text).unwrap_or_default();
    let other = |(id, member): (String, Remembered)| {
        let node_id = u64::from_str_radix(&id, 16).ok()?;
        let addresses = member.addresses.iter().filter_map(|address| address.parse().ok()).collect();
        Some(OtherMember { node_id, name: member.name, addresses })
    };
    members.into_iter().filter_map(other).collect()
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
             'attic'\ncluster_id = '{id}'\nlast_index = 7\nnew = 1"
        ));
        assert_eq!(
            (own.node_id, own.last_index, own.cluster_id),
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

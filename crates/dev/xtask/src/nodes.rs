//! Three nodes on this machine that find each other by mDNS on loopback, and a client that talks to them.

use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use serde_json::Value;

use crate::reaper::Reaper;
use crate::workspace::Profile;

pub const COUNT: usize = 3;

/// The server processes of the demo, addressed by their index, from 0. Dropping the cluster kills them and
/// removes their data.
pub struct DemoCluster {
    /// Declared before the reaper, which removes the directory when it is dropped.
    nodes: Vec<Node>,
    dir: PathBuf,
    /// An empty configuration file.
    config: PathBuf,
    /// The cluster's name. It contains our process id, so that two demos do not join each other.
    cluster: String,
    reaper: Reaper,
}

struct Node {
    /// The gRPC port.
    port: u16,
    http_port: u16,
    /// `None` once the node was killed.
    process: Option<Child>,
}

/// The nodes that answer, each with the status that it reports.
#[derive(Debug, Clone, PartialEq)]
pub struct ClusterStatus {
    /// The index of the leader; `None` if no leader is known.
    pub leader: Option<usize>,
    pub roles: Vec<NodeRole>,
}

/// The Raft role and term of the node with the index `node`.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeRole {
    pub node: usize,
    pub role: String,
    pub term: u64,
}

impl ClusterStatus {
    /// The leader and its term, if every one of `nodes` answers and is in that term.
    pub fn settled_leader(&self, nodes: &[usize]) -> Option<(usize, u64)> {
        let leader = self.leader?;
        let term = self.roles.iter().find(|role| role.node == leader)?.term;
        let follows = |node: &usize| self.roles.iter().any(|role| role.node == *node && role.term == term);
        nodes.iter().all(follows).then_some((leader, term))
    }
}

impl std::fmt::Display for ClusterStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let roles: Vec<String> = self
            .roles
            .iter()
            .map(|role| format!("{}: {} in term {}", name(role.node), role.role, role.term))
            .collect();
        f.write_str(&roles.join(", "))
    }
}

impl DemoCluster {
    /// Starts the nodes. They have not formed a cluster yet when this returns.
    pub fn start() -> Result<DemoCluster, String> {
        let pid = std::process::id();
        let dir = tempfile::TempDir::with_prefix("rusty-kv-demo-");
        // The reaper removes it, also after Ctrl+C.
        let dir = dir.map_err(|error| format!("no temporary directory: {error}"))?.keep();
        let reaper = Reaper::start(Some(&dir)).map_err(|error| format!("cannot start a shell: {error}"))?;

        let config = dir.join("empty.toml");
        fs::write(&config, "").map_err(|error| format!("{}: {error}", config.display()))?;
        let mut nodes =
            DemoCluster { nodes: Vec::new(), dir, config, cluster: format!("demo-{pid}"), reaper };

        let ports = free_ports().map_err(|error| format!("no free port on loopback: {error}"))?;
        for (index, pair) in ports.chunks(2).enumerate() {
            nodes.nodes.push(Node { port: pair[0], http_port: pair[1], process: None });
            nodes.spawn(index)?;
        }
        Ok(nodes)
    }

    /// Starts a node that is not running, with the data that it has.
    pub fn spawn(&mut self, index: usize) -> Result<(), String> {
        let port = self.port(index);
        let log = File::options().create(true).append(true).open(self.log_path(index));
        let log = log.map_err(|error| format!("node log: {error}"))?;

        let mut command = self.isolated_command("server");
        command
            .args(["--port", &port.to_string(), "--expect", &COUNT.to_string(), "--interface", "lo"])
            .args(["--cluster", &self.cluster, "--name", &name(index), "--http", &self.http_address(index)])
            // Without this option, the configuration of a rusty-kv installation on this machine would apply.
            .arg("--config")
            .arg(&self.config)
            .arg("--data-dir")
            .arg(self.dir.join(name(index)))
            // The temporary directory may be a tmpfs.
            .env("RUSTY_KV_STORAGE_ALLOW_MEMORY", "true")
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(|error| error.to_string())?)
            .stderr(log);

        let process = self.reaper.spawn(&mut command);
        self.nodes[index].process =
            Some(process.map_err(|error| format!("the server did not start: {error}"))?);
        Ok(())
    }

    /// Kills the node with SIGKILL, and waits for its end. Panics if it is already killed.
    pub fn kill(&mut self, index: usize) -> Result<(), String> {
        let mut process = self.nodes[index].process.take().expect("killed once");
        process.kill().and_then(|()| process.wait()).map_err(|error| format!("kill: {error}"))?;
        self.reaper.forget(&process);
        Ok(())
    }

    /// Returns an error if a node has ended that was not killed.
    pub fn check_alive(&mut self) -> Result<(), String> {
        for (index, node) in self.nodes.iter_mut().enumerate() {
            let exit_status = node.process.as_mut().and_then(|process| process.try_wait().ok().flatten());
            if let Some(status) = exit_status {
                return Err(format!("{} ended by itself: {status}", name(index)));
            }
        }
        Ok(())
    }

    pub fn port(&self, index: usize) -> u16 {
        self.nodes[index].port
    }

    pub fn http_address(&self, index: usize) -> String {
        format!("127.0.0.1:{}", self.nodes[index].http_port)
    }

    /// The indexes of the nodes that are started and not killed. `check_alive` detects those that crashed.
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|index| self.nodes[*index].process.is_some()).collect()
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// A client command that connects to these nodes.
    pub fn client(&self, nodes: &[usize]) -> Command {
        let addresses: Vec<String> =
            nodes.iter().map(|index| format!("127.0.0.1:{}", self.port(*index))).collect();
        let mut command = self.isolated_command("client");
        command.args(["--addr", &addresses.join(",")]).stdin(Stdio::null());
        command
    }

    /// The status that the nodes report, or `None` if none answers.
    pub fn view(&self) -> Option<ClusterStatus> {
        let output = self
            .client(&self.running())
            .args(["--timeout", "2s", "-o", "json", "status"])
            .stderr(Stdio::null())
            .output()
            .ok()?;
        let status: Value = serde_json::from_slice(&output.stdout).ok()?;

        let members = status["members"].as_array()?;
        let leader_id = &status["leader_id"];
        let index = |member: &Value| self.index_of(member["name"].as_str()?);
        let leader = members.iter().find(|member| !leader_id.is_null() && member["node_id"] == *leader_id);

        let role = |member: &Value| {
            Some(NodeRole {
                node: index(member)?,
                role: member["role"].as_str()?.into(),
                term: member["term"].as_u64()?,
            })
        };
        let mut roles: Vec<NodeRole> = members.iter().filter_map(role).collect();
        roles.sort_by_key(|role| role.node);
        Some(ClusterStatus { leader: leader.and_then(index), roles })
    }

    fn index_of(&self, wanted: &str) -> Option<usize> {
        (0..self.nodes.len()).find(|index| name(*index) == wanted)
    }

    /// The last lines of every node's log, for error reports.
    pub fn log_tails(&self, lines: usize) -> String {
        let mut text = String::new();
        for index in 0..self.nodes.len() {
            let log = fs::read_to_string(self.log_path(index)).unwrap_or_default();
            let all: Vec<&str> = log.lines().collect();
            text.push_str(&format!(
                "--- log of {}\n{}\n",
                name(index),
                all[all.len().saturating_sub(lines)..].join("\n")
            ));
        }
        text
    }

    /// A command for one of our binaries that ignores the user's settings and leaves nothing in the user's
    /// directories.
    fn isolated_command(&self, binary: &str) -> Command {
        let mut command = Command::new(Profile::Dev.dir().join(binary));
        for (name, _) in std::env::vars_os() {
            let name = name.to_string_lossy();
            if name.starts_with("RUSTY_KV_") || name.starts_with("XDG_") {
                command.env_remove(&*name);
            }
        }
        command.env("HOME", &self.dir);
        command
    }

    fn log_path(&self, index: usize) -> PathBuf {
        self.dir.join(format!("{}.log", name(index)))
    }
}

impl Drop for DemoCluster {
    fn drop(&mut self) {
        for index in self.running() {
            // If this fails, the reaper kills the process.
            let _ = self.kill(index);
        }
    }
}

/// The name of the node with this index: `node1` for 0.
pub fn name(index: usize) -> String {
    format!("node{}", index + 1)
}

/// Returns the output of a client command that succeeded, or else an error with `action` and its stderr.
pub fn check_output(action: &str, output: std::io::Result<Output>) -> Result<Output, String> {
    let output = output.map_err(|error| format!("{action}: {error}"))?;
    if output.status.success() {
        return Ok(output);
    }
    Err(format!("{action}: {}; {}", output.status, String::from_utf8_lossy(&output.stderr).trim()))
}

/// Finds two free ports for each node. Keeps all open until every one is known, so that they differ.
fn free_ports() -> std::io::Result<Vec<u16>> {
    let listeners =
        (0..2 * COUNT).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<Vec<_>, _>>()?;
    listeners.iter().map(|listener| Ok(listener.local_addr()?.port())).collect()
}

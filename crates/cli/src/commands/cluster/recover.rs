//! `cluster recover`: makes a new cluster from what one node still holds, when the majority is gone for good.
//!
//! - This program looks for other nodes, shows what may be lost and asks for confirmation. `rusty-kvd` does
//!   the work, on the survivor's machine.
//! - While a majority answers as one cluster with a leader, nothing is lost and nothing is recovered. The
//!   node's own directory names the cluster and the last addresses of its members, so addresses given by
//!   hand, or none, do not bypass this check.
//! - The node of this machine is stopped meanwhile, so it is normal if no node answers.
//! - If a node in reach holds more, it is better to recover from that one. This is known only if `rusty-kvd`
//!   reports how far the data of this machine's node reaches; otherwise the user has to compare.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::{
    connect::connect,
    exit::{Exit, rejected},
    json_output,
    local_node::own_node::StoppedNode,
    settings::Settings,
    survey::SURVEY_TIMEOUT,
    terminal::{
        console::Console,
        prompt::ask_for_line,
        text::{clean, name_or_id, table},
    },
};
use client::{
    Error, Kind, NodeError, Survey,
    view::{ClusterView, MemberView, Verdict, quorum, short_id},
};
use proto::v1::Reason;
use serde::Serialize;

const PROGRAM: &str = "rusty-kvd";
/// The names that cargo gives to this program and to `rusty-kvd`.
const CARGO_NAMES: (&str, &str) = ("client", "server");

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv cluster recover [OPTIONS] --accept-loss")]
pub struct Recover {
    /// Accept that data held only by the lost nodes is lost
    #[arg(long, required = true)]
    pub accept_loss: bool,
    /// Confirm with the cluster's name instead of being asked for it
    #[arg(short, long, value_name = "NAME")]
    pub yes: Option<String>,
    /// Recover even if another reachable node has more data than this machine's node; the difference is lost
    #[arg(long)]
    pub even_if_behind: bool,
    /// The data directory of this machine's node [default: as configured for rusty-kvd]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
}

/// The JSON form of the report: the old cluster's nodes, and how far the data of each reaches.
#[derive(Serialize)]
pub struct Recovery {
    pub cluster_name: String,
    pub nodes: Vec<Survivor>,
}

/// A node of the old cluster in the JSON report, whether or not it still answers.
#[derive(Serialize)]
pub struct Survivor {
    pub node_id: String,
    pub name: String,
    pub reachable: bool,
    /// Whether this is the node of this machine, which is stopped.
    pub here: bool,
    /// The end of its log or the last entry it applied, whichever is later; absent if unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reaches: Option<u64>,
}

/// Shows what may be lost, asks for the cluster's name as confirmation, and lets `rusty-kvd` recover.
pub async fn recover(args: Recover, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    // Without a terminal or --yes, the command shows what may be lost and does nothing more.
    let can_confirm = args.yes.is_some() || std::io::stdin().is_terminal();
    let own = StoppedNode::examine(program(), args.data_dir.clone()).await;
    let survey = survey_survivors(settings, &own).await?;

    if survey.silent.iter().any(|(_, miss)| matches!(miss, NodeError::Foreign(Reason::Removed, _))) {
        let message = "the node of this machine was removed from its cluster, which continues without it";
        return Err(rejected(message, Reason::Removed));
    }

    let view = ClusterView::of(&survey);
    if let Some(why) = reason_to_refuse(&view) {
        return Err(Error::new(
            Kind::Rejected,
            why,
            "nothing is lost: start or replace the nodes that are down (rusty-kv member replace OLD NEW)",
        ));
    }
    if let Some(trouble) = &own.trouble {
        // Without a terminal and --yes, released versions exit with the code of a usage error.
        return Err(if can_confirm { trouble.clone() } else { usage(&trouble.message, &trouble.next) });
    }

    let nodes = old_members(&view, &own);
    if console.is_json() {
        console.object(&recovery(&nodes, &view, &own))?;
    } else {
        console.warn(&report(&nodes, &view, &own));
    }
    if !args.even_if_behind
        && let Some(error) = better_node_error(&nodes, &own)
    {
        return Err(error);
    }

    let name = match args.yes {
        Some(name) => name,
        None if !can_confirm => return Err(unconfirmed_error()),
        None => {
            ask_for_line("To start a new cluster from the node of this machine, type the cluster's name:")
                .await?
        }
    };
    let real_name = own.cluster_name.as_deref().or(Some(view.name.as_str()).filter(|name| !name.is_empty()));
    if real_name.map_or(name.is_empty(), |real_name| real_name != name) {
        let called = real_name.map(|real_name| format!(" (it is called {real_name})")).unwrap_or_default();
        return Err(usage(&format!("that is not the cluster's name{called}"), "nothing was changed"));
    }

    run_recovery(&name, args.data_dir.as_deref(), console).await
}

fn unconfirmed_error() -> Error {
    usage(
        "there is no terminal to confirm on",
        "if you accept the loss that this command shows, add --yes and the cluster's name",
    )
}

/// Asks all reachable nodes for their status, including those that this machine's node remembers. The survey
/// is empty if no address is known.
async fn survey_survivors(settings: &Settings, own: &StoppedNode) -> Result<Survey, Error> {
    // The survey gets its own time, because a search in vain must not make running nodes look silent.
    let survey_time = settings.timeout.unwrap_or(SURVEY_TIMEOUT);
    let cluster = own.cluster_id.map(|id| id.to_string()).or(settings.cluster.clone());
    let mut settings = Settings { cluster, login: own.login.clone(), ..settings.clone() };

    let mut peers = match settings.peers.take() {
        Some(peers) => peers,
        None => match connect(&settings).await {
            Ok(client) => client.addresses(),
            Err(error) if error.kind == Kind::NotExecuted => Vec::new(),
            Err(error) => return Err(error),
        },
    };
    let remembered: Vec<_> = own.addresses().filter(|peer| !peers.contains(peer)).cloned().collect();
    peers.extend(remembered);
    if peers.is_empty() {
        return Ok(Survey::default());
    }

    let client = connect(&Settings { peers: Some(peers), ..settings }).await?;
    Ok(client.survey_patiently(SURVEY_TIMEOUT, survey_time).await)
}

/// Explains why the cluster needs no recovery: it has a leader, and it serves or a quorum answers. Returns
/// `None` if the recovery may proceed.
fn reason_to_refuse(view: &ClusterView) -> Option<String> {
    let serves = !matches!(view.verdict, Verdict::Unavailable { .. });
    let (voters, up) = count_voters(view);
    if !serves && up < quorum(voters) {
        return None;
    }

    let leader = view.leader_id?;
    Some(format!("the cluster has a leader, {}, and {up} of {voters} voters answer", view.label(leader)))
}

/// Returns the number of voters, and how many of them answer.
fn count_voters(view: &ClusterView) -> (usize, usize) {
    (view.voters().count(), view.voters().filter(|voter| voter.status.is_some()).count())
}

/// A node of the old cluster.
struct OldMember {
    node_id: u64,
    name: String,
    label: String,
    /// Whether the node is a voter; `None` if no reachable node knows.
    voter: Option<bool>,
    extent: DataExtent,
}

/// How far a node's data reaches.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DataExtent {
    /// The node answers, and its data reaches this log index.
    To(u64),
    /// The node of this machine, which is stopped, with its last log index if that is known.
    Here(Option<u64>),
    /// The node does not answer.
    Silent,
}

impl DataExtent {
    fn is_here(self) -> bool {
        matches!(self, DataExtent::Here(_))
    }

    fn index(self) -> Option<u64> {
        match self {
            DataExtent::To(index) | DataExtent::Here(Some(index)) => Some(index),
            DataExtent::Here(None) | DataExtent::Silent => None,
        }
    }
}

/// Lists the members as the reachable nodes know them, or else as this machine's node remembers them.
fn old_members(view: &ClusterView, own: &StoppedNode) -> Vec<OldMember> {
    let extent = |member: &MemberView| {
        if own.node_id == Some(member.node_id) {
            return DataExtent::Here(own.last_index);
        }
        match &member.status {
            Some(status) => DataExtent::To(status.last_index.max(status.applied_index)),
            None => DataExtent::Silent,
        }
    };
    let member = |member: &MemberView| OldMember {
        node_id: member.node_id,
        name: member.name.clone(),
        label: member.label.clone(),
        voter: Some(member.voter),
        extent: extent(member),
    };
    let mut nodes: Vec<OldMember> = view.members.iter().map(member).collect();

    let remembered_member = |node_id: u64, name: &str, extent: DataExtent| OldMember {
        node_id,
        name: name.into(),
        label: name_or_id(name, node_id),
        voter: None,
        extent,
    };
    if view.members.is_empty() {
        nodes.extend(
            own.others.iter().map(|other| remembered_member(other.node_id, &other.name, DataExtent::Silent)),
        );
    }
    if let Some(node_id) = own.node_id.filter(|own| nodes.iter().all(|node| node.node_id != *own)) {
        nodes.push(remembered_member(node_id, &own.name, DataExtent::Here(own.last_index)));
    }

    nodes.sort_by_key(|node| node.node_id);
    nodes
}

/// Returns an error if another node is known to have a longer log than this machine's node.
fn better_node_error(nodes: &[OldMember], own: &StoppedNode) -> Option<Error> {
    let here = own.last_index?;
    let (other, index) = longest_log(nodes).filter(|(_, index)| *index > here)?;
    let message = format!(
        "{} has a longer log ({index}) than the node of this machine ({here}): the difference would be lost",
        other.label
    );
    Some(Error::new(
        Kind::Rejected,
        message,
        "do this on its machine; or add --even-if-behind if that is not possible",
    ))
}

/// Returns the node whose data is known to reach furthest, and that index. This machine's node wins a tie.
fn longest_log(nodes: &[OldMember]) -> Option<(&OldMember, u64)> {
    nodes
        .iter()
        .filter_map(|node| Some((node, node.extent.index()?)))
        .max_by_key(|(node, index)| (*index, node.extent.is_here()))
}

fn recovery(nodes: &[OldMember], view: &ClusterView, own: &StoppedNode) -> Recovery {
    let survivor = |node: &OldMember| Survivor {
        node_id: json_output::node_id(node.node_id),
        name: node.name.clone(),
        reachable: matches!(node.extent, DataExtent::To(_)),
        here: node.extent.is_here(),
        reaches: node.extent.index(),
    };
    let cluster_name = own.cluster_name.clone().unwrap_or_else(|| view.name.clone());
    Recovery { cluster_name, nodes: nodes.iter().map(survivor).collect() }
}

/// Formats a table of the nodes, followed by warnings about what a recovery would lose.
fn report(nodes: &[OldMember], view: &ClusterView, own: &StoppedNode) -> String {
    let row = |node: &OldMember| {
        let kind = node.voter.map_or("-", |voter| if voter { "voter" } else { "learner" });
        let reaches = match node.extent {
            DataExtent::To(index) => index.to_string(),
            DataExtent::Here(Some(index)) => format!("{index}, this machine (stopped)"),
            DataExtent::Here(None) => "this machine (stopped)".into(),
            DataExtent::Silent => "does not answer".into(),
        };
        [name_or_id(&node.name, node.node_id), short_id(node.node_id), kind.to_string(), reaches]
    };
    let mut rows: Vec<[String; 4]> = nodes.iter().map(row).collect();
    let is_own_id_unknown = own.node_id.is_none();
    if is_own_id_unknown {
        rows.push(["-", "-", "-", "this machine (stopped)"].map(String::from));
    }
    let mut text = table(["NAME", "ID", "KIND", "LAST INDEX"], rows);

    let any_answers = nodes.iter().any(|node| matches!(node.extent, DataExtent::To(_)));
    if !any_answers {
        text += "No other node answers. Everything that the node of this machine does not hold is lost.\n";
    }
    let silent: Vec<String> = nodes
        .iter()
        .filter(|node| node.extent == DataExtent::Silent && node.voter != Some(false))
        .map(|node| clean(&node.label))
        .collect();
    if !silent.is_empty() {
        let caveat = if is_own_id_unknown {
            " (one of them may be the node of this machine, whose data is kept)"
        } else {
            ""
        };
        text += &format!(
            "Data that only these nodes hold is lost, acknowledged or not: {}{caveat}\n",
            silent.join(", ")
        );
    }

    match longest_log(nodes) {
        Some((node, index)) if node.extent.is_here() && any_answers => {
            text += &format!("No reachable node holds more than the one of this machine ({index}).\n");
        }
        Some((node, index)) if !node.extent.is_here() => {
            let label = clean(&node.label);
            text += &format!(
                "Do this on the node with the longest log: {label} ({index}). Any later entries are lost, \
                 too.\n"
            );
        }
        _ => {}
    }
    if own.last_index.is_none() {
        let why = if own.why_unknown.is_empty() {
            String::new()
        } else {
            format!(" ({})", clean(&own.why_unknown))
        };
        text += &format!(
            "The last log index of this machine's node is unknown{why}: compare it yourself before you \
             continue.\n"
        );
    }

    let (voters, up) = count_voters(view);
    if voters > 0 && up >= quorum(voters) {
        text += &format!(
            "{up} of {voters} voters answer: they may yet elect a leader, and then nothing is lost. Wait for \
             that first.\n"
        );
    }

    text += "Revocations that this node has missed are lost too. Afterwards, see `rusty-kv login list` and `rusty-kv \
             key list`, and repeat them: logins and access keys do not expire.\n";
    text + "All other nodes must then be restarted with empty data directories."
}

/// Runs `rusty-kvd --recover-accept-loss` for the cluster called `name`, and passes its exit code on.
async fn run_recovery(name: &str, data_dir: Option<&Path>, console: &Console) -> Result<Exit, Error> {
    let mut arguments = vec!["--recover-accept-loss".to_string(), name.to_string()];
    if let Some(dir) = data_dir {
        arguments.extend(["--data-dir".into(), dir.display().to_string()]);
    }
    let Some(program) = program() else {
        let next = format!("on the machine where it is installed, type: rusty-kvd {}", quoted(&arguments));
        return Err(Error::new(Kind::File, "rusty-kvd is neither beside this program nor in PATH", next));
    };

    let mut command = Command::new(&program);
    command.arg("--recover-accept-loss").arg(name).stdin(Stdio::null());
    if let Some(dir) = data_dir {
        command.arg("--data-dir").arg(dir);
    }
    let status = tokio::task::spawn_blocking(move || command.status())
        .await
        .expect("waiting for a program does not panic");
    let status = status.map_err(|error| Error::file(format!("cannot run {}", program.display()), error))?;

    let Some(code) = status.code() else {
        console.warn("rusty-kv: rusty-kvd was killed");
        return Ok(Exit::Unknown);
    };
    match code {
        0 => console.message("rusty-kvd finished the recovery; start the node on this machine now"),
        code => console.warn(&format!("rusty-kv: rusty-kvd exited with code {code}")),
    }
    Ok(Exit::Passed(u8::try_from(code).unwrap_or(u8::MAX)))
}

/// Finds the node's program: next to this one, or else in the system's search path.
pub fn program() -> Option<PathBuf> {
    let own = std::env::current_exe().ok();
    let beside = own.as_deref().map(|own| own.with_file_name(PROGRAM));
    // Only for a program built by cargo. Where programs are installed, a `server` could be anything.
    let built = own.filter(|own| own.file_name().is_some_and(|name| name == CARGO_NAMES.0));
    let built = built.map(|own| own.with_file_name(CARGO_NAMES.1));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let installed = std::env::split_paths(&path).map(|dir| dir.join(PROGRAM));
    beside.into_iter().chain(built).chain(installed).find(|file| file.is_file())
}

/// Joins the words into a command line, quoted for a shell where necessary.
fn quoted(words: &[String]) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "-_./".contains(c);
    let quote = |word: &String| {
        if !word.is_empty() && word.chars().all(plain) {
            word.clone()
        } else {
            format!("'{}'", word.replace('\'', r"'\''"))
        }
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}

fn usage(message: &str, next: &str) -> Error {
    Error::new(Kind::Usage, message, next)
}

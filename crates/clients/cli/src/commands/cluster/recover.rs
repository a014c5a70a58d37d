//! `cluster recover`: makes a new cluster from what one node still holds, when the majority is gone for good.
//!
//! - This program looks for other nodes, shows what may be lost and asks for confirmation. `rusty-kvd` does
//!   the work, on the survivor's machine.
//! - While a majority answers as one cluster with a leader, nothing is lost and nothing is recovered. The
//!   node's own directory names the cluster and the last addresses of its members. Those that it lacks come
//!   from mDNS, `cluster.peers` and `--addr`. If there is no address at all, nobody counts as gone.
//! - The node of this machine is stopped meanwhile, so it is normal if no node answers.
//! - If a node that answers holds more, it is better to recover from that one. What is unknown never counts as
//!   less: neither unreadable data, nor a node that turns this machine away.

mod comparison;

use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::{
    cluster::{connect::connect, survey::SURVEY_TIMEOUT},
    input::settings::Settings,
    json_output,
    local_node::{own_node::StoppedNode, reach::Reach},
    process::exit::{Exit, rejected},
    terminal::{
        console::Console,
        prompt::ask_for_line,
        text::{clean, name_or_id, table},
    },
};
use client::{
    Error, Kind, NodeError, Survey,
    view::{ClusterView, Verdict, quorum, short_id},
};
use comparison::{
    DataExtent, OldMember, better_node, better_node_error, lost_values_error, nobody_asked_error,
    obstacle_error, old_members, turned_away_error, unknown_reach_error,
};
use proto::v1::Reason;
use serde::Serialize;
use tokio::{net::TcpStream, task::JoinSet, time::timeout};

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
    /// Recover even if another reachable node has, or may have, more data than this machine's; the difference is lost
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
    /// What the recovery repairs and loses in the files of this machine's node, as sentences.
    pub findings: Vec<String>,
}

/// A node of the old cluster in the JSON report, whether or not it still answers.
#[derive(Serialize)]
pub struct Survivor {
    pub node_id: String,
    pub name: String,
    pub reachable: bool,
    /// Whether this is the node of this machine, which is stopped.
    pub here: bool,
    /// The index of the last entry that a recovery there would keep; absent if unknown or nowhere.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reaches: Option<u64>,
    /// The term of that entry.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reach_term: Option<u64>,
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

    // Without a terminal and --yes, released versions exit with the code of a usage error.
    let refuse = |error: Error| Err(if can_confirm { error } else { usage(&error.message, &error.next) });
    if let Some(trouble) = &own.trouble {
        return refuse(trouble.clone());
    }
    let nodes = old_members(&survey, &view, &own);
    if let Some(error) = obstacle_error(&nodes, &own).or_else(|| turned_away_error(&survey, &nodes, &own)) {
        return refuse(error);
    }

    if console.is_json() {
        console.object(&recovery(&nodes, &view, &own))?;
    } else {
        console.warn(&report(&nodes, &view, &own));
    }
    if !args.even_if_behind {
        if let Some(error) = better_node_error(&nodes, &own) {
            return Err(error);
        }
        let doubt = unknown_reach_error(&nodes, &own).or_else(|| lost_values_error(&nodes, &own));
        if let Some(error) = doubt.or_else(|| nobody_asked_error(&survey, &own)) {
            return refuse(error);
        }
    }

    let real_name = own.cluster_name.as_deref().or(Some(view.name.as_str()).filter(|name| !name.is_empty()));
    let called = real_name.map(|real_name| format!(" (it is called {real_name})")).unwrap_or_default();
    let name = match args.yes {
        Some(name) => name,
        None if !can_confirm => return Err(unconfirmed_error()),
        None => {
            let answer = ask_for_line(&format!(
            "To start a new cluster from the node of this machine, type the cluster's name{called}, or press \
                 Enter to change nothing:"
        ))
        .await?;
            if answer.is_empty() {
                return Ok(console.declined("nothing was changed"));
            }
            answer
        }
    };
    if real_name.map_or(name.is_empty(), |real_name| real_name != name) {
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

    let given = settings.peers.take();
    let mut found = Vec::new();
    if given.is_none() || own.lacks_addresses() {
        match connect(&settings).await {
            Ok(client) => found = client.addresses(),
            Err(error) if error.kind == Kind::NotExecuted => {}
            Err(error) => return Err(error),
        }
    }
    if own.lacks_addresses() {
        found.extend(own.configured_peers.iter().cloned());
    }

    let mut peers = given.unwrap_or_default();
    for peer in found.iter().chain(own.addresses()) {
        if !peers.contains(peer) {
            peers.push(peer.clone());
        }
    }
    if peers.is_empty() {
        return Ok(Survey::default());
    }

    let client = connect(&Settings { peers: Some(peers), ..settings }).await?;
    let mut survey = client.survey_patiently(SURVEY_TIMEOUT, survey_time).await;
    if mark_listening_addresses(&mut survey).await {
        // Ask once more, because a blank card may hang up in the same way.
        survey = client.survey_patiently(SURVEY_TIMEOUT, survey_time).await;
        mark_listening_addresses(&mut survey).await;
    }
    Ok(survey)
}

/// Marks the unreachable addresses that do accept connections as locking this machine out, and returns whether
/// there are any. A node that hangs up on a caller without credentials can look like one that is off.
async fn mark_listening_addresses(survey: &mut Survey) -> bool {
    let mut probes = JoinSet::new();
    for (position, (peer, why)) in survey.silent.iter().enumerate() {
        if matches!(why, NodeError::Unreachable(_)) {
            let connection = timeout(SURVEY_TIMEOUT, TcpStream::connect(peer.to_string()));
            probes.spawn(async move { matches!(connection.await, Ok(Ok(_))).then_some(position) });
        }
    }

    let listening: Vec<usize> = probes.join_all().await.into_iter().flatten().collect();
    for &position in &listening {
        survey.silent[position].1 =
            NodeError::LockedOut("it accepts connections, but gives no status".into());
    }
    !listening.is_empty()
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

fn recovery(nodes: &[OldMember], view: &ClusterView, own: &StoppedNode) -> Recovery {
    let survivor = |node: &OldMember| Survivor {
        node_id: json_output::node_id(node.node_id),
        name: node.name.clone(),
        reachable: matches!(node.extent, DataExtent::Answers(_)),
        here: node.extent.is_here(),
        reaches: node.extent.reach().index(),
        reach_term: node.extent.reach().term(),
    };
    let cluster_name = own.cluster_name.clone().unwrap_or_else(|| view.name.clone());
    Recovery { cluster_name, nodes: nodes.iter().map(survivor).collect(), findings: own.findings.clone() }
}

/// Formats a table of the nodes, followed by warnings about what a recovery would lose.
fn report(nodes: &[OldMember], view: &ClusterView, own: &StoppedNode) -> String {
    let row = |node: &OldMember| {
        let kind = node.voter.map_or("-", |voter| if voter { "voter" } else { "learner" });
        let reaches = match node.extent {
            DataExtent::Answers(reach) => reach.to_string(),
            DataExtent::Here(reach) => format!("{reach}, this machine (stopped)"),
            DataExtent::Silent => "does not answer".into(),
        };
        [name_or_id(&node.name, node.node_id), short_id(node.node_id), kind.to_string(), reaches]
    };
    let mut rows: Vec<[String; 4]> = nodes.iter().map(row).collect();
    let is_own_id_unknown = own.node_id.is_none();
    if is_own_id_unknown {
        rows.push(["-", "-", "-", &format!("{}, this machine (stopped)", own.reach)].map(String::from));
    }
    let mut text = table(["NAME", "ID", "KIND", "REACH"], rows);
    for finding in &own.findings {
        text += &format!("{}\n", clean(finding));
    }

    let any_answers = nodes.iter().any(|node| matches!(node.extent, DataExtent::Answers(_)));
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
        text += "If such a board still works, run this command there without confirming, and recover where the reach \
                 (INDEX@TERM) has the highest term, and then the highest index.\n";
    }

    if let Some(node) = better_node(nodes, own.reach) {
        text += &format!(
            "Do this on the node that reaches furthest: {} ({}). Any later entries are lost, too.\n",
            clean(&node.label),
            node.extent.reach()
        );
    } else if any_answers && own.lost_values == 0 && unknown_reach_error(nodes, own).is_none() {
        text += &format!("No reachable node holds more than the one of this machine ({}).\n", own.reach);
    }
    if any_answers && own.lost_values > 0 {
        let answering = nodes.iter().filter(|node| matches!(node.extent, DataExtent::Answers(_)));
        let labels: Vec<String> = answering.map(|node| clean(&node.label)).collect();
        text += &format!("These nodes may have the values that this one lacks: {}\n", labels.join(", "));
    }
    if own.reach == Reach::Unknown && !own.why_unknown.is_empty() {
        text += &format!("The data of this machine's node cannot be read: {}\n", clean(&own.why_unknown));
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
    text + "Stop any other nodes before you start this one; they must then join as new ones. \
            Keep their cards as they are until `rusty-kv scrub` finds everything intact."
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
        0 => console.message(
            "rusty-kvd finished the recovery; start the node on this machine now \
             (sudo systemctl start rusty-kv)",
        ),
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

//! `compact`: each node compacts its own log.

use serde::Serialize;

use crate::{
    cluster::{
        connect::connect,
        survey::{formed_cluster, silent_members},
    },
    input::{args::text_selector, settings::Settings},
    json_output,
    operands::node_name::{self, find_node, report_unknown_node},
    process::exit::Exit,
    terminal::console::Console,
};
use client::{Error, view::MemberView};

#[derive(clap::Args)]
pub struct Compact {
    /// Only this node, by its name or a prefix of its id
    #[arg(long, value_parser = text_selector())]
    pub node: Option<String>,
}

/// One node's result as JSON: what it removed from its log, or the error.
#[derive(Serialize)]
pub struct CompactReport {
    pub node_id: String,
    pub name: String,
    /// The index after which the log now starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mark_index: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub freed_entries: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Compacts the log of the named node, or of every member that answers. A failure on one node does not stop
/// the others.
pub async fn compact(args: Compact, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let client = connect(settings).await?;
    let view = formed_cluster(&client).await?;

    let members = node_name::members(&view);
    let wanted = match &args.node {
        None => None,
        Some(wanted) => match find_node(wanted, &members)? {
            None => return Ok(report_unknown_node(console, wanted, &members)),
            Some(node) => Some(node.node_id),
        },
    };
    let is_asked = |member: &&MemberView| wanted.map_or(member.status.is_some(), |id| member.node_id == id);

    let mut exit = Exit::Done;
    for member in view.members.iter().filter(is_asked) {
        let result = client.compact(&member.addresses).await;
        console.json(&CompactReport {
            node_id: json_output::node_id(member.node_id),
            name: member.name.clone(),
            mark_index: result.as_ref().ok().map(|response| response.mark_index),
            freed_entries: result.as_ref().ok().map(|response| response.freed_entries),
            error: result.as_ref().err().map(Error::to_string),
        })?;
        match result {
            Ok(response) => console.message(&format!(
                "{}: freed {}, the log starts after {}",
                member.label,
                counted_entries(response.freed_entries),
                response.mark_index
            )),
            Err(error) => {
                exit =
                    console.fail(&Error { message: format!("{}: {}", member.label, error.message), ..error })
            }
        }
    }

    let silent = silent_members(&view);
    if wanted.is_none() && !silent.is_empty() {
        let why = if silent.len() == 1 { "it does not answer" } else { "they do not answer" };
        console.message(&format!("not asked, because {why}: {}", silent.join(", ")));
    }
    Ok(exit)
}

fn counted_entries(n: u64) -> String {
    if n == 1 { "1 entry".into() } else { format!("{n} entries") }
}

//! `discover`: lists the nodes that announce themselves by mDNS.

use std::time::Duration;

use serde::Serialize;

use crate::{
    input::settings::Settings,
    json_output::node_id,
    process::exit::Exit,
    terminal::{console::Console, text::table},
};
use client::{
    Error,
    find::{self, Seen},
    view::short_id,
};

/// Time for two queries and their answers.
const DISCOVERY_TIME: Duration = Duration::from_millis(2_500);

/// The JSON form of a node seen by mDNS.
#[derive(Serialize)]
pub struct Node {
    pub node_id: String,
    pub name: String,
    pub cluster_name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// `blank`, `promised` or `formed`.
    pub state: String,
    pub addresses: Vec<String>,
}

impl From<&Seen> for Node {
    fn from(seen: &Seen) -> Node {
        Node {
            node_id: node_id(seen.node_id),
            name: seen.name.clone(),
            cluster_name: seen.cluster_name.clone(),
            cluster_id: seen.cluster_id.map(|id| id.to_string()),
            state: seen.state.clone(),
            addresses: seen.addresses.iter().map(ToString::to_string).collect(),
        }
    }
}

pub async fn discover(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let time = settings.timeout.unwrap_or(DISCOVERY_TIME);
    let seen = find::discover(settings.cluster.as_deref(), time).await?;
    if console.is_json() {
        seen.iter().try_for_each(|node| console.object(&Node::from(node)))?;
    } else {
        let head = ["CLUSTER", "CLUSTER ID", "NAME", "ID", "STATE", "ADDRESS"];
        console.data(table(head, seen.iter().map(row).collect()).as_bytes())?;
    }
    Ok(Exit::Done)
}

fn row(node: &Seen) -> [String; 6] {
    let addresses: Vec<String> = node.addresses.iter().map(ToString::to_string).collect();
    [
        node.cluster_name.clone(),
        node.cluster_id.map_or("-".into(), |id| id.short()),
        node.name.clone(),
        short_id(node.node_id),
        node.state.clone(),
        addresses.join(", "),
    ]
}

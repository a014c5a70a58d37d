//! `discover`: every node that mDNS sees.

use std::time::Duration;

use crate::{
    exit::Exit,
    json_output,
    settings::Settings,
    terminal::{console::Console, text::table},
};
use client::{
    Error,
    find::{self, Seen},
    view::short_id,
};

/// Time for two queries and their answers.
const LOOK_MS: u64 = 2_500;

pub async fn discover(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let time = settings.timeout.unwrap_or(Duration::from_millis(LOOK_MS));
    let seen = find::discover(settings.cluster.as_deref(), time).await?;
    if console.is_json() {
        seen.iter().try_for_each(|node| console.object(&json_output::Node::from(node)))?;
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

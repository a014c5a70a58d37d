//! Connects to the cluster that a ledger belongs to.

use crate::{cluster::connect::connect, input::settings::Settings};
use client::{Client, ClusterId, Error};

/// Connects only to nodes of `cluster`, because every write would look lost in another one. For a new ledger
/// (`None`), the user's settings choose the cluster.
pub async fn connect_to_ledger_cluster(
    cluster: Option<ClusterId>,
    settings: &Settings,
) -> Result<Client, Error> {
    let cluster = cluster.map(|cluster| cluster.to_string()).or_else(|| settings.cluster.clone());
    let mut client = connect(&Settings { cluster, ..settings.clone() }).await?;

    // Every call gets as much time as the first, even if finding the cluster took long. Nothing here is large
    // enough to need more.
    client.options.timeout = settings.options().timeout;
    client.options.stall = client.options.timeout;
    Ok(client)
}

//! `doctor`: finds out what keeps this machine or its cluster from working well, and says what to do about
//! it.
//!
//! - Everything is examined first, in parallel: `machine`, `node` with `disk`, `cluster`, and the nodes
//!   heard by mDNS. The result is [`facts::Facts`], from which the pure functions of `checks` derive findings,
//!   and the steps of the guide that are missing. `report` prints them.
//! - Nothing is changed. What cannot be examined, for lack of rights, programs or time, is unknown and not a
//!   fault.
//! - It needs no cluster, no node, no root and no Linux, but each of them lets it see more.

mod checks;
mod cluster;
mod credentials;
mod disk;
mod facts;
mod finding;
mod json;
mod large_files;
mod machine;
mod mirrors;
mod node;
mod program;
mod reconnect;
mod report;
mod ufw;
mod units;

use std::{path::PathBuf, time::Duration};

use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

use crate::{
    cluster::survey::time_until,
    input::settings::Settings,
    process::exit::Exit,
    terminal::{console::Console, spinner::Spinner},
};
use client::{Error, find};
use facts::{Facts, LocalNode};
use finding::CheckState;

/// The time limit of the whole examination. Waiting for boards without power takes up most of it.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(15);
/// Time for two mDNS queries and their answers.
const DISCOVERY_TIME: Duration = Duration::from_millis(2_500);

#[derive(clap::Args)]
pub struct Doctor {
    /// The socket of the node to examine; RUSTY_KV_SOCKET does the same [default: the one of its service]
    #[arg(long, value_name = "PATH")]
    pub socket: Option<PathBuf>,
}

/// Runs all checks and prints the report. The worst finding decides the exit code.
pub async fn doctor(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    // `disk::measure` runs this command again as a child process, which only times the disk.
    if let Some(measurement) = disk::measured_for_parent() {
        console.object(&measurement)?;
        return Ok(Exit::Done);
    }

    let spinner = Spinner::new(console);
    spinner.set_message("checking this machine, its network and the cluster");
    let facts = gather_facts(settings, settings.timeout.unwrap_or(DEFAULT_TIMEOUT)).await;
    drop(spinner);

    let findings = checks::run_checks(&facts);
    let exit = match findings.iter().map(|finding| finding.state).max() {
        Some(CheckState::Broken) => Exit::Unavailable,
        Some(CheckState::Attention) => Exit::Degraded,
        _ => Exit::Done,
    };
    console.answer(exit, report::write(&findings, &checks::missing_steps(&facts), console))
}

/// Examines the machine, the network, the node and the cluster, concurrently where possible.
async fn gather_facts(settings: &Settings, time_limit: Duration) -> Facts {
    // Cache no addresses: the home directory may be on a disk that hangs, and the write would hang with it.
    let settings = &Settings { remember: false, ..settings.clone() };
    let deadline = Instant::now() + time_limit;

    let machine = timeout_at(deadline, spawn_blocking(machine::examine));
    let discovered = find::discover(None, time_limit.min(DISCOVERY_TIME));
    let node_and_cluster = async {
        // The node comes first, because it tells which disk and which cluster to examine.
        let mut node = node::examine().await;
        let config = node.as_ref().and_then(|node| node.config.clone()?.ok());

        let is_short_of_space =
            node.as_ref().and_then(LocalNode::space).is_some_and(|(free, low)| free < low);
        let large_files = if is_short_of_space && let Some(config) = config.clone() {
            Some(spawn_blocking(move || large_files::find_on_same_disk(&config.data_dir)))
        } else {
            None
        };

        let data_dir = config.as_ref().map(|config| config.data_dir.clone());
        let disk = async { Some(node::examine_disk(&config?, time_until(deadline)).await) };
        let (disk, cluster) =
            tokio::join!(disk, cluster::examine(settings, node.as_ref(), time_until(deadline)));
        if let Some(node) = &mut node {
            node.disk = disk.or(node.disk.take());
        }

        // Only a disk that has just answered is read, because a thread cannot be killed.
        if let (Some(node @ LocalNode { disk: Some(Ok(_)), .. }), Some(data_dir)) = (&mut node, data_dir) {
            let bytes = spawn_blocking(move || large_files::thumbnail_bytes(&data_dir));
            node.thumbnail_bytes = timeout_at(deadline, bytes).await.ok().and_then(Result::ok).unwrap_or(0);
        }
        if let (Some(node), Some(search)) = (&mut node, large_files) {
            node.large_files =
                timeout_at(deadline, search).await.ok().and_then(Result::ok).unwrap_or_default();
        }
        (node, cluster)
    };

    let (machine, discovered, (node, cluster)) = tokio::join!(machine, discovered, node_and_cluster);
    Facts {
        machine: machine.ok().map(|examined| examined.expect("reading files does not panic")),
        node,
        cluster,
        discovered,
    }
}

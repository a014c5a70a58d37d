//! Commands that change the data directory of a stopped node.

use std::process::ExitCode;

use config::Config;
use node::startup::{Survivor, random};
use raft::NodeId;
use storage::{DataDir, DatabaseCheck};

use crate::wiring::rocks_generations;

/// Gives a node that holds no log entry a new id, so that it may form a cluster again.
pub fn forget_formation(config: &Config) -> ExitCode {
    exit_code(|| {
        DataDir::forget_formation(&config.data_dir, NodeId(random()?), &*rocks_generations(config))?;
        log::info!(
            data_dir:% = config.data_dir.display();
            "formation forgotten; the node has a new id and may form a cluster again"
        );
        Ok(())
    })
}

/// Makes this node the only voter of a new cluster.
pub fn recover(config: &Config, cluster_name: &str) -> ExitCode {
    exit_code(|| {
        let survivor = Survivor::examine(config, rocks_generations, DatabaseCheck::AllRecords)?;
        survivor.data.findings.iter().for_each(|finding| log::warn!("{finding}"));

        let last = survivor.recover(cluster_name).map_err(|error| match error.downcast_ref() {
            Some(storage::Error::NoSpace { .. }) => format!(
                "{error}; free some space, and run the command again. Of the data directory, \
                 delete only thumbnails/"
            )
            .into(),
            _ => error,
        })?;
        log::info!(
            data_dir:% = config.data_dir.display(), last:% = last;
            "recovered: this node is a new cluster of one, with everything up to this entry. Start it, then \
             add other nodes: run the command that `sudo rusty-kv token new` prints. In an open cluster, move an \
             old member's data away first, and run `rusty-kv member add`"
        );
        Ok(())
    })
}

/// Runs `command`, logs its error if it fails, and returns the exit code for the process.
fn exit_code(command: impl FnOnce() -> Result<(), Box<dyn std::error::Error>>) -> ExitCode {
    match command() {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            log::error!("{reason}");
            ExitCode::FAILURE
        }
    }
}

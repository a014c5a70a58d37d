//! Commands that change the data directory of a stopped node.

use std::process::ExitCode;

use config::Config;
use node::startup::random;
use raft::NodeId;
use storage::DataDir;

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
        let cluster_id = (u128::from(random()?) << 64 | u128::from(random()?)).to_be_bytes();
        let last = DataDir::recover(&config.data_dir, cluster_name, cluster_id, &*rocks_generations(config))?;
        log::info!(
            data_dir:% = config.data_dir.display(), last:% = last;
            "recovered: this node is a new cluster of one, with everything up to this entry. Start it, then \
             add other nodes (empty the data directories of former members first): run the command that \
             `sudo rusty-kv token new` prints or, in an open cluster, `rusty-kv member add`"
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

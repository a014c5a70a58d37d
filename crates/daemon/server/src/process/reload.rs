//! Reloads the configuration of a running node.
//!
//! On SIGHUP (`systemctl reload`) the whole configuration is loaded again. `log.level` and
//! `limits.max_uploads` take effect at once; everything else waits for the next start, and the log says so.
//! An invalid configuration changes nothing.

use std::time::Duration;

use config::{Config, HostEnv, Request};
use node::Node;
use tokio::{task::spawn_blocking, time::timeout};

use super::logging;

/// How long loading may take. It is short, because the node reacts to no other signal meanwhile, not even to
/// one that stops it.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Reloader {
    /// The file and the flags with which the node was started.
    request: Request,
    /// The configuration in effect.
    active: Config,
}

impl Reloader {
    pub fn new(request: Request, active: Config) -> Reloader {
        Reloader { request, active }
    }

    /// Loads the configuration, and applies the settings that can change at run time. Failures are logged.
    pub async fn reload(&mut self, node: &Node) {
        let request = self.request.clone();
        let reading = spawn_blocking(move || config::load(&request, &HostEnv::of_process()));
        match timeout(READ_TIMEOUT, reading).await {
            Ok(Ok(Ok(new))) => self.apply(new, node),
            Ok(Ok(Err(error))) => {
                log::error!(error:%; "the configuration is wrong; keeping the previous one")
            }
            _ => log::error!("the configuration could not be read in time; keeping the previous one"),
        }
    }

    fn apply(&mut self, new: Config, node: &Node) {
        let uploads = new.limits.uploads;
        logging::set_level(new.log_level);
        node.blobs().uploads.resize(uploads);

        // Take over everything that needs no restart, so that any remaining difference needs one.
        self.active.log_level = new.log_level;
        self.active.limits.uploads = uploads;
        self.active.files.clone_from(&new.files);
        self.active.ignored_files.clone_from(&new.ignored_files);

        new.warnings().for_each(|warning| log::warn!("{warning}"));
        log::info!(level:% = new.log_level, max_uploads = uploads; "configuration reloaded");
        if new != self.active {
            log::warn!("other configuration changes take effect after a restart");
        }
    }
}

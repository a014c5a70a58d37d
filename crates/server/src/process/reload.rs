//! Changes of the configuration that a running node applies.
//!
//! On SIGHUP (`systemctl reload`) all layers are read again. `log.level` and `limits.max_uploads` take effect
//! at once; everything else waits for the next start, and the log says so. A wrong configuration changes
//! nothing.

use std::{sync::Arc, time::Duration};

use config::{Config, HostEnv, Request};
use node::Node;
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};

use super::logging;

/// Short, because the node reacts to no other signal meanwhile, not even to one that stops it.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Reloader {
    request: Request,
    active: Config,
}

impl Reloader {
    pub fn new(request: Request, active: Config) -> Reloader {
        Reloader { request, active }
    }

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
        resize(&node.blobs().uploads, self.active.limits.uploads, uploads);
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

/// Adds permits at once; removes permits as they become free.
fn resize(permits: &Arc<Semaphore>, old_total: usize, new_total: usize) {
    match new_total.checked_sub(old_total) {
        Some(more) => permits.add_permits(more),
        None => {
            let surplus = u32::try_from(old_total - new_total).expect("a limit's range ends below 2^32");
            let permits = permits.clone();
            tokio::spawn(
                async move { permits.acquire_many_owned(surplus).await.map(|taken| taken.forget()) },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn held_permits_are_removed_when_released() {
        let permits = Arc::new(Semaphore::new(3));
        let held =
            [permits.clone().try_acquire_owned().unwrap(), permits.clone().try_acquire_owned().unwrap()];
        resize(&permits, 3, 1);
        tokio::task::yield_now().await;
        assert!(permits.try_acquire().is_err(), "two are held, which is more than there shall be");
        drop(held);
        assert_eq!(permits.available_permits(), 1);
        resize(&permits, 1, 5);
        assert_eq!(permits.available_permits(), 5);
    }
}

//! Changes of the configuration that a running node takes over.
//!
//! On SIGHUP (`systemctl reload`) all layers are read again. `log.level` and `limits.max_uploads` take effect
//! at once; everything else waits for the next start, and the log says so. A wrong configuration changes
//! nothing.

use std::{sync::Arc, time::Duration};

use config::{Config, Request, Surroundings};
use node::Node;
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};

use super::logging;

/// Short, because the node reacts to no other signal meanwhile, not even to one that stops it.
const READ_TIMEOUT_MS: u64 = 2_000;

pub struct Reloading {
    request: Request,
    in_force: Config,
}

impl Reloading {
    pub fn new(request: Request, in_force: Config) -> Reloading {
        Reloading { request, in_force }
    }

    pub async fn reload(&mut self, node: &Node) {
        let request = self.request.clone();
        let reading = spawn_blocking(move || config::load(&request, &Surroundings::of_process()));
        match timeout(Duration::from_millis(READ_TIMEOUT_MS), reading).await {
            Ok(Ok(Ok(new))) => self.take_over(new, node),
            Ok(Ok(Err(error))) => {
                log::error!(error:%; "the configuration is wrong; what was in force stays in force")
            }
            _ => log::error!("the configuration could not be read in time; what was in force stays in force"),
        }
    }

    fn take_over(&mut self, new: Config, node: &Node) {
        let uploads = new.limits.uploads;
        logging::set_level(new.log_level);
        resize(&node.blobs().uploads, self.in_force.limits.uploads, uploads);
        self.in_force.log_level = new.log_level;
        self.in_force.limits.uploads = uploads;
        self.in_force.files.clone_from(&new.files);
        self.in_force.ignored_files.clone_from(&new.ignored_files);
        new.warnings().for_each(|warning| log::warn!("{warning}"));
        log::info!(level:% = new.log_level, max_uploads = uploads; "configuration read anew");
        if new != self.in_force {
            log::warn!("other changes of the configuration wait for the next start");
        }
    }
}

/// Adds permits at once; removes permits as they become free.
fn resize(places: &Arc<Semaphore>, before: usize, now: usize) {
    match now.checked_sub(before) {
        Some(more) => places.add_permits(more),
        None => {
            let surplus = u32::try_from(before - now).expect("a limit's range ends below 2^32");
            let places = places.clone();
            tokio::spawn(async move { places.acquire_many_owned(surplus).await.map(|taken| taken.forget()) });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn places_that_are_taken_go_when_they_are_free() {
        let places = Arc::new(Semaphore::new(3));
        let held = [places.clone().try_acquire_owned().unwrap(), places.clone().try_acquire_owned().unwrap()];
        resize(&places, 3, 1);
        tokio::task::yield_now().await;
        assert!(places.try_acquire().is_err(), "two are held, which is more than there shall be");
        drop(held);
        assert_eq!(places.available_permits(), 1);
        resize(&places, 1, 5);
        assert_eq!(places.available_permits(), 5);
    }
}

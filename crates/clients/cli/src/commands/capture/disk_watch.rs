//! Reports a fault of the spool's disk, once a minute while it lasts.

use std::{
    convert::Infallible,
    time::{Duration, Instant},
};

use tokio::time::sleep;

use super::{log_throttle::LogThrottle, spool::Spool};
use crate::terminal::console::Console;
use client::Error;

const POLL: Duration = Duration::from_secs(1);

pub struct DiskWatch<'a> {
    spool: &'a Spool,
    console: &'a Console,
    failing: LogThrottle,
}

impl<'a> DiskWatch<'a> {
    pub fn new(spool: &'a Spool, console: &'a Console) -> Self {
        DiskWatch { spool, console, failing: LogThrottle::default() }
    }

    pub async fn run(&mut self) -> Infallible {
        loop {
            self.report();
            sleep(POLL).await;
        }
    }

    /// Reports it if the spool's directory was replaced or damaged, or if its disk fails or has recovered.
    pub fn report(&mut self) {
        let dir = self.spool.dir.display();
        if self.spool.take_replacement() {
            self.console.warn(&format!(
                "rusty-kv: the spool {dir} is another directory now: a disk was mounted or unmounted, or it was deleted"
            ));
        }
        if self.spool.take_owner_damage() {
            self.console.warn(&format!(
                "rusty-kv: the prefix file of the spool {dir} was damaged; its pictures go to this capture's prefix"
            ));
        }

        match self.spool.failure() {
            Some(error) if self.failing.should_report(&error.message, Instant::now()) => {
                let next =
                    "new pictures wait in memory, and are lost if this program ends before they are stored";
                self.console
                    .fail(&Error { next: [&error.next, next].join("\n").trim_start().into(), ..error });
            }
            None if self.failing.end() => self.console.message(&format!("the spool {dir} works again")),
            _ => {}
        }
    }
}

//! The spool as the schedule and the uploader share it. Neither holds it while it waits for anything but the
//! disk.

use std::{
    path::PathBuf,
    sync::{Arc, Mutex},
};

use tokio::{sync::Notify, task::spawn_blocking};

use super::spool::Spool;

pub struct Queue {
    spool: Arc<Mutex<Spool>>,
    /// For messages.
    pub dir: PathBuf,
    /// Notified of each new picture.
    pub added: Notify,
}

impl Queue {
    pub fn new(spool: Spool, dir: PathBuf) -> Queue {
        Queue { spool: Arc::new(Mutex::new(spool)), dir, added: Notify::new() }
    }

    /// Runs `work` on a thread that may block.
    pub async fn with<T: Send + 'static>(&self, work: impl FnOnce(&mut Spool) -> T + Send + 'static) -> T {
        let spool = self.spool.clone();
        spawn_blocking(move || work(&mut spool.lock().unwrap())).await.expect("the spool does not panic")
    }
}

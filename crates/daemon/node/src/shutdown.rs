//! Tells tasks that the node stops. It first *leaves*: it still serves, but sends its clients elsewhere. Then
//! it *stops*. Neither step is ever taken back. Instead of both, it may ask its process to *restart*.

use tokio::sync::watch;

/// The signals for both steps. Cheap to clone; all clones refer to the same node.
#[derive(Clone, Default)]
pub struct Shutdown {
    leaving: watch::Sender<bool>,
    stopping: watch::Sender<bool>,
    restarting: watch::Sender<bool>,
}

impl Shutdown {
    pub fn leave(&self) {
        self.leaving.send_replace(true);
    }

    /// Resolves once the node leaves.
    pub async fn leaving(&self) {
        let _ = self.leaving.subscribe().wait_for(|leaving| *leaving).await;
    }

    pub fn stop(&self) {
        self.stopping.send_replace(true);
    }

    pub fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    /// Resolves once the node begins to stop.
    pub async fn stopped(&self) {
        let _ = self.stopping.subscribe().wait_for(|stopping| *stopping).await;
    }

    pub fn request_restart(&self) {
        self.restarting.send_replace(true);
    }

    pub async fn restart_requested(&self) {
        let _ = self.restarting.subscribe().wait_for(|restarting| *restarting).await;
    }
}

//! The uploads in flight over HTTP, S3 and FTP, which a stopping node waits for. Their clients send their
//! data only once, whereas gRPC clients retry at another node.

mod camera_refusals;
pub mod outcomes;

use std::time::Duration;

use tokio::{sync::watch, time::timeout};

use self::{camera_refusals::CameraRefusals, outcomes::UploadOutcomes};

/// How long to wait after the last upload. Its response has to reach the client, which may also rename the
/// file, or send the next part.
const QUIET_TIME: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub struct Uploads {
    in_flight: watch::Sender<usize>,
    /// The outcomes of the uploads of all protocols, including gRPC.
    pub outcomes: UploadOutcomes,
    pub refusals: CameraRefusals,
}

/// Counts as an upload in flight until it is dropped.
#[derive(Debug)]
pub struct InFlight<'a>(&'a Uploads);

impl Uploads {
    pub fn begin(&self) -> InFlight<'_> {
        self.in_flight.send_modify(|count| *count += 1);
        InFlight(self)
    }

    pub fn in_flight(&self) -> usize {
        *self.in_flight.borrow()
    }

    /// Resolves once no upload is in flight and none has just ended.
    pub async fn finished(&self) {
        let mut count = self.in_flight.subscribe();
        loop {
            let _ = count.wait_for(|count| *count == 0).await;
            if timeout(QUIET_TIME, count.changed()).await.is_err() {
                return;
            }
        }
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.in_flight.send_modify(|count| *count -= 1);
    }
}

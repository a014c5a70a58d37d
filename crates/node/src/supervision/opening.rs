//! Startup steps that may take long, because they wait for the disk or for the port.

use std::time::Duration;

use sd_notify::NotifyState;
use tokio::time::{Instant, timeout};

use super::{Phase, notify};

const LOOK_MS: u64 = 2_000;
/// The extension is requested again at each check, so it only has to outlast a pause of this process.
const EXTENSION_S: u32 = 60;
/// Enough to verify all blobs on a card of 256 GB. A step that takes longer is considered hung, and the
/// service manager may end the process.
const STEP_MAX_S: u64 = 3 * 60 * 60;

/// Runs `step` and returns its result. If it takes long, the service manager is sent the phase and asked for more
/// time.
pub async fn with_extended_timeout<F: Future>(phase: Phase, step: F) -> F::Output {
    let mut step = std::pin::pin!(step);
    let begun = Instant::now();
    loop {
        if let Ok(done) = timeout(Duration::from_millis(LOOK_MS), &mut step).await {
            return done;
        }
        if begun.elapsed() < Duration::from_secs(STEP_MAX_S) {
            notify(&phase, Some(NotifyState::ExtendTimeoutUsec(EXTENSION_S * 1_000_000)));
        }
    }
}

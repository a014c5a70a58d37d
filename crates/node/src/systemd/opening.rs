//! Startup steps that may take long, because they wait for the disk or for the port.

use std::time::Duration;

use sd_notify::NotifyState;
use tokio::time::{Instant, timeout};

use super::{Phase, notify};

const CHECK_PERIOD: Duration = Duration::from_secs(2);
/// The extra time to ask for. It is requested again at each check, so it only has to outlast a pause of this
/// process.
const EXTENSION_S: u32 = 60;
/// How long a step gets extensions: enough to verify all blobs on a card of 256 GB. A step that takes longer
/// is considered hung, and the service manager may end the process.
const STEP_MAX: Duration = Duration::from_secs(3 * 60 * 60);

/// Runs `step` and returns its result. If it takes long, the service manager is sent the phase and asked for more
/// time.
pub async fn with_extended_timeout<F: Future>(phase: Phase, step: F) -> F::Output {
    let mut step = std::pin::pin!(step);
    let started_at = Instant::now();
    loop {
        if let Ok(output) = timeout(CHECK_PERIOD, &mut step).await {
            return output;
        }
        if started_at.elapsed() < STEP_MAX {
            notify(&phase, Some(NotifyState::ExtendTimeoutUsec(EXTENSION_S * 1_000_000)));
        }
    }
}

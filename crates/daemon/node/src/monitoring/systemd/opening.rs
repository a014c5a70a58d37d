//! Startup steps that may take long, because they wait for the disk, the port or the leader.

use std::time::Duration;

use sd_notify::NotifyState;
use tokio::time::{Instant, timeout};

use super::{Phase, notify};
use crate::net::traffic::Traffic;

const CHECK_PERIOD: Duration = Duration::from_secs(2);
/// The extra time to ask for. It is requested again at each check, so it only has to outlast a pause of this
/// process.
const EXTENSION_S: u32 = 60;
/// How long a step gets extensions without receiving anything: enough to verify all blobs on a card of 256 GB. A
/// step that takes longer is considered hung, and the service manager may end the process.
const STEP_MAX: Duration = Duration::from_secs(3 * 60 * 60);

/// Runs `step` and returns its result. If it takes long, the service manager is sent the phase and asked for more
/// time.
pub async fn with_extended_timeout<F: Future>(phase: Phase, step: F) -> F::Output {
    with_extended_timeout_while_receiving(phase, &Traffic::default(), step).await
}

/// Like [`with_extended_timeout`], but the step's time counts from when `received` last grew.
pub async fn with_extended_timeout_while_receiving<F: Future>(
    phase: Phase,
    received: &Traffic,
    step: F,
) -> F::Output {
    let extend = || notify(&phase, Some(NotifyState::ExtendTimeoutUsec(EXTENSION_S * 1_000_000)));
    run_step(step, received, extend).await
}

/// Runs `step`, and calls `extend` at each check unless the step is considered hung.
async fn run_step<F: Future>(step: F, received: &Traffic, mut extend: impl FnMut()) -> F::Output {
    let mut step = std::pin::pin!(step);
    let mut advanced_at = Instant::now();
    loop {
        let bytes_before = received.bytes();
        if let Ok(output) = timeout(CHECK_PERIOD, &mut step).await {
            return output;
        }

        if received.bytes() > bytes_before {
            advanced_at = Instant::now();
        }
        if advanced_at.elapsed() < STEP_MAX {
            extend();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn step_gets_extensions_until_it_has_received_nothing_for_too_long() {
        for receiving_time in [Duration::ZERO, 2 * STEP_MAX] {
            let started_at = Instant::now();
            let received = Traffic::default();
            let step = async {
                while started_at.elapsed() < receiving_time {
                    sleep(Duration::from_secs(60)).await;
                    received.add(1);
                }
                sleep(2 * STEP_MAX).await;
            };

            let mut extended_at = started_at;
            let extend = || {
                assert!(extended_at.elapsed().as_secs() < EXTENSION_S.into(), "the extension has run out");
                extended_at = Instant::now();
            };
            run_step(step, &received, extend).await;
            assert!((extended_at - started_at).abs_diff(receiving_time + STEP_MAX) <= CHECK_PERIOD);
        }
    }
}

//! Keeps a failed check from cancelling a transfer.
//!
//! A worker has two *lanes*, one for new files and one for the backlog. Each sends one batch at a time. A
//! request may fail only because a lane is busy, as on a server that allows a single connection. So a
//! failed check is repeated every minute, and its failure counts only once the transfer has ended.

use std::{pin::pin, time::Duration};

use tokio::{sync::Mutex, time::timeout};

/// How often a failed job is tried again beside a transfer. This outlasts a firewall's rate limit.
const RETRY_PERIOD: Duration = Duration::from_secs(60);

/// Each lock is held while its lane sends a batch.
#[derive(Default)]
pub struct Lanes {
    pub new: Mutex<()>,
    pub backlog: Mutex<()>,
}

impl Lanes {
    pub fn is_busy(&self) -> bool {
        self.new.try_lock().is_err() || self.backlog.try_lock().is_err()
    }

    /// Runs `job`, and repeats it for as long as it fails beside a transfer. The last attempt runs alone,
    /// before the backlog's next batch, so no backlog puts a failure off for ever.
    ///
    /// An error for which `is_final` holds is returned at once. `report` gets those that delay the job.
    pub async fn retry_until_idle<E>(
        &self,
        job: impl AsyncFn() -> Result<(), E>,
        is_final: impl Fn(&E) -> bool,
        report: impl Fn(&E),
    ) -> Result<(), E> {
        // The backlog comes first, so that new pictures go on beside its video. The future keeps its place
        // in the locks' queues between attempts.
        let mut both_lanes = pin!(async { (self.backlog.lock().await, self.new.lock().await) });
        loop {
            let was_busy = self.is_busy();
            let Err(error) = job().await else { return Ok(()) };
            let was_alone = !was_busy && !self.is_busy();
            if was_alone || is_final(&error) {
                return Err(error);
            }

            if let Ok(_held) = timeout(RETRY_PERIOD, &mut both_lanes).await {
                return job().await;
            }
            report(&error);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use client::{Error, Kind};
    use tokio::time::{Instant, sleep};

    use super::*;

    const VIDEO_TIME: Duration = Duration::from_hours(3);
    const PICTURE_TIME: Duration = Duration::from_secs(7);

    /// A remote to which videos and pictures are sent without a pause.
    #[derive(Default)]
    struct Traffic {
        lanes: Lanes,
        in_transit: Cell<u32>,
        pictures: Cell<u32>,
        videos: Cell<u32>,
    }

    impl Traffic {
        async fn keep_sending(&self, lane: &Mutex<()>, time: Duration, arrived: &Cell<u32>) {
            loop {
                let _held = lane.lock().await;
                self.in_transit.update(|count| count + 1);
                sleep(time).await;
                self.in_transit.update(|count| count - 1);
                arrived.update(|count| count + 1);
            }
        }

        /// Runs a check that passes if `passes` says so, and returns whether it has passed in the end.
        async fn check(&self, passes: impl Fn() -> bool, is_final: bool) -> bool {
            let job = async || if passes() { Ok(()) } else { Err(Error::new(Kind::NotExecuted, "421", "")) };
            tokio::select! {
                biased;
                () = self.keep_sending(&self.lanes.backlog, VIDEO_TIME, &self.videos) => unreachable!(),
                () = self.keep_sending(&self.lanes.new, PICTURE_TIME, &self.pictures) => unreachable!(),
                result = self.lanes.retry_until_idle(job, |_| is_final, |_| {}) => result.is_ok(),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn check_gets_the_only_connection_between_two_videos() {
        let traffic = Traffic::default();
        assert!(traffic.check(|| traffic.in_transit.get() == 0, false).await);
        assert_eq!(traffic.videos.get(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn lasting_failure_waits_for_one_video_and_delays_no_picture() {
        let traffic = Traffic::default();
        assert!(!traffic.check(|| false, false).await);
        assert_eq!((traffic.videos.get(), traffic.in_transit.get()), (1, 0));
        assert!(PICTURE_TIME * traffic.pictures.get() >= VIDEO_TIME);
    }

    #[tokio::test(start_paused = true)]
    async fn brief_failure_does_not_wait_for_the_video() {
        let start = Instant::now();
        assert!(Traffic::default().check(|| start.elapsed() >= RETRY_PERIOD, false).await);
        assert!(start.elapsed() < 2 * RETRY_PERIOD);
    }

    #[tokio::test(start_paused = true)]
    async fn final_failure_does_not_wait() {
        let traffic = Traffic::default();
        assert!(!traffic.check(|| false, true).await);
        assert_eq!(traffic.pictures.get(), 0);
    }
}

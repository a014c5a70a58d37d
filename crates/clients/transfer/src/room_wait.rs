//! Retries the files of a job that are refused because running uploads hold the space ([`Reason::RoomInUse`]).
//!
//! The refused files take turns, one attempt at a time. A node may hold such an attempt for many seconds, so the
//! caller makes it without any permit that the job's other files need.
//!
//! Invariant: the wait ends once the timeout has passed without a stored file, and without another one in flight.

use std::sync::Mutex;
use std::time::Duration;

use client::{Error, Kind, Reason};
use tokio::time::{Instant, sleep};

/// The timeout, unless the user has chosen one. It lets somebody else's video arrive over Wi-Fi.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_mins(5);
/// The pause before an attempt, unless a file was stored since the last refusal.
const PAUSE: Duration = Duration::from_millis(500);

/// The wait that all files of one job share.
pub struct RoomWait {
    timeout: Duration,
    activity: Mutex<Activity>,
    turn: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Activity {
    attempts_in_flight: usize,
    /// Since when the job only gets refusals; `None` if it has stored a file since the last one.
    stuck_since: Option<Instant>,
}

/// The right to send a refused file again. The next file's turn comes when this is dropped.
pub struct RetryTurn<'a> {
    _turn: tokio::sync::MutexGuard<'a, ()>,
}

/// Counts an attempt as in flight until this is dropped.
struct InFlight<'a>(&'a RoomWait);

/// Whether the request was refused for space that returns when other uploads end.
pub fn is_room_in_use(error: &Error) -> bool {
    (error.kind, error.reason) == (Kind::NotExecuted, Reason::RoomInUse)
}

impl RoomWait {
    pub fn new(timeout: Duration) -> RoomWait {
        RoomWait { timeout, activity: Mutex::default(), turn: Default::default() }
    }

    /// Runs an attempt to store a file. The waiting files do not give up meanwhile.
    pub async fn track<T>(&self, attempt: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        self.activity.lock().unwrap().attempts_in_flight += 1;
        let _in_flight = InFlight(self);
        let output = attempt.await?;
        self.activity.lock().unwrap().stuck_since = None;
        Ok(output)
    }

    /// Waits until a file that has failed with `error` may be sent again. Returns the error if it is not
    /// [`is_room_in_use`], or if the job has waited long enough. The caller must have dropped its last turn.
    pub async fn next_turn(&self, error: Error) -> Result<RetryTurn<'_>, Error> {
        if !is_room_in_use(&error) {
            return Err(error);
        }
        self.activity.lock().unwrap().stuck_since.get_or_insert_with(Instant::now);

        let turn = RetryTurn { _turn: self.turn.lock().await };
        let stuck_for = self.activity.lock().unwrap().update_stuck_time();
        match stuck_for {
            Some(time) if time >= self.timeout => return Err(error),
            Some(_) => sleep(PAUSE).await,
            None => {}
        }
        Ok(turn)
    }
}

impl Activity {
    /// Restarts the time if an attempt is in flight, and returns it; `None` if the job is not stuck.
    fn update_stuck_time(&mut self) -> Option<Duration> {
        let since = self.stuck_since.as_mut()?;
        if self.attempts_in_flight > 0 {
            *since = Instant::now();
        }
        Some(since.elapsed())
    }
}

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.activity.lock().unwrap().attempts_in_flight -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(reason: Reason) -> Error {
        Error::new(Kind::NotExecuted, "", "").because(reason)
    }

    /// Sends a file that is always refused after 20 s, and returns the minutes until it gives up.
    async fn minutes_of_retries(room: &RoomWait) -> u64 {
        let began_at = Instant::now();
        let mut turn = None;
        loop {
            let attempt = room.track(async {
                sleep(Duration::from_secs(20)).await;
                Err::<(), _>(refusal(Reason::RoomInUse))
            });
            let error = attempt.await.unwrap_err();
            drop(turn);
            let Ok(next) = room.next_turn(error).await else { return began_at.elapsed().as_secs() / 60 };
            turn = Some(next);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_files_do_not_keep_each_other_waiting() {
        let room = RoomWait::new(DEFAULT_TIMEOUT);
        assert_eq!(tokio::join!(minutes_of_retries(&room), minutes_of_retries(&room)), (5, 5));
    }

    #[tokio::test(start_paused = true)]
    async fn the_timeout_counts_from_the_end_of_the_last_other_file() {
        let room = RoomWait::new(DEFAULT_TIMEOUT);
        let video = room.track(async {
            sleep(Duration::from_mins(30)).await;
            Ok(())
        });
        assert_eq!(tokio::join!(minutes_of_retries(&room), video).0, 35);
    }

    #[tokio::test]
    async fn a_full_disk_is_not_waited_for() {
        assert!(RoomWait::new(DEFAULT_TIMEOUT).next_turn(refusal(Reason::NoRoom)).await.is_err());
    }
}

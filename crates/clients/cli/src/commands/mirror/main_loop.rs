//! `mirror`: runs a mirror until the process is told to stop. The loop waits to win the
//! [`election`](super::election), lets a *worker* send files for as long as this process holds the mirror's
//! lock, and starts over after a failure.
//!
//! A process is *stray* if it does not find the *marker*, the file that identifies the mirror's copy.
//!
//! No outage of the remote or the cluster ends a mirror that has started. It exits with an error if the
//! cluster denies it permission, if another cluster has taken the place of its own, or if its keys are in no
//! bucket.

use std::{cell::RefCell, pin::Pin, time::Duration};

use proto::v1::Reason;
use tokio::time::{Instant, sleep, timeout};

use super::{
    args::Mirror,
    copy::{audit::Audit, bucket::lacks_expected_files, check_error::CheckError, worker::MirrorWorker},
    election::{Candidate, Tenure},
    remote::{Remote, is_refused, refused_pause},
    settings::settings_of,
};
use crate::{
    cluster::{connect::connect, folders::as_folder},
    input::settings::Settings,
    process::{exit::Exit, interrupt::interrupted},
    terminal::{console::Console, escape::escape},
};
use client::Error;

const BUCKET_POLL_PERIOD: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Once attempts have failed for this long, `LONG_RETRY_PAUSE` is added to each pause.
const LONG_FAILURE: Duration = Duration::from_secs(600);
const LONG_RETRY_PAUSE: Duration = Duration::from_secs(60);
/// The time that rclone gets to finish at a stop, because killing it may leave half a file.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// How long releasing the lock may take. Together with `STOP_TIMEOUT`, this stays below the systemd unit's
/// `TimeoutStopSec`, even when the cluster is down.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// Registers the mirror, and runs it until the process is told to stop.
pub async fn run(args: Mirror, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let (prefix, to) = args.prefix.zip(args.to).expect("clap requires them");
    // A shell leaves the carriage returns of a file from Windows in its variables.
    let prefix = prefix.0.strip_suffix(b"\r").unwrap_or(&prefix.0).to_vec();
    let to = to.strip_suffix('\r').unwrap_or(&to).to_owned();
    let mirror = settings_of(as_folder(prefix), &to, args.name, args.alert_after);

    let remote = Remote::new(to, args.bwlimit, None, console).await?;
    let client = connect(settings).await?.for_transfer();
    let audit = Audit { client: &client, remote: &remote, settings: &mirror };
    let candidate = Candidate::new(audit);

    // Register before the remote is tried, so that a mirror that never works has an alert too.
    let is_registered = candidate.register().await?;
    console.message(&format!(
        "the mirror {} copies {} to {}",
        mirror.name,
        escape(&mirror.prefix),
        mirror.remote
    ));
    if !is_registered {
        console
            .message(&format!("{} does not exist yet, so the mirror waits for it", escape(&mirror.prefix)));
    } else if lacks_expected_files(&client, &mirror.prefix).await? {
        console.warn(&format!("rusty-kv: warning: no file is in {} yet", escape(&mirror.prefix)));
    }

    let main_loop = MainLoop { audit, candidate, console, last_error: RefCell::default() };
    main_loop.run().await.map(|()| Exit::Done)
}

/// Completes when the process is told to stop.
type StopSignal = Pin<Box<dyn Future<Output = Result<(), Error>>>>;

/// Why a process has given the lock back without an error.
enum ReleaseReason {
    /// The process was told to stop.
    Stopped,
    /// The process was stray, and now either it or another process finds the marker.
    MarkerFound,
}

struct MainLoop<'a> {
    audit: Audit<'a>,
    candidate: Candidate<'a>,
    console: &'a Console,
    /// The last error that was printed.
    last_error: RefCell<String>,
}

impl<'a> MainLoop<'a> {
    /// Takes the lock and works, again and again, until a stop signal or a permanent error.
    async fn run(&self) -> Result<(), Error> {
        let mut stop: StopSignal = Box::pin(interrupted());
        let mut failing_since = None;
        let mut pause = Duration::ZERO;
        loop {
            let report = |error: &Error| self.report(error);
            let election = tokio::select! {
                election = async { sleep(pause).await; self.candidate.elect(report).await } => election,
                stopped = &mut stop => return stopped,
            };
            let elected_at = Instant::now();
            let outcome = match election {
                Ok(tenure) => Box::pin(self.work_and_release(tenure, &mut stop)).await,
                Err(error) => Err(error),
            };

            // Only working for a while ends a series of failures, because a remote that passes the checks may
            // still fail each transfer.
            if elected_at.elapsed() > LONG_RETRY_PAUSE {
                failing_since = None;
            }
            pause = match outcome {
                Ok(ReleaseReason::Stopped) => return Ok(()),
                Ok(ReleaseReason::MarkerFound) => Duration::ZERO,
                Err(error)
                    if matches!(
                        error.reason,
                        Reason::Permission | Reason::OtherCluster | Reason::ClusterRecovered
                    ) =>
                {
                    return Err(error);
                }
                // Without a bucket the mirror has no alert, but `doctor` names a unit that fails.
                Err(error) if error.reason == Reason::NoBucket => return Err(error),
                Err(error) => {
                    self.report(&error);
                    retry_pause(&error, failing_since.get_or_insert_with(Instant::now).elapsed())
                }
            };
        }
    }

    /// Prints an error, unless it repeats the previous one.
    fn report(&self, error: &Error) {
        if self.last_error.replace(error.message.clone()) != error.message {
            self.console.fail(error);
            self.console.warn("  the mirror keeps trying");
        }
    }

    async fn work_and_release(
        &self,
        mut tenure: Tenure,
        stop: &mut StopSignal,
    ) -> Result<ReleaseReason, Error> {
        let outcome = self.work(&mut tenure, stop).await;
        let _expires_otherwise = timeout(RELEASE_TIMEOUT, tenure.release()).await;
        outcome
    }

    /// Sends files until a stop signal, an error, or the end of [`Candidate::hold`].
    async fn work(&self, tenure: &mut Tenure, stop: &mut StopSignal) -> Result<ReleaseReason, Error> {
        let is_stray = tenure.is_stray;
        let worker = tokio::select! {
            worker = self.take_over(is_stray) => worker?,
            error = tenure.expiry() => return Err(error),
            // Boards are stopped one after the other, so the next one is often just taking over.
            stopped = &mut *stop => return stopped.map(|()| ReleaseReason::Stopped),
        };

        if is_stray {
            self.console.message("this process sends new files anyway, until a board finds the copy");
        } else {
            self.console.message("this process sends the files now");
            self.last_error.take();
        }

        let mut work = Box::pin(worker.run());
        let reason = tokio::select! {
            outcome = &mut work => return outcome.map(|()| ReleaseReason::Stopped),
            held = self.candidate.hold(tenure, &worker) => held.map(|()| ReleaseReason::MarkerFound)?,
            error = Box::pin(self.audit.space_runs_out()) => {
                // Cancel the transfers, which take the space, but keep the files that have arrived.
                drop(work);
                let _sent_again_otherwise = timeout(STOP_TIMEOUT, Box::pin(worker.save())).await;
                return Err(error);
            }
            _ = stop => ReleaseReason::Stopped,
        };

        // Let the current transfers finish, and save the position.
        worker.stop();
        let finish = async { work.await.and(worker.save().await.map_err(CheckError::into_error)) };
        let _sent_again_otherwise = timeout(STOP_TIMEOUT, finish).await;
        Ok(reason)
    }

    /// Waits for the bucket, checks the copy unless this process is stray, and creates the worker.
    async fn take_over(&self, is_stray: bool) -> Result<MirrorWorker<'a>, Error> {
        while !self.candidate.register().await? {
            sleep(BUCKET_POLL_PERIOD).await;
        }
        // The election may have been long ago.
        Box::pin(self.audit.require_space()).await?;
        if !is_stray {
            self.audit.check_as_worker().await.map_err(CheckError::into_error)?;
        }
        Ok(MirrorWorker::new(self.audit, self.audit.stored().await?, is_stray, self.console))
    }
}

/// Returns the pause before the next attempt. It is longer after a refused connection, to outlast a
/// firewall's rate limit.
fn retry_pause(error: &Error, failing_for: Duration) -> Duration {
    let pause = if failing_for > LONG_FAILURE { LONG_RETRY_PAUSE } else { Duration::ZERO };
    pause + if is_refused(error) { refused_pause() } else { RETRY_PAUSE }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_connection_outwaits_the_firewall() {
        let pause = |why| retry_pause(&super::super::remote::remote_error(why), Duration::ZERO).as_secs();
        assert!(pause("dial tcp 192.0.2.1:22: connect: connection refused") > 30);
        assert!(pause("couldn't connect SSH: ssh: handshake failed: EOF") > 30);
        assert!(pause("status code: 500") < 30);
    }
}

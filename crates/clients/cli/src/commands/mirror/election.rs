//! Elects a mirror's worker: every board runs `mirror`, and the one that holds the lock sends the files.
//!
//! Processes that find the mirror's copy, which a *marker* file identifies, queue for the lock. One that sees
//! another copy is *stray*. It takes the lock only if nobody is queuing, and regularly offers it to the
//! queue. A process with a weak encryption key never takes the lock.
//!
//! No outage of the remote or the cluster ends a mirror that has started. It exits with an error if the
//! cluster denies it permission, if another cluster has taken the place of its own, or if its keys are in no
//! bucket.

use std::{cell::RefCell, pin::Pin, time::Duration};

use proto::v1::{MirrorSettings, Reason};
use tokio::time::{Instant, sleep, timeout};

use super::{
    args::Mirror,
    copy::{
        audit::{Audit, CHECK_PERIOD, board_name},
        bucket::{is_awaited, is_outside_bucket, lacks_expected_files},
        proof::CopyIdentity,
        record,
        worker::MirrorWorker,
    },
    remote::{LocalDisk, Remote, is_refused, is_remote_error, refused_pause},
};
use crate::{
    cluster::{connect::connect, folders::as_folder},
    input::settings::Settings,
    process::{exit::Exit, interrupt::interrupted},
    terminal::{console::Console, escape::escape},
};
use client::{Answer, Error, Kind, Lock, LockQueue};

/// The lease of the lock. Another board takes over after this time, plus a Raft election if the leader was
/// lost too.
const LEASE: Duration = Duration::from_secs(20);
const LOCK_WAIT: Duration = Duration::from_secs(50);
/// How often a stray process looks for the marker, and for a board that finds it.
const STRAY_PERIOD: Duration = Duration::from_secs(30);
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
    let candidate = Candidate { audit, console, last_error: RefCell::default() };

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

    candidate.run().await.map(|()| Exit::Done)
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

/// This process as a contender for the mirror's lock.
struct Candidate<'a> {
    audit: Audit<'a>,
    console: &'a Console,
    /// The last error that was printed.
    last_error: RefCell<String>,
}

impl<'a> Candidate<'a> {
    /// Takes the lock and works, again and again, until a stop signal or a permanent error.
    async fn run(&self) -> Result<(), Error> {
        let mut stop: StopSignal = Box::pin(interrupted());
        let mut failing_since = None;
        let mut pause = Duration::ZERO;
        loop {
            let election = tokio::select! {
                election = async { sleep(pause).await; self.elect().await } => election,
                stopped = &mut stop => return stopped,
            };
            let elected_at = Instant::now();
            let outcome = match election {
                Ok((lock, is_stray)) => Box::pin(self.work_and_release(lock, is_stray, &mut stop)).await,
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
                Err(error) if matches!(error.reason, Reason::Permission | Reason::OtherCluster) => {
                    return Err(error);
                }
                // Without a bucket the mirror has no alert, but `doctor` names a unit that fails.
                Err(error) if is_outside_bucket(&error) => return Err(error),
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

    /// Registers this board's settings for the mirror in the cluster. Returns false, without registering, if
    /// the bucket does not exist yet.
    async fn register(&self) -> Result<bool, Error> {
        let Audit { client, settings, .. } = self.audit;
        if is_awaited(client, &settings.prefix).await? {
            return Ok(false);
        }
        client.start_mirror(settings.clone()).await?;
        Ok(true)
    }

    /// Waits for the lock, and checks the remote regularly meanwhile. Returns the lock, and whether this
    /// process is stray.
    async fn elect(&self) -> Result<(Box<Lock>, bool), Error> {
        let Audit { client, settings, .. } = self.audit;
        if record::fetch(client, &settings.name).await?.is_none() {
            self.register().await?;
        }
        self.audit.require_secret_key().await?;

        let mut queue = self.queue()?;
        loop {
            if self.check_stray().await? {
                self.report(&self.audit.other_copy());
                if let Answer::Taken(lock) = queue.acquire(Duration::ZERO).await? {
                    return Ok((lock, true));
                }
                sleep(STRAY_PERIOD).await;
                continue;
            }

            let checked_at = Instant::now();
            while checked_at.elapsed() < CHECK_PERIOD {
                if let Answer::Taken(lock) = queue.acquire(LOCK_WAIT).await? {
                    return Ok((lock, false));
                }
            }
        }
    }

    fn queue(&self) -> Result<LockQueue, Error> {
        self.audit.client.queue_for_lock(
            &format!("mirror/{}", self.audit.settings.name),
            &board_name(),
            LEASE,
        )
    }

    /// Checks the remote, records the finding in the cluster, and returns whether this process is stray.
    /// Fails if a stray process would write below a bare mount point.
    async fn check_stray(&self) -> Result<bool, Error> {
        if Box::pin(self.audit.check_as_spare()).await? != CopyIdentity::Other {
            return Ok(false);
        }
        if let Err(error) = self.audit.remote.check_disk(LocalDisk::check_unattended).await {
            let message = format!("this machine does not find the mirror's copy: {}", error.message);
            return Err(Error { message, ..error });
        }
        Ok(true)
    }

    async fn work_and_release(
        &self,
        lock: Box<Lock>,
        is_stray: bool,
        stop: &mut StopSignal,
    ) -> Result<ReleaseReason, Error> {
        let mut lock = Some(lock);
        let outcome = self.work(&mut lock, is_stray, stop).await;
        if let Some(lock) = lock {
            let _expires_otherwise = timeout(RELEASE_TIMEOUT, lock.release()).await;
        }
        outcome
    }

    /// Sends files until a stop signal, an error, or the end of `hold`. `lock` is left as `None` if `hold`
    /// has released it and not got it back.
    async fn work(
        &self,
        lock: &mut Option<Box<Lock>>,
        is_stray: bool,
        stop: &mut StopSignal,
    ) -> Result<ReleaseReason, Error> {
        let worker = tokio::select! {
            worker = self.take_over(is_stray) => worker?,
            error = expiry(lock.as_deref()) => return Err(error),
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
            held = self.hold(lock, is_stray, &worker) => held.map(|()| ReleaseReason::MarkerFound)?,
            _ = stop => ReleaseReason::Stopped,
        };

        // Let the current transfers finish, and save the position.
        worker.stop();
        let _sent_again_otherwise =
            timeout(STOP_TIMEOUT, async { work.await.and(worker.save().await) }).await;
        Ok(reason)
    }

    /// Waits for the bucket, checks the copy unless this process is stray, and creates the worker.
    async fn take_over(&self, is_stray: bool) -> Result<MirrorWorker<'a>, Error> {
        while !self.register().await? {
            sleep(BUCKET_POLL_PERIOD).await;
        }
        if !is_stray {
            self.audit.check_as_worker().await?;
        }
        Ok(MirrorWorker::new(self.audit, self.audit.stored().await?, is_stray, self.console))
    }

    /// Holds the lock, and fails when its lease is about to expire. Returns `Ok` only for a stray process,
    /// once it or another process finds the marker.
    async fn hold(
        &self,
        lock: &mut Option<Box<Lock>>,
        is_stray: bool,
        worker: &MirrorWorker<'_>,
    ) -> Result<(), Error> {
        loop {
            let check = tokio::select! {
                result = async { sleep(STRAY_PERIOD).await; self.check_stray().await }, if is_stray => result,
                error = expiry(lock.as_deref()) => return Err(error),
            };
            let is_still_stray = match check {
                // The transfer may have the server's only connection.
                Err(error) if is_remote_error(&error) && worker.is_sending() => true,
                check => check?,
            };
            if !is_still_stray {
                return Ok(());
            }
            let Some(offered) = lock.take() else { return Ok(()) };
            // Offer the lock to the queue. Stray processes do not wait there.
            offered.release().await?;
            let Answer::Taken(new_lock) = self.queue()?.acquire(Duration::ZERO).await? else { return Ok(()) };
            *lock = Some(new_lock);
        }
    }
}

/// Waits until the lease is about to expire, and returns the error for that. Without a lock, returns at once.
async fn expiry(lock: Option<&Lock>) -> Error {
    if let Some(lock) = lock {
        lock.expiring().await;
    }
    Error::new(Kind::NotExecuted, "the cluster has not renewed the lock", "")
}

/// Returns the pause before the next attempt. It is longer after a refused connection, to outlast a
/// firewall's rate limit.
fn retry_pause(error: &Error, failing_for: Duration) -> Duration {
    let pause = if failing_for > LONG_FAILURE { LONG_RETRY_PAUSE } else { Duration::ZERO };
    pause + if is_refused(error) { refused_pause() } else { RETRY_PAUSE }
}

/// Hashes a mirror's prefix and destination. Boards compare their settings by this hash, because the
/// destination may contain secrets.
pub fn fingerprint_of(prefix: &[u8], to: &str) -> u64 {
    let hash = blake3::Hasher::new().update(prefix).update(b"\0").update(to.as_bytes()).finalize();
    u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash is longer"))
}

/// Builds the settings that the cluster stores, without the secrets in `to`. The default name is made from
/// the bucket and the fingerprint.
fn settings_of(prefix: Vec<u8>, to: &str, name: Option<String>, alert_after: Duration) -> MirrorSettings {
    let fingerprint = fingerprint_of(&prefix, to);
    let bucket =
        prefix.iter().take_while(|byte| byte.is_ascii_alphanumeric()).take(32).map(|byte| char::from(*byte));

    // A connection string has its parameters, and so its secrets, after a comma.
    let remote = match to.split_once(',') {
        Some((backend, rest)) if rest.contains(':') && !backend.contains('/') => format!("{backend},..."),
        _ => to.into(),
    };

    MirrorSettings {
        name: name.unwrap_or_else(|| {
            format!("{}-{}", bucket.collect::<String>(), hex::encode(&fingerprint.to_be_bytes()[..3]))
        }),
        prefix: prefix.into(),
        remote,
        fingerprint,
        alert_after_s: alert_after.as_secs(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_learns_no_secret_of_a_connection_string() {
        let of = |to| settings_of(b"cams/front/".into(), to, None, Duration::ZERO);
        assert_eq!(of(":s3,secret_access_key='a:b':bucket").remote, ":s3,...");
        assert_eq!(of("offsite:a,b").remote, "offsite:a,b");
        assert!(of("a:1").name.starts_with("cams-") && of("a:1").name != of("a:2").name);
    }

    #[test]
    fn a_refused_connection_outwaits_the_firewall() {
        let pause = |why| retry_pause(&super::super::remote::remote_error(why), Duration::ZERO).as_secs();
        assert!(pause("dial tcp 192.0.2.1:22: connect: connection refused") > 30);
        assert!(pause("couldn't connect SSH: ssh: handshake failed: EOF") > 30);
        assert!(pause("status code: 500") < 30);
    }
}

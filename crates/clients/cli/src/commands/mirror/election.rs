//! Elects a mirror's worker: every board runs `mirror`, and the one that holds the lock sends the files.
//!
//! Processes that find the mirror's copy, which a *marker* file identifies, queue for the lock. One that sees
//! another copy is *stray*. It takes the lock only if nobody is queuing, and regularly offers it to the
//! queue. A process with a weak encryption key never takes the lock.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{
    copy::{
        audit::{Audit, CHECK_PERIOD, board_name},
        bucket::is_awaited,
        proof::CopyIdentity,
        record,
        worker::MirrorWorker,
    },
    remote::{LocalDisk, is_remote_error},
};
use client::{Answer, Error, Kind, Lock, LockQueue};

/// The lease of the lock. Another board takes over after this time, plus a Raft election if the leader was
/// lost too.
const LEASE: Duration = Duration::from_secs(20);
const LOCK_WAIT: Duration = Duration::from_secs(50);
/// How often a stray process looks for the marker, and for a board that finds it.
const STRAY_PERIOD: Duration = Duration::from_secs(30);

/// This process as a contender for the mirror's lock.
pub struct Candidate<'a> {
    audit: Audit<'a>,
}

/// This process's time as the worker, from an election to the release of the lock.
pub struct Tenure {
    /// `None` if [`Candidate::hold`] has offered the lock to the queue, and has not got it back.
    lock: Option<Box<Lock>>,
    /// Whether this process was stray when it took the lock.
    pub is_stray: bool,
}

impl<'a> Candidate<'a> {
    pub fn new(audit: Audit<'a>) -> Candidate<'a> {
        Candidate { audit }
    }

    /// Registers this board's settings for the mirror in the cluster. Returns false, without registering, if
    /// the bucket does not exist yet.
    pub async fn register(&self) -> Result<bool, Error> {
        let Audit { client, settings, .. } = self.audit;
        if is_awaited(client, &settings.prefix).await? {
            return Ok(false);
        }
        client.start_mirror(settings.clone()).await?;
        Ok(true)
    }

    /// Waits for the lock, and checks the remote regularly meanwhile. `report` gets the error of each check
    /// that finds this process stray.
    pub async fn elect(&self, report: impl Fn(&Error)) -> Result<Tenure, Error> {
        let Audit { client, settings, .. } = self.audit;
        if record::fetch(client, &settings.name).await?.is_none() {
            self.register().await?;
        }
        self.audit.require_secret_key().await?;
        Box::pin(self.audit.require_space()).await?;

        let mut queue = self.queue()?;
        loop {
            if self.check_stray().await? {
                report(&self.audit.other_copy());
                if let Answer::Taken(lock) = queue.acquire(Duration::ZERO).await? {
                    return Ok(Tenure { lock: Some(lock), is_stray: true });
                }
                sleep(STRAY_PERIOD).await;
                continue;
            }

            let checked_at = Instant::now();
            while checked_at.elapsed() < CHECK_PERIOD {
                if let Answer::Taken(lock) = queue.acquire(LOCK_WAIT).await? {
                    return Ok(Tenure { lock: Some(lock), is_stray: false });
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

    /// Holds the lock, and fails when its lease is about to expire. Returns `Ok` only for a stray process,
    /// once it or another process finds the marker.
    pub async fn hold(&self, tenure: &mut Tenure, worker: &MirrorWorker<'_>) -> Result<(), Error> {
        loop {
            let next_check = async {
                sleep(STRAY_PERIOD).await;
                self.check_stray().await
            };
            let check = tokio::select! {
                result = next_check, if tenure.is_stray => result,
                error = tenure.expiry() => return Err(error),
            };
            let is_still_stray = match check {
                // The transfer may have the server's only connection.
                Err(error) if is_remote_error(&error) && worker.is_sending() => true,
                check => check?,
            };
            if !is_still_stray {
                return Ok(());
            }

            // Offer the lock to the queue. Stray processes do not wait there.
            let Some(offered) = tenure.lock.take() else { return Ok(()) };
            offered.release().await?;
            let Answer::Taken(new_lock) = self.queue()?.acquire(Duration::ZERO).await? else { return Ok(()) };
            tenure.lock = Some(new_lock);
        }
    }
}

impl Tenure {
    /// Waits until the lease is about to expire, and returns the error for that. Without the lock, returns at
    /// once.
    pub async fn expiry(&self) -> Error {
        if let Some(lock) = &self.lock {
            lock.expiring().await;
        }
        Error::new(Kind::NotExecuted, "the cluster has not renewed the lock", "")
    }

    /// Releases the lock, if this process still has it.
    pub async fn release(self) -> Result<(), Error> {
        if let Some(lock) = self.lock {
            lock.release().await?;
        }
        Ok(())
    }
}

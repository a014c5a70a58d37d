//! Cluster-wide locks, each with one holder at a time. A lock's *lease* is how long it lasts without renewal.
//!
//! Invariants:
//! - A [`Lock`] renews itself. Its lease counts from the time when its last successful renewal was sent. The
//!   cluster counts from a later time, so nobody else gets the lock before the lease is over.
//! - [`Lock::expiring`] returns before the end of the lease, and [`Lock::expired`] a little before it, so
//!   that whatever the lock protects can be ended in time.
//! - Time is counted also while this machine sleeps.
//!
//! A program that the system has suspended may run on for a moment after its lease has ended. The *fencing
//! token* protects against that: the resource that the program writes to must refuse a token that is smaller
//! than one it has seen.

use std::time::Duration;

use proto::v1::{self, FreeLockRequest, RenewLockRequest, TakeLockRequest};
use rustix::time::{ClockId, clock_gettime};
use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{Instant, sleep},
};

use crate::client::Client;
use crate::connection::attempt::{BRIEF, call_until};
use crate::connection::liveness::Patience;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;
use crate::meta::WallTime;

/// How long a node may take for an answer beyond the time that it was asked to wait.
const RESPONSE_MARGIN: Duration = Duration::from_secs(3);
/// Longest time for which a node is asked to wait.
const WAIT_MAX: Duration = Duration::from_secs(50);
/// Longest time between two readings of the clock, because timers stand still while the machine sleeps.
const CLOCK_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A lock is renewed after `lease / RENEWAL_DIVISOR`.
const RENEWAL_DIVISOR: u32 = 6;
/// A renewal moves on to another node after `lease / ATTEMPT_DIVISOR` without an answer.
const ATTEMPT_DIVISOR: u32 = 8;

/// A waiter for a lock. It keeps its position in the queue between calls.
pub struct LockQueue {
    client: Client,
    request: TakeLockRequest,
}

/// The result of an attempt to acquire a lock.
pub enum Answer {
    Taken(Box<Lock>),
    /// The lock was not acquired. Contains its holder, or `None` if it was free but others had waited longer.
    Held(Option<LockHolder>),
}

/// Who holds a lock, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockHolder {
    pub who: String,
    pub since: Option<WallTime>,
}

/// A lock that this program holds. Dropping it only stops the renewals, so the lock stays taken until its
/// lease ends.
pub struct Lock {
    client: Client,
    name: String,
    fence: u64,
    times: LeaseTimes,
    state: watch::Receiver<LeaseState>,
    renewal_task: JoinHandle<()>,
}

/// The state of a lease, as the renewal task last saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaseState {
    /// The last successful request was sent at this time, by `since_boot`.
    Renewed(Duration),
    /// The cluster has freed the lock.
    Lost,
}

/// The times within a lease at which its holder must react.
#[derive(Clone, Copy, Debug)]
struct LeaseTimes {
    lease: Duration,
}

impl LeaseTimes {
    /// Returns the time without a renewal after which the protected work should stop.
    fn expiring(self) -> Duration {
        self.lease * 3 / 4
    }

    /// Returns the time without a renewal by which the protected work must have stopped. The rest of the
    /// lease allows for clock drift.
    fn expired(self) -> Duration {
        self.lease * 9 / 10
    }
}

impl LockHolder {
    fn from_wire(lock: v1::Lock) -> LockHolder {
        LockHolder { who: lock.who, since: lock.since.map(WallTime::from_wire) }
    }
}

impl LeaseState {
    /// Returns the time left until `part` has passed since the last renewal; zero if the lock is lost.
    fn left(self, part: Duration, now: Duration) -> Duration {
        match self {
            LeaseState::Renewed(sent_at) => (sent_at + part).saturating_sub(now),
            LeaseState::Lost => Duration::ZERO,
        }
    }
}

impl Client {
    /// Creates a waiter for a lock. `who` describes the holder to others; `lease` is 5 s to 1 h, in whole
    /// seconds. Nothing is sent yet.
    pub fn queue_for_lock(&self, name: &str, who: &str, lease: Duration) -> Result<LockQueue, Error> {
        let mut holder = [0; 16];
        getrandom::fill(&mut holder).map_err(|error| {
            let message = format!("cannot generate a random id for the lock: {error}");
            Error::new(Kind::NotExecuted, message, "try again")
        })?;

        let request = TakeLockRequest {
            name: name.into(),
            holder: holder.to_vec().into(),
            who: who.into(),
            lease_s: lease.as_secs() as u32,
            wait_s: 0,
        };
        Ok(LockQueue { client: self.clone(), request })
    }

    /// Lists the held locks that this user may see, with their waiters, by name.
    pub async fn list_locks(&self) -> Result<Vec<v1::Lock>, Error> {
        let mut locks: Vec<v1::Lock> = Vec::new();
        loop {
            let after = locks.last().map(|lock| lock.name.clone()).unwrap_or_default();
            let request = v1::ListLocksRequest { after, with_waiters: true };
            let page = self.send_admin(Effect::None, request, async |node, request| {
                node.locks().list_locks(request).await
            });
            match page.await?.locks {
                page if page.is_empty() => return Ok(locks),
                page => locks.extend(page),
            }
        }
    }
}

impl LockQueue {
    /// Waits for the lock for up to about `timeout`. One attempt waits less than a minute, so this may return
    /// `Answer::Held` earlier. Call it again to keep waiting; the position in the queue is kept for some
    /// seconds.
    pub async fn acquire(&mut self, timeout: Duration) -> Result<Answer, Error> {
        let client = &self.client;
        let started = Instant::now();
        let mut retry = Retry::new(&client.pool, timeout + client.options.timeout);
        loop {
            let node = retry.next_leader().await?;
            let remaining_s = timeout.saturating_sub(started.elapsed()).as_millis().div_ceil(1_000) as u64;
            let wait_s = remaining_s.min(WAIT_MAX.as_secs());
            let request = TakeLockRequest { wait_s: wait_s as u32, ..self.request.clone() };
            let sent_at = since_boot();
            let deadline = Instant::now() + Duration::from_secs(wait_s) + RESPONSE_MARGIN + node.round_trip();

            // The same holder may ask again, whatever became of an earlier attempt.
            let call = async { node.locks().take_lock(request).await };
            let answer = call_until(&client.pool, &node, deadline, Patience::LongPoll, call).await;
            let answer = match answer {
                Ok(answer) => client.remember_leader(&node.peer, answer),
                Err(fault) => {
                    retry.record_failure(&node, fault).await?;
                    continue;
                }
            };

            let lock = match answer.lock {
                Some(lock) if answer.taken => lock,
                held => return Ok(Answer::Held(held.map(LockHolder::from_wire))),
            };
            let times = LeaseTimes { lease: Duration::from_secs(lock.lease_s.into()) };

            // The lease counts from when the request was sent, so it may be over after a long wait. Renew it
            // first in that case, and queue again if the lock is already lost.
            let sent_at = if since_boot().saturating_sub(sent_at) < times.lease / RENEWAL_DIVISOR {
                Some(sent_at)
            } else {
                renew(client, &lock.name, lock.fence, times.lease, client.options.timeout).await?
            };
            if let Some(sent_at) = sent_at {
                let lock = Lock::begin(client.clone(), lock.name, lock.fence, times, sent_at);
                return Ok(Answer::Taken(Box::new(lock)));
            }
        }
    }
}

impl Lock {
    /// Wraps a newly acquired lock whose lease counts from `sent_at`, and starts its renewal task.
    fn begin(client: Client, name: String, fence: u64, times: LeaseTimes, sent_at: Duration) -> Lock {
        let (sender, state) = watch::channel(LeaseState::Renewed(sent_at));
        let renewal_task =
            tokio::spawn(keep_renewed(client.clone(), name.clone(), fence, times.lease, sender));
        Lock { client, name, fence, times, state, renewal_task }
    }

    /// Returns the fencing token: a number that grows with every holder of the lock.
    pub fn fence(&self) -> u64 {
        self.fence
    }

    /// Waits until the protected work should stop: the lock is lost, or was not renewed for three quarters of
    /// its lease.
    pub async fn expiring(&self) {
        self.wait_until_unrenewed_for(self.times.expiring()).await;
    }

    /// Waits until the protected work must have stopped, because others may get the lock: it is lost, or was
    /// not renewed for nine tenths of its lease.
    pub async fn expired(&self) {
        self.wait_until_unrenewed_for(self.times.expired()).await;
    }

    async fn wait_until_unrenewed_for(&self, part: Duration) {
        let mut updates = self.state.clone();
        loop {
            let left = updates.borrow_and_update().left(part, since_boot());
            if left.is_zero() {
                return;
            }
            tokio::select! {
                () = sleep(left.min(CLOCK_POLL_INTERVAL)) => {}
                Ok(()) = updates.changed() => {}
            }
        }
    }

    /// Releases the lock. After an error, the lock may stay taken until its lease ends.
    pub async fn release(self) -> Result<(), Error> {
        self.renewal_task.abort();

        let request = FreeLockRequest { name: self.name.clone(), fence: self.fence };
        let retry = Retry::new(&self.client.pool, self.client.options.timeout);
        // Freeing it twice has the same effect as freeing it once.
        retry
            .send(Effect::None, BRIEF, request, async |node, request| node.locks().free_lock(request).await)
            .await
            .map(drop)
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        self.renewal_task.abort();
    }
}

/// Renews a lock until it is lost, and publishes each result through `sender`.
async fn keep_renewed(
    client: Client,
    name: String,
    fence: u64,
    lease: Duration,
    sender: watch::Sender<LeaseState>,
) {
    loop {
        sleep(lease / RENEWAL_DIVISOR).await;
        let renewed_at = loop {
            // The timeout exceeds the lease, so that none of the lease is spent on diagnosing the cluster.
            match renew(&client, &name, fence, lease, 2 * lease).await {
                Ok(renewed_at) => break renewed_at,
                Err(error) => {
                    log::debug!(error:%; "a lock is not renewed");
                    sleep(lease / 20).await;
                }
            }
        };

        sender.send_replace(renewed_at.map_or(LeaseState::Lost, LeaseState::Renewed));
        if renewed_at.is_none() {
            return;
        }
    }
}

/// Renews a lock once, with retries. Returns the time at which the successful request was sent, or `None` if
/// the lock is lost.
async fn renew(
    client: &Client,
    name: &str,
    fence: u64,
    lease: Duration,
    timeout: Duration,
) -> Result<Option<Duration>, Error> {
    let mut retry = Retry::new(&client.pool, timeout);
    loop {
        let node = retry.next_node().await?;
        let sent_at = since_boot();
        let deadline = retry.limit().deadline().min(Instant::now() + lease / ATTEMPT_DIVISOR);
        let call = async { node.locks().renew_lock(RenewLockRequest { name: name.into(), fence }).await };
        match call_until(&client.pool, &node, deadline, Patience::Full, call).await {
            Ok(answer) => return Ok(client.remember_leader(&node.peer, answer.held.then_some(sent_at))),
            Err(fault) => retry.record_failure(&node, fault).await?,
        }
    }
}

/// Returns the time since this machine booted, including any time in which it slept.
fn since_boot() -> Duration {
    let now = clock_gettime(ClockId::Boottime);
    Duration::new(now.tv_sec.unsigned_abs(), now.tv_nsec as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_lease_count_from_its_last_renewal() {
        let s = Duration::from_secs;
        let times = LeaseTimes { lease: s(40) };
        let held = LeaseState::Renewed(s(100));
        assert_eq!(held.left(times.expiring(), s(110)), s(20));
        assert_eq!(held.left(times.expiring(), s(130)), s(0));
        assert_eq!(held.left(times.expired(), s(130)), s(6));
        assert_eq!(held.left(times.expired(), s(500)), s(0), "the machine slept");
        assert_eq!(LeaseState::Lost.left(times.expired(), s(100)), s(0));
    }
}

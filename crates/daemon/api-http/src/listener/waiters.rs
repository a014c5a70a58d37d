//! Holds the reads that [wait for a change](Wait).
//!
//! - A waiter has no permit of the request queue, of downloads, or for keeping a connection alive, and its
//!   connection is counted on top of the others.
//! - Only a few waiters at a time have a *turn*, in which they read the store and get their answer. So a change
//!   that wakes them all does not fill the request queue.
//! - The access key is checked again at each turn.

use std::net::IpAddr;

use hyper::StatusCode;
use node::net::ConnectionLimits;
use s3s::{S3Result, s3_error};
use store::{AccessKey, Handle, Store};
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{Instant, timeout_at},
};

use crate::{
    errors::{to_s3, with_status},
    plain::Wait,
};

/// Each waiter takes one of the node's watches, and this leaves half of them to gRPC.
pub const WAITERS_MAX: usize = node::data::watch::WATCHERS_MAX / 2;
/// Loopback addresses are exempt. With all its other requests, an address stays below its limit on connections.
const WAITERS_PER_ADDRESS_MAX: usize = 128;
const TURNS_MAX: usize = 16;

pub struct Waiters {
    places: ConnectionLimits,
    turns: Semaphore,
}

impl Waiters {
    pub fn new() -> Waiters {
        Waiters {
            places: ConnectionLimits::new(WAITERS_MAX, WAITERS_PER_ADDRESS_MAX),
            turns: Semaphore::new(TURNS_MAX),
        }
    }

    /// Waits until the wait is over or its time is up. Returns a fresh handle for `key`, and the turn to hold
    /// until the response begins.
    pub async fn wait(
        &self,
        store: &Store,
        from: IpAddr,
        key: &AccessKey,
        wait: &Wait,
    ) -> S3Result<(Handle, SemaphorePermit<'_>)> {
        let deadline = Instant::now() + wait.timeout;
        let _place = self.places.at(from).zip(self.places.client()).ok_or_else(|| {
            s3_error!(
                SlowDown,
                "too many requests wait for changes at this board; try again, or another board"
            )
        })?;

        loop {
            // The barrier comes before the turn, because it takes seconds during an election.
            let keyring = store.keyring(from).await.map_err(to_s3)?;
            let turn = self.turns.acquire().await.expect("nobody closes it");
            if keyring.find(&key.id).await.map_err(to_s3)?.as_ref() != Some(key) {
                let message = "the access key was revoked or rotated meanwhile";
                return Err(with_status(StatusCode::UNAUTHORIZED, "Unauthorized", message));
            }

            let handle = keyring.handle(key.clone());
            let signal = handle.change_signal(wait.watched_keys()).await.map_err(to_s3)?;
            if Instant::now() >= deadline || wait.is_over(&handle).await? {
                return Ok((handle, turn));
            }

            drop(turn);
            timeout_at(deadline, signal.fired()).await.unwrap_or(Ok(())).map_err(to_s3)?;
        }
    }
}

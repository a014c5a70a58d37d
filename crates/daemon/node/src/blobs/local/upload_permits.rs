//! Limits the large uploads that a node receives at a time, over all protocols.
//!
//! An upload holds its permit for as long as its sender likes, so the permits bound only memory. Threads, pushes
//! and the card's queue have limits of their own, which no slow sender can use up.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::net::AddressQueues;

/// The most uploads from one remote address, so that one machine leaves permits for the others.
pub const UPLOADS_PER_ADDRESS_MAX: usize = 32;

#[derive(Debug)]
pub struct UploadPermits {
    of_node: Arc<Semaphore>,
    by_address: AddressQueues,
    /// The configured `max_uploads`.
    limit: AtomicUsize,
}

/// The right to receive one upload, until this is dropped.
#[derive(Debug)]
pub struct UploadPermit {
    /// `None` for a client on this board.
    _of_address: Option<OwnedSemaphorePermit>,
    _of_node: OwnedSemaphorePermit,
}

impl UploadPermits {
    pub fn new(limit: usize) -> UploadPermits {
        UploadPermits {
            of_node: Arc::new(Semaphore::new(limit)),
            by_address: AddressQueues::new(UPLOADS_PER_ADDRESS_MAX),
            limit: AtomicUsize::new(limit),
        }
    }

    /// Waits for a permit. `from` is the client's address, or `None` on the node's own socket.
    pub async fn acquire(&self, from: Option<IpAddr>) -> UploadPermit {
        let acquire =
            async |permits: Arc<Semaphore>| permits.acquire_owned().await.expect("nothing closes it");

        // The address comes first, so that its backlog does not queue ahead of other clients.
        let _of_address = match from.and_then(|from| self.by_address.of(from)) {
            Some(permits) => Some(acquire(permits).await),
            None => None,
        };
        UploadPermit { _of_address, _of_node: acquire(self.of_node.clone()).await }
    }

    /// Like [`UploadPermits::acquire`], but returns `None` instead of waiting.
    pub fn try_acquire(&self, from: Option<IpAddr>) -> Option<UploadPermit> {
        let of_address = from.and_then(|from| self.by_address.of(from));
        Some(UploadPermit {
            _of_address: of_address.map(Semaphore::try_acquire_owned).transpose().ok()?,
            _of_node: self.of_node.clone().try_acquire_owned().ok()?,
        })
    }

    pub fn is_any_held(&self) -> bool {
        self.of_node.available_permits() < self.limit.load(Ordering::Relaxed)
    }

    /// Changes the limit. New permits are added at once; surplus ones are removed as they become free.
    pub fn resize(&self, limit: usize) {
        let old_limit = self.limit.swap(limit, Ordering::Relaxed);
        if limit >= old_limit {
            return self.of_node.add_permits(limit - old_limit);
        }

        let surplus = u32::try_from(old_limit - limit).expect("a limit's range ends below 2^32");
        let permits = self.of_node.clone();
        tokio::spawn(async move { permits.acquire_many_owned(surplus).await.map(|taken| taken.forget()) });
    }
}

#[cfg(test)]
mod tests {
    use std::iter;

    use futures_util::FutureExt as _;

    use super::*;

    fn take_all(permits: &UploadPermits, from: &str) -> Vec<UploadPermit> {
        iter::from_fn(|| permits.try_acquire(from.parse().ok())).collect()
    }

    #[tokio::test]
    async fn one_remote_address_leaves_permits_for_the_others() {
        let permits = UploadPermits::new(UPLOADS_PER_ADDRESS_MAX + 1);
        assert_eq!(take_all(&permits, "127.0.0.1").len(), UPLOADS_PER_ADDRESS_MAX + 1);
        let mut laptop = take_all(&permits, "192.168.1.7");
        assert_eq!(laptop.len(), UPLOADS_PER_ADDRESS_MAX);

        let mut further = Box::pin(permits.acquire("192.168.1.7".parse().ok()));
        assert!(further.as_mut().now_or_never().is_none());
        assert_eq!(take_all(&permits, "192.168.1.8").len(), 1);
        laptop.pop();
        assert!(further.now_or_never().is_some());
    }

    #[tokio::test]
    async fn held_permits_are_removed_when_released() {
        let permits = UploadPermits::new(3);
        let held = [permits.acquire(None).await, permits.acquire(None).await];

        permits.resize(1);
        tokio::task::yield_now().await;
        assert!(permits.try_acquire(None).is_none(), "two are held, which is more than there shall be");
        drop(held);
        assert!(!permits.is_any_held());
        assert_eq!(take_all(&permits, "").len(), 1);

        permits.resize(5);
        assert_eq!(take_all(&permits, "").len(), 5);
    }
}

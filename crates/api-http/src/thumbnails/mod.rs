//! Thumbnails of stored pictures, made when somebody wants to see them.
//!
//! - A picture is decoded by a process of its own, [`decoder`], because it may be made to break decoders. That
//!   costs an error and never the node.
//! - One picture is decoded at a time, and reaches the other process in chunks. So thumbnails take next to
//!   no memory here, whatever the pictures are.
//! - Finished ones stay in a `cache` in memory. They are no part of the cluster's data, cost the card no
//!   writes, and are gone when the node ends.
//! - Requests for the same picture share one run. Requests that nobody waits for any more are left out.

pub mod decoder;

mod cache;
mod maker;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cache::{Cache, Hash, Lookup};
use store::{Handle, Object};
use thiserror::Error;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};

/// How long a request waits for its thumbnail. After that the client has to retry.
const WAIT_MS: u64 = 20_000;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ThumbnailError {
    /// There will never be a thumbnail of this value.
    #[error(transparent)]
    Picture(#[from] thumbnails::Error),
    /// Too many pictures wait, or the value cannot be read at present.
    #[error("this board cannot make the thumbnail now; try again")]
    Busy,
}

type Made = Result<Bytes, ThumbnailError>;

/// A node's thumbnails.
pub struct Thumbnails {
    cache: Cache,
    /// Held by the picture that is being decoded.
    turn: Semaphore,
}

impl Default for Thumbnails {
    fn default() -> Thumbnails {
        Thumbnails { cache: Cache::default(), turn: Semaphore::new(1) }
    }
}

impl Thumbnails {
    /// A small JPEG of a stored picture.
    pub async fn get(self: &Arc<Self>, store: &Handle, object: Object) -> Made {
        let hash = node::convert::hash_of(&object.record.value);
        let mut made = match self.cache.find(hash, Instant::now()) {
            Lookup::Finished(made) => return made,
            Lookup::Full => return Err(ThumbnailError::Busy),
            Lookup::Pending(made) => made,
            Lookup::New(made) => {
                tokio::spawn(self.clone().make(store.clone(), object, hash));
                made
            }
        };
        let finished = timeout(Duration::from_millis(WAIT_MS), made.wait_for(Option::is_some)).await;
        match finished {
            Ok(Ok(made)) => made.clone().expect("waited for it"),
            _ => Err(ThumbnailError::Busy),
        }
    }

    /// Makes the thumbnail when its turn comes, and caches it.
    async fn make(self: Arc<Self>, store: Handle, object: Object, hash: Hash) {
        let _turn = self.turn.acquire().await.expect("nobody closes it");
        if self.cache.give_up_if_unwanted(&hash) {
            return;
        }
        let made = match object.record.value.size() {
            0 => Err(thumbnails::Error::NoPicture.into()),
            size if size > thumbnails::FILE_MAX_BYTES as u64 => Err(thumbnails::Error::TooLarge.into()),
            _ => match store.stream(&object, 0).await {
                Ok(picture) => maker::make(maker::own_program(), picture).await,
                Err(_) => Err(ThumbnailError::Busy),
            },
        };
        self.cache.finish(hash, made, Instant::now());
    }
}

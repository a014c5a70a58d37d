//! Thumbnails of stored pictures, in several sizes.
//!
//! - A picture is decoded by a process of its own, [`decoder`], because it may be made to break decoders. That
//!   costs an error and never the node.
//! - One picture is decoded at a time, and reaches the other process in chunks. So thumbnails take next to
//!   no memory here, whatever the pictures are.
//! - Finished ones go to the node's cache on the disk. `cache` keeps in memory what that does not take, and errors.
//! - Both are keyed by a picture's contents, and are asked only for an [`Object`], which the caller has just been
//!   allowed to read. So they never show a deleted or forbidden picture.
//! - Requests for the same picture share one run. Requests that nobody waits for any more are left out.
//! - `background` makes the tiles of the cameras' pictures before anybody asks.

pub mod decoder;

mod background;
mod cache;
mod decoder_client;
mod sandbox;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cache::{Cache, CacheLookup, Hash};
use node::{Node, retention};
use store::{Handle, Object};
use thiserror::Error;
use thumbnails::Size;
use tokio::{
    sync::{Notify, Semaphore},
    task::spawn_blocking,
    time::{Instant, timeout},
};

use self::decoder::Priority;

/// How long a request waits for its thumbnail. After that the client has to retry.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);
/// Each blocks a thread while the disk stalls. Further thumbnails stay in memory.
const SAVES_MAX: usize = 16;
/// Part of each cache key. Change it when thumbnails that are cached should be made again.
const VERSION: u8 = 2;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ThumbnailError {
    /// There will never be a thumbnail of this value.
    #[error(transparent)]
    Picture(#[from] thumbnails::Error),
    /// Retrying does not help, so the page loads the original instead.
    #[error(
        "this board makes no thumbnails, because it cannot sandbox the decoder; allow rusty-kvd the system call seccomp"
    )]
    NoSandbox,
    /// Too many pictures wait, or the value cannot be read at present.
    #[error("this board cannot make the thumbnail now; try again")]
    Busy,
}

type ThumbnailResult = Result<Bytes, ThumbnailError>;

/// A node's thumbnails.
pub struct Thumbnails {
    cache: Cache,
    /// Held by the picture that is being decoded.
    decoder_slot: Semaphore,
    /// Interrupts background work when a request needs the permit.
    decoder_requested: Notify,
    save_slots: Semaphore,
}

impl Default for Thumbnails {
    fn default() -> Thumbnails {
        Thumbnails {
            cache: Cache::default(),
            decoder_slot: Semaphore::new(1),
            decoder_requested: Notify::new(),
            save_slots: Semaphore::new(SAVES_MAX),
        }
    }
}

/// One size of one picture.
#[derive(Clone, Copy)]
struct ThumbnailId {
    hash: Hash,
    size: Size,
}

impl Thumbnails {
    /// A smaller JPEG of a stored picture.
    pub async fn get(self: &Arc<Self>, store: &Handle, object: Object, size: Size) -> ThumbnailResult {
        let id = ThumbnailId::of(&object, size);
        if let Some(jpeg) = id.load(store.node()).await {
            return Ok(jpeg);
        }
        let mut receiver = match self.cache.find(id.hash, Instant::now()) {
            CacheLookup::Finished(result) => return result,
            CacheLookup::Full => return Err(ThumbnailError::Busy),
            CacheLookup::Pending(receiver) => receiver,
            CacheLookup::New(receiver) => {
                tokio::spawn(self.clone().make(store.clone(), object, id));
                receiver
            }
        };
        let outcome = timeout(WAIT_TIMEOUT, receiver.wait_for(Option::is_some)).await;
        match outcome {
            Ok(Ok(result)) => result.clone().expect("waited for it"),
            _ => Err(ThumbnailError::Busy),
        }
    }

    /// Makes the thumbnail when its turn comes, and caches it.
    async fn make(self: Arc<Self>, store: Handle, object: Object, id: ThumbnailId) {
        self.decoder_requested.notify_waiters();
        let permit = self.decoder_slot.acquire().await.expect("nobody closes it");
        if self.cache.give_up_if_unwanted(&id.hash) {
            return;
        }
        let result = decode(&store, &object, id.size, Priority::Low).await;
        drop(permit);
        // The response does not wait for the disk, which may hang.
        self.cache.finish(id.hash, result.clone(), Instant::now());
        if let (Ok(jpeg), Ok(_permit)) = (result, self.save_slots.try_acquire())
            && id.save(store.node(), jpeg).await
        {
            self.cache.forget(&id.hash);
        }
    }
}

async fn decode(store: &Handle, object: &Object, size: Size, priority: Priority) -> ThumbnailResult {
    match object.record.value.size() {
        0 => Err(thumbnails::Error::NoPicture.into()),
        bytes if bytes > thumbnails::FILE_MAX_BYTES as u64 => Err(thumbnails::Error::TooLarge.into()),
        _ => match store.stream(object, 0).await {
            Ok(picture) => decoder_client::make(decoder_client::own_program(size, priority), picture).await,
            Err(_) => Err(ThumbnailError::Busy),
        },
    }
}

impl ThumbnailId {
    fn of(object: &Object, size: Size) -> ThumbnailId {
        let mut hasher = blake3::Hasher::new_keyed(&node::convert::hash_of(&object.record.value));
        ThumbnailId {
            hash: hasher.update(&[VERSION]).update(&size.side().to_le_bytes()).finalize().into(),
            size,
        }
    }

    async fn load(self, node: &Arc<Node>) -> Option<Bytes> {
        let node = node.clone();
        spawn_blocking(move || node.thumbnails().get(&self.hash, self.size)).await.ok()?.map(Bytes::from)
    }

    /// Returns whether it is on the disk now.
    async fn save(self, node: &Arc<Node>, jpeg: Bytes) -> bool {
        let growth_bytes = retention::cache_growth_bytes(node);
        let node = node.clone();
        let put = move || {
            node.thumbnails().put(&self.hash, self.size, &jpeg, growth_bytes, Instant::now().into_std())
        };
        spawn_blocking(put).await.unwrap_or(false)
    }
}

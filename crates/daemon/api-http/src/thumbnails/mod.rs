//! Thumbnails of stored pictures, in several sizes.
//!
//! - Each picture is decoded in a separate process, [`decoder`], because it may be crafted to break decoders.
//!   Such a picture causes an error, and never crashes the node.
//! - One picture is decoded at a time, and is streamed to that process. So decoding takes almost no memory in
//!   the node, however large the pictures are.
//! - Finished thumbnails go to the node's disk cache. `cache` keeps errors in memory, and the thumbnails that
//!   the disk cache does not take.
//! - Both caches are keyed by a picture's contents, and a lookup needs an [`Object`], which the caller has
//!   just been allowed to read. So they never serve a deleted or forbidden picture.
//! - Requests for the same thumbnail share one run of the decoder, which is skipped if none of them still
//!   waits.
//! - `background` makes the smallest thumbnails of the cameras' pictures before anybody asks.

pub mod decoder;

mod background;
mod cache;
mod decoder_client;
mod sandbox;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cache::{Cache, CacheLookup, Hash};
use node::{Node, space::retention};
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
/// The most concurrent writes to the disk cache for requests. Each blocks a thread while the disk stalls.
/// Further thumbnails stay in memory.
const SAVES_MAX: usize = 16;
/// Part of each cache key. Change it when thumbnails that are cached should be made again.
const VERSION: u8 = 2;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ThumbnailError {
    /// The value is not a picture, is damaged, or exceeds the decoder's limits, including its timeout.
    #[error(transparent)]
    Picture(#[from] thumbnails::Error),
    /// The decoder cannot enter its sandbox. Retrying does not help, so the web page loads the original
    /// instead.
    #[error(
        "this board makes no thumbnails, because it cannot sandbox the decoder; allow rusty-kvd the system call seccomp"
    )]
    NoSandbox,
    /// A transient failure: too many pictures wait, the value cannot be read at present, or the process
    /// cannot run.
    #[error("this board cannot make the thumbnail now; try again")]
    Busy,
}

type ThumbnailResult = Result<Bytes, ThumbnailError>;

/// Makes and caches a node's thumbnails.
pub struct Thumbnails {
    cache: Cache,
    /// Has a single permit, which is held while a picture is decoded.
    decoder_slot: Semaphore,
    /// Interrupts background work when a request needs `decoder_slot`.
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

/// Identifies the thumbnail of one picture in one size.
#[derive(Clone, Copy)]
struct ThumbnailId {
    hash: Hash,
    size: Size,
}

impl Thumbnails {
    /// Returns a stored picture's thumbnail as a JPEG, and makes it if neither cache has it.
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

        // Respond before saving, because the disk may hang.
        self.cache.finish(id.hash, result.clone(), Instant::now());
        if let (Ok(jpeg), Ok(_permit)) = (result, self.save_slots.try_acquire())
            && id.save(store.node(), jpeg).await
        {
            self.cache.forget(&id.hash);
        }
    }
}

/// Makes a thumbnail in a decoder process. The caller must hold the permit of `decoder_slot`.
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

    /// Reads the thumbnail from the disk cache.
    async fn load(self, node: &Arc<Node>) -> Option<Bytes> {
        let node = node.clone();
        spawn_blocking(move || node.thumbnails().get(&self.hash, self.size)).await.ok()?.map(Bytes::from)
    }

    /// Writes the thumbnail to the disk cache. Returns whether it is on the disk now.
    async fn save(self, node: &Arc<Node>, jpeg: Bytes) -> bool {
        let growth_bytes = retention::cache_growth_bytes(node);
        let node = node.clone();
        let put = move || {
            node.thumbnails().put(&self.hash, self.size, &jpeg, growth_bytes, Instant::now().into_std())
        };
        spawn_blocking(put).await.unwrap_or(false)
    }
}

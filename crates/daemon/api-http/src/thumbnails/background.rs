//! Makes the tile (the smallest thumbnail, for lists) of each picture that a camera has stored through this
//! board.
//!
//! This work yields to everything else: it waits for a pause in the uploads, decodes at idle priority, and is
//! interrupted when a request needs the decoder. A tile that is skipped or fails is made on its first view.

use std::time::Duration;

use node::{
    Node,
    access::security::caller::{Caller, ProvenIdentity},
};
use store::{Key, Store};
use thumbnails::Size;
use tokio::{
    sync::broadcast::error::RecvError,
    time::{Instant, sleep, sleep_until},
};

use super::{ThumbnailId, Thumbnails, decode, decoder::Priority};

/// Uploads have paused once no picture has arrived for this long.
const QUIET_PERIOD: Duration = Duration::from_millis(250);
/// While pictures keep arriving, one tile is made after this long.
const WAIT_MAX: Duration = Duration::from_secs(2);

impl Thumbnails {
    /// Makes tiles until the future is dropped. Returns at once if background thumbnails or the disk cache
    /// are off.
    pub async fn make_in_background(&self, store: &Store) {
        let node = store.node();
        if !node.config().storage.background_thumbnails || !node.thumbnails().is_enabled() {
            return;
        }

        let mut arrivals = node.thumbnails().arrivals();
        loop {
            let key = match arrivals.recv().await {
                Ok(key) => key,
                Err(RecvError::Lagged(_)) => continue,
                Err(RecvError::Closed) => unreachable!("the node has the sender"),
            };
            wait_for_upload_pause(node).await;

            // A request cancels `make_tile`, which kills its decoder. The tile is then started again.
            loop {
                tokio::select! {
                    biased;
                    () = self.decoder_requested.notified() => sleep(QUIET_PERIOD).await,
                    () = self.make_tile(store, &key) => break,
                }
            }
        }
    }

    /// Makes a picture's tile and saves it to the disk cache, unless the cache has the tile already or has no
    /// space. Errors are ignored.
    async fn make_tile(&self, store: &Store, key: &Key) {
        let store = store.handle(Caller { remote: None, proven: ProvenIdentity::Local });
        let Ok(object) = store.find(key).await else { return };
        let node = store.node();
        let id = ThumbnailId::of(&object, Size::Tile);
        let has_space = node.thumbnails().bytes() > 0 || node::space::retention::cache_growth_bytes(node) > 0;
        if !has_space || id.load(node).await.is_some() {
            return;
        }

        let permit = self.decoder_slot.acquire().await.expect("nobody closes it");
        let result = decode(&store, &object, id.size, Priority::Idle).await;
        drop(permit);
        if let Ok(jpeg) = result {
            id.save(node, jpeg).await;
        }
    }
}

/// Waits until no picture has arrived for `QUIET_PERIOD`, but at most for `WAIT_MAX`.
async fn wait_for_upload_pause(node: &Node) {
    let deadline = Instant::now() + WAIT_MAX;
    let end =
        || node.thumbnails().last_arrival().map(|last| deadline.min(Instant::from_std(last) + QUIET_PERIOD));
    while let Some(end) = end().filter(|end| *end > Instant::now()) {
        sleep_until(end).await;
    }
}

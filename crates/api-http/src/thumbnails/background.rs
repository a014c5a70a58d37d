//! Makes the tile of each picture that a camera has stored through this board.
//!
//! This work gives way to everything else: it waits for a pause in the uploads, decodes at idle priority, and is
//! interrupted when a request needs the decoder. What it skips or fails at is made at its first view.

use std::time::Duration;

use node::{
    Node,
    security::caller::{Caller, ProvenIdentity},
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
    /// Runs until it is dropped, unless it is turned off.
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
            loop {
                tokio::select! {
                    biased;
                    () = self.decoder_requested.notified() => sleep(QUIET_PERIOD).await,
                    () = self.make_tile(store, &key) => break,
                }
            }
        }
    }

    async fn make_tile(&self, store: &Store, key: &Key) {
        let store = store.handle(Caller { remote: None, proven: ProvenIdentity::Local });
        let Ok(object) = store.find(key).await else { return };
        let node = store.node();
        let id = ThumbnailId::of(&object, Size::Tile);
        let has_space = node.thumbnails().bytes() > 0 || node::retention::cache_growth_bytes(node) > 0;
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

async fn wait_for_upload_pause(node: &Node) {
    let deadline = Instant::now() + WAIT_MAX;
    let end =
        || node.thumbnails().last_arrival().map(|last| deadline.min(Instant::from_std(last) + QUIET_PERIOD));
    while let Some(end) = end().filter(|end| *end > Instant::now()) {
        sleep_until(end).await;
    }
}

//! Backfills the index of pictures, in small log entries, with the keys that were stored before it existed:
//! first the cameras' pictures, then the albums.
//!
//! The progress is part of the state, so any leader continues. The task ends on every node when the index is
//! complete.

use std::{sync::Arc, time::Duration};

use replica::{
    Command, Key, Operation,
    state::{self, AlbumStep},
};
use storage::{Blobs, StateStore};
use tokio::time::{Instant, sleep};

use crate::{
    Error, Node,
    data::media,
    engine::requests::{member, read_state, write},
};

/// The most keys that one entry scans. Writes wait while it is applied.
const STEP_KEYS: u16 = 500;
/// A step of the albums ends early once it has read this many bytes of keys and small values.
const STEP_BYTES: usize = 1 << 20;
/// A step of the albums also ends once its entry has this many bytes of keys.
const ENTRY_BYTES: usize = 32 << 10;
/// A step of the albums also ends once it has read files for this long.
const STEP_TIME: Duration = Duration::from_millis(500);
/// After each step the leader pauses for this multiple of the time it took, to limit the effect on requests.
const REST_FACTOR: u32 = 3;
/// Poll interval while this node cannot take a step.
const PERIOD: Duration = Duration::from_secs(1);

/// Takes steps while this node leads, until the index is complete or the node stops.
pub async fn build_picture_index(node: Arc<Node>) {
    while !node.is_stopping() {
        match step(&node).await {
            Ok(None) => return,
            Ok(Some(pause)) => sleep(pause).await,
            Err(status) => {
                log::debug!(reason = status.message(); "the index of pictures cannot be built now");
                sleep(PERIOD).await;
            }
        }
    }
}

/// Writes the next entry of the backfill, if this node can. Returns the pause until the next step; `None` if
/// the index is complete.
async fn step(node: &Arc<Node>) -> Result<Option<Duration>, Error> {
    let read_progress =
        |state: &dyn StateStore| Ok((state::has_picture_index(state)?, state::album_build(state)?));
    let (has_cameras, albums_from) = read_state(node, read_progress).await?;
    if has_cameras && albums_from.is_none() {
        return Ok(None);
    }
    if !member(node)?.engine.status().settled_leader {
        return Ok(Some(PERIOD));
    }

    let started_at = Instant::now();
    let operation = match albums_from {
        Some(from) if has_cameras => {
            let node_for_read = node.clone();
            let is_over = move || started_at.elapsed() > STEP_TIME;
            let step = move |state: &dyn StateStore| {
                album_step(state, Some(&node_for_read.blobs().files), &from, is_over)
            };
            Operation::IndexAlbums(read_state(node, step).await?)
        }
        _ => Operation::IndexPictures { keys: STEP_KEYS },
    };

    write(node, Command { session: None, operation, origin: None }, None).await?;
    Ok(Some(started_at.elapsed() * REST_FACTOR))
}

/// Classifies the next keys, starting at `from`. `is_over` ends the step early, but only after the first key.
/// A value that is written meanwhile carries its classification in its own command.
pub fn album_step(
    state: &dyn StateStore,
    blobs: Option<&Blobs>,
    from: &[u8],
    is_over: impl Fn() -> bool,
) -> Result<AlbumStep, replica::Error> {
    let mut step = AlbumStep { files: Vec::new(), next: None };
    let mut bytes = 0;
    for (key, head) in state::heads(state, b"", from, STEP_KEYS.into(), STEP_BYTES)? {
        let media = media::of_stored(state, blobs, &key, &head);
        // An indexed file that is no picture or video is listed too, which takes it out of the index.
        if media.is_some() || key.contains(&b'/') && state::is_indexed(state, &key)? {
            bytes += key.len();
            step.files.extend(Key::new(key.clone()).map(|key| (key, head.meta.modified, media)));
        }

        step.next = Some([&key[..], &[0]].concat());
        if bytes > ENTRY_BYTES || is_over() {
            break;
        }
    }
    Ok(step)
}

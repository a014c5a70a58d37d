//! Thumbnails of stored pictures, made when somebody wants to see them.
//!
//! - A picture is decoded by a process of its own, [`decoder`], because it may be made to break decoders. That
//!   costs an error and never the node.
//! - One picture is decoded at a time, and reaches the other process piece by piece. So thumbnails take next to
//!   no memory here, whatever the pictures are.
//! - Finished ones stay in a `shelf` in memory. They are no part of the cluster's data, cost the card no
//!   writes, and are gone when the node ends.
//! - Requests for the same picture share one run. Requests that nobody waits for any more are left out.

pub mod decoder;

mod maker;
mod shelf;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use replica::{Value, state::Record};
use thiserror::Error;
use tokio::{
    sync::Semaphore,
    time::{Instant, timeout},
};

use self::shelf::{Hash, Place, Shelf};
use crate::{Node, objects::outgoing};

/// How long a request waits for its thumbnail. After that it is told to come again.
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
    shelf: Shelf,
    /// Held by the picture that is being decoded.
    turn: Semaphore,
}

impl Default for Thumbnails {
    fn default() -> Thumbnails {
        Thumbnails { shelf: Shelf::default(), turn: Semaphore::new(1) }
    }
}

/// A small JPEG of a stored picture.
pub async fn thumbnail(node: &Arc<Node>, record: &Record) -> Made {
    let hash = match &record.value {
        Value::Inline(bytes) => *blake3::hash(bytes).as_bytes(),
        Value::Blob { hash, .. } | Value::Parts { hash, .. } => *hash,
    };
    let mut made = match node.thumbnails.shelf.find(hash, Instant::now()) {
        Place::Finished(made) => return made,
        Place::Full => return Err(ThumbnailError::Busy),
        Place::UnderWay(made) => made,
        Place::New(made) => {
            tokio::spawn(make(node.clone(), record.value.clone(), hash));
            made
        }
    };
    let finished = timeout(Duration::from_millis(WAIT_MS), made.wait_for(Option::is_some)).await;
    match finished {
        Ok(Ok(made)) => made.clone().expect("waited for it"),
        _ => Err(ThumbnailError::Busy),
    }
}

/// Makes the thumbnail when its turn comes, and puts it on the shelf.
async fn make(node: Arc<Node>, value: Value, hash: Hash) {
    let _turn = node.thumbnails.turn.acquire().await.expect("nobody closes it");
    if node.thumbnails.shelf.give_up_if_unwanted(&hash) {
        return;
    }
    let made = match value.size() {
        0 => Err(thumbnails::Error::NoPicture.into()),
        size if size > thumbnails::FILE_MAX_BYTES as u64 => Err(thumbnails::Error::TooLarge.into()),
        size => match outgoing(&node, &value, 0, size).await {
            Ok(picture) => maker::make(maker::own_program(), picture).await,
            Err(_) => Err(ThumbnailError::Busy),
        },
    };
    node.thumbnails.shelf.finish(hash, made, Instant::now());
}

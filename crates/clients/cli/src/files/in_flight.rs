//! The writes of an upload that have begun, and whose outcome is not recorded yet.
//!
//! If the command is interrupted, any of them may have been executed.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
};

use bytes::Bytes;

/// What a write does to its key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum WriteEffect {
    Adds,
    /// The key has different contents, which the user may want back.
    Replaces,
}

/// The writes in flight, by key. Clones share them.
#[derive(Clone, Default)]
pub struct WritesInFlight(Arc<Mutex<Writes>>);

#[derive(Default)]
struct Writes {
    effects: HashMap<Bytes, WriteEffect>,
    is_closed: bool,
}

impl WritesInFlight {
    /// Registers a write before it is sent. After `close` this never returns: a cancelled task may still be
    /// running on another thread, and must not send what the summary has not counted.
    pub async fn begin(&self, key: &Bytes, effect: WriteEffect) {
        let is_closed = {
            let mut writes = self.0.lock().unwrap();
            writes.effects.insert(key.clone(), effect);
            writes.is_closed
        };
        if is_closed {
            std::future::pending().await
        }
    }

    /// Removes a write, and returns its effect; `None` if it never began.
    pub fn end(&self, key: &[u8]) -> Option<WriteEffect> {
        self.0.lock().unwrap().effects.remove(key)
    }

    /// Returns the writes in flight, and lets no further one begin.
    pub fn close(&self) -> HashMap<Bytes, WriteEffect> {
        let mut writes = self.0.lock().unwrap();
        writes.is_closed = true;
        std::mem::take(&mut writes.effects)
    }
}

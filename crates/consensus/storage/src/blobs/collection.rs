//! Garbage collection of blobs.
//!
//! The cluster agrees on a collection through a `collect` entry in the log. A blob may then be removed,
//! unless it is:
//! - *referenced* by the state;
//! - *held*: this process has a `BlobHold` on it; or
//! - *promised*: since applying that entry, this node has assured others that they can rely on its copy.
//!
//! Invariant: [`Blobs::promise`] and [`Blobs::collect`], including its lookup of references, run under one
//! lock. So no blob is removed while a promise protects it, and no blob is promised that is about to be
//! removed.

use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, MutexGuard, PoisonError},
};

use super::{BlobDirectory, BlobHash, Blobs, remove};
use crate::Error;

/// Reasons to keep blobs that nothing refers to.
#[derive(Debug, Default)]
pub(super) struct RetainReasons {
    /// Blobs that this process promised, each with the index of the newest `collect` entry given to
    /// `promise`. Promises older than the newest collection no longer matter and are dropped, so their number
    /// is bounded by the uploads between two collections.
    promises: BTreeMap<BlobHash, u64>,
    /// The index of the newest `collect` entry for which `Blobs::collect` was called; 0 before the first.
    newest_collection: u64,
}

/// A guard that protects a blob on this disk from collection. A blob is held while it moves to its final
/// name, until the write that will refer to it has ended, and while it is read.
#[derive(Debug)]
pub struct BlobHold {
    store: Arc<BlobDirectory>,
    hash: BlobHash,
}

impl Blobs {
    /// Returns the blob's size like [`has`](Blobs::has), and promises to keep the blob if it is here.
    ///
    /// `collect_index` is that of the newest `collect` entry applied here; from now on only a newer one may
    /// remove the blob. Promises are not stored on the disk: after a restart the caller knows which entries
    /// are newer than any answer it gave.
    pub fn promise(&self, hash: &BlobHash, collect_index: u64) -> Result<Option<u64>, Error> {
        let mut retain_reasons = self.0.retain_reasons();
        let size = self.has(hash)?;
        if size.is_some() && collect_index >= retain_reasons.newest_collection {
            let promised_at = retain_reasons.promises.entry(*hash).or_default();
            *promised_at = collect_index.max(*promised_at);
        }
        Ok(size)
    }

    /// Protects a blob from collection until the guard is dropped. The blob need not be here yet.
    pub fn hold(&self, hash: &BlobHash) -> BlobHold {
        BlobHold::new(&self.0, *hash)
    }

    /// Returns whether a [`BlobHold`] protects the blob.
    pub fn is_held(&self, hash: &BlobHash) -> bool {
        self.0.held().contains_key(hash)
    }

    /// Blocks until a removal in progress, if any, has ended. So a blob that was referenced before this call,
    /// and is here after it, stays as long as it is referenced.
    pub fn wait_for_removal(&self) {
        drop(self.0.retain_reasons());
    }

    /// Removes a blob as the `collect` entry at `upto` allows, unless the blob is referenced, held, or was
    /// promised with that entry or a newer one. Does nothing once a newer collection has begun. Returns
    /// whether the blob was here and has been removed.
    ///
    /// The removal is not synced: if a power cut undoes it, the complete blob is here again and a later
    /// collection finds it.
    pub fn collect(
        &self,
        hash: &BlobHash,
        upto: u64,
        is_referenced: impl FnOnce() -> Result<bool, Error>,
    ) -> Result<bool, Error> {
        let mut retain_reasons = self.0.retain_reasons();
        if upto < retain_reasons.newest_collection {
            // Promises that protect blobs from this older collection may already have been dropped.
            return Ok(false);
        }
        if upto > retain_reasons.newest_collection {
            retain_reasons.newest_collection = upto;
            retain_reasons.promises.retain(|_, promised_at| *promised_at >= upto);
        }

        if retain_reasons.promises.contains_key(hash) || self.0.held().contains_key(hash) || is_referenced()?
        {
            return Ok(false);
        }

        let path = self.0.path_of(hash);
        let result = remove(&path);
        self.0.forget_checksums(hash);
        match result {
            Ok(()) => {
                self.0.clear_damage(hash);
                Ok(true)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(Error::io("cannot remove", &path)(error)),
        }
    }
}

impl BlobDirectory {
    pub(super) fn retain_reasons(&self) -> MutexGuard<'_, RetainReasons> {
        self.retain_reasons.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn held(&self) -> MutexGuard<'_, BTreeMap<BlobHash, u32>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BlobHold {
    pub(super) fn new(store: &Arc<BlobDirectory>, hash: BlobHash) -> BlobHold {
        *store.held().entry(hash).or_default() += 1;
        BlobHold { store: store.clone(), hash }
    }
}

impl Drop for BlobHold {
    fn drop(&mut self) {
        let mut held = self.store.held();
        let holders = held.get_mut(&self.hash).expect("counted when it began");
        *holders -= 1;
        if *holders == 0 {
            held.remove(&self.hash);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        blobs::tests::{hash_of, put},
        testing::Scratch,
    };

    fn unreferenced() -> Result<bool, Error> {
        Ok(false)
    }

    #[test]
    fn what_nobody_refers_to_or_was_promised_is_collected() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let (garbage, live) = (put(&blobs, b"garbage"), put(&blobs, b"live"));
        let reader = blobs.open_blob(&garbage).unwrap().unwrap();

        assert!(blobs.collect(&garbage, 5, unreferenced).unwrap());
        assert!(!blobs.collect(&live, 5, || Ok(true)).unwrap());
        assert!(!blobs.collect(&hash_of(b"never here"), 5, unreferenced).unwrap());
        assert_eq!((blobs.has(&garbage).unwrap(), blobs.list().unwrap()), (None, vec![(live, 4)]));
        assert_eq!(blobs.promise(&garbage, 5).unwrap(), None);
        reader.verify(&garbage).unwrap();

        put(&blobs, b"garbage");
        assert_eq!(Blobs::open(&scratch).unwrap().has(&garbage).unwrap(), Some(7), "it may come again");
    }

    #[test]
    fn blob_is_kept_if_reference_lookup_fails() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = put(&blobs, b"x");
        assert!(blobs.collect(&hash, 5, || Err(Error::NotInLog { index: 1 })).is_err());
        assert_eq!(blobs.has(&hash).unwrap(), Some(1));
    }

    #[test]
    fn a_promise_holds_against_collections_up_to_its_own() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = put(&blobs, b"x");
        assert_eq!(blobs.promise(&hash, 7).unwrap(), Some(1));
        assert_eq!(blobs.promise(&hash, 4).unwrap(), Some(1), "an older question takes nothing back");

        assert!(!blobs.collect(&hash, 6, unreferenced).unwrap());
        assert!(!blobs.clone().collect(&hash, 7, unreferenced).unwrap());
        assert_eq!(blobs.has(&hash).unwrap(), Some(1));
        assert!(blobs.collect(&hash, 8, unreferenced).unwrap());
        assert_eq!(blobs.has(&hash).unwrap(), None);
    }

    #[test]
    fn obsolete_promises_are_dropped() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let (old, new) = (put(&blobs, b"old"), put(&blobs, b"new"));
        blobs.promise(&old, 3).unwrap();
        blobs.promise(&new, 9).unwrap();

        assert!(!blobs.collect(&new, 5, unreferenced).unwrap());
        assert_eq!(blobs.0.retain_reasons().promises.keys().collect::<Vec<_>>(), [&new]);

        assert!(!blobs.collect(&old, 3, unreferenced).unwrap(), "its promise was good for this one");
        blobs.promise(&old, 4).unwrap();
        assert_eq!(blobs.0.retain_reasons().promises.len(), 1, "and no longer for the newest");
        assert!(blobs.collect(&old, 5, unreferenced).unwrap());
    }

    #[test]
    fn nothing_is_promised_while_a_collection_looks_for_references() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = put(&blobs, b"x");

        let (asked, answers) = std::sync::mpsc::channel();
        let asking = blobs.clone();
        let removed = blobs.collect(&hash, 5, || {
            std::thread::spawn(move || asked.send(asking.promise(&hash, 9).unwrap()));
            let early = answers.recv_timeout(std::time::Duration::from_millis(50));
            assert!(early.is_err(), "promised {early:?} while it was about to go");
            Ok(false)
        });

        assert!(removed.unwrap());
        assert_eq!(answers.recv().unwrap(), None);
    }

    #[test]
    fn a_blob_that_is_getting_its_name_is_not_collected() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hash = put(&blobs, b"x");
        let (one, other) = (blobs.hold(&hash), blobs.hold(&hash));
        drop(one);
        assert!(!blobs.collect(&hash, 5, unreferenced).unwrap());
        drop(other);
        assert!(blobs.collect(&hash, 5, unreferenced).unwrap());
    }

    #[test]
    fn a_held_blob_is_spared_even_if_it_came_after_the_hold_began() {
        let scratch = Scratch::create();
        let blobs = Blobs::open(&scratch).unwrap();
        let hold = blobs.hold(&hash_of(b"wanted"));
        assert!(!blobs.collect(&hash_of(b"wanted"), 5, unreferenced).unwrap(), "it is not here yet");

        let (wanted, garbage) = (put(&blobs, b"wanted"), put(&blobs, b"garbage"));
        for collection in [5, 6] {
            assert!(!blobs.clone().collect(&wanted, collection, unreferenced).unwrap());
            assert_eq!(blobs.has(&wanted).unwrap(), Some(6));
        }
        assert!(blobs.collect(&garbage, 6, unreferenced).unwrap(), "only what is held is spared");

        drop(hold);
        assert!(blobs.collect(&wanted, 6, unreferenced).unwrap());
        assert_eq!(blobs.has(&wanted).unwrap(), None);
    }
}

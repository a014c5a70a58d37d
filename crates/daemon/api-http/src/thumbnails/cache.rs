//! The memory cache: thumbnails in progress, and finished ones that are not in the disk cache.
//!
//! The cache is bounded in bytes, and evicts its oldest entry first. An error is remembered for a while, so
//! that a broken picture in a grid of many is not decoded each time that somebody looks.

use std::{
    collections::{HashMap, VecDeque},
    sync::Mutex,
    time::Duration,
};

use tokio::{sync::watch, time::Instant};

use super::{ThumbnailError, ThumbnailResult};

/// The cache's capacity, enough for about a thousand thumbnails.
const CACHE_MAX_BYTES: usize = 16 << 20;
/// The approximate size of an entry without its JPEG.
const ENTRY_OVERHEAD_BYTES: usize = 256;
const ERROR_TTL: Duration = Duration::from_secs(600);
/// The most thumbnails that may be pending. A browser asks for about six at a time.
const WAITING_MAX: usize = 32;

/// The cache key: a hash of the picture's contents and the thumbnail's size.
pub type Hash = [u8; 32];
/// Receives the result of a pending thumbnail. Its value is `None` until then.
type ResultReceiver = watch::Receiver<Option<ThumbnailResult>>;

pub enum CacheLookup {
    Finished(ThumbnailResult),
    /// An earlier request has started the thumbnail.
    Pending(ResultReceiver),
    /// The lookup has registered the thumbnail as pending, and the caller must make it.
    New(ResultReceiver),
    /// Too many thumbnails are pending to add another.
    Full,
}

#[derive(Default)]
pub struct Cache(Mutex<CacheEntries>);

#[derive(Default)]
struct CacheEntries {
    /// Each result with the time at which it was finished.
    finished: HashMap<Hash, (ThumbnailResult, Instant)>,
    /// The keys of `finished`, oldest first.
    order: VecDeque<Hash>,
    /// The total `weight` of the results in `finished`.
    bytes: usize,
    pending: HashMap<Hash, watch::Sender<Option<ThumbnailResult>>>,
}

impl Cache {
    /// Looks up a thumbnail. If it is unknown or its error has expired, registers it as pending, room
    /// permitting.
    pub fn find(&self, hash: Hash, now: Instant) -> CacheLookup {
        let mut entries = self.0.lock().unwrap();
        if let Some((result, finished_at)) = entries.finished.get(&hash) {
            if result.is_ok() || now.duration_since(*finished_at) < ERROR_TTL {
                return CacheLookup::Finished(result.clone());
            }
            entries.remove(&hash);
        }

        if let Some(sender) = entries.pending.get(&hash) {
            return CacheLookup::Pending(sender.subscribe());
        }

        if entries.pending.len() == WAITING_MAX {
            return CacheLookup::Full;
        }
        let (sender, receiver) = watch::channel(None);
        entries.pending.insert(hash, sender);
        CacheLookup::New(receiver)
    }

    /// Removes a pending thumbnail if no request waits for it any more. Returns true if it need not be made.
    pub fn give_up_if_unwanted(&self, hash: &Hash) -> bool {
        let mut entries = self.0.lock().unwrap();
        let is_unwanted = entries.pending.get(hash).is_none_or(watch::Sender::is_closed);
        if is_unwanted {
            entries.pending.remove(hash);
        }
        is_unwanted
    }

    /// Sends the result to all waiting requests, and caches it, unless it is the transient error `Busy`.
    pub fn finish(&self, hash: Hash, result: ThumbnailResult, now: Instant) {
        let mut entries = self.0.lock().unwrap();
        if result != Err(ThumbnailError::Busy) {
            entries.bytes += weight(&result);
            entries.order.push_back(hash);
            entries.finished.insert(hash, (result.clone(), now));
            while entries.bytes > CACHE_MAX_BYTES {
                let oldest = *entries.order.front().expect("bytes belong to entries");
                entries.remove(&oldest);
            }
        }

        if let Some(sender) = entries.pending.remove(&hash) {
            sender.send_replace(Some(result));
        }
    }

    /// Removes a finished thumbnail, once the disk cache has it.
    pub fn forget(&self, hash: &Hash) {
        self.0.lock().unwrap().remove(hash);
    }
}

impl CacheEntries {
    fn remove(&mut self, hash: &Hash) {
        if let Some((result, _)) = self.finished.remove(hash) {
            self.bytes -= weight(&result);
            self.order.retain(|other| other != hash);
        }
    }
}

/// Returns the bytes that a result counts towards `CACHE_MAX_BYTES`.
fn weight(result: &ThumbnailResult) -> usize {
    ENTRY_OVERHEAD_BYTES + result.as_ref().map_or(0, bytes::Bytes::len)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn hash(number: usize) -> Hash {
        *blake3::hash(&number.to_le_bytes()).as_bytes()
    }

    fn expect_new(cache: &Cache, hash: Hash) -> ResultReceiver {
        match cache.find(hash, Instant::now()) {
            CacheLookup::New(receiver) => receiver,
            _ => panic!("nobody has asked before"),
        }
    }

    #[test]
    fn all_who_wait_for_a_picture_get_the_same_thumbnail() {
        let cache = Cache::default();
        let first = expect_new(&cache, hash(1));
        let CacheLookup::Pending(second) = cache.find(hash(1), Instant::now()) else {
            panic!("it is pending")
        };

        let made = Ok(Bytes::from_static(b"small"));
        cache.finish(hash(1), made.clone(), Instant::now());
        assert_eq!(
            (first.borrow().clone(), second.borrow().clone()),
            (Some(made.clone()), Some(made.clone()))
        );

        let CacheLookup::Finished(found) = cache.find(hash(1), Instant::now()) else {
            panic!("it is finished")
        };
        assert_eq!(found, made);
    }

    #[test]
    fn a_broken_picture_is_remembered_for_a_while() {
        let cache = Cache::default();
        let now = Instant::now();
        let _awaited = expect_new(&cache, hash(1));
        cache.finish(hash(1), Err(thumbnails::Error::Damaged.into()), now);
        let kept = ERROR_TTL;
        assert!(matches!(cache.find(hash(1), now + kept / 2), CacheLookup::Finished(Err(_))));
        assert!(matches!(cache.find(hash(1), now + kept), CacheLookup::New(_)));
    }

    #[test]
    fn what_could_not_be_made_now_is_tried_again() {
        let cache = Cache::default();
        let _awaited = expect_new(&cache, hash(1));
        cache.finish(hash(1), Err(ThumbnailError::Busy), Instant::now());
        expect_new(&cache, hash(1));
    }

    #[test]
    fn only_so_many_pictures_wait_and_those_that_nobody_wants_give_way() {
        let cache = Cache::default();
        let mut waiting: Vec<ResultReceiver> =
            (0..WAITING_MAX).map(|number| expect_new(&cache, hash(number))).collect();
        assert!(matches!(cache.find(hash(WAITING_MAX), Instant::now()), CacheLookup::Full));

        assert!(!cache.give_up_if_unwanted(&hash(0)));
        waiting.remove(0);
        assert!(cache.give_up_if_unwanted(&hash(0)));
        expect_new(&cache, hash(WAITING_MAX));
    }

    #[test]
    fn oldest_thumbnails_are_evicted() {
        let cache = Cache::default();
        let made = Bytes::from(vec![0; CACHE_MAX_BYTES / 8]);
        for number in 0..20 {
            let _awaited = expect_new(&cache, hash(number));
            cache.finish(hash(number), Ok(made.clone()), Instant::now());
            let contents = cache.0.lock().unwrap();
            assert!(contents.bytes <= CACHE_MAX_BYTES);
            assert_eq!(contents.order.len(), contents.finished.len());
        }

        assert!(matches!(cache.find(hash(19), Instant::now()), CacheLookup::Finished(Ok(_))));
        expect_new(&cache, hash(0));
    }
}

//! Looks up, key by key, which values the cluster has already.
//!
//! The keys come in byte order, so one listing serves many of them, and a few files cost little however many
//! keys there are.

use std::collections::VecDeque;

use client::{Client, Error, Item, Value, WallTime};

/// The length of the first listing. Each further one is twice as long, up to `LISTING_KEYS_MAX`.
const FIRST_LISTING_KEYS: u64 = 8;
const LISTING_KEYS_MAX: u64 = 512;

/// A cursor over the keys with a prefix, which only moves forward.
pub struct RemoteLookup {
    client: Client,
    prefix: Vec<u8>,
    /// The listed keys that no lookup has passed yet.
    ahead: VecDeque<Item>,
    /// The last key listed: empty before the first listing, and `None` once a listing has reached the end.
    listed_through: Option<Vec<u8>>,
    /// How many keys the next listing asks for.
    listing_limit: u64,
    now: Option<WallTime>,
}

impl RemoteLookup {
    pub fn new(client: Client, prefix: &[u8]) -> RemoteLookup {
        RemoteLookup {
            client,
            prefix: prefix.into(),
            ahead: VecDeque::new(),
            listed_through: Some(Vec::new()),
            listing_limit: FIRST_LISTING_KEYS,
            now: None,
        }
    }

    /// A node's time at the last listing that found keys.
    pub fn now(&self) -> Option<WallTime> {
        self.now
    }

    /// Returns the listing's entry for `key`, or `None` if there is no such key. The key must begin with the
    /// prefix, and come after all that were looked up before.
    pub async fn find(&mut self, key: &[u8]) -> Result<Option<Item>, Error> {
        loop {
            while self.ahead.front().is_some_and(|item| item.key < key) {
                self.ahead.pop_front();
            }
            let Some(listed_through) = self.listed_through.as_ref().filter(|last| key > &last[..]) else {
                return Ok(self.ahead.pop_front_if(|item| item.key == key));
            };

            // The listings have not reached the key yet. Skip ahead, and list from just before it.
            let after = key_before(key).max(listed_through.clone());
            let mut listing = self.client.list(&self.prefix, &after, Some(self.listing_limit)).with_hashes();
            let mut key_count = 0;
            while let Some(page) = listing.next_page().await? {
                key_count += page.len() as u64;
                self.ahead.extend(page);
                self.now = listing.now();
            }

            self.listed_through = if key_count == self.listing_limit {
                self.ahead.back().map(|last| last.key.to_vec())
            } else {
                None
            };
            self.listing_limit = (2 * self.listing_limit).min(LISTING_KEYS_MAX);
        }
    }
}

/// Returns whether a value has this hash. Fetches the value if `item` has no hash, like a small one that is known
/// only from the answer to a write.
pub async fn has_hash(client: &Client, item: &Item, hash: [u8; 32]) -> Result<bool, Error> {
    Ok(match item.hash {
        Some(listed) => listed == hash,
        None => {
            matches!(client.get(&item.key).await?, Some(Value::Inline(_, value)) if blake3::hash(&value) == hash)
        }
    })
}

/// Returns a key that sorts just before `key`. Hardly any other lies in between, because text has no byte
/// 255.
fn key_before(key: &[u8]) -> Vec<u8> {
    match key.split_last() {
        Some((0, rest)) => rest.into(),
        Some((last, rest)) => [rest, &[last - 1], &[0xff; 4]].concat(),
        None => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listing_that_begins_before_a_key_has_it() {
        for key in [&b"a"[..], b"cams/1.jpg", b"a\0", b"\0", b"\x01"] {
            assert!(key_before(key)[..] < *key, "{key:?}");
        }
        assert!(key_before(b"cams/2")[..] > b"cams/1.jpg"[..], "not the names that only begin alike");
    }
}

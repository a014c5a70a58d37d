//! The initial listing, for watches that start with the current keys.
//!
//! Keys change while they are listed, page by page. After each page, the watch sends the intervening changes
//! to all keys sent so far, and a *mark* ([`wire::Listed`]): the last key and a revision. So at each mark the
//! client has these keys as of that revision, the node keeps no state but the mark, and another node can
//! resume from it.

use std::collections::HashMap;

use bytes::Bytes;
use node::data::watch::present;
use proto::v1::{self as wire, ChangeType, KeyChange};
use raft::Index;
use store::{View, keys::successor};

use super::{Watch, WatchEnd};
use crate::services::convert::api_error;

const PAGE_ITEMS: usize = 512;
/// Bytes of keys and small values per page. The record that exceeds the limit ends the page.
const PAGE_BYTES: usize = 64 << 10;

/// A listing in progress.
pub struct InitialListing {
    prefix: Bytes,
    /// The key after which the next page begins; `None` before the first page.
    last_sent_key: Option<Bytes>,
}

/// A page of keys as of one revision, of which only the inclusive bounds are known.
struct KeyPage {
    keys: Vec<KeyChange>,
    /// The state's revision just before the keys were read.
    min_revision: Index,
    /// The state's revision just after the keys were read.
    max_revision: Index,
}

impl InitialListing {
    /// Begins a listing at the first key, or resumes one after the mark `listed`.
    pub fn new(prefix: Bytes, listed: Option<wire::Listed>) -> InitialListing {
        InitialListing { prefix, last_sent_key: listed.map(|listed| listed.key) }
    }
}

impl Watch {
    /// Sends all current keys, and the changes that happen to them meanwhile.
    pub(super) async fn send_listing(&self, mut listing: InitialListing) -> Result<(), WatchEnd> {
        loop {
            let page = self.next_page(&listing).await?;
            let until = page.max_revision;
            let mut filter = ChangeFilter::new(&listing, &page);
            let last_key = page.keys.last().map(|last| last.key.clone());
            let mut changes = page.keys;

            // Bring the keys sent so far, and this page, up to `until`. That may need a wait, because an
            // entry is visible in the state shortly before its changes can be read.
            self.node.changes().reached(until).await;
            loop {
                let batch = self.read(until)?;
                changes.extend(batch.changes.into_iter().filter(|change| filter.admit(change)));
                if batch.complete >= until {
                    break;
                }
                let changes = std::mem::take(&mut changes);
                self.reserve_message().await?.send(wire::WatchResponse { changes, ..Default::default() });
            }

            // An empty page ends the listing. Any other ends with a mark.
            let permit = self.reserve_message().await?;
            let Some(key) = last_key else {
                permit.send(wire::WatchResponse { changes, complete: until, current: true, listed: None });
                return Ok(());
            };
            listing.last_sent_key = Some(key.clone());
            let listed = Some(wire::Listed { key, revision: until });
            permit.send(wire::WatchResponse { changes, listed, ..Default::default() });
        }
    }

    async fn next_page(&self, listing: &InitialListing) -> Result<KeyPage, WatchEnd> {
        let _permit = self.node.changes().page().await;

        let prefix = listing.prefix.clone();
        let from = listing.last_sent_key.as_deref().map(successor).unwrap_or_default();
        Ok(self.store.view(move |view| read_page(view, &prefix, &from)).await.map_err(api_error)?)
    }
}

fn read_page(view: View<'_>, prefix: &[u8], from: &[u8]) -> store::Result<KeyPage> {
    let min_revision = view.revision()?;
    let records = view.records(prefix, from, PAGE_ITEMS, PAGE_BYTES)?;
    let max_revision = view.revision()?;
    let keys = records.into_iter().map(|(key, record)| present(key, record)).collect();
    Ok(KeyPage { keys, min_revision, max_revision })
}

/// Decides which changes are new to a client that gets a page.
struct ChangeFilter {
    /// The last key of the earlier pages; `None` for the first page.
    last_sent_key: Option<Bytes>,
    /// The last key of this page; `None` if the page is empty, so that no other follows.
    last_key: Option<Bytes>,
    /// The page reflects all changes up to this revision.
    min_revision: Index,
    /// The keys of the page, with the revision that the client knows.
    known_revisions: HashMap<Bytes, Index>,
}

impl ChangeFilter {
    fn new(listing: &InitialListing, page: &KeyPage) -> ChangeFilter {
        ChangeFilter {
            last_sent_key: listing.last_sent_key.clone(),
            last_key: page.keys.last().map(|last| last.key.clone()),
            min_revision: page.min_revision,
            known_revisions: page.keys.iter().map(|put| (put.key.clone(), put.revision)).collect(),
        }
    }

    /// Returns whether the client needs this change. Changes must be passed in order, because the filter
    /// remembers the keys that they add to the page.
    fn admit(&mut self, change: &KeyChange) -> bool {
        if self.last_sent_key.as_ref().is_some_and(|last_sent_key| change.key <= *last_sent_key) {
            return true;
        }

        let is_in_later_page = self.last_key.as_ref().is_some_and(|last| change.key > *last);
        if is_in_later_page || change.revision <= self.min_revision {
            return false;
        }

        // The page may or may not show this change.
        match self.known_revisions.get(&change.key) {
            Some(known_revision) => change.revision > *known_revision,
            // Either the key was written after the page was read, or it had been deleted again by then. In
            // that case, remembering the key lets its deletion through as well.
            None if change.r#type() == ChangeType::Put => {
                self.known_revisions.insert(change.key.clone(), change.revision);
                true
            }
            // The deletion of a key that the client never had.
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use fastrand::Rng;

    use super::*;

    const KEYS: u64 = 12;
    const PAGE: usize = 3;

    /// A state that changes, and its history.
    #[derive(Default)]
    struct World {
        keys: BTreeMap<Bytes, Index>,
        changes: Vec<KeyChange>,
    }

    impl World {
        fn revision(&self) -> Index {
            self.changes.len() as Index
        }

        /// Writes or deletes a random key.
        fn change(&mut self, random: &mut Rng) {
            let revision = self.revision() + 1;
            let key = Bytes::from(format!("{:02}", random.u64(..KEYS)));
            let kind = match self.keys.remove(&key) {
                Some(_) if random.bool() => ChangeType::Delete,
                _ => {
                    self.keys.insert(key.clone(), revision);
                    ChangeType::Put
                }
            };
            self.changes.push(KeyChange { r#type: kind.into(), key, revision, ..Default::default() });
        }

        fn page(&self, last_sent_key: Option<&Bytes>) -> Vec<KeyChange> {
            let rest = self
                .keys
                .iter()
                .filter(|(key, _)| last_sent_key.is_none_or(|last_sent_key| *key > last_sent_key));
            let present = |(key, revision): (&Bytes, &Index)| KeyChange {
                r#type: ChangeType::Put.into(),
                key: key.clone(),
                revision: *revision,
                ..Default::default()
            };
            rest.take(PAGE).map(present).collect()
        }
    }

    /// Models a client that applies everything it receives. Duplicate or late changes are detected.
    fn deliver(client: &mut BTreeMap<Bytes, Index>, seen: &mut Vec<(Bytes, Index)>, change: &KeyChange) {
        let sent = (change.key.clone(), change.revision);
        assert!(!seen.contains(&sent), "sent twice: {sent:?}");
        assert!(client.get(&change.key).is_none_or(|known| *known < change.revision), "sent too late");
        seen.push(sent);
        match change.r#type() {
            ChangeType::Put => drop(client.insert(change.key.clone(), change.revision)),
            _ => assert!(client.remove(&change.key).is_some(), "the client never had {:?}", change.key),
        }
    }

    #[test]
    fn changes_during_a_listing_are_sent_exactly_once() {
        for seed in 0..3_000 {
            let mut random = Rng::with_seed(seed);
            let mut world = World::default();
            (0..random.u64(..30)).for_each(|_| world.change(&mut random));
            let mut listing = InitialListing { prefix: Bytes::new(), last_sent_key: None };
            let mut client = BTreeMap::new();
            let mut seen = Vec::new();
            let mut from = world.revision();

            loop {
                (0..random.u64(..4)).for_each(|_| world.change(&mut random));
                let before = world.revision();
                (0..random.u64(..4)).for_each(|_| world.change(&mut random));
                let keys = world.page(listing.last_sent_key.as_ref());
                (0..random.u64(..4)).for_each(|_| world.change(&mut random));
                let until = world.revision();
                let page = KeyPage { keys, min_revision: before, max_revision: until };

                let mut filter = ChangeFilter::new(&listing, &page);
                let changes = &world.changes[from as usize..until as usize];
                page.keys.iter().for_each(|key| deliver(&mut client, &mut seen, key));
                for change in changes.iter().filter(|change| filter.admit(change)) {
                    deliver(&mut client, &mut seen, change);
                }
                from = until;

                let Some(last) = page.keys.last() else { break };
                listing.last_sent_key = Some(last.key.clone());
                let known = world.keys.range(..=last.key.clone());
                assert!(known.eq(client.range(..=last.key.clone())), "seed {seed}");
                assert!(client.range(last.key.clone()..).count() <= 1, "the rest comes later");
            }
            assert_eq!(client, world.keys, "seed {seed}");
        }
    }
}

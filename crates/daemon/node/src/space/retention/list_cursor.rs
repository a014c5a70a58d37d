//! Reads one bucket's list of values in the order of eviction, and remembers where that begins.
//!
//! The list begins with the tombstones of deleted values, which a database is slow to skip, and with the files that
//! `shares` protect, which may be very many. So the cursor keeps a *start* for each owner of files: a revision up to
//! which the list has no file of that owner. A search begins at the first start of the owners that may lose a file,
//! and jumps ahead when one of them has reached its share. So each file is skipped about once.

use std::{collections::VecDeque, iter};

use raft::Index;
use replica::{
    Error,
    state::{self, AgeEntry, Bucket},
};
use storage::StateStore;

use super::{
    order::SKIPPED_MAX,
    shares::{Owner, Shares},
};
use crate::space::disk::planted::{Bug, is_planted};

/// The leader's position in one bucket's list.
#[derive(Debug)]
pub struct ListCursor {
    bucket: String,
    /// The trash's count of restores when the starts were last reset.
    restores: u64,
    /// The folders of the cameras that have a share.
    folders: Vec<Vec<u8>>,
    /// The start of each [`Owner`].
    starts: Vec<Index>,
    /// The revision up to which the starts take moves into account.
    moves_through: Index,
}

/// The files of one bucket that are evicted next, in order.
#[derive(Default)]
pub struct EvictablePage {
    pub files: Vec<AgeEntry>,
    /// The revision after which further files may be evictable; `None` if none is. A page that has an end but no
    /// files has paused its search, and the next one continues.
    pub end: Option<Index>,
}

impl ListCursor {
    pub fn new(bucket: &str) -> ListCursor {
        ListCursor {
            bucket: bucket.into(),
            restores: 0,
            folders: Vec::new(),
            starts: vec![0],
            moves_through: 0,
        }
    }

    /// Adapts the cursor to the bucket and to its cameras' `folders`. Returns true if the list may have a new head.
    pub fn update(&mut self, bucket: &Bucket, folders: &[Vec<u8>]) -> bool {
        // A restored value returns to its old place on the list, which may be before every start.
        let restores = bucket.trash.as_ref().map_or(0, |trash| trash.restores);
        let has_restores = std::mem::replace(&mut self.restores, restores) != restores;
        if has_restores || self.folders != folders {
            self.starts = vec![if has_restores { 0 } else { self.head() }; folders.len() + 1];
            self.folders = folders.to_vec();
        }
        has_restores
    }

    /// Reads the first values of the list, whoever owns them.
    pub fn read_oldest(&mut self, state: &dyn StateStore, page_size: usize) -> Result<Vec<AgeEntry>, Error> {
        let page = state::age_entries(state, &self.bucket, self.head(), page_size)?;
        if let Some(first) = page.first() {
            self.starts.iter_mut().for_each(|start| *start = (first.revision - 1).max(*start));
        }
        Ok(page)
    }

    /// Reads about `page_size` files that are evicted next, each on the assumption that those before it are. The
    /// bucket's newest file is never among them. The shares are parts of `space_bytes`.
    pub fn read_evictable(
        &mut self,
        state: &dyn StateStore,
        space_bytes: u64,
        page_size: usize,
    ) -> Result<EvictablePage, Error> {
        self.follow_moves(state)?;
        let mut shares = Shares::read(state, &self.folders, space_bytes)?;
        // One more value shows that the last one of the page is not the newest.
        let read_after = |revision| state::age_entries(state, &self.bucket, revision, page_size + 1);

        let mut page = EvictablePage::default();
        let mut skipped = 0;
        let mut position: Index = 0;
        let mut unvisited = VecDeque::<AgeEntry>::new();
        loop {
            let starts = self.starts.iter().enumerate().filter(|(owner, _)| shares.is_evictable(*owner));
            let first_start =
                starts.map(|(_, start)| *start).min().expect("files without a share are evictable");
            position = position.max(first_start);
            if page.files.len() >= page_size || skipped >= SKIPPED_MAX {
                return Ok(EvictablePage { end: Some(position), ..page });
            }

            while unvisited.pop_front_if(|file| file.revision <= position).is_some() {}
            if unvisited.is_empty() {
                unvisited = read_after(position)?.into();
            }
            let Some(revision) = unvisited.front().map(|file| file.revision) else { return Ok(page) };

            // The files of a transaction share one revision, and are deleted together.
            let files =
                Vec::from_iter(iter::from_fn(|| unvisited.pop_front_if(|file| file.revision == revision)));
            let owners: Vec<Owner> =
                files.iter().map(|file| shares.owner_of(state, file)).collect::<Result<_, _>>()?;
            for (owner, start) in self.starts.iter_mut().enumerate().filter(|(_, start)| **start >= position)
            {
                *start = if owners.contains(&owner) { revision - 1 } else { revision.max(*start) };
            }
            position = revision;

            if unvisited.is_empty() {
                unvisited = read_after(revision)?.into();
            }
            if unvisited.is_empty() && !is_planted(Bug::NewestEvicted) {
                return Ok(page);
            }

            if owners.iter().any(|owner| shares.is_evictable(*owner)) {
                iter::zip(owners, &files).for_each(|(owner, file)| shares.deduct(owner, file.size));
                page.files.extend(files);
            } else {
                skipped += files.len();
            }
        }
    }

    /// Returns a revision up to which the list has no values.
    fn head(&self) -> Index {
        self.starts.iter().copied().min().expect("files without a share have a start")
    }

    /// Takes the starts back to the files that were moved, because those keep their places but may have new owners.
    fn follow_moves(&mut self, state: &dyn StateStore) -> Result<(), Error> {
        let applied = state.applied()?.index;
        let head = self.head();
        if self.starts.iter().any(|start| *start > head)
            && !is_planted(Bug::MovesIgnored)
            && let Some(arrival) = state::earliest_moved_arrival(state, &self.bucket, self.moves_through)?
        {
            self.starts.iter_mut().for_each(|start| *start = arrival.saturating_sub(1).min(*start));
        }
        self.moves_through = applied;
        Ok(())
    }
}

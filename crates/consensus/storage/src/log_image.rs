//! Builds the `LogImage` of the in-memory log, and checks the order of its entries on the way.

use std::{collections::VecDeque, path::Path};

use raft::{Entry, HardState, Payload, Terms};

use crate::{
    Error, Formation, LogImage,
    codec::{self, LogMeta},
};

/// Builds a [`LogImage`] from a log's entries, fed in order.
pub(crate) struct ImageReader<'a> {
    path: &'a Path,
    tail_bytes_max: usize,
    tail_bytes: usize,
    /// The newest entries that fit into `tail_bytes_max`. The last entry stays even if it is larger.
    tail: VecDeque<Entry>,
    terms: Terms,
    /// The image so far. `finish` fills in its `terms` and `tail`.
    image: LogImage,
}

impl<'a> ImageReader<'a> {
    /// Starts with an empty log at the mark in `meta`. `path` names the log in errors.
    pub fn new(
        path: &'a Path,
        tail_bytes_max: usize,
        hard: HardState,
        meta: LogMeta,
        formation: Formation,
    ) -> ImageReader<'a> {
        let LogMeta { generation, mark } = meta;
        let image = LogImage {
            hard,
            mark,
            generation,
            last: mark,
            terms: Vec::new(),
            tail: Vec::new(),
            memberships: Vec::new(),
            formation,
        };

        let terms = Terms::new(mark, mark.index);
        ImageReader { path, tail_bytes_max, tail_bytes: 0, tail: VecDeque::new(), terms, image }
    }

    /// Adds the next entry. Returns an error if an entry is missing before it, or if its term is lower than
    /// that of the previous entry.
    pub fn push(&mut self, entry: Entry) -> Result<(), Error> {
        let image = &mut self.image;
        let damaged = |detail: String| codec::corrupt(self.path, "log", &detail);
        if entry.id.index != image.last.index + 1 {
            return Err(damaged(format!(
                "entry {} is missing before entry {}",
                image.last.index + 1,
                entry.id.index
            )));
        }
        if entry.id.term < image.last.term {
            return Err(damaged(format!("entry {} follows {}, of a later term", entry.id, image.last)));
        }

        self.terms.push(entry.id);
        if let Payload::Membership(membership) = &entry.payload {
            image.memberships.push((entry.id, membership.clone()));
        }
        image.last = entry.id;

        self.tail_bytes += entry.size_bytes();
        self.tail.push_back(entry);
        while self.tail_bytes > self.tail_bytes_max && self.tail.len() > 1 {
            self.tail_bytes -= self.tail.pop_front().map_or(0, |oldest| oldest.size_bytes());
        }
        Ok(())
    }

    pub fn finish(self) -> LogImage {
        LogImage { terms: self.terms.into_runs(), tail: self.tail.into(), ..self.image }
    }
}

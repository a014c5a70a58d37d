//! Counts each content once, however many files and trash entries hold it.

use crate::Bucket;

/// The data of one write, which copies and trash entries share.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Content {
    id: usize,
    pub bytes: u64,
}

/// A kind of reference to a content.
#[derive(Clone, Copy)]
pub enum Holder {
    /// A live file in a bucket with `delete-oldest`.
    CameraFile,
    /// A live file in any other bucket.
    OtherFile,
    /// A trash entry.
    Entry,
}

impl Holder {
    pub fn file_in(bucket: Bucket) -> Holder {
        if bucket.deletes_oldest { Holder::CameraFile } else { Holder::OtherFile }
    }
}

/// How many holders of each kind a content has.
#[derive(Clone, Copy, Debug, Default)]
pub struct Holders([u32; 3]);

impl Holders {
    pub fn is_live(self) -> bool {
        self.has(Holder::CameraFile) || self.has(Holder::OtherFile)
    }

    fn is_history(self) -> bool {
        self.has(Holder::CameraFile) && !self.has(Holder::OtherFile)
    }

    fn is_stored(self) -> bool {
        self.0.iter().any(|count| *count > 0)
    }

    fn has(self, holder: Holder) -> bool {
        self.0[holder as usize] > 0
    }
}

#[derive(Clone, Debug, Default)]
pub struct Ledger {
    /// The holders of each content, indexed by its id.
    holders: Vec<Holders>,
    /// The total size of the contents that have any holder.
    pub stored_bytes: u64,
    /// The total size of the contents that are live only in buckets with `delete-oldest`.
    pub history_bytes: u64,
}

impl Ledger {
    pub fn new_content(&mut self, bytes: u64) -> Content {
        self.holders.push(Holders::default());
        Content { id: self.holders.len() - 1, bytes }
    }

    pub fn holders(&self, content: Content) -> Holders {
        self.holders[content.id]
    }

    pub fn hold(&mut self, content: Content, holder: Holder) {
        let before = self.holders(content);
        self.holders[content.id].0[holder as usize] += 1;
        self.recount(content, before);
    }

    pub fn release(&mut self, content: Content, holder: Holder) {
        let before = self.holders(content);
        self.holders[content.id].0[holder as usize] -= 1;
        self.recount(content, before);
    }

    /// Updates the totals after a content's holders have changed from `before`.
    fn recount(&mut self, content: Content, before: Holders) {
        let after = self.holders(content);
        let update = |total: &mut u64, counts: fn(Holders) -> bool| {
            *total += content.bytes * u64::from(counts(after));
            *total -= content.bytes * u64::from(counts(before));
        };
        update(&mut self.stored_bytes, Holders::is_stored);
        update(&mut self.history_bytes, Holders::is_history);
    }
}

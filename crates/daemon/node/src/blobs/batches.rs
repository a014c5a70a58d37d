//! Decides which fetched blobs are made durable together, and when. It does no I/O, and reads no clock.
//!
//! A blob is *staged* once it is fetched but not yet durable. The *card* is this node's disk, often an SD
//! card.
//!
//! One batch is written at a time while the next one is fetched, so the card stays busy. Every other sync on that
//! card may have to wait for the batch. So batches are small while clients depend on the card, and pause for uploads.

use std::{collections::VecDeque, time::Duration};

use replica::state::BlobRef;
use storage::SYNC_STEP_BYTES;
use tokio::time::Instant;

const BATCH_MAX_BYTES: u64 = SYNC_STEP_BYTES;
const BATCH_MAX_BLOBS: usize = 64;
/// The size limit of a batch while clients need the card, which writes this in about the time of one upload.
const SMALL_BATCH_MAX_BYTES: u64 = 512 << 10;
/// Limits on the blobs from the start of their fetches until they are durable. Each has an open file.
const UNSYNCED_MAX_BYTES: u64 = 2 * BATCH_MAX_BYTES;
const UNSYNCED_MAX_BLOBS: usize = 2 * BATCH_MAX_BLOBS;
/// How long a blob waits for running fetches to fill its batch.
const FILL_WAIT: Duration = Duration::from_millis(200);
/// The pause for an upload is this many times as long as the last batch took. So uploads slow the fetches
/// down, but never stop them.
const PAUSE_FACTOR: u32 = 2;
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// How much clients need this card at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// No client has waited for the card lately.
    None,
    /// Clients have waited for the card lately, and probably will again.
    Recent,
    /// An upload that depends on the card is in progress.
    Uploading,
}

/// The queue of staged blobs, and the budget for unsynced ones. `F` is the file of a fetched blob.
pub struct Batches<F> {
    staged: VecDeque<StagedFile<F>>,
    /// The number of blobs that are being fetched, staged, or in the current batch.
    unsynced_blobs: usize,
    unsynced_bytes: u64,
    /// When the current batch began; `None` if none is being written.
    writing_since: Option<Instant>,
    /// The end of the pause after the last batch, which applies only if an upload is seen.
    pause_end: Instant,
    is_pausing: bool,
}

struct StagedFile<F> {
    blob: BlobRef,
    file: F,
    since: Instant,
}

impl<F> Batches<F> {
    pub fn new(now: Instant) -> Batches<F> {
        Batches {
            staged: VecDeque::new(),
            unsynced_blobs: 0,
            unsynced_bytes: 0,
            writing_since: None,
            pause_end: now,
            is_pausing: false,
        }
    }

    /// Whether the limits on unsynced blobs allow this blob's fetch to begin.
    pub fn has_room_for(&self, blob: &BlobRef) -> bool {
        self.unsynced_blobs < UNSYNCED_MAX_BLOBS
            && self.unsynced_bytes + unsynced_bytes(blob) <= UNSYNCED_MAX_BYTES
    }

    /// Counts a blob as unsynced when its fetch begins.
    pub fn reserve(&mut self, blob: &BlobRef) {
        self.unsynced_blobs += 1;
        self.unsynced_bytes += unsynced_bytes(blob);
    }

    /// Ends a blob's reservation, once it is durable or its fetch was given up.
    pub fn release(&mut self, blob: &BlobRef) {
        self.unsynced_blobs -= 1;
        self.unsynced_bytes -= unsynced_bytes(blob);
    }

    /// Queues a fetched blob for a batch.
    pub fn stage(&mut self, blob: BlobRef, file: F, now: Instant) {
        self.staged.push_back(StagedFile { blob, file, since: now });
    }

    /// Takes the next batch, if one is due. The caller reports its end with [`end`](Batches::end).
    pub fn begin(&mut self, demand: Demand, now: Instant) -> Option<(Vec<BlobRef>, Vec<F>)> {
        if self.writing_since.is_some() {
            return None;
        }

        // The pause outlasts the upload's transfer, because its log entry follows.
        self.is_pausing = now < self.pause_end && (self.is_pausing || demand == Demand::Uploading);
        let has_waited = now >= self.staged.front()?.since + FILL_WAIT;

        let max_bytes = if demand == Demand::None { BATCH_MAX_BYTES } else { SMALL_BATCH_MAX_BYTES };
        let mut bytes = 0;
        let fitting = self.staged.iter().take(BATCH_MAX_BLOBS).take_while(|staged| {
            bytes += unsynced_bytes(&staged.blob);
            bytes < max_bytes
        });
        let fitting = fitting.count();

        let may_grow = fitting == self.staged.len() && self.unsynced_blobs > fitting;
        if self.is_pausing || (may_grow && !has_waited) {
            return None;
        }

        self.writing_since = Some(now);
        Some(self.staged.drain(..fitting.max(1)).map(|staged| (staged.blob, staged.file)).unzip())
    }

    /// Records the end of the current batch, whose duration determines the pause for uploads.
    pub fn end(&mut self, now: Instant) {
        if let Some(since) = self.writing_since.take() {
            self.pause_end = now + ((now - since) * PAUSE_FACTOR).min(PAUSE_MAX);
        }
    }

    /// The end of the current pause for an upload; `None` if there is no pause.
    pub fn paused_until(&self) -> Option<Instant> {
        self.is_pausing.then_some(self.pause_end)
    }
}

/// The most bytes of this blob that are unsynced at a time. A long blob is synced in steps while it arrives.
fn unsynced_bytes(blob: &BlobRef) -> u64 {
    blob.size.min(SYNC_STEP_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a queue with as many staged blobs of this size as the limits allow.
    fn filled(size: u64, now: Instant) -> Batches<()> {
        let blob = BlobRef { hash: [0; 32], size };
        let mut batches = Batches::new(now);
        while batches.has_room_for(&blob) {
            batches.reserve(&blob);
            batches.stage(blob, (), now);
        }
        batches
    }

    #[test]
    fn batches_and_unsynced_blobs_are_bounded() {
        let now = Instant::now();
        for (size, demand, unsynced, batch) in [
            (1, Demand::None, UNSYNCED_MAX_BLOBS, BATCH_MAX_BLOBS),
            (100_000, Demand::None, 83, 41),
            (100_000, Demand::Recent, 83, 5),
            (1 << 30, Demand::Recent, 2, 1),
        ] {
            let mut batches = filled(size, now);
            assert_eq!(batches.staged.len(), unsynced);
            assert_eq!(batches.begin(demand, now).unwrap().0.len(), batch);
            assert_eq!(batches.begin(demand, now), None, "one is written at a time");
        }
    }

    #[test]
    fn a_blob_waits_briefly_and_only_for_running_fetches() {
        let now = Instant::now();
        let blob = BlobRef { hash: [0; 32], size: 1 };
        for (fetches, at, is_due) in [(1, now, true), (2, now, false), (2, now + FILL_WAIT, true)] {
            let mut batches = Batches::new(now);
            (0..fetches).for_each(|_| batches.reserve(&blob));
            batches.stage(blob, (), now);
            assert_eq!(batches.begin(Demand::None, at).is_some(), is_due);
        }
    }

    #[test]
    fn uploads_delay_a_batch_but_never_stop_it() {
        let short = Duration::from_millis(30);
        for (took, pause) in [(short, short * PAUSE_FACTOR), (PAUSE_MAX, PAUSE_MAX)] {
            let began = Instant::now();
            let mut batches = filled(100_000, began);
            batches.begin(Demand::Recent, began).unwrap();
            let ended = began + took;
            batches.end(ended);

            assert_eq!(batches.begin(Demand::Uploading, ended), None);
            assert_eq!(batches.begin(Demand::Recent, ended + pause / 2), None);
            assert_eq!(batches.paused_until(), Some(ended + pause));
            assert!(batches.begin(Demand::Uploading, ended + pause).is_some());
        }
    }
}

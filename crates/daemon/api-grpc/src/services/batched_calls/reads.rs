//! The reads of one stream, which are confirmed together and looked up together. A read is *confirmed* once
//! this node has applied its read index, so that the local state is recent enough to answer it.
//!
//! Lookups run on blocking threads. Each lookup takes many keys, and several run at a time, because an SD
//! card serves several requests in hardly more time than one. Reads that are confirmed while the maximum
//! number of lookups is running go into the next one together: the busier the stream, the fewer thread
//! switches.

use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    task::{Context, Poll},
};

use node::{
    Node,
    engine::requests::{READ_TIMEOUT, refused, unconfirmed_read},
    error::unreadable,
    monitoring::counters::Counters,
};
use proto::v1::{CallResponse, call_response::Answer};
use replica::{
    Failure, Key,
    state::{self, Record},
};
use storage::StateStore;
use tokio::{task::JoinSet, time::Instant};

use super::error_response;
use crate::services::convert;

const LOOKUP_MAX_KEYS: usize = 64;
/// Bytes of values per lookup. The value that exceeds the limit ends the lookup.
const LOOKUP_MAX_BYTES: usize = 256 << 10;
/// The most lookups of one stream that run at a time.
const LOOKUPS_MAX: usize = 4;

/// A `Get` that has no response yet.
pub struct PendingRead {
    pub tag: u64,
    pub key: Key,
    pub started_at: Instant,
    /// Why the engine last refused to confirm this read. It becomes the error if the read times out.
    pub refusal: Option<Failure>,
}

/// The unanswered reads of one stream, by the stage that they have reached.
#[derive(Default)]
pub struct PendingReads {
    /// Reads that wait for their read index, by the number of the request for it.
    unconfirmed: BTreeMap<u64, Vec<PendingRead>>,
    /// Reads that the engine has refused, and that wait for the next attempt.
    refused: Vec<PendingRead>,
    /// Reads whose read index has been applied here.
    confirmed: Vec<PendingRead>,
    lookups: JoinSet<LookupBatch>,
    /// The number of reads without a response.
    count: usize,
}

/// The responses of one lookup, and the reads that it left for the next one.
struct LookupBatch {
    answers: Vec<CallResponse>,
    remaining_reads: Vec<PendingRead>,
}

impl PendingReads {
    pub fn len(&self) -> usize {
        self.count
    }

    /// Adds reads whose read index is being requested from the engine under `number`.
    pub fn add_unconfirmed(&mut self, number: u64, reads: Vec<PendingRead>) {
        self.count += reads.len();
        self.unconfirmed.insert(number, reads);
    }

    /// Marks the reads of request `number` as ready for their lookup. An unknown number is ignored.
    pub fn confirm(&mut self, number: u64) {
        self.confirmed.extend(self.unconfirmed.remove(&number).into_iter().flatten());
    }

    /// Sets the reads of request `number` aside for the next attempt, because the engine has refused it.
    pub fn defer(&mut self, number: u64, failure: Failure) {
        let reads = self.unconfirmed.remove(&number).into_iter().flatten();
        self.refused.extend(reads.map(|read| PendingRead { refusal: Some(failure), ..read }));
    }

    pub fn has_refused(&self) -> bool {
        !self.refused.is_empty()
    }

    /// Removes the refused reads for another attempt. They are not counted until they are added again.
    pub fn take_refused(&mut self) -> Vec<PendingRead> {
        self.count -= self.refused.len();
        mem::take(&mut self.refused)
    }

    /// Starts lookups for the confirmed reads, and appends the responses of finished lookups to `answers`.
    pub fn poll_lookups(&mut self, cx: &mut Context<'_>, node: &Node, answers: &mut VecDeque<CallResponse>) {
        loop {
            while self.lookups.len() < LOOKUPS_MAX && !self.confirmed.is_empty() {
                let key_count = self.confirmed.len().min(LOOKUP_MAX_KEYS);
                let store = node.state();
                let counts = node.counts().clone();
                let reads = self.confirmed.drain(..key_count).collect();
                self.lookups.spawn_blocking(move || look_up(&*store, &counts, reads));
            }

            // A lookup fails only if the runtime is shutting down, which ends this stream too.
            let Poll::Ready(Some(Ok(batch))) = self.lookups.poll_join_next(cx) else { return };
            self.count -= batch.answers.len();
            answers.extend(batch.answers);
            self.confirmed.extend(batch.remaining_reads);
        }
    }

    /// Fails the reads that were not confirmed in time.
    pub fn expire(&mut self, now: Instant, node: &Node, answers: &mut VecDeque<CallResponse>) {
        let answers_before = answers.len();
        for waiting in self.unconfirmed.values_mut().chain([&mut self.refused]) {
            for read in waiting.extract_if(.., |read| read.started_at + READ_TIMEOUT <= now) {
                let error = read.refusal.map_or_else(unconfirmed_read, |failure| refused(node, failure));
                answers.push_back(error_response(read.tag, error));
            }
        }

        self.unconfirmed.retain(|_, reads| !reads.is_empty());
        self.count -= answers.len() - answers_before;
    }
}

/// Reads keys from the state until their values reach `LOOKUP_MAX_BYTES`. Blocks on the disk.
fn look_up(store: &dyn StateStore, counts: &Counters, reads: Vec<PendingRead>) -> LookupBatch {
    let mut answers = Vec::with_capacity(reads.len());
    let mut reads = reads.into_iter();
    let mut bytes = 0;
    while bytes < LOOKUP_MAX_BYTES
        && let Some(read) = reads.next()
    {
        let answer = read_response(&read, state::get(store, &read.key), counts);
        if let Some(Answer::Get(response)) = &answer.answer {
            bytes += response.value.len();
        }
        answers.push(answer);
    }

    LookupBatch { answers, remaining_reads: reads.collect() }
}

/// Builds the response to a read, and records its latency if it succeeded.
fn read_response(
    read: &PendingRead,
    lookup: Result<Option<Record>, replica::Error>,
    counts: &Counters,
) -> CallResponse {
    match lookup {
        Ok(record) => {
            counts.reads.add(read.started_at.elapsed());
            CallResponse { tag: read.tag, answer: Some(Answer::Get(convert::get_response(record))) }
        }
        Err(error) => error_response(read.tag, unreadable(&error)),
    }
}

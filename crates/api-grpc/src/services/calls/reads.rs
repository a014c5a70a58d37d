//! The reads of one stream, which are confirmed together and looked up together.
//!
//! Lookups run on blocking threads. Each lookup takes many keys, and several run at a time, because an SD card
//! serves several requests in hardly more time than one. Reads that are confirmed while the maximum number of
//! lookups is running go into the next one together: the busier the stream, the fewer thread switches.

use std::{
    collections::{BTreeMap, VecDeque},
    mem,
    task::{Context, Poll},
};

use node::{
    Node,
    counters::Counts,
    error::unreadable,
    requests::{READ_TIMEOUT, refused, unconfirmed_read},
};
use proto::v1::{CallResponse, call_response::Answer};
use replica::{
    Failure, Key,
    state::{self, Record},
};
use storage::StateStore;
use tokio::{task::JoinSet, time::Instant};

use super::failed;
use crate::services::messages;

/// Keys of one lookup.
const LOOK_MAX_KEYS: usize = 64;
/// Bytes of values per lookup. The value that exceeds the limit ends the lookup.
const LOOK_MAX_BYTES: usize = 256 << 10;
/// Lookups of one stream that run at a time.
const LOOKS_MAX: usize = 4;

pub struct Read {
    pub tag: u64,
    pub key: Key,
    pub begun: Instant,
    /// Why the engine did not confirm it at the last attempt.
    pub refusal: Option<Failure>,
}

#[derive(Default)]
pub struct Reads {
    /// Reads that wait for their read index, by the number of the request for it.
    asked: BTreeMap<u64, Vec<Read>>,
    /// Reads that wait for the next attempt.
    refused: Vec<Read>,
    /// Reads whose read index has been applied here.
    confirmed: Vec<Read>,
    looks: JoinSet<Looked>,
    /// The number of reads without a response.
    count: usize,
}

/// The responses of one lookup, and the reads that it left for the next one.
struct Looked {
    answers: Vec<CallResponse>,
    left: Vec<Read>,
}

impl Reads {
    pub fn len(&self) -> usize {
        self.count
    }

    /// Notes that the engine is asked for a read index for these reads.
    pub fn ask(&mut self, number: u64, reads: Vec<Read>) {
        self.count += reads.len();
        self.asked.insert(number, reads);
    }

    pub fn confirmed(&mut self, number: u64) {
        self.confirmed.extend(self.asked.remove(&number).into_iter().flatten());
    }

    pub fn refused(&mut self, number: u64, failure: Failure) {
        let reads = self.asked.remove(&number).into_iter().flatten();
        self.refused.extend(reads.map(|read| Read { refusal: Some(failure), ..read }));
    }

    pub fn has_refused(&self) -> bool {
        !self.refused.is_empty()
    }

    /// Takes the reads for the next attempt; they are not counted until then.
    pub fn take_refused(&mut self) -> Vec<Read> {
        self.count -= self.refused.len();
        mem::take(&mut self.refused)
    }

    /// Looks up the confirmed reads and answers them.
    pub fn look(&mut self, cx: &mut Context<'_>, node: &Node, answers: &mut VecDeque<CallResponse>) {
        loop {
            while self.looks.len() < LOOKS_MAX && !self.confirmed.is_empty() {
                let keys = self.confirmed.len().min(LOOK_MAX_KEYS);
                let (store, counts, reads) =
                    (node.state(), node.counts().clone(), self.confirmed.drain(..keys).collect());
                self.looks.spawn_blocking(move || look_up(&*store, &counts, reads));
            }
            // A lookup fails only if the runtime is shutting down, which ends this stream too.
            let Poll::Ready(Some(Ok(looked))) = self.looks.poll_join_next(cx) else { return };
            self.count -= looked.answers.len();
            answers.extend(looked.answers);
            self.confirmed.extend(looked.left);
        }
    }

    /// Answers the reads that were not confirmed in time.
    pub fn expire(&mut self, now: Instant, node: &Node, answers: &mut VecDeque<CallResponse>) {
        let before = answers.len();
        for waiting in self.asked.values_mut().chain([&mut self.refused]) {
            for read in waiting.extract_if(.., |read| read.begun + READ_TIMEOUT <= now) {
                let error = read.refusal.map_or_else(unconfirmed_read, |failure| refused(node, failure));
                answers.push_back(failed(read.tag, error));
            }
        }
        self.asked.retain(|_, reads| !reads.is_empty());
        self.count -= answers.len() - before;
    }
}

fn look_up(store: &dyn StateStore, counts: &Counts, reads: Vec<Read>) -> Looked {
    let mut answers = Vec::with_capacity(reads.len());
    let mut reads = reads.into_iter();
    let mut bytes = 0;
    while bytes < LOOK_MAX_BYTES
        && let Some(read) = reads.next()
    {
        let answer = answer(&read, state::get(store, &read.key), counts);
        if let Some(Answer::Get(found)) = &answer.answer {
            bytes += found.value.len();
        }
        answers.push(answer);
    }
    Looked { answers, left: reads.collect() }
}

fn answer(read: &Read, found: Result<Option<Record>, replica::Error>, counts: &Counts) -> CallResponse {
    match found {
        Ok(record) => {
            counts.reads.add(read.begun.elapsed());
            CallResponse { tag: read.tag, answer: Some(Answer::Get(messages::found(record))) }
        }
        Err(error) => failed(read.tag, unreadable(&error)),
    }
}

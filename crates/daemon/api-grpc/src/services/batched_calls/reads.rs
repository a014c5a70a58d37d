//! The unanswered reads of one stream. The reads that arrive together share one read barrier, after which they are
//! *confirmed*, and `store::lookups` looks them up.
//!
//! Only some confirmed reads are looked up at a time. So a client that does not read its responses holds little memory.

use std::{
    collections::VecDeque,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use futures_util::{StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use node::{Error, Node, engine::requests::read_barrier};
use proto::v1::{CallResponse, call_response::Answer};
use replica::Key;
use store::{Lookup, Store};
use tokio::time::Instant;

use super::error_response;
use crate::services::convert;

/// The most lookups of one stream that are in progress. Their values take 4 MiB at most.
const LOOKUPS_MAX: usize = 64;

/// A `Get` that has no response yet.
#[derive(Clone, Copy)]
pub struct PendingRead {
    pub tag: u64,
    pub started_at: Instant,
}

/// Reads that have arrived together, with their keys.
pub type ReadBatch = Vec<(PendingRead, Key)>;

/// The unanswered reads of one stream, by the stage that they have reached.
#[derive(Default)]
pub struct PendingReads {
    barriers: FuturesUnordered<BoxFuture<'static, (ReadBatch, Result<(), Error>)>>,
    confirmed: VecDeque<(PendingRead, Key)>,
    lookups: Vec<(PendingRead, Lookup)>,
    /// The number of reads without a response.
    count: usize,
}

impl PendingReads {
    pub fn len(&self) -> usize {
        self.count
    }

    /// Adds reads that have just arrived. Their barrier begins with the next poll.
    pub fn add(&mut self, node: Arc<Node>, reads: ReadBatch) {
        self.count += reads.len();
        self.barriers.push(Box::pin(async move { (reads, read_barrier(&node).await) }));
    }

    /// Advances all reads, and appends the responses of the finished ones to `answers`.
    pub fn poll(&mut self, cx: &mut Context<'_>, store: &Store, answers: &mut VecDeque<CallResponse>) {
        let answers_before = answers.len();
        while let Poll::Ready(Some((reads, barrier))) = self.barriers.poll_next_unpin(cx) {
            match barrier {
                Ok(()) => self.confirmed.extend(reads),
                Err(error) => {
                    answers.extend(reads.iter().map(|(read, _)| error_response(read.tag, error.clone())))
                }
            }
        }

        let new_lookups = self.confirmed.len().min(LOOKUPS_MAX - self.lookups.len());
        if new_lookups > 0 {
            let (reads, keys): (Vec<_>, Vec<_>) = self.confirmed.drain(..new_lookups).unzip();
            self.lookups.extend(reads.into_iter().zip(store.look_up(keys)));
        }

        self.lookups.retain_mut(|(read, lookup)| {
            let Poll::Ready(result) = Pin::new(lookup).poll(cx) else { return true };
            answers.push_back(match result {
                Ok(record) => {
                    store.node().counts().reads.add(read.started_at.elapsed());
                    CallResponse { tag: read.tag, answer: Some(Answer::Get(convert::get_response(record))) }
                }
                Err(error) => error_response(read.tag, error),
            });
            false
        });
        self.count -= answers.len() - answers_before;
    }
}

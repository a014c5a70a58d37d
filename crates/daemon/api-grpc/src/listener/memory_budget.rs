//! Large requests wait for a permit, so that the memory for them is bounded however many arrive.
//!
//! A message begins with its length. A large one is read further only when all of it fits into the budget,
//! where it stays until it is answered. Meanwhile, flow control holds its sender back.
//!
//! Invariants:
//! - a request that has its permit never waits for memory again, so requests cannot wait for each other;
//! - one connection gets only a part of the budget, so a client that stalls does not stop the others;
//! - small requests, uploads and peers never wait here.

use std::sync::Arc;

use bytes::Bytes;
use node::error::not_executed;
use proto::v1::Reason;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_stream::{Stream, StreamExt as _};
use tonic::Status;

use super::body_limits::PREFIX_BYTES;

/// A message up to this size needs no permit: one value of 64 KiB with its key and conditions.
const SMALL_MAX_BYTES: u32 = 80 << 10;
/// The total size of the large messages that are being read or executed. This is half of Raft's limit on
/// uncommitted bytes, so they do not make Raft refuse other writes.
const ACTIVE_MAX_BYTES: u32 = 8 << 20;
/// The part of `ACTIVE_MAX_BYTES` that one connection may use. The largest message has to fit.
pub const SHARE_MAX_BYTES: u32 = 4 << 20;
/// The most that can arrive of a waiting message: its first frame, and the window of its stream.
pub const UNREAD_MAX_BYTES: u32 = 320 << 10;
/// The total of such unread bytes over all waiting messages. Further messages are refused.
const WAITING_MAX_BYTES: u32 = 24 << 20;
/// The part of `WAITING_MAX_BYTES` that one connection may use.
pub const SHARE_WAITING_MAX_BYTES: u32 = 4 << 20;
/// Deflate cannot compress better than this.
const GZIP_RATIO_MAX: u32 = 1_032;

/// A node's memory for large requests. The semaphores count bytes.
#[derive(Clone, Debug)]
pub struct MemoryBudget {
    /// Limits the messages that are being read or executed.
    active: Arc<Semaphore>,
    /// Limits the unread bytes of the messages that wait for `active`.
    waiting: Arc<Semaphore>,
}

/// The part of the budget that one connection may use.
#[derive(Clone, Debug)]
pub struct ConnectionShare {
    active: Arc<Semaphore>,
    waiting: Arc<Semaphore>,
}

/// Reserves the memory for one request until it is dropped.
#[derive(Debug)]
pub struct MemoryPermit {
    _share_permit: OwnedSemaphorePermit,
    _node_permit: OwnedSemaphorePermit,
}

impl Default for MemoryBudget {
    fn default() -> MemoryBudget {
        MemoryBudget { active: byte_semaphore(ACTIVE_MAX_BYTES), waiting: byte_semaphore(WAITING_MAX_BYTES) }
    }
}

impl Default for ConnectionShare {
    fn default() -> ConnectionShare {
        ConnectionShare {
            active: byte_semaphore(SHARE_MAX_BYTES),
            waiting: byte_semaphore(SHARE_WAITING_MAX_BYTES),
        }
    }
}

impl MemoryBudget {
    /// Waits until there is memory for the message with this prefix, whose service accepts up to `max_bytes`.
    ///
    /// Returns `None` if the message needs no permit. Fails if too many messages are waiting already.
    pub async fn acquire(
        &self,
        share: &ConnectionShare,
        prefix: &[u8],
        max_bytes: u32,
    ) -> Result<Option<MemoryPermit>, Status> {
        // The service rejects a message that is cut short or too long, without reading further.
        let Some(&[compression, ref length @ ..]) = prefix.first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };

        let sent_bytes = u32::from_be_bytes(*length);
        // A compressed message counts with the largest size that it could expand to.
        let ratio = if compression == 0 { 1 } else { GZIP_RATIO_MAX };
        let bytes = sent_bytes.saturating_mul(ratio).min(max_bytes);
        if bytes <= SMALL_MAX_BYTES || sent_bytes > max_bytes {
            return Ok(None);
        }

        if let Some(permit) = self.try_acquire(share, bytes) {
            return Ok(Some(permit));
        }

        // A waiting message takes memory too, so the queue has limits of its own.
        let unread_bytes = sent_bytes.min(UNREAD_MAX_BYTES);
        let queue_full =
            |_| not_executed(Reason::Overloaded, "too many large requests are waiting; try again");
        let _share_queue_permit = share.waiting.try_acquire_many(unread_bytes).map_err(queue_full)?;
        let _node_queue_permit = self.waiting.try_acquire_many(unread_bytes).map_err(queue_full)?;

        Ok(Some(MemoryPermit {
            _share_permit: share.active.clone().acquire_many_owned(bytes).await.expect("nobody closes it"),
            _node_permit: self.active.clone().acquire_many_owned(bytes).await.expect("nobody closes it"),
        }))
    }

    fn try_acquire(&self, share: &ConnectionShare, bytes: u32) -> Option<MemoryPermit> {
        Some(MemoryPermit {
            _share_permit: share.active.clone().try_acquire_many_owned(bytes).ok()?,
            _node_permit: self.active.clone().try_acquire_many_owned(bytes).ok()?,
        })
    }
}

/// Returns the prefix of the first message, or as much as there is of it, and the whole body.
pub async fn peek_prefix<E>(
    mut body: impl Stream<Item = Result<Bytes, E>> + Unpin,
) -> (Vec<u8>, impl Stream<Item = Result<Bytes, E>>) {
    let mut prefix = Vec::new();
    let mut peeked_chunks = Vec::new();
    while prefix.len() < PREFIX_BYTES
        && let Some(chunk) = body.next().await
    {
        let Ok(bytes) = &chunk else {
            peeked_chunks.push(chunk);
            break;
        };
        if !bytes.is_empty() {
            prefix.extend(bytes.iter().take(PREFIX_BYTES - prefix.len()));
            peeked_chunks.push(chunk);
        }
    }

    (prefix, tokio_stream::iter(peeked_chunks).chain(body))
}

/// Reads a refused message to its end, or beyond `max_bytes`, and keeps nothing.
///
/// Otherwise its frames would arrive for a stream that was reset. HTTP/2 counts those as errors, and many of
/// them end the connection with all its requests.
pub async fn discard<E>(mut body: impl Stream<Item = Result<Bytes, E>> + Unpin, max_bytes: usize) {
    let mut read_bytes = 0;
    while read_bytes <= PREFIX_BYTES + max_bytes
        && let Some(Ok(chunk)) = body.next().await
    {
        read_bytes += chunk.len();
    }
}

fn byte_semaphore(bytes: u32) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(bytes as usize))
}

#[cfg(test)]
mod tests {
    use std::{
        pin::Pin,
        task::{Context, Poll, Waker},
    };

    use super::*;

    const MIB: u32 = 1 << 20;
    const PLAIN: u8 = 0;
    const GZIP: u8 = 1;

    type Request = Pin<Box<dyn Future<Output = Result<Option<MemoryPermit>, Status>>>>;

    /// Creates a request for the memory of a message of `bytes`, whose service accepts 1 MiB.
    fn request(
        memory_budget: &MemoryBudget,
        share: &ConnectionShare,
        compression: u8,
        bytes: u32,
    ) -> Request {
        let memory_budget = memory_budget.clone();
        let share = share.clone();
        let prefix = [&[compression][..], &bytes.to_be_bytes()].concat();
        Box::pin(async move { memory_budget.acquire(&share, &prefix, MIB).await })
    }

    fn poll(request: &mut Request) -> Poll<Result<Option<MemoryPermit>, Status>> {
        request.as_mut().poll(&mut Context::from_waker(Waker::noop()))
    }

    /// Takes all the permits that one connection gets without waiting.
    fn fill(
        memory_budget: &MemoryBudget,
        share: &ConnectionShare,
        compression: u8,
        bytes: u32,
    ) -> Vec<MemoryPermit> {
        let mut permits = Vec::new();
        while let Poll::Ready(Ok(Some(permit))) = poll(&mut request(memory_budget, share, compression, bytes))
        {
            permits.push(permit);
        }
        permits
    }

    #[test]
    fn only_large_requests_wait_for_a_full_budget() {
        let memory_budget = MemoryBudget::default();
        let mut permits = [(); 3].map(|()| fill(&memory_budget, &ConnectionShare::default(), PLAIN, MIB));
        assert_eq!(permits.each_ref().map(Vec::len), [4, 4, 0]);

        let share = ConnectionShare::default();
        for bytes in [SMALL_MAX_BYTES, MIB + 1] {
            assert!(matches!(
                poll(&mut request(&memory_budget, &share, PLAIN, bytes)),
                Poll::Ready(Ok(None))
            ));
        }

        let mut large = request(&memory_budget, &share, PLAIN, SMALL_MAX_BYTES + 1);
        assert!(poll(&mut large).is_pending());
        permits[0].pop();
        assert!(matches!(poll(&mut large), Poll::Ready(Ok(Some(_)))));
    }

    #[test]
    fn a_compressed_message_counts_as_what_it_may_become() {
        assert_eq!(fill(&MemoryBudget::default(), &ConnectionShare::default(), GZIP, 2_000).len(), 4);
    }

    #[test]
    fn a_connection_with_a_full_queue_is_refused_alone() {
        let memory_budget = MemoryBudget::default();
        let stalled = ConnectionShare::default();
        let _permits = fill(&memory_budget, &stalled, PLAIN, MIB);

        let another = || request(&memory_budget, &stalled, PLAIN, MIB);
        let mut waiting: Vec<Request> =
            (0..SHARE_WAITING_MAX_BYTES / UNREAD_MAX_BYTES).map(|_| another()).collect();
        assert!(waiting.iter_mut().all(|request| poll(request).is_pending()));
        assert!(matches!(poll(&mut another()), Poll::Ready(Err(_))));
        assert_eq!(fill(&memory_budget, &ConnectionShare::default(), PLAIN, MIB).len(), 4);

        waiting.pop();
        assert!(poll(&mut another()).is_pending(), "a cancelled request leaves the queue");
    }

    #[test]
    fn the_queue_of_all_connections_is_limited() {
        let memory_budget = MemoryBudget::default();
        let _permits = [(); 2].map(|()| fill(&memory_budget, &ConnectionShare::default(), PLAIN, MIB));
        let another = || request(&memory_budget, &ConnectionShare::default(), PLAIN, MIB);
        let mut waiting: Vec<Request> =
            (0..WAITING_MAX_BYTES / UNREAD_MAX_BYTES).map(|_| another()).collect();
        assert!(waiting.iter_mut().all(|request| poll(request).is_pending()));
        assert!(matches!(poll(&mut another()), Poll::Ready(Err(_))));
    }

    #[tokio::test]
    async fn peeking_loses_nothing_wherever_the_body_is_cut() {
        let message = b"\0\0\0\0\x03abc";
        for size in 1..=message.len() {
            let chunks: Vec<_> = message.chunks(size).map(|chunk| Ok(Bytes::from(chunk))).collect();
            for arrived in 0..=chunks.len() {
                let sent = [&chunks[..arrived], &[Err("reset")]].concat();
                let (prefix, body) = peek_prefix(tokio_stream::iter(sent.clone())).await;
                assert_eq!(prefix, message[..PREFIX_BYTES.min(arrived * size)]);
                assert_eq!(body.collect::<Vec<_>>().await, sent);
            }
        }
    }

    #[tokio::test]
    async fn only_one_message_is_discarded() {
        let mut body = tokio_stream::iter(vec![Ok::<_, ()>(Bytes::from_static(&[0; 10])); 5]);
        discard(&mut body, 20).await;
        assert_eq!(body.collect::<Vec<_>>().await.len(), 2);
    }
}

//! Memory and rate limits on the body of a client's request.
//!
//! Invariants:
//! - the bytes of incomplete messages are counted over all connections. A request that exceeds the budget is
//!   refused and never kept waiting, because requests that wait for each other's memory would wait for ever;
//! - while the node waits for bytes, the sender must keep the minimum rate of [`RateTimeout::for_request`].
//!   Bytes are counted, not messages, so a camera on weak Wi-Fi may take long for one message.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use node::{error::not_executed, net::RateTimeout};
use proto::v1::Reason;
use tokio_stream::Stream;

use super::OpenStream;

/// Length of the prefix of each message (gRPC over HTTP/2, "Length-Prefixed-Message").
pub const PREFIX_BYTES: usize = 5;

/// The memory for incomplete messages, which the requests of all clients share.
#[derive(Clone, Debug)]
pub struct IncomingBudget {
    free_bytes: Arc<AtomicUsize>,
}

/// Set by the reader of a request when it discards the body. From then on, the body's bytes do not count
/// against the budget.
#[derive(Clone, Debug, Default)]
pub struct DiscardFlag(Arc<AtomicBool>);

/// The bytes of a request's body that the node has read so far. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct ReceivedBytes(Arc<AtomicU64>);

/// A request's body that fails if it exceeds the budget, or arrives too slowly.
pub struct LimitedBody<B> {
    inner: B,
    framing: Framing,
    /// Enforces the minimum rate; `None` if the stream may be silent.
    rate_timeout: Option<RateTimeout>,
    budget: IncomingBudget,
    /// Bytes taken from the budget.
    held_bytes: usize,
    pub discard_flag: Option<DiscardFlag>,
    pub received: Option<ReceivedBytes>,
    _open_stream: OpenStream,
}

/// Follows gRPC's message framing, to know how much of an incomplete message has arrived.
#[derive(Debug, Default)]
struct Framing {
    prefix: Vec<u8>,
    /// Bytes of the message's body still to come, once its prefix is complete.
    missing: usize,
    /// Bytes of this message that have arrived, including its prefix; 0 between messages.
    received: usize,
}

impl IncomingBudget {
    pub fn new(bytes: usize) -> IncomingBudget {
        IncomingBudget { free_bytes: Arc::new(AtomicUsize::new(bytes)) }
    }

    /// Takes `bytes` from the budget. Returns false, and takes nothing, if fewer are free.
    fn try_take(&self, bytes: usize) -> bool {
        self.free_bytes
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |free_bytes| free_bytes.checked_sub(bytes))
            .is_ok()
    }

    fn release(&self, bytes: usize) {
        self.free_bytes.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl DiscardFlag {
    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl ReceivedBytes {
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl<B> LimitedBody<B> {
    /// Wraps a request's body. `rate_timeout` is `None` for a stream that may be silent for as long as its
    /// client likes.
    pub fn new(
        inner: B,
        rate_timeout: Option<RateTimeout>,
        budget: IncomingBudget,
        open_stream: OpenStream,
    ) -> LimitedBody<B> {
        LimitedBody {
            inner,
            framing: Framing::default(),
            rate_timeout,
            budget,
            held_bytes: 0,
            discard_flag: None,
            received: None,
            _open_stream: open_stream,
        }
    }

    /// Grows or shrinks this body's part of the budget to `bytes`, or to 0 if the body is being discarded.
    /// Returns false, and changes nothing, if the budget is too small.
    fn try_hold(&mut self, bytes: usize) -> bool {
        let bytes = if self.discard_flag.as_ref().is_some_and(DiscardFlag::is_set) { 0 } else { bytes };
        let fits = bytes <= self.held_bytes || self.budget.try_take(bytes - self.held_bytes);
        if fits {
            self.budget.release(self.held_bytes.saturating_sub(bytes));
            self.held_bytes = bytes;
        }
        fits
    }
}

impl<B> Drop for LimitedBody<B> {
    fn drop(&mut self) {
        self.budget.release(self.held_bytes);
    }
}

impl<B, E> Stream for LimitedBody<B>
where
    B: Stream<Item = Result<Bytes, E>> + Unpin,
    E: Into<tonic::codegen::StdError>,
{
    type Item = Result<Bytes, tonic::codegen::StdError>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();

        // Release the complete messages: the reader asks for more only after it has handled them all.
        let partial_bytes = this.framing.received;
        this.try_hold(partial_bytes);

        match Pin::new(&mut this.inner).poll_next(cx) {
            Poll::Ready(Some(Ok(bytes))) => {
                if let Some(rate_timeout) = &mut this.rate_timeout {
                    rate_timeout.record_bytes(bytes.len());
                }
                if let Some(received) = &this.received {
                    received.0.fetch_add(bytes.len() as u64, Ordering::Relaxed);
                }

                // All of these bytes stay in memory until the next call, even those of messages that are
                // complete now.
                if !this.try_hold(partial_bytes + bytes.len()) {
                    let error = not_executed(
                        Reason::Overloaded,
                        "this node is receiving too much data; try again, or another node",
                    );
                    return Poll::Ready(Some(Err(tonic::Status::from(error).into())));
                }

                this.framing.advance(&bytes);
                Poll::Ready(Some(Ok(bytes)))
            }
            Poll::Ready(end) => Poll::Ready(end.map(|result| result.map_err(Into::into))),
            Poll::Pending => {
                let Some(rate_timeout) = &mut this.rate_timeout else { return Poll::Pending };
                ready!(rate_timeout.poll_expired(cx));
                let error = not_executed(
                    Reason::TooSlow,
                    "the request came too slowly, or not at all; nothing was stored",
                );
                Poll::Ready(Some(Err(tonic::Status::from(error).into())))
            }
        }
    }
}

impl Framing {
    /// Moves past `bytes`, which may begin and end anywhere in a message, and may span several messages.
    fn advance(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            if self.prefix.len() < PREFIX_BYTES {
                let len = bytes.len().min(PREFIX_BYTES - self.prefix.len());
                self.prefix.extend_from_slice(&bytes[..len]);
                self.received += len;
                bytes = &bytes[len..];
                // A complete prefix is a compression flag, followed by the length of the body.
                if let [_, length @ ..] = &self.prefix[..]
                    && let Ok(length) = <[u8; PREFIX_BYTES - 1]>::try_from(length)
                {
                    self.missing = u32::from_be_bytes(length) as usize;
                }
            }

            let len = if self.prefix.len() == PREFIX_BYTES { bytes.len().min(self.missing) } else { 0 };
            self.missing -= len;
            self.received += len;
            bytes = &bytes[len..];

            if self.prefix.len() == PREFIX_BYTES && self.missing == 0 {
                self.prefix.clear();
                self.received = 0;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::{
        sync::mpsc,
        time::{Instant, sleep, timeout},
    };
    use tokio_stream::{StreamExt as _, wrappers::ReceiverStream};
    use tonic::Status;

    use super::*;
    use crate::listener::StreamActivity;

    type BodySender = mpsc::Sender<Result<Bytes, std::io::Error>>;

    /// Creates a limited body, and the sender that feeds it.
    fn request(
        rate: Option<RateTimeout>,
        budget: &IncomingBudget,
    ) -> (BodySender, LimitedBody<ReceiverStream<Result<Bytes, std::io::Error>>>) {
        let (sender, bytes) = mpsc::channel(16);
        let open_stream = StreamActivity::default().begin(1).unwrap();
        (sender, LimitedBody::new(ReceiverStream::new(bytes), rate, budget.clone(), open_stream))
    }

    fn reason(error: &tonic::codegen::StdError) -> i32 {
        proto::details::read(error.downcast_ref::<Status>().unwrap().details()).unwrap().reason
    }

    /// A message of this size, with its prefix.
    fn message(bytes: usize) -> Vec<u8> {
        let mut message = vec![0];
        message.extend((bytes as u32).to_be_bytes());
        message.resize(PREFIX_BYTES + bytes, 7);
        message
    }

    /// Returns after how many seconds a sender of this speed is cut off, if the node waits for it all the
    /// time; `None` if it lasts ten minutes.
    async fn seconds_until_cutoff(bytes_per_second: usize) -> Option<u64> {
        let (sender, mut limited) = request(Some(RateTimeout::for_request()), &IncomingBudget::new(1 << 20));
        tokio::spawn(async move {
            for _ in 0..600 {
                sleep(Duration::from_secs(1)).await;
                let _cut_off = sender.send(Ok(vec![0; bytes_per_second].into())).await;
            }
        });

        let started_at = Instant::now();
        loop {
            if let Err(error) = limited.next().await? {
                assert_eq!(reason(&error), Reason::TooSlow as i32);
                return Some(started_at.elapsed().as_secs());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_trickles_is_given_up_and_a_slow_one_is_not() {
        assert_eq!(seconds_until_cutoff(1_024).await, None);
        assert_eq!(seconds_until_cutoff(300).await, Some(84));
    }

    #[tokio::test(start_paused = true)]
    async fn time_in_which_nobody_reads_is_not_the_senders() {
        let (sender, mut limited) = request(Some(RateTimeout::for_request()), &IncomingBudget::new(1 << 20));
        for _ in 0..5 {
            sender.send(Ok(vec![0; 1].into())).await.unwrap();
            sleep(Duration::from_hours(1)).await;
            assert!(limited.next().await.unwrap().is_ok());
        }
        assert!(timeout(Duration::from_secs(59), limited.next()).await.is_err());
    }

    #[tokio::test]
    async fn a_discarded_message_leaves_the_budget_to_others() {
        let budget = IncomingBudget::new(100);
        let (sender, mut limited) = request(None, &budget);
        let discard_flag = limited.discard_flag.get_or_insert_default().clone();
        for chunk in message(1_000).chunks(100).take(3) {
            sender.send(Ok(chunk.to_vec().into())).await.unwrap();
            assert!(limited.next().await.unwrap().is_ok());
            discard_flag.set();
        }
        assert!(budget.try_take(100));
    }

    #[tokio::test]
    async fn a_stream_of_calls_may_be_silent() {
        let (sender, mut limited) = request(None, &IncomingBudget::new(1 << 20));
        assert!(timeout(Duration::from_millis(100), limited.next()).await.is_err());
        drop(sender);
    }

    #[tokio::test]
    async fn budget_is_shared_exactly_and_released() {
        let budget = IncomingBudget::new(1_000);
        let (first_sender, mut first) = request(Some(RateTimeout::for_request()), &budget);
        let (second_sender, mut second) = request(Some(RateTimeout::for_request()), &budget);
        let part = |bytes: usize| Ok(message(2_000)[..bytes].to_vec().into());

        first_sender.send(part(600)).await.unwrap();
        assert!(first.next().await.unwrap().is_ok());
        second_sender.send(part(400)).await.unwrap();
        assert!(second.next().await.unwrap().is_ok(), "exactly what is left");

        second_sender.send(Ok(vec![7; 1].into())).await.unwrap();
        let refused = second.next().await.unwrap().unwrap_err();
        assert_eq!(reason(&refused), Reason::Overloaded as i32);

        drop((first, second));
        assert_eq!(budget.free_bytes.load(Ordering::Relaxed), 1_000);
    }

    #[tokio::test]
    async fn complete_messages_leave_the_budget() {
        let budget = IncomingBudget::new(1_000);
        let (sender, mut limited) = request(None, &budget);

        // The chunks are cut anywhere: within prefixes or bodies, or with several messages in one chunk.
        let all: Vec<u8> = [message(300), message(0), message(1), message(500), message(90)].concat();
        for round in 1..40 {
            for chunk in all.chunks(7 * round) {
                sender.send(Ok(chunk.to_vec().into())).await.unwrap();
                assert!(limited.next().await.unwrap().is_ok(), "no message is larger than the budget");
            }
        }

        assert!(timeout(Duration::from_millis(5), limited.next()).await.is_err());
        assert_eq!(budget.free_bytes.load(Ordering::Relaxed), 1_000);
    }
}

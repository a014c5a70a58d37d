//! Memory and rate limits on the body of a client's request.
//!
//! Invariants:
//! - the bytes of incomplete messages are counted over all connections. A request that exceeds the budget is
//!   refused and never kept waiting, because requests that wait for each other's memory would wait for ever;
//! - while the node waits for bytes, the sender must deliver at least [`RATE_MIN_BYTES`] in each [`STRETCH`]
//!   of waiting. Time in which the node does not read, because its own disk is slow, does not count against the
//!   sender. Bytes are counted, not messages, so a camera on weak Wi-Fi may take long for one message.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use node::error::not_executed;
use proto::v1::Reason;
use tokio::time::{Instant, Sleep, sleep_until};
use tokio_stream::Stream;

use super::OpenStream;

/// 1 KiB/s: a tenth of what the weakest radio link still carries.
const RATE_MIN_BYTES: usize = 30 << 10;
const STRETCH: Duration = Duration::from_secs(30);
/// Length of the prefix of each message (gRPC over HTTP/2, "Length-Prefixed-Message").
pub const PREFIX_BYTES: usize = 5;

/// The minimum that a sender must deliver in each stretch of waiting.
#[derive(Clone, Copy, Debug)]
pub struct MinimumRate {
    least_bytes: usize,
    stretch: Duration,
}

/// Memory that all requests share.
#[derive(Clone, Debug)]
pub struct IncomingBudget {
    left: Arc<AtomicUsize>,
}

/// Lets the reader of a request say that it keeps none of the bytes, so that they take nothing from the budget.
#[derive(Clone, Debug, Default)]
pub struct DiscardFlag(Arc<AtomicBool>);

/// A request's bytes.
pub struct LimitedBody<B> {
    bytes: B,
    framing: Framing,
    pace: Option<RateMeter>,
    timer: Pin<Box<Sleep>>,
    budget: IncomingBudget,
    /// Bytes taken from the budget.
    held: usize,
    pub discarding: Option<DiscardFlag>,
    _open_stream: OpenStream,
}

/// The position of the last byte within its message.
#[derive(Debug, Default)]
struct Framing {
    prefix: Vec<u8>,
    /// Bytes of the message's body still to come, once its prefix is complete.
    missing: usize,
    /// Bytes of this message that have arrived.
    received: usize,
}

/// How long the node has waited in this stretch, and how many bytes arrived.
#[derive(Debug)]
struct RateMeter {
    rate: MinimumRate,
    bytes: usize,
    waited: Duration,
    waiting_since: Option<Instant>,
}

impl MinimumRate {
    pub const LEAST: MinimumRate = MinimumRate { least_bytes: RATE_MIN_BYTES, stretch: STRETCH };
}

impl IncomingBudget {
    pub fn of(bytes: usize) -> IncomingBudget {
        IncomingBudget { left: Arc::new(AtomicUsize::new(bytes)) }
    }

    fn take(&self, bytes: usize) -> bool {
        self.left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(bytes)).is_ok()
    }

    fn release(&self, bytes: usize) {
        self.left.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl DiscardFlag {
    pub fn begin(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn has_begun(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl<B> LimitedBody<B> {
    /// `rate`: `None` for a stream that may be silent for as long as its client likes.
    pub fn new(
        bytes: B,
        rate: Option<MinimumRate>,
        budget: IncomingBudget,
        open_stream: OpenStream,
    ) -> LimitedBody<B> {
        let pace = rate.map(|rate| RateMeter { rate, bytes: 0, waited: Duration::ZERO, waiting_since: None });
        let timer = Box::pin(sleep_until(Instant::now()));
        LimitedBody {
            bytes,
            framing: Framing::default(),
            pace,
            timer,
            budget,
            held: 0,
            discarding: None,
            _open_stream: open_stream,
        }
    }

    fn hold(&mut self, bytes: usize) -> bool {
        let bytes = if self.discarding.as_ref().is_some_and(DiscardFlag::has_begun) { 0 } else { bytes };
        let taken = bytes <= self.held || self.budget.take(bytes - self.held);
        if taken {
            self.budget.release(self.held.saturating_sub(bytes));
            self.held = bytes;
        }
        taken
    }
}

impl<B> Drop for LimitedBody<B> {
    fn drop(&mut self) {
        self.budget.release(self.held);
    }
}

impl<B, E> Stream for LimitedBody<B>
where
    B: Stream<Item = Result<Bytes, E>> + Unpin,
    E: Into<tonic::codegen::StdError>,
{
    type Item = Result<Bytes, tonic::codegen::StdError>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let limited = self.get_mut();
        // The reader asks for more only after it has handled all complete messages.
        let partial = limited.framing.received;
        limited.hold(partial);
        match Pin::new(&mut limited.bytes).poll_next(cx) {
            Poll::Ready(Some(Ok(bytes))) => {
                if let Some(pace) = &mut limited.pace {
                    pace.record_bytes(bytes.len(), Instant::now());
                }
                // All of these bytes stay in memory until the next call, even those of messages that are
                // complete now.
                if !limited.hold(partial + bytes.len()) {
                    let full = not_executed(
                        Reason::Overloaded,
                        "this node is receiving too much data; try again, or another node",
                    );
                    return Poll::Ready(Some(Err(tonic::Status::from(full).into())));
                }
                limited.framing.advance(&bytes);
                Poll::Ready(Some(Ok(bytes)))
            }
            Poll::Ready(ended) => Poll::Ready(ended.map(|ended| ended.map_err(Into::into))),
            Poll::Pending => {
                let Some(pace) = &mut limited.pace else { return Poll::Pending };
                loop {
                    let now = Instant::now();
                    let until = pace.stretch_end(now);
                    if until > now {
                        limited.timer.as_mut().reset(until);
                        ready!(limited.timer.as_mut().poll(cx));
                    } else if !pace.begin_stretch(now) {
                        let slow = not_executed(
                            Reason::TooSlow,
                            "the request came too slowly, or not at all; nothing was stored",
                        );
                        return Poll::Ready(Some(Err(tonic::Status::from(slow).into())));
                    }
                }
            }
        }
    }
}

impl Framing {
    fn advance(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            if self.prefix.len() < PREFIX_BYTES {
                let part = bytes.len().min(PREFIX_BYTES - self.prefix.len());
                self.prefix.extend_from_slice(&bytes[..part]);
                self.received += part;
                bytes = &bytes[part..];
                if let [_, length @ ..] = &self.prefix[..]
                    && let Ok(length) = <[u8; PREFIX_BYTES - 1]>::try_from(length)
                {
                    self.missing = u32::from_be_bytes(length) as usize;
                }
            }
            let part = if self.prefix.len() == PREFIX_BYTES { bytes.len().min(self.missing) } else { 0 };
            self.missing -= part;
            self.received += part;
            bytes = &bytes[part..];
            if self.prefix.len() == PREFIX_BYTES && self.missing == 0 {
                self.prefix.clear();
                self.received = 0;
            }
        }
    }
}

impl RateMeter {
    fn record_bytes(&mut self, bytes: usize, now: Instant) {
        if let Some(since) = self.waiting_since.take() {
            self.waited += now - since;
        }
        self.bytes += bytes;
    }

    /// When the current stretch of waiting ends.
    fn stretch_end(&mut self, now: Instant) -> Instant {
        *self.waiting_since.get_or_insert(now) + self.rate.stretch.saturating_sub(self.waited)
    }

    /// Starts the next stretch of waiting. Returns false if too few bytes arrived in the last one.
    fn begin_stretch(&mut self, now: Instant) -> bool {
        let enough = self.bytes >= self.rate.least_bytes;
        *self = RateMeter { rate: self.rate, bytes: 0, waited: Duration::ZERO, waiting_since: Some(now) };
        enough
    }
}

#[cfg(test)]
mod tests {
    use tokio::{sync::mpsc, time::timeout};
    use tokio_stream::{StreamExt as _, wrappers::ReceiverStream};
    use tonic::Status;

    use super::*;
    use crate::listener::StreamActivity;

    type Sent = mpsc::Sender<Result<Bytes, std::io::Error>>;

    fn request(
        rate: Option<MinimumRate>,
        budget: &IncomingBudget,
    ) -> (Sent, LimitedBody<ReceiverStream<Result<Bytes, std::io::Error>>>) {
        let (sent, bytes) = mpsc::channel(16);
        let open_stream = StreamActivity::default().begin(1).unwrap();
        (sent, LimitedBody::new(ReceiverStream::new(bytes), rate, budget.clone(), open_stream))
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

    /// After how many seconds a sender of this speed is cut off, if the node waits for it all the time.
    fn given_up_after(bytes_a_second: usize) -> Option<u64> {
        let begun = Instant::now();
        let mut pace =
            RateMeter { rate: MinimumRate::LEAST, bytes: 0, waited: Duration::ZERO, waiting_since: None };
        (1..600).find(|second| {
            let now = begun + Duration::from_secs(*second);
            let slow = pace.stretch_end(now - Duration::from_secs(1)) <= now && !pace.begin_stretch(now);
            pace.record_bytes(bytes_a_second, now);
            slow
        })
    }

    #[tokio::test]
    async fn a_request_that_trickles_is_given_up_and_a_slow_one_is_not() {
        // Bytes that arrive at the very end of a stretch do not count for it.
        assert_eq!(given_up_after(RATE_MIN_BYTES / 29 + 1), None);
        assert_eq!(given_up_after(1_000), Some(30));
        assert_eq!(given_up_after(0), Some(30));
    }

    #[tokio::test]
    async fn exactly_the_least_in_a_stretch_passes_and_a_byte_less_does_not() {
        let rate = MinimumRate { least_bytes: RATE_MIN_BYTES, stretch: Duration::from_millis(500) };
        for (bytes, passes) in [(RATE_MIN_BYTES, true), (RATE_MIN_BYTES - 1, false)] {
            let (sent, mut limited) = request(Some(rate), &IncomingBudget::of(1 << 20));
            sent.send(Ok(vec![0; bytes].into())).await.unwrap();
            let begun = Instant::now();
            assert!(limited.next().await.unwrap().is_ok());
            // The first poll starts the wait, so the stretch is over before the timeout below, however late both are.
            let mut cx = Context::from_waker(std::task::Waker::noop());
            assert!(Pin::new(&mut limited).poll_next(&mut cx).is_pending());
            let ended = match passes {
                // It is checked again at the end of the next stretch.
                true => limited.next().await,
                false => timeout(rate.stretch, limited.next()).await.expect("one stretch is enough"),
            };
            assert_eq!(reason(&ended.unwrap().unwrap_err()), Reason::TooSlow as i32);
            let stretches = if passes { 2 } else { 1 };
            assert!(begun.elapsed() >= rate.stretch * stretches, "{:?}", begun.elapsed());
        }
    }

    #[tokio::test]
    async fn time_in_which_nobody_reads_is_not_the_senders() {
        let rate = MinimumRate { least_bytes: RATE_MIN_BYTES, stretch: Duration::from_millis(50) };
        let (sent, mut limited) = request(Some(rate), &IncomingBudget::of(1 << 20));
        for _ in 0..5 {
            sent.send(Ok(vec![0; 1].into())).await.unwrap();
            tokio::time::sleep(rate.stretch).await;
            assert!(limited.next().await.unwrap().is_ok());
        }
    }

    #[tokio::test]
    async fn a_discarded_message_leaves_the_budget_to_others() {
        let budget = IncomingBudget::of(100);
        let (sent, mut limited) = request(None, &budget);
        let discarding = limited.discarding.get_or_insert_default().clone();
        for chunk in message(1_000).chunks(100).take(3) {
            sent.send(Ok(chunk.to_vec().into())).await.unwrap();
            assert!(limited.next().await.unwrap().is_ok());
            discarding.begin();
        }
        assert!(budget.take(100));
    }

    #[tokio::test]
    async fn a_stream_of_calls_may_be_silent() {
        let (sent, mut limited) = request(None, &IncomingBudget::of(1 << 20));
        assert!(timeout(Duration::from_millis(100), limited.next()).await.is_err());
        drop(sent);
    }

    #[tokio::test]
    async fn budget_is_shared_exactly_and_released() {
        let budget = IncomingBudget::of(1_000);
        let (first_sent, mut first) = request(Some(MinimumRate::LEAST), &budget);
        let (second_sent, mut second) = request(Some(MinimumRate::LEAST), &budget);
        let part = |bytes: usize| Ok(message(2_000)[..bytes].to_vec().into());
        first_sent.send(part(600)).await.unwrap();
        assert!(first.next().await.unwrap().is_ok());
        second_sent.send(part(400)).await.unwrap();
        assert!(second.next().await.unwrap().is_ok(), "exactly what is left");
        second_sent.send(Ok(vec![7; 1].into())).await.unwrap();
        let refused = second.next().await.unwrap().unwrap_err();
        assert_eq!(reason(&refused), Reason::Overloaded as i32);
        drop((first, second));
        assert_eq!(budget.left.load(Ordering::Relaxed), 1_000);
    }

    #[tokio::test]
    async fn complete_messages_leave_the_budget() {
        let budget = IncomingBudget::of(1_000);
        let (sent, mut limited) = request(None, &budget);
        // The chunks are cut anywhere: within prefixes or bodies, or with several messages in one chunk.
        let all: Vec<u8> = [message(300), message(0), message(1), message(500), message(90)].concat();
        for round in 1..40 {
            for chunk in all.chunks(7 * round) {
                sent.send(Ok(chunk.to_vec().into())).await.unwrap();
                assert!(limited.next().await.unwrap().is_ok(), "no message is larger than the budget");
            }
        }
        assert!(timeout(Duration::from_millis(5), limited.next()).await.is_err());
        assert_eq!(budget.left.load(Ordering::Relaxed), 1_000);
    }
}

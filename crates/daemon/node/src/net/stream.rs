//! A streamed response: produced by a task, and sent as fast as the client reads it.
//!
//! If a client reads nothing for `UNREAD_TIMEOUT`, the task ends and releases what it holds. If the client
//! then resumes reading, it gets the messages already queued and then an error, never a regular end: half a
//! list would otherwise look complete.
//!
//! Streams that share a slow link can wait longer than that for their turn; see [`response_stream_for`].

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
    time::Duration,
};

use proto::v1::Reason;
use tokio::{sync::mpsc, time::timeout};
use tokio_stream::Stream;

use super::traffic::{Congestion, unless_stalled};
use crate::{Error, error::not_executed};

/// The result of a gRPC call. `T` is a message or a [`ResponseStream`].
pub type Reply<T> = Result<tonic::Response<T>, tonic::Status>;

const UNREAD_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a message may wait while the link is congested. An unread stream ends then, even beside busy ones.
const CONGESTED_TIMEOUT: Duration = Duration::from_secs(300);
/// How many messages may wait for the client to read them.
const MESSAGES_QUEUED: usize = 2;

/// The receiving half of a streamed response, which the client reads.
pub struct ResponseStream<T> {
    messages: mpsc::Receiver<Result<T, Error>>,
    /// Set when the sender gives up on the client, so that the stream ends with an error.
    has_timed_out: Arc<AtomicBool>,
    _held: Option<Box<dyn Send>>,
}

/// The sending half of a streamed response, which the producing task fills.
pub struct ResponseSender<T> {
    messages: mpsc::Sender<Result<T, Error>>,
    has_timed_out: Arc<AtomicBool>,
    unread_timeout: Duration,
    congestion: Congestion,
}

/// The client has disconnected, or reads nothing.
#[derive(Debug)]
pub struct ReaderGone;

/// Creates the two halves of a streamed response.
pub fn response_stream<T>() -> (ResponseSender<T>, ResponseStream<T>) {
    response_stream_with_timeout(UNREAD_TIMEOUT)
}

/// Like [`response_stream`], but a wait does not count as unread while the request's [`Congestion`] grows.
pub fn response_stream_for<T, R>(request: &tonic::Request<R>) -> (ResponseSender<T>, ResponseStream<T>) {
    let (sender, stream) = response_stream();
    let congestion = request.extensions().get().cloned().unwrap_or_default();
    (ResponseSender { congestion, ..sender }, stream)
}

fn response_stream_with_timeout<T>(unread_timeout: Duration) -> (ResponseSender<T>, ResponseStream<T>) {
    let (sender, receiver) = mpsc::channel(MESSAGES_QUEUED);
    let has_timed_out = Arc::new(AtomicBool::new(false));
    (
        ResponseSender {
            messages: sender,
            has_timed_out: has_timed_out.clone(),
            unread_timeout,
            congestion: Congestion::default(),
        },
        ResponseStream { messages: receiver, has_timed_out, _held: None },
    )
}

impl<T> ResponseStream<T> {
    /// Keeps `held` until the client has read everything, or has disconnected.
    pub fn holding(self, held: impl Send + 'static) -> ResponseStream<T> {
        ResponseStream { _held: Some(Box::new(held)), ..self }
    }
}

impl<T> ResponseSender<T> {
    /// Queues a message. Fails if the client has disconnected, or the queue stays full until the timeout.
    pub async fn send(&self, message: Result<T, Error>) -> Result<(), ReaderGone> {
        let send =
            unless_stalled(self.unread_timeout, || self.congestion.0.bytes(), self.messages.send(message));
        match timeout(CONGESTED_TIMEOUT, send).await {
            Ok(Ok(result)) => result.map_err(|_| ReaderGone),
            Ok(Err(_)) | Err(_) => {
                self.has_timed_out.store(true, Ordering::Release);
                Err(ReaderGone)
            }
        }
    }

    /// Converts each item of `queue` with `message` and sends it. Stops after sending an error, or when the
    /// client is gone.
    pub async fn send_all<M>(&self, mut queue: mpsc::Receiver<M>, message: impl Fn(M) -> Result<T, Error>) {
        while let Some(next) = queue.recv().await {
            let next = message(next);
            let is_last = next.is_err();
            if self.send(next).await.is_err() || is_last {
                return;
            }
        }
    }
}

impl<T> Stream for ResponseStream<T> {
    type Item = Result<T, tonic::Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        match self.messages.poll_recv(cx) {
            Poll::Ready(None) if self.has_timed_out.swap(false, Ordering::Acquire) => Poll::Ready(Some(Err(
                not_executed(Reason::TooSlow, "the answer was not read for too long; ask again").into(),
            ))),
            other => other.map_err(Into::into),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};
    use tokio_stream::StreamExt as _;

    use super::*;

    #[tokio::test]
    async fn unread_stream_times_out_and_ends_with_an_error() {
        let limit = Duration::from_millis(100);
        let (source, mut answer) = response_stream_with_timeout::<usize>(limit);

        let started_at = Instant::now();
        let mut given = 0;
        while source.send(Ok(given)).await.is_ok() {
            given += 1;
        }
        assert!(started_at.elapsed() >= limit);
        assert_eq!(given, MESSAGES_QUEUED);

        drop(source);
        for expected in 0..MESSAGES_QUEUED {
            assert_eq!(answer.next().await.unwrap().unwrap(), expected);
        }
        let status = answer.next().await.unwrap().unwrap_err();
        assert_eq!(Error::from_peer(&status).unwrap().reason(), Reason::TooSlow);
        assert!(answer.next().await.is_none());
    }

    #[tokio::test]
    async fn a_slow_reader_gets_everything_and_an_end() {
        let (source, mut answer) = response_stream_with_timeout::<usize>(Duration::from_secs(10));
        tokio::spawn(async move {
            for number in 0..10 {
                source.send(Ok(number)).await.unwrap();
            }
        });

        for expected in 0..10 {
            sleep(Duration::from_millis(5)).await;
            assert_eq!(answer.next().await.unwrap().unwrap(), expected);
        }
        assert!(answer.next().await.is_none());
    }

    #[tokio::test]
    async fn what_it_was_given_to_hold_lasts_as_long_as_it() {
        let held = Arc::new(());
        let (source, answer) = response_stream::<usize>();
        let answer = answer.holding(held.clone());
        drop(source);
        assert_eq!(Arc::strong_count(&held), 2);
        drop(answer);
        assert_eq!(Arc::strong_count(&held), 1);
    }

    #[tokio::test]
    async fn a_stream_that_waits_for_a_congested_link_is_not_unread() {
        let (source, _answer) = response_stream_with_timeout(Duration::from_millis(20));
        let fill = async { while source.send(Ok(())).await.is_ok() {} };
        let deliver_other_streams = async {
            for _ in 0..100 {
                source.congestion.0.add(dial::PROGRESS_MIN_BYTES);
                sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            () = fill => panic!("the stream timed out"),
            () = deliver_other_streams => {}
        }
        assert!(source.send(Ok(())).await.is_err(), "the link is free now");
    }
}

//! Streams a value to one node, for an upload or a restore, and reports its progress to the time limit.
//!
//! Bytes that were only read ahead are no progress. The node is asked for two counts that this client cannot see on
//! its own connection: the bytes that have arrived there, since a proxy acknowledges all at once, and those that it
//! has passed on to other nodes, for which the answer waits.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use proto::UPLOAD_ID_METADATA;
use proto::v1::{Reason, UploadProgressResponse};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use crate::CHUNK_BYTES;
use crate::connection::attempt::Attempt;
use crate::connection::liveness::Patience;
use crate::connection::node::Node;
use crate::connection::ping;
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::fault::{Effect, Fault};
use crate::random::random;
use crate::transfer::local_io::off_the_clock;

/// The messages that wait between the reader and the connection.
const MESSAGES_QUEUED: usize = 2;
/// The most bytes that can be queued before the node reads any: this queue, two chunks in the HTTP/2 library,
/// and the node's window.
const READ_AHEAD_BYTES: usize = (MESSAGES_QUEUED + 3) * CHUNK_BYTES;
/// How often an upload asks the node for its progress: after each period, and that often within the stall time.
const POLL_PERIOD_MAX: Duration = Duration::from_secs(1);
const POLLS_PER_STALL_TIME: u32 = 6;

/// Identifies an upload to the nodes, over all its attempts.
#[derive(Clone, Copy)]
pub struct UploadId(u64);

/// Why a stream has stopped.
pub enum Stopped<A> {
    /// The node has answered, perhaps before it had all bytes.
    Answer(A),
    /// The node or the connection to it failed.
    Fault(Fault),
    /// The source could not be read, or has changed, so a retry would not help.
    Local(Error),
}

/// One attempt to stream messages of type `M`, to which the node gives one answer of type `A`.
pub struct Outgoing<'a, M, A> {
    attempt: Attempt<'a>,
    id: UploadId,
    call: Pin<Box<dyn Future<Output = Result<Response<A>, Status>> + Send + 'a>>,
    /// `None` once the stream is finished.
    messages: Option<mpsc::Sender<M>>,
    /// The bytes of the value that were queued.
    queued_bytes: u64,
    /// The node's last report, and the wait for its next one. That outlasts the wait for one chunk.
    report: UploadProgressResponse,
    next_report: NextReport<'a>,
}

type NextReport<'a> = Pin<Box<dyn Future<Output = UploadProgressResponse> + Send + 'a>>;

impl UploadId {
    pub fn new() -> UploadId {
        UploadId((u64::from(random()) << 32 | u64::from(random())).max(1))
    }
}

impl<'a, M, A> Outgoing<'a, M, A> {
    /// Begins an attempt at `node`. `call` makes the gRPC call with the stream that it is given.
    pub fn open<F: Future<Output = Result<Response<A>, Status>> + Send + 'a>(
        retry: &'a mut Retry,
        node: &'a Arc<Node>,
        id: UploadId,
        call: impl FnOnce(Request<ReceiverStream<M>>) -> F,
    ) -> Outgoing<'a, M, A> {
        let (messages, queue) = mpsc::channel(MESSAGES_QUEUED);
        let mut request = Request::new(ReceiverStream::new(queue));
        request.metadata_mut().insert(UPLOAD_ID_METADATA, id.0.into());

        let attempt = retry.attempt(node, Patience::Full, READ_AHEAD_BYTES);
        let report = UploadProgressResponse::default();
        Outgoing {
            next_report: next_report(&attempt, id, report),
            attempt,
            id,
            call: Box::pin(call(request)),
            messages: Some(messages),
            queued_bytes: 0,
            report,
        }
    }

    pub fn queued_bytes(&self) -> u64 {
        self.queued_bytes
    }

    /// Waits for a step of reading the source, while the clock stands still.
    pub async fn read<T>(&mut self, step: impl Future<Output = Result<T, Error>>) -> Result<T, Stopped<A>> {
        let mut step = pin!(step);
        let unless_answered = async {
            let stopped = tokio::select! {
                biased;
                answer = &mut self.call => stopped_by(answer, Effect::None),
                result = &mut step => return result.map_err(Stopped::Local),
            };
            // The node has stopped waiting for the source. It would do so again until the source responds.
            if matches!(&stopped, Stopped::Fault(fault) if fault.reason == Reason::TooSlow) {
                step.await.map_err(Stopped::Local)?;
            }
            Err(stopped)
        };
        off_the_clock(self.attempt.limit, unless_answered).await
    }

    /// Queues a message that has `bytes` of the value. If that fails, the message is never sent.
    pub async fn send(&mut self, message: M, bytes: usize) -> Result<(), Stopped<A>> {
        let messages = self.messages.clone().expect("only `finish` takes it");
        let Ok(room) = self.wait(Effect::None, messages.reserve()).await? else {
            // The connection takes no more, and the call says why.
            return Err(self.answer(Effect::None).await);
        };
        room.send(message);

        self.queued_bytes += bytes as u64;
        if self.queued_bytes > READ_AHEAD_BYTES as u64 {
            self.attempt.limit.advance(Instant::now(), self.queued_bytes - READ_AHEAD_BYTES as u64);
        }
        Ok(())
    }

    /// Ends the stream, and waits for the answer. `effect` decides the outcome if none comes.
    pub async fn finish(mut self, effect: Effect) -> Stopped<A> {
        self.messages = None;
        self.answer(effect).await
    }

    async fn answer(&mut self, effect: Effect) -> Stopped<A> {
        let Err(stopped) = self.wait(effect, std::future::pending::<std::convert::Infallible>()).await;
        stopped
    }

    /// Waits for `step`, unless the node answers or the attempt is given up first.
    async fn wait<T>(&mut self, effect: Effect, step: impl Future<Output = T>) -> Result<T, Stopped<A>> {
        let mut step = pin!(step);
        loop {
            tokio::select! {
                biased;
                answer = &mut self.call => return Err(stopped_by(answer, effect)),
                output = self.attempt.wait(effect, &mut step) => return output.map_err(Stopped::Fault),
                report = &mut self.next_report => self.record_report(report),
            }
        }
    }

    /// Counts a new report of the node as progress.
    fn record_report(&mut self, report: UploadProgressResponse) {
        let earlier = std::mem::replace(&mut self.report, report);
        self.next_report = next_report(&self.attempt, self.id, report);

        let now = Instant::now();
        let waited = self.attempt.limit.waited(now);
        if report.received_bytes != earlier.received_bytes {
            self.attempt.node().record_life();
            // The bytes may have arrived at the beginning of the period, at a node whose disk has hung since.
            let period = poll_period(&self.attempt);
            self.attempt.limit.excuse(now, (now - self.attempt.limit.since()).saturating_sub(period));
        }
        if report.replicated_bytes != earlier.replicated_bytes {
            self.attempt.limit.excuse(now, waited);
        }
    }
}

fn stopped_by<A>(answer: Result<Response<A>, Status>, effect: Effect) -> Stopped<A> {
    match answer {
        Ok(response) => Stopped::Answer(response.into_inner()),
        Err(status) => Stopped::Fault(Fault::of(&status, effect)),
    }
}

fn poll_period(attempt: &Attempt<'_>) -> Duration {
    POLL_PERIOD_MAX.min(attempt.limit.time() / POLLS_PER_STALL_TIME)
}

/// Asks the node after each period, until it reports other counts than `known`. They are lower if `known` was still
/// about the previous attempt.
fn next_report<'a>(attempt: &Attempt<'a>, id: UploadId, known: UploadProgressResponse) -> NextReport<'a> {
    let pool = attempt.pool();
    let node = attempt.node();
    let period = poll_period(attempt);
    Box::pin(async move {
        loop {
            sleep(period).await;
            if let Some(report) = ping::upload_progress(pool, node, id.0).await
                && ![known, UploadProgressResponse::default()].contains(&report)
            {
                return report;
            }
        }
    })
}

//! Streams a value to one node, for an upload or a restore, and reports its progress to the time limit.
//!
//! Bytes that were only read ahead are no progress. Bytes that the node passes on to other nodes are, because
//! the answer waits for them, although this client's own connection is quiet.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use proto::UPLOAD_ID_METADATA;
use proto::v1::{Reason, UploadProgressRequest};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use crate::CHUNK_BYTES;
use crate::connection::attempt::Attempt;
use crate::connection::liveness::Patience;
use crate::connection::node::Node;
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
/// How often within the stall time a waiting upload asks the node for its progress.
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
    /// The bytes of the value that were queued, and those that the node has reported as passed on.
    queued_bytes: u64,
    replicated_bytes: u64,
}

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

        Outgoing {
            attempt: retry.attempt(node, Patience::Full, READ_AHEAD_BYTES),
            id,
            call: Box::pin(call(request)),
            messages: Some(messages),
            queued_bytes: 0,
            replicated_bytes: 0,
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
        let node = self.attempt.node();
        let stall_time = self.attempt.limit.time();
        loop {
            let replication =
                until_replicated(node, self.id, self.replicated_bytes, stall_time / POLLS_PER_STALL_TIME);
            tokio::select! {
                biased;
                answer = &mut self.call => return Err(stopped_by(answer, effect)),
                output = self.attempt.wait(effect, &mut step) => return output.map_err(Stopped::Fault),
                bytes = replication => {
                    self.replicated_bytes = bytes;
                    self.attempt.limit.excuse(Instant::now(), stall_time);
                }
            }
        }
    }
}

fn stopped_by<A>(answer: Result<Response<A>, Status>, effect: Effect) -> Stopped<A> {
    match answer {
        Ok(response) => Stopped::Answer(response.into_inner()),
        Err(status) => Stopped::Fault(Fault::of(&status, effect)),
    }
}

/// Asks the node after each `period`, until it has passed on more than `known_bytes` of the upload, and returns
/// that count. Nodes up to 0.8.0 never report one.
async fn until_replicated(node: &Node, id: UploadId, known_bytes: u64, period: Duration) -> u64 {
    loop {
        sleep(period).await;
        if let Ok(progress) = node.uploads().upload_progress(UploadProgressRequest { upload_id: id.0 }).await
            && progress.get_ref().replicated_bytes > known_bytes
        {
            return progress.get_ref().replicated_bytes;
        }
    }
}

//! A follower's end of the stream that carries its relayed writes to the leader.
//!
//! Writes that are queued together are sent in one frame, and a lone one is sent at once. Each write gets a
//! *tag*, a number that the leader repeats in its response.
//!
//! Invariants:
//! - each write gets its own response, whatever the others wait for;
//! - a write whose caller has given up is not sent any more;
//! - when the stream breaks, every write without a response has an unknown outcome.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use dial::Channel;
use proto::{
    details,
    v1::{Reason, RelayRequest, RelayResponse, raft_client::RaftClient},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio_stream::{Stream, StreamExt as _, wrappers::UnboundedReceiverStream};
use tonic::Status;

use crate::{
    Error,
    error::{not_executed, unknown},
};

/// The limit on the bytes of commands that are queued or await their responses. Further writes wait, and a
/// command above the limit is sent alone.
const IN_FLIGHT_MAX_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub struct RelayStream {
    /// The writes that are not sent yet. `budget` bounds their size.
    queue: mpsc::UnboundedSender<(RelayRequest, Waiter)>,
    /// One permit for each byte that may be in flight. Closed when the stream breaks.
    budget: Arc<Semaphore>,
    sent_writes: SentWrites,
}

/// The sent writes that await their responses, by tag; `None` once the stream has broken.
type SentWrites = Arc<Mutex<Option<BTreeMap<u64, Waiter>>>>;

/// A write's channel back to its caller, and its share of the budget.
#[derive(Debug)]
struct Waiter {
    reply: oneshot::Sender<RelayResponse>,
    _bytes: OwnedSemaphorePermit,
}

impl RelayStream {
    /// Opens a stream whose first message is `header`, and spawns the task that delivers the responses. The
    /// stream ends when the result is dropped.
    pub async fn open(mut client: RaftClient<Channel>, header: RelayRequest) -> Result<RelayStream, Status> {
        let (stream, requests) = RelayStream::new();
        let responses = client.relay(tokio_stream::once(header).chain(requests)).await?.into_inner();
        tokio::spawn(stream.deliver(responses));
        Ok(stream)
    }

    /// Creates an unconnected stream, and returns it with the tagged requests to send to the leader.
    fn new() -> (RelayStream, impl Stream<Item = RelayRequest>) {
        let (queue, queued) = mpsc::unbounded_channel();
        let sent = Arc::new(Mutex::new(Some(BTreeMap::new())));
        let budget = Arc::new(Semaphore::new(IN_FLIGHT_MAX_BYTES));
        let stream = RelayStream { queue, budget, sent_writes: sent.clone() };

        let mut tag = 0;
        let requests = UnboundedReceiverStream::new(queued).filter_map(move |(request, waiter)| {
            if waiter.reply.is_closed() {
                return None;
            }
            tag += 1;
            sent.lock().unwrap().as_mut()?.insert(tag, waiter);
            Some(RelayRequest { tag, ..request })
        });
        (stream, requests)
    }

    /// Hands each response to its write, until the stream breaks.
    fn deliver<S>(&self, mut responses: S) -> impl Future<Output = ()> + use<S>
    where
        S: Stream<Item = Result<RelayResponse, Status>> + Unpin,
    {
        let sent = self.sent_writes.clone();
        let budget = self.budget.clone();
        async move {
            while let Some(Ok(response)) = responses.next().await {
                let waiter = sent.lock().unwrap().as_mut().and_then(|sent| sent.remove(&response.tag));
                if let Some(waiter) = waiter {
                    let _caller_gone = waiter.reply.send(response);
                }
            }

            // The stream has broken: refuse new writes, and fail those that await a response.
            budget.close();
            sent.lock().unwrap().take();
        }
    }

    pub fn is_broken(&self) -> bool {
        self.budget.is_closed()
    }

    /// Relays one write, and returns its encoded outcome. The caller must set a deadline.
    pub async fn send(&self, request: RelayRequest) -> Result<Bytes, Error> {
        let unsent = || not_executed(Reason::NoLeader, "the connection to the leader is lost");
        let bytes = request.command.len().min(IN_FLIGHT_MAX_BYTES) as u32;
        let permit = self.budget.clone().acquire_many_owned(bytes).await.map_err(|_| unsent())?;
        let (reply, response) = oneshot::channel();
        self.queue.send((request, Waiter { reply, _bytes: permit })).map_err(|_| unsent())?;

        let response = response.await.map_err(|_| no_response())?;
        let Some(error) = response.error else { return Ok(response.outcome) };
        let status = Status::with_details(response.code.into(), &error.message, details::bare(&error).into());
        Err(Error::from_peer(&status).unwrap_or_else(no_response))
    }
}

/// Builds the leader's response to the write with this tag.
pub fn response(tag: u64, result: Result<Bytes, Error>) -> RelayResponse {
    match result {
        Ok(outcome) => RelayResponse { tag, outcome, ..Default::default() },
        Err(error) => {
            let code = Status::from(error.clone()).code().into();
            RelayResponse { tag, code, error: Some(error.into()), ..Default::default() }
        }
    }
}

/// Returns the error for a write whose outcome is unknown because no response arrived.
pub fn no_response() -> Error {
    unknown(Reason::LeaderChanged, "the leader did not answer")
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::{access::security::caller::revoked, error::Kind};

    /// Starts a write of this size, and polls it once.
    fn begin(stream: &RelayStream, bytes: usize) -> impl Future<Output = Result<Bytes, Error>> {
        let mut write =
            Box::pin(stream.send(RelayRequest { command: vec![0; bytes].into(), ..Default::default() }));
        assert!(write.as_mut().now_or_never().is_none());
        write
    }

    /// Takes the requests that are ready to be sent, and returns the sizes of their commands.
    fn sent_sizes(requests: &mut (impl Stream<Item = RelayRequest> + Unpin)) -> Vec<usize> {
        std::iter::from_fn(|| requests.next().now_or_never()?).map(|request| request.command.len()).collect()
    }

    #[tokio::test]
    async fn each_write_has_its_own_outcome_and_a_break_leaves_the_rest_unknown() {
        let (stream, mut requests) = RelayStream::new();
        let [unanswered, refused, done, abandoned] = [1, 2, 3, 4].map(|bytes| begin(&stream, bytes));
        drop(abandoned);
        assert_eq!(sent_sizes(&mut requests), [1, 2, 3]);

        let responses = [response(3, Ok("done".into())), response(2, Err(revoked()))];
        stream.deliver(tokio_stream::iter(responses.map(Ok))).await;
        assert_eq!(done.await.unwrap(), "done");
        assert_eq!(refused.await.unwrap_err().kind(), Kind::Unauthenticated);
        assert_eq!(unanswered.await.unwrap_err().kind(), Kind::Unknown);
        assert!(stream.is_broken());
    }

    #[tokio::test]
    async fn a_write_beyond_the_limit_waits_for_a_response() {
        let (stream, mut requests) = RelayStream::new();
        let large = begin(&stream, IN_FLIGHT_MAX_BYTES + 1);
        let mut small = Box::pin(begin(&stream, 1));
        assert_eq!(sent_sizes(&mut requests), [IN_FLIGHT_MAX_BYTES + 1]);
        let responses = tokio_stream::once(Ok(response(1, Ok(Bytes::new())))).chain(tokio_stream::pending());
        tokio::spawn(stream.deliver(responses));
        large.await.unwrap();
        assert!(small.as_mut().now_or_never().is_none());
        assert_eq!(sent_sizes(&mut requests), [1]);
    }
}

//! Multiplexes small calls (set, get and delete) over one gRPC stream. Each call has a *tag*, a sequence
//! number that the node repeats in its answer.
//!
//! Invariants:
//! - A call ends with the answer that carries its tag, or with an error when the stream ends. In that case a
//!   call that had left this machine may have been executed; one that had not left was not executed.
//! - An answer to a call that was given up is ignored. An answer to a call that was never made ends the
//!   stream.
//! - While [`CALLS_MAX`] calls have no answer, further calls wait here, within their own time limits.
//! - Answers are handed over without waiting, so a caller that is slow to take one delays no other.

use std::collections::{BTreeMap, VecDeque};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use dial::Channel;
use proto::v1::call_request::Call;
use proto::v1::call_response::Answer;
use proto::v1::kv_client::KvClient;
use proto::v1::{CallRequest, CallResponse};
use tokio::sync::{Semaphore, oneshot};
use tokio_stream::Stream;
use tonic::{Status, Streaming};

use crate::fault::{Effect, Fault};

/// The number of calls without an answer that a node accepts on one stream.
const CALLS_MAX: usize = 1_024;

/// A stream of calls to one node. Dropping it closes the stream.
pub struct CallStream {
    queue: Arc<CallQueue>,
}

/// Passes calls and their answers between the callers and the task that runs the stream.
struct CallQueue {
    state: Mutex<QueueState>,
    /// Limits the calls in progress to `CALLS_MAX`.
    permits: Semaphore,
}

#[derive(Default)]
struct QueueState {
    next_tag: u64,
    /// Requests that the connection has not taken yet, in the order of their tags.
    unsent: VecDeque<CallRequest>,
    /// Every call without an answer, by its tag.
    waiting: BTreeMap<u64, oneshot::Sender<Answer>>,
    /// Wakes the connection when there is a request to send, or when the stream is closed.
    waker: Option<Waker>,
    /// Whether the `CallStream` was dropped, so that no further call will be made.
    closed: bool,
    /// How the stream ended; `None` while it is running.
    end: Option<StreamEnd>,
}

/// How a stream ended.
#[derive(Clone)]
enum StreamEnd {
    /// The node, or something on the way to it, did not accept the stream.
    Refused(Status),
    /// The stream broke off. Unanswered calls may have been executed.
    Broken(String),
}

impl CallStream {
    /// Opens a stream, and spawns the task that runs it. Must be called within a Tokio runtime.
    pub fn open(channel: Channel) -> CallStream {
        let queue = Arc::new(CallQueue { state: Mutex::default(), permits: Semaphore::new(CALLS_MAX) });
        tokio::spawn(run_stream(queue.clone(), channel));
        CallStream { queue }
    }

    pub fn has_ended(&self) -> bool {
        self.queue.state.lock().unwrap().end.is_some()
    }

    /// Sends a call and waits for its answer, or until `give_up` returns a fault. `effect` matters only once the
    /// call was sent: a call that fails earlier is known not to have been executed.
    pub async fn call(
        &self,
        call: Call,
        effect: Effect,
        mut give_up: Pin<&mut impl Future<Output = Fault>>,
    ) -> Result<Answer, Fault> {
        let _permit = match self.queue.permits.try_acquire() {
            Ok(permit) => permit,
            Err(_) => tokio::select! {
                biased;
                fault = &mut give_up => return Err(fault.with_effect(Effect::None)),
                permit = self.queue.permits.acquire() => permit.expect("nobody closes it"),
            },
        };

        let Some(mut pending) = self.queue.enqueue(call) else {
            return Err(self.queue.error_after_end(false, effect));
        };
        tokio::select! {
            biased;
            answer = &mut pending.answer => {
                pending.answered = answer.is_ok();
                answer.map_err(|_| self.queue.error_after_end(pending.withdraw(), effect))
            }
            fault = give_up => {
                let effect = if pending.withdraw() { effect } else { Effect::None };
                Err(fault.with_effect(effect))
            }
        }
    }
}

impl Drop for CallStream {
    fn drop(&mut self) {
        let waker = {
            let mut state = self.queue.state.lock().unwrap();
            state.closed = true;
            state.waker.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// A call without an answer yet. If it is dropped before it is sent, it is never sent.
struct PendingCall<'a> {
    queue: &'a CallQueue,
    tag: u64,
    answer: oneshot::Receiver<Answer>,
    answered: bool,
}

impl PendingCall<'_> {
    /// Withdraws the call, and returns whether the connection had already taken it. Both happen under one
    /// lock, so that a call reported as not sent is not sent a moment later.
    fn withdraw(&self) -> bool {
        let mut state = self.queue.state.lock().unwrap();
        state.waiting.remove(&self.tag);
        let position = state.unsent.binary_search_by_key(&self.tag, |request| request.tag);
        if let Ok(at) = position {
            state.unsent.remove(at);
        }
        position.is_err()
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        if !self.answered {
            self.withdraw();
        }
    }
}

impl CallQueue {
    /// Queues a call under a new tag, and wakes the connection. Returns `None` if the stream has ended.
    fn enqueue(&self, call: Call) -> Option<PendingCall<'_>> {
        let (sender, answer) = oneshot::channel();
        let (tag, waker) = {
            let mut state = self.state.lock().unwrap();
            if state.end.is_some() {
                return None;
            }
            let tag = state.next_tag;
            state.next_tag += 1;
            state.unsent.push_back(CallRequest { tag, call: Some(call) });
            state.waiting.insert(tag, sender);
            (tag, state.waker.take())
        };

        if let Some(waker) = waker {
            waker.wake();
        }
        Some(PendingCall { queue: self, tag, answer, answered: false })
    }

    /// Returns the error for a call that has no answer because the stream ended. Panics if it has not ended.
    fn error_after_end(&self, was_sent: bool, effect: Effect) -> Fault {
        let effect = if was_sent { effect } else { Effect::None };
        match &self.state.lock().unwrap().end {
            Some(StreamEnd::Refused(status)) => Fault::of(status, effect),
            Some(StreamEnd::Broken(why)) => Fault::silent(effect, why.clone()),
            None => unreachable!("a call waits as long as its stream is open"),
        }
    }

    /// Drains `answers`, and hands each to its caller. Fails if an answer is empty, or if its tag shows that
    /// the call was never sent.
    fn deliver_answers(&self, answers: &mut Vec<CallResponse>) -> Result<(), StreamEnd> {
        let mut state = self.state.lock().unwrap();
        for CallResponse { tag, answer } in answers.drain(..) {
            let never_sent =
                tag >= state.next_tag || state.unsent.front().is_some_and(|first| first.tag <= tag);
            let answer = match answer {
                Some(answer) if !never_sent => answer,
                _ => return Err(StreamEnd::Broken("the node answered a call that was never sent".into())),
            };

            if let Some(caller) = state.waiting.remove(&tag) {
                // A caller that has given up needs no answer.
                let _ = caller.send(answer);
            }
        }
        Ok(())
    }
}

/// Runs the stream until it ends, and then notifies the waiting calls.
async fn run_stream(queue: Arc<CallQueue>, channel: Channel) {
    // If the runtime drops this future early, that also ends the stream.
    let mut guard = EndGuard {
        queue: queue.clone(),
        end: StreamEnd::Broken("the runtime of the connection ended".into()),
    };
    let requests = RequestStream { queue: queue.clone(), has_gathered: false };
    guard.end = match KvClient::new(channel).calls(requests).await {
        Ok(response) => receive_answers(&queue, response.into_inner()).await,
        Err(status) => StreamEnd::Refused(status),
    };
}

/// Delivers the node's answers in batches until the stream ends, and returns how it ended.
async fn receive_answers(queue: &CallQueue, mut responses: Streaming<CallResponse>) -> StreamEnd {
    let mut answers = Vec::new();
    loop {
        let stream_end = std::future::poll_fn(|cx| take_ready(&mut responses, &mut answers, cx)).await;
        if let Err(end) = queue.deliver_answers(&mut answers) {
            return end;
        }
        if let Some(end) = stream_end {
            return end;
        }
    }
}

/// Moves the responses that have arrived into `answers`. Pending until there is at least one, or until the
/// stream ends, in which case the result is `Some`.
fn take_ready(
    responses: &mut Streaming<CallResponse>,
    answers: &mut Vec<CallResponse>,
    cx: &mut Context<'_>,
) -> Poll<Option<StreamEnd>> {
    while answers.len() < CALLS_MAX {
        match Pin::new(&mut *responses).poll_next(cx) {
            Poll::Ready(Some(Ok(answer))) => answers.push(answer),
            Poll::Ready(Some(Err(status))) => {
                return Poll::Ready(Some(StreamEnd::Broken(crate::fault::root_cause(&status))));
            }
            Poll::Ready(None) => {
                return Poll::Ready(Some(StreamEnd::Broken("the node ended the stream".into())));
            }
            Poll::Pending if answers.is_empty() => return Poll::Pending,
            Poll::Pending => break,
        }
    }
    Poll::Ready(None)
}

/// Records the end of the stream when it is dropped, which fails all waiting calls.
struct EndGuard {
    queue: Arc<CallQueue>,
    end: StreamEnd,
}

impl Drop for EndGuard {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock().unwrap();
        state.end = Some(self.end.clone());
        state.waiting.clear();
    }
}

/// The outgoing half of the stream, from which the connection takes the requests.
///
/// Several callers often get their answers together, and each then makes its next call. The first of these
/// calls wakes the connection, which yields once to the other callers, so that all requests leave together.
struct RequestStream {
    queue: Arc<CallQueue>,
    /// Whether other callers have had their turn since the connection was woken.
    has_gathered: bool,
}

impl Stream for RequestStream {
    type Item = CallRequest;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<CallRequest>> {
        let RequestStream { queue, has_gathered } = self.get_mut();
        let mut state = queue.state.lock().unwrap();

        // By now the waiting callers have been notified that the remaining requests were not sent.
        if state.end.is_some() {
            return Poll::Ready(None);
        }

        // Yield once, so that other callers can add their requests. A lone call is not delayed.
        if !*has_gathered && !state.unsent.is_empty() && state.waiting.len() > 1 {
            *has_gathered = true;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }

        match state.unsent.pop_front() {
            Some(request) => Poll::Ready(Some(request)),
            None if state.closed => Poll::Ready(None),
            None => {
                *has_gathered = false;
                state.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;

    use proto::v1::GetRequest;

    use super::*;

    #[derive(Default)]
    struct WakeCounter(AtomicUsize);

    impl Wake for WakeCounter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn calls_that_follow_answers_leave_together_and_a_single_one_at_once() {
        let queue = Arc::new(CallQueue { state: Mutex::default(), permits: Semaphore::new(CALLS_MAX) });
        let mut requests = RequestStream { queue: queue.clone(), has_gathered: false };
        let wakes = Arc::new(WakeCounter::default());
        let waker = wakes.clone().into();
        let mut take = || match Pin::new(&mut requests).poll_next(&mut Context::from_waker(&waker)) {
            Poll::Ready(request) => request.map(|request| request.tag),
            Poll::Pending => None,
        };
        let call = || queue.enqueue(Call::Get(GetRequest::default())).expect("the stream is open");

        assert_eq!(take(), None, "nobody calls");
        let first = call();
        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
        assert_eq!(take(), Some(0), "nobody else can call");
        assert_eq!(take(), None);

        let second = call();
        assert_eq!(take(), None, "others may be about to call");
        assert_eq!(wakes.0.load(Ordering::Relaxed), 3, "so it is asked again at once");
        let third = call();
        assert_eq!([take(), take(), take()], [Some(1), Some(2), None]);
        drop((first, second, third));
    }
}

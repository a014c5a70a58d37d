//! Many calls at a time over one stream.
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
use tokio::time::{Instant, timeout_at};
use tokio_stream::Stream;
use tonic::{Code, Status, Streaming};

use crate::fault::{Effect, Fault};

/// The number of calls without an answer that a node accepts on one stream.
const CALLS_MAX: usize = 1_024;

/// An open stream. It ends when this is dropped.
pub struct Calls {
    shared: Arc<Shared>,
}

/// Why a call has no answer.
pub enum Lost {
    /// The node does not know this method, and has executed nothing.
    NoSuchMethod,
    Fault(Fault),
}

struct Shared {
    state: Mutex<State>,
    permits: Semaphore,
}

#[derive(Default)]
struct State {
    next_tag: u64,
    /// Requests that the connection has not taken yet, in the order of their tags.
    queue: VecDeque<CallRequest>,
    /// Every call without an answer, by its tag.
    waiting: BTreeMap<u64, oneshot::Sender<Answer>>,
    /// Wakes the connection.
    connection: Option<Waker>,
    /// No further call will be made.
    closed: bool,
    end: Option<End>,
}

/// How a stream ended.
#[derive(Clone)]
enum End {
    /// The node, or something on the way to it, did not accept the stream.
    Refused(Status),
    /// Calls may have been executed without an answer.
    Broken(String),
}

impl Calls {
    /// Must be called in a runtime, which runs the stream until it ends.
    pub fn open(channel: Channel) -> Calls {
        let shared = Arc::new(Shared { state: Mutex::default(), permits: Semaphore::new(CALLS_MAX) });
        tokio::spawn(run_stream(shared.clone(), channel));
        Calls { shared }
    }

    pub fn has_ended(&self) -> bool {
        self.shared.state.lock().unwrap().end.is_some()
    }

    pub async fn call(&self, call: Call, effect: Effect, bound: Instant) -> Result<Answer, Lost> {
        let not_sent = || Lost::Fault(Fault::timed_out(Effect::None));
        let _permit = match self.shared.permits.try_acquire() {
            Ok(permit) => permit,
            Err(_) => timeout_at(bound, self.shared.permits.acquire())
                .await
                .map_err(|_| not_sent())?
                .expect("nobody closes it"),
        };
        let Some(mut waiting) = self.shared.enqueue(call) else {
            return Err(self.shared.lost(false, effect));
        };
        match timeout_at(bound, &mut waiting.answer).await {
            Ok(Ok(answer)) => {
                waiting.answered = true;
                Ok(answer)
            }
            Ok(Err(_)) => Err(self.shared.lost(waiting.withdraw(), effect)),
            Err(_) if waiting.withdraw() => Err(Lost::Fault(Fault::timed_out(effect))),
            Err(_) => Err(not_sent()),
        }
    }
}

impl Drop for Calls {
    fn drop(&mut self) {
        let connection = {
            let mut state = self.shared.state.lock().unwrap();
            state.closed = true;
            state.connection.take()
        };
        if let Some(connection) = connection {
            connection.wake();
        }
    }
}

/// A call without an answer yet. If it is dropped before it is sent, it is never sent.
struct PendingCall<'a> {
    shared: &'a Shared,
    tag: u64,
    answer: oneshot::Receiver<Answer>,
    answered: bool,
}

impl PendingCall<'_> {
    /// Withdraws the call and returns whether it had already left. This is one step, so that a call reported
    /// as not sent is not sent a moment later.
    fn withdraw(&self) -> bool {
        let mut state = self.shared.state.lock().unwrap();
        state.waiting.remove(&self.tag);
        let unsent = state.queue.binary_search_by_key(&self.tag, |request| request.tag);
        if let Ok(at) = unsent {
            state.queue.remove(at);
        }
        unsent.is_err()
    }
}

impl Drop for PendingCall<'_> {
    fn drop(&mut self) {
        if !self.answered {
            self.withdraw();
        }
    }
}

impl Shared {
    /// `None` if the stream has ended.
    fn enqueue(&self, call: Call) -> Option<PendingCall<'_>> {
        let (sender, answer) = oneshot::channel();
        let (tag, connection) = {
            let mut state = self.state.lock().unwrap();
            if state.end.is_some() {
                return None;
            }
            let tag = state.next_tag;
            state.next_tag += 1;
            state.queue.push_back(CallRequest { tag, call: Some(call) });
            state.waiting.insert(tag, sender);
            (tag, state.connection.take())
        };
        if let Some(connection) = connection {
            connection.wake();
        }
        Some(PendingCall { shared: self, tag, answer, answered: false })
    }

    /// What the end of the stream means for a call.
    fn lost(&self, sent: bool, effect: Effect) -> Lost {
        let effect = if sent { effect } else { Effect::None };
        match &self.state.lock().unwrap().end {
            Some(End::Refused(status)) if status.code() == Code::Unimplemented => Lost::NoSuchMethod,
            Some(End::Refused(status)) => Lost::Fault(Fault::of(status, effect)),
            Some(End::Broken(why)) => Lost::Fault(Fault::silent(effect, why.clone())),
            None => unreachable!("a call waits as long as its stream is open"),
        }
    }

    fn answered(&self, answers: &mut Vec<CallResponse>) -> Result<(), End> {
        let mut state = self.state.lock().unwrap();
        for CallResponse { tag, answer } in answers.drain(..) {
            let never_sent =
                tag >= state.next_tag || state.queue.front().is_some_and(|first| first.tag <= tag);
            let (false, Some(answer)) = (never_sent, answer) else {
                return Err(End::Broken("the node answered a call that was never sent".into()));
            };
            if let Some(waiting) = state.waiting.remove(&tag) {
                // A caller that has given up needs no answer.
                let _ = waiting.send(answer);
            }
        }
        Ok(())
    }
}

/// Runs the stream until it ends, and then notifies the waiting calls.
async fn run_stream(shared: Arc<Shared>, channel: Channel) {
    // If the runtime drops this future early, that also ends the stream.
    let mut guard =
        EndGuard { shared: shared.clone(), end: End::Broken("the runtime of the connection ended".into()) };
    let requests = Requests { shared: shared.clone(), has_gathered: false };
    guard.end = match KvClient::new(channel).calls(requests).await {
        Ok(response) => listen(&shared, response.into_inner()).await,
        Err(status) => End::Refused(status),
    };
}

async fn listen(shared: &Shared, mut responses: Streaming<CallResponse>) -> End {
    let mut answers = Vec::new();
    loop {
        let ended = std::future::poll_fn(|cx| take_ready(&mut responses, &mut answers, cx)).await;
        if let Err(end) = shared.answered(&mut answers) {
            return end;
        }
        if let Some(end) = ended {
            return end;
        }
    }
}

/// Ready with at least one answer, or when the stream ends.
fn take_ready(
    responses: &mut Streaming<CallResponse>,
    answers: &mut Vec<CallResponse>,
    cx: &mut Context<'_>,
) -> Poll<Option<End>> {
    while answers.len() < CALLS_MAX {
        match Pin::new(&mut *responses).poll_next(cx) {
            Poll::Ready(Some(Ok(answer))) => answers.push(answer),
            Poll::Ready(Some(Err(status))) => {
                return Poll::Ready(Some(End::Broken(crate::fault::innermost(&status))));
            }
            Poll::Ready(None) => return Poll::Ready(Some(End::Broken("the node ended the stream".into()))),
            Poll::Pending if answers.is_empty() => return Poll::Pending,
            Poll::Pending => break,
        }
    }
    Poll::Ready(None)
}

struct EndGuard {
    shared: Arc<Shared>,
    end: End,
}

impl Drop for EndGuard {
    fn drop(&mut self) {
        let mut state = self.shared.state.lock().unwrap();
        state.end = Some(self.end.clone());
        state.waiting.clear();
    }
}

/// The requests that the connection takes and sends.
///
/// Several callers often get their answers together, and each then makes its next call. The connection is
/// woken by the first of these, and lets the others come before it takes any, so that all leave together.
struct Requests {
    shared: Arc<Shared>,
    /// Whether other callers have had their turn since the connection was woken.
    has_gathered: bool,
}

impl Stream for Requests {
    type Item = CallRequest;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<CallRequest>> {
        let Requests { shared, has_gathered } = self.get_mut();
        let mut state = shared.state.lock().unwrap();
        // By now the waiting callers have been notified that the remaining requests were not sent.
        if state.end.is_some() {
            return Poll::Ready(None);
        }
        if !*has_gathered && !state.queue.is_empty() && state.waiting.len() > 1 {
            *has_gathered = true;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        match state.queue.pop_front() {
            Some(request) => Poll::Ready(Some(request)),
            None if state.closed => Poll::Ready(None),
            None => {
                *has_gathered = false;
                state.connection = Some(cx.waker().clone());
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
    struct Woken(AtomicUsize);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn calls_that_follow_answers_leave_together_and_a_single_one_at_once() {
        let shared = Arc::new(Shared { state: Mutex::default(), permits: Semaphore::new(CALLS_MAX) });
        let mut requests = Requests { shared: shared.clone(), has_gathered: false };
        let woken = Arc::new(Woken::default());
        let waker = woken.clone().into();
        let mut take = || match Pin::new(&mut requests).poll_next(&mut Context::from_waker(&waker)) {
            Poll::Ready(request) => request.map(|request| request.tag),
            Poll::Pending => None,
        };
        let call = || shared.enqueue(Call::Get(GetRequest::default())).expect("the stream is open");

        assert_eq!(take(), None, "nobody calls");
        let first = call();
        assert_eq!(woken.0.load(Ordering::Relaxed), 1);
        assert_eq!(take(), Some(0), "nobody else can call");
        assert_eq!(take(), None);

        let second = call();
        assert_eq!(take(), None, "others may be about to call");
        assert_eq!(woken.0.load(Ordering::Relaxed), 3, "so it is asked again at once");
        let third = call();
        assert_eq!([take(), take(), take()], [Some(1), Some(2), None]);
        drop((first, second, third));
    }
}

//! Many small calls over one stream, as our own client library sends them.
//!
//! A stream is one future. The task that sends its responses polls it, and each poll takes requests, hands them
//! to the engine and turns replies into responses. So no request needs a task, a channel or a timer of its own;
//! requests that arrived together go to the engine together, and responses that are ready together leave in one
//! frame.
//!
//! Invariants:
//! - every call is answered once, with its tag; a stream ends only with no call in flight, unless the client has
//!   disconnected;
//! - while [`CALLS_MAX`] calls, or [`WRITES_MAX_BYTES`] of writes, are in flight, the stream is not read, and
//!   flow control holds the client back. A client that does not read its responses reaches this limit sooner or
//!   later, because an unread response counts as a call in flight;
//! - a read uses a read index that is requested after the read arrived: one for all reads that arrived together;
//! - a write without a reply by its deadline has an unknown outcome; a reply that comes later is dropped.

mod alarm;
mod reads;

use std::{
    cell::OnceCell,
    collections::{BTreeMap, VecDeque},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use node::{
    Error, Node,
    caller::Caller,
    engine::{ReplyTo, Request},
    error::{malformed, session_expired},
    requests::{
        READ_RETRY_PAUSE, WRITE_TIMEOUT, count_write, fate_unknown, member, refused, unconfirmed_write,
    },
};
use proto::v1::{
    CallRequest, CallResponse, DeleteResponse, ErrorDetail, SetResponse, call_request::Call,
    call_response::Answer,
};
use replica::{
    Command, Reply, WallTime,
    state::{ObjectOutcome, Outcome, bucket_of},
};
use store::batch;
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    task::JoinSet,
    time::{Instant, sleep},
};
use tokio_stream::Stream;
use tonic::{Status, Streaming};
use trust::Role;

use self::{
    alarm::Alarm,
    reads::{Read, Reads},
};
use super::messages::{self, Put};

/// Calls in flight on one stream, including responses that the client has not read.
const CALLS_MAX: usize = 1_024;
/// Bytes of keys and values on one stream that await their commit. Reading stops after the write that exceeds the
/// limit.
const WRITES_MAX_BYTES: usize = 1 << 20;
/// How late a deadline may be noticed.
const SWEEP_PERIOD: Duration = Duration::from_millis(250);
/// How long a stopping node keeps reading calls already in transit, to respond that they were not executed.
const FAREWELL: Duration = Duration::from_millis(100);

/// The responses to one client's stream of calls.
pub struct Calls {
    node: Arc<Node>,
    caller: Caller,
    /// `None` once the client has sent everything, or something that is not a call.
    requests: Option<Streaming<CallRequest>>,
    /// The error for something that was not a call, reported when the stream ends.
    broken: Option<Status>,
    /// The number of the latest request to the engine.
    next_number: u64,
    replies: UnboundedReceiver<(u64, Reply)>,
    /// Whether the engine has had time to produce more replies since the first one arrived.
    has_gathered: bool,
    reply_to: UnboundedSender<(u64, Reply)>,
    /// In the order of their deadlines.
    writes: BTreeMap<u64, Write>,
    writes_bytes: usize,
    /// Writes that did not fit into their buckets, while the reason is read from the state.
    not_fitting: JoinSet<(Write, Answer)>,
    reads: Reads,
    answers: VecDeque<CallResponse>,
    alarm: Alarm,
    /// Ready when a stopping node no longer reads calls.
    farewell: Pin<Box<dyn Future<Output = ()> + Send>>,
}

/// A write that waits for its commit.
struct Write {
    tag: u64,
    kind: Kind,
    /// Empty unless it may be in a bucket, whose trash and rules need it.
    key: Vec<u8>,
    /// Of the key and the value.
    bytes: usize,
    begun: Instant,
}

#[derive(Clone, Copy)]
enum Kind {
    Set,
    Delete,
}

/// Calls that arrived together.
struct Arrivals {
    now: Instant,
    /// The timestamp of their writes. Cached, because asking the kernel whether the clock is synchronized takes a
    /// system call.
    written: OnceCell<Option<WallTime>>,
    requests: Vec<Request>,
    reads: Vec<Read>,
}

impl Calls {
    pub fn new(node: Arc<Node>, caller: Caller, requests: Streaming<CallRequest>) -> Calls {
        let (reply_to, replies) = unbounded_channel();
        let farewell = {
            let node = node.clone();
            Box::pin(async move {
                node.stopped().await;
                sleep(FAREWELL).await;
            })
        };
        Calls {
            reads: Reads::default(),
            node,
            caller,
            requests: Some(requests),
            broken: None,
            next_number: 0,
            replies,
            has_gathered: false,
            reply_to,
            writes: BTreeMap::new(),
            writes_bytes: 0,
            not_fitting: JoinSet::new(),
            answers: VecDeque::new(),
            alarm: Alarm::new(),
            farewell,
        }
    }

    fn in_flight(&self) -> usize {
        self.writes.len() + self.not_fitting.len() + self.reads.len() + self.answers.len()
    }

    fn take_requests(&mut self, cx: &mut Context<'_>) {
        let mut arrivals = Arrivals {
            now: Instant::now(),
            written: OnceCell::new(),
            requests: Vec::new(),
            reads: Vec::new(),
        };
        while self.in_flight() + arrivals.reads.len() < CALLS_MAX && self.writes_bytes < WRITES_MAX_BYTES {
            let Some(requests) = &mut self.requests else { break };
            match Pin::new(requests).poll_next(cx) {
                Poll::Pending => break,
                Poll::Ready(Some(Ok(request))) => self.take(request, &mut arrivals),
                Poll::Ready(ended) => {
                    self.requests = None;
                    self.broken = ended.and_then(Result::err);
                }
            }
        }
        let Arrivals { requests, reads, .. } = arrivals;
        self.hand_over(requests, reads);
    }

    fn take(&mut self, CallRequest { tag, call }: CallRequest, arrivals: &mut Arrivals) {
        let taken = member(&self.node).and_then(|_| self.allowed(call.as_ref())).and_then(|()| match call {
            Some(Call::Set(request)) => {
                let bytes = request.key.len() + request.value.len();
                let write =
                    Write { tag, kind: Kind::Set, key: in_bucket(&request.key), bytes, begun: arrivals.now };
                let written = *arrivals.written.get_or_init(|| self.node.features().time_of_write());
                let mtime_ns = request.mtime_ns;
                messages::set(request).map(|(Put { key, condition, session }, value)| {
                    let command = batch::set(&self.node, key, value, condition, session, written, mtime_ns);
                    let command = batch::signed(&self.node, &self.caller, &write.key, written, command);
                    self.write(write, command, arrivals)
                })
            }
            Some(Call::Delete(request)) => {
                let bytes = request.key.len();
                let write = Write {
                    tag,
                    kind: Kind::Delete,
                    key: in_bucket(&request.key),
                    bytes,
                    begun: arrivals.now,
                };
                let at = *arrivals.written.get_or_init(|| self.node.features().time_of_write());
                messages::delete(request).map(|Put { key, condition, session }| {
                    let command = batch::delete(key, condition, session);
                    let command = batch::signed(&self.node, &self.caller, &write.key, at, command);
                    self.write(write, command, arrivals)
                })
            }
            Some(Call::Get(request)) => messages::key(&request.key).map(|key| {
                arrivals.reads.push(Read { tag, key, begun: arrivals.now, refusal: None });
            }),
            None => Err(malformed("a call of a kind that this node does not know")),
        });
        if let Err(error) = taken {
            self.answers.push_back(failed(tag, error));
        }
    }

    fn allowed(&self, call: Option<&Call>) -> Result<(), Error> {
        match call {
            Some(Call::Set(request)) => {
                let allowed = self.caller.may(Role::Write, Some(&request.key));
                allowed.inspect_err(|error| self.note_refusal(&request.key, error.detail()))
            }
            Some(Call::Delete(request)) => self.caller.may(Role::Write, Some(&request.key)),
            Some(Call::Get(request)) => self.caller.may(Role::Read, Some(&request.key)),
            None => Ok(()),
        }
    }

    /// A camera's small pictures come this way.
    fn note_refusal(&self, key: &[u8], error: &ErrorDetail) {
        store::note_failed_call(&self.node, &store::Principal::Caller(self.caller.clone()), key, error);
    }

    fn write(&mut self, write: Write, command: Command, arrivals: &mut Arrivals) {
        let (number, reply) = self.number();
        self.writes_bytes += write.bytes;
        self.writes.insert(number, write);
        arrivals.requests.push(Request::Write { command, acks: None, login: self.caller.login(), reply });
    }

    fn number(&mut self) -> (u64, ReplyTo) {
        self.next_number += 1;
        (self.next_number, ReplyTo::Queue(self.next_number, self.reply_to.clone()))
    }

    /// Hands the engine what arrived together, with a single request for all reads.
    fn hand_over(&mut self, mut requests: Vec<Request>, reads: Vec<Read>) {
        if !reads.is_empty() {
            let (number, reply) = self.number();
            self.reads.ask(number, reads);
            requests.push(Request::Read { reply });
        }
        if !requests.is_empty() {
            let member = self.node.member().expect("only a member takes calls");
            member.engine.inbox().requests(requests);
        }
    }

    fn take_replies(&mut self, cx: &mut Context<'_>) {
        while let Poll::Ready(Some((number, reply))) = self.replies.poll_recv(cx) {
            match self.writes.remove(&number) {
                Some(write) => {
                    self.writes_bytes -= write.bytes;
                    if let Reply::Written(Outcome::Object(ObjectOutcome::BucketFull)) = reply {
                        self.not_fitting.spawn(not_fitting(self.node.clone(), write));
                    } else {
                        self.answer_write(&write, wrote(&self.node, write.kind, reply));
                    }
                }
                None => match reply {
                    Reply::ReadNow => self.reads.confirmed(number),
                    Reply::NotExecuted(failure) => self.reads.refused(number, failure),
                    // A reply to a write whose deadline has passed.
                    _ => {}
                },
            }
        }
        while let Poll::Ready(Some(explained)) = self.not_fitting.poll_join_next(cx) {
            // A task is cancelled only when the process ends.
            let Ok((write, answer)) = explained else { continue };
            self.answer_write(&write, answer);
        }
    }

    fn answer_write(&mut self, write: &Write, answer: Answer) {
        let error = if let Answer::Error(error) = &answer { Some(error) } else { None };
        count_write(&self.node, write.begun, error);
        if let (Kind::Set, Some(error)) = (write.kind, error) {
            self.note_refusal(&write.key, error);
        }
        self.answers.push_back(CallResponse { tag: write.tag, answer: Some(answer) });
    }

    /// Fails calls whose deadline has passed and retries refused reads. The alarm is set only while calls are in
    /// flight.
    fn pass_time(&mut self, cx: &mut Context<'_>) {
        if self.alarm.has_rung(cx) {
            self.expire(Instant::now());
            let again = self.reads.take_refused();
            self.hand_over(Vec::new(), again);
        }
        if self.in_flight() > 0 {
            let pause = if self.reads.has_refused() { READ_RETRY_PAUSE } else { SWEEP_PERIOD };
            self.alarm.ring_within(pause, cx);
        }
    }

    fn expire(&mut self, now: Instant) {
        while let Some(write) =
            self.writes.first_entry().filter(|write| write.get().begun + WRITE_TIMEOUT <= now)
        {
            let write = write.remove();
            self.writes_bytes -= write.bytes;
            self.answer_write(&write, Answer::Error(unconfirmed_write().into()));
        }
        self.reads.expire(now, &self.node, &mut self.answers);
    }

    fn has_ended(&mut self, cx: &mut Context<'_>) -> bool {
        self.in_flight() == 0 && (self.requests.is_none() || self.farewell.as_mut().poll(cx).is_ready())
    }
}

impl Stream for Calls {
    type Item = Result<CallResponse, Status>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let calls = self.get_mut();
        if calls.answers.is_empty() {
            // The engine wakes this task with the first reply. Yield once, so that further replies are sent with it.
            if !calls.has_gathered && calls.in_flight() > 1 && !calls.replies.is_empty() {
                calls.has_gathered = true;
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            calls.take_requests(cx);
            calls.take_replies(cx);
            calls.reads.look(cx, &calls.node, &mut calls.answers);
            calls.pass_time(cx);
        }
        match calls.answers.pop_front() {
            Some(answer) => Poll::Ready(Some(Ok(answer))),
            None if calls.has_ended(cx) => Poll::Ready(calls.broken.take().map(Err)),
            None => {
                calls.has_gathered = false;
                Poll::Pending
            }
        }
    }
}

fn in_bucket(key: &[u8]) -> Vec<u8> {
    bucket_of(key).map_or_else(Vec::new, |_| key.to_vec())
}

fn wrote(node: &Node, kind: Kind, reply: Reply) -> Answer {
    match (reply, kind) {
        (Reply::Written(Outcome::Expired { index }), _) => Answer::Error(session_expired(index).into()),
        (Reply::Unknown, _) => Answer::Error(fate_unknown().into()),
        (Reply::Written(outcome), kind) => match (messages::written(batch::result(outcome)), kind) {
            (Ok((result, meta)), Kind::Set) => Answer::Set(SetResponse { result, meta }),
            (Ok((result, meta)), Kind::Delete) => Answer::Delete(DeleteResponse { result, meta }),
            (Err(error), _) => Answer::Error(error.into()),
        },
        (Reply::NotExecuted(failure), _) => Answer::Error(refused(node, failure).into()),
        _ => unreachable!("a write is not answered as anything else"),
    }
}

async fn not_fitting(node: Arc<Node>, write: Write) -> (Write, Answer) {
    let error = batch::why_not_fitting(&node, &write.key, (write.bytes - write.key.len()) as u64).await;
    (write, Answer::Error(messages::failure(error).into()))
}

fn failed(tag: u64, error: Error) -> CallResponse {
    CallResponse { tag, answer: Some(Answer::Error(error.into())) }
}

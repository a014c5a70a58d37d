//! `Kv.Calls`: many small sets, gets and deletes over one stream, as our own client library sends them.
//!
//! This is a second path for writes. The unary calls in `kv` go through a `store::Handle`; these are
//! authorized here, and writes go straight to the *engine*, which drives Raft. The client identifies a call by
//! its *tag*, and the stream identifies its requests to the engine by *number*.
//!
//! A stream is one future. The task that sends its responses polls it, and each poll takes requests, hands
//! them to the engine and turns replies into responses. So no request needs a task or a timer of its
//! own; requests that arrived together go to the engine together, and responses that are ready together
//! leave in one frame.
//!
//! Invariants:
//! - every call is answered once, with its tag; a stream ends only with no call in flight, unless the client
//!   has disconnected;
//! - while [`CALLS_MAX`] calls, or [`WRITES_MAX_BYTES`] of writes, are in flight, the stream is not read, and
//!   flow control holds the client back. A client that does not read its responses reaches this limit sooner
//!   or later, because an unread response counts as a call in flight;
//! - a read uses a read index that is requested after the read arrived: one for all reads that arrived
//!   together;
//! - a write without a reply by its deadline has an unknown outcome; a reply that comes later is dropped.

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
    access::security::caller::Caller,
    engine::{
        ReplyTo, Request,
        requests::{WRITE_TIMEOUT, count_write, fate_unknown, member, refused, unconfirmed_write},
    },
    error::{malformed, session_expired},
};
use proto::v1::{
    CallRequest, CallResponse, DeleteResponse, ErrorDetail, SetResponse, call_request::Call,
    call_response::Answer,
};
use replica::{
    Command, Reply, WallTime,
    state::{ObjectOutcome, Outcome, bucket_of},
};
use store::{Store, batch};
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    task::JoinSet,
    time::{Instant, Sleep, sleep},
};
use tokio_stream::Stream;
use tonic::{Status, Streaming};
use trust::Role;

use self::reads::{PendingRead, PendingReads, ReadBatch};
use super::convert::{self, WriteTarget};

/// The most calls in flight on one stream, including responses that the client has not read.
const CALLS_MAX: usize = 1_024;
/// The limit on the bytes of keys and values on one stream that await their commit. Reading stops after the
/// write that reaches it.
const WRITES_MAX_BYTES: usize = 1 << 20;
/// How often the deadlines of writes are checked, and so how late one may be noticed.
const SWEEP_PERIOD: Duration = Duration::from_millis(250);
/// How long a stopping node keeps reading calls already in transit, to respond that they were not executed.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(100);

/// The responses to one client's stream of calls.
pub struct BatchedCalls {
    node: Arc<Node>,
    store: Store,
    caller: Caller,
    /// The client's calls; `None` once their stream has ended or failed.
    requests: Option<Streaming<CallRequest>>,
    /// The error with which `requests` failed. It is reported after all earlier calls have been answered.
    stream_error: Option<Status>,
    /// The number of the latest request to the engine.
    last_number: u64,
    /// The engine's replies, each with the number of its request.
    replies: UnboundedReceiver<(u64, Reply)>,
    /// Whether the task has already yielded, to let the engine add more replies to the first one.
    has_yielded: bool,
    reply_to: UnboundedSender<(u64, Reply)>,
    /// The writes that await a reply, by number, which is also the order of their deadlines.
    writes: BTreeMap<u64, PendingWrite>,
    writes_bytes: usize,
    /// The tasks that read from the state why a write did not fit into its bucket.
    bucket_full_writes: JoinSet<(PendingWrite, Answer)>,
    reads: PendingReads,
    /// The responses that are ready to be sent.
    answers: VecDeque<CallResponse>,
    /// Fires for the next check of the deadlines. It is polled only while writes are in flight.
    sweep_timer: Pin<Box<Sleep>>,
    /// Ready when a stopping node no longer reads calls.
    shutdown_grace: Pin<Box<dyn Future<Output = ()> + Send>>,
}

/// A write that waits for its commit.
struct PendingWrite {
    tag: u64,
    kind: WriteKind,
    /// The key, if it may be in a bucket, whose trash and rules need it; otherwise empty.
    key: Vec<u8>,
    /// The size of the key plus that of the value.
    bytes: usize,
    started_at: Instant,
    camera_picture: Option<batch::CameraPicture>,
}

#[derive(Clone, Copy)]
enum WriteKind {
    Set,
    Delete,
}

/// Calls that arrived together.
struct CallBatch {
    now: Instant,
    /// The timestamp of their writes. Cached, because asking the kernel whether the clock is synchronized takes
    /// a system call.
    write_time: OnceCell<WallTime>,
    /// The writes, as requests to the engine.
    requests: Vec<Request>,
    reads: ReadBatch,
}

impl BatchedCalls {
    pub fn new(store: Store, caller: Caller, requests: Streaming<CallRequest>) -> BatchedCalls {
        let node = store.node().clone();
        let (reply_to, replies) = unbounded_channel();
        let shutdown_grace = {
            let node = node.clone();
            Box::pin(async move {
                node.stopped().await;
                sleep(SHUTDOWN_GRACE).await;
            })
        };

        BatchedCalls {
            reads: PendingReads::default(),
            node,
            store,
            caller,
            requests: Some(requests),
            stream_error: None,
            last_number: 0,
            replies,
            has_yielded: false,
            reply_to,
            writes: BTreeMap::new(),
            writes_bytes: 0,
            bucket_full_writes: JoinSet::new(),
            answers: VecDeque::new(),
            sweep_timer: Box::pin(sleep(SWEEP_PERIOD)),
            shutdown_grace,
        }
    }

    /// Returns the number of calls that have been read, and whose responses have not been sent.
    fn in_flight(&self) -> usize {
        self.writes.len() + self.bucket_full_writes.len() + self.reads.len() + self.answers.len()
    }

    /// Reads the calls that have arrived, as far as the limits allow, and submits them as one batch.
    fn poll_requests(&mut self, cx: &mut Context<'_>) {
        let mut call_batch = CallBatch {
            now: Instant::now(),
            write_time: OnceCell::new(),
            requests: Vec::new(),
            reads: Vec::new(),
        };

        while self.in_flight() + call_batch.reads.len() < CALLS_MAX && self.writes_bytes < WRITES_MAX_BYTES {
            let Some(requests) = &mut self.requests else { break };
            match Pin::new(requests).poll_next(cx) {
                Poll::Pending => break,
                Poll::Ready(Some(Ok(CallRequest { tag, call }))) => {
                    if let Err(error) = self.accept_call(tag, call, &mut call_batch) {
                        self.answers.push_back(error_response(tag, error));
                    }
                }
                Poll::Ready(end) => {
                    self.requests = None;
                    self.stream_error = end.and_then(Result::err);
                }
            }
        }

        let CallBatch { requests, reads, .. } = call_batch;
        if !reads.is_empty() {
            self.reads.add(self.node.clone(), reads);
        }
        if !requests.is_empty() {
            let member = self.node.member().expect("only a member takes calls");
            member.engine.inbox().requests(requests);
        }
    }

    /// Authorizes and parses one call, and adds it to the batch. An error fails only this call.
    fn accept_call(&mut self, tag: u64, call: Option<Call>, call_batch: &mut CallBatch) -> Result<(), Error> {
        member(&self.node)?;
        self.authorize(call.as_ref())?;

        let started_at = call_batch.now;
        match call {
            Some(Call::Set(request)) => {
                let write = PendingWrite {
                    tag,
                    kind: WriteKind::Set,
                    key: key_if_in_bucket(&request.key),
                    bytes: request.key.len() + request.value.len(),
                    camera_picture: None,
                    started_at,
                };
                let time = *call_batch.write_time.get_or_init(store::now);
                let mtime_ns = request.mtime_ns;

                let (WriteTarget { key, condition, session }, value) = convert::parse_set(request)?;
                let command = batch::set(&self.node, key, value, condition, session, time, mtime_ns);
                let command = batch::with_origin(&self.caller, &write.key, time, command);
                self.queue_write(write, command, call_batch);
            }
            Some(Call::Delete(request)) => {
                let write = PendingWrite {
                    tag,
                    kind: WriteKind::Delete,
                    key: key_if_in_bucket(&request.key),
                    bytes: request.key.len(),
                    camera_picture: None,
                    started_at,
                };
                let time = *call_batch.write_time.get_or_init(store::now);

                let (WriteTarget { key, condition, session }, moved_to) = convert::parse_delete(request)?;
                let command = batch::delete(key, condition, moved_to, session);
                let command = batch::with_origin(&self.caller, &write.key, time, command);
                self.queue_write(write, command, call_batch);
            }
            Some(Call::Get(request)) => {
                let key = convert::parse_key(&request.key)?;
                call_batch.reads.push((PendingRead { tag, started_at }, key));
            }
            None => return Err(malformed("a call of a kind that this node does not know")),
        }
        Ok(())
    }

    /// Checks that the caller may access the call's key, and records a refused `Set`.
    fn authorize(&self, call: Option<&Call>) -> Result<(), Error> {
        match call {
            Some(Call::Set(request)) => {
                let allowed = self.caller.may(Role::Write, Some(&request.key));
                allowed.inspect_err(|error| self.record_refusal(&request.key, error.detail()))
            }
            Some(Call::Delete(request)) => self.caller.may(Role::Write, Some(&request.key)),
            Some(Call::Get(request)) => self.caller.may(Role::Read, Some(&request.key)),
            None => Ok(()),
        }
    }

    /// Counts a failed `Set` for the alert about refused cameras, whose small pictures take this path.
    fn record_refusal(&self, key: &[u8], error: &ErrorDetail) {
        store::record_failed_call(&self.node, &store::Principal::Caller(self.caller.clone()), key, error);
    }

    /// Registers a write as pending, and adds its command to the batch.
    fn queue_write(&mut self, write: PendingWrite, command: Command, call_batch: &mut CallBatch) {
        self.last_number += 1;
        let number = self.last_number;
        let reply = ReplyTo::Queue(number, self.reply_to.clone());

        self.writes_bytes += write.bytes;
        let camera_picture = batch::camera_picture(&self.caller, &command);
        self.writes.insert(number, PendingWrite { camera_picture, ..write });
        call_batch.requests.push(Request::Write { command, acks: None, login: self.caller.login(), reply });
    }

    /// Answers the writes to which the engine has replied.
    fn poll_replies(&mut self, cx: &mut Context<'_>) {
        while let Poll::Ready(Some((number, reply))) = self.replies.poll_recv(cx) {
            // A write whose deadline has passed is answered already.
            let Some(write) = self.writes.remove(&number) else { continue };
            self.writes_bytes -= write.bytes;
            if let Reply::Written(Outcome::Object(ObjectOutcome::BucketFull)) = reply {
                self.bucket_full_writes.spawn(explain_bucket_full(self.node.clone(), write));
            } else {
                let answer = write_response(&self.node, write.kind, reply);
                self.answer_write(write, answer);
            }
        }

        while let Poll::Ready(Some(result)) = self.bucket_full_writes.poll_join_next(cx) {
            // A task is cancelled only when the process ends.
            let Ok((write, answer)) = result else { continue };
            self.answer_write(write, answer);
        }
    }

    /// Counts a finished write in the metrics, and queues its response.
    fn answer_write(&mut self, write: PendingWrite, answer: Answer) {
        let error = if let Answer::Error(error) = &answer { Some(error) } else { None };
        count_write(&self.node, write.started_at, error);
        if let (WriteKind::Set, Some(error)) = (write.kind, error) {
            self.record_refusal(&write.key, error);
        }
        if let (Some(picture), None) = (write.camera_picture, error) {
            picture.announce(&self.node);
        }
        self.answers.push_back(CallResponse { tag: write.tag, answer: Some(answer) });
    }

    /// Checks the deadlines regularly, while writes are in flight.
    fn poll_deadlines(&mut self, cx: &mut Context<'_>) {
        while !self.writes.is_empty() && self.sweep_timer.as_mut().poll(cx).is_ready() {
            let now = Instant::now();
            self.expire(now);
            self.sweep_timer.as_mut().reset(now + SWEEP_PERIOD);
        }
    }

    /// Fails the writes whose deadline has passed.
    fn expire(&mut self, now: Instant) {
        while let Some(write) =
            self.writes.first_entry().filter(|write| write.get().started_at + WRITE_TIMEOUT <= now)
        {
            let write = write.remove();
            self.writes_bytes -= write.bytes;
            self.answer_write(write, Answer::Error(unconfirmed_write().into()));
        }
    }

    /// Returns whether the stream is over: no call is in flight, and the client has finished or the node is
    /// stopping.
    fn poll_ended(&mut self, cx: &mut Context<'_>) -> bool {
        self.in_flight() == 0 && (self.requests.is_none() || self.shutdown_grace.as_mut().poll(cx).is_ready())
    }
}

impl Stream for BatchedCalls {
    type Item = Result<CallResponse, Status>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let calls = self.get_mut();
        if calls.answers.is_empty() {
            // The engine wakes this task with the first reply. Yield once, so that further replies are sent
            // with it.
            if !calls.has_yielded && calls.in_flight() > 1 && !calls.replies.is_empty() {
                calls.has_yielded = true;
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }

            calls.poll_requests(cx);
            calls.poll_replies(cx);
            calls.reads.poll(cx, &calls.store, &mut calls.answers);
            calls.poll_deadlines(cx);
        }

        match calls.answers.pop_front() {
            Some(answer) => Poll::Ready(Some(Ok(answer))),
            None if calls.poll_ended(cx) => Poll::Ready(calls.stream_error.take().map(Err)),
            None => {
                calls.has_yielded = false;
                Poll::Pending
            }
        }
    }
}

/// Copies a key that may be in a bucket. Returns an empty vector for any other key.
fn key_if_in_bucket(key: &[u8]) -> Vec<u8> {
    if bucket_of(key).is_some() { key.to_vec() } else { Vec::new() }
}

/// Converts the engine's reply to a write into the answer for the client.
fn write_response(node: &Node, kind: WriteKind, reply: Reply) -> Answer {
    match (reply, kind) {
        (Reply::Written(Outcome::Expired { index }), _) => Answer::Error(session_expired(index).into()),
        (Reply::Unknown, _) => Answer::Error(fate_unknown().into()),
        (Reply::Written(outcome), kind) => match (convert::write_result(batch::result(outcome)), kind) {
            (Ok((result, meta)), WriteKind::Set) => Answer::Set(SetResponse { result, meta }),
            (Ok((result, meta)), WriteKind::Delete) => Answer::Delete(DeleteResponse { result, meta }),
            (Err(error), _) => Answer::Error(error.into()),
        },
        (Reply::NotExecuted(failure), _) => Answer::Error(refused(node, failure).into()),
        _ => unreachable!("a write is not answered as anything else"),
    }
}

/// Finds the error for a write that did not fit: its bucket is full for now, or the value can never fit.
async fn explain_bucket_full(node: Arc<Node>, write: PendingWrite) -> (PendingWrite, Answer) {
    let error = batch::why_not_fitting(&node, &write.key, (write.bytes - write.key.len()) as u64).await;
    (write, Answer::Error(convert::api_error(error).into()))
}

fn error_response(tag: u64, error: Error) -> CallResponse {
    CallResponse { tag, answer: Some(Answer::Error(error.into())) }
}

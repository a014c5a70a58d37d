//! The engine's queues, and which thread runs the engine.
//!
//! A thread that delivers input runs the engine itself, unless another thread is already running it. So the
//! response to a lone client never waits for a thread switch. Under load, batching is better: requests then wait
//! until the runtime has nothing else to do. The engine's own thread drives the ticks.
//!
//! There are three queues, so that a flood of one kind cannot displace another:
//! - results of the engine's own work, bounded by that work;
//! - messages from peers: when the queue is full, new ones are dropped, which Raft treats as message loss;
//! - requests from clients: when the queue is full, new ones are refused as overloaded.

use std::{
    sync::{
        Arc, Condvar, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Instant,
};

use raft::Envelope;
use replica::{BlobAcks, Command, Failure, Input, Reply};
use tokio::{
    runtime,
    sync::{mpsc::UnboundedSender, oneshot},
    task::yield_now,
};

use super::Watchdog;

/// Limit on the waiting messages of all peers together. The leader's window per peer keeps
/// their size within a few MiB.
const MESSAGES_MAX: usize = 4_096;

/// With more requests in flight than this, new ones are batched.
const QUIET_REQUESTS_MAX: usize = 8;
/// Iterations that another thread runs before it leaves the rest to the engine's own thread.
const ITERATIONS_MAX: usize = 4;

/// A client's request and where to send the reply. The leader refuses it if its `login` is revoked.
// Most requests are writes, so shrinking the other variants would save nothing.
#[allow(clippy::large_enum_variant)]
#[derive(Debug)]
pub enum Request {
    Write { command: Command, acks: Option<BlobAcks>, login: Option<u64>, reply: ReplyTo },
    Read { reply: ReplyTo },
    Change { change: raft::Change, login: Option<u64>, reply: ReplyTo },
    Transfer { to: Option<raft::NodeId>, login: Option<u64>, reply: ReplyTo },
    Compact { reply: ReplyTo },
}

/// Where to send the reply to a request.
#[derive(Debug)]
pub enum ReplyTo {
    /// To a caller that waits for this one reply.
    Once(oneshot::Sender<Reply>),
    /// To a queue shared by many requests, tagged with the caller's number for this one. The queue is unbounded:
    /// each request has one reply, and the caller limits its requests.
    Queue(u64, UnboundedSender<(u64, Reply)>),
}

impl ReplyTo {
    /// Sends the reply without blocking. It is dropped if the client is gone.
    pub fn send(self, reply: Reply) {
        match self {
            ReplyTo::Once(waiting) => {
                let _ = waiting.send(reply);
            }
            ReplyTo::Queue(number, queue) => {
                let _ = queue.send((number, reply));
            }
        }
    }
}

impl Request {
    pub(super) fn login(&self) -> Option<u64> {
        match self {
            Request::Write { login, .. }
            | Request::Change { login, .. }
            | Request::Transfer { login, .. } => *login,
            Request::Read { .. } | Request::Compact { .. } => None,
        }
    }

    /// Replies to a request that was not accepted.
    pub fn refuse(self, failure: Failure) {
        let (Request::Write { reply, .. }
        | Request::Read { reply }
        | Request::Change { reply, .. }
        | Request::Transfer { reply, .. }
        | Request::Compact { reply }) = self;
        reply.send(Reply::NotExecuted(failure));
    }
}

/// The queued input that the engine's next iteration takes.
#[derive(Debug, Default)]
pub struct PendingInput {
    /// Results of work that the engine asked for.
    pub completions: Vec<Input>,
    pub messages: Vec<Envelope>,
    pub requests: Vec<Request>,
    pub stop: bool,
}

/// The engine, as the inbox runs it. The engine's disk threads deliver their results to the inbox, so the inbox
/// does not know them.
pub(super) trait MainLoop: Send {
    /// Runs one iteration: feeds the queued input and the elapsed ticks to the replica, and carries out its
    /// effects.
    fn run_once(&mut self, pending: PendingInput);

    /// The time of the next iteration, if no input arrives before it.
    fn wake_at(&self) -> Instant;

    /// The number of requests awaiting a reply.
    fn in_flight(&self) -> usize;

    /// Waits until the threads that do the disk work have finished.
    fn end(self: Box<Self>);
}

/// The engine's input queues. Adding input may run the engine on the calling thread.
pub struct Inbox {
    pending: Mutex<PendingInput>,
    /// Wakes the engine's own thread.
    arrived: Condvar,
    /// Whether the engine's own thread has to run although there is no input. It changes only while `pending` is locked.
    is_woken: AtomicBool,
    requests_max: usize,
    /// The engine, run by whichever thread has input for it. `None` before it starts and after it ends.
    engine: Mutex<Option<Box<dyn MainLoop>>>,
    /// Requests still awaiting a reply after the last iteration.
    in_flight: AtomicUsize,
}

/// The client queue is full; the request was not accepted.
#[derive(Debug)]
pub struct QueueFull;

impl Inbox {
    pub fn new(requests_max: usize) -> Inbox {
        Inbox {
            pending: Mutex::default(),
            arrived: Condvar::new(),
            is_woken: AtomicBool::new(false),
            requests_max,
            engine: Mutex::new(None),
            in_flight: AtomicUsize::new(0),
        }
    }

    /// Delivers results of work that the engine asked for.
    pub fn complete(&self, inputs: impl IntoIterator<Item = Input>) {
        self.pending.lock().unwrap().completions.extend(inputs);
        self.try_run();
    }

    /// Delivers messages from peers. Those that do not fit into the queue are dropped.
    pub fn deliver(&self, messages: impl IntoIterator<Item = Envelope>) {
        let mut pending = self.pending.lock().unwrap();
        let capacity = MESSAGES_MAX.saturating_sub(pending.messages.len());
        pending.messages.extend(messages.into_iter().take(capacity));
        drop(pending);
        self.try_run();
    }

    /// Queues a client's request. If the queue is full, the request is dropped without a reply.
    pub fn request(self: &Arc<Self>, request: Request) -> Result<(), QueueFull> {
        let mut pending = self.pending.lock().unwrap();
        if pending.requests.len() >= self.requests_max {
            return Err(QueueFull);
        }

        // Only the first request in the queue has to make the engine run.
        let is_first = pending.requests.is_empty();
        pending.requests.push(request);
        drop(pending);
        if is_first {
            self.try_run_if_quiet();
        }
        Ok(())
    }

    /// Queues several requests at once. Those that do not fit are refused as overloaded.
    pub fn requests(self: &Arc<Self>, mut batch: Vec<Request>) {
        let mut pending = self.pending.lock().unwrap();
        let is_first = pending.requests.is_empty();
        let capacity = self.requests_max.saturating_sub(pending.requests.len());
        let overflow = batch.split_off(capacity.min(batch.len()));
        pending.requests.append(&mut batch);
        drop(pending);

        for request in overflow {
            request.refuse(Failure::Overloaded);
        }
        if is_first {
            self.try_run_if_quiet();
        }
    }

    /// Ends the sleep of the engine's own thread.
    pub fn wake(&self) {
        let pending = self.pending.lock().unwrap();
        self.is_woken.store(true, Ordering::Relaxed);
        drop(pending);
        self.arrived.notify_one();
    }

    /// Signals the engine to stop.
    pub fn stop(&self) {
        self.pending.lock().unwrap().stop = true;
        self.arrived.notify_one();
    }

    /// Runs the engine on this thread if few requests are in flight. Otherwise a task runs it once the requests
    /// that have already arrived are queued, which costs less than waking the engine's own thread.
    fn try_run_if_quiet(self: &Arc<Self>) {
        match runtime::Handle::try_current() {
            Ok(runtime) if self.in_flight.load(Ordering::Relaxed) > QUIET_REQUESTS_MAX => {
                let inbox = self.clone();
                runtime.spawn(async move {
                    yield_now().await;
                    inbox.try_run();
                });
            }
            _ => self.try_run(),
        }
    }

    /// Runs the engine on this thread, unless another thread is running it: that one rechecks the queues before
    /// it returns.
    fn try_run(&self) {
        for _ in 0..ITERATIONS_MAX {
            {
                let Ok(mut engine) = self.engine.try_lock() else { return };
                let Some(engine) = engine.as_deref_mut() else { return };
                let planned_wake_at = engine.wake_at();
                if !self.run_once(engine) {
                    return;
                }
                // The engine's own thread would sleep past the new, earlier deadline.
                if engine.wake_at() < planned_wake_at {
                    self.wake();
                }
            }

            // Input that arrived during this iteration was left to this thread.
            if self.pending.lock().unwrap().is_empty() {
                return;
            }
        }

        self.arrived.notify_one();
    }

    /// Runs one iteration. Returns whether the engine is still running.
    fn run_once(&self, engine: &mut dyn MainLoop) -> bool {
        let pending = {
            let mut pending = self.pending.lock().unwrap();
            if pending.stop {
                return false;
            }
            std::mem::take(&mut *pending)
        };

        engine.run_once(pending);
        self.in_flight.store(engine.in_flight(), Ordering::Relaxed);
        true
    }

    /// Runs the engine until it is stopped. This is the body of the engine's own thread.
    pub(super) fn run(&self, engine: Box<dyn MainLoop>, watchdog: &Watchdog) {
        let mut wake_at = engine.wake_at();
        *self.engine.lock().unwrap() = Some(engine);

        loop {
            self.wait(wake_at);
            watchdog.begin_step();

            let mut engine = self.engine.lock().unwrap();
            let running = engine.as_deref_mut().expect("only this thread ends it");
            if self.run_once(running) {
                wake_at = running.wake_at();
            } else {
                let stopped_engine = engine.take().expect("only this thread ends it");
                drop(engine);
                // Dropping the queued requests fails their callers at once.
                drop(std::mem::take(&mut *self.pending.lock().unwrap()));
                stopped_engine.end();
                return;
            }
        }
    }

    /// Waits for input, at most until `until`.
    fn wait(&self, until: Instant) {
        let pending = self.pending.lock().unwrap();
        let timeout = until.saturating_duration_since(Instant::now());
        let is_idle =
            |pending: &mut PendingInput| !self.is_woken.swap(false, Ordering::Relaxed) && pending.is_empty();
        drop(self.arrived.wait_timeout_while(pending, timeout, is_idle).unwrap());
    }
}

impl PendingInput {
    fn is_empty(&self) -> bool {
        self.completions.is_empty() && self.messages.is_empty() && self.requests.is_empty() && !self.stop
    }
}

#[cfg(test)]
mod tests {
    use raft::{Message, NodeId, Term};
    use tokio::sync::mpsc::unbounded_channel;

    use super::*;

    #[test]
    fn exactly_so_many_requests_wait_and_the_next_is_refused_at_once() {
        let inbox = Arc::new(Inbox::new(3));
        let (answers, mut answered) = unbounded_channel();
        let read = |number| Request::Read { reply: ReplyTo::Queue(number, answers.clone()) };
        inbox.request(read(1)).unwrap();
        inbox.requests(vec![read(2), read(3), read(4)]);
        let (number, reply) = answered.try_recv().unwrap();
        assert_eq!(number, 4);
        assert!(matches!(reply, Reply::NotExecuted(Failure::Overloaded)));
        assert!(inbox.request(read(5)).is_err());

        let pending = std::mem::take(&mut *inbox.pending.lock().unwrap());
        assert_eq!(pending.requests.len(), 3);
        inbox.request(read(6)).expect("there is space again");
    }

    #[test]
    fn peers_and_clients_have_separate_limits() {
        let inbox = Arc::new(Inbox::new(1));
        let (answers, _answered) = unbounded_channel();
        inbox.requests(
            (0..10).map(|number| Request::Read { reply: ReplyTo::Queue(number, answers.clone()) }).collect(),
        );
        let message =
            Envelope { from: NodeId(2), to: NodeId(1), term: Term(1), message: Message::TimeoutNow };
        inbox.deliver(std::iter::repeat_n(message, MESSAGES_MAX + 1));
        let pending = std::mem::take(&mut *inbox.pending.lock().unwrap());
        assert_eq!((pending.requests.len(), pending.messages.len()), (1, MESSAGES_MAX));
    }
}

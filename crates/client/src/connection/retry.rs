//! Tries one node after another until one executes the request or time runs out.
//!
//! A round tries every known address once. A node that is named as the leader is tried next. Between rounds
//! there is a short random pause.
//!
//! A request that may have been executed is sent again only if it can be repeated: a read, an idempotent
//! change, or a write that carries a session. Once the outcome of an attempt is unknown, only an answer
//! settles it. If a later attempt is refused, or finds the session forgotten, this says nothing about the
//! earlier one, which may still wait in some node's log.
//!
//! The last part of the time is reserved for the *diagnosis*, a survey of the nodes, because "timed out" does
//! not help the user. For the same reason, a timeout does not replace an earlier, more informative failure.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use discovery::Peer;
use proto::v1::{Outcome, Reason};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::{Response, Status, Streaming};

use crate::connection::backoff::Backoff;
use crate::connection::pool::{Node, Pool};
use crate::error::Error;
use crate::explain::{self, RequestKind};
use crate::fault::NodeError;
use crate::fault::{Effect, Fault};
use crate::random::random;
use crate::survey::Survey;

/// A repeatable request that one node leaves unanswered this long is sent to another node. A leader that is
/// cut off from the other nodes does not know it yet.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time reserved for the diagnosis; at most a quarter of the whole time.
const DIAGNOSIS_TIME: Duration = Duration::from_secs(1);
/// How long to retry when a node refuses for lack of free space or because it is busy. A newly elected leader
/// refuses writes until a quorum has reported its free space. A refusal that lasts longer is real: the
/// cluster is full, or its membership is being changed.
const REFUSED_TIMEOUT: Duration = Duration::from_secs(2);

/// The retry state of one request. Call `next_node` before each attempt and `record_failure` after a failed
/// one, or let `send` run that loop.
pub struct Retry {
    pool: Arc<Pool>,
    /// Which of the connections to each node this request uses.
    lane: usize,
    started_at: Instant,
    retry_until: Instant,
    diagnose_until: Instant,
    backoff: Backoff,
    /// Addresses not yet tried in this round. `None` as long as nothing has failed, because most calls need
    /// only the first node.
    queue: Option<VecDeque<Peer>>,
    /// Addresses already tried in this round.
    tried: Vec<Peer>,
    /// The last failure of each address.
    failures: BTreeMap<Peer, NodeError>,
    /// When a node first refused for a reason to which `REFUSED_TIMEOUT` applies.
    refused_since: Option<Instant>,
    request_kind: RequestKind,
    /// Whether the request may be sent again after an attempt whose outcome is unknown.
    repeatable: bool,
    /// An attempt whose outcome is unknown.
    in_doubt: Option<(Peer, Fault)>,
    /// Whether the cluster has already forgotten a session of this request.
    has_reopened_session: bool,
    /// The refusal from a node that supports the call, which names the nodes that need an upgrade.
    upgrade_error: Option<Error>,
}

impl Retry {
    /// Starts the clock for a request that must end within `time`, including the diagnosis.
    pub fn new(pool: &Arc<Pool>, time: Duration) -> Retry {
        let now = Instant::now();
        let mut retry = Retry {
            pool: pool.clone(),
            lane: pool.next_lane(),
            started_at: now,
            retry_until: now,
            diagnose_until: now,
            backoff: Backoff::new(),
            queue: None,
            tried: Vec::new(),
            failures: BTreeMap::new(),
            refused_since: None,
            request_kind: RequestKind::Data,
            repeatable: false,
            in_doubt: None,
            has_reopened_session: false,
            upgrade_error: None,
        };
        retry.extend(time);
        retry
    }

    /// Like `new`, for a write that is retried even if its outcome is unknown. The write must carry a
    /// session, or be idempotent.
    pub fn for_write(pool: &Arc<Pool>, time: Duration) -> Retry {
        Retry { repeatable: true, ..Retry::new(pool, time) }
    }

    /// Like `new`, but an unknown outcome is worded for an administrative request.
    pub fn for_admin(pool: &Arc<Pool>, time: Duration) -> Retry {
        Retry { request_kind: RequestKind::Operation, ..Retry::new(pool, time) }
    }

    /// Restarts the time limit after the request has made progress. Also resets the backoff, and forgets the
    /// failures of each address, which no longer explain anything.
    pub fn extend(&mut self, time: Duration) {
        self.started_at = Instant::now();
        self.diagnose_until = self.started_at + time;
        self.retry_until = self.diagnose_until - DIAGNOSIS_TIME.min(time / 4);
        self.backoff = Backoff::new();
        self.failures.clear();
    }

    /// The deadline of all attempts.
    pub fn deadline(&self) -> Instant {
        self.retry_until
    }

    /// The deadline of an attempt that another node can take over.
    pub fn attempt_deadline(&self) -> Instant {
        self.retry_until.min(Instant::now() + ATTEMPT_TIMEOUT)
    }

    /// Returns a connection to the next formed node to try, pausing between rounds. Fails when time runs out,
    /// or when a round shows that waiting cannot help.
    pub async fn next_node(&mut self) -> Result<Arc<Node>, Error> {
        loop {
            if Instant::now() >= self.retry_until {
                return Err(self.give_up().await);
            }

            // Fast path: the first attempt uses an open connection without building the queue.
            if self.queue.is_none()
                && let Some(node) = self.pool.preferred_connection(self.lane)
            {
                return Ok(node);
            }

            let Some(peer) = self.queue.get_or_insert_with(|| self.pool.candidates().into()).pop_front()
            else {
                self.end_round().await?;
                continue;
            };

            self.tried.push(peer.clone());
            match timeout_at(self.retry_until, self.pool.dial(&peer, self.lane)).await {
                Ok(Ok(node)) if node.cluster().is_some() => return Ok(node),
                Ok(Ok(node)) => self.skip(peer, unformed_error(&node)),
                Ok(Err(failure)) => self.skip(peer, failure),
                Err(_) => self.skip_silent(peer, NodeError::Unreachable("no answer".into())),
            }
        }
    }

    /// Like `next_node`, but returns the leader that this node named when it was connected, if that leader is
    /// reachable and untried in this round. This saves a redirect, which is expensive for a stream.
    pub async fn next_leader(&mut self) -> Result<Arc<Node>, Error> {
        let node = self.next_node().await?;
        self.queue_other_nodes(&node.peer);

        let identity = &node.identity;
        let leader = identity
            .members
            .iter()
            .find(|member| member.node_id == identity.leader_id && member.node_id != identity.node_id);
        let Some(leader) = leader
            .and_then(|leader| leader.addresses.first())
            .and_then(|address| address.parse::<Peer>().ok())
        else {
            return Ok(node);
        };
        if self.tried.contains(&leader) {
            return Ok(node);
        }

        match timeout_at(self.retry_until, self.pool.dial(&leader, self.lane)).await {
            Ok(Ok(leader_node)) if leader_node.cluster().is_some() => {
                self.put_first(node.peer.clone());
                self.tried.push(leader.clone());
                self.queue.iter_mut().for_each(|queue| queue.retain(|peer| *peer != leader));
                Ok(leader_node)
            }
            _ => Ok(node),
        }
    }

    /// Sends a request until a node carries it out, or until `effect` forbids another attempt. `deadline`
    /// returns the deadline of each attempt.
    pub async fn send<Q: Clone, A>(
        mut self,
        effect: Effect,
        deadline: fn(&Retry) -> Instant,
        request: Q,
        call: impl AsyncFn(Arc<Node>, Q) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        loop {
            let node = self.next_node().await?;
            match attempt(deadline(&self), effect, call(node.clone(), request.clone())).await {
                Ok(answer) => return Ok(answer),
                Err(fault) => self.record_failure(&node, fault).await?,
            }
        }
    }

    /// Records a failed attempt, and decides which node to try next. Returns the request's final error if it
    /// must not be sent again.
    pub async fn record_failure(&mut self, node: &Arc<Node>, fault: Fault) -> Result<(), Error> {
        if fault.broken {
            self.pool.disconnect(node).await;
        }

        match fault.outcome {
            // This attempt was not executed. The earlier one may have been, and the session that recorded it
            // is forgotten.
            Outcome::NotExecuted if fault.expired.is_some() && self.in_doubt.is_some() => {
                return Err(self.final_error(explain::refusal(&node.peer, &fault)).await);
            }
            Outcome::NotExecuted if fault.reason == Reason::ProtocolVersion => {
                self.upgrade_error = Some(explain::refusal(&node.peer, &fault));
            }
            Outcome::NotExecuted => {}
            // An old node does not know the call. A newer one can say which nodes are to be upgraded.
            Outcome::Rejected if fault.reason == Reason::ProtocolVersion && fault.broken => {
                self.queue_other_nodes(&node.peer);
                if self.upgrade_error.is_some() || self.queue.as_ref().is_none_or(VecDeque::is_empty) {
                    let error =
                        self.upgrade_error.take().unwrap_or_else(|| explain::refusal(&node.peer, &fault));
                    return Err(self.final_error(error).await);
                }
            }
            Outcome::Rejected => return Err(self.final_error(explain::refusal(&node.peer, &fault)).await),
            Outcome::Unknown | Outcome::Unspecified => {
                if self.in_doubt.is_none() || !fault.is_client_timeout() {
                    self.in_doubt = Some((node.peer.clone(), fault.clone()));
                }
                // Another attempt would get the same unreadable answer.
                if !self.repeatable || fault.reason == Reason::ProtocolVersion {
                    return Err(self.final_error(explain::refusal(&node.peer, &fault)).await);
                }
            }
        }

        // These refusals may be permanent, so they are retried only briefly.
        let may_last = matches!(fault.reason, Reason::NoRoom | Reason::Busy | Reason::ProtocolVersion);
        if may_last && self.in_doubt.is_none() {
            let since = *self.refused_since.get_or_insert_with(Instant::now);
            if since.elapsed() >= REFUSED_TIMEOUT {
                return Err(explain::refusal(&node.peer, &fault));
            }
        }

        self.queue_other_nodes(&node.peer);
        // Retry at this node at once, with a new session. If that one expires too, the node waits for its
        // turn.
        if fault.expired.is_some() && !std::mem::replace(&mut self.has_reopened_session, true) {
            self.put_first(node.peer.clone());
        }

        let failure = NodeError::Refused(fault.reason, fault.message.clone());
        if fault.is_client_timeout() {
            self.skip_silent(node.peer.clone(), failure);
        } else {
            self.skip(node.peer.clone(), failure);
        }

        if let Some(leader) = fault.leader.and_then(|address| address.parse::<Peer>().ok()) {
            self.pool.prefer(&leader);
            // An address that was already tried waits for the next round, because two nodes may each take the
            // other for the leader.
            if !self.tried.contains(&leader) {
                self.put_first(leader);
            }
        }
        Ok(())
    }

    /// Returns the error to report for the request: `error`, unless an attempt's outcome is unknown. That
    /// takes precedence, and is reported with a diagnosis.
    pub async fn final_error(&self, error: Error) -> Error {
        match &self.in_doubt {
            Some((peer, fault)) => self.unknown_outcome(peer, fault, &self.diagnose().await),
            None => error,
        }
    }

    /// Starts the first round with all candidates except `first`, which counts as tried. Does nothing if a
    /// round has already started.
    fn queue_other_nodes(&mut self, first: &Peer) {
        if self.queue.is_none() {
            self.queue = Some(self.pool.candidates().into_iter().filter(|peer| peer != first).collect());
            self.tried.push(first.clone());
        }
    }

    fn put_first(&mut self, peer: Peer) {
        if let Some(queue) = &mut self.queue {
            queue.retain(|other| *other != peer);
            queue.push_front(peer);
        }
    }

    /// Records why `peer` did not serve the request.
    fn skip(&mut self, peer: Peer, failure: NodeError) {
        log::debug!(peer:% = peer, miss:? = failure; "next node");
        self.failures.insert(peer, failure);
    }

    /// Records a timeout at `peer`, unless its earlier failure says more. The attempt may have timed out only
    /// because the deadline cut it short.
    fn skip_silent(&mut self, peer: Peer, failure: NodeError) {
        let is_outdated = match self.failures.get(&peer) {
            // A node that has redirected may have become the leader since.
            None | Some(NodeError::Refused(Reason::NotLeader, _)) => true,
            // This attempt has at least connected.
            Some(NodeError::Unreachable(_)) => matches!(failure, NodeError::Refused(..)),
            Some(_) => false,
        };
        if is_outdated {
            self.skip(peer, failure);
        }
    }

    /// Builds the error for an attempt whose outcome is unknown, and appends any specific refusal of another
    /// attempt.
    fn unknown_outcome(&self, peer: &Peer, fault: &Fault, survey: &Survey) -> Error {
        let mut error = explain::unknown(self.request_kind, peer, fault, survey);
        if let Some(refusal) = explain::best_refusal(&self.failures)
            && refusal.is_specific()
            && refusal.text != fault.message
        {
            error.message += &format!("; {} refused another attempt: {}", refusal.peer, refusal.text);
        }
        error
    }

    /// Pauses, and then starts the next round. Fails instead if waiting cannot help and no attempt is in
    /// doubt.
    async fn end_round(&mut self) -> Result<(), Error> {
        if self.in_doubt.is_none()
            && let Some(error) = explain::permanent_failure(&self.failures)
        {
            return Err(error);
        }

        let pause = self.backoff.pause(random());
        sleep(pause.min(self.retry_until.saturating_duration_since(Instant::now()))).await;
        self.queue = Some(self.pool.candidates().into());
        self.tried.clear();
        Ok(())
    }

    /// Reports an outage to the pool, and builds the error for a request that has run out of time.
    async fn give_up(&self) -> Error {
        self.pool.report_outage();
        let survey = self.diagnose().await;
        match &self.in_doubt {
            Some((peer, fault)) => self.unknown_outcome(peer, fault, &survey),
            None => explain::gave_up(&self.failures, &survey, self.started_at.elapsed()),
        }
    }

    /// Surveys the nodes within the time that is reserved for the diagnosis.
    async fn diagnose(&self) -> Survey {
        let time_left = self.diagnose_until.saturating_duration_since(Instant::now());
        Survey::take(&self.pool, time_left.min(DIAGNOSIS_TIME)).await
    }
}

/// Makes one attempt and returns the answer or a fault.
pub async fn attempt<T>(
    deadline: Instant,
    effect: Effect,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Fault> {
    match timeout_at(deadline, call).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(Fault::of(&status, effect)),
        Err(_) => Err(Fault::timed_out(effect)),
    }
}

/// Waits for the next message of a stream, and returns `None` at its end. The call must be safe to repeat,
/// because a failure is judged with `Effect::None`.
pub async fn next_message<T>(deadline: Instant, stream: &mut Streaming<T>) -> Result<Option<T>, Fault> {
    match timeout_at(deadline, stream.message()).await {
        Ok(Ok(message)) => Ok(message),
        Ok(Err(status)) => Err(Fault::of(&status, Effect::None)),
        Err(_) => Err(Fault::timed_out(Effect::None)),
    }
}

fn unformed_error(node: &Node) -> NodeError {
    let waits = &node.identity.waits_for;
    let text = if waits.is_empty() {
        "belongs to no cluster yet".into()
    } else {
        format!("belongs to no cluster yet: {waits}")
    };
    NodeError::Refused(Reason::Unformed, text)
}

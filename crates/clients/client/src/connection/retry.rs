//! Tries one node after another until one executes the request or time runs out.
//!
//! A round tries every known address once, in the order that `routes` gives at each step. A dial that is overdue
//! goes on in the background, and a later round takes its result. Between rounds there is a short random pause.
//!
//! A request that may have been executed is sent again only if it can be repeated: a read, an idempotent
//! change, or a write that carries a session. Once the outcome of an attempt is unknown, only an answer
//! settles it. If a later attempt is refused, or finds the session forgotten, this says nothing about the
//! earlier one, which may still wait in some node's log.
//!
//! A node below the [floor](rules::floor) gets no request. Surveys do not come through here, so they still see it.
//!
//! The last part of the time is reserved for the *diagnosis*, a survey of the nodes, because "timed out" does
//! not help the user. For the same reason, a timeout does not replace an earlier, more informative failure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use discovery::Peer;
use proto::v1::{Outcome, Reason, StatusRequest, StatusResponse};
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::{Response, Status};

use crate::CHUNK_BYTES;
use crate::connection::attempt::{Attempt, BRIEF, call_until};
use crate::connection::backoff::Backoff;
use crate::connection::dialing::{DIAL_PATIENCE, Dial};
use crate::connection::liveness::Patience;
use crate::connection::node::Node;
use crate::connection::planted::{Bug, is_planted};
use crate::connection::pool::Pool;
use crate::connection::routes::Destination;
use crate::connection::time_limit::{PAUSE_MIN, TimeLimit};
use crate::error::Error;
use crate::explain::{self, RequestKind};
use crate::fault::NodeError;
use crate::fault::{Effect, Fault};
use crate::survey::Survey;

/// How long a round waits for a new dial to an address that is known to be silent.
const SILENT_DIAL_PATIENCE: Duration = Duration::from_millis(50);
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
    /// The time limit of all attempts, and the time for the diagnosis after it.
    limit: TimeLimit,
    diagnosis_time: Duration,
    backoff: Backoff,
    /// Addresses already tried in this round.
    tried: Vec<Peer>,
    /// The overdue dials, whose results later rounds take.
    dials: BTreeMap<Peer, Dial>,
    /// The addresses to which a dial has finished.
    dialled: BTreeSet<Peer>,
    /// How long a dial must be overdue before its board counts as off. It grows with the dials that are answered.
    off_after: Duration,
    /// The address of each attempt that has timed out.
    timeouts: Vec<Peer>,
    /// The last failure of each address.
    failures: BTreeMap<Peer, NodeError>,
    /// The status of each node that was too old at the last dial of its address.
    too_old: BTreeMap<Peer, StatusResponse>,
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
        let diagnosis_time = DIAGNOSIS_TIME.min(time / 4);
        Retry {
            pool: pool.clone(),
            lane: pool.next_lane(),
            limit: TimeLimit::hard(Instant::now(), time - diagnosis_time),
            diagnosis_time,
            backoff: Backoff::new(),
            tried: Vec::new(),
            dials: BTreeMap::new(),
            dialled: BTreeSet::new(),
            off_after: DIAL_PATIENCE,
            timeouts: Vec::new(),
            failures: BTreeMap::new(),
            too_old: BTreeMap::new(),
            refused_since: None,
            request_kind: RequestKind::Data,
            repeatable: false,
            in_doubt: None,
            has_reopened_session: false,
            upgrade_error: None,
        }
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

    /// Makes the time count from the request's last progress, instead of from its start.
    pub fn until_stalled(self) -> Retry {
        Retry { limit: TimeLimit::stall(self.limit.since(), self.limit.time()), ..self }
    }

    /// Returns the time limit, for a caller that does local I/O between two attempts.
    pub fn limit(&mut self) -> &mut TimeLimit {
        &mut self.limit
    }

    /// Begins an attempt at `node`, which has at most about `bytes` on their way at a time.
    pub fn attempt<'a>(
        &'a mut self,
        node: &'a Arc<Node>,
        mut patience: Patience,
        bytes: usize,
    ) -> Attempt<'a> {
        // If no other node could take over, this one may only be slow, and repeating a transfer's calls at the
        // same pace would make it slower.
        if let Patience::Brief(time) = &mut patience
            && !self.limit.is_hard()
        {
            *time *= 1 + self.timeouts.iter().filter(|peer| **peer == node.peer).count() as u32;
        }

        let mut attempt = Attempt::new(&self.pool, node, &mut self.limit, patience, bytes);
        attempt.follows_leader = self.repeatable;
        attempt
    }

    /// Returns a connection to the next formed node to try, pausing between rounds. Fails when time runs out,
    /// or when a round shows that waiting cannot help.
    pub async fn next_node(&mut self) -> Result<Arc<Node>, Error> {
        self.next(Destination::Any).await
    }

    /// Like `next_node`, but begins with the leader if any node has named it. This saves a redirect, which is
    /// expensive for a stream.
    pub async fn next_leader(&mut self) -> Result<Arc<Node>, Error> {
        self.next(Destination::Leader).await
    }

    /// Sends a request until a node carries it out, or until `effect` forbids another attempt.
    pub async fn send<Q: Clone, A>(
        mut self,
        effect: Effect,
        patience: Patience,
        request: Q,
        call: impl AsyncFn(Arc<Node>, Q) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        loop {
            let node = self.next_node().await?;
            let call = call(node.clone(), request.clone());
            let answer = self.attempt(&node, patience, CHUNK_BYTES).call(effect, call).await;
            match answer {
                Ok(answer) => return Ok(answer),
                Err(fault) => self.record_failure(&node, fault).await?,
            }
        }
    }

    /// Whether every known address has last refused the request for `reason`, or leads to no running member.
    pub fn do_all_refuse(&self, reason: Reason) -> bool {
        let refuses = |peer: &Peer| match self.failures.get(peer) {
            Some(NodeError::Refused(given, _)) if ![reason, Reason::Unformed].contains(given) => false,
            failure => failure.is_some(),
        };
        self.pool.candidates().iter().all(refuses) && !self.may_yet_connect()
    }

    /// Records a failed attempt, and decides which node to try next. Returns the request's final error if it
    /// must not be sent again.
    pub async fn record_failure(&mut self, node: &Arc<Node>, fault: Fault) -> Result<(), Error> {
        if fault.broken {
            self.pool.disconnect(node);
        }
        // After progress, the earlier failures no longer explain anything.
        if self.limit.end_attempt(Instant::now(), (!fault.broken).then_some(fault.reason)) {
            self.backoff = Backoff::new();
            self.failures.clear();
        }
        self.tried.push(node.peer.clone());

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
                if self.upgrade_error.is_some() || self.first_untried(Destination::Any).is_none() {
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
        let may_last = matches!(
            fault.reason,
            Reason::NoRoom | Reason::RoomInUse | Reason::Busy | Reason::ProtocolVersion
        );
        if may_last && self.in_doubt.is_none() {
            // A node waits for room before it refuses. A second such wait could outlast the time limit.
            let has_node_waited = fault.reason == Reason::RoomInUse;
            let refused_at = if has_node_waited { self.limit.attempt_started_at() } else { Instant::now() };
            let since = *self.refused_since.get_or_insert(refused_at);
            if since.elapsed() >= REFUSED_TIMEOUT {
                return Err(explain::refusal(&node.peer, &fault));
            }
        }

        // Retry at this node at once, with a new session. If that one expires too, the node waits for its
        // turn.
        if fault.expired.is_some() && !std::mem::replace(&mut self.has_reopened_session, true) {
            self.tried.pop();
        }

        let failure = NodeError::Refused(fault.reason, fault.message.clone());
        if fault.is_client_timeout() {
            self.timeouts.push(node.peer.clone());
            self.skip_silent(node.peer.clone(), failure);
        } else {
            self.skip(node.peer.clone(), failure);
        }

        // A leader that was already tried waits for the next round, because two nodes may each take the other for
        // the leader.
        if let Some(leader) = fault.leader.and_then(|address| address.parse::<Peer>().ok()) {
            self.pool.routes(|routes| routes.record_leader(&leader));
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

    async fn next(&mut self, destination: Destination) -> Result<Arc<Node>, Error> {
        // Most requests need only their first node, and find its connection open.
        if self.tried.is_empty()
            && self.failures.is_empty()
            && Instant::now() < self.limit.deadline()
            && let Some(node) = self.pool.first_connection(destination, self.lane)
        {
            return Ok(node);
        }
        Box::pin(self.search(destination)).await
    }

    async fn search(&mut self, destination: Destination) -> Result<Arc<Node>, Error> {
        loop {
            self.pool.excuse_dropout(Instant::now(), &mut self.limit);
            if Instant::now() >= self.limit.deadline() {
                return Err(self.give_up().await);
            }
            let Some(peer) = self.first_untried(destination) else {
                self.end_round().await?;
                continue;
            };
            let Some(node) = self.connect(&peer).await else {
                self.tried.push(peer);
                continue;
            };

            if destination == Destination::Leader {
                // A new connection may have named the leader.
                if self.first_untried(destination).is_some_and(|first| first != peer) {
                    continue;
                }
                if self.would_redirect_again(&node).await {
                    self.tried.push(peer);
                    continue;
                }
            }
            return Ok(node);
        }
    }

    fn first_untried(&self, destination: Destination) -> Option<Peer> {
        let candidates = self.pool.routes(|routes| routes.candidates(destination));
        candidates.into_iter().find(|peer| !self.tried.contains(peer))
    }

    /// Returns the connection to a formed node at `peer`, or records why there is none yet.
    async fn connect(&mut self, peer: &Peer) -> Option<Arc<Node>> {
        let dial = self.dials.remove(peer).unwrap_or_else(|| self.pool.dial(peer, self.lane));
        let is_silent = self.pool.routes(|routes| routes.is_silent(peer));
        let patience = if is_silent { SILENT_DIAL_PATIENCE } else { DIAL_PATIENCE };

        let Ok(Some(result)) = timeout_at(self.limit.deadline(), dial.result_unless_overdue(patience)).await
        else {
            if dial.is_overdue(DIAL_PATIENCE) {
                self.pool.routes(|routes| routes.record_silence(peer));
            }
            self.skip_silent(peer.clone(), dial.no_answer());
            self.dials.insert(peer.clone(), dial);
            return None;
        };

        self.dialled.insert(peer.clone());
        self.too_old.remove(peer);
        if !matches!(result, Err(NodeError::Unreachable(_))) {
            self.off_after = self.off_after.max(dial.started_at.elapsed());
        }
        match result {
            Ok(node) if node.is_too_old() => self.skip_too_old(&node),
            Ok(node) if crate::view::waits_for_floor(&node.identity) => {
                let text = format!("{} waits for {}", node.identity.name, node.identity.waits_for);
                self.skip(peer.clone(), NodeError::Refused(Reason::NoLeader, text));
                self.pool.routes(|routes| routes.record_silence(peer));
            }
            Ok(node) if node.cluster().is_some() => {
                self.off_after = self.off_after.max(2 * node.round_trip());
                return Some(node);
            }
            Ok(node) => self.skip(peer.clone(), unformed_error(&node)),
            Err(failure) => self.skip(peer.clone(), failure),
        }
        None
    }

    /// Whether a first dial to some address may just be slow, so that it is too early for a conclusion.
    fn may_yet_connect(&self) -> bool {
        self.dials.iter().any(|(peer, dial)| !self.dialled.contains(peer) && !dial.is_overdue(self.off_after))
    }

    /// Asks a node that has redirected this request whether it still follows another one. Sending it a stream
    /// in each round would fill a slow link, which the dial to the leader needs.
    async fn would_redirect_again(&mut self, node: &Arc<Node>) -> bool {
        if !matches!(self.failures.get(&node.peer), Some(NodeError::Refused(Reason::NotLeader, _))) {
            return false;
        }

        let call = async { node.admin().status(StatusRequest {}).await };
        let Ok(status) = call_until(&self.pool, node, self.limit.deadline(), BRIEF, call).await else {
            return false;
        };
        self.pool.routes(|routes| routes.record_status(&node.peer, &status));
        ![0, status.node_id].contains(&status.leader_id)
    }

    /// Records why `peer` did not serve the request.
    fn skip(&mut self, peer: Peer, failure: NodeError) {
        log::debug!(peer:% = peer, miss:? = failure; "next node");
        self.failures.insert(peer, failure);
    }

    /// Refuses a node below the floor, and lets later requests try the other addresses first.
    fn skip_too_old(&mut self, node: &Node) {
        let text = rules::floor::too_old(&node.identity.name, &node.identity.version);
        self.skip(node.peer.clone(), NodeError::Foreign(Reason::ProtocolVersion, text));
        self.too_old.insert(node.peer.clone(), node.identity.clone());
        self.pool.routes(|routes| routes.record_silence(&node.peer));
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
            && !self.may_yet_connect()
            && let Some(error) = explain::only_too_old(&self.too_old, &self.failures)
                .or_else(|| explain::permanent_failure(&self.failures))
        {
            return Err(error);
        }

        if is_planted(Bug::DoubtForgotten) {
            self.in_doubt = None;
        }

        let pause = self.backoff.pause(self.pool.network.jitter());
        let wake_at = self.limit.deadline().min(Instant::now() + pause);
        sleep_until(wake_at).await;
        // The process may have been suspended.
        if wake_at.elapsed() > PAUSE_MIN {
            self.limit.excuse(Instant::now(), wake_at.elapsed());
        }
        self.tried.clear();
        Ok(())
    }

    /// Reports an outage to the pool, and builds the error for a request that has run out of time.
    async fn give_up(&self) -> Error {
        self.pool.report_outage();
        let survey = self.diagnose().await;
        let mut error = match &self.in_doubt {
            Some((peer, fault)) => self.unknown_outcome(peer, fault, &survey),
            None => {
                let mut failures = self.failures.clone();
                failures.retain(|peer, _| !self.too_old.contains_key(peer));
                let error = explain::gave_up(&failures, &survey, self.limit.waited(Instant::now()));
                explain::with_too_old(error, &self.too_old)
            }
        };
        if let Some(length) = self.pool.dropouts.length(Instant::now()) {
            error = explain::after_dropout(error, &self.pool.candidates(), length);
        }
        if let Some(restarts) = self.limit.excessive_restarts() {
            error.message += &format!("; the transfer had broken off {restarts} times");
        }
        error
    }

    /// Surveys the nodes within the time that is reserved for the diagnosis.
    async fn diagnose(&self) -> Survey {
        let time_left = self.limit.deadline() + self.diagnosis_time - Instant::now();
        Survey::take(&self.pool, time_left.min(DIAGNOSIS_TIME)).await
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

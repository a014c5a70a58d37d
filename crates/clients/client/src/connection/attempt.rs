//! One attempt of a request at one node. Every wait for a node goes through here.
//!
//! An attempt ends when its time limit is over, when `liveness` says so, or when another node has been elected and
//! can take over. A node finishes an upload even then, so that is moved only if it stands still.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use proto::v1::call_request::Call;
use proto::v1::call_response::Answer;
use tokio::time::{Instant, sleep_until};
use tonic::{Response, Status, Streaming};

use crate::connection::inquiry;
use crate::connection::liveness::{Liveness, Patience, Verdict, Wait};
use crate::connection::node::{IDLE_CHECK_PERIOD, InFlight, Node};
use crate::connection::pool::Pool;
use crate::connection::time_limit::TimeLimit;
use crate::fault::{Effect, Fault};

/// The patience of a small, repeatable request. A leader that is cut off from the others does not know it yet.
pub const BRIEF: Patience = Patience::Brief(Duration::from_secs(3));
/// How often a waiting attempt looks at its connection.
const CHECK_PERIOD: Duration = Duration::from_millis(100);
/// How long an upload to a node that answers must stand still before it moves to a new leader: longer than it takes
/// to learn of its progress.
const STANDSTILL_MIN: Duration = Duration::from_secs(3);
/// The bytes that any request has on their way, for its headers and a short answer.
const OVERHEAD_BYTES: usize = 1_024;

/// An attempt in progress, which may consist of many waits.
pub struct Attempt<'a> {
    pool: &'a Arc<Pool>,
    node: &'a Arc<Node>,
    pub limit: &'a mut TimeLimit,
    patience: Patience,
    _in_flight: InFlight,
    /// The newest term that was known when the attempt began.
    term: u64,
    /// Whether the request is a write that can be repeated at a new leader.
    pub follows_leader: bool,
}

impl<'a> Attempt<'a> {
    /// Begins an attempt that has at most about `bytes` on their way at a time, in either direction.
    pub fn new(
        pool: &'a Arc<Pool>,
        node: &'a Arc<Node>,
        limit: &'a mut TimeLimit,
        patience: Patience,
        bytes: usize,
    ) -> Attempt<'a> {
        let _in_flight = InFlight::new(node.clone(), bytes + OVERHEAD_BYTES);
        limit.begin_attempt(Instant::now());
        let term = pool.routes(|routes| routes.term());
        Attempt { pool, node, limit, patience, _in_flight, term, follows_leader: false }
    }

    pub fn pool(&self) -> &'a Arc<Pool> {
        self.pool
    }

    pub fn node(&self) -> &'a Arc<Node> {
        self.node
    }

    /// Waits for the answer to a call.
    pub async fn call<T>(
        &mut self,
        effect: Effect,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Fault> {
        let answer = self.wait(effect, call).await?;
        answer.map(Response::into_inner).map_err(|status| Fault::of(&status, effect))
    }

    /// Waits for the next message of a stream, and returns `None` at its end. The call must be safe to repeat,
    /// because a failure is judged with `Effect::None`.
    pub async fn next_message<T>(&mut self, stream: &mut Streaming<T>) -> Result<Option<T>, Fault> {
        self.wait(Effect::None, stream.message()).await?.map_err(|status| Fault::of(&status, Effect::None))
    }

    /// Makes a small call over the node's stream of calls.
    pub async fn small_call(&mut self, effect: Effect, call: Call) -> Result<Answer, Fault> {
        let stream = self.node.call_stream();
        match stream.call(call, effect, pin!(self.until_given_up())).await? {
            Answer::Error(detail) => Err(Fault::from_detail(detail, effect)),
            answer => Ok(answer),
        }
    }

    /// Waits for `step`, which depends on the node. `effect` decides the outcome if the attempt is given up.
    pub async fn wait<T>(&mut self, effect: Effect, step: impl Future<Output = T>) -> Result<T, Fault> {
        tokio::select! {
            biased;
            output = step => Ok(output),
            fault = self.until_given_up() => Err(fault.with_effect(effect)),
        }
    }

    /// Watches the connection during one wait, and returns the fault of a request without an effect once the
    /// wait has to end.
    async fn until_given_up(&mut self) -> Fault {
        let mut now = Instant::now();
        let mut wait = Wait::new(now, self.patience);
        let period = if self.patience == Patience::LongPoll { IDLE_CHECK_PERIOD } else { CHECK_PERIOD };
        loop {
            sleep_until(self.limit.deadline().min(now + period)).await;
            let connection = self.node.check_while_waiting();
            now = Instant::now();

            self.limit.excuse(now, wait.record(now, &connection, self.node.in_flight_bytes()));
            self.pool.dropouts.record_contact(connection.moved_after);
            self.pool.excuse_dropout(now, self.limit);
            match wait.verdict(now, &connection, self.limit.deadline()) {
                Verdict::Stay => {}
                Verdict::Inquire => inquiry::start(self.pool, self.node),
                Verdict::Leave => {
                    if connection.inquiry.is_none() {
                        self.limit.record_stuck();
                    }
                    return Fault::timed_out(Effect::None);
                }
            }

            let node_id = self.node.identity.node_id;
            if self.would_move_to_new_leader(now, &connection)
                && let Some(leader) =
                    self.pool.routes(|routes| routes.successor_of(node_id, self.term).cloned())
            {
                let fault = Fault::silent(Effect::None, "no answer before another node became the leader");
                return Fault { leader: Some(leader.to_string()), ..fault };
            }
        }
    }

    fn would_move_to_new_leader(&self, now: Instant, connection: &Liveness) -> bool {
        // Any node can serve a read, so that leaves only if its node is silent too.
        if let Patience::Brief(_) = self.patience {
            return self.follows_leader || connection.inquiry.is_some();
        }

        let is_upload = !self.limit.is_hard();
        self.follows_leader
            && match connection.inquiry {
                _ if !is_upload => true,
                None => self.limit.stands_still(now, STANDSTILL_MIN),
                // While no new connection answers either, the network is down.
                Some(inquiry) => {
                    inquiry.answered_at.is_some() && self.limit.stands_still(now, Duration::ZERO)
                }
            }
    }
}

/// Makes one call that is safe to repeat at this node alone, and waits for its answer until `deadline`.
pub async fn call_until<T>(
    pool: &Arc<Pool>,
    node: &Arc<Node>,
    deadline: Instant,
    patience: Patience,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Fault> {
    let now = Instant::now();
    let mut limit = TimeLimit::hard(now, deadline - now);
    Attempt::new(pool, node, &mut limit, patience, 0).call(Effect::None, call).await
}

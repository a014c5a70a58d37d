//! Asks every node for its own view, including nodes that only other nodes know of.
//!
//! The first answer shows how slow the link is, and the other nodes get twice as long. Once somebody has
//! answered over a fast link, a board without power therefore costs only `DIAL_PATIENCE`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dial::REDIAL_PERIOD;
use discovery::Peer;
use proto::v1::{StatusRequest, StatusResponse};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::connection::attempt::call_until;
use crate::connection::dialing::{DIAL_PATIENCE, Dial};
use crate::connection::liveness::Patience;
use crate::connection::pool::Pool;
use crate::fault::NodeError;
use crate::survey::Survey;

/// The number of rounds after the first. A follower that has just started may know only the leader's address,
/// and the leader knows those of all members.
const FURTHER_ROUNDS: usize = 2;
/// How often a round checks whether the remaining nodes are still worth waiting for.
const CHECK_PERIOD: Duration = Duration::from_millis(25);

/// A survey in progress.
struct Surveyor<'a> {
    pool: &'a Arc<Pool>,
    survey: Survey,
    /// The end of the survey over a fast link, and the most time for each of its rounds.
    usual_deadline: Instant,
    round_time: Duration,
    /// The end of the survey over any link.
    deadline: Instant,
    /// The time that each node gets because of the link; `None` while nobody has answered.
    link_time: Option<Duration>,
}

impl Survey {
    /// Asks all known addresses at once, then those that the answers name, and so on. Ends within `time`.
    #[doc(hidden)]
    pub async fn take(pool: &Arc<Pool>, time: Duration) -> Survey {
        Survey::take_patiently(pool, time, time).await
    }

    /// Like `take`, but goes on for up to `time_max` while nobody has answered, or if the first answer was slow.
    pub(crate) async fn take_patiently(pool: &Arc<Pool>, time: Duration, time_max: Duration) -> Survey {
        let now = Instant::now();
        let time = time.min(time_max);
        let mut surveyor = Surveyor {
            pool,
            survey: Survey::default(),
            usual_deadline: now + time,
            round_time: time / 2,
            deadline: now + time_max,
            link_time: None,
        };

        let mut asked = pool.candidates();
        surveyor.run_round(&asked).await;
        for _ in 0..FURTHER_ROUNDS {
            let further = surveyor.survey.further_addresses(&asked);
            surveyor.run_round(&further).await;
            asked.extend(further);
        }

        let mut survey = surveyor.survey;
        survey.answers.sort_by_key(|(_, status)| status.node_id);
        survey.silent.sort_by(|(a, _), (b, _)| a.cmp(b));
        survey
    }

    /// Returns the addresses of the members that have not answered, except those in `asked`.
    fn further_addresses(&self, asked: &[Peer]) -> Vec<Peer> {
        let answering_ids: BTreeSet<u64> = self.answers.iter().map(|(_, status)| status.node_id).collect();
        let members = self.answers.iter().flat_map(|(_, status)| &status.members);
        let addresses = members
            .filter(|member| !answering_ids.contains(&member.node_id))
            .flat_map(|member| &member.addresses);
        let further: BTreeSet<Peer> = addresses
            .filter_map(|address| address.parse().ok())
            .filter(|peer| !asked.contains(peer))
            .collect();
        Vec::from_iter(further)
    }

    /// Records the result at `peer`, in place of an earlier failure. A node that answers at several addresses is
    /// recorded once.
    fn record(&mut self, peer: Peer, result: Result<StatusResponse, NodeError>) {
        self.silent.retain(|(silent, _)| *silent != peer);
        match result {
            Ok(status) if self.answers.iter().any(|(_, known)| known.node_id == status.node_id) => {}
            Ok(status) => self.answers.push((peer, status)),
            Err(failure) => self.silent.push((peer, failure)),
        }
    }
}

impl Surveyor<'_> {
    /// Asks `peers` for their status in parallel, and adds the results to the survey.
    async fn run_round(&mut self, peers: &[Peer]) {
        let started_at = Instant::now();
        let pool = self.pool;
        let deadline = self.deadline;
        let query = |peer: Peer, at: Instant| {
            let pool = pool.clone();
            async move {
                if at > started_at {
                    sleep_until(at).await;
                }
                let result = fetch_status(&pool, &peer, deadline).await;
                (peer, result, at.elapsed())
            }
        };
        let mut queries: JoinSet<_> = peers.iter().map(|peer| query(peer.clone(), started_at)).collect();
        let mut waiting: BTreeSet<&Peer> = peers.iter().collect();

        while waiting.iter().any(|peer| self.is_worth_waiting(peer, started_at)) {
            let check_at = deadline.min(Instant::now() + CHECK_PERIOD);
            let Ok(Some(joined)) = timeout_at(check_at, queries.join_next()).await else { continue };
            let (peer, result, took) = joined.expect("asking a node does not panic");

            // A node that is starting may answer before the silent ones do.
            if let Err(NodeError::Unreachable(_)) = result {
                queries.spawn(query(peer.clone(), Instant::now() + REDIAL_PERIOD));
            } else {
                self.link_time.get_or_insert(2 * took);
            }
            waiting.remove(&peer);
            self.survey.record(peer, result);
        }

        for peer in waiting {
            let dial = pool.running_dial(peer, 0);
            if dial.as_ref().is_some_and(|dial| dial.is_overdue(DIAL_PATIENCE)) {
                pool.routes(|routes| routes.record_silence(peer));
            }
            let failure = dial.as_ref().map_or(NodeError::Unreachable("no answer".into()), Dial::no_answer);
            self.survey.record(peer.clone(), Err(failure));
        }
    }

    /// Whether to go on waiting for `peer`, in a round that began at `started_at`.
    fn is_worth_waiting(&self, peer: &Peer, started_at: Instant) -> bool {
        let now = Instant::now();
        let waited = now - started_at;
        if self.link_time.is_none_or(|link_time| waited < link_time) {
            return now < self.deadline;
        }

        let seems_off = waited >= DIAL_PATIENCE
            && self.pool.running_dial(peer, 0).is_some_and(|dial| dial.is_overdue(DIAL_PATIENCE));
        now < self.usual_deadline && waited < self.round_time && !seems_off
    }
}

/// Asks one node for its current status. Reconnects once if the pooled connection has ended.
async fn fetch_status(pool: &Arc<Pool>, peer: &Peer, deadline: Instant) -> Result<StatusResponse, NodeError> {
    if let Some(node) = pool.connection(peer, 0) {
        match call_until(pool, &node, deadline, Patience::Full, node.admin().status(StatusRequest {})).await {
            Ok(status) => {
                pool.routes(|routes| routes.record_status(peer, &status));
                return Ok(status);
            }
            // The survey's time is over. The answer may only be waiting behind the data of a transfer.
            Err(fault) if Instant::now() >= deadline => return Err(NodeError::Unreachable(fault.message)),
            Err(_) => pool.disconnect(&node),
        }
    }

    // A new connection begins with the node's status.
    Ok(pool.dial(peer, 0).result().await?.identity.clone())
}

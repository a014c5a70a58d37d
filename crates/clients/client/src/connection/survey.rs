//! Asks every node for its own view, including nodes that only other nodes know of.
//!
//! The first answer shows how slow the link is, and the other nodes get twice as long. Once somebody has
//! answered over a fast link, a board without power therefore costs only `DIAL_PATIENCE`.
//!
//! On a board, the first answer comes from the board itself, and says nothing about the link. There a survey can
//! be extended for the members that are *heard*: a node reports that their heartbeats arrive.

use std::collections::BTreeSet;
use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;

use dial::REDIAL_PERIOD;
use discovery::Peer;
use proto::v1::{Member, StatusRequest, StatusResponse};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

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
/// A member is heard if its last contact is more recent than this. A follower reports just this value for a
/// member to which it merely has a stream.
const HEARD_WITHIN_MS: u64 = 2_000;
/// The pause before a node is asked again whom it hears.
const REFRESH_PAUSE: Duration = Duration::from_millis(250);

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

        surveyor.survey.sort();
        surveyor.survey
    }

    /// Goes on waiting for the silent members while they are heard, for up to `time`. Does nothing unless a node
    /// on this machine has answered: from elsewhere, a member may be out of reach although the others hear it.
    pub(crate) async fn wait_for_heard_members(&mut self, pool: &Arc<Pool>, time: Duration) {
        if !self.answers.iter().any(|(peer, _)| is_this_machine(peer)) {
            return;
        }

        let deadline = Instant::now() + time;
        let query = |peer: Peer, pause: Duration| {
            let pool = pool.clone();
            async move {
                sleep(pause).await;
                let result = fetch_status(&pool, &peer, deadline).await;
                (peer, result)
            }
        };

        // An address that has refused the connection is not slow.
        let mut slow: BTreeSet<Peer> = self.silent.iter().map(|(peer, _)| peer.clone()).collect();
        slow.retain(|peer| pool.running_dial(peer, 0).is_some() || pool.connection(peer, 0).is_some());

        // The nodes that have answered are asked over and over, to notice when a member is no longer heard.
        let peers = slow.iter().chain(self.answers.iter().map(|(peer, _)| peer));
        let mut queries: JoinSet<_> = peers.map(|peer| query(peer.clone(), Duration::ZERO)).collect();

        while !self.addresses_of_silent_members(is_heard).is_disjoint(&slow) {
            let Ok(Some(joined)) = timeout_at(deadline, queries.join_next()).await else { break };
            let (peer, result) = joined.expect("asking a node does not panic");

            if result.is_ok() {
                queries.spawn(query(peer.clone(), REFRESH_PAUSE));
            }
            if slow.remove(&peer) {
                self.record(peer, result);
            } else if let Ok(status) = result
                && let Some((_, known)) =
                    self.answers.iter_mut().find(|(_, known)| known.node_id == status.node_id)
            {
                *known = status;
            }
        }

        self.sort();
    }

    fn sort(&mut self) {
        self.answers.sort_by_key(|(_, status)| status.node_id);
        self.silent.sort_by(|(a, _), (b, _)| a.cmp(b));
    }

    /// Returns the addresses of the members that have not answered, except those in `asked`.
    fn further_addresses(&self, asked: &[Peer]) -> Vec<Peer> {
        self.addresses_of_silent_members(|_| true).into_iter().filter(|peer| !asked.contains(peer)).collect()
    }

    /// Returns the addresses of the members that have not answered, from the reports that `is_wanted` accepts.
    fn addresses_of_silent_members(&self, is_wanted: fn(&Member) -> bool) -> BTreeSet<Peer> {
        // An answer without the leader that others have may come from an idle copy of the member's card.
        let has_leader = self.answers.iter().any(|(_, status)| status.leader_id != 0);
        let answers = self.answers.iter().filter(|(_, status)| status.leader_id != 0 || !has_leader);
        let answering_ids: BTreeSet<u64> = answers.map(|(_, status)| status.node_id).collect();
        let members = self.answers.iter().flat_map(|(_, status)| &status.members);
        members
            .filter(|member| !answering_ids.contains(&member.node_id) && is_wanted(member))
            .flat_map(|member| &member.addresses)
            .filter_map(|address| address.parse().ok())
            .collect()
    }

    /// Records the result at `peer`, in place of an earlier failure. A node that answers at several addresses is
    /// recorded once. Of two copies of its card, that is the one that works with the cluster.
    fn record(&mut self, peer: Peer, result: Result<StatusResponse, NodeError>) {
        self.silent.retain(|(silent, _)| *silent != peer);
        let status = match result {
            Ok(status) => status,
            Err(failure) => return self.silent.push((peer, failure)),
        };

        let standing = |status: &StatusResponse| (status.leader_id != 0, status.members.len(), status.term);
        match self.answers.iter_mut().find(|(_, known)| known.node_id == status.node_id) {
            Some(known) if standing(&status) > standing(&known.1) => *known = (peer, status),
            Some(_) => {}
            None => self.answers.push((peer, status)),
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

fn is_heard(member: &Member) -> bool {
    member.last_contact_ms.is_some_and(|ms| ms < HEARD_WITHIN_MS)
}

fn is_this_machine(peer: &Peer) -> bool {
    // Only a local address can be bound.
    peer.host.parse::<IpAddr>().is_ok_and(|ip| UdpSocket::bind((ip, 0)).is_ok())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_idle_copy_of_the_leader_does_not_answer_for_it() {
        let answer = |node_id, leader_id| {
            let members = vec![Member { node_id: 1, addresses: vec!["pi1:7".into()], ..Member::default() }];
            Ok(StatusResponse { node_id, leader_id, members, ..StatusResponse::default() })
        };
        let [copy, original, follower] =
            ["copy:7", "pi1:7", "pi2:7"].map(|peer| peer.parse::<Peer>().unwrap());

        let mut survey = Survey::default();
        survey.record(copy.clone(), answer(1, 0));
        survey.record(follower, answer(2, 1));
        assert_eq!(survey.further_addresses(&[]), std::slice::from_ref(&original));

        survey.record(original.clone(), answer(1, 1));
        survey.record(copy, answer(1, 0));
        assert_eq!((survey.answers.len(), &survey.answers[0].0), (2, &original));
    }

    #[test]
    fn only_a_silent_member_with_recent_contact_is_awaited() {
        let member = |node_id: u64, last_contact_ms| Member {
            node_id,
            addresses: vec![format!("pi{node_id}:7")],
            last_contact_ms,
            ..Member::default()
        };
        let members = vec![
            member(1, Some(0)),
            member(2, Some(HEARD_WITHIN_MS - 1)),
            member(3, Some(HEARD_WITHIN_MS)),
            member(4, None),
        ];
        let status = StatusResponse { node_id: 1, members, ..StatusResponse::default() };
        let survey = Survey { answers: vec![("pi1:7".parse().unwrap(), status)], silent: Vec::new() };

        assert_eq!(survey.addresses_of_silent_members(is_heard), BTreeSet::from(["pi2:7".parse().unwrap()]));
    }
}

//! Sends the alerts to the *receivers*: the URLs that the owner has added.
//!
//! Every few seconds, a *round* gathers this node's view, and passes it to one worker task per receiver. A
//! receiver's *outbox* is its queue of undelivered notifications, and its setting `after` is how long an
//! alert must last before it is announced.
//!
//! - The leader appends a notification to the receiver's outbox by a log entry, delivers it, and removes it
//!   by another one. So a change of leader loses none, and repeats at most the one that was in flight.
//! - Without a quorum, or with disks that hang, there is no log. One of the boards that still reach each
//!   other reports that itself, and waits for no disk to do so.
//! - While nothing changes, nothing is written, also if deliveries keep failing.
//! - URLs appear in no log and no error.

mod chat;
mod http;
mod message;
mod past_outage;
mod plan;
mod progress_file;
mod progress_store;
#[cfg(test)]
mod properties;
mod reminders;
mod response;
mod retry;
#[cfg(test)]
mod service_tests;
mod silence;
mod unresolved_no_quorum;
mod worker;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use node::{Error, Node, clock, engine::requests::member};
use replica::state::{self, Receiver, ReceiverFormat, ReceiverSettings};
use tokio::{
    sync::watch,
    task::{JoinHandle, JoinSet, spawn_blocking},
    time::{Instant, sleep, timeout},
};

pub use self::{chat::format_for, http::DeliveryError, response::ErrorResponse};
use self::{silence::Silence, worker::NotifyRound};
use crate::Monitor;

/// How long a condition lasts before it is announced, unless the owner says otherwise.
pub const AFTER_DEFAULT_S: u64 = 120;
/// The time between two rounds is a quarter of the shortest `after`, within these bounds.
const PERIOD_MIN: Duration = Duration::from_secs(1);
const PERIOD_MAX: Duration = Duration::from_secs(5);
/// After this long without a leader, the other boards and the cameras get time to come back, as after a
/// start.
const OUTAGE: Duration = Duration::from_secs(30);
/// How long a round waits for a read of the receivers, before it continues with those that it knows.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// Checks that a URL is valid for a receiver of this format. Makes no request.
pub fn check_url(url: &str, format: ReceiverFormat) -> Result<(), DeliveryError> {
    // Telegram's other methods would accept a message too, and show it to nobody.
    let is_send_message = http::ReceiverUrl::parse(url)?
        .segments()
        .last()
        .is_some_and(|last| last.eq_ignore_ascii_case("sendMessage"));
    if format == ReceiverFormat::Telegram && !(is_send_message && chat::chat_id(url).is_some()) {
        return Err(DeliveryError::Url("for Telegram it must end with /sendMessage?chat_id=ID"));
    }
    Ok(())
}

/// Sends a test notification or a heartbeat from this node, once.
pub async fn send_test(node: &Node, settings: &ReceiverSettings) -> Result<(), DeliveryError> {
    let cluster = node.config().cluster_name.as_str();
    let notification = message::test_notification(cluster, clock::now().ms);
    http::send(&settings.url, message::payload(settings, cluster, &notification)).await
}

/// Sends the notifications and heartbeats of all receivers, until the node stops.
pub async fn run(node: Arc<Node>, monitor: Arc<Monitor>) {
    let mut notifier = Notifier {
        node: node.clone(),
        monitor,
        started_at: Instant::now(),
        leaderless_at: Instant::now(),
        serving: None,
        silence: Silence::default(),
        receivers: Vec::new(),
        pending_read: None,
        rounds: BTreeMap::new(),
        workers: JoinSet::new(),
    };

    let rounds = async {
        loop {
            // A round fails only if the node is not a member, which it reports elsewhere.
            sleep(notifier.run_round().await.unwrap_or(PERIOD_MAX)).await;
        }
    };
    tokio::select! {
        () = node.stopped() => {}
        () = rounds => {}
    }
}

/// Runs the rounds, and keeps one worker running for each receiver.
struct Notifier {
    node: Arc<Node>,
    monitor: Arc<Monitor>,
    started_at: Instant,
    /// The time of the last round without a leader, or else of the start.
    leaderless_at: Instant,
    serving: Option<ServingPeriod>,
    silence: Silence,
    receivers: Vec<Receiver>,
    /// The read of the receivers that is in progress. One that hangs is awaited again, so that it blocks only
    /// one thread.
    pending_read: Option<JoinHandle<Result<Vec<Receiver>, replica::Error>>>,
    /// The channel to each receiver's worker, by receiver id. Dropping a sender ends its worker.
    rounds: BTreeMap<u64, watch::Sender<Option<(NotifyRound, Receiver)>>>,
    workers: JoinSet<()>,
}

/// The period since the last outage, in which the cluster has had a leader except for short elections.
#[derive(Clone, Copy)]
struct ServingPeriod {
    /// The last round of that outage.
    outage: Instant,
    /// The first round with a leader.
    first: Instant,
    /// The latest round with a leader.
    last: Instant,
}

impl Notifier {
    /// Passes the current view to every receiver's worker, and returns the pause until the next round.
    async fn run_round(&mut self) -> Result<Duration, Error> {
        let node = self.node.clone();
        let status = member(&node)?.engine.status();
        let now = Instant::now();

        if status.leader.is_some() {
            let new = ServingPeriod { outage: self.leaderless_at, first: now, last: now };
            let serving = self.serving.filter(|serving| now - serving.last < OUTAGE).unwrap_or(new);
            self.serving = Some(ServingPeriod { last: now, ..serving });
        } else {
            self.leaderless_at = now;
        }
        let serving_since = self.serving.map(|serving| serving.first);
        node.alerts().set_outage_end(status.leader.and(serving_since).map(Instant::into_std));

        self.read_receivers().await;
        let receivers = self.receivers.clone();
        self.rounds.retain(|id, _| receivers.iter().any(|receiver| receiver.id == *id));
        while self.workers.try_join_next().is_some() {}
        if receivers.is_empty() {
            return Ok(PERIOD_MAX);
        }

        let is_follower = status.leader.is_some_and(|leader| leader != node.id());
        let report = if is_follower { None } else { Some(self.monitor.current().await) };
        // Of the boards that reach each other, the one with the lowest id reports a lost quorum. Boards whose
        // disks hang come last, because they cannot remember what they have sent.
        let rank = |id| (report.as_ref().is_some_and(|report| report.hung.contains(&id)), id);
        let reports_lost_quorum =
            !status.membership.members().any(|id| rank(id) < rank(node.id()) && node.book().is_reached(id));

        let outage = self.serving.map_or(now, |serving| serving.outage);
        let is_unheard =
            |id: &_| node.book().nodes.since_contact(*id).is_none_or(|time| time >= outage.elapsed());
        let round = NotifyRound {
            at: Instant::now(),
            wall_ms: clock::now().ms,
            has_leader: status.leader.is_some(),
            leader_term: status.settled_leader.then_some(status.term),
            serving_since,
            unheard: status.membership.members().filter(is_unheard).collect(),
            report,
            reports_lost_quorum,
            are_alerts_silenced: self.silence.observe(&receivers, now, clock::now()),
        };

        let mut period = PERIOD_MAX;
        for receiver in receivers {
            if receiver.settings.format != ReceiverFormat::Heartbeat {
                period = period.min(Duration::from_secs(receiver.settings.after_s) / 4);
            }
            let sender = self.rounds.entry(receiver.id).or_insert_with(|| {
                let (sender, rounds) = watch::channel(None);
                self.workers.spawn(worker::work(node.clone(), receiver.clone(), self.started_at, rounds));
                sender
            });
            sender.send_replace(Some((round.clone(), receiver)));
        }
        Ok(period.max(PERIOD_MIN))
    }

    /// Reloads the receivers from the state, and flushes the state if their settings have changed. A board
    /// that boots without a quorum cannot apply its log, and would otherwise not know whom to notify.
    async fn read_receivers(&mut self) {
        let pending_read = self.pending_read.get_or_insert_with(|| {
            let state = self.node.state();
            let known_settings = settings_of(&self.receivers);
            spawn_blocking(move || {
                let receivers = state::receivers(&*state)?;
                if settings_of(&receivers) != known_settings {
                    // A failed flush ends the node.
                    let _ = state.flush();
                }
                Ok(receivers)
            })
        });

        let Ok(read) = timeout(READ_TIMEOUT, pending_read).await else { return };
        self.pending_read = None;
        // Other readers of the state report its errors.
        if let Ok(Ok(receivers)) = read {
            self.receivers = receivers;
        }
    }
}

fn settings_of(receivers: &[Receiver]) -> Vec<(u64, ReceiverSettings)> {
    receivers.iter().map(|receiver| (receiver.id, receiver.settings.clone())).collect()
}

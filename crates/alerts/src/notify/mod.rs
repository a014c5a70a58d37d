//! Notifications: sends the alerts to the receivers that the owner has added.
//!
//! - The leader appends a notification to the receiver's outbox by a log entry, delivers it, and removes it by
//!   another one. So a change of leader loses none, and repeats at most the one that was in flight.
//! - Without a quorum there is no log. One of the boards that still reach each other reports that itself.
//! - While nothing changes, nothing is written, also if deliveries keep failing.
//! - URLs appear in no log and no error.

mod http;
mod ledger;
mod message;
mod plan;
#[cfg(test)]
mod properties;
mod retry;
mod worker;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use node::{
    Error, Node, clock,
    requests::{blocking, member},
};
use replica::state::{self, Receiver, ReceiverFormat, ReceiverSettings};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep},
};

pub use self::http::Failure;
use self::worker::Round;
use crate::Monitor;

/// How long a condition lasts before it is announced, unless the owner says otherwise.
pub const AFTER_DEFAULT_S: u64 = 120;
/// The time between two rounds is a quarter of the shortest `after`, within these bounds.
const PERIOD_MIN: Duration = Duration::from_secs(1);
const PERIOD_MAX: Duration = Duration::from_secs(5);
/// After this long without a leader, the other boards and the cameras get time to come back, as after a start.
const OUTAGE: Duration = Duration::from_secs(30);

pub fn check_url(url: &str) -> Result<(), Failure> {
    http::Target::parse(url).map(drop)
}

/// Sends a test notification or a heartbeat from this node, once.
pub async fn send_test(node: &Node, settings: &ReceiverSettings) -> Result<(), Failure> {
    let cluster = node.config().cluster_name.as_str();
    let notification = message::test_notification(cluster, clock::now().ms);
    http::send(&settings.url, message::payload(settings.format, cluster, &notification)).await
}

/// Runs until the node stops.
pub async fn run(node: Arc<Node>, monitor: Arc<Monitor>) {
    let mut notifier = Notifier {
        node: node.clone(),
        monitor,
        started: Instant::now(),
        serving: None,
        flushed: Vec::new(),
        rounds: BTreeMap::new(),
        workers: JoinSet::new(),
    };
    let rounds = async {
        loop {
            // The node is not a member, or cannot read its state. It reports both elsewhere.
            sleep(notifier.round().await.unwrap_or(PERIOD_MAX)).await;
        }
    };
    tokio::select! {
        () = node.stopped() => {}
        () = rounds => {}
    }
}

struct Notifier {
    node: Arc<Node>,
    monitor: Arc<Monitor>,
    started: Instant,
    /// The first and the last round with a leader since the last outage.
    serving: Option<(Instant, Instant)>,
    /// The receivers that the state has on disk.
    flushed: Vec<(u64, ReceiverSettings)>,
    /// To the worker of each receiver.
    rounds: BTreeMap<u64, watch::Sender<Option<Round>>>,
    workers: JoinSet<()>,
}

impl Notifier {
    /// Returns the pause until the next round.
    async fn round(&mut self) -> Result<Duration, Error> {
        let node = self.node.clone();
        let status = member(&node)?.engine.status();
        let now = Instant::now();
        if status.leader.is_some() {
            let since = self.serving.filter(|(_, last)| now - *last < OUTAGE).map_or(now, |(since, _)| since);
            self.serving = Some((since, now));
        }
        let receivers = self.receivers().await?;
        self.rounds.retain(|id, _| receivers.iter().any(|receiver| receiver.id == *id));
        while self.workers.try_join_next().is_some() {}
        if receivers.is_empty() {
            return Ok(PERIOD_MAX);
        }
        let is_follower = status.leader.is_some_and(|leader| leader != node.id());
        let report = if is_follower { None } else { Some(self.monitor.current().await) };
        let round = Round {
            at: Instant::now(),
            wall_ms: clock::now().ms,
            has_leader: status.leader.is_some(),
            leads: status.settled_leader.then_some(status.term),
            serving_since: self.serving.map(|(since, _)| since),
            report,
            is_speaker: !status.membership.members().any(|id| id < node.id() && node.book().is_reached(id)),
        };
        let mut period = PERIOD_MAX;
        for receiver in receivers {
            if receiver.settings.format != ReceiverFormat::Heartbeat {
                period = period.min(Duration::from_secs(receiver.settings.after_s) / 4);
            }
            let sender = self.rounds.entry(receiver.id).or_insert_with(|| {
                let (sender, rounds) = watch::channel(None);
                self.workers.spawn(worker::work(node.clone(), receiver, self.started, rounds));
                sender
            });
            sender.send_replace(Some(round.clone()));
        }
        Ok(period.max(PERIOD_MIN))
    }

    /// Flushes the state when they have changed. A board that boots without a quorum cannot apply its log, and
    /// would otherwise not know whom to notify.
    async fn receivers(&mut self) -> Result<Vec<Receiver>, Error> {
        let state = self.node.state();
        let receivers = blocking(move || state::receivers(&*state)).await?;
        let settings: Vec<_> =
            receivers.iter().map(|receiver| (receiver.id, receiver.settings.clone())).collect();
        if settings != self.flushed {
            let state = self.node.state();
            if blocking(move || Ok(state.flush()?)).await.is_ok() {
                self.flushed = settings;
            }
        }
        Ok(receivers)
    }
}

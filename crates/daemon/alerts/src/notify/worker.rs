//! The task of one receiver: plans, delivers and records its notifications, or calls its heartbeat URL. It
//! has one request in flight at most, and a receiver that hangs delays only this task.
//!
//! The task serves two outboxes. The leader uses the one in the replicated state. The local one is for the
//! alerts that a board must send while the log does not work. An *alarm* is a notification that `no-quorum`
//! is firing.

use std::{sync::Arc, time::Duration};

use node::{Error, Node, clock, peers::StatusPoller};
use raft::{NodeId, Term};
use replica::state::{DeliveryFailure, Progress, Receiver, ReceiverFormat, SentAlert};
use tokio::{sync::watch, time::Instant};

use super::{
    http::{is_reachable, send},
    message::{absent_board_text, is_for_people, payload, unrecorded_text},
    past_outage::{self, Connectivity},
    plan::{ActiveAlert, NotificationPlanner, Observation, enqueue, is_announced},
    progress_store::{LocalProgress, ProgressStore, ReplicatedProgress},
    reminders::Reminders,
    retry::DeliveryAttempts,
    send_test,
    unresolved_no_quorum::{LeaderObservation, UnresolvedNoQuorum},
};
use crate::{Alert, Condition, Report};

const HEARTBEAT_PERIOD: Duration = Duration::from_secs(60);
/// A heartbeat URL that fails now and then causes two log entries in this time at most.
const HEARTBEAT_FAILURE_PERIOD: Duration = Duration::from_secs(600);
/// While the alerts are silenced, a receiver without waiting notifications gets a test this often.
const RETEST_PERIOD: Duration = Duration::from_mins(10);
/// A leader that cannot record notifications for this long sends the most important ones without the log.
const LOG_STUCK: Duration = Duration::from_secs(5);
/// A connection that takes this long may have waited for the network to come back.
const CONNECT_SLOW: Duration = Duration::from_secs(1);
const SUBJECT_MAX_BYTES: usize = 255;
const MESSAGE_MAX_BYTES: usize = 1 << 10;

/// This node's view of the cluster in one round. All workers get the same.
#[derive(Clone)]
pub struct NotifyRound {
    pub at: Instant,
    pub wall_ms: u64,
    pub has_leader: bool,
    /// The term in which this node leads; `None` if it is not the settled leader.
    pub leader_term: Option<Term>,
    /// Since when the cluster has had a leader, short elections aside.
    pub serving_since: Option<Instant>,
    /// The members that this node has not heard since the last outage.
    pub unheard: Vec<NodeId>,
    /// The current alerts; `None` on a follower that knows a leader.
    pub report: Option<Arc<Report>>,
    /// Whether this board is the one to report a lost quorum, among the boards that reach each other.
    pub reports_lost_quorum: bool,
    /// Whether all receivers of alerts have failed for long; see [`super::silence`].
    pub are_alerts_silenced: bool,
}

/// Handles the rounds for one receiver until the channel closes, because the receiver was removed or the
/// node stops. `started_at` is when the node started.
pub async fn work(
    node: Arc<Node>,
    receiver: Receiver,
    started_at: Instant,
    mut rounds: watch::Receiver<Option<(NotifyRound, Receiver)>>,
) {
    let id = receiver.id;
    let mut local = LocalProgress::open(&node.config().data_dir, receiver).await;
    let new_sender = || OutboxSender {
        node: node.clone(),
        started_at,
        planner: NotificationPlanner::default(),
        reminders: Reminders::default(),
        attempts: DeliveryAttempts::default(),
        connectivity: Connectivity::default(),
    };
    let mut local_sender = new_sender();
    let mut leader_sender = new_sender();
    let mut heartbeat = Heartbeat::default();
    let mut retested_at = None;
    let mut last_term = None;
    let mut unresolved = UnresolvedNoQuorum::default();
    let mut failing_since = None::<Instant>;

    while rounds.changed().await.is_ok() {
        let Some((round, receiver)) = rounds.borrow_and_update().clone() else { continue };
        let is_log_stuck = match (round.leader_term, &round.report) {
            (Some(_), Some(report)) => {
                report.hung.contains(&node.id()) || failing_since.is_some_and(|at| at.elapsed() >= LOG_STUCK)
            }
            _ => !round.has_leader && round.reports_lost_quorum,
        };

        // The local outbox comes first, because it needs no log. A pause that the receiver has asked for
        // applies to both outboxes.
        local.follow(&receiver).await;
        local_sender.attempts.pause_like(&leader_sender.attempts);
        let mut result =
            local_sender.report_alone(&mut local, &round, &receiver.progress, is_log_stuck).await;
        leader_sender.attempts.pause_like(&local_sender.attempts);

        let mut has_failed = false;
        if let (Some(term), Some(report)) = (round.leader_term, &round.report) {
            // Start afresh in a new term, because other leaders may have seen changes that this node missed.
            if last_term.replace(term) != Some(term) {
                (leader_sender.planner, leader_sender.reminders, unresolved) = Default::default();
            }

            let mut progress_store = ReplicatedProgress { node: &node, id, term };
            let report_as_leader = async {
                resolve_for_absent_board(&mut unresolved, &mut progress_store, &round, report, &receiver)
                    .await?;
                leader_sender.report_alerts(&mut progress_store, &round, report).await
            };
            result = result.and(report_as_leader.await);
            has_failed = result.is_err();

            if round.are_alerts_silenced {
                result = result.and(retest(&mut progress_store, &receiver, &mut retested_at).await);
            } else if !report.alerts.iter().any(|alert| alert.condition.stops_uploads()) {
                result = result.and(heartbeat.beat(&mut progress_store).await);
            }
        }

        failing_since = has_failed.then(|| failing_since.unwrap_or(round.at));
        if let Err(error) = result {
            log::debug!(receiver = id, reason = error.message(); "notifications wait");
        }
    }

    if !node.is_stopping() {
        local.remove().await;
    }
}

/// Feeds and drains one outbox.
struct OutboxSender {
    node: Arc<Node>,
    started_at: Instant,
    planner: NotificationPlanner,
    reminders: Reminders,
    attempts: DeliveryAttempts,
    connectivity: Connectivity,
}

impl OutboxSender {
    /// Sends, through the local outbox, the alerts that cannot go through the log: a lost quorum and, while
    /// the log is stuck, hung disks and failing uploads. Skips those that a leader has announced in
    /// `replicated`.
    async fn report_alone(
        &mut self,
        progress_store: &mut LocalProgress,
        round: &NotifyRound,
        replicated: &Progress,
        is_log_stuck: bool,
    ) -> Result<(), Error> {
        if progress_store.progress().announced.iter().any(|sent| sent.alert == Condition::NoQuorum.name()) {
            self.node.alerts().record_outage_reported(Instant::now().into_std());
        }

        let hangs = |id| round.report.as_ref().is_some_and(|report| report.hung.contains(&id));
        let select_alert = |alert: &Alert| match alert.condition {
            Condition::NoQuorum => round.reports_lost_quorum.then(|| active_alert(alert)),
            Condition::DiskSlow if is_log_stuck && alert.node.is_some_and(hangs) => {
                Some(ActiveAlert { is_urgent: true, ..active_alert(alert) })
            }
            Condition::UploadsFailing if is_log_stuck && round.has_leader => Some(active_alert(alert)),
            _ => None,
        };
        let alerts = round.report.iter().flat_map(|report| &report.alerts);
        let mut active_alerts: Vec<_> = alerts.filter_map(select_alert).collect();
        active_alerts.retain(|active| !is_announced(replicated, &active.alert, &active.subject));

        // An alert is also absent during the first seconds without a leader, as after a restart.
        let is_unknown = is_log_stuck
            || !round.has_leader
            || round.report.as_ref().is_some_and(|report| !report.has_quorum);
        self.advance(progress_store, round, self.started_at, &active_alerts, move |_, _| is_unknown).await
    }

    /// On a leader with a quorum, sends the report's alerts through the replicated outbox.
    async fn report_alerts(
        &mut self,
        progress_store: &mut ReplicatedProgress<'_>,
        round: &NotifyRound,
        report: &Report,
    ) -> Result<(), Error> {
        let Some(serving_since) = round.serving_since else { return Ok(()) };
        if !report.has_quorum {
            return Ok(());
        }

        let alerts = report.alerts.iter().filter(|alert| alert.condition != Condition::NoQuorum);
        let active_alerts: Vec<_> = alerts.map(active_alert).collect();
        // A leader of a later version may have announced an alert that this one does not know.
        let is_unknown = |alert: &str, subject: &str| {
            Condition::from_name(alert).is_none_or(|condition| report.is_unknown(condition, subject))
        };
        self.advance(progress_store, round, serving_since, &active_alerts, is_unknown).await
    }

    /// Plans this round's notifications, and delivers from the outbox until nothing more is due. The grace
    /// period after a boot counts from `up_since`.
    ///
    /// A notification is sent only once it is stored, and only after the previous one has left the outbox.
    async fn advance(
        &mut self,
        progress_store: &mut impl ProgressStore,
        round: &NotifyRound,
        up_since: Instant,
        active_alerts: &[ActiveAlert],
        is_unknown: impl Fn(&str, &str) -> bool,
    ) -> Result<(), Error> {
        let mut is_planned = false;
        loop {
            let receiver = progress_store.load().await?;
            let settings = &receiver.settings;
            let mut progress = receiver.progress.clone();
            if settings.format == ReceiverFormat::Heartbeat {
                return Ok(());
            }

            self.attempts.settle(&mut progress);
            if !is_planned {
                is_planned = true;
                let at = round.at - self.started_at;
                let uptime = round.at - up_since;
                let now = Observation {
                    at,
                    wall_ms: round.wall_ms,
                    uptime,
                    active_alerts,
                    is_unknown: &is_unknown,
                };
                let after = Duration::from_secs(settings.after_s);
                self.planner.plan(&mut progress, after, &now);
                if is_for_people(settings) {
                    self.reminders.plan(&mut progress, after, &now);
                }
            }
            self.summarize_past_outage(receiver.id, &mut progress, round).await;

            if progress != receiver.progress {
                store(progress_store, &receiver, progress).await?;
                continue;
            }

            let Some(next) = self.attempts.due(&progress, self.started_at.elapsed()) else { return Ok(()) };
            if past_outage::is_alarm(next) && !self.may_send_alarm(&settings.url, round).await {
                return Ok(());
            }

            let mut next = next.clone();
            if next.is_firing && !progress_store.is_durable(&next) {
                next.message = unrecorded_text(&next.message);
            }
            let content = payload(settings, self.node.config().cluster_name.as_str(), &next);
            let result = send(&settings.url, content).await;
            self.attempts.record_result(next.number, result, self.started_at.elapsed(), clock::now());
        }
    }

    /// Handles an alarm that is still in the outbox when the outage is over. Of the boards that could not
    /// send theirs, the one with the lowest id sends a summary instead, and the others send nothing.
    async fn summarize_past_outage(&mut self, receiver: u64, progress: &mut Progress, round: &NotifyRound) {
        let node = &self.node;
        if !progress.outbox.iter().any(past_outage::is_alarm) {
            self.connectivity = Connectivity::Assumed;
            return;
        }

        if round.has_leader {
            node.alerts().record_untold(receiver, round.at.into_std());
            past_outage::let_others_pass(progress);
        }

        let (Some(end), Some(member)) = (past_outage::unsent_end(progress), node.member()) else { return };
        let statuses = StatusPoller::default().poll(node, member).await;
        let is_first =
            !statuses.range(..node.id()).any(|(_, other)| other.untold_receivers.contains(&receiver));
        past_outage::summarize(progress, end, is_first.then_some(node.config().node_name.as_str()));
    }

    /// Returns whether to send an alarm now: there is no leader, and the receiver is neither unreachable nor
    /// only just back.
    ///
    /// Probes with a bare connection, because a request would hang until the network is back, and then arrive
    /// just as the outage ends.
    async fn may_send_alarm(&mut self, url: &str, round: &NotifyRound) -> bool {
        if round.has_leader {
            return false;
        }

        let probe_started_at = Instant::now();
        if let Connectivity::BackSince(_) = self.connectivity {
            // A connection that keeps failing must not postpone the alarm for ever.
            return self.connectivity.allows_alarm(self.started_at.elapsed());
        }

        if !is_reachable(url).await {
            if self.connectivity != Connectivity::Lost {
                log::warn!("cannot connect to a receiver to report the lost quorum; retrying");
            }
            self.connectivity = Connectivity::Lost;
        } else if self.connectivity == Connectivity::Lost || probe_started_at.elapsed() >= CONNECT_SLOW {
            self.connectivity = Connectivity::BackSince(self.started_at.elapsed());
        }
        self.connectivity.allows_alarm(self.started_at.elapsed()) && !self.node.has_leader()
    }
}

/// Enqueues the end of a `no-quorum` that a missing board may have sent, if `unresolved` finds one due.
async fn resolve_for_absent_board(
    unresolved: &mut UnresolvedNoQuorum,
    progress_store: &mut ReplicatedProgress<'_>,
    round: &NotifyRound,
    report: &Report,
    Receiver { settings, .. }: &Receiver,
) -> Result<(), Error> {
    let Some(serving_since) = round.serving_since else { return Ok(()) };
    if !report.has_quorum || settings.format == ReceiverFormat::Heartbeat {
        return Ok(());
    }

    let uptime = round.at - serving_since;
    let after = Duration::from_secs(settings.after_s);
    unresolved.observe(&LeaderObservation {
        report,
        uptime,
        unheard: &round.unheard,
        wall_ms: round.wall_ms,
        after,
        is_for_people: is_for_people(settings),
    });
    let Some(board) = &unresolved.due else { return Ok(()) };

    let announced = SentAlert {
        alert: Condition::NoQuorum.name().into(),
        subject: progress_store.node.config().cluster_name.to_string(),
        since_ms: board.since_ms.unwrap_or(round.wall_ms),
        hold_s: 0,
    };

    let receiver = progress_store.load().await?;
    let mut progress = receiver.progress.clone();
    if enqueue(&mut progress, &announced, false, absent_board_text(&board.name)) {
        store(progress_store, &receiver, progress).await?;
        unresolved.due = None;
    }
    Ok(())
}

/// Sends a test to a failing receiver whose notifications were all dropped, if that is due, and records its success. Otherwise
/// the heartbeats would stay stopped after a repair, until the next alert.
async fn retest(
    progress_store: &mut ReplicatedProgress<'_>,
    receiver: &Receiver,
    retested_at: &mut Option<Instant>,
) -> Result<(), Error> {
    let is_idle =
        receiver.settings.format != ReceiverFormat::Heartbeat && receiver.progress.outbox.is_empty();
    if !is_idle || retested_at.is_some_and(|at| at.elapsed() < RETEST_PERIOD) {
        return Ok(());
    }

    *retested_at = Some(Instant::now());
    let receiver = progress_store.load().await?;
    if send_test(progress_store.node, &receiver.settings).await.is_err() {
        return Ok(());
    }
    let progress = Progress { failure: None, last_success: Some(clock::now()), ..receiver.progress.clone() };
    store(progress_store, &receiver, progress).await
}

/// The schedule of the calls to a heartbeat URL. Its service warns the owner when the calls stop.
#[derive(Default)]
struct Heartbeat {
    due: Option<Instant>,
    failure_recorded_at: Option<Instant>,
}

impl Heartbeat {
    /// Calls the heartbeat URL if that is due, and records when the calls begin to fail or work again.
    ///
    /// Loading the receiver includes a read barrier, so the URL is called only while the cluster serves. The
    /// caller checks that uploads get through.
    async fn beat(&mut self, progress_store: &mut ReplicatedProgress<'_>) -> Result<(), Error> {
        let now = Instant::now();
        if self.due.is_some_and(|due| now < due) {
            return Ok(());
        }

        let receiver = progress_store.load().await?;
        // Counted from when it was due, so that the delays of the rounds do not add up.
        let next = self.due.map(|due| due + HEARTBEAT_PERIOD).filter(|next| now < *next);
        self.due = Some(next.unwrap_or(now + HEARTBEAT_PERIOD));
        if receiver.settings.format != ReceiverFormat::Heartbeat {
            return Ok(());
        }

        let is_recent = self.failure_recorded_at.is_some_and(|at| now - at < HEARTBEAT_FAILURE_PERIOD);
        let result = send(&receiver.settings.url, None).await;
        if let Err(failure) = &result {
            self.due = self.due.max(Some(Instant::now() + failure.retry_after()));
        }

        let failure = match (result, &receiver.progress.failure) {
            (Ok(()), Some(_)) => None,
            (Err(error), None) if !is_recent => {
                self.failure_recorded_at = Some(now);
                Some(DeliveryFailure { error: error.to_string(), since: clock::now() })
            }
            _ => return Ok(()),
        };
        store(progress_store, &receiver, Progress { failure, ..receiver.progress.clone() }).await
    }
}

/// Stores the progress, and logs when deliveries begin to fail, work again, or are given up.
async fn store(
    progress_store: &mut impl ProgressStore,
    old: &Receiver,
    progress: Progress,
) -> Result<(), Error> {
    let failure = progress.failure.clone();
    let dropped = progress.dropped - old.progress.dropped;
    progress_store.store(old, progress).await?;

    match (&old.progress.failure, failure) {
        (None, Some(failure)) => {
            log::warn!(receiver = old.id, error = failure.error.as_str(); "cannot deliver to a receiver; retrying")
        }
        (Some(_), None) => log::info!(receiver = old.id; "deliveries to a receiver work again"),
        _ => {}
    }
    if dropped > 0 {
        log::warn!(receiver = old.id, dropped; "dropped notifications that could not be delivered");
    }
    Ok(())
}

/// Converts an alert for the planner: joins its message and advice, and cuts the texts to their size limits.
fn active_alert(alert: &Alert) -> ActiveAlert {
    let cut = |text: &str, bytes| text[..text.floor_char_boundary(bytes)].to_owned();
    let [message, advice] =
        [&alert.message, &alert.advice].map(|text| cut(text.trim_end_matches('.'), MESSAGE_MAX_BYTES / 2));
    ActiveAlert {
        alert: alert.name().into(),
        subject: cut(&alert.subject, SUBJECT_MAX_BYTES),
        message: format!("{message}. {advice}."),
        since_ms: alert.since_ms,
        is_urgent: false,
    }
}

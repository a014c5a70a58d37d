//! Gathers the facts, evaluates them, and records the result.
//!
//! - A report takes a limited time, whatever hangs: the other boards, or this one's disk.
//! - A follower that sees nothing wrong polls nobody unless it is asked, and an unchanged state is not read
//!   again.
//! - Nothing is written to a disk unless an alert begins or ends.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use node::{Member, Node, clock, engine::requests::write, monitoring::status, peers::StatusPoller};
use raft::{Index, NodeId, RoleName};
use replica::{Command, Operation};
use rules::health::{Condition, thresholds::SILENT};
use tokio::{
    sync::Mutex,
    task::{JoinHandle, spawn_blocking},
    time::{sleep, timeout},
};

use crate::{
    evaluate::{evaluate, is_outage},
    facts::ClusterFacts,
    history::ChangeHistory,
    outage_file,
    recorder::IncidentRecorder,
    report::{Alert, Report},
    state_facts::StateFacts,
    trends::Trends,
};

/// The pause between two checks in the background.
const PERIOD: Duration = Duration::from_secs(5);
/// Callers share a report for this long, unless the leader changes.
const REPORT_MAX_AGE: Duration = Duration::from_secs(2);
/// How long a report waits for a read of the state before it does without.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// Start times of an outage that differ by less than this count as equal.
const SAME_TIME_MS: u64 = 500;

/// Evaluates the alerts on one node, periodically and on request, and caches the last report.
pub struct Monitor {
    node: Arc<Node>,
    inner: Mutex<MonitorState>,
    /// Whether the last report has the alert `no-quorum`. It is kept here to be readable without the lock.
    reports_no_quorum: AtomicBool,
}

#[derive(Default)]
struct MonitorState {
    poller: StatusPoller,
    history: ChangeHistory,
    trends: Trends,
    /// The last successful read of the state.
    state_facts: StateFacts,
    /// The applied index at that read; `None` before the first read, or if a later one has failed or hangs.
    state_read_at: Option<Index>,
    /// The read in progress, with the applied index at its start. A read that hangs is awaited again, so that
    /// it blocks only one thread.
    pending_read: Option<(Index, JoinHandle<Result<StateFacts, replica::Error>>)>,
    report: Arc<Report>,
    reported_at: Option<Instant>,
    /// The wall time of the report, by the best clock among the boards.
    reported_ms: u64,
    /// The leader that the report saw, or 0 for none, as in a status.
    reported_leader_id: u64,
    /// When a report last had an alert that explains why cameras are refused.
    outage_reported_at: Option<Instant>,
    /// The alerts of the report that are not in the state.
    unrecorded: Vec<Alert>,
    /// The outages loaded from the file `outages` at the start, each until a report confirms or refutes it.
    saved_outages: Vec<Alert>,
}

impl Monitor {
    pub fn new(node: Arc<Node>) -> Arc<Monitor> {
        Arc::new(Monitor { node, inner: Mutex::default(), reports_no_quorum: AtomicBool::new(false) })
    }

    /// Returns the current report, and refreshes it first if it is outdated. This needs no quorum.
    ///
    /// The report has all alerts; `Report::visible_to` removes those that a caller may not see.
    pub async fn current(&self) -> Arc<Report> {
        let Some(member) = self.node.member() else {
            return Arc::new(Report::unable("this node belongs to no cluster"));
        };
        if self.node.is_removed() {
            self.node.alerts().publish(Default::default());
            return Arc::new(Report::unable("this node was removed from its cluster"));
        }

        let mut inner = self.inner.lock().await;
        let is_old = inner.reported_at.is_none_or(|reported_at| reported_at.elapsed() >= REPORT_MAX_AGE);
        let leader_id = member.engine.status().leader.map_or(0, |id| id.0);
        if is_old || inner.reported_leader_id != leader_id {
            inner.refresh(&self.node, member).await;
            self.reports_no_quorum.store(!inner.report.has_quorum, Ordering::Relaxed);
        }
        inner.report.clone()
    }

    /// Whether this node has had no quorum for seconds, and still knows no leader. It neither waits nor
    /// polls.
    pub fn is_cut_off(&self) -> bool {
        self.reports_no_quorum.load(Ordering::Relaxed)
            && self.node.member().is_some_and(|member| member.engine.status().leader.is_none())
    }

    /// Keeps the status, the metrics and the recorded incidents up to date, until the node stops.
    pub async fn run(self: Arc<Self>) {
        tokio::select! {
            () = self.watch() => {}
            () = self.node.stopped() => {}
        }
    }

    async fn watch(&self) {
        let data_dir = self.node.config().data_dir.clone();
        let mut saved = spawn_blocking(move || outage_file::load(&data_dir)).await.unwrap_or_default();
        self.inner.lock().await.saved_outages = saved.clone();

        let _ = self.node.formed().wait_for(|formed| *formed).await;
        let Some(member) = self.node.member() else { return };

        let mut recorder = IncidentRecorder::default();
        loop {
            if self.needs_report(member).await {
                self.current().await;
                self.record(member, &mut recorder).await;
                self.save_outages(&mut saved).await;
            }
            sleep(PERIOD).await;
        }
    }

    /// Updates the history from local knowledge, without a request to another board. Returns whether a full
    /// report is needed, which it is unless this node is a follower that sees nothing wrong.
    async fn needs_report(&self, member: &Member) -> bool {
        let mut inner = self.inner.lock().await;
        inner.read_state(&self.node, member).await;
        let are_all_up = inner.observe_members(&self.node, member, |_| false);
        let is_follower = member.engine.status().leader.is_some_and(|leader| leader != self.node.id());
        let has_alerts = !inner.report.alerts.is_empty()
            || inner.state_facts.incidents.iter().any(|incident| incident.is_open());
        !is_follower || !are_all_up || has_alerts || !inner.saved_outages.is_empty()
    }

    /// On the leader, writes the beginnings and ends of alerts to the log. After a failed write, the next
    /// check tries again.
    async fn record(&self, member: &Member, recorder: &mut IncidentRecorder) {
        if !member.engine.status().settled_leader {
            return;
        }

        let changes = {
            let inner = self.inner.lock().await;
            if inner.state_read_at.is_none() || !inner.report.has_quorum {
                return;
            }
            recorder.changes(&inner.report, &inner.state_facts.incidents, Instant::now(), inner.reported_ms)
        };

        for change in changes {
            let command = Command { session: None, operation: Operation::Incident(change), origin: None };
            if let Err(error) = write(&self.node, command, None).await {
                return log::debug!(reason = error.message(); "an alert cannot be recorded now");
            }
        }
    }

    /// Rewrites the file `outages` if the outages differ from `saved`, the file's contents, and updates
    /// `saved`.
    async fn save_outages(&self, saved: &mut Vec<Alert>) {
        let mut outages: Vec<Alert> = {
            let inner = self.inner.lock().await;
            let has_quorum = inner.report.has_quorum;
            // With a quorum the file follows the state, whose changes are rate-limited.
            let is_due = |alert: &&Alert| !has_quorum || saved.iter().any(|saved| saved.is_same(alert));
            let recorded = inner.state_facts.incidents.iter().filter_map(Alert::from_incident);
            let others = inner.unrecorded.iter().chain(&inner.saved_outages).filter(is_due).cloned();
            recorded.chain(others).collect()
        };
        outages.retain(|alert| matches!(alert.condition, Condition::BoardDown | Condition::NoQuorum));
        outages.sort_by_key(|alert| (alert.condition, alert.node));
        outages.dedup_by_key(|alert| (alert.condition, alert.node));

        let is_saved = |(new, old): (&Alert, &Alert)| {
            // Start times that are derived from a silence vary by milliseconds, which is not worth a write.
            let is_close =
                new.since_ms.zip(old.since_ms).is_some_and(|(new, old)| new.abs_diff(old) < SAME_TIME_MS);
            new.is_same(old) && (new.since_ms == old.since_ms || is_close)
        };
        if outages.len() == saved.len() && outages.iter().zip(&*saved).all(is_saved) {
            return;
        }

        saved.clone_from(&outages);
        let data_dir = self.node.config().data_dir.clone();
        if let Ok(Err(error)) = spawn_blocking(move || outage_file::save(&data_dir, &outages)).await {
            log::warn!(error:%; "cannot update the file `outages`; after a restart, outages may have wrong start times");
        }
    }
}

impl MonitorState {
    /// Polls the other boards, evaluates a new report, and publishes it for the status and the metrics.
    async fn refresh(&mut self, node: &Arc<Node>, member: &Member) {
        self.read_state(node, member).await;
        let mut statuses = self.poller.poll(node, member).await;
        statuses.insert(node.id(), status::local(node));
        self.observe_members(node, member, |id| statuses.contains_key(&id));

        let status = member.engine.status();
        let now = Instant::now();
        self.trends.observe(&statuses, now);
        let suspects = status.peers.iter().filter(|peer| peer.forgot).map(|peer| peer.id);
        let facts = ClusterFacts {
            me: node.id(),
            membership: status.membership.clone(),
            statuses,
            last_up: self.history.last_up(now),
            suspects: status.settled_leader.then(|| suspects.collect()),
            leaderless: self.history.leaderless(now),
            serving: self.history.serving(now),
            problem_ages: self.trends.problem_ages(now),
            since_outage: self.outage_reported_at.map(|at| now - at),
            behind: self.trends.behind(now),
            data: self.state_read_at.map(|_| self.history.data(&self.state_facts, now)),
            recorded: self.state_facts.incidents.iter().filter_map(Alert::from_incident).collect(),
            returned_ms: self.state_facts.returned_ms(),
            previous: std::mem::take(&mut self.unrecorded),
            saved_outages: self.saved_outages.clone(),
        };
        let report = evaluate(&facts);

        if report.alerts.iter().any(is_outage) {
            self.outage_reported_at = Some(now);
        }
        let is_unrecorded = |alert: &&Alert| !facts.recorded.iter().any(|recorded| recorded.is_same(alert));
        self.unrecorded = report.alerts.iter().filter(is_unrecorded).cloned().collect();
        self.saved_outages
            .retain(|saved_outage| report.is_unknown(saved_outage.condition, &saved_outage.subject));

        node.alerts().publish(report.summary());
        self.reported_ms = facts.now().unwrap_or_else(clock::now).ms;
        self.reported_leader_id = facts.own_status().leader_id;
        self.report = Arc::new(report);
        self.reported_at = Some(now);
    }

    /// Records in the history which members are up, and whether there is a leader. Returns whether all
    /// members seem to be up.
    fn observe_members(
        &mut self,
        node: &Node,
        member: &Member,
        has_responded: impl Fn(NodeId) -> bool,
    ) -> bool {
        let status = member.engine.status();
        let now = Instant::now();
        // Followers exchange no messages, but the stream between them is pinged.
        let is_up = |id| has_responded(id) || status.role != RoleName::Leader && node.book().is_reached(id);
        let is_heard = |id| node.book().nodes.since_contact(id).is_some_and(|time| time < SILENT);
        let others = || status.membership.members().filter(|id| *id != node.id());

        self.history.observe_leader(status.leader.is_some(), now);
        self.history.observe_members(others().map(|id| (id, is_up(id))), now);
        others().all(|id| is_up(id) || is_heard(id))
    }

    /// Reads the state if the applied index has changed, waiting at most `READ_TIMEOUT`.
    async fn read_state(&mut self, node: &Node, member: &Member) {
        let applied = member.engine.status().applied;
        if self.state_read_at == Some(applied) {
            return;
        }

        self.state_read_at = None;
        let (read_at, pending_read) = self.pending_read.get_or_insert_with(|| {
            let state = node.state();
            let oldest = self.state_facts.oldest_revisions();
            (applied, spawn_blocking(move || StateFacts::read(&*state, &oldest)))
        });
        let read_at = *read_at;
        let Ok(read) = timeout(READ_TIMEOUT, pending_read).await else { return };
        self.pending_read = None;

        // Other readers of the state report its errors.
        if let Ok(Ok(state_facts)) = read {
            self.history.observe_state(&state_facts, Instant::now());
            node.alerts().set_mirrors(state_facts.mirrors.clone());
            self.state_facts = state_facts;
            self.state_read_at = Some(read_at);
        }
    }
}

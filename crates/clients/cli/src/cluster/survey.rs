//! Surveys the cluster: asks all its nodes for their status.

use std::time::Duration;

use discovery::Peer;
use proto::v1::StatusResponse;
use tokio::time::{Instant, sleep};

use crate::{cluster::connect::connect_unchecked, input::settings::Settings, local_node::socket};
use client::{
    Client, ClusterId, Error, Kind, Survey, admission, explain, matches_cluster, view::ClusterView,
};

/// Time limit for asking all nodes once: at most half of it for the given addresses, the rest for those that
/// they name.
pub const SURVEY_TIMEOUT: Duration = Duration::from_secs(4);
/// The pause between surveys while a command waits for a change.
pub const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Asks all nodes once, for at most `time`. Only a slow link gets more than `SURVEY_TIMEOUT`. Fails if no
/// node answers.
pub async fn survey_all(client: &Client, time: Duration) -> Result<Survey, Error> {
    let survey = client.survey_patiently(SURVEY_TIMEOUT, time).await;
    if survey.answers.is_empty() { Err(explain::no_answer(&survey)) } else { Ok(survey) }
}

/// Returns the cluster as its nodes report it. Fails if no node answers, or no cluster has formed yet.
pub async fn formed_cluster(client: &Client) -> Result<ClusterView, Error> {
    let started = Instant::now();
    let survey = survey_all(client, client.options.timeout).await?;
    let view = ClusterView::of(&survey);
    if view.members.is_empty() { Err(explain::no_leader(&survey, started.elapsed())) } else { Ok(view) }
}

/// A limitation of a survey that the user should be told about.
pub enum SurveyCaveat {
    /// Other clusters answered as well.
    Several(Error),
    /// Only the node of this board was asked. The error says why.
    LocalOnly(Error),
}

impl SurveyCaveat {
    pub fn describe(&self, view: &ClusterView) -> String {
        match self {
            SurveyCaveat::Several(error) => {
                let short_id = view.id.map(|id| id.short()).unwrap_or_default();
                format!(
                    "{}; this is \"{}\" ({short_id}), and every other command needs --cluster",
                    error.message, view.name
                )
            }
            SurveyCaveat::LocalOnly(error) => format!(
                "this is what the node of this board knows; no other could be asked: {}",
                error.message
            ),
        }
    }
}

/// The status of all nodes.
pub struct SurveyResult {
    pub survey: Survey,
    pub caveat: Option<SurveyCaveat>,
    /// The client for further requests; `None` if only the node of this board was asked.
    pub client: Option<Client>,
}

/// Connects, and asks all nodes. If the cluster is unavailable and no addresses were given, it falls back to
/// asking this board's node through its socket.
pub async fn survey_all_or_local(settings: &Settings) -> Result<SurveyResult, Error> {
    let client = match connect_unchecked(settings).await {
        Err(error) if error.kind == Kind::NotExecuted && settings.peers.is_none() => {
            let survey = local_status(settings).await.ok_or_else(|| error.clone())?;
            return Ok(SurveyResult { survey, caveat: Some(SurveyCaveat::LocalOnly(error)), client: None });
        }
        result => result?,
    };

    let survey = survey_all(&client, settings.timeout.unwrap_or(SURVEY_TIMEOUT)).await?;
    let caveat = match client.ambiguity() {
        Some(error) if settings.peers.is_some() => Some(SurveyCaveat::Several(error)),
        _ => None,
    };
    Ok(SurveyResult { survey, caveat, client: Some(client) })
}

/// Asks only this board's node, through its socket. Returns `None` if that fails, or if the settings select
/// another cluster.
async fn local_status(settings: &Settings) -> Option<Survey> {
    let status = admission::local_status(&socket::present()?, settings.options().timeout).await.ok()?;
    let id = ClusterId::from_wire(&status.cluster_id);
    let matches = matches_cluster(settings.cluster.as_deref(), &status.cluster_name, id);
    let own = Peer { host: "127.0.0.1".into(), port: u16::try_from(status.port).unwrap_or_default() };
    matches.then(|| Survey { answers: vec![(own, status)], silent: Vec::new() })
}

/// Returns the cluster as its leader reports it. Waits for a leader until the deadline, because other nodes
/// may know an old membership.
pub async fn wait_for_leader(client: &Client, deadline: Instant) -> Result<ClusterView, Error> {
    let started = Instant::now();
    loop {
        let survey = client.survey_patiently(SURVEY_TIMEOUT, time_until(deadline)).await;
        let view = ClusterView::of(&survey);
        if view.leader().is_some() {
            return Ok(view);
        }

        let error = explain::no_leader(&survey, started.elapsed());
        if Instant::now() >= deadline || error.kind == Kind::Rejected {
            return Err(error);
        }
        sleep(POLL_INTERVAL.min(time_until(deadline))).await;
    }
}

/// Returns settings that select the cluster of this board's node, whose status is `own`, even if several are
/// in sight. The socket admits root to a closed cluster; an open one is asked through the node's port.
pub fn to_own_cluster(settings: &Settings, own: &StatusResponse) -> Settings {
    let local_peer = Peer { host: "127.0.0.1".into(), port: u16::try_from(own.port).unwrap_or_default() };
    let peers = settings.peers.clone().or_else(|| (!own.closed).then(|| vec![local_peer]));
    Settings { peers, cluster: Some(own.cluster_name.clone()), ..settings.clone() }
}

/// Returns the time left until `deadline`, but at least `POLL_INTERVAL`, so that each step is tried once.
pub fn time_until(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now()).max(POLL_INTERVAL)
}

/// The labels of the members that do not answer.
pub fn silent_members(view: &ClusterView) -> Vec<&str> {
    view.members.iter().filter(|member| member.status.is_none()).map(|member| member.label.as_str()).collect()
}

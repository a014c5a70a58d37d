//! Lists the cluster's alerts. Every member can list them, even without a quorum.

use std::cmp::Reverse;
use std::path::Path;
use std::time::Duration;

use discovery::Peer;
use proto::v1::{ListAlertsRequest, ListAlertsResponse, Role, alerts_client::AlertsClient};
use tokio::time::Instant;

use crate::client::Client;
use crate::connection::attempt::call_until;
use crate::connection::liveness::Patience;
use crate::error::Error;
use crate::explain;
use crate::login::admission::{local, refused, with_local_timeout};
use crate::survey::Survey;

/// How long to wait for one node's alerts before trying the next. The node needs time to ask the others.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

impl Client {
    /// Lists the alerts that this user may see, the most severe first.
    ///
    /// Asks the members that answered [`Client::survey`], beginning with the leader, and ends within `time`.
    /// The result is never `None`.
    pub async fn list_alerts(
        &self,
        survey: &Survey,
        time: Duration,
    ) -> Result<Option<ListAlertsResponse>, Error> {
        let deadline = Instant::now() + time;
        let mut members: Vec<_> =
            survey.answers.iter().filter(|(_, status)| !status.cluster_id.is_empty()).collect();
        if members.is_empty() {
            return Err(explain::no_leader(survey, Duration::ZERO));
        }
        members.sort_by_key(|(_, status)| Reverse((status.role() == Role::Leader, status.term)));

        let mut first_error = None;
        for (peer, _) in members {
            let round_trip = self.pool.connection(peer, 0).map(|node| node.round_trip()).unwrap_or_default();
            let attempt_deadline = deadline.min(Instant::now() + ATTEMPT_TIMEOUT + round_trip);
            match self.alerts_at(peer, attempt_deadline).await {
                Ok(response) => return Ok(Some(response)),
                Err(error) => first_error = first_error.or(Some(error)),
            }
        }
        Err(first_error.expect("a member was asked"))
    }

    async fn alerts_at(&self, peer: &Peer, deadline: Instant) -> Result<ListAlertsResponse, Error> {
        let node = self.node_at(&[peer.to_string()], deadline).await?;
        let call = async { node.alerts().list_alerts(ListAlertsRequest {}).await };
        let response = call_until(&self.pool, &node, deadline, Patience::LongPoll, call).await;
        response.map_err(|fault| explain::refusal(peer, &fault))
    }
}

/// Lists the alerts as this board's node sees them. The result is never `None`.
pub async fn local_alerts(socket: &Path, time: Duration) -> Result<Option<ListAlertsResponse>, Error> {
    let call = async {
        let response = AlertsClient::new(local(socket).await?).list_alerts(ListAlertsRequest {}).await;
        response.map(|response| Some(response.into_inner())).map_err(|status| refused(&status))
    };
    with_local_timeout(socket, time, call).await
}

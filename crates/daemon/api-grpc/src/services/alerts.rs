//! The service `Alerts`: lists the current alerts that the caller may see. It works without a quorum.

use node::{access::security::caller::Caller, net::stream::Reply};
use proto::v1::{self as wire, alerts_server};
use store::Principal;
use tonic::{Request, Response};
use trust::Role;

use super::Services;

#[tonic::async_trait]
impl alerts_server::Alerts for Services {
    async fn list_alerts(
        &self,
        request: Request<wire::ListAlertsRequest>,
    ) -> Reply<wire::ListAlertsResponse> {
        let caller = Caller::of(&request);
        caller.may_somewhere(Role::Read)?;

        let report = self.monitor.current().await.visible_to(&Principal::Caller(caller));
        let alerts = report.alerts.iter().map(wire::Alert::from).collect();
        Ok(Response::new(wire::ListAlertsResponse { alerts, unchecked: report.unchecked }))
    }
}

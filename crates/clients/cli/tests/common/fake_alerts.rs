//! The alerts of the fake node: whatever the test has set.

use proto::v1::{ListAlertsRequest, ListAlertsResponse, alerts_server::Alerts};
use tonic::{Request, Response, Status};

use super::fake::Service;

#[tonic::async_trait]
impl Alerts for Service {
    async fn list_alerts(
        &self,
        _: Request<ListAlertsRequest>,
    ) -> Result<Response<ListAlertsResponse>, Status> {
        Ok(Response::new(self.0.alerts.lock().unwrap().clone()))
    }
}

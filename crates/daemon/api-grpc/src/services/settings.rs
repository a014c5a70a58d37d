//! The service `Settings`: changes the settings that all nodes share. Any node serves it, and forwards the
//! write to the leader.

use node::{
    access::security::caller::{Caller, ProvenIdentity},
    cluster::settings,
    net::stream::Reply,
};
use proto::v1::{self as wire, settings_server};
use tonic::{Request, Response};
use trust::Role;

use super::Services;

#[tonic::async_trait]
impl settings_server::Settings for Services {
    async fn set_settings(
        &self,
        request: Request<wire::SetSettingsRequest>,
    ) -> Reply<wire::SetSettingsResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let request = request.into_inner();
        settings::set(&self.node, request.settings.unwrap_or_default(), request.force).await?;
        Ok(Response::new(wire::SetSettingsResponse {}))
    }

    /// Returns this node's objections to the settings, and changes nothing. Nodes may call it too, because
    /// the node that serves `SetSettings` asks the members first.
    async fn check_settings(
        &self,
        request: Request<wire::CheckSettingsRequest>,
    ) -> Reply<wire::CheckSettingsResponse> {
        let caller = Caller::of(&request);
        if !matches!(caller.proven, ProvenIdentity::Node(_)) {
            caller.may(Role::Admin, None)?;
        }

        let request = request.into_inner();
        let objections =
            settings::objections(&self.node, request.settings.unwrap_or_default(), request.force).await;
        Ok(Response::new(wire::CheckSettingsResponse { objections }))
    }
}

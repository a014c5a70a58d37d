//! The service `Admin`: status, membership changes, leadership transfer, and log compaction.

use node::{
    access::security::caller::Caller,
    cluster::{admin, membership::changes::change_member},
    error::malformed,
    monitoring::status,
    net::stream::Reply,
};
use proto::v1::{self as wire, admin_server};
use raft::NodeId;
use tonic::{Request, Response};
use trust::Role;

use super::Services;

#[tonic::async_trait]
impl admin_server::Admin for Services {
    async fn status(&self, request: Request<wire::StatusRequest>) -> Reply<wire::StatusResponse> {
        Ok(Response::new(status::report(&self.node, &Caller::of(&request)).await?))
    }

    async fn change_member(
        &self,
        request: Request<wire::ChangeMemberRequest>,
    ) -> Reply<wire::ChangeMemberResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let change = request.into_inner().change;
        let change = change.ok_or_else(|| malformed("the request names no change"))?;
        Ok(Response::new(change_member(&self.node, change).await?))
    }

    async fn transfer_leader(
        &self,
        request: Request<wire::TransferLeaderRequest>,
    ) -> Reply<wire::TransferLeaderResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let node_id = request.into_inner().node_id;
        let target = (node_id != 0).then_some(NodeId(node_id));
        Ok(Response::new(admin::transfer_leader(&self.node, target).await?))
    }

    async fn compact(&self, request: Request<wire::CompactRequest>) -> Reply<wire::CompactResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        Ok(Response::new(admin::compact(&self.node).await?))
    }

    async fn can_stop(&self, request: Request<wire::CanStopRequest>) -> Reply<wire::CanStopResponse> {
        Caller::of(&request).may(Role::Read, None)?;
        Ok(Response::new(admin::can_stop(&self.node, NodeId(request.into_inner().node_id))?))
    }
}

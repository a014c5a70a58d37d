//! The service `Trust`: admits boards and users to a closed cluster, and manages its tokens and its
//! certificate authority. The work is done in `node::access::auth`.

use std::sync::Arc;

use node::{
    Node,
    access::{auth, security::caller::Caller},
    net::stream::Reply,
};
use proto::v1::{self as wire, trust_server};
use tonic::{Request, Response};
use trust::Role;

use super::Services;

#[tonic::async_trait]
impl trust_server::Trust for Services {
    async fn admit(&self, request: Request<wire::AdmitRequest>) -> Reply<wire::AdmitResponse> {
        let caller = Caller::of(&request);
        Ok(Response::new(auth::admit(&self.node, &self.admissions, &caller, request.into_inner()).await?))
    }

    async fn renew(&self, request: Request<wire::RenewRequest>) -> Reply<wire::Certificate> {
        let caller = Caller::of(&request);
        Ok(Response::new(auth::renew(&self.node, &caller, &request.into_inner().csr).await?))
    }

    async fn create_cluster(
        &self,
        request: Request<wire::CreateClusterRequest>,
    ) -> Reply<wire::CreateClusterResponse> {
        Caller::of(&request).require_local()?;
        Ok(Response::new(auth::create(&self.node, request.into_inner().voters, None).await?))
    }

    async fn recreate_cluster(
        &self,
        request: Request<wire::RecreateClusterRequest>,
    ) -> Reply<wire::CreateClusterResponse> {
        recreate(&self.node, request).await
    }

    async fn save_authority(
        &self,
        request: Request<wire::SaveAuthorityRequest>,
    ) -> Reply<wire::SavedAuthority> {
        Caller::of(&request).require_local()?;
        Ok(Response::new(auth::save_authority(&self.node).await?))
    }

    async fn join_cluster(
        &self,
        request: Request<wire::JoinClusterRequest>,
    ) -> Reply<wire::JoinClusterResponse> {
        Caller::of(&request).require_local()?;
        Ok(Response::new(auth::join(&self.node, request.into_inner()).await?))
    }

    async fn leave_cluster(
        &self,
        request: Request<wire::LeaveClusterRequest>,
    ) -> Reply<wire::LeaveClusterResponse> {
        Caller::of(&request).require_local()?;
        Ok(Response::new(auth::leave(&self.node, request.into_inner()).await?))
    }

    async fn local_login(&self, request: Request<wire::RenewRequest>) -> Reply<wire::AdmitResponse> {
        Caller::of(&request).require_local()?;
        Ok(Response::new(auth::local_login(&self.node, &request.into_inner().csr).await?))
    }

    async fn new_token(&self, request: Request<wire::NewTokenRequest>) -> Reply<wire::NewTokenResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        Ok(Response::new(auth::new_token(&self.node, request.into_inner(), None).await?))
    }

    async fn list_tokens(
        &self,
        request: Request<wire::ListTokensRequest>,
    ) -> Reply<wire::ListTokensResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        Ok(Response::new(auth::list_tokens(&self.node).await?))
    }

    async fn revoke_token(
        &self,
        request: Request<wire::RevokeTokenRequest>,
    ) -> Reply<wire::RevokeTokenResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        Ok(Response::new(auth::revoke_token(&self.node, &request.into_inner().id).await?))
    }

    async fn rotate_authority(
        &self,
        request: Request<wire::RotateAuthorityRequest>,
    ) -> Reply<wire::RotateAuthorityResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        Ok(Response::new(auth::rotate(&self.node, request.into_inner().step()).await?))
    }
}

/// Creates a cluster with the saved authority of an earlier one. The service `Logins` offers this call too,
/// because an authority with its logins may exceed the message limit of `Trust`.
pub(super) async fn recreate(
    node: &Arc<Node>,
    request: Request<wire::RecreateClusterRequest>,
) -> Reply<wire::CreateClusterResponse> {
    Caller::of(&request).require_local()?;
    let wire::RecreateClusterRequest { voters, authority } = request.into_inner();
    let saved_authority = auth::SavedAuthority::parse(authority.unwrap_or_default())?;
    Ok(Response::new(auth::create(node, voters, Some(saved_authority)).await?))
}

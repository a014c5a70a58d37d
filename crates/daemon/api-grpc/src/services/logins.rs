//! The service `Logins`: names, lists, revokes and restores logins, which are users' client certificates.
//!
//! Any node serves it, reading at the read index and forwarding writes to the leader.

use node::{
    access::{auth, security::caller::Caller},
    net::stream::Reply,
};
use proto::v1::{self as wire, logins_server};
use tonic::{Request, Response};
use trust::Role;

use super::Services;

#[tonic::async_trait]
impl logins_server::Logins for Services {
    async fn new_named_token(
        &self,
        request: Request<wire::NewNamedTokenRequest>,
    ) -> Reply<wire::NewTokenResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        let wire::NewNamedTokenRequest { token, name } = request.into_inner();
        Ok(Response::new(auth::new_token(&self.node, token.unwrap_or_default(), Some(name)).await?))
    }

    async fn list_logins(
        &self,
        request: Request<wire::ListLoginsRequest>,
    ) -> Reply<wire::ListLoginsResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        Ok(Response::new(wire::ListLoginsResponse { logins: auth::list_logins(&self.node).await? }))
    }

    async fn revoke_login(
        &self,
        request: Request<wire::RevokeLoginRequest>,
    ) -> Reply<wire::RevokeLoginResponse> {
        let caller = Caller::of(&request);
        caller.may(Role::Admin, None)?;
        let found = auth::revoke_login(&self.node, &caller, request.into_inner().id).await?;
        Ok(Response::new(wire::RevokeLoginResponse { found }))
    }

    async fn log_out(&self, request: Request<wire::LogOutRequest>) -> Reply<wire::LogOutResponse> {
        let caller = Caller::of(&request);
        auth::log_out(&self.node, &caller).await?;
        Ok(Response::new(wire::LogOutResponse {}))
    }

    async fn who_am_i(&self, request: Request<wire::WhoAmIRequest>) -> Reply<wire::WhoAmIResponse> {
        let caller = Caller::of(&request);
        Ok(Response::new(auth::who_am_i(&self.node, &caller).await?))
    }

    async fn restore_logins(
        &self,
        request: Request<wire::RestoreLoginsRequest>,
    ) -> Reply<wire::RestoreLoginsResponse> {
        Caller::of(&request).may(Role::Admin, None)?;
        auth::restore_logins(&self.node, auth::parse_logins(request.into_inner().logins)?).await?;
        Ok(Response::new(wire::RestoreLoginsResponse {}))
    }

    async fn recreate_cluster_with_logins(
        &self,
        request: Request<wire::RecreateClusterRequest>,
    ) -> Reply<wire::CreateClusterResponse> {
        super::trust::recreate(&self.node, request).await
    }
}

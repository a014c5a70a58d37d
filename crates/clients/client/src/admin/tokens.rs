//! Manages the tokens and the certificate authority of a closed cluster. For administrators.
//!
//! The requests go to the leader, wherever it is. A request that was not executed is sent again. One that can
//! be repeated safely is also sent again if its answer was lost.

use std::sync::Arc;

use proto::v1;
use tonic::{Response, Status};

use crate::client::Client;
use crate::connection::attempt::BRIEF;
use crate::connection::liveness::Patience;
use crate::connection::node::Node;
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::fault::Effect;

impl Client {
    /// Creates a token. If the answer is lost, so is the token, because this request is not repeated.
    pub async fn new_token(&self, request: v1::NewTokenRequest) -> Result<v1::NewTokenResponse, Error> {
        self.send_admin(Effect::Possible, request, async |node, request| {
            node.trust().new_token(request).await
        })
        .await
    }

    pub async fn list_tokens(&self) -> Result<v1::ListTokensResponse, Error> {
        self.send_admin(Effect::None, v1::ListTokensRequest {}, async |node, request| {
            node.trust().list_tokens(request).await
        })
        .await
    }

    /// Revokes the token with this id. Returns whether it existed.
    pub async fn revoke_token(&self, id: u64) -> Result<bool, Error> {
        let request = v1::RevokeTokenRequest { id: id.to_be_bytes().to_vec().into() };
        let response = self.send_admin(Effect::None, request, async |node, request| {
            node.trust().revoke_token(request).await
        });
        response.await.map(|response| response.revoked)
    }

    /// Takes one step in replacing the cluster's certificate authority. Each step can be repeated.
    pub async fn rotate_authority(
        &self,
        step: v1::RotationStep,
    ) -> Result<v1::RotateAuthorityResponse, Error> {
        let request = v1::RotateAuthorityRequest { step: step.into() };
        self.send_admin(Effect::None, request, async |node, request| {
            node.trust().rotate_authority(request).await
        })
        .await
    }

    /// Sends an administrative request, with retries.
    ///
    /// Pass `Effect::None` for a request that is safe to repeat. With `Effect::Possible`, an unanswered
    /// attempt is not repeated, so it may use all the remaining time.
    pub(crate) async fn send_admin<Q: Clone, A>(
        &self,
        effect: Effect,
        request: Q,
        call: impl AsyncFn(Arc<Node>, Q) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let patience = match effect {
            Effect::None => BRIEF,
            Effect::Possible => Patience::LongPoll,
        };
        Retry::for_admin(&self.pool, self.options.timeout).send(effect, patience, request, call).await
    }
}

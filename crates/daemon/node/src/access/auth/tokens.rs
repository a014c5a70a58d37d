//! Tokens, which admit boards and users. The log holds only a hash of the secret; the secret itself is shown
//! once.

use std::sync::Arc;

use proto::v1::{self as wire, Reason};
use replica::state::{self, LOGIN_NAME_MAX_BYTES, TokenGrant, TokenRecord, TrustChange, TrustOutcome};
use trust::Token;

use super::{cluster_time, trust_state};
use crate::{
    Error, Node,
    convert::logins::role_to_wire,
    engine::requests::read_barrier,
    error::{malformed, not_executed, rejected, unreadable},
};

/// Validates the request and creates a token: for clients if it has a role, otherwise for boards. Logins that
/// are made with the token get `name`, if one is given.
pub async fn new_token(
    node: &Arc<Node>,
    request: wire::NewTokenRequest,
    name: Option<String>,
) -> Result<wire::NewTokenResponse, Error> {
    let role = crate::convert::token_role(request.role).map_err(malformed)?;
    if role.is_none() && !request.prefix.is_empty() {
        return Err(malformed("this token is for boards, but only a client's token can have a prefix"));
    }
    if role == Some(2) && !request.prefix.is_empty() {
        return Err(malformed("an administrator acts for all keys: the role admin takes no prefix"));
    }
    if request.prefix.len() > trust::PREFIX_MAX_BYTES {
        return Err(rejected(
            Reason::KeySize,
            format!("the login's prefix is too long: it must have at most {} bytes", trust::PREFIX_MAX_BYTES),
        ));
    }

    let prefix = request.prefix.to_vec();
    let grants = match (role, name) {
        (None, None) => TokenGrant::Node,
        (None, Some(_)) => {
            return Err(malformed("this token is for boards, but only a client's token can have a name"));
        }
        (Some(role), None) => TokenGrant::Client { role, prefix },
        (Some(_), Some(name)) if name.is_empty() || name.len() > LOGIN_NAME_MAX_BYTES => {
            let message = format!(
                "the login's name has {} bytes, but must have 1 to {LOGIN_NAME_MAX_BYTES}",
                name.len()
            );
            return Err(malformed(message));
        }
        (Some(role), Some(name)) => {
            require_closed(node)?;
            TokenGrant::NamedClient { role, prefix, name }
        }
    };

    Ok(wire::NewTokenResponse { token: issue(node, grants, request.ttl_s, request.uses).await? })
}

/// Fails unless the cluster is closed: only such a cluster has logins.
pub fn require_closed(node: &Node) -> Result<(), Error> {
    if node.tls.current().is_none() {
        return Err(rejected(Reason::OtherCluster, "this cluster is open, so it has no logins"));
    }
    Ok(())
}

/// Adds a token to the log and returns its text. For `ttl_s` and `uses`, 0 means no limit.
pub async fn issue(node: &Arc<Node>, grants: TokenGrant, ttl_s: u64, uses: u32) -> Result<String, Error> {
    read_barrier(node).await?;
    let token = Token::make(trust_state::read(node)?.shown)
        .map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
    let expires = (ttl_s > 0).then(|| cluster_time::now(node).saturating_add(ttl_s));
    let record = TokenRecord {
        id: token.id,
        secret_hash: token.secret_hash(),
        grants,
        expires,
        uses_left: (uses > 0).then_some(uses),
    };

    match trust_state::change(node, TrustChange::AddToken(record)).await? {
        TrustOutcome::TooMany => Err(rejected(
            Reason::Overloaded,
            "there are too many tokens; revoke one first: `rusty-kv token show`",
        )),
        _ => Ok(token.to_string()),
    }
}

pub async fn list_tokens(node: &Arc<Node>) -> Result<wire::ListTokensResponse, Error> {
    read_barrier(node).await?;
    let now = cluster_time::now(node);
    let tokens = state::tokens(&*node.state.get()).map_err(|error| unreadable(&error))?;
    let tokens: Result<_, _> = tokens.into_iter().map(|token| token_to_wire(token, now)).collect();
    Ok(wire::ListTokensResponse { tokens: tokens.map_err(|error| unreadable(&error))? })
}

fn token_to_wire(token: TokenRecord, now: u64) -> Result<wire::TokenInfo, replica::Error> {
    let (role, prefix, name) = match token.grants {
        TokenGrant::Node => (wire::ClientRole::Unspecified, Vec::new(), String::new()),
        TokenGrant::Client { role, prefix } => (role_to_wire(role)?, prefix, String::new()),
        TokenGrant::NamedClient { role, prefix, name } => (role_to_wire(role)?, prefix, name),
    };
    Ok(wire::TokenInfo {
        id: token.id.to_vec().into(),
        role: role.into(),
        prefix: prefix.into(),
        left_s: token.expires.map(|expires| expires.saturating_sub(now)),
        uses_left: token.uses_left,
        name,
    })
}

pub async fn revoke_token(node: &Arc<Node>, id: &[u8]) -> Result<wire::RevokeTokenResponse, Error> {
    let id = id
        .try_into()
        .map_err(|_| malformed(format!("the token's id has {} bytes, but must have 8", id.len())))?;
    let outcome = trust_state::change(node, TrustChange::RevokeToken { id }).await?;
    Ok(wire::RevokeTokenResponse { revoked: outcome == TrustOutcome::Changed })
}

//! Turns a member's response to an admission request into credentials.
//!
//! The responding member has proven to be a node of the token's cluster. Still, this board must not accept a
//! certificate that is for another node or from another authority: every other node would refuse it later, and
//! the token would be used up.

use proto::v1 as wire;
use raft::NodeId;
use trust::{Credentials, KeyPair, Principal, Subject};

use super::NodeCredentials;
use crate::convert::Malformed;

/// Why a response cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ResponseError {
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error(transparent)]
    Trust(#[from] trust::Error),
    #[error("it gave this node a certificate for somebody else")]
    SomebodyElse,
}

/// Returns the credentials in the response, and the addresses of the cluster's members. Fails unless the
/// certificate is for node `me`, and one of its authorities has the token's hash `ca_hash`.
pub fn admitted(
    response: wire::AdmitResponse,
    me: NodeId,
    ca_hash: [u8; 32],
    key: &KeyPair,
) -> Result<(NodeCredentials, Vec<String>), ResponseError> {
    let formed_id = crate::convert::cluster_id(&response.formed_id)?;
    let credentials = credentials_of(response.certificate.unwrap_or_default(), key, formed_id)?;

    let expected =
        Subject { cluster_id: crate::convert::cluster_id(&response.cluster_id)?, who: Principal::Node(me.0) };
    let has_pinned_authority =
        credentials.tls.authorities.iter().any(|authority| trust::hash_of(authority) == ca_hash);
    if credentials.tls.subject()? == expected && has_pinned_authority {
        Ok((credentials, response.addresses))
    } else {
        Err(ResponseError::SomebodyElse)
    }
}

/// Combines a certificate received from a member with this node's key.
pub fn credentials_of(
    certificate: wire::Certificate,
    key: &KeyPair,
    formed_id: [u8; 16],
) -> Result<NodeCredentials, Malformed> {
    if certificate.leaf.is_empty() || certificate.authorities.is_empty() {
        return Err(Malformed("answer: it holds no certificate"));
    }
    Ok(NodeCredentials {
        tls: Credentials {
            leaf: certificate.leaf.to_vec(),
            key: key.key_der().to_vec(),
            authorities: certificate.authorities.iter().map(|authority| authority.to_vec()).collect(),
        },
        formed_id,
        time_s: certificate.time_s,
        founding: None,
    })
}

//! The rotation from one authority to the next, which never locks out a node or a client.
//!
//! 1. *Begin*: a new authority is trusted alongside the old one. Nodes still present certificates of the old one,
//!    so that peers and clients that do not know the new one yet accept them. Clients get certificates of the new
//!    one.
//! 2. *Show*: each node presents a certificate of the new authority as soon as it learns of this step. Both are
//!    still trusted, so it does not matter which node learns of it first.
//! 3. *Drop*: the old authority is no longer trusted, nor is anything that it signed.
//!
//! Before asking for a step, the caller checks that every node has taken the previous one: a node that missed two
//! steps could no longer prove its identity to the others. The caller sees this in each node's own status; the
//! log only keeps the steps in order.

use std::sync::Arc;

use proto::v1::{self as wire, Reason, RotationStep};
use replica::state::{self, AuthorityRecord, TrustChange, TrustOutcome};
use trust::{Authority, UnixSecs};

use super::{admission, cluster_time, trust_state};
use crate::{
    Error, Node,
    engine::requests::read_barrier,
    error::{malformed, not_executed},
};

/// Takes one step of the rotation, unless it was taken before. `Unspecified` only reports the current state.
pub async fn rotate(node: &Arc<Node>, step: RotationStep) -> Result<wire::RotateAuthorityResponse, Error> {
    let trust = read_current_trust(node).await?;
    let change = match (step, &trust.authorities[..]) {
        (RotationStep::Unspecified, _) => None,
        (RotationStep::Begin, [_]) => Some(TrustChange::AddAuthority(new_authority(node)?)),
        (RotationStep::Begin, _) => None,
        (RotationStep::Show, _) => {
            (trust.shown != trust.authorities[0].hash).then_some(TrustChange::ShowNewest)
        }
        (RotationStep::Drop, [newest, old]) if trust.shown == newest.hash => {
            Some(TrustChange::DropAuthority { hash: old.hash })
        }
        (RotationStep::Drop, [_, _]) => {
            return Err(malformed(
                "the nodes still show certificates of the old authority; show the new one first",
            ));
        }
        (RotationStep::Drop, _) => None,
    };
    let Some(change) = change else { return Ok(response(&trust, false)) };

    let changed = trust_state::change(node, change).await? == TrustOutcome::Changed;
    let trust = read_current_trust(node).await?;
    if changed {
        log::info!(
            step = step.as_str_name(), trusted = trust.authorities.len();
            "the authority is being changed"
        );
    }
    Ok(response(&trust, changed))
}

async fn read_current_trust(node: &Arc<Node>) -> Result<state::Trust, Error> {
    read_barrier(node).await?;
    trust_state::read(node)
}

fn new_authority(node: &Arc<Node>) -> Result<AuthorityRecord, Error> {
    let cluster_id = admission::signer(node)?.cluster_id;
    let authority =
        Authority::make(cluster_id, node.config.cluster_name.as_str(), UnixSecs(cluster_time::now(node)))
            .map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
    Ok(AuthorityRecord {
        hash: authority.hash(),
        cert: authority.cert_der().to_vec(),
        key: authority.key_der().to_vec(),
    })
}

fn response(trust: &state::Trust, changed: bool) -> wire::RotateAuthorityResponse {
    let authorities = trust.authorities.iter().map(|authority| authority.hash.to_vec().into()).collect();
    wire::RotateAuthorityResponse { changed, authorities, shown: trust.shown.to_vec().into() }
}

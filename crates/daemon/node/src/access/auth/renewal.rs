//! Renews the node's own certificate.
//!
//! Every member's state holds the authority, so a member signs for itself, after a read barrier has shown that
//! its state is up to date. It issues a new certificate after two thirds of the old one's lifetime, and at once
//! when nodes must switch to another authority or the set of trusted authorities has changed. A learner that
//! still has to catch up does so afterwards.

use std::{sync::Arc, time::Duration};

use replica::state;
use tokio::{task::spawn_blocking, time::interval};
use trust::{KeyPair, NODE_LIFE_S, Principal, Subject, UnixSecs};

use super::{admission, cluster_time};
use crate::{
    Node,
    access::security::{credentials::NodeCredentials, tls::TlsConfigs},
    engine::requests::read_barrier,
    monitoring::events,
};

/// Short, because each step of an authority's rotation waits for every node.
const POLL_PERIOD: Duration = Duration::from_secs(1);

/// Replaces this node's certificate whenever it needs renewal. Runs as long as the node.
pub async fn renew_when_due(node: Arc<Node>) {
    let mut ticks = interval(POLL_PERIOD);
    loop {
        ticks.tick().await;
        let Some(tls_configs) = node.tls.current() else { continue };
        if tls_configs.credentials.founding.is_some() || !needs_renewal(&node, &tls_configs) {
            continue;
        }

        // After a power cut, or while the node catches up, its state is older than its credentials. If the
        // node went back to the authority in that state, it could never reach the others again, because they
        // no longer trust it.
        if read_barrier(&node).await.is_err() || !needs_renewal(&node, &tls_configs) {
            continue;
        }

        match new_credentials(&node) {
            Ok(credentials) => {
                let node = node.clone();
                match spawn_blocking(move || node.tls.install(credentials)).await {
                    Ok(Ok(())) => log::info!("renewed this node's certificate"),
                    Ok(Err(error)) => log::error!(error:%; "could not store a renewed certificate"),
                    Err(_) => return,
                }
            }
            Err(reason) => {
                log::warn!(message_id = events::CERTIFICATE_NOT_RENEWED, reason = reason.as_str(); "could not renew this node's certificate")
            }
        }
    }
}

/// Whether the node's certificate is due for renewal, or does not match the authorities in the state.
fn needs_renewal(node: &Node, tls_configs: &TlsConfigs) -> bool {
    let Ok(Some(trust)) = state::trust(&*node.state.get()) else { return false };
    let credentials = &tls_configs.credentials.tls;
    let is_old = credentials.renew_at().is_ok_and(|at| at <= UnixSecs(cluster_time::now(node)));
    let trusted = trust.authorities.iter().map(|authority| &authority.cert);
    is_old || tls_configs.signer != trust.shown || !trusted.eq(&credentials.authorities)
}

/// Generates a new key for this node, and signs a certificate for it. The caller installs them.
fn new_credentials(node: &Arc<Node>) -> Result<NodeCredentials, String> {
    let signer = admission::signer(node).map_err(|error| error.message().to_owned())?;
    let key = KeyPair::make().map_err(|error| error.to_string())?;
    let csr = key.csr().map_err(|error| error.to_string())?;

    let subject = Subject { cluster_id: signer.cluster_id, who: Principal::Node(node.id.0) };
    let now = cluster_time::now(node);
    let leaf = signer
        .sign(&csr, &subject, UnixSecs(now), NODE_LIFE_S)
        .map_err(|error| error.message().to_owned())?;

    let formed_id = node.member().map(|member| member.cluster_id).unwrap_or(signer.cluster_id);
    crate::access::security::credentials::credentials_of(
        admission::certificate(node, &signer, leaf),
        &key,
        formed_id,
    )
    .map_err(|error| error.to_string())
}

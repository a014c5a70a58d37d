//! The cluster's authorities with their private keys, as `backup --authority` saves them. A new cluster that is
//! created with them accepts the logins of the earlier one, and devices accept its https certificates.
//!
//! - The keys leave and enter a node only through its own socket. Whoever may use that socket can also read them
//!   in the node's files.
//! - The new cluster has its own id, and nodes speak only to nodes with the same id. So boards of the earlier
//!   cluster that come back stay outside, although their certificates are valid.
//! - Clients cannot distinguish the two clusters. So the new one is not created while a node with this authority
//!   is reachable.

use std::{sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason};
use replica::{
    Operation,
    state::{self, AccessChange, AuthorityRecord, Login},
};
use tokio::{task::JoinSet, time::timeout};
use trust::{Authority, WebAuthority};

use super::{cluster_time, joining, logins, trust_state};
use crate::{
    Error, Node,
    access::web::authority::record_of,
    convert,
    data::objects,
    engine::requests::read_current,
    error::{malformed, not_executed, rejected},
};

/// Time for all discovered nodes to present their certificates.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The authorities and logins that a new cluster takes over from an earlier one.
pub struct SavedAuthority {
    pub authority: AuthorityRecord,
    /// The earlier cluster's time when it was saved.
    pub time_s: u64,
    https: Option<WebAuthority>,
    logins: Vec<Login>,
}

/// Exports the authorities with their private keys, and the logins. Fails while the cluster's authority is
/// being rotated.
pub async fn save_authority(node: &Arc<Node>) -> Result<wire::SavedAuthority, Error> {
    let (trust, https, logins) = read_current(node, move |state| {
        Ok((state::trust(state)?, state::http_authority(state)?, convert::logins::current(state)?))
    })
    .await?;

    let mut authorities = trust.map(|trust| trust.authorities).unwrap_or_default();
    let authority = authorities.pop().ok_or_else(|| trust_state::no_authority(node))?;
    if !authorities.is_empty() {
        let message =
            "the cluster is replacing its authority; finish that first: `rusty-kv ca rotate --finish`";
        return Err(not_executed(Reason::Busy, message));
    }

    log::info!("gave the private keys of the cluster's authorities to a backup on this board");
    let (https_certificate, https_key) = https.map(|https| (https.cert, https.key)).unwrap_or_default();
    Ok(wire::SavedAuthority {
        cluster_name: node.config.cluster_name.to_string(),
        time_s: cluster_time::now(node),
        certificate: authority.cert.into(),
        key: authority.key.into(),
        https_certificate: https_certificate.into(),
        https_key: https_key.into(),
        logins,
    })
}

impl SavedAuthority {
    pub fn parse(saved: wire::SavedAuthority) -> Result<SavedAuthority, Error> {
        let malformed = |error: trust::Error| malformed(format!("this is not a saved authority: {error}"));
        let authority = Authority::from_der(&saved.certificate, &saved.key).map_err(malformed)?;
        let https = (!saved.https_key.is_empty())
            .then(|| WebAuthority::from_der(&saved.https_certificate, &saved.https_key))
            .transpose()
            .map_err(malformed)?;

        Ok(SavedAuthority {
            authority: AuthorityRecord {
                hash: authority.hash(),
                cert: saved.certificate.to_vec(),
                key: saved.key.to_vec(),
            },
            time_s: saved.time_s,
            https,
            logins: logins::parse_logins(saved.logins)?,
        })
    }

    /// Fails if a node with a certificate from this authority responds on this network: the earlier cluster is
    /// still running, or another board has already recreated it.
    pub async fn check_unused(&self, node: &Node) -> Result<(), Error> {
        let hash = self.authority.hash;
        let mut probes: JoinSet<Option<String>> = joining::search(node, true)
            .await
            .into_iter()
            .take(joining::CANDIDATES_MAX)
            .map(|address| async move { joining::has_authority(&address, hash).await.then_some(address) })
            .collect();

        let first_match = async {
            while let Some(answer) = probes.join_next().await {
                if let Ok(Some(address)) = answer {
                    return Some(address);
                }
            }
            None
        };
        match timeout(PROBE_TIMEOUT, first_match).await {
            Ok(Some(address)) => Err(rejected(
                Reason::OtherCluster,
                format!(
                    "a board with this authority runs at {address}. If it belongs to the new cluster, enter that \
                     with `sudo rusty-kv cluster join TOKEN`. If it belongs to the old one, switch all old \
                     boards off: logins could not distinguish the two clusters"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Makes this node refuse the revoked logins at once, before the new cluster can record them in its log.
    pub fn refuse_revoked(&self, node: &Node) {
        node.revocations
            .add(self.logins.iter().filter(|login| login.revoked.is_some()).map(|login| login.id));
    }

    /// Installs the earlier cluster's logins and its https authority in the new cluster.
    pub async fn restore(&self, node: &Arc<Node>) -> Result<(), Error> {
        if !self.logins.is_empty() {
            logins::restore_logins(node, self.logins.clone()).await?;
        }
        self.restore_https(node).await
    }

    /// Installs the saved https authority, if there is one. Fails if the cluster already has a different one.
    async fn restore_https(&self, node: &Arc<Node>) -> Result<(), Error> {
        let Some(https) = &self.https else { return Ok(()) };
        objects::write(node, Operation::Access(AccessChange::Authority(record_of(https))), None).await?;

        let installed = read_current(node, state::http_authority).await?;
        if installed.is_some_and(|installed| installed.hash == https.hash()) {
            return Ok(());
        }
        Err(rejected(
            Reason::Malformed,
            "the cluster is made, and its old logins are valid. But it has another authority for https, \
             because that was rotated, or a device asked for https before the old one was back. Devices have to \
             trust it: `rusty-kv ca export`. `rusty-kv token new` prints the line for the other boards",
        ))
    }
}

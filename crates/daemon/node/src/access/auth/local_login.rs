//! Login without a token for root on the board: the node's own socket issues a one-day certificate.

use std::sync::Arc;

use proto::v1::{self as wire, Reason};
use replica::state;
use trust::{Grant, Principal, Role, Subject, UnixSecs};

use super::{
    admission, cluster_time,
    logins::{LOCAL_ID_MAX, LOCAL_LIFE_S},
};
use crate::{
    Error, Node,
    error::{rejected, unreadable},
};

/// Signs `csr` as a login with the role admin. Fails on a node that was removed from its cluster.
pub async fn local_login(node: &Arc<Node>, csr: &[u8]) -> Result<wire::AdmitResponse, Error> {
    if node.is_removed()
        || state::is_removed(&*node.state.get(), node.id).map_err(|error| unreadable(&error))?
    {
        return Err(rejected(Reason::Removed, node.removed_message()));
    }

    let signer = admission::signer_for_others(node)?;
    let grant = Grant { role: Role::Admin, prefix: Vec::new() };
    let id = admission::random_id()? & LOCAL_ID_MAX;
    let subject = Subject { cluster_id: signer.cluster_id, who: Principal::Client { id, grant } };

    // Cluster time may run slow, so the certificate may last longer than a day. That does no harm, because
    // the key is never written to disk.
    let certificate = signer.sign(csr, &subject, UnixSecs(cluster_time::now(node)), LOCAL_LIFE_S)?;
    Ok(admission::response(node, &signer, certificate))
}

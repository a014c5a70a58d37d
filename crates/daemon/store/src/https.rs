//! The root certificate that devices trust for https, and its replacement.

use std::time::Duration;

use node::{access::web::authority, engine::requests::read_barrier};
use tokio::time::timeout;

use crate::{error::Result, handle::Handle};

/// How long to wait for a quorum to confirm the root. This is well below a client's timeout for one attempt.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

impl Handle {
    /// Returns the root certificate as DER, and whether a quorum has confirmed that it is the current one.
    /// Creates the authority if there is none yet.
    ///
    /// An unconfirmed root is returned too: it is not secret, and is needed to open the web page of a cluster
    /// that is in trouble.
    pub async fn https_root(&self) -> Result<(Vec<u8>, bool)> {
        let is_confirmed = matches!(timeout(CONFIRM_TIMEOUT, read_barrier(self.node())).await, Ok(Ok(())));
        Ok((authority::authority(self.node()).await?.root_der().to_vec(), is_confirmed))
    }

    /// Replaces the authority if `old_root` is still its root, so a repeated request changes nothing. Returns
    /// whether it did.
    pub async fn rotate_https(&self, old_root: &[u8]) -> Result<bool> {
        self.principal().check_admin()?;
        let change = authority::replacement(self.node(), old_root).await?;
        self.change_access(change).await
    }
}

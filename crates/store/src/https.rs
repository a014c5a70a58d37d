//! The root certificate that devices trust for https, and its replacement.

use node::{requests::read_barrier, web_access::authority};

use crate::{error::Result, handle::Handle};

impl Handle {
    /// The current root, as DER. It is no secret. Creates the authority if there is none yet.
    pub async fn https_root(&self) -> Result<Vec<u8>> {
        self.store.require_level(1).await?;
        // A node that missed a rotation must not hand out a root whose key may be stolen.
        read_barrier(self.node()).await?;
        Ok(authority::authority(self.node()).await?.root_der().to_vec())
    }

    /// Replaces the authority if `old_root` is still its root, so a repeated request changes nothing. Returns
    /// whether it did.
    pub async fn rotate_https(&self, old_root: &[u8]) -> Result<bool> {
        self.principal().check_admin()?;
        self.store.require_level(authority::INTERMEDIATE_LEVEL).await?;
        let change = authority::replacement(self.node(), old_root).await?;
        self.change_access(change).await
    }
}

//! Stops a mirror to a local folder before it fills the disk of this board's node, and makes all boards evict.

use std::{path::Path, time::Duration};

use client::Error;
use proto::v1::Revisions;
use tokio::time::sleep;
use transfer::space_guard::growth_bytes;

use super::{
    audit::{Audit, board_name},
    proof::record_space,
    record,
};
use crate::local_node::space::guard_for;

/// How often a worker checks the space. The guard's margin takes what it writes meanwhile.
const CHECK_PERIOD: Duration = Duration::from_secs(5);

impl Audit<'_> {
    /// Fails if the files that the copy lacks would make this board's node evict, and records that for the alert
    /// `mirror-broken`.
    pub async fn require_space(&self) -> Result<(), Error> {
        let Some(folder) = self.remote.local_folder() else { return Ok(()) };
        let Some(stored) = record::fetch(self.client, &self.settings.name).await? else { return Ok(()) };

        let refusal = self.space_refusal(folder).await?;
        record::update(self.client, &stored, None, |proof| {
            record_space(proof, &board_name(), refusal.is_none())
        })
        .await?;
        refusal.map_or(Ok(()), Err)
    }

    /// Completes with the guard's refusal once the copy no longer fits. Other errors are left to the worker.
    pub async fn space_runs_out(&self) -> Error {
        loop {
            sleep(CHECK_PERIOD).await;
            if let Some(folder) = self.remote.local_folder()
                && let Ok(Some(refusal)) = self.space_refusal(folder).await
            {
                return refusal;
            }
        }
    }

    /// Sums up the files that the mirror has yet to send, and returns the guard's refusal as soon as they do not fit.
    async fn space_refusal(&self, folder: &Path) -> Result<Option<Error>, Error> {
        let Some(guard) = guard_for(folder, async || Some(self.client.clone())).await else {
            return Ok(None);
        };
        let position = self.stored().await?.position.unwrap_or_default();
        let new_files = Revisions { after: position.head, through: u64::MAX };

        let mut bytes = 0_u64;
        for mut range in [new_files].into_iter().chain(position.gaps) {
            while range.through > range.after {
                let page = self.written_files(range).await?;
                for file in &page.files {
                    let name = file.key.strip_prefix(&self.settings.prefix[..]).unwrap_or(&file.key);
                    let hash = file.hash[..].try_into().ok();
                    bytes = bytes.saturating_add(growth_bytes(folder, name, file.size, hash, false).await);
                }
                if let Err(refusal) = guard.check_endless_job(bytes) {
                    return Ok(Some(refusal));
                }
                range.through = page.revisions.map_or(0, |listed| listed.after).min(range.through - 1);
            }
        }
        Ok(None)
    }
}

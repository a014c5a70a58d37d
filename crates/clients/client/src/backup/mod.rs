//! Reads snapshots of the cluster, and restores backups.
//!
//! - A [`Snapshot`] lives on the node that took it, and ends when that node stops or needs the disk space.
//!   The caller then takes a newer one, and keeps what it has already read.
//! - Restoring is idempotent: a key that already has the same bytes is left alone. So these requests carry no
//!   session, and are sent again even if an answer was lost.

mod restore;
mod saved;
mod snapshot;

use std::sync::Arc;

use tonic::{Response, Status};

use crate::client::Client;
use crate::connection::liveness::Patience;
use crate::connection::node::Node;
use crate::error::Error;
use crate::fault::Effect;

pub use saved::SavedValue;
pub use snapshot::{Snapshot, SnapshotError};

impl Client {
    /// Sends an idempotent request, with retries. The time limit is `Options::stall`, and one attempt may use
    /// it up.
    async fn send_idempotent<Q: Clone, A>(
        &self,
        request: Q,
        call: impl AsyncFn(Arc<Node>, Q) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let retry = self.stall_retry();
        retry.send(Effect::None, Patience::Full, request, call).await
    }
}

//! Reads snapshots of the cluster, and restores backups.
//!
//! - A [`Snapshot`] lives on the node that took it, and ends when that node stops or needs the disk space.
//!   The caller then takes a newer one, and keeps what it has already read.
//! - Everything that restores can be repeated: a key that has the same bytes already is left alone. So these
//!   requests are sent again after any failure, and carry no session.

mod restore;
mod saved;
mod snapshot;

use std::sync::Arc;

use tonic::{Response, Status};

use crate::client::Client;
use crate::connection::pool::Node;
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::fault::Effect;

pub use saved::SavedValue;
pub use snapshot::{Snapshot, SnapshotError};

impl Client {
    /// Sends a request that can be repeated until a node carries it out.
    async fn send_idempotent<Q: Clone, A>(
        &self,
        request: Q,
        call: impl AsyncFn(Arc<Node>, Q) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let retry = Retry::new(&self.pool, self.options.stall);
        retry.send(Effect::None, Retry::deadline, request, call).await
    }
}

//! Reads frozen moments of the cluster, and writes back what a backup has.
//!
//! - A [`Snapshot`] belongs to the node that froze it, and is over when that node stops or needs the room. The
//!   caller then begins a newer one, and keeps what it has.
//! - Everything that restores can be repeated: a key that has the same bytes already is left alone. So these
//!   requests are sent again after any failure, and carry no session.

mod moment;
mod restoring;

use std::sync::Arc;

use tonic::{Response, Status};

use crate::{
    client::Client,
    connection::{fault::Effect, pool::Node, tries::Tries},
    error::Error,
};

pub use moment::{Snapshot, SnapshotError};

impl Client {
    /// Sends a request that can be repeated until a node carries it out.
    async fn repeat<Q: Clone, A>(
        &self,
        request: Q,
        call: impl AsyncFn(Arc<Node>, Q) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let tries = Tries::new(&self.pool, self.options.stall);
        tries.send(Effect::None, Tries::bound, request, call).await
    }
}

//! Sends a change that may be repeated if its response was lost.

use std::sync::Arc;

use tonic::{Response, Status};

use crate::client::Client;
use crate::connection::attempt::BRIEF;
use crate::connection::node::Node;
use crate::connection::retry::Retry;
use crate::error::Error;
use crate::fault::Effect;

impl Client {
    /// Sends an idempotent change, and retries it even if an attempt's outcome is unknown. `with_advice` adds
    /// the user's next step to the final error.
    pub(super) async fn send_change<Q: Clone, A>(
        &self,
        with_advice: fn(Error) -> Error,
        request: Q,
        call: impl AsyncFn(Arc<Node>, Q) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let retry = Retry::for_write(&self.pool, self.options.timeout);
        retry.send(Effect::Possible, BRIEF, request, call).await.map_err(with_advice)
    }
}

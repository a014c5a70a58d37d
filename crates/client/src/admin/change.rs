//! Sends a change that may be repeated if its response was lost.

use std::sync::Arc;

use tonic::{Response, Status};

use crate::client::Client;
use crate::connection::{pool::Node, retry::Retry};
use crate::error::Error;
use crate::fault::Effect;

impl Client {
    /// `advise` adds the next step to an error.
    pub(super) async fn send_change<Q: Clone, A>(
        &self,
        advise: fn(Error) -> Error,
        request: Q,
        call: impl AsyncFn(Arc<Node>, Q) -> Result<Response<A>, Status>,
    ) -> Result<A, Error> {
        let retry = Retry::of_write(&self.pool, self.options.timeout);
        retry.send(Effect::Possible, Retry::attempt_bound, request, call).await.map_err(advise)
    }
}

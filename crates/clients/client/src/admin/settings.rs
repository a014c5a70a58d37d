//! Changes the cluster-wide settings that cameras rely on. Each node's status reports them.

use proto::v1;

use crate::client::Client;
use crate::connection::liveness::Patience;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;

impl Client {
    /// Stores the shared address and name, the FTP port and the router id in the cluster, unless a board
    /// objects. Safe to retry. Needs an administrator.
    pub async fn set_settings(&self, request: v1::SetSettingsRequest) -> Result<(), Error> {
        // One attempt may use all the time, because the boards' checks outlast the usual attempt timeout.
        let response = Retry::for_write(&self.pool, self.options.timeout).send(
            Effect::Possible,
            Patience::LongPoll,
            request,
            async |node, request| node.settings().set_settings(request).await,
        );
        response.await.map(drop).map_err(with_advice)
    }
}

/// Replaces the general advice for an unknown outcome.
fn with_advice(error: Error) -> Error {
    if error.kind != Kind::Unknown {
        return error;
    }
    let next = "run the command again, which is safe";
    Error { next: next.into(), ..error }
}

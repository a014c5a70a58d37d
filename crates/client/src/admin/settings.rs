//! Changes the cluster-wide settings that cameras rely on. Each node's status reports them.

use proto::v1::{self, Reason};

use crate::client::Client;
use crate::connection::liveness::Patience;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;

impl Client {
    /// Stores the shared address and name, the FTP port and the router id in the cluster, unless a board
    /// objects. Safe to retry. Needs an administrator and feature level 9.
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

/// Replaces the general advice in `Error::next` where there is better advice for settings.
fn with_advice(error: Error) -> Error {
    let next = match (error.kind, error.reason) {
        (Kind::Unknown, _) => "run the command again, which is safe",
        (_, Reason::Busy | Reason::ProtocolVersion) => {
            "these settings need feature level 9: try again when all members are up and have this version"
        }
        _ => return error,
    };
    Error { next: next.into(), ..error }
}

//! The settings that cameras rely on. Each node's status reports them.

use proto::v1::{self, Reason};

use crate::client::Client;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;

impl Client {
    /// Stores the shared address and name, the FTP port and the router id in the cluster, unless a board objects. It needs
    /// an admin and feature level 9, and can be repeated.
    pub async fn set_settings(&self, request: v1::SetSettingsRequest) -> Result<(), Error> {
        // The boards' checks take longer than an ordinary attempt may.
        let response = Retry::for_write(&self.pool, self.options.timeout).send(
            Effect::Possible,
            Retry::deadline,
            request,
            async |node, request| node.settings().set_settings(request).await,
        );
        response.await.map(drop).map_err(with_advice)
    }
}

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

//! Reads and writes the state that `rusty-kv mirror` keeps in the cluster.
//!
//! A mirror copies the files below a prefix to a remote. Its *fingerprint* is a hash of the prefix and the
//! remote, its *position* is the progress of the copying, and its *proof* records the checks of the remote.
//!
//! Any node answers these requests. All of them are idempotent, and are sent again if a response was lost.

use proto::v1;

use crate::client::Client;
use crate::connection::attempt::BRIEF;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;

impl Client {
    /// Lists the mirrors whose files this user may read.
    pub async fn list_mirrors(&self) -> Result<Vec<v1::Mirror>, Error> {
        let response = Retry::for_admin(&self.pool, self.options.timeout).send(
            Effect::None,
            BRIEF,
            v1::ListMirrorsRequest {},
            async |node, request| node.mirrors().list_mirrors(request).await,
        );
        response.await.map(|response| response.mirrors)
    }

    /// Registers a mirror. An existing mirror of this name keeps its position only if the fingerprint is the
    /// same.
    #[doc(hidden)]
    pub async fn start_mirror(&self, settings: v1::MirrorSettings) -> Result<(), Error> {
        let request = v1::StartMirrorRequest { settings: Some(settings) };
        self.send_change(with_advice, request, async |node, request| {
            node.mirrors().start_mirror(request).await
        })
        .await
        .map(drop)
    }

    /// Lists the files below `prefix` that were written or moved in a range of revisions. Returns one page,
    /// from the newest end of the range.
    #[doc(hidden)]
    pub async fn list_written_files(
        &self,
        prefix: &[u8],
        revisions: v1::Revisions,
    ) -> Result<v1::ListWrittenFilesResponse, Error> {
        let response = Retry::for_admin(&self.pool, self.options.timeout).send(
            Effect::None,
            BRIEF,
            v1::ListWrittenFilesRequest { prefix: prefix.to_vec().into(), revisions: Some(revisions) },
            async |node, request| node.mirrors().list_written_files(request).await,
        );
        response.await
    }

    /// Saves a mirror's proof. Fails if the stored proof is neither the expected nor the new one.
    #[doc(hidden)]
    pub async fn prove_mirror(&self, request: v1::ProveMirrorRequest) -> Result<(), Error> {
        self.send_change(with_advice, request, async |node, request| {
            node.mirrors().prove_mirror(request).await
        })
        .await
        .map(drop)
    }

    /// Removes a mirror, and returns whether the last attempt found it. Fails while the mirror has a worker.
    pub async fn remove_mirror(&self, name: &str) -> Result<bool, Error> {
        let request = v1::RemoveMirrorRequest { name: name.into() };
        let response = self.send_change(with_advice, request, async |node, request| {
            node.mirrors().remove_mirror(request).await
        });
        response.await.map(|response| response.removed)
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

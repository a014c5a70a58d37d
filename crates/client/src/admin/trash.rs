//! The trashes of the buckets. Any node answers these requests, from feature level 8 on. All of them can be repeated,
//! and are sent again if a response was lost.

use proto::v1::{self, Reason};

use crate::client::Client;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;

impl Client {
    /// The trashes that this user may know of, also those of deleted buckets.
    pub async fn list_trashes(&self) -> Result<Vec<v1::BucketTrash>, Error> {
        let response = Retry::for_admin(&self.pool, self.options.timeout).send(
            Effect::None,
            Retry::attempt_deadline,
            v1::ListTrashesRequest {},
            async |node, request| node.trash().list_trashes(request).await,
        );
        response.await.map(|response| response.trashes).map_err(with_advice)
    }

    /// Sets how long a bucket's trash keeps its entries. 0 turns it off, and `at_least` leaves a longer time as it is.
    /// Returns whether the last attempt changed it.
    pub async fn set_trash(&self, bucket: &str, keep_s: u64, at_least: bool) -> Result<bool, Error> {
        let request = v1::SetTrashRequest { bucket: bucket.into(), keep_s, at_least };
        let response = self
            .send_change(with_advice, request, async |node, request| node.trash().set_trash(request).await);
        response.await.map(|response| response.changed)
    }

    /// The page of entries that follows `after`: by key, and the oldest of each key first. The last page is empty.
    pub async fn list_trash_entries(
        &self,
        prefix: &[u8],
        after: Option<&v1::TrashEntry>,
    ) -> Result<v1::ListTrashEntriesResponse, Error> {
        let (after_key, after_id) = after.map(|entry| (entry.key.clone(), entry.id)).unwrap_or_default();
        let request = v1::ListTrashEntriesRequest { prefix: prefix.to_vec().into(), after_key, after_id };
        let response = Retry::for_admin(&self.pool, self.options.timeout).send(
            Effect::None,
            Retry::attempt_deadline,
            request,
            async |node, request| node.trash().list_trash_entries(request).await,
        );
        response.await.map_err(with_advice)
    }

    /// Restores up to 64 entries of one bucket, and returns a result for each. If a key has other contents, `overwrite`
    /// sends those to the trash; otherwise the value gets a free name beside them.
    pub async fn restore_trash_entries(
        &self,
        bucket: &str,
        ids: Vec<u64>,
        overwrite: bool,
    ) -> Result<Vec<v1::RestoredEntry>, Error> {
        let request = v1::RestoreTrashEntriesRequest { bucket: bucket.into(), ids, overwrite };
        let response = self.send_change(with_advice, request, async |node, request| {
            node.trash().restore_trash_entries(request).await
        });
        response.await.map(|response| response.entries)
    }

    /// Deletes up to 250 entries of one bucket for good.
    pub async fn purge_trash_entries(&self, bucket: &str, ids: Vec<u64>) -> Result<(), Error> {
        let request = v1::PurgeTrashEntriesRequest { bucket: bucket.into(), ids };
        let response = self.send_change(with_advice, request, async |node, request| {
            node.trash().purge_trash_entries(request).await
        });
        response.await.map(drop)
    }
}

fn with_advice(error: Error) -> Error {
    let next = match (error.kind, error.reason) {
        (Kind::Unknown, _) => "run the command again, which is safe",
        (_, Reason::Busy | Reason::ProtocolVersion) => {
            "a trash needs feature level 8: try again when all members are up and have this version"
        }
        _ => return error,
    };
    Error { next: next.into(), ..error }
}

//! Manages the trashes, in which buckets keep deleted and replaced values for a while.
//!
//! Any node answers these requests. All of them are idempotent, and are sent again if a response was lost.

use proto::v1;

use crate::client::Client;
use crate::connection::attempt::BRIEF;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::fault::Effect;

impl Client {
    /// Lists the trashes that this user may see, including those of deleted buckets.
    pub async fn list_trashes(&self) -> Result<Vec<v1::BucketTrash>, Error> {
        let response = Retry::for_admin(&self.pool, self.options.timeout).send(
            Effect::None,
            BRIEF,
            v1::ListTrashesRequest {},
            async |node, request| node.trash().list_trashes(request).await,
        );
        response.await.map(|response| response.trashes)
    }

    /// Sets how long a bucket's trash keeps its entries; 0 turns the trash off and purges it. With
    /// `at_least`, a longer time stays as it is. Returns whether the last attempt changed the setting.
    pub async fn set_trash(&self, bucket: &str, keep_s: u64, at_least: bool) -> Result<bool, Error> {
        let request = v1::SetTrashRequest { bucket: bucket.into(), keep_s, at_least };
        let response = self
            .send_change(with_advice, request, async |node, request| node.trash().set_trash(request).await);
        response.await.map(|response| response.changed)
    }

    /// Returns the page of entries that follows `after`, or the first page for `None`. Entries are sorted by
    /// key, and then oldest first. An empty page ends the listing.
    pub async fn list_trash_entries(
        &self,
        prefix: &[u8],
        after: Option<&v1::TrashEntry>,
    ) -> Result<v1::ListTrashEntriesResponse, Error> {
        let (after_key, after_id) = after.map(|entry| (entry.key.clone(), entry.id)).unwrap_or_default();
        let request = v1::ListTrashEntriesRequest { prefix: prefix.to_vec().into(), after_key, after_id };

        let response = Retry::for_admin(&self.pool, self.options.timeout).send(
            Effect::None,
            BRIEF,
            request,
            async |node, request| node.trash().list_trash_entries(request).await,
        );
        response.await
    }

    /// Restores up to 64 entries of one bucket, and returns a result for each.
    ///
    /// If a key now has other contents, `overwrite` moves those to the trash. Without it, the entry is
    /// restored under a free name beside them.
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

    /// Permanently deletes up to 250 entries of one bucket.
    pub async fn purge_trash_entries(&self, bucket: &str, ids: Vec<u64>) -> Result<(), Error> {
        let request = v1::PurgeTrashEntriesRequest { bucket: bucket.into(), ids };
        let response = self.send_change(with_advice, request, async |node, request| {
            node.trash().purge_trash_entries(request).await
        });
        response.await.map(drop)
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

//! The service `Trash`: configures the trashes in which buckets keep deleted files, and lists, restores and
//! purges their entries.
//!
//! Any node serves it, reading at the read index and forwarding writes to the leader.

use node::{
    Error,
    convert::{rules_to_wire, time_to_wire},
    error::{malformed, rejected},
    net::stream::Reply,
};
use proto::v1::{self as wire, Reason, trash_server};
use replica::state::{PurgedFiles, TRASHES_MAX};
use rules::{TRASH_PURGED_MAX, TRASH_RESTORED_MAX};
use store::{RestoreOutcome, TrashedFile};
use tonic::{Request, Response};

use super::{Services, convert};

const PAGE_ITEMS: usize = 1_000;
const PAGE_BYTES: usize = 1 << 20;

#[tonic::async_trait]
impl trash_server::Trash for Services {
    async fn list_trashes(
        &self,
        request: Request<wire::ListTrashesRequest>,
    ) -> Reply<wire::ListTrashesResponse> {
        let trashes = self.handle(&request).view(|view| view.trashes()).await.map_err(trash_error)?;

        let trash_to_wire = |trash: store::Trash| wire::BucketTrash {
            keep_s: trash.keep_s,
            files: trash.files,
            bytes: trash.bytes,
            purged: trash.purged.map(purged_to_wire),
            evicted: trash.evicted.map(purged_to_wire),
            last_rules: trash.last_rules.map(rules_to_wire),
            bucket: trash.name,
        };
        Ok(Response::new(wire::ListTrashesResponse {
            trashes: trashes.into_iter().map(trash_to_wire).collect(),
        }))
    }

    async fn set_trash(&self, request: Request<wire::SetTrashRequest>) -> Reply<wire::SetTrashResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();
        let changed =
            store.set_trash(&request.bucket, request.keep_s, request.at_least).await.map_err(trash_error)?;
        Ok(Response::new(wire::SetTrashResponse { changed }))
    }

    async fn list_trash_entries(
        &self,
        request: Request<wire::ListTrashEntriesRequest>,
    ) -> Reply<wire::ListTrashEntriesResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();

        let _permit = self.list_permits.acquire().await;
        let page = store.view(move |view| {
            let after = (!request.after_key.is_empty()).then_some((&request.after_key[..], request.after_id));
            view.trashed(&request.prefix, after, PAGE_ITEMS, PAGE_BYTES)
        });
        let entries = page.await.map_err(trash_error)?.into_iter().map(entry_to_wire).collect();
        Ok(Response::new(wire::ListTrashEntriesResponse { entries, now: Some(time_to_wire(store::now())) }))
    }

    async fn restore_trash_entries(
        &self,
        request: Request<wire::RestoreTrashEntriesRequest>,
    ) -> Reply<wire::RestoreTrashEntriesResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();
        let ids = check_id_count(&request.ids, TRASH_RESTORED_MAX)?;
        let outcomes =
            store.restore_trashed(&request.bucket, ids, request.overwrite).await.map_err(trash_error)?;

        let outcome_to_wire = |outcome| match outcome {
            RestoreOutcome::At { key, is_new } => wire::RestoredEntry {
                key: key.as_bytes().to_vec().into(),
                changed: is_new,
                ..Default::default()
            },
            RestoreOutcome::Failed(reason) => wire::RestoredEntry {
                failure: reason.into(),
                no_room: outcome == RestoreOutcome::NO_ROOM,
                ..Default::default()
            },
        };
        Ok(Response::new(wire::RestoreTrashEntriesResponse {
            entries: outcomes.into_iter().map(outcome_to_wire).collect(),
        }))
    }

    async fn purge_trash_entries(
        &self,
        request: Request<wire::PurgeTrashEntriesRequest>,
    ) -> Reply<wire::PurgeTrashEntriesResponse> {
        let store = self.handle(&request);
        let request = request.into_inner();
        store
            .purge_trashed(&request.bucket, check_id_count(&request.ids, TRASH_PURGED_MAX)?)
            .await
            .map_err(trash_error)?;
        Ok(Response::new(wire::PurgeTrashEntriesResponse {}))
    }
}

/// Returns `ids`, or an error if there are more than `max`.
fn check_id_count(ids: &[u64], max: usize) -> Result<&[u64], Error> {
    if ids.len() <= max {
        Ok(ids)
    } else {
        Err(malformed(format!("the request names {} entries, but must name at most {max}", ids.len())))
    }
}

fn purged_to_wire(purged: PurgedFiles) -> wire::PurgedFiles {
    wire::PurgedFiles { files: purged.files, last: Some(time_to_wire(purged.last)) }
}

fn entry_to_wire(entry: TrashedFile) -> wire::TrashEntry {
    wire::TrashEntry {
        id: entry.id,
        key: entry.key.into(),
        size: entry.size,
        deleted: Some(time_to_wire(entry.deleted)),
        written: entry.written.map(time_to_wire),
        by: entry.by,
        hidden: entry.is_hidden,
        moved: entry.is_moved,
        moved_away: entry.is_moved_away,
        restored: entry.is_restored,
        withheld: entry.is_withheld,
        gap_until: entry.gap_until.map(time_to_wire),
    }
}

/// Like `convert::api_error`, with the errors that are specific to trashes.
fn trash_error(error: store::Error) -> Error {
    match error {
        store::Error::NoBucket(_) => malformed("there is no such bucket; `rusty-kv bucket list` shows all"),
        store::Error::TooMany => rejected(
            Reason::Overloaded,
            format!(
                "the cluster has too many buckets, or {TRASHES_MAX} trashes; delete a bucket, and empty its trash"
            ),
        ),
        other => convert::api_error(other),
    }
}

//! The fake node's service `Trash`. It lists the entries that the test has set. Restoring an entry marks it
//! as restored, but writes no key.

use proto::v1::{self, Outcome, Reason, trash_server::Trash};
use tonic::{Request, Response, Status};

use super::fake::{Service, refusal};

#[derive(Default)]
pub struct Trashes {
    pub trashes: Vec<v1::BucketTrash>,
    /// The entries of all trashes, which must be sorted by key and by id alike.
    pub entries: Vec<v1::TrashEntry>,
    /// How many more entries can be restored before the node reports a lack of space; `None` for no limit.
    pub room: Option<usize>,
}

#[tonic::async_trait]
impl Trash for Service {
    async fn list_trashes(
        &self,
        _: Request<v1::ListTrashesRequest>,
    ) -> Result<Response<v1::ListTrashesResponse>, Status> {
        Ok(Response::new(v1::ListTrashesResponse { trashes: self.0.trashes.lock().unwrap().trashes.clone() }))
    }

    async fn list_trash_entries(
        &self,
        request: Request<v1::ListTrashEntriesRequest>,
    ) -> Result<Response<v1::ListTrashEntriesResponse>, Status> {
        let request = request.into_inner();
        let mut entries = self.0.trashes.lock().unwrap().entries.clone();
        entries.retain(|entry| entry.key.starts_with(&request.prefix) && entry.id > request.after_id);
        Ok(Response::new(v1::ListTrashEntriesResponse { entries, now: Some(*self.0.clock.lock().unwrap()) }))
    }

    async fn restore_trash_entries(
        &self,
        request: Request<v1::RestoreTrashEntriesRequest>,
    ) -> Result<Response<v1::RestoreTrashEntriesResponse>, Status> {
        self.0.enter("restore").await?;
        let request = request.into_inner();

        // A deleted bucket is created again, even if no entry fits.
        self.0.objects.lock().unwrap().buckets.entry(request.bucket).or_default();

        let Trashes { entries, room, .. } = &mut *self.0.trashes.lock().unwrap();
        if *room == Some(0) {
            return Err(refusal(Outcome::Rejected, Reason::NoRoom, ""));
        }

        let results = entries.iter_mut().filter(|entry| request.ids.contains(&entry.id)).map(|entry| {
            if *room == Some(0) {
                return v1::RestoredEntry { failure: "no space".into(), no_room: true, ..Default::default() };
            }
            *room = room.map(|room| room - 1);
            entry.hidden = true;
            entry.restored = true;
            v1::RestoredEntry { key: entry.key.clone(), changed: true, ..Default::default() }
        });
        Ok(Response::new(v1::RestoreTrashEntriesResponse { entries: results.collect() }))
    }

    async fn set_trash(
        &self,
        _: Request<v1::SetTrashRequest>,
    ) -> Result<Response<v1::SetTrashResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn purge_trash_entries(
        &self,
        _: Request<v1::PurgeTrashEntriesRequest>,
    ) -> Result<Response<v1::PurgeTrashEntriesResponse>, Status> {
        Err(Status::unimplemented(""))
    }
}

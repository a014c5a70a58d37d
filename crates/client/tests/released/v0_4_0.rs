//! Uses what 0.4.0 added. Frozen: change the library, not this file.

use std::fmt::Debug;
use std::path::Path;
use std::time::SystemTime;

use bytes::Bytes;
use client::{
    Client, Condition, Copied, Error, Item, Meta, Moved, Options, Progress, Sink, Snapshot, SnapshotError,
};
use proto::v1;

use crate::{any, wait};

fn client() {
    let _: u64 = Client::SILENT_AFTER_OFF_S;
    let _: Result<bool, Error> = wait(any::<&Client>().set_camera(any::<&str>(), any::<u64>()));
    let _: Result<Vec<v1::Mirror>, Error> = wait(any::<&Client>().list_mirrors());
    let _: Result<(), Error> = wait(any::<&Client>().start_mirror(any::<v1::MirrorSettings>()));
    let _: Result<v1::ListWrittenFilesResponse, Error> =
        wait(any::<&Client>().list_written_files(any::<&[u8]>(), any::<v1::Revisions>()));
    let _: Result<(), Error> =
        wait(any::<&Client>().save_mirror(any::<&str>(), any::<u64>(), any::<v1::MirrorPosition>()));
    let _: Result<bool, Error> = wait(any::<&Client>().remove_mirror(any::<&str>()));
    let _: Result<v1::CreateBucketResponse, Error> =
        wait(any::<&Client>().create_bucket_with(any::<&str>(), any::<bool>()));
    let _: Result<v1::GetHttpAuthorityResponse, Error> = wait(any::<&Client>().http_authority_response());
    let _: Result<Vec<v1::BucketTrash>, Error> = wait(any::<&Client>().list_trashes());
    let _: Result<bool, Error> = wait(any::<&Client>().set_trash(any::<&str>(), any::<u64>(), any::<bool>()));
    let _: Result<v1::ListTrashEntriesResponse, Error> =
        wait(any::<&Client>().list_trash_entries(any::<&[u8]>(), any::<Option<&v1::TrashEntry>>()));
    let _: Result<Vec<v1::RestoredEntry>, Error> =
        wait(any::<&Client>().restore_trash_entries(any::<&str>(), any::<Vec<u64>>(), any::<bool>()));
    let _: Result<(), Error> = wait(any::<&Client>().purge_trash_entries(any::<&str>(), any::<Vec<u64>>()));
    let _: Result<Moved, Error> = wait(any::<&Client>().copy_to_move(
        any::<&[u8]>(),
        any::<u64>(),
        any::<&[u8]>(),
        any::<Option<Condition>>(),
    ));
    let _: Result<Option<SystemTime>, Error> = wait(any::<&Client>().modified(any::<&[u8]>()));
}

fn moved() {
    match any::<Moved>() {
        Moved::Done(..) | Moved::Copied(..) => {}
    }
    let _ = Moved::Done(any::<Meta>());
    let _ = Moved::Copied(any::<Copied>());
}

fn snapshot() {
    let _: Result<Snapshot, Error> = wait(Snapshot::stale(any::<&Path>(), any::<Options>()));
    let _: Result<Vec<Item>, Error> = wait(any::<&Snapshot>().items(any::<&[u8]>(), any::<&Bytes>()));
    let _: Result<Option<Meta>, Error> =
        wait(any::<&Snapshot>().download_key(any::<&[u8]>(), any::<&mut Sink<'_>>(), any::<Progress<'_>>()));
}

fn snapshot_error() {
    let _: Error = any::<SnapshotError>().into_error();
}

fn generated_types() {
    let _: u64 = any::<&v1::StatusResponse>().available_bytes();
}

fn traits()
where
    Moved: Copy + Debug + Eq,
{
}

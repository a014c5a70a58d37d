//! A snapshot of the state from which a backup is read. It lasts as long as the stream that opened it, unless the
//! disk needs the space that it pins.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use proto::v1::{self as wire, Reason};
use replica::{
    Key,
    state::{self, AccessKey},
};
use storage::StateStore;
use tokio::time::{Instant, sleep};

use super::{
    records::{page, value_of},
    without_quorum::{check_space, last_write, replayed},
};
use crate::{
    Error, Node,
    blobs::{
        backup_snapshots::{BackupSnapshot, BackupSnapshots, SnapshotSlot},
        is_here,
    },
    clock,
    convert::{
        access_key_to_wire, bucket_to_wire, camera_to_wire, cors, logins, logouts, receivers, settings,
        time_to_wire,
    },
    data::objects::{OutgoingValue, outgoing_blobs},
    engine::requests::{blocking, member, read_barrier, read_state},
    error::{not_executed, rejected},
    net::stream::{ReaderGone, ResponseStream, response_stream},
    space::{disk::Disk, retention::needs_frozen_space},
};

const PERIOD: Duration = Duration::from_secs(1);
/// Below this multiple of its low mark, the disk has no space for a snapshot. Buckets that delete their oldest
/// objects start doing so at about that point.
const SHORTAGE_FACTOR: u64 = 2;

/// Waits until a snapshot has to end because the disk needs space. Returns false if it has ended otherwise.
async fn until_space_is_needed(disk: &Disk, snapshots: &BackupSnapshots, id: u64) -> bool {
    loop {
        sleep(PERIOD).await;
        let Some(snapshot) = snapshots.get(id) else { return false };

        let space = *disk.space.borrow();
        let is_short = space.free_bytes < SHORTAGE_FACTOR.saturating_mul(space.low_mark_bytes);
        // Deleted small values remain in the state's tables. After a compaction, only the snapshot still holds them.
        let has_old_tables = disk.compacted() > snapshot.revision;
        if is_short && (has_old_tables || snapshot.blocks_reclaim.load(Ordering::Relaxed))
            || needs_frozen_space(disk)
        {
            return true;
        }
    }
}

/// Reads the contents of a snapshot other than its keys. `expiry_time` is this node's estimate of the expiry
/// clock.
fn head_of(state: &dyn StateStore, expiry_time: u64) -> Result<wire::FreezeResponse, replica::Error> {
    let with_secret = |key: AccessKey| -> Result<_, replica::Error> {
        let logouts = logouts::to_wire(state::logouts(state, &key.id)?);
        Ok(wire::SecretAccessKey { key: Some(access_key_to_wire(&key)), secret: key.secret, logouts })
    };
    Ok(wire::FreezeResponse {
        revision: state.applied()?.index,
        time: Some(time_to_wire(clock::now())),
        // The time in the state is that of the last entry, which may be an hour old.
        expiry_time: state::expiry_time(state)?.max(expiry_time),
        buckets: state::buckets(state)?.into_iter().map(bucket_to_wire).collect(),
        access_keys: state::access_keys(state)?.into_iter().map(with_secret).collect::<Result<_, _>>()?,
        cameras: state::cameras(state)?.into_iter().map(camera_to_wire).collect(),
        fence_offset: state::fence_offset(state)?,
        cors: cors_of(state)?,
        receivers: state::receivers(state)?.into_iter().map(receivers::to_wire).collect(),
        logins: logins::saved(state)?,
        settings: Some(settings::for_backup(&state::settings(state)?)),
        ..wire::FreezeResponse::default()
    })
}

/// Returns the CORS rules of each bucket that has any.
fn cors_of(state: &dyn StateStore) -> Result<Vec<wire::BucketCors>, replica::Error> {
    let mut all = Vec::new();
    for bucket in state::buckets(state)? {
        let rules: Vec<_> = state::cors(state, &bucket.name)?.into_iter().map(cors::to_wire).collect();
        if !rules.is_empty() {
            all.push(wire::BucketCors { bucket: bucket.name, rules });
        }
    }
    Ok(all)
}

/// Takes a snapshot. The first message describes it; a second one is the error that ends it.
pub async fn freeze(
    node: &Arc<Node>,
    snapshots: &Arc<BackupSnapshots>,
) -> Result<ResponseStream<wire::FreezeResponse>, Error> {
    let slot = take_slot(&node.disk, snapshots)?;
    read_barrier(node).await?;
    let frozen = read_state(node, |state| Ok(state.freeze()?)).await?;
    open(node, snapshots.clone(), slot, frozen, None).await
}

/// As [`freeze`], but without a quorum. A node that was removed from its cluster may do this too.
pub async fn freeze_stale(
    node: &Arc<Node>,
    snapshots: &Arc<BackupSnapshots>,
) -> Result<ResponseStream<wire::FreezeResponse>, Error> {
    let member = node.member().map_or_else(|| member(node), Ok)?;
    let slot = take_slot(&node.disk, snapshots)?;
    let committed_revision = member.engine.known_commit();
    let stale = wire::Staleness { node_name: node.config.node_name.to_string(), committed_revision };
    open(node, snapshots.clone(), slot, replayed(node, member).await?, Some(stale)).await
}

/// Reserves a slot for a snapshot. Fails if the disk is too full, or too many snapshots are open.
fn take_slot(disk: &Disk, snapshots: &Arc<BackupSnapshots>) -> Result<SnapshotSlot, Error> {
    check_space(disk)?;
    snapshots.begin().ok_or_else(|| {
        not_executed(Reason::Overloaded, "too many backups are in progress on this node; try again")
    })
}

/// Registers `frozen` as a snapshot, and returns the stream that keeps it open. `stale` is set for a snapshot
/// without a quorum, which is dated by its last write instead of the clock.
async fn open(
    node: &Arc<Node>,
    snapshots: Arc<BackupSnapshots>,
    mut slot: SnapshotSlot,
    frozen: Arc<dyn StateStore>,
    stale: Option<wire::Staleness>,
) -> Result<ResponseStream<wire::FreezeResponse>, Error> {
    let cluster_name = node.config.cluster_name.to_string();
    let clock = node.timekeeper.clock();
    let (frozen, head) = blocking(move || {
        let head = head_of(&*frozen, clock.exact(Instant::now()).as_secs())?;
        let time = if stale.is_some() { last_write(&*frozen)?.map(time_to_wire) } else { head.time };
        Ok((frozen, wire::FreezeResponse { cluster_name, time, stale, ..head }))
    })
    .await?;

    let id = getrandom::u64().map_err(|error| not_executed(Reason::Stopping, error.to_string()))?;
    slot.open(id, frozen, head.revision);
    let (messages, stream) = response_stream();
    // The snapshot ends with the stream, which owns its slot.
    let stream = stream.holding(slot);

    let node = Arc::clone(node);
    tokio::spawn(async move {
        if messages.send(Ok(wire::FreezeResponse { moment: id, ..head })).await.is_err() {
            return;
        }

        let end = tokio::select! {
            () = node.stopped() => {
                not_executed(Reason::Stopping, "this node is shutting down; retry at another node")
            }
            is_space_needed = until_space_is_needed(&node.disk, &snapshots, id) => {
                if !is_space_needed {
                    return;
                }
                log::info!("a backup restarts from a newer snapshot, because the disk needs space");
                not_executed(Reason::NoRoom, "the disk needs the space of deleted values; start again")
            }
        };

        snapshots.end(id);
        let _: Result<(), ReaderGone> = messages.send(Err(end)).await;
    });
    Ok(stream)
}

/// The next page of the keys of a snapshot.
pub async fn read_keys(
    snapshots: &BackupSnapshots,
    id: u64,
    prefix: Bytes,
    after: Bytes,
) -> Result<Vec<wire::BackupRecord>, Error> {
    let snapshot = get(snapshots, id)?;
    blocking(move || page(&*snapshot.state, &prefix, &after)).await
}

/// Streams a large value of a snapshot, from `offset` on. With `local_only`, fails unless all of the value's
/// blobs are on this disk.
pub async fn read_value(
    node: &Arc<Node>,
    snapshots: &BackupSnapshots,
    id: u64,
    key: Key,
    offset: u64,
    local_only: bool,
) -> Result<OutgoingValue, Error> {
    let snapshot = get(snapshots, id)?;
    let value = blocking(move || value_of(&*snapshot.state, &key)).await?;
    let Some((blobs, size)) = value.filter(|(_, size)| offset <= *size) else {
        return Err(rejected(Reason::Malformed, "the snapshot has no such large value"));
    };

    for blob in &blobs {
        if local_only && !is_here(node, *blob).await {
            return Err(not_executed(Reason::BlobMissing, "this board has no intact copy of the value"));
        }
    }
    Ok(outgoing_blobs(node, blobs, offset, size - offset))
}

fn get(snapshots: &BackupSnapshots, id: u64) -> Result<Arc<BackupSnapshot>, Error> {
    snapshots
        .get(id)
        .ok_or_else(|| not_executed(Reason::Changed, "this snapshot has ended; take a newer one"))
}

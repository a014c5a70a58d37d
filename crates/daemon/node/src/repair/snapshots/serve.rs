//! Sends a frozen copy of the state to a peer, page by page.

use std::sync::{Arc, atomic::Ordering};

use proto::v1::{self as wire, Reason};
use replica::Input;
use storage::{Error, Pair, Scan, StateStore};
use tokio::{runtime::Handle, sync::mpsc, task::spawn_blocking};

use super::{Digest, crc_of};
use crate::{
    Node,
    error::not_executed,
    space::disk::{Disk, transfers::Transfers},
};

const PAGE_ITEMS: usize = 1_024;
const PAGE_BYTES: usize = 256 << 10;

type Pages = mpsc::Sender<Result<wire::PullSnapshotResponse, crate::Error>>;

/// Sends all pairs after the key `after`, then the hash of the whole copy. Returns an error only if the copy
/// could not be read. The pages end early if the disk needs the space that the copy holds.
pub async fn send_copy(
    disk: Arc<Disk>,
    copy: Arc<dyn StateStore>,
    after: Vec<u8>,
    pages: Pages,
) -> Option<Error> {
    let work = move || {
        let error = send_pages(&disk.transfers, &*copy, after, &pages).err()?;
        log::warn!(error:%; "a snapshot cannot be read");
        let _ = pages.blocking_send(Err(not_executed(Reason::Unreadable, error.to_string())));
        Some(error)
    };
    spawn_blocking(work).await.ok().flatten()
}

/// Like `send_copy`, for the copy that this node offers as the leader.
///
/// If a value in the copy is damaged and has been deleted since, no peer will ever supply it. So the offer is
/// withdrawn if the active state can read that key, because a newer copy will not have the damage.
pub async fn send_offered_copy(node: Arc<Node>, copy: Arc<dyn StateStore>, after: Vec<u8>, pages: Pages) {
    let Some(Error::DamagedValue { key, .. }) = send_copy(node.disk.clone(), copy, after, pages).await else {
        return;
    };

    let state = node.state.get();
    if let (Ok(Ok(_)), Some(member)) = (spawn_blocking(move || state.get_local(&key)).await, node.member()) {
        member.engine.inbox().complete([Input::CheckpointUnusable]);
    }
}

/// The blocking part of `send_copy`. Also returns `Ok` if transfers are paused or the receiver is gone.
fn send_pages(
    transfers: &Transfers,
    copy: &dyn StateStore,
    after: Vec<u8>,
    pages: &Pages,
) -> Result<(), Error> {
    let mut digest = Digest::default();
    let mut start = Vec::new();
    let mut read_bytes = 0;
    let mut paused = transfers.paused.subscribe();

    loop {
        let scan = Scan { start, end: None, max_items: PAGE_ITEMS, max_bytes: PAGE_BYTES };
        let mut pairs = copy.scan(&scan)?;
        digest.update(&pairs);
        read_bytes += pairs.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum::<u64>();
        transfers.record_progress(read_bytes);

        let last_key = pairs.last().map(|(key, _)| key.clone());
        // Pairs that the receiver already has are read only for the hash.
        pairs.retain(|(key, _)| after.is_empty() || *key > after);
        let end = last_key.is_none().then(|| {
            let (count, hash) = digest.finish();
            wire::PullSnapshotEnd { pairs: count, hash: hash.to_vec().into() }
        });

        // Empty pages are sent as well: the receiver then knows that the transfer is alive, and a receiver that
        // is gone is noticed here.
        let is_sent = Handle::current().block_on(async {
            tokio::select! {
                biased;
                _ = paused.wait_for(|paused| *paused) => false,
                sent = pages.send(Ok(page(pairs, end))) => sent.is_ok(),
            }
        });
        if !is_sent {
            return Ok(());
        }

        let Some(last_key) = last_key else {
            transfers.completed.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        };
        // The smallest key after `last_key`.
        start = [&last_key[..], &[0]].concat();
    }
}

fn page(pairs: Vec<Pair>, end: Option<wire::PullSnapshotEnd>) -> wire::PullSnapshotResponse {
    let crc = crc_of(&pairs);
    let pairs = pairs
        .into_iter()
        .map(|(key, value)| wire::pull_snapshot_response::Pair { key: key.into(), value: value.into() });
    wire::PullSnapshotResponse { pairs: pairs.collect(), crc, end }
}

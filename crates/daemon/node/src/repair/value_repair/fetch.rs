//! Fetches the copy of a damaged value from a peer, and serves such copies.

use std::{
    sync::{Arc, Weak, mpsc},
    time::Duration,
};

use proto::v1::{FetchValueRequest, FetchValueResponse};
use raft::{Index, NodeId};
use replica::state::{self, ValueRecord};
use storage::{Fallback, FallbackResult};
use tokio::{runtime::Handle, task::JoinSet, time::timeout};

use crate::{Error, Member, Node, engine::requests::blocking, peers::dial_known};

/// How long a read waits for a peer's copy.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a peer waits until it has applied as much as the node that asks.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// Supplies the state with another member's copy when a read hits a damaged record.
pub struct PeerFallback {
    node: Weak<Node>,
    runtime: Handle,
}

impl PeerFallback {
    pub fn new(node: &Arc<Node>) -> PeerFallback {
        PeerFallback { node: Arc::downgrade(node), runtime: Handle::current() }
    }
}

impl Fallback for PeerFallback {
    fn fetch(&self, record_key: &[u8], applied: Index) -> FallbackResult {
        let Some(node) = self.node.upgrade() else { return FallbackResult::NoCopy };
        let Some(kind) = ValueRecord::of(record_key) else { return FallbackResult::StateDamaged };
        if !node.damage.record_value(record_key) {
            return FallbackResult::StateDamaged;
        }

        let (sender, receiver) = mpsc::channel();
        let copy = find_copy(node, record_key.to_vec(), applied);
        self.runtime.spawn(async move { sender.send(timeout(FETCH_TIMEOUT, copy).await.ok().flatten()) });
        match (receiver.recv_timeout(FETCH_TIMEOUT).ok().flatten(), kind) {
            (Some(record), _) => FallbackResult::Copy(record),
            (None, ValueRecord::Separate) => FallbackResult::NoCopy,
            // Every write of the key reads this record, so the state cannot do without it.
            (None, ValueRecord::WithKey) => FallbackResult::StateDamaged,
        }
    }
}

/// Asks the peers for a record, both under its own key and where the next entry may have moved its value.
async fn find_copy(node: Arc<Node>, record_key: Vec<u8>, applied: Index) -> Option<Vec<u8>> {
    let hash = node.damage.hash_of_lost(&record_key);
    // Apply may be waiting at a move that the peers have completed. Below feature level 9, that stores the
    // value anew.
    let moved_value = async {
        let hash = hash?;
        let value = from_any_peer(node.clone(), state::copy_destination(applied + 1), applied).await?;
        (blake3::hash(&value) == hash).then_some(value)
    };

    tokio::select! {
        Some(record) = from_any_peer(node.clone(), record_key, applied) => Some(record),
        Some(value) = moved_value => Some(value),
        else => None,
    }
}

/// Returns the first intact copy that a peer sends. All are asked at once, so one that is off delays nothing.
async fn from_any_peer(node: Arc<Node>, record_key: Vec<u8>, applied_index: Index) -> Option<Vec<u8>> {
    let member = node.member()?;
    let cluster_id = member.cluster_id.to_vec().into();
    let request =
        FetchValueRequest { cluster_id, from: node.id.0, record_key: record_key.into(), applied_index };

    let mut requests = JoinSet::new();
    for peer in member.engine.status().membership.members().filter(|id| *id != node.id) {
        requests.spawn(from_peer(node.clone(), peer, request.clone()));
    }

    while let Some(response) = requests.join_next().await {
        if let Ok(Some(record)) = response {
            return Some(record);
        }
    }
    None
}

/// Fetches the record from one peer. Returns `None` if the call fails, the peer has no copy, or the hash does
/// not match.
async fn from_peer(node: Arc<Node>, peer: NodeId, request: FetchValueRequest) -> Option<Vec<u8>> {
    let cached_client = node.damage.peers.lock().unwrap().remove(&peer);
    let mut client = match cached_client {
        Some(client) => client,
        None => dial_known(&node, peer).await.ok()?,
    };
    let FetchValueResponse { record, hash } = client.fetch_value(request).await.ok()?.into_inner();
    node.damage.peers.lock().unwrap().insert(peer, client);
    record.filter(|record| blake3::hash(record).as_bytes()[..] == hash[..]).map(Vec::from)
}

/// Responds to a peer from this disk alone: two nodes with the same damage must not ask each other in
/// circles.
pub async fn serve_copy(
    node: &Arc<Node>,
    member: &Member,
    request: FetchValueRequest,
) -> Result<FetchValueResponse, Error> {
    let FetchValueRequest { record_key, applied_index, .. } = request;
    let mut statuses = member.engine.watch();
    let _ = timeout(CATCH_UP_TIMEOUT, statuses.wait_for(|status| status.applied >= applied_index)).await;

    let node = node.clone();
    let record =
        blocking(move || match state::copy_for_peer(&*node.state.get(), &record_key, applied_index) {
            Err(replica::Error::Storage(storage::Error::DamagedValue { key, .. })) => {
                node.damage.record_value(&key);
                Ok(None)
            }
            read => read,
        })
        .await?;

    let hash = record.as_ref().map(|record| blake3::hash(record).as_bytes().to_vec()).unwrap_or_default();
    Ok(FetchValueResponse { record: record.map(Into::into), hash: hash.into() })
}

//! The membership as of the applied entries.
//!
//! The active configuration is the newest one in the log. The one kept here is part of every snapshot, and
//! a node uses it at start if the log has been cut after the configuration's entry. A node that a final
//! configuration leaves out is marked as removed. The mark is meant to last forever, because ids are never
//! reused. The exception: if the other nodes die, a removed board may be the only one left, and the cluster
//! recovered from it has it as a member again.

use raft::{Index, Membership, NodeId};
use serde::{Deserialize, Serialize};
use storage::{MembershipRecord, StateStore, Write};

use super::layout::{MEMBERSHIP, REMOVED};
use crate::{Error, Malformed};

const FORMAT: u8 = 1;

#[derive(Serialize, Deserialize)]
struct Record {
    index: Index,
    membership: MembershipRecord,
}

/// The newest applied configuration and the index of its entry; `None` if there never was one.
pub fn membership(store: &dyn StateStore) -> Result<Option<(Index, Membership)>, Error> {
    Ok(store.peek(MEMBERSHIP, decode)?.transpose()?)
}

/// Whether an applied change has removed this id from the cluster.
pub fn is_removed(store: &dyn StateStore, id: NodeId) -> Result<bool, Error> {
    Ok(store.get(&removed_key(id))?.is_some())
}

/// Returns the writes that apply `membership` after the configuration `before`. `pending` holds the batch's
/// writes that are not in the store yet.
pub(super) fn writes(
    store: &dyn StateStore,
    pending: &[Write],
    before: Option<&Membership>,
    index: Index,
    membership: &Membership,
) -> Result<Vec<Write>, Error> {
    let mut writes = vec![Write::Put(MEMBERSHIP.to_vec(), encode(index, membership))];

    // In a joint phase the change can no longer be undone, but the leaving voters still count. So only the
    // final configuration marks them as removed.
    let removed_ids = before.into_iter().flat_map(Membership::members).filter(|id| !membership.contains(*id));
    writes.extend(removed_ids.map(|id| Write::Put(removed_key(id), index.to_be_bytes().to_vec())));

    // A removed node that is a member again after a recovery loses its mark.
    for id in membership.members().filter(|id| before.is_some_and(|before| !before.contains(*id))) {
        if will_be_removed(store, pending, id)? {
            writes.push(Write::Delete(removed_key(id)));
        }
    }
    Ok(writes)
}

/// Whether the node is marked as removed once the `pending` writes are in the store.
fn will_be_removed(store: &dyn StateStore, pending: &[Write], id: NodeId) -> Result<bool, Error> {
    let mark_key = removed_key(id);
    let newest = pending
        .iter()
        .rev()
        .find(|write| matches!(write, Write::Put(key, _) | Write::Delete(key) if *key == mark_key));
    newest.map_or_else(|| is_removed(store, id), |write| Ok(matches!(write, Write::Put(..))))
}

fn encode(index: Index, membership: &Membership) -> Vec<u8> {
    let record = Record { index, membership: membership.into() };
    super::formats::encode_as(FORMAT, &record)
}

fn decode(bytes: &[u8]) -> Result<(Index, Membership), Malformed> {
    let body = bytes.strip_prefix(&[FORMAT]).ok_or(Malformed("membership of an unknown format"))?;
    let record: Record = postcard::from_bytes(body).map_err(|_| Malformed("membership"))?;
    Ok((record.index, record.membership.into()))
}

fn removed_key(id: NodeId) -> Vec<u8> {
    [&[REMOVED], &id.0.to_be_bytes()[..]].concat()
}

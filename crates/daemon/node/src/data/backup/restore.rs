//! Restores keys, without silently overwriting newer data.
//!
//! Each write is conditional on the key being unchanged since it was read. So it can be retried, and a key that
//! is written concurrently is checked again.
//!
//! A key whose value is lost on all boards is rewritten, as if its content differed.

use std::sync::Arc;

use proto::v1::{Reason, RestoreResult};
use replica::{
    Actor, Command, Condition, Key, Operation, Origin, Value,
    state::{self, AccessChange, AccessKey, BlobRef, Head, HeadValue, Logouts, ObjectOutcome, Outcome},
};
use storage::BlobHash;

use super::{KeyToRestore, records::value_of};
use crate::{
    Error, Node,
    blobs::{is_at_peer, is_here},
    clock,
    convert::hash_of,
    data::{
        media::{StoredValue, decide},
        objects::{self, ConfirmedBlob},
    },
    engine::requests::{fate_unknown, member, read_current, read_state},
    error::{not_executed, rejected},
};

/// Maximum number of checks of a key that is being written concurrently.
const ATTEMPTS_MAX: usize = 8;

/// Writes the key, unless it already has this value. A different value is replaced only if `overwrites`.
///
/// `blob` is the large value, if its bytes have just arrived. If they are needed and not on this disk either,
/// the result is `BytesWanted`.
pub async fn restore(
    node: &Arc<Node>,
    restored: KeyToRestore,
    overwrites: bool,
    mut blob: Option<ConfirmedBlob>,
) -> Result<RestoreResult, Error> {
    // Older backups lack the times of videos, so this may read the blob.
    let task_node = node.clone();
    let KeyToRestore { key, value, metadata, .. } = restored.clone();
    let media = read_state(node, move |state| {
        let stored = StoredValue { state, blobs: Some(&task_node.blobs().files), value: &value };
        Ok(decide(key.as_bytes(), &metadata, &|at, length| stored.read(at, length)).map(|media| (0, media)))
    });
    let media = media.await?;

    for _ in 0..ATTEMPTS_MAX {
        let key = restored.key.clone();
        let existing = read_current(node, move |state| state::head(state, key.as_bytes())).await?;
        let condition = match existing {
            None => Condition::Absent,
            Some(existing) if has_value(&existing, &restored.value) => {
                // Bytes arrive only if they were requested. If an earlier attempt already wrote them, the client
                // missed the response and must count the key as restored.
                if blob.is_none() && is_intact(node, &restored.key).await? {
                    return Ok(RestoreResult::Unchanged);
                }
                Condition::Revision(existing.meta.modified)
            }
            Some(_) if !overwrites => return Ok(RestoreResult::Kept),
            Some(existing) => Condition::Revision(existing.meta.modified),
        };

        if let (Value::Blob { hash, size }, None) = (&restored.value, &blob) {
            // The board may still have the bytes: another key had them, or an earlier attempt sent them.
            blob = ConfirmedBlob::on_disk(node, BlobRef { hash: *hash, size: *size }).await;
            if blob.is_none() {
                return Ok(RestoreResult::BytesWanted);
            }
        }

        // Only the leader knows the exact time; other nodes respond with a redirect.
        let expires = match restored.left_s {
            Some(left_s) => Some(objects::expiry_clock_now(node).await?.saturating_add(left_s)),
            None => None,
        };
        let KeyToRestore { key, value, metadata, .. } = restored.clone();
        let operation = Operation::Restore { key, value, condition, metadata, expires };
        let media = Some(Vec::from_iter(media));
        let origin = Some(Origin { actor: Actor::Backup, is_admin: true, at: clock::now(), media });
        let proposal = objects::Proposal::with_absolute_expiry(Command { session: None, operation, origin });

        match objects::write_proposal(node, proposal, blob.take().as_mut()).await? {
            Outcome::Done(_) => {
                if let Some(at) = expires {
                    node.timekeeper.schedule_expiry(at);
                }
                return Ok(RestoreResult::Done);
            }
            Outcome::ConditionFalse(_) => {}
            Outcome::Object(ObjectOutcome::BucketFull) => return Ok(RestoreResult::BucketFull),
            _ => return Err(fate_unknown()),
        }
    }
    Err(not_executed(Reason::Busy, "a key keeps changing and cannot be restored; try again"))
}

/// Whether a reachable board has the key's value, as far as is known without reading it.
async fn is_intact(node: &Arc<Node>, key: &Key) -> Result<bool, Error> {
    let key = key.clone();
    let Some((blobs, _)) = read_state(node, move |state| value_of(state, &key)).await? else {
        return Ok(true);
    };

    let member = member(node)?;
    for blob in blobs {
        if !is_here(node, blob).await && !is_at_peer(node, member, BlobHash(blob.hash)).await {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Restores an access key with its secret and its logouts, unless it was revoked.
pub async fn restore_access_key(
    node: &Arc<Node>,
    key: AccessKey,
    logouts: Option<Logouts>,
) -> Result<RestoreResult, Error> {
    let Some(logouts) = logouts else { return add_access_key(node, key).await };

    let id = key.id.clone();
    let result = add_access_key(node, key).await?;
    if result != RestoreResult::Kept {
        let log_out = AccessChange::LogOut { id, logouts, now: clock::now() };
        objects::write(node, Operation::Access(log_out), None).await?;
    }
    Ok(result)
}

async fn add_access_key(node: &Arc<Node>, key: AccessKey) -> Result<RestoreResult, Error> {
    let add = Operation::Access(AccessChange::Add(key.clone()));
    match objects::write(node, add, None).await? {
        Outcome::Object(ObjectOutcome::Changed) => Ok(RestoreResult::Done),
        Outcome::Object(ObjectOutcome::Unchanged) => {
            let id = key.id.clone();
            let existing = read_current(node, move |state| state::access_key(state, &id)).await?;
            Ok(if existing == Some(key) { RestoreResult::Unchanged } else { RestoreResult::Kept })
        }
        Outcome::Object(ObjectOutcome::TooMany) => Err(rejected(
            Reason::Overloaded,
            format!(
                "the cluster has its maximum of {} access keys; revoke one first: `rusty-kv key list`",
                state::ACCESS_KEYS_MAX
            ),
        )),
        _ => Err(fate_unknown()),
    }
}

fn has_value(existing: &Head, value: &Value) -> bool {
    match &existing.value {
        HeadValue::Whole(existing) => hash_of(existing) == hash_of(value),
        HeadValue::Hash(hash) => *hash == hash_of(value),
    }
}

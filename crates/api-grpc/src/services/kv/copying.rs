//! Copies inside the cluster: a key gets the value of another one, and no large value is moved.
//!
//! Into a bucket, the copy is decided when its entry is applied, by the revision of the source. Elsewhere the
//! entry names the value itself. If it is a blob, a quorum confirms first that it still holds it, as after an
//! upload; so no collection can come between.
//!
//! A copy has the headers of its source, and the time to live that the source has left. Its time of writing is
//! its own.

use std::sync::Arc;

use node::{
    Error, Node,
    blobs::{confirm, upload_failed},
    error::{not_executed, rejected},
    membership::features::understood,
    requests::{blocking, member, not_leader, read_barrier, write},
    retention::Limit,
};
use proto::v1::{self as wire, Reason};
use replica::{
    About, BlobAcks, Value,
    state::{self, ObjectOutcome, Outcome},
};
use storage::BlobHash;

use crate::services::messages::{self, Put};

/// Copies a value at the leader.
pub async fn copy(node: &Arc<Node>, request: wire::CopyRequest) -> Result<Outcome, Error> {
    let put = Put::parse(&request.to, request.condition, request.session)?;
    let from = messages::key(&request.from)?;
    let status = member(node)?.engine.status();
    if status.leader != Some(node.id()) {
        return Err(not_leader(node, status.leader));
    }
    read_barrier(node).await?;
    let (store, source, to) = (node.state(), from.clone(), request.to.clone());
    let (source, has_bucket) =
        blocking(move || Ok((state::get(&*store, &source)?, state::has_bucket(&*store, &to)?))).await?;
    let source = source.filter(|source| source.modified == request.revision).ok_or_else(changed)?;
    Limit::check_copy(node, &request.to, source.value.size()).await?;
    let about = node.features().time_of_write().map(|written| {
        let known = source.about.clone().unwrap_or_default();
        About { written, ..known }
    });
    let (command, acks) = match (about, source.value) {
        (Some(about), _) if has_bucket => (put.copy_of(from, request.revision, about), None),
        (_, Value::Parts { .. }) => return Err(needs_bucket()),
        (about, value) => {
            if source.expires.is_some() {
                understood(node, 3).await?;
            }
            let acks = acks(node, &value).await?;
            (put.with(value, about, source.expires), acks)
        }
    };
    match write(node, command, acks).await? {
        Outcome::Object(ObjectOutcome::SourceChanged) => Err(changed()),
        Outcome::Object(ObjectOutcome::NoBucket) => {
            Err(rejected(Reason::Changed, "the bucket was deleted meanwhile; copy again"))
        }
        outcome => messages::accepted(outcome),
    }
}

async fn acks(node: &Arc<Node>, value: &Value) -> Result<Option<BlobAcks>, Error> {
    let Value::Blob { hash, size } = value else { return Ok(None) };
    confirm(node, BlobHash(*hash), *size).await.map(Some).map_err(|error| upload_failed(node, error))
}

fn changed() -> Error {
    not_executed(Reason::Changed, "the key to copy has changed since, or is gone; look at it again")
}

/// The parts of a value belong to one key, and only buckets have such values.
fn needs_bucket() -> Error {
    let message = "this value was uploaded in parts, and can be copied only into a bucket: `rusty-kv bucket \
                   create NAME` makes one";
    rejected(Reason::Malformed, message)
}

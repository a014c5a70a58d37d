//! Names and folders: renaming, deleting, making and removing.
//!
//! A file gets another name by a copy, which moves no bytes, and the deletion of the old key.

use std::sync::Arc;

use api_http::Access;
use node::{
    bucket_name::check_bucket_name,
    clock, objects,
    requests::{blocking, read_barrier},
    retention::Limit,
};
use replica::{
    Condition, Key, Operation,
    state::{self, BucketChange, ObjectOutcome, Outcome},
};
use tokio::time::Instant;

use crate::{login::Guest, looking::record, own::OwnFile, paths::Spot, refusal::Refusal, session::Session};

/// What a client may do with a file that exists: anything, or only as long as this connection wrote it last.
fn own_revision(session: &Session, guest: &Guest, key: &Key) -> Result<Option<u64>, Refusal> {
    if guest.visitor.may(Access::Change, key.as_bytes()) {
        return Ok(None);
    }
    let own = session.own.lock().unwrap();
    let own = own.find(key.as_bytes(), Instant::now()).filter(|_| guest.only_adds());
    own.map(|own| Some(own.revision)).ok_or_else(Refusal::forbidden)
}

pub async fn rename(session: Arc<Session>, guest: Guest, from: Spot, to: Spot) -> Result<(), Refusal> {
    session.admit(&guest).await?;
    let (Some(from), Some(to)) = (from.file(), to.file()) else { return Err(Refusal::bad_name()) };
    let own = own_revision(&session, &guest, &from)?;
    if !guest.visitor.may(Access::Add, to.as_bytes()) {
        return Err(Refusal::forbidden());
    }
    if from == to {
        return Ok(());
    }
    let (state, wanted) = (session.door.node.state(), from.clone());
    let record = blocking(move || record(&*state, &wanted)).await?;
    let record = record.ok_or_else(Refusal::no_such_file)?;
    if own.is_some_and(|revision| revision != record.modified) {
        return Err(Refusal::forbidden());
    }
    let condition = if own.is_some() { Condition::Absent } else { Condition::Always };
    let (revision, size) = (record.modified, record.meta().size);
    // The time stays that of the file.
    let about = record.about.unwrap_or_default();
    let written = about.written;
    let copy = Operation::Copy { from: from.clone(), revision, key: to.clone(), condition, about };
    let node = &session.door.node;
    Limit::check_copy(node, to.as_bytes(), size).await?;
    let meta = match objects::write(node, copy, None).await? {
        Outcome::Done(Some(meta)) => meta,
        Outcome::ConditionFalse(_) => {
            return Err(Refusal::new(550, "there is a file of the new name"));
        }
        other => return Err(other.into()),
    };
    let renamed = OwnFile { key: to.as_bytes().to_vec(), revision: meta.modified, size, written };
    session.own.lock().unwrap().note(renamed, Instant::now());
    // If somebody has written a new file under the old name meanwhile, that stays.
    remove(&session, from, Condition::Revision(revision)).await?;
    Ok(())
}

pub async fn delete(session: Arc<Session>, guest: Guest, spot: Spot) -> Result<(), Refusal> {
    session.admit(&guest).await?;
    let key = spot.file().ok_or_else(Refusal::no_such_file)?;
    let condition = own_revision(&session, &guest, &key)?.map_or(Condition::Always, Condition::Revision);
    let (state, wanted) = (session.door.node.state(), key.clone());
    if !blocking(move || state::has_bucket(&*state, wanted.as_bytes())).await? {
        return Err(Refusal::no_such_file());
    }
    match remove(&session, key, condition).await? {
        Outcome::Done(_) => Ok(()),
        other => Err(other.into()),
    }
}

async fn remove(session: &Session, key: Key, condition: Condition) -> Result<Outcome, Refusal> {
    let operation = Operation::Delete { key: key.clone(), condition };
    let outcome = objects::write(&session.door.node, operation, None).await?;
    session.own.lock().unwrap().forget(key.as_bytes());
    Ok(outcome)
}

/// The session remembers the folder, so that its client can change into it. For everybody else it exists once
/// there is a file in it. A folder of buckets is a bucket, and that is made.
pub async fn make_folder(session: Arc<Session>, guest: Guest, spot: Spot) -> Result<(), Refusal> {
    session.admit(&guest).await?;
    let folder = spot.folder();
    let may_add = guest.visitor.may(Access::Add, &guest.visitor.key.prefix);
    if !may_add || !guest.reaches(&folder) {
        return Err(Refusal::forbidden());
    }
    let Some(name) = spot.bucket().map(str::to_owned) else {
        session.own.lock().unwrap().make_folder(folder);
        return Ok(());
    };
    let (state, wanted) = (session.door.node.state(), name.clone());
    if blocking(move || state::bucket(&*state, &wanted)).await?.is_some() {
        return Ok(());
    }
    if !guest.visitor.may(Access::Change, &folder) {
        return Err(Refusal::forbidden());
    }
    check_bucket_name(&name).map_err(|rule| {
        let why = format!("a bucket cannot have this name: {rule}");
        Refusal::new(553, why)
    })?;
    let change = BucketChange::Make { name, at: clock::now() };
    match objects::write(&session.door.node, Operation::Bucket(change), None).await? {
        Outcome::Object(ObjectOutcome::Changed | ObjectOutcome::Unchanged) => Ok(()),
        other => Err(other.into()),
    }
}

/// Removes a folder without files. Such a folder is either one that this connection has made, or a bucket.
pub async fn remove_folder(session: Arc<Session>, guest: Guest, spot: Spot) -> Result<(), Refusal> {
    session.admit(&guest).await?;
    let folder = spot.folder();
    if let Some(name) = spot.bucket().map(str::to_owned) {
        if !guest.visitor.may(Access::Change, &folder) {
            return Err(Refusal::forbidden());
        }
        let change = Operation::Bucket(BucketChange::Remove { name });
        return match objects::write(&session.door.node, change, None).await? {
            Outcome::Object(ObjectOutcome::Changed) => Ok(()),
            other => Err(other.into()),
        };
    }
    let was_made = session.own.lock().unwrap().remove_folder(&folder);
    if guest.only_adds() {
        return if was_made { Ok(()) } else { Err(Refusal::forbidden()) };
    }
    read_barrier(&session.door.node).await?;
    let (state, visitor) = (session.door.node.state(), guest.visitor.clone());
    let is_empty = blocking(move || match visitor.readable(&folder) {
        Some(readable) if state::has_bucket(&*state, &folder)? => {
            Ok(state::list(&*state, readable, &[], 1, usize::MAX)?.is_empty())
        }
        _ => Ok(true),
    });
    match (is_empty.await?, was_made) {
        (true, true) => Ok(()),
        (true, false) => Err(Refusal::no_such_folder()),
        (false, _) => Err(Refusal::new(550, "the folder is not empty")),
    }
}

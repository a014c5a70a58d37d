//! Names and folders: renaming, deleting, making and removing.
//!
//! A file gets another name by a copy, which moves no bytes, and the deletion of the old key.

use std::sync::Arc;

use store::{Access, Condition, Error, Handle, Key, visible};

use crate::{
    error::FtpError,
    paths::Path,
    session::{Session, User},
};

/// The revision that a file must have for this user to change it. `None` if the user may change any file.
fn required_revision(session: &Session, store: &Handle, key: &Key) -> Result<Option<u64>, FtpError> {
    if store.principal().may(Access::Change, key.as_bytes()) {
        return Ok(None);
    }
    session.own_revision(key).map(Some).ok_or_else(FtpError::forbidden)
}

pub async fn rename(session: Arc<Session>, user: User, from: Path, to: Path) -> Result<(), FtpError> {
    let store = session.admit(&user).await?;
    let (Some(from), Some(to)) = (from.file(), to.file()) else { return Err(FtpError::bad_name()) };
    let own = required_revision(&session, &store, &from)?;
    if from == to {
        return Ok(());
    }
    let store = store.owning(&from, own);
    let source = store.copy_source(&from, &to).await.map_err(no_bucket_as_no_file)?;
    let condition = if own.is_some() { Condition::Absent } else { Condition::Always };
    // The file keeps its time.
    let about = source.record.about.clone().unwrap_or_default();
    let written = about.written;
    // The delete needs no second read barrier. One that timed out would leave both names.
    let deleting = store.clone();
    match store.copy(&source, to.clone(), condition, about).await {
        Err(Error::ConditionFalse(_)) => {
            return Err(FtpError::new(
                550,
                "a file with the new name already \
                                        exists",
            ));
        }
        copied => session.note_own(&to, copied?, written),
    }
    match remove(&session, &deleting, from, Condition::Revision(source.record.modified)).await {
        // A new file that somebody has written under the old name meanwhile stays.
        Ok(()) | Err(Error::ConditionFalse(_) | Error::NotFound | Error::NoBucket(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

pub async fn delete(session: Arc<Session>, user: User, target: Path) -> Result<(), FtpError> {
    let store = session.admit(&user).await?;
    let key = target.file().ok_or_else(FtpError::no_such_file)?;
    let own = required_revision(&session, &store, &key)?;
    let condition = own.map_or(Condition::Always, Condition::Revision);
    remove(&session, &store.owning(&key, own), key, condition).await.map_err(no_bucket_as_no_file)
}

async fn remove(session: &Session, store: &Handle, key: Key, condition: Condition) -> store::Result<()> {
    let deleted = store.delete(key.clone(), condition).await;
    if !matches!(deleted, Err(Error::Node(_))) {
        session.own.lock().unwrap().forget(key.as_bytes());
    }
    deleted.map(drop)
}

fn no_bucket_as_no_file(error: Error) -> FtpError {
    if let Error::NoBucket(_) = error { FtpError::no_such_file() } else { error.into() }
}

/// The session remembers the folder, so that its client can change into it. For everybody else it exists once
/// there is a file in it. A top-level folder is a bucket, which is created.
pub async fn make_folder(session: Arc<Session>, user: User, target: Path) -> Result<(), FtpError> {
    let store = session.admit(&user).await?;
    store.principal().check_any(Access::Add)?;
    let folder = target.folder();
    if !user.reaches(&folder) {
        return Err(FtpError::forbidden());
    }
    match target.bucket() {
        None => session.own.lock().unwrap().make_folder(folder),
        Some(name) if visible(store.bucket(name).await)?.is_some() => {}
        Some(name) => _ = store.create_bucket(name).await?,
    }
    Ok(())
}

/// Removes a folder without files. Such a folder is either one that this connection has made, or a bucket.
pub async fn remove_folder(session: Arc<Session>, user: User, target: Path) -> Result<(), FtpError> {
    let store = session.admit(&user).await?;
    if let Some(name) = target.bucket() {
        return if store.delete_bucket(name).await? { Ok(()) } else { Err(FtpError::no_such_folder()) };
    }
    let folder = target.folder();
    let was_made = session.own.lock().unwrap().remove_folder(&folder);
    if user.only_adds() {
        return if was_made { Ok(()) } else { Err(FtpError::forbidden()) };
    }
    let is_empty = visible(store.view(move |view| view.first(&folder)).await)?.flatten().is_none();
    match (is_empty, was_made) {
        (true, true) => Ok(()),
        (true, false) => Err(FtpError::no_such_folder()),
        (false, _) => Err(FtpError::new(550, "the folder is not empty")),
    }
}

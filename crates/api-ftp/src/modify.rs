//! Names and folders: renaming, deleting, making and removing.
//!
//! A file gets another name by a move within its bucket, or else by a copy and the deletion of the old key.

use std::sync::Arc;

use store::{Access, Condition, Error, Handle, Key, is_same_value, visible};

use crate::{
    error::FtpError,
    own::Right,
    paths::{Path, other_name},
    session::{Session, User},
};

/// The revision that a file must have for this user to change it. `None` if the user may change any file.
fn required_revision(session: &Session, store: &Handle, key: &Key) -> Result<Option<u64>, FtpError> {
    if store.principal().may(Access::Change, key.as_bytes()) {
        return Ok(None);
    }
    session.own_revision(key, Right::Change).map(Some).ok_or_else(FtpError::forbidden)
}

/// Returns the new name, if the one that was asked for is taken by a picture or a video that must stay.
pub async fn rename(
    session: Arc<Session>,
    user: User,
    from: Path,
    to: Path,
) -> Result<Option<String>, FtpError> {
    let store = session.admit(&user).await?;
    let (Some(from), Some(to)) = (from.file(), to.file()) else { return Err(FtpError::bad_name()) };
    let own = required_revision(&session, &store, &from)?;
    if from == to {
        return Ok(None);
    }
    let store = store.owning(&from, own);
    let source = store.copy_source(&from, &to).await.map_err(no_bucket_as_no_file)?;
    let (asked, value) = (to, &source.record.value);
    let name = String::from_utf8_lossy(asked.as_bytes());
    let to = match value.size() > 0 && store.needs_free_name(&name, None) {
        true => store.name_for(&name, value).await?,
        false => asked.clone(),
    };
    let new_name = other_name(&asked, to.as_bytes());
    let condition = if own.is_some() { Condition::Absent } else { Condition::Always };
    // The file keeps its time.
    let about = source.record.about.clone().unwrap_or_default();
    let written = about.written;
    // The delete needs no second read barrier. One that timed out would leave both names.
    let deleting = store.clone();
    match store.copy_to_move(&source, to.clone(), condition, about).await {
        // A test file that is sent again, under a temporary name first.
        Err(Error::ConditionFalse(_)) => match (store.existing(&from).await?, store.existing(&to).await?) {
            (Some(old), Some(new)) if is_same_value(&old, &new) => {
                session.note_own(&asked, new.meta, written, Right::See);
            }
            _ => {
                return Err(FtpError::new(
                    550,
                    "another file has the new name, and the role add replaces none",
                ));
            }
        },
        copied => {
            let (meta, is_moved) = copied?;
            // A camera checks the size under the name that it knows.
            let (known, right) =
                if new_name.is_some() { (&asked, Right::See) } else { (&to, Right::Continue) };
            session.note_own(known, meta, written, right);
            if is_moved {
                session.own.lock().unwrap().forget(from.as_bytes());
                return Ok(new_name);
            }
        }
    }
    match remove(&session, &deleting, from, Condition::Revision(source.record.modified)).await {
        // A new file that somebody has written under the old name meanwhile stays.
        Ok(()) | Err(Error::ConditionFalse(_) | Error::NotFound | Error::NoBucket(_)) => Ok(new_name),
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

/// Graphical clients make "New folder" and rename it. Folders with files cannot be renamed.
pub async fn rename_folder(session: Arc<Session>, user: User, from: Path, to: Path) -> Result<(), FtpError> {
    if user.only_adds() || from.bucket().is_some() {
        return Err(FtpError::new(550, "this folder cannot be renamed"));
    }
    remove_folder(session.clone(), user.clone(), from).await?;
    make_folder(session, user, to).await
}

/// Removes a folder without files. Its last file has usually taken it along, which clients do not expect.
pub async fn remove_folder(session: Arc<Session>, user: User, target: Path) -> Result<(), FtpError> {
    let store = session.admit(&user).await?;
    if let Some(name) = target.bucket() {
        return if store.delete_bucket(name).await? { Ok(()) } else { Err(FtpError::no_such_folder()) };
    }
    let folder = target.folder();
    if user.only_adds() {
        let was_made = session.own.lock().unwrap().remove_folder(&folder);
        return if was_made { Ok(()) } else { Err(FtpError::forbidden()) };
    }
    store.principal().check(Access::Change, &folder)?;
    let key = target.file().ok_or_else(FtpError::no_such_folder)?;
    let prefix = folder.clone();
    let keys = store.view(move |view| view.list(&prefix, &prefix, 2, usize::MAX)).await?;
    match &keys[..] {
        [] if store.existing(&key).await?.is_some() => return Err(FtpError::no_such_folder()),
        [] => {}
        // S3 clients mark a folder with an empty key of its name.
        [(marker, head)] if *marker == folder && head.meta.size == 0 => {
            let marker = Key::new(folder.clone()).map_err(|_| FtpError::bad_name())?;
            store.delete(marker, Condition::Revision(head.meta.modified)).await?;
        }
        _ => return Err(FtpError::new(550, "the folder is not empty")),
    }
    session.own.lock().unwrap().remove_folder(&folder);
    Ok(())
}

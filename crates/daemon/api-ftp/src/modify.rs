//! Renames and deletes files, and makes, renames and removes folders.
//!
//! A file is renamed by a move within its bucket, or else by copying it and deleting the old key.
//!
//! The role `add` can change only the files that its session has sent. `session_files` defines the terms, and
//! these rules apply:
//! - A file that is not the session's own stays: renaming copies it, and deleting only makes the session
//!   forget it. Both succeed, because a camera repeats them until they do.
//! - DELE also only forgets a picture or a video. Some cameras send it to clear a fixed name for the next
//!   picture, which looks exactly like deleting a test picture.
//!
//! With every role, DELE only forgets a piece, which may be a complete picture that got an error reply.

use std::sync::Arc;

use rules::media::Kind;
use store::{Access, Condition, Error, Handle, Key, Meta, Metadata, Object, visible};

use crate::{
    error::FtpError,
    paths::{FtpPath, other_name},
    session::{Session, User},
    session_files::SentFile,
};

/// Renames a file. Returns the free name that it got instead, if `to` is taken by a file that must stay.
pub async fn rename(
    session: Arc<Session>,
    user: User,
    from: FtpPath,
    to: FtpPath,
) -> Result<Option<String>, FtpError> {
    let store = session.admit(&user).await?;
    let (Some(from), Some(to)) = (from.file(), to.file()) else { return Err(FtpError::bad_name()) };
    let sent = sent_file_if_restricted(&session, &store, &from).await?;
    if from == to {
        return Ok(None);
    }

    let renamed = match sent {
        Some(sent) => rename_sent(store, sent, to).await?,
        None => {
            let source = store.copy_source(&from, &to).await.map_err(no_bucket_as_no_file)?;
            let written =
                source.record.metadata.as_ref().map(|metadata| metadata.written).unwrap_or_default();
            let meta = move_file(&store, &source, to.clone(), Condition::Always).await?;
            SentFile::new(to, meta, written)
        }
    };

    let new_name = other_name(&renamed.name, renamed.key.as_bytes());
    session.forget(&from);
    session.record_sent(renamed);
    Ok(new_name)
}

/// Returns the file that the session has sent under `name`, if the command may change only that one. `None`
/// if the user may change whatever is stored at `name`, and the name stands for no piece.
async fn sent_file_if_restricted(
    session: &Session,
    store: &Handle,
    name: &Key,
) -> Result<Option<SentFile>, FtpError> {
    if store.principal().may(Access::Change, name.as_bytes()) {
        return session.piece(store, name).await;
    }
    session.sent(name).map(Some).ok_or_else(FtpError::forbidden)
}

/// Renames a file that the session has sent, without replacing another one.
async fn rename_sent(store: Handle, sent: SentFile, name: Key) -> Result<SentFile, FtpError> {
    let store = store.owning(&sent.key, Some(sent.revision));
    let source = store.copy_source(&sent.key, &name).await.map_err(no_bucket_as_no_file)?;

    let requested = String::from_utf8_lossy(name.as_bytes());
    let free_name = if sent.is_piece {
        store.suffixed_name_for(&requested, &source.record.value).await
    } else {
        store.name_for(&requested, &source.record.value).await
    };
    let (key, duplicate) = free_name.map_err(FtpError::of_free_name)?;
    if key == sent.key {
        return Ok(SentFile { name, ..sent });
    }

    // A destination that has the same bytes needs no write. Only an own source is removed.
    let meta = match duplicate {
        Some(meta) if sent.is_own => remove_source(&store, &source, key.clone()).await.map(|()| meta)?,
        Some(meta) => meta,
        None if sent.is_own => move_file(&store, &source, key.clone(), Condition::Absent).await?,
        None => {
            let etag = source.record.metadata.clone().unwrap_or_default().etag;
            let metadata = Metadata { etag, ..Metadata::written(sent.written) };
            store.copy(&source, key.clone(), Condition::Absent, metadata).await?
        }
    };
    Ok(SentFile {
        name,
        is_own: duplicate.is_none(),
        is_piece: sent.is_piece,
        ..SentFile::new(key, meta, sent.written)
    })
}

/// Moves a file, by copy and delete if necessary. Within a bucket, the file keeps its time.
async fn move_file(store: &Handle, source: &Object, to: Key, condition: Condition) -> store::Result<Meta> {
    let metadata = source.record.metadata.clone().unwrap_or_default();
    // Clone the handle before the write, so that the delete needs no second read barrier. If that timed out,
    // both names would remain.
    let delete_handle = store.clone();
    let (meta, is_moved) = store.copy_to_move(source, to.clone(), condition, metadata).await?;
    if !is_moved {
        remove_source(&delete_handle, source, to).await?;
    }
    Ok(meta)
}

/// Deletes the old key of a file that `to` has a copy of.
async fn remove_source(store: &Handle, source: &Object, to: Key) -> store::Result<()> {
    match store.delete_moved(source.key.clone(), Condition::Revision(source.record.modified), Some(to)).await
    {
        // A new file that somebody has written under the old name meanwhile stays.
        Ok(_) | Err(Error::ConditionFalse(_) | Error::NotFound | Error::NoBucket(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Handles DELE. Returns false if the file stays, and the session has only forgotten it.
pub async fn delete(session: Arc<Session>, user: User, target: FtpPath) -> Result<bool, FtpError> {
    let name = target.file().ok_or_else(FtpError::no_such_file)?;
    let store = session.admit(&user).await?;
    let result = match sent_file_if_restricted(&session, &store, &name).await? {
        Some(sent) if sent.is_piece || is_media(&sent) => Ok(false),
        Some(sent) => delete_if_own(store, &sent).await,
        None => store.delete(name.clone(), Condition::Always).await.map(|_| true),
    };

    // After an error of the node the file may still exist, so the client must be able to retry.
    if !matches!(result, Err(Error::Node(_))) {
        session.forget(&name);
    }
    result.map_err(no_bucket_as_no_file)
}

/// Returns whether the file is not empty, and has the name of a picture or a video.
fn is_media(sent: &SentFile) -> bool {
    sent.size > 0 && Kind::of(&String::from_utf8_lossy(sent.name.as_bytes()), None).is_some()
}

/// Deletes a file if the session has created it, and returns whether it was deleted.
pub async fn delete_if_own(store: Handle, sent: &SentFile) -> store::Result<bool> {
    if sent.is_own {
        let store = store.owning(&sent.key, Some(sent.revision));
        store.delete(sent.key.clone(), Condition::Revision(sent.revision)).await?;
    }
    Ok(sent.is_own)
}

fn no_bucket_as_no_file(error: Error) -> FtpError {
    if let Error::NoBucket(_) = error { FtpError::no_such_file() } else { error.into() }
}

/// Handles MKD. A top-level folder is created as a bucket. Any other is only remembered by the session, so
/// that its client can change into it; other clients see it once it contains a file.
pub async fn make_folder(session: Arc<Session>, user: User, target: FtpPath) -> Result<(), FtpError> {
    let store = session.admit(&user).await?;
    store.principal().check_any(Access::Add)?;
    let folder = target.folder();
    if !user.reaches(&folder) {
        return Err(FtpError::forbidden());
    }

    match target.bucket() {
        None => session.session_files.lock().unwrap().make_folder(folder),
        Some(name) if visible(store.bucket(name).await)?.is_some() => {}
        Some(name) => _ = store.create_bucket_with_trash(name).await?,
    }
    Ok(())
}

/// Renames an empty folder, as graphical clients do after making "New folder". Buckets and folders with files
/// cannot be renamed.
pub async fn rename_folder(
    session: Arc<Session>,
    user: User,
    from: FtpPath,
    to: FtpPath,
) -> Result<(), FtpError> {
    if user.only_adds() || from.bucket().is_some() {
        return Err(FtpError::new(550, "this folder cannot be renamed"));
    }

    remove_folder(session.clone(), user.clone(), from).await?;
    make_folder(session, user, to).await
}

/// Removes an empty folder or bucket. A folder vanishes with its last file, which clients do not expect, so a
/// user who may delete files may also remove a folder that no longer exists.
pub async fn remove_folder(session: Arc<Session>, user: User, target: FtpPath) -> Result<(), FtpError> {
    let store = session.admit(&user).await?;
    if let Some(name) = target.bucket() {
        return if store.delete_bucket(name).await? { Ok(()) } else { Err(FtpError::no_such_folder()) };
    }

    let folder = target.folder();
    if user.only_adds() {
        let was_made = session.session_files.lock().unwrap().remove_folder(&folder);
        return if was_made { Ok(()) } else { Err(FtpError::forbidden()) };
    }

    store.principal().check(Access::Change, &folder)?;
    let key = target.file().ok_or_else(FtpError::no_such_folder)?;
    let prefix = folder.clone();
    let keys = store.view(move |view| view.list(&prefix, &prefix, 2, usize::MAX)).await?;
    match &keys[..] {
        [] if store.existing(&key).await?.is_some() => return Err(FtpError::no_such_folder()),
        [] => {}
        // S3 clients mark a folder with an empty value whose key is the folder's prefix.
        [(marker, head)] if *marker == folder && head.meta.size == 0 => {
            let marker = Key::new(folder.clone()).map_err(|_| FtpError::bad_name())?;
            store.delete(marker, Condition::Revision(head.meta.modified)).await?;
        }
        _ => return Err(FtpError::new(550, "the folder is not empty")),
    }

    session.session_files.lock().unwrap().remove_folder(&folder);
    Ok(())
}

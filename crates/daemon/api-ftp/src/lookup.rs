//! The commands that only read: queries about files and folders, listings, and downloads.
//!
//! A client with the role `add` sees only the files and folders of its own session (see `session_files`).

use std::sync::Arc;

use store::{Access, Download, Handle, Key, WallTime, visible};
use tokio::time::Instant;

use crate::{
    command::ListFormat,
    error::FtpError,
    listing::{EntryFacts, Listing, Pages, add_entry},
    paths::FtpPath,
    session::{Session, User},
    session_files::SessionFiles,
};

/// Returns the facts of the file at `target`, or else of the folder with that path.
pub async fn facts(session: Arc<Session>, user: User, target: FtpPath) -> Result<EntryFacts, FtpError> {
    let store = session.admit(&user).await?;
    if user.only_adds() {
        let session_files = session.session_files.lock().unwrap();
        let file =
            target.file().and_then(|key| session_files.find(&key, Instant::now()).map(EntryFacts::from));
        return file.or_else(|| session_folder(&session_files, &target)).ok_or_else(FtpError::no_such_file);
    }

    let head = match target.file() {
        Some(name) => visible(store.head(&stored_key(&session, &store, name).await?).await)?,
        None => None,
    };
    let stored_facts = match head {
        Some(head) => Some(EntryFacts::from(&head)),
        None => stored_folder(&store, &target).await?,
    };
    stored_facts
        .or_else(|| session_folder(&session.session_files.lock().unwrap(), &target))
        .ok_or_else(FtpError::no_such_file)
}

/// Like `facts`, but fails for a folder. Clients rely on SIZE and MDTM to distinguish files from folders.
pub async fn file_facts(session: Arc<Session>, user: User, target: FtpPath) -> Result<EntryFacts, FtpError> {
    let facts = facts(session, user, target).await?;
    if facts.is_folder { Err(FtpError::new(550, "this is a folder, not a file")) } else { Ok(facts) }
}

/// Returns the facts of a folder that exists even without files: the client's `/`, or a folder that the
/// session has made, or an ancestor of one.
fn session_folder(session_files: &SessionFiles, target: &FtpPath) -> Option<EntryFacts> {
    let exists = target.name().is_none() || session_files.has_folder(&target.folder());
    exists.then(|| EntryFacts::folder(WallTime::default()))
}

/// Checks the target of CWD: the folder must exist, or the user must be able to store a file in it.
///
/// Cameras expect their folder to exist, but an empty one is stored nowhere. It may have been prepared by
/// hand, or emptied by a bucket's rules.
pub async fn enter(session: Arc<Session>, user: User, target: FtpPath) -> Result<(), FtpError> {
    let store = session.admit(&user).await?;
    if session_folder(&session.session_files.lock().unwrap(), &target).is_some() {
        return Ok(());
    }
    if user.only_adds() {
        let is_reachable = user.reaches(&target.folder());
        return if is_reachable { Ok(()) } else { Err(FtpError::no_such_folder()) };
    }

    if stored_folder(&store, &target).await?.is_some() {
        return Ok(());
    }

    // The folder has no keys. Accept it if the user may write there, and no file has its name.
    let key = target.file().ok_or_else(FtpError::no_such_folder)?;
    match visible(store.existing(&key).await)? {
        Some(None) => Ok(()),
        Some(Some(_)) => Err(FtpError::new(550, "this is a file, not a folder")),
        None => Err(FtpError::no_such_folder()),
    }
}

/// Lists a folder, and returns the first page and the others. If `target` is a file, lists just that file, except that MLSD fails.
pub async fn list(
    session: Arc<Session>,
    user: User,
    target: FtpPath,
    format: ListFormat,
) -> Result<(Listing, Pages), FtpError> {
    let store = session.admit(&user).await?;

    let folder = target.folder();
    let mut own = Listing::new();
    add_session_entries(&mut own, &session.session_files.lock().unwrap(), &folder, user.only_adds());
    let mut pages = Pages::new(store, folder, !user.only_adds(), own);
    let mut listing = pages.next().await?;

    // Without entries, the target may be an empty folder, a file, or missing.
    if listing.is_empty()
        && !pages.has_more()
        && let Some(name) = target.name().map(str::to_owned)
    {
        match facts(session.clone(), user.clone(), target.clone()).await {
            Ok(facts) if facts.is_folder => {}
            Ok(_) if format == ListFormat::Facts => return Err(FtpError::new(501, "MLSD needs a folder")),
            Ok(facts) => _ = listing.insert((name, false), facts),
            // An empty listing would claim that no file matches.
            Err(error) if error.code == 550 && name.contains(['*', '?']) && !user.only_adds() => {
                return Err(FtpError::new(550, "wildcards are not supported"));
            }
            Err(error) if error.code == 550 => enter(session, user, target).await?,
            Err(error) => return Err(error),
        }
    }
    Ok((listing, pages))
}

/// Adds the session's own subfolders of `folder` to a listing and, if `with_files`, its files there.
fn add_session_entries(listing: &mut Listing, session_files: &SessionFiles, folder: &[u8], with_files: bool) {
    for new_folder in session_files.folders() {
        add_entry(listing, folder, new_folder, EntryFacts::folder(WallTime::default()));
    }
    if with_files {
        for file in session_files.files(Instant::now()) {
            add_entry(listing, folder, file.name.as_bytes(), EntryFacts::from(file));
        }
    }
}

/// Opens a file for download, from the offset `start` to its end.
pub async fn open(
    session: Arc<Session>,
    user: User,
    target: FtpPath,
    start: u64,
) -> Result<Download, FtpError> {
    let store = session.admit(&user).await?;
    store.principal().check_any(Access::Read)?;

    let name = target.file().ok_or_else(FtpError::no_such_file)?;
    let key = stored_key(&session, &store, name).await?;
    let object = visible(store.get(&key).await)?.ok_or_else(FtpError::no_such_file)?;

    let length = object.record.value.size().checked_sub(start);
    let length = length.ok_or_else(|| FtpError::new(554, "the file is shorter than the offset of REST"))?;
    Ok(store.download(&object, start, length).await?)
}

/// Returns the key of the session's piece with this name, or else the name. A client that resumes an upload
/// must get the size of its piece, not that of an older file.
async fn stored_key(session: &Session, store: &Handle, name: Key) -> Result<Key, FtpError> {
    Ok(session.piece(store, &name).await?.map_or(name, |piece| piece.key))
}

/// Returns the facts of a bucket, or of a folder that contains a key. `None` if the user can see neither.
async fn stored_folder(store: &Handle, target: &FtpPath) -> Result<Option<EntryFacts>, FtpError> {
    if let Some(name) = target.bucket() {
        return Ok(visible(store.bucket(name).await)?.map(|bucket| EntryFacts::folder(bucket.made)));
    }

    let folder = target.folder();
    let first = visible(store.view(move |view| view.first(&folder)).await)?.flatten();
    Ok(first.map(|(_, head)| EntryFacts::folder(EntryFacts::from(&head).written)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::session_files::SentFile;

    #[test]
    fn who_only_adds_sees_what_its_session_has_stored() {
        let mut session_files = SessionFiles::default();
        session_files.make_folder(b"cams/2026/".to_vec());
        let file = SentFile {
            name: Key::new("cams/1.jpg").unwrap(),
            key: Key::new("cams/1-9f3c01ab.jpg").unwrap(),
            revision: 1,
            size: 7,
            written: WallTime::default(),
            is_own: false,
            is_piece: false,
        };
        session_files.insert(file, Instant::now());

        let mut listing = Listing::new();
        add_session_entries(&mut listing, &session_files, b"cams/", true);
        assert_eq!(listing.keys().map(|(name, _)| name).collect::<Vec<_>>(), ["1.jpg", "2026"]);

        let mut elsewhere = Listing::new();
        add_session_entries(&mut elsewhere, &session_files, b"cams/2026/", true);
        assert!(elsewhere.is_empty());
    }
}

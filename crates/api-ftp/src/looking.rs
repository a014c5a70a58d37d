//! What a client asks about files and folders, and downloads.
//!
//! With an access key that only adds files, a client sees only what its session has stored itself.

use std::sync::Arc;

use api_http::{Access, Visitor};
use node::{
    objects::{Outgoing, outgoing},
    requests::blocking,
};
use replica::{
    Key, WallTime,
    state::{self, Head, Record},
};
use storage::StateStore;
use tokio::time::Instant;

use crate::{
    listing::{Facts, Listing, read, show},
    login::Guest,
    own::Own,
    paths::Spot,
    refusal::Refusal,
    session::Session,
};

/// What is known of a file, or else of a folder.
pub async fn facts(session: Arc<Session>, guest: Guest, spot: Spot) -> Result<Facts, Refusal> {
    session.admit(&guest).await?;
    if guest.only_adds() {
        let own = session.own.lock().unwrap();
        let file = spot.file().and_then(|key| own.find(key.as_bytes(), Instant::now()).map(Facts::from));
        return file.or_else(|| made(&own, &spot)).ok_or_else(Refusal::no_such_file);
    }
    let (state, looked_for) = (session.door.node.state(), spot.clone());
    let found = blocking(move || {
        let file = file(&*state, &guest.visitor, &looked_for)?.map(|record| Facts::from(&Head::from(record)));
        Ok(if file.is_some() { file } else { folder(&*state, &guest.visitor, &looked_for)? })
    });
    let found = found.await?;
    found.or_else(|| made(&session.own.lock().unwrap(), &spot)).ok_or_else(Refusal::no_such_file)
}

/// The client's `/`, or a folder that it has made in this connection.
fn made(own: &Own, spot: &Spot) -> Option<Facts> {
    let is_there = spot.name().is_none() || own.has_folder(&spot.folder());
    is_there.then(|| Facts::folder(WallTime::default()))
}

/// An error unless there is such a folder. Who only adds files learns of none, so each will do.
pub async fn enter(session: Arc<Session>, guest: Guest, spot: Spot) -> Result<(), Refusal> {
    session.admit(&guest).await?;
    if made(&session.own.lock().unwrap(), &spot).is_some() {
        return Ok(());
    }
    if guest.only_adds() {
        let is_reached = guest.reaches(&spot.folder());
        return if is_reached { Ok(()) } else { Err(Refusal::no_such_folder()) };
    }
    let state = session.door.node.state();
    let found = blocking(move || folder(&*state, &guest.visitor, &spot)).await?;
    found.map(|_| ()).ok_or_else(Refusal::no_such_folder)
}

/// What lies in a folder; of a file, the file itself.
pub async fn list(session: Arc<Session>, guest: Guest, spot: Spot) -> Result<Listing, Refusal> {
    session.admit(&guest).await?;
    let folder = spot.folder();
    let mut listing = Listing::new();
    if !guest.only_adds() {
        let (state, visitor, folder) = (session.door.node.state(), guest.visitor.clone(), folder.clone());
        listing = blocking(move || read(&*state, &visitor, &folder)).await?;
    }
    show_own(&mut listing, &session.own.lock().unwrap(), &folder, guest.only_adds());
    if let Some(name) = spot.name().map(str::to_owned).filter(|_| listing.is_empty()) {
        let (only_adds, found) = (guest.only_adds(), facts(session, guest, spot).await);
        match found {
            Ok(facts) if !facts.is_folder => _ = listing.insert((name, false), facts),
            Err(refusal) if !only_adds => return Err(refusal),
            _ => {}
        }
    }
    Ok(listing)
}

fn show_own(listing: &mut Listing, own: &Own, folder: &[u8], with_files: bool) {
    for made in own.folders() {
        show(listing, folder, made, Facts::folder(WallTime::default()));
    }
    for file in own.files(Instant::now()).filter(|_| with_files) {
        show(listing, folder, &file.key, Facts::from(file));
    }
}

/// The bytes of a file from `start` on, and how many these are.
pub async fn open(
    session: Arc<Session>,
    guest: Guest,
    spot: Spot,
    start: u64,
) -> Result<(Outgoing, u64), Refusal> {
    session.admit(&guest).await?;
    if guest.only_adds() {
        return Err(Refusal::forbidden());
    }
    let state = session.door.node.state();
    let found = blocking(move || file(&*state, &guest.visitor, &spot)).await?;
    let record = found.ok_or_else(Refusal::no_such_file)?;
    let length = record.meta().size.checked_sub(start);
    let length = length.ok_or_else(|| Refusal::new(451, "the file is shorter"))?;
    Ok((outgoing(&session.door.node, &record.value, start, length).await?, length))
}

/// The record of a file that the visitor may read.
fn file(store: &dyn StateStore, visitor: &Visitor, spot: &Spot) -> Result<Option<Record>, replica::Error> {
    let key = spot.file().filter(|key| visitor.may(Access::Read, key.as_bytes()));
    key.map_or(Ok(None), |key| record(store, &key))
}

/// The record of a file. Keys that are in no bucket are none.
pub fn record(store: &dyn StateStore, key: &Key) -> Result<Option<Record>, replica::Error> {
    if state::has_bucket(store, key.as_bytes())? { state::get(store, key) } else { Ok(None) }
}

fn folder(store: &dyn StateStore, visitor: &Visitor, spot: &Spot) -> Result<Option<Facts>, replica::Error> {
    if let Some(name) = spot.bucket() {
        let bucket = state::bucket(store, name)?.filter(|_| visitor.knows_bucket(name));
        return Ok(bucket.map(|bucket| Facts::folder(bucket.made)));
    }
    let folder = spot.folder();
    let Some(readable) = visitor.readable(&folder) else { return Ok(None) };
    if !state::has_bucket(store, &folder)? {
        return Ok(None);
    }
    let first = state::heads(store, readable, readable, 1, usize::MAX)?.pop();
    Ok(first.map(|(_, head)| Facts::folder(Facts::from(&head).written)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::own::OwnFile;

    #[test]
    fn who_only_adds_sees_what_its_session_has_stored() {
        let mut own = Own::default();
        own.make_folder(b"cams/2026/".to_vec());
        let file =
            OwnFile { key: b"cams/1.jpg".to_vec(), revision: 1, size: 7, written: WallTime::default() };
        own.note(file, Instant::now());
        let mut listing = Listing::new();
        show_own(&mut listing, &own, b"cams/", true);
        assert_eq!(listing.keys().map(|(name, _)| name).collect::<Vec<_>>(), ["1.jpg", "2026"]);
        let mut elsewhere = Listing::new();
        show_own(&mut elsewhere, &own, b"cams/2026/", true);
        assert!(elsewhere.is_empty());
    }
}

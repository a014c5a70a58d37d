//! Moves a file to an album, or back. That takes two calls, and both can be repeated:
//! - `/-/prepare-move?key=KEY&revision=N&to=FOLDER` names the key that the file will get, and the file's hash;
//! - `/-/move?key=KEY&hash=HEX&to=KEY` moves it, and replaces nothing.
//!
//! By the hash, a repeated move recognizes that it is done already, and a move back finds its file. A move that
//! need not be repeated can take the parameters of the first call instead.

use serde::Serialize;
use store::{Access, Error, Handle, Key, Object, hash_of_value, visible};

use super::{
    changes::{NewKey, changed, metadata_of_copy},
    error::PageError,
    params::Params,
    uploads,
};

/// The response of `/-/prepare-move`.
#[derive(Serialize)]
pub struct MoveTarget {
    key: String,
    hash: String,
    /// False if the key has these bytes already, so that the move only deletes its source.
    is_new: bool,
}

/// Answers `/-/prepare-move`. Fails if the file is no longer the one that the viewer has seen.
pub async fn prepare(store: &Handle, params: &Params<'_>) -> Result<MoveTarget, PageError> {
    let name = target_name(params)?;
    let source = seen_file(store, params).await?;
    prepare_bucket(store, &name).await?;

    let hash = hash_of_value(&source.record.value);
    let (key, existing) = store.free_name(&name, hash).await?;
    Ok(MoveTarget { key: text_of(&key), hash: hex::encode(hash), is_new: existing.is_none() })
}

/// Answers `/-/move` with the file's new key.
pub async fn move_file(store: &Handle, params: &Params<'_>) -> Result<NewKey, PageError> {
    let name = target_name(params)?;
    let source = match params.text("hash")?.as_str() {
        "" => seen_file(store, params).await?,
        hash => {
            let hash = hex::FromHex::from_hex(hash).map_err(|_| PageError::wrong())?;
            let key = params.key()?;
            store.principal().check(Access::Change, key.as_bytes())?;
            match visible(store.find(&key).await)? {
                Some(source) if hash_of_value(&source.record.value) == hash => source,
                Some(_) => return moved_already(store, &name, hash).await?.ok_or_else(changed),
                None => return moved_already(store, &name, hash).await?.ok_or_else(PageError::gone),
            }
        }
    };

    prepare_bucket(store, &name).await?;
    match store.move_to_free_name(&source, &name, metadata_of_copy(&source.record)).await {
        Ok(key) => Ok(NewKey { key: text_of(&key) }),
        Err(Error::ConditionFalse(_) | Error::SourceChanged) => Err(changed()),
        Err(error) => Err(error.into()),
    }
}

/// Returns the key to which an earlier request has moved the file with this hash, if there is one.
async fn moved_already(store: &Handle, name: &str, hash: [u8; 32]) -> Result<Option<NewKey>, PageError> {
    let (key, existing) = store.free_name(name, hash).await?;
    Ok(existing.map(|_| NewKey { key: text_of(&key) }))
}

/// Returns the file `key`, if it still has `revision` and the viewer may change it.
async fn seen_file(store: &Handle, params: &Params<'_>) -> Result<Object, PageError> {
    let key = params.key()?;
    store.principal().check(Access::Change, key.as_bytes())?;

    let source = store.find(&key).await?;
    if source.record.modified != params.number("revision")? {
        return Err(changed());
    }
    Ok(source)
}

/// Returns the key that `to` asks for. In a folder, the file keeps its name.
fn target_name(params: &Params<'_>) -> Result<String, PageError> {
    let mut name = params.text("to")?;
    if name.ends_with('/') {
        name += params.text("key")?.rsplit('/').next().unwrap_or_default();
    }
    Ok(name)
}

/// Checks the target's name, and creates its bucket if that is missing and the viewer may.
async fn prepare_bucket(store: &Handle, name: &str) -> Result<(), PageError> {
    store.prepare_bucket(&uploads::parse_album_key(name)?).await.map_err(uploads::error_with_advice)
}

fn text_of(key: &Key) -> String {
    String::from_utf8_lossy(key.as_bytes()).into_owned()
}

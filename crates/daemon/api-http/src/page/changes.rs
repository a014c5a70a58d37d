//! The page's calls that delete a file or keep it. Each names the revision that the viewer has seen, and
//! fails if the file has been replaced since.
//!
//! To *keep* a file is to copy it to `kept/KEY`, in a bucket that no rule empties. The copy shares the
//! original's blobs, and never replaces a file that was kept before. Deleting and keeping are safe to repeat.

use serde::Serialize;
use store::{
    Access, Condition, Error, Handle, KEPT, KEPT_BUCKET, Key, Metadata, Record, hash_of_value,
    keys::{OBJECT_KEY_MAX_BYTES, split_extension},
    media_probe, now, visible,
};

use super::{
    error::{ErrorCode, PageError},
    params::Params,
};

/// How many different files can be kept from the same key.
const SAME_NAME_MAX: usize = 100;
/// The limit on attempts to copy. A copy is retried if its source or the bucket changed meanwhile.
const TRIES_MAX: usize = 5;

/// Deletes a file, if it is still the one that the viewer has seen.
pub async fn delete(store: &Handle, key: Key, revision: u64) -> Result<(), PageError> {
    store.principal().check(Access::Change, key.as_bytes())?;
    store.existing(&key).await?.ok_or_else(PageError::gone)?;
    match store.delete(key, Condition::Revision(revision)).await {
        Ok(_) | Err(Error::NotFound | Error::ConditionFalse(None)) => Ok(()),
        Err(Error::ConditionFalse(Some(_))) => Err(changed()),
        Err(error) => Err(error.into()),
    }
}

/// The key of a file after it was kept, moved or restored.
#[derive(Debug, Serialize)]
pub struct NewKey {
    pub key: String,
}

/// Copies a file into the bucket `kept`, which is created if necessary, and returns the key of the copy. If
/// the file is kept already, returns the existing copy's key.
pub async fn keep(store: &Handle, params: &Params<'_>) -> Result<NewKey, PageError> {
    let key = &params.text("key")?;
    let shown_revision = params.numbers("revision")?.pop();

    store.principal().check(Access::Read, key.as_bytes())?;
    if key.starts_with(KEPT) {
        return Ok(NewKey { key: key.to_owned() });
    }
    if key.len() > OBJECT_KEY_MAX_BYTES {
        return Err(PageError::new(ErrorCode::Wrong, "the name of this file is too long to keep it"));
    }

    let names = kept_names(key);
    if !store.principal().may(Access::Add, names[0].as_bytes()) {
        return Err(PageError::new(
            ErrorCode::Forbidden,
            "this access key does not open the bucket kept, where pictures are kept",
        ));
    }

    for _ in 0..TRIES_MAX {
        let source = store.find(&parse_key(key)?).await?;
        if shown_revision.is_some_and(|revision| revision != source.record.modified) {
            return Err(changed());
        }

        // The copy would expire with its source.
        if source.record.expires.is_some() {
            let line = "this file expires, so it cannot be kept; download it instead";
            return Err(PageError::new(ErrorCode::Wrong, line));
        }

        let hash = hash_of_value(&source.record.value);
        let Some((name, is_already_kept)) = find_free_name(store, names.clone(), hash).await? else {
            return Err(PageError::new(ErrorCode::Full, "too many files of this name are kept already"));
        };
        if is_already_kept {
            return Ok(NewKey { key: name });
        }

        match store
            .copy(&source, parse_key(&name)?, Condition::Absent, metadata_of_copy(&source.record))
            .await
        {
            Ok(_) => return Ok(NewKey { key: name }),
            Err(Error::NoBucket(_)) => create_kept_bucket(store).await?,
            Err(Error::ConditionFalse(_) | Error::SourceChanged) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Err(changed())
}

/// The response of `/-/kept`.
#[derive(Serialize)]
pub struct KeptCopy {
    /// `None` if this revision of the file is not kept.
    key: Option<String>,
}

/// Finds the copy that [`keep`] has made of a file.
pub async fn kept_copy(store: &Handle, params: &Params<'_>) -> Result<KeptCopy, PageError> {
    let source = store.head(&params.key()?).await?;
    if source.meta.modified != params.number("revision")? {
        return Err(changed());
    }

    let found = find_free_name(store, kept_names(&params.text("key")?), source.hash()).await?;
    Ok(KeptCopy { key: found.filter(|(_, is_kept)| *is_kept).map(|(name, _)| name) })
}

/// Returns the first of `names` that is free (with false) or already has the bytes with this `hash` (with
/// true). Returns `None` if there is no such name.
async fn find_free_name(
    store: &Handle,
    names: Vec<String>,
    hash: [u8; 32],
) -> Result<Option<(String, bool)>, PageError> {
    let free = store.view(move |view| {
        for name in names {
            let Ok(key) = Key::new(name.as_str()) else { break };
            match visible(view.head(&key))? {
                None => return Ok(Some((name, false))),
                Some(known) if known.hash() == hash => return Ok(Some((name, true))),
                Some(_) => {}
            }
        }
        Ok(None)
    });
    Ok(free.await?)
}

/// Returns the keys under which a file can be kept, the best first: `kept/cams/1.jpg`, `kept/cams/1-2.jpg`.
fn kept_names(key: &str) -> Vec<String> {
    let (stem, extension) = split_extension(key);
    let numbered = (2..=SAME_NAME_MAX).map(|number| format!("{KEPT}{stem}-{number}{extension}"));
    std::iter::once(format!("{KEPT}{key}")).chain(numbered).collect()
}

/// Returns the metadata for a copy that is written now. The original's write time becomes the copy's `mtime`
/// header, unless it is implausible or the original has a modification time.
pub fn metadata_of_copy(source: &Record) -> Metadata {
    let old = source.metadata.clone().unwrap_or_default();
    let written_ns = i64::try_from(old.written.ms).ok().and_then(|ms| ms.checked_mul(1_000_000));
    let needs_mtime = media_probe::is_plausible(old.written) && media_probe::mtime_ns(&old).is_none();
    let mtime_ns = if needs_mtime { written_ns } else { None };
    media_probe::with_mtime(Metadata { written: now(), ..old }, mtime_ns)
}

async fn create_kept_bucket(store: &Handle) -> Result<(), PageError> {
    match store.create_bucket_with_trash(KEPT_BUCKET).await {
        Err(Error::TooMany) => {
            Err(PageError::new(ErrorCode::Full, "there are too many buckets to make the bucket kept"))
        }
        created => Ok(created.map(drop)?),
    }
}

fn parse_key(key: &str) -> Result<Key, PageError> {
    Key::new(key).map_err(|_| PageError::wrong())
}

/// The error for a file that was replaced after the viewer saw it.
pub fn changed() -> PageError {
    PageError::new(ErrorCode::Changed, "this file was replaced meanwhile; look at it again")
}

#[cfg(test)]
mod tests {
    use store::{Value, WallTime};

    use super::*;

    const MODIFIED: &str = "x-amz-meta-mtime";

    #[test]
    fn another_file_of_the_same_name_is_kept_beside_the_first() {
        let second = |key| kept_names(key).swap_remove(1);
        assert_eq!(kept_names("cams/front/1.jpg")[0], "kept/cams/front/1.jpg");
        assert_eq!(second("cams/front/1.jpg"), "kept/cams/front/1-2.jpg");
        assert_eq!(second("cams/v1.5/picture"), "kept/cams/v1.5/picture-2");
        assert_eq!(second("cams/.hidden"), "kept/cams/.hidden-2");
        assert_eq!(second("cams/\u{e4}.\u{e4}"), "kept/cams/\u{e4}-2.\u{e4}");
    }

    #[test]
    fn kept_picture_keeps_its_time() {
        let record = |headers: &[(&str, &str)]| Record {
            created: 1,
            modified: 1,
            expires: None,
            value: Value::Inline(Vec::new()),
            metadata: Some(Metadata {
                headers: headers.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect(),
                ..Metadata::written(WallTime { ms: 1_797_759_492_345, is_certain: false })
            }),
            ordinal: 0,
        };

        let copy = metadata_of_copy(&record(&[("content-type", "image/jpeg")]));
        assert_eq!(copy.header(MODIFIED), Some("1797759492.345"));
        assert_eq!(copy.header("content-type"), Some("image/jpeg"));
        assert_eq!(metadata_of_copy(&record(&[(MODIFIED, "1.5")])).header(MODIFIED), Some("1.5"));
    }
}

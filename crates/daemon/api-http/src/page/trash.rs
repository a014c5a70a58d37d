//! The page's calls that move files to a bucket's trash, list them, and restore them.
//!
//! The ids of entries are sent as text, because JavaScript's numbers have only 53 bits.

use std::collections::HashMap;

use hyper::Response;
use rules::cli_values::{Retention, SOME_RULES_OFF, lost_rules_advice};
use s3s::Body;
use serde::Serialize;
use store::{
    Access, Handle, RestoreOutcome, RestorePosition, Trash, TrashedFile, View, WhenFull, gallery::FileType,
    media_probe,
};

use super::{
    changes::{self, NewKey},
    error::{ErrorCode, PageError},
    json::json,
    params::{Params, position},
};

/// Entries of one response.
const ENTRIES_MAX: usize = 60;

#[derive(Serialize)]
struct ShownTrash {
    name: String,
    keep_s: u64,
    files: u64,
    bytes: u64,
}

#[derive(Serialize)]
struct ShownEntry {
    bucket: String,
    id: String,
    key: String,
    size: u64,
    kind: FileType,
    /// When the file was deleted, in milliseconds since 1970; `None` if the board's clock was not set.
    deleted_ms: Option<u64>,
    /// Who deleted the file.
    by: String,
    may_restore: bool,
    /// If the bucket is deleted, a warning that a restore does not bring back all its rules.
    rules_warning: Option<String>,
}

#[derive(Serialize)]
struct TrashPage {
    entries: Vec<ShownEntry>,
    next: Option<String>,
}

/// The result of one step of restoring a folder.
#[derive(Serialize)]
struct FolderStep {
    restored: usize,
    /// How many of the restored files got another name, because their key has other contents.
    renamed: usize,
    /// How many files were skipped, because they were moved to another bucket and are still there.
    moved: usize,
    failures: Vec<&'static str>,
    next: Option<String>,
}

/// Answers `/-/trashes` with the size of each trash, including those of deleted buckets.
pub async fn sizes(store: &Handle) -> Result<Response<Body>, PageError> {
    let show = |Trash { name, keep_s, files, bytes, .. }| ShownTrash { name, keep_s, files, bytes };
    Ok(json(&store.view(|view| view.trashes()).await?.into_iter().map(show).collect::<Vec<_>>()))
}

/// Answers `/-/trash` with one page of the trash of `bucket`, or else of all trashes, newest first.
pub async fn list(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let bucket = Some(params.text("bucket")?).filter(|name| !name.is_empty());
    let before = if params.text("before")?.is_empty() { u64::MAX } else { params.number("before")? };

    let page = store.view(move |view| view.recently_trashed(bucket.as_deref(), before, ENTRIES_MAX)).await?;
    let warnings = store.view(rules_warnings).await?;

    let show = |(bucket, entry): (String, TrashedFile)| ShownEntry {
        rules_warning: warnings.get(&bucket).cloned(),
        bucket,
        id: entry.id.to_string(),
        key: String::from_utf8_lossy(&entry.key).into_owned(),
        size: entry.size,
        kind: entry.kind,
        deleted_ms: media_probe::is_plausible(entry.deleted).then_some(entry.deleted.ms),
        by: entry.by,
        may_restore: !entry.is_withheld && store.principal().may(Access::Change, &entry.key),
    };
    let entries: Vec<_> = page.entries.into_iter().map(show).collect();
    Ok(json(&TrashPage { entries, next: page.next.map(|id| id.to_string()) }))
}

/// Maps each deleted bucket that would not get all its rules back to a warning.
///
/// The page shows the warning in advance, because even a restore that fails may create the bucket.
fn rules_warnings(view: View<'_>) -> store::Result<HashMap<String, String>> {
    let mut warnings = HashMap::new();
    for trash in view.trashes()? {
        if store::visible(view.bucket(&trash.name))?.is_some()
            || trash.last_rules == Some(view.returning_rules(&trash, store::now())?)
        {
            continue;
        }

        let Trash { name, last_rules, .. } = trash;
        let last_rules = last_rules.map(|rules| Retention {
            keep_s: rules.keep_s.unwrap_or(0),
            max_bytes: rules.max_bytes.unwrap_or(0),
            deletes_oldest: rules.when_full == WhenFull::DeleteOldest,
        });
        let advice = lost_rules_advice(&name, last_rules);
        let warning = format!("A restore creates the bucket {name} again, {SOME_RULES_OFF}; {advice}");
        warnings.insert(name, warning);
    }
    Ok(warnings)
}

/// Answers `/-/move-to-trash`: deletes a file. Fails if the bucket's trash is off, because the viewer expects
/// to be able to undo this.
pub async fn delete(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let key = params.key()?;
    let lookup_key = key.clone();
    if !store.view(move |view| view.has_trash(&lookup_key)).await? {
        return Err(PageError::new(ErrorCode::Changed, "this bucket's trash is off now; reload the page"));
    }

    changes::delete(store, key, params.number("revision")?).await?;
    Ok(json(&()))
}

/// Answers `/-/restore`: restores one entry, and returns its key. No file is replaced, so it is safe to
/// repeat.
///
/// The entry is named by `bucket` and `id`, or by the `key` and the `revision` that its file had. The page
/// knows the latter even if the reply to a deletion was lost.
pub async fn restore(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let name = params.text("key")?;
    if name.is_empty() {
        return restore_entry(store, &params.text("bucket")?, params.number("id")?).await;
    }

    let key = params.key()?;
    let revision = params.number("revision")?;
    if store::visible(store.head(&key).await)?.is_some_and(|head| head.meta.modified == revision) {
        return Ok(json(&NewKey { key: name }));
    }

    let entry = store.view(move |view| view.trashed_revision(&key, revision)).await?;
    let entry = entry.ok_or_else(|| PageError::new(ErrorCode::Changed, "this file is not in the trash"))?;
    restore_entry(store, &store::keys::bucket_of(&entry.key), entry.id).await
}

async fn restore_entry(store: &Handle, bucket: &str, id: u64) -> Result<Response<Body>, PageError> {
    match store.restore_trashed(bucket, &[id], false).await?.pop().expect("each id has a result") {
        RestoreOutcome::At { key, .. } => {
            Ok(json(&NewKey { key: String::from_utf8_lossy(key.as_bytes()).into_owned() }))
        }
        RestoreOutcome::Failed(reason) => Err(PageError::new(ErrorCode::Changed, reason)),
    }
}

/// Answers `/-/restore-folder` by doing one step of the restore. The page repeats it with `next` as `from`.
pub async fn restore_folder(store: &Handle, params: &Params<'_>) -> Result<Response<Body>, PageError> {
    let folder = Some(params.text("in")?).filter(|name| name.ends_with('/')).ok_or_else(PageError::wrong)?;
    let from = match params.position("from")? {
        Some(bytes) => RestorePosition::decode(&bytes).ok_or_else(PageError::wrong)?,
        None => RestorePosition::default(),
    };

    let step = store.restore_folder(folder, from).await?;
    Ok(json(&FolderStep {
        restored: step.restored,
        renamed: step.renamed,
        moved: step.moved,
        failures: step.failures,
        next: step.next.map(|next| position(&next.encode())),
    }))
}

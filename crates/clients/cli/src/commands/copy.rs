//! `copy` and `move`: store values under other keys. No value leaves the cluster.
//!
//! A move deletes the old key only if it still has the value that was copied. If it was written meanwhile,
//! the new value is copied, too. Within one bucket the cluster does both steps at once, and keeps the value's
//! age.
//!
//! A target key with different contents is replaced, which is always reported, or kept with `--no-clobber`.

use tokio::task::{JoinError, JoinSet};

use crate::{
    cluster::{
        connect::connect,
        folders::{as_folder, folder_named},
    },
    files::{
        eviction::{self, DatedFile, EvictingBuckets, IncomingFile},
        names::last_part,
        remote_lookup::RemoteLookup,
    },
    input::{
        args::{Bytes, selector},
        settings::Settings,
    },
    json_output,
    messages::{
        bucket_hint, disk_space,
        undo::{ChangedKeys, must_ask},
    },
    operands::{
        did_you_mean::is_folder,
        escaped_key::resolve_key,
        local_path,
        target::{TargetKey, differ},
    },
    process::exit::Exit,
    terminal::{console::Console, escape::escape, quote::quote, text::counted},
};
use client::{Client, Condition, Copied, Deleted, Error, Item, Kind, Meta, Moved, Value, Written};
use proto::v1::Reason;

const CONCURRENT_COPIES_MAX: usize = 16;
/// Values below this size are tiny. Whether a copy shares a tiny value depends on when the value was written,
/// which a listing does not show.
const TINY_BYTES: u64 = 4 << 10;
/// Up to this total, copies of tiny values count as shared, so that a few can be copied on a full card.
const TINY_GRACE_BYTES: u64 = 4 << 20;
/// How many times to try copying a key that keeps being written meanwhile.
const ATTEMPTS_MAX: u32 = 8;

#[derive(clap::Args)]
pub struct Copy {
    /// The key; with a trailing slash, all keys below it. For local files there are upload and download
    #[arg(value_parser = selector())]
    pub from: Bytes,
    /// The new key; with a trailing slash, or if it is a folder of a bucket, a prefix for the old name
    #[arg(value_parser = selector())]
    pub to: Bytes,
    /// FROM may be a folder without a trailing slash; if TO has one, the folder keeps its name below TO
    #[arg(short, long, visible_short_alias = 'R')]
    pub recursive: bool,
    /// Proceed even if a full bucket with delete-oldest then deletes some of these keys, or newer ones
    #[arg(long)]
    pub evict_newer: bool,
    /// Keep existing keys that have different contents, and their sources; exit with 1 if there are any
    #[arg(short, long)]
    pub no_clobber: bool,
    /// Do not ask before keys are replaced where there is no trash
    #[arg(short, long)]
    pub yes: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CopyAction {
    Copy,
    Move,
}

impl CopyAction {
    fn past_tense(self) -> &'static str {
        match self {
            CopyAction::Copy => "copied",
            CopyAction::Move => "moved",
        }
    }
}

#[derive(Clone, Copy)]
struct CopyOptions {
    action: CopyAction,
    evicts_newer: bool,
    no_clobber: bool,
    /// Whether the user may be asked before keys are replaced; false with `--yes` or `--no-clobber`.
    may_ask: bool,
}

/// The result of copying or moving one key.
enum CopyOutcome {
    Written {
        meta: Meta,
        /// Whether the target key had different contents before.
        replaced: bool,
    },
    /// `--no-clobber` left both keys alone, because the target has different contents.
    Kept(Option<Meta>),
    /// The source was deleted before it could be copied.
    SourceAbsent,
}

/// The combined outcomes of the keys below a prefix.
#[derive(Default)]
struct CopyTally {
    done: u64,
    kept: u64,
    replaced: ChangedKeys,
    /// Whether a picture or video was written, which may call for a hint about buckets.
    has_media: bool,
}

/// Copies or moves one key, or all keys below a folder.
pub async fn copy(
    args: Copy,
    action: CopyAction,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    let from = args.from.0;
    let to = args.to.0;
    let options = CopyOptions {
        action,
        evicts_newer: args.evict_newer,
        no_clobber: args.no_clobber,
        may_ask: !args.yes && !args.no_clobber,
    };

    let verb = if action == CopyAction::Move { "move" } else { "copy" };
    local_path::check_copy(verb, &from, &to, args.no_clobber)?;
    local_path::warn_of_destination(&to, console);

    if from.ends_with(b"/") {
        return copy_prefix(&local_path::prefix(from), &as_folder(to), options, settings, console).await;
    }
    let client = connect(settings).await?.for_transfer();
    if args.recursive
        && let Some(folder) = folder_named(&client, &from).await?
    {
        let to = if to.ends_with(b"/") { [&to[..], last_part(&from)].concat() } else { to };
        return copy_prefix(&folder, &as_folder(to), options, settings, console).await;
    }

    let upload_hint = local_path::upload_hint(&from, &to, args.no_clobber);
    let from = resolve_key(&client, from).await?;
    let name = last_part(&from);
    let (to, name) = if to.ends_with(b"/") { ([&to[..], name].concat(), None) } else { (to, Some(name)) };
    if from == to {
        return Err(Error::new(Kind::Usage, "both keys are the same", "give the copy another name"));
    }

    if let Some(source) = fetch_item(&client, &from).await?
        && let target = TargetKey::find(&client, &to, name).await?
        && let Some(exit) = copy_single(&client, source, &target, options, console).await?
    {
        return Ok(exit);
    }

    let hint = if is_folder(&client, &from, console).await {
        format!("; {}/ means the keys below it", quote(&escape(&from)))
    } else {
        upload_hint.unwrap_or_default()
    };
    Ok(console.no("absent", &format!("there is no key {}{hint}", escape(&from))))
}

/// Copies or moves one key, asks first if necessary, and reports the outcome. Returns `None` if the source no
/// longer exists.
async fn copy_single(
    client: &Client,
    source: Item,
    target: &TargetKey,
    options: CopyOptions,
    console: &Console,
) -> Result<Option<Exit>, Error> {
    let from = escape(&source.key);
    let to = &target.key[..];
    if source.key == to {
        console.json(&json_output::write(to, "done", Some(&source.meta)))?;
        console.message(&format!("{from} is in this folder already"));
        return Ok(Some(Exit::Done));
    }

    if options.may_ask
        && let Some(old) = &target.old
        && must_ask(client, to).await?
        && differ(client, &source, old).await
        && !target.changes().confirm().await?
    {
        return Ok(Some(console.declined("nothing was changed")));
    }

    let outcome = copy_key(client, &source, to, target.old.as_ref(), options).await?;
    let printed = outcome.print(to, console);
    match outcome {
        CopyOutcome::SourceAbsent => Ok(None),
        CopyOutcome::Kept(_) => console.answer(Exit::No, printed).map(Some),
        CopyOutcome::Written { replaced, .. } => {
            let hint = local_path::download_hint(to, options.no_clobber).unwrap_or_default();
            console.message(&format!(
                "{} {from} to the key {}{hint}",
                options.action.past_tense(),
                escape(to)
            ));
            if replaced {
                let source = (options.action == CopyAction::Move).then_some(&source.key[..]);
                target.changes().moved_from(source).report_replaced(client, console).await;
            }
            if bucket_hint::is_media(&source.key) || bucket_hint::is_media(to) {
                bucket_hint::show(client, to, console).await;
            }
            printed.map(|()| Some(Exit::Done))
        }
    }
}

/// Copies or moves all keys below the folder `from` to the folder `to`, several at a time. After an error,
/// the keys that are done stay so.
async fn copy_prefix(
    from: &[u8],
    to: &[u8],
    options: CopyOptions,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    if to.starts_with(from) {
        let message = format!("{} is inside {}", escape(to), escape(from));
        return Err(Error::new(Kind::Usage, message, "keys cannot be copied to where they are copied from"));
    }
    // With `photos/photos/`, a key that has just arrived could replace one that is still to be moved.
    if from.starts_with(to) {
        let message = format!("{} is inside {}, so names could collide", escape(from), escape(to));
        return Err(Error::new(Kind::Usage, message, "move it to a folder elsewhere first"));
    }

    let client = connect(settings).await?.for_transfer();
    if !options.evicts_newer {
        check_eviction(&client, from, to, options.action).await?;
    }
    if options.may_ask
        && must_ask(&client, to).await?
        && !would_replace(&client, from, to).await?.confirm().await?
    {
        return Ok(console.declined("nothing was changed"));
    }

    let mut tasks = JoinSet::new();
    let mut tally = CopyTally::default();
    let mut result: Result<(), Error> = async {
        let mut listing = client.list(from, b"", None);
        // A source that another run moves away could no longer be read for the comparison.
        if options.no_clobber {
            listing = listing.with_hashes();
        }
        let mut lookup = RemoteLookup::new(client.clone(), to);
        while let Some(page) = listing.next_page().await? {
            tally.replaced.listed_at(listing.now());
            for item in page {
                if tasks.len() >= CONCURRENT_COPIES_MAX
                    && let Some(joined) = tasks.join_next().await
                {
                    tally.record_result(joined, console)?;
                }
                let client = client.clone();
                let key = [to, &item.key[from.len()..]].concat();
                let old = lookup.find(&key).await?;
                tasks
                    .spawn(async move { (copy_key(&client, &item, &key, old.as_ref(), options).await, key) });
            }
        }
        Ok(())
    }
    .await;

    // Wait for the running copies even after an error: the keys that they replace must be reported.
    while let Some(joined) = tasks.join_next().await {
        result = result.and(tally.record_result(joined, console));
    }

    let verb = options.action.past_tense();
    let keys = counted(tally.done, "key");
    let summary = format!("{verb} {keys} from {} to {}", escape(from), escape(to));
    let exit = match result {
        Err(error) => Err(disk_space::stopped_halfway_error(error, &summary)),
        Ok(()) if tally.kept > 0 => {
            console.message(&format!("{summary}; {} kept with a different value", tally.kept));
            Ok(Exit::No)
        }
        Ok(()) if tally.done == 0 => {
            let hint = local_path::upload_hint(from, to, options.no_clobber).unwrap_or_default();
            Ok(console.no("absent", &format!("no key begins with \"{}\"{hint}", escape(from))))
        }
        Ok(()) => {
            console.message(&summary);
            Ok(Exit::Done)
        }
    };

    tally
        .replaced
        .moved_from((options.action == CopyAction::Move).then_some(from))
        .report_replaced(&client, console)
        .await;
    if tally.has_media {
        bucket_hint::show(&client, to, console).await;
    }
    exit
}

impl CopyTally {
    /// Counts and prints the outcome of a finished task, or returns its error.
    fn record_result(
        &mut self,
        joined: Result<(Result<CopyOutcome, Error>, Vec<u8>), JoinError>,
        console: &Console,
    ) -> Result<(), Error> {
        let (outcome, key) = joined.expect("a copy does not panic");
        let outcome = outcome?;

        match outcome {
            CopyOutcome::Written { replaced, .. } => {
                self.done += 1;
                self.has_media |= bucket_hint::is_media(&key);
                if replaced {
                    self.replaced.add(&key);
                }
            }
            CopyOutcome::Kept(_) => self.kept += 1,
            CopyOutcome::SourceAbsent => {}
        }
        outcome.print(&key, console)
    }
}

impl CopyOutcome {
    fn print(&self, key: &[u8], console: &Console) -> Result<(), Error> {
        match *self {
            CopyOutcome::Written { meta, replaced } => {
                console.json(&json_output::Write { replaced, ..json_output::write(key, "done", Some(&meta)) })
            }
            CopyOutcome::Kept(meta) => {
                console.message(&format!("{} exists with a different value, and is kept", escape(key)));
                console.json(&json_output::write(key, "condition_false", meta.as_ref()))
            }
            CopyOutcome::SourceAbsent => Ok(()),
        }
    }
}

/// Finds the existing keys below `to` whose contents differ from those of their sources.
async fn would_replace(client: &Client, from: &[u8], to: &[u8]) -> Result<ChangedKeys, Error> {
    let mut listing = client.list(from, b"", None).with_hashes();
    let mut lookup = RemoteLookup::new(client.clone(), to);
    let mut changes = ChangedKeys::default();

    while let Some(page) = listing.next_page().await? {
        for item in page {
            if let Some(old) = lookup.find(&[to, &item.key[from.len()..]].concat()).await?
                && differ(client, &item, &old).await
            {
                changes.add(&old.key);
            }
        }
    }
    Ok(changes)
}

/// Fails if the target bucket would evict some of the copies right away, or newer keys to make room for them.
async fn check_eviction(client: &Client, from: &[u8], to: &[u8], action: CopyAction) -> Result<(), Error> {
    let evicting = EvictingBuckets::find(client).await?;
    let Some(bucket) = evicting.bucket_of(to, 0) else { return Ok(()) };
    if action == CopyAction::Move && evicting.bucket_of(from, 0) == Some(bucket) {
        return Ok(());
    }

    let time_of = |item: &Item| item.written.map_or(0, |written| written.ms);
    let mut listing = client.list(from, b"", None);
    let mut files = Vec::new();
    while let Some(page) = listing.next_page().await? {
        files.extend(page.iter().map(|item| DatedFile { bytes: item.meta.size, time_ms: time_of(item) }));
    }

    let copied_files: &[DatedFile] = if action == CopyAction::Copy { &files } else { &[] };
    let copied_sizes = copied_files.iter().map(|file| file.bytes);
    let shared_min_bytes = stored_again_below(copied_sizes);
    let describe = |file: DatedFile| IncomingFile { bucket, file, needs_disk: file.bytes < shared_min_bytes };
    let incoming: Vec<_> = files.into_iter().map(describe).collect();

    let skipped = evicting.skipped(&incoming, to, |item, _| time_of(item)).await?;
    match skipped.into_iter().filter(|is_skipped| *is_skipped).count() {
        0 => Ok(()),
        keys => {
            let message = format!(
                "{} has no space for {}: its rule delete-oldest would delete them, or newer ones; nothing \
                 was {}",
                escape(to),
                counted(keys as u64, "key"),
                action.past_tense()
            );
            Err(Error::new(Kind::Rejected, message, eviction::NEXT))
        }
    }
}

/// Returns the size below which a value may be stored again, or 0 if all values count as shared. `copied` has the
/// sizes of the values that are copied rather than moved, because the nodes guard only moves.
fn stored_again_below(copied: impl Iterator<Item = u64>) -> u64 {
    let tiny_bytes: u64 = copied.filter(|bytes| *bytes < TINY_BYTES).sum();
    if tiny_bytes > TINY_GRACE_BYTES { TINY_BYTES } else { 0 }
}

/// Reads a key's current metadata and the hash of its value. Returns `None` if the key does not exist.
async fn fetch_item(client: &Client, key: &[u8]) -> Result<Option<Item>, Error> {
    let (meta, hash) = match client.get(key).await? {
        Some(Value::Inline(meta, value)) => (meta, Some(*blake3::hash(&value).as_bytes())),
        Some(Value::Large(meta)) => (meta, meta.hash),
        None => return Ok(None),
    };
    Ok(Some(Item { key: key.to_vec().into(), meta, written: None, hash }))
}

/// Copies or moves one key, and tries again if the source or the target changes meanwhile.
///
/// `source` and `old`, the existing value at `to`, are as the caller last saw them.
async fn copy_key(
    client: &Client,
    source: &Item,
    to: &[u8],
    old: Option<&Item>,
    options: CopyOptions,
) -> Result<CopyOutcome, Error> {
    let from = &source.key[..];
    let mut known_source = Some(source.clone());
    let mut old = old.cloned();
    // With --no-clobber, the only revision of the target that may be overwritten.
    let mut expected_revision = old.as_ref().map(|old| old.meta.modify_revision);
    let mut outcome = CopyOutcome::SourceAbsent;

    for _ in 0..ATTEMPTS_MAX {
        let source = match known_source.take() {
            Some(source) => source,
            None => match fetch_item(client, from).await? {
                Some(source) => source,
                // An earlier attempt may have copied the source before it was deleted.
                None => return Ok(outcome),
            },
        };

        let replaced = match (&outcome, &old) {
            (CopyOutcome::Written { replaced: true, .. }, _) => true,
            (_, Some(old)) => differ(client, &source, old).await,
            (_, None) => false,
        };
        if replaced && options.no_clobber {
            return Ok(CopyOutcome::Kept(old.map(|old| old.meta)));
        }

        let condition =
            options.no_clobber.then_some(expected_revision.map_or(Condition::Absent, Condition::Revision));
        let revision = source.meta.modify_revision;
        let copied = match options.action {
            CopyAction::Copy => client.copy(from, revision, to, condition).await?,
            CopyAction::Move => match client.copy_to_move(from, revision, to, condition).await? {
                Moved::Done(meta) => return Ok(CopyOutcome::Written { meta, replaced }),
                Moved::Copied(copied) => copied,
            },
        };
        match copied {
            Copied::Written(Written::Done(meta)) => {
                outcome = CopyOutcome::Written { meta, replaced };
                expected_revision = Some(meta.modify_revision);
            }
            // Another run may have written the same contents meanwhile, so compare again.
            Copied::Written(Written::ConditionFalse(_)) if options.no_clobber => {
                old = fetch_item(client, to).await?;
                expected_revision = old.as_ref().map(|old| old.meta.modify_revision);
                continue;
            }
            Copied::Written(Written::ConditionFalse(_)) | Copied::SourceChanged => continue,
        }
        if options.action == CopyAction::Copy {
            return Ok(outcome);
        }

        // Finish the move. If the source has a newer value by now, the next attempt copies that.
        match client.delete_moved(from, Some(Condition::Revision(revision)), to).await? {
            Deleted::Done | Deleted::Absent => return Ok(outcome),
            Deleted::ConditionFalse(_) => {}
        }
    }

    let message = format!("{} keeps changing", escape(from));
    Err(Error::new(Kind::NotExecuted, message, "try again when nobody writes to it").because(Reason::Changed))
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;

    use super::*;

    #[test]
    fn many_tiny_copies_count_as_new_data() {
        assert_eq!(stored_again_below(repeat_n(2_048, 2_048)), 0);
        assert_eq!(stored_again_below(repeat_n(2_048, 2_049)), 4_096);
        assert_eq!(stored_again_below(repeat_n(4_096, 10_000)), 0);
    }
}

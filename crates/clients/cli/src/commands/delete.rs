//! `delete`: removes keys by name, or all keys that begin with a prefix.
//!
//! With a prefix it first counts the keys and asks. Only the counted keys are deleted: a key written after
//! the count has a higher revision and is kept. Keys can also be selected by their age; then it is no error
//! if there are none, because such a command runs again and again.
//!
//! With `-r`, a name stands for the prefix `NAME/`, never for `NAME`, which would also match `NAME2/`.
//! `--prefix NAME` does match both, and warns of these *neighbours* of the folder.

use std::io::IsTerminal;

use serde_json::json;
use tokio::task::JoinSet;

use crate::{
    cluster::{
        connect::connect,
        folders::{as_folder, folder_named},
    },
    commands::set::condition_false,
    input::{
        args::{Ages, Bytes, When, bytes},
        settings::Settings,
    },
    json_output,
    messages::undo::ChangedKeys,
    operands::{
        age::AgeFilter, did_you_mean::is_folder, escaped_key::resolve_unambiguous_key, target::TargetKey,
    },
    process::exit::Exit,
    terminal::{console::Console, escape::escape, prompt::ask_yes_no, quote::quote, text::counted},
};
use client::{Client, Condition, Deleted, Error, Item, Kind};

/// The deletes in flight share a sync of the log, so their number sets the rate.
const CONCURRENT_DELETES_MAX: usize = 128;

#[derive(clap::Args)]
#[command(
    override_usage = "rusty-kv delete [OPTIONS] <KEY>...\n       rusty-kv delete [OPTIONS] --prefix <PREFIX>",
    mut_arg("if_absent", |arg| arg.help("Never deletes anything; accepted for compatibility"))
)]
pub struct Delete {
    /// The keys to remove
    #[arg(value_parser = bytes(), required_unless_present = "prefix", value_name = "KEY")]
    pub keys: Vec<Bytes>,
    /// Remove all keys that begin with this, after showing their number and asking for confirmation
    #[arg(long, value_parser = bytes(), conflicts_with = "keys")]
    pub prefix: Option<Bytes>,
    /// Each KEY may be a folder: remove all keys below KEY/, after asking as with --prefix
    #[arg(short, long, visible_short_alias = 'R', conflicts_with_all = ["prefix", "if_absent", "if_revision"])]
    pub recursive: bool,
    /// Exit with 0 even if there is no such key; this does not replace --yes
    #[arg(short, long, conflicts_with_all = ["if_absent", "if_revision"])]
    pub force: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// With -r or --prefix: only show what would be deleted
    #[arg(long)]
    pub dry_run: bool,
    /// Allow an empty prefix, which means every key
    #[arg(long, conflicts_with = "keys")]
    pub all: bool,
    #[command(flatten)]
    pub ages: Ages,
    /// With an age: also delete keys whose time comes from a clock that was not synchronized
    #[arg(long)]
    pub trust_clock: bool,
    #[command(flatten)]
    pub condition: When,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DeleteMode {
    Ask,
    Confirmed,
    DryRun,
}

impl Delete {
    /// Chooses the mode for `-r` and `--prefix`. Fails if it would have to ask and there is no terminal.
    fn mode(&self) -> Result<DeleteMode, Error> {
        if self.dry_run {
            Ok(DeleteMode::DryRun)
        } else if self.yes {
            Ok(DeleteMode::Confirmed)
        } else if std::io::stdin().is_terminal() {
            Ok(DeleteMode::Ask)
        } else {
            Err(usage("there is no terminal to confirm on", "add --yes to delete without being asked"))
        }
    }
}

pub async fn delete(args: Delete, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let force = args.force;
    let exit = delete_named(args, settings, console).await?;
    Ok(if force && exit == Exit::No { Exit::Done } else { exit })
}

/// Checks that the options fit together, then deletes the folders, keys or prefix that they name.
async fn delete_named(args: Delete, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let condition = args.condition.condition();
    if condition.is_some() && (args.prefix.is_some() || args.keys.len() != 1) {
        return Err(usage("a condition requires exactly one key", "delete the keys one by one"));
    }
    let selection = if args.trust_clock { AgeFilter::of(&args.ages) } else { AgeFilter::certain(&args.ages) };
    if args.trust_clock && !selection.is_needed() {
        return Err(usage("--trust-clock requires an age", "add --older-than TIME or --newer-than TIME"));
    }

    if args.recursive {
        return delete_folders(&args, selection, settings, console).await;
    }
    if selection.is_needed() && args.prefix.is_none() {
        return Err(usage("selecting by age requires a prefix", "add --prefix PREFIX"));
    }

    let Some(prefix) = &args.prefix else {
        if args.dry_run {
            return Err(usage("--dry-run requires -r or --prefix", "`rusty-kv stat KEY` shows a single key"));
        }

        let client = connect(settings).await?;
        let mut exit = Exit::Done;
        let mut printed = Ok(());
        for key in args.keys {
            let key = resolve_unambiguous_key(&client, key.0).await?;
            match delete_key(&client, &key, condition, console).await {
                Ok(Exit::Done) => {}
                Ok(other) => exit = other,
                // Only printing the result failed, so go on with the other keys.
                Err(error) if error.kind == Kind::File => printed = Err(error),
                Err(error) => return Err(error),
            }
        }
        return if exit == Exit::Done { printed.map(|()| exit) } else { console.answer(exit, printed) };
    };

    if prefix.0.is_empty() && !args.all {
        return Err(usage("an empty prefix matches every key", "add --all to confirm"));
    }
    let mode = args.mode()?;
    delete_selected(&connect(settings).await?, &prefix.0, selection, mode, console).await
}

/// Handles `-r`: deletes each named folder. As with `rm -r`, a name may also be a single key.
async fn delete_folders(
    args: &Delete,
    selection: AgeFilter,
    settings: &Settings,
    console: &Console,
) -> Result<Exit, Error> {
    if args.keys.iter().any(|name| name.0.is_empty()) {
        return Err(usage("a name is empty", "to delete every key: rusty-kv delete --prefix '' --all"));
    }
    let mode = args.mode()?;
    let client = connect(settings).await?;

    let mut exit = Exit::Done;
    for name in args.keys.iter().map(|name| &name.0) {
        let is_folder =
            name.ends_with(b"/") || selection.is_needed() || folder_named(&client, name).await?.is_some();
        let name_exit = if is_folder {
            delete_selected(&client, &as_folder(name.clone()), selection.clone(), mode, console).await?
        } else {
            delete_file(&client, &resolve_unambiguous_key(&client, name.clone()).await?, mode, console)
                .await?
        };
        if name_exit != Exit::Done && exit != Exit::Declined {
            exit = name_exit;
        }
    }
    Ok(exit)
}

/// Deletes a single key that was named with `-r`, without asking. A dry run only reports it.
async fn delete_file(
    client: &Client,
    key: &[u8],
    mode: DeleteMode,
    console: &Console,
) -> Result<Exit, Error> {
    let target = TargetKey::find(client, key, None).await?;
    if mode != DeleteMode::DryRun {
        let exit = delete_key(client, key, None, console).await?;
        if exit == Exit::Done && target.old.is_some() {
            target.changes().report_deleted(client, console).await;
        }
        return Ok(exit);
    }

    let result = if target.old.is_some() { "done" } else { "absent" };
    console.json(&json_output::Write { dry_run: true, ..json_output::write(key, result, None) })?;
    if target.old.is_none() {
        return Ok(console.no("absent", &format!("there is no key {}", escape(key))));
    }
    console.would("delete", key).map(|()| Exit::Done)
}

/// Deletes one key and reports the result, with a hint if the name turns out to be a folder.
async fn delete_key(
    client: &Client,
    key: &[u8],
    condition: Option<Condition>,
    console: &Console,
) -> Result<Exit, Error> {
    let result = match client.delete(key, condition).await? {
        Deleted::Done => "done",
        Deleted::Absent => "absent",
        Deleted::ConditionFalse(meta) => return condition_false(key, meta, console),
    };
    console.json(&json_output::write(key, result, None))?;

    if result == "done" {
        console.message(&format!("deleted {}", escape(key)));
        return Ok(Exit::Done);
    }

    let hint = if is_folder(client, key, console).await {
        let folder = quote(&escape(&as_folder(key.to_vec())));
        format!("; `rusty-kv delete --prefix {folder}` deletes all keys below it")
    } else {
        String::new()
    };
    Ok(console.no("absent", &format!("there is no key {}{hint}", escape(key))))
}

/// Deletes all keys that begin with `prefix`. Asks first, unless `yes` is set.
pub async fn delete_prefix(
    client: &Client,
    prefix: &[u8],
    yes: bool,
    console: &Console,
) -> Result<Exit, Error> {
    let all = AgeFilter::of(&Ages { older_than: None, newer_than: None });
    delete_selected(client, prefix, all, if yes { DeleteMode::Confirmed } else { DeleteMode::Ask }, console)
        .await
}

/// Counts the keys that begin with `prefix` and pass the age filter. Then, depending on `mode`, asks for
/// confirmation and deletes them.
async fn delete_selected(
    client: &Client,
    prefix: &[u8],
    mut selection: AgeFilter,
    mode: DeleteMode,
    console: &Console,
) -> Result<Exit, Error> {
    let show_in_dry_run =
        |key: &[u8]| if mode == DeleteMode::DryRun { console.would("delete", key) } else { Ok(()) };
    let selected = count_selected(client, prefix, &mut selection, show_in_dry_run).await?;
    let count = selected.keys;
    if let Some(remark) = selection.remark() {
        console.warn(&remark);
    }
    if let Some(warning) = selected.neighbours_warning(prefix) {
        console.warn(&warning);
    }

    let question = format!(
        "{} with \"{}\"{}",
        if count == 1 { "1 key begins".into() } else { format!("{count} keys begin") },
        escape(prefix),
        match (selection.is_needed(), count) {
            (false, _) => "",
            (true, 1) => " and has this age",
            (true, _) => " and have this age",
        }
    );
    if count > 0
        && mode == DeleteMode::Ask
        && !ask_yes_no(&format!("{question}; delete {}?", if count == 1 { "it" } else { "them" })).await?
    {
        return Ok(console.declined("nothing was deleted"));
    }

    let mut tally = DeleteTally::default();
    if mode == DeleteMode::DryRun {
        tally.deleted = count;
    } else if let Err(error) =
        delete_counted(client, prefix, selected.newest_revision, &mut selection, &mut tally).await
    {
        tally.changes.report_deleted(client, console).await;
        let message =
            format!("{} ({} of {} deleted before)", error.message, tally.deleted, counted(count, "key"));
        return Err(Error { message, ..error });
    }

    let mut object =
        json_output::with("prefix", prefix, json!({"deleted": tally.deleted, "kept": tally.kept}));
    object.extend((mode == DeleteMode::DryRun).then(|| ("dry_run".into(), true.into())));
    console.json(&object)?;

    let kept =
        if tally.kept > 0 { format!("; kept {} written meanwhile", tally.kept) } else { String::new() };
    if count == 0 && !selection.is_needed() {
        return Ok(console.no("absent", &format!("no key begins with \"{}\"", escape(prefix))));
    }
    let verb = if mode == DeleteMode::DryRun { "dry run: would delete" } else { "deleted" };
    console.message(&format!("{verb} {}{kept}", counted(tally.deleted, "key")));
    tally.changes.report_deleted(client, console).await;
    Ok(Exit::Done)
}

#[derive(Default)]
struct DeleteTally {
    deleted: u64,
    /// The number of keys that were kept because they were written after the count.
    kept: u64,
    changes: ChangedKeys,
}

/// A summary of the keys that match a prefix and an age filter.
#[derive(Default)]
struct SelectedKeys {
    keys: u64,
    /// The highest modify revision among the keys.
    newest_revision: u64,
    /// How many of the keys begin with the prefix, but lie outside the folder `PREFIX/`.
    neighbours: u64,
    first_neighbour: Option<Vec<u8>>,
    /// Whether the folder `PREFIX/` has keys, selected or not.
    is_folder: bool,
}

impl SelectedKeys {
    /// Returns a warning if the prefix names a folder, but also selects keys outside it.
    fn neighbours_warning(&self, prefix: &[u8]) -> Option<String> {
        if !self.is_folder {
            return None;
        }

        let first = escape(self.first_neighbour.as_ref()?);
        let folder = escape(&as_folder(prefix.to_vec()));
        Some(format!(
            "rusty-kv: warning: this includes {} outside the folder {folder}, such as {first}\n  for the folder \
             alone: --prefix {}",
            counted(self.neighbours, "key"),
            quote(&folder)
        ))
    }
}

/// Counts the keys that begin with `prefix` and pass the age filter, and calls `on_selected` for each.
async fn count_selected(
    client: &Client,
    prefix: &[u8],
    selection: &mut AgeFilter,
    on_selected: impl Fn(&[u8]) -> Result<(), Error>,
) -> Result<SelectedKeys, Error> {
    let mut selected = SelectedKeys::default();
    let folder = as_folder(prefix.to_vec());
    let mut listing = client.list(prefix, b"", None);

    while let Some(page) = listing.next_page().await? {
        for item in page {
            let is_inside = item.key.starts_with(&folder);
            selected.is_folder |= is_inside;
            if !selection.has(&item, listing.now()) {
                continue;
            }

            on_selected(&item.key)?;
            selected.keys += 1;
            selected.newest_revision = selected.newest_revision.max(item.meta.modify_revision);
            if !is_inside {
                selected.neighbours += 1;
                selected.first_neighbour.get_or_insert_with(|| item.key.to_vec());
            }
        }
    }
    Ok(selected)
}

/// Lists the selected keys again and deletes them, except those written after `newest_revision`. After an
/// error, `tally` has the results collected so far.
async fn delete_counted(
    client: &Client,
    prefix: &[u8],
    newest_revision: u64,
    selection: &mut AgeFilter,
    tally: &mut DeleteTally,
) -> Result<(), Error> {
    let mut listing = client.list(prefix, b"", None);
    let mut tasks = JoinSet::new();

    while let Some(page) = listing.next_page().await? {
        let now = listing.now();
        tally.changes.listed_at(now);
        for item in page {
            if !selection.has(&item, now) {
                continue;
            }
            if item.meta.modify_revision > newest_revision {
                tally.kept += 1;
                continue;
            }

            if tasks.len() == CONCURRENT_DELETES_MAX {
                record_result(&mut tasks, tally).await?;
            }
            let client = client.clone();
            tasks.spawn(async move {
                (client.delete(&item.key, Some(Condition::Revision(item.meta.modify_revision))).await, item)
            });
        }
    }

    while !tasks.is_empty() {
        record_result(&mut tasks, tally).await?;
    }
    Ok(())
}

/// Waits for one of the running deletes, if there is any, and counts its result.
async fn record_result(
    tasks: &mut JoinSet<(Result<Deleted, Error>, Item)>,
    tally: &mut DeleteTally,
) -> Result<(), Error> {
    let Some(joined) = tasks.join_next().await else { return Ok(()) };
    let (deleted, item) = joined.expect("a delete does not panic");

    match deleted? {
        Deleted::Done => {
            tally.deleted += 1;
            tally.changes.add(&item.key);
        }
        Deleted::Absent | Deleted::ConditionFalse(None) => {}
        Deleted::ConditionFalse(Some(_)) => tally.kept += 1,
    }
    Ok(())
}

fn usage(message: &str, next: &str) -> Error {
    Error::new(Kind::Usage, message, next)
}

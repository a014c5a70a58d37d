//! `sync`: stores what is new in a folder, once or as it appears.

use std::{
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
    time::Duration,
};

use tokio::{task::spawn_blocking, time::sleep};

use crate::{
    cluster::{dropouts, folders::as_folder},
    files::{
        conclude, count,
        exclude::{Exclude, Pattern},
        folder_cluster::SyncedFolder,
        prune::{DeletionEvidence, Inventory, KeyPruner, SyncHistory},
        report::{TransferAction, TransferReport},
        roots::UploadRoots,
        send::FileSender,
        walk::Walk,
        watch::FolderWatch,
    },
    input::{
        args::{Bytes, selector},
        settings::Settings,
    },
    messages::bucket_hint,
    operands::local_path,
    process::{exit::Exit, interrupt::unless_interrupted},
    terminal::{console::Console, escape::escape, files_bar::FilesBar, quote::quote, stall_notice},
};
use client::{Client, Error, Kind};

const CONNECT_PAUSE: Duration = Duration::from_secs(5);

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv sync [OPTIONS] <DIR> <PREFIX/>")]
pub struct Sync {
    /// The local folder; its own name does not become part of the keys
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
    /// The prefix to store its files under
    #[arg(value_name = "PREFIX/", value_parser = selector())]
    pub prefix: Bytes,
    /// Keep running until Ctrl+C, and store each file once its writer has closed it
    ///
    /// While the cluster is unavailable, the files wait in the folder, however long it takes.
    #[arg(long)]
    pub watch: bool,
    /// Upload old files even if a full bucket with delete-oldest then deletes newer ones
    #[arg(long, conflicts_with = "watch")]
    pub evict_newer: bool,
    /// Also delete the keys below PREFIX/ whose files are not in the folder
    ///
    /// Keys stay where the folder looks like an unplugged disk: an empty folder that no earlier run saw as an
    /// ordinary one with files, a mount point without its disk, or a dangling link. They also stay if their files
    /// may have been renamed to files that were not uploaded. The command counts them and exits with 7.
    /// The key of a file that vanishes during the run stays until the next run.
    #[arg(long)]
    pub delete: bool,
    /// Confirm that the missing files are gone, even where the folder looks like an unplugged disk
    ///
    /// Later runs with the same folder, prefix and exclusions no longer expect the disks that are missing now,
    /// unless /etc/fstab lists them.
    #[arg(short, long, requires = "delete", conflicts_with = "watch")]
    pub yes: bool,
    /// Leave out the files and folders that match, such as '*.tmp' or 'cache/'; may be repeated
    ///
    /// A pattern matches at any depth, or only directly below the prefix if it begins with a slash. With a trailing
    /// slash it matches only folders. --delete never deletes a key that matches.
    #[arg(long, value_name = "PATTERN")]
    pub exclude: Vec<Pattern>,
    /// Only show what would be stored, replaced and deleted
    #[arg(long, conflicts_with = "watch")]
    pub dry_run: bool,
}

pub async fn sync(args: Sync, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let folder = &args.folder;
    let prefix = as_folder(args.prefix.0);
    check_folder(folder, &prefix)?;
    local_path::warn_of_destination(&prefix, console);
    let exclude = &Exclude::new(&args.exclude);
    let history = &SyncHistory::begin(folder, &prefix, exclude);
    let synced = SyncedFolder { folder, deletes: args.delete, is_dry_run: args.dry_run };

    if args.watch {
        let client = connect_when_available(&synced, settings, console).await?.for_transfer();
        dropouts::wait_out(&client, settings, console);
        let watch = FolderWatch {
            client: &client,
            folder,
            prefix: &prefix,
            deletes: args.delete,
            exclude,
            history,
            has_hinted: AtomicBool::new(false),
            changes: Default::default(),
            room_timeout: settings.room_timeout(),
            console,
        };
        // Ctrl+C is the normal way to end a watch, so it counts as success.
        return match unless_interrupted(watch.run()).await? {
            Some(Err(error)) => Err(error),
            Some(Ok(())) | None => {
                watch.report_unfinished();
                Ok(Exit::Done)
            }
        };
    }

    let roots = UploadRoots::pin(&[folder.join("")], exclude);
    let client = stall_notice::before_bar(console, synced.connect(settings, console)).await?.for_transfer();
    dropouts::wait_out(&client, settings, console);
    let bar = FilesBar::new(console, stall_notice::CLUSTER);
    if bar.is_shown() {
        count(Walk::within(folder, Vec::new(), exclude), bar.clone());
    }

    let mut report = TransferReport::default();
    let sender = FileSender {
        client: &client,
        prefix: &prefix,
        is_only_new: false,
        evicts_newer: args.evict_newer,
        is_watching: false,
        is_dry_run: args.dry_run,
        unstored: args.delete.then_some(&history.unstored),
        inventory: None,
        roots: Some(&roots),
        claims: None,
        room_timeout: settings.room_timeout(),
        console,
        bar: &bar,
    };
    let pruner = KeyPruner {
        client: &client,
        folder,
        prefix: &prefix,
        history,
        exclude,
        changes: None,
        reports_each: false,
        is_dry_run: args.dry_run,
        console,
        bar: &bar,
    };
    let evidence = if args.yes { DeletionEvidence::Confirmed } else { DeletionEvidence::None };

    let result = unless_interrupted(async {
        history.survey(folder).await;
        let mut inventory = None;
        if args.delete {
            let walk = Walk::within(folder, Vec::new(), exclude).unordered();
            inventory = Some(spawn_blocking(|| Inventory::take(walk)).await.expect("a walk does not panic"));
        }

        let sender = FileSender { inventory: inventory.as_ref(), ..sender };
        sender.send(Walk::within(folder, Vec::new(), exclude), &mut report).await?;

        // Survey again: an upload can take hours, in which folders are emptied and disks are mounted.
        history.survey(folder).await;
        let Some(inventory) = inventory else { return Ok(()) };
        pruner.prune_all(evidence, Some(&inventory.finish()), &mut report).await?;
        roots.check()?;

        if args.yes && !args.dry_run && report.failed == 0 {
            history.retire_bare_mounts().await;
        }
        Ok::<(), Error>(())
    });
    let mut result = result.await?;
    bar.clear();

    let action = TransferAction::stored(&prefix, args.dry_run);
    let changes = report.end_upload();
    let has_media = report.has_media;
    // A file error means that --delete refused to delete keys, or that the folder has gone. Running the same
    // command again would not help.
    let exit = if let Some(Err(refusal)) =
        result.take_if(|result| result.as_ref().is_err_and(|error| error.kind == Kind::File))
    {
        console.message(&report.summary(&action));
        report.ended_by(refusal, console)
    } else {
        conclude(result, report, &action, console)
    };

    changes.report(&client, console).await;
    if has_media {
        bucket_hint::show(&client, &prefix, console).await;
    }
    exit
}

/// Connects, retrying until the cluster is available: a board may start this before the others are up.
async fn connect_when_available(
    synced: &SyncedFolder<'_>,
    settings: &Settings,
    console: &Console,
) -> Result<Client, Error> {
    let mut is_reported = false;
    loop {
        match synced.connect(settings, console).await {
            Err(error) if error.kind == Kind::NotExecuted => {
                if !std::mem::replace(&mut is_reported, true) {
                    console.warn(&format!("{}; waiting for the cluster", error.message));
                }
                sleep(CONNECT_PAUSE).await;
            }
            result => return result,
        }
    }
}

/// Fails if `folder` is not an existing folder. `prefix` is only for the advice.
fn check_folder(folder: &Path, prefix: &[u8]) -> Result<(), Error> {
    let shown = quote(&folder.to_string_lossy());
    match std::fs::metadata(folder) {
        Ok(meta) if meta.is_dir() => Ok(()),
        Ok(_) => {
            let next = format!("to store one file: rusty-kv upload {shown} --to {}", quote(&escape(prefix)));
            Err(Error::new(Kind::Usage, format!("{shown} is not a folder"), next))
        }
        Err(error) => {
            let next = "the folder of this machine comes first; to fetch from the cluster: rusty-kv download \
                        PREFIX/ DIR";
            Err(Error { next: next.into(), ..Error::file(format!("cannot read {shown}"), error) })
        }
    }
}

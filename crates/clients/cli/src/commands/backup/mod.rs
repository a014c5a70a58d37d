//! `backup`: saves a snapshot of the cluster in a directory, or lists or verifies the backups there.
//!
//! The crate `backup` does the work; this module runs its steps and reports on them. A new backup *prunes*
//! (deletes) the old ones beyond `--keep`. A backup is *protected* from that if its successor has lost many
//! of its files, and some are *archived* for smaller losses; `--release` ends both.

mod args;
mod inspect;
mod json;
mod usage;
mod versions;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use rustix::{fs::Mode, process::umask};
use tokio::task::spawn_blocking;

pub use self::args::Backup;
use crate::{
    cluster::survey::formed_cluster,
    files::source::ReadSource,
    input::settings::Settings,
    local_node::socket,
    process::{exit::Exit, interrupt::unless_interrupted},
    terminal::{
        backup_progress::on_terminal,
        console::Console,
        escape::escape,
        files_bar::FilesBar,
        program::program,
        quote::quote,
        stall_notice,
        text::{counted, rate, size},
    },
};
use backup::{
    alert,
    attempt::UnsavedReason,
    authority,
    loss::FolderLoss,
    policy_file::POLICY_FILE,
    prune::{ProtectedBackup, PruneBlocker, PruneReport, Pruner},
    repository::{OpenMode, Repository},
    retention::BackupSummary,
    save::{self, SavedBackup, Saver},
};
use client::{Client, ClusterId, Error, Kind, admission};
use proto::v1::{RotationStep, SavedAuthority};

/// Keeps other users from reading the backup's files, which contain the secrets of access keys.
const OWNER_ONLY_UMASK: Mode = Mode::RWXG.union(Mode::RWXO);
/// The most folders that the warning about a protected backup names.
const NAMED_FOLDERS_MAX: usize = 3;

/// Makes a backup and prunes the old ones, unless the arguments ask for `--list` or `--verify`.
pub async fn backup(args: Backup, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    usage::check(&args)?;
    if let Some(key) = args.key {
        return versions::list(args.dir, key.0, console).await;
    }
    if args.verify {
        return inspect::check(args.dir, console).await;
    }
    if args.list {
        return inspect::list(args.dir, console).await;
    }

    umask(OWNER_ONLY_UMASK);
    let source = ReadSource::open(args.stale, settings, console).await?.for_transfer();
    let authority = match source.cluster() {
        Some(client) if args.authority => Some(fetch_local_authority(client, settings).await?),
        _ => None,
    };

    let prefix = args.prefix.map(|prefix| prefix.0).unwrap_or_default();
    let dir = args.dir.clone();
    let pruner_prefix = prefix.clone();
    let released = args.release.clone();
    let started_at = Instant::now();
    let opened = spawn_blocking(move || {
        let repository = Arc::new(Repository::open(&dir, OpenMode::Write)?);
        Pruner::open(repository.clone(), args.keep, &pruner_prefix, &args.release)
            .map(|pruner| (repository, pruner))
    });
    let (repository, pruner) = opened.await.expect("reading files does not panic")?;
    for number in released {
        console.message(&format!("releasing backup {number}"));
    }
    if pruner.repairs_policy {
        console.warn(&format!(
            "{POLICY_FILE} in {} was damaged or missing; rebuilding it, which ends no protection",
            repository.quoted()
        ));
    }

    let bar = FilesBar::new(console, stall_notice::CLUSTER_OR_DISK);
    let saver = Saver {
        source: match &source {
            ReadSource::Cluster(client) => save::BackupSource::Cluster(client),
            ReadSource::Board(snapshot) => save::BackupSource::Board(snapshot),
        },
        repository: repository.clone(),
        pruner: &pruner,
        prefix: &prefix,
        progress: on_terminal(console, &bar),
        space_guard: source.space_guard(repository.dir()).await,
    };
    let mut freed = None;
    let saved = unless_interrupted(saver.save(&mut freed)).await?;
    bar.clear();

    // Update the cluster's alerts despite a failure: a `--release` takes effect even if the new backup does
    // not fit, and cannot be repeated.
    if let Some(Err(_)) = &saved
        && let Some(freed) = &freed
        && let Some(client) = source.cluster()
    {
        unless_interrupted(alert::report(client, &repository, freed, &*on_terminal(console, &bar))).await?;
    }

    // Report what was deleted for space first, because an interruption or a failure returns early.
    let freed = freed.unwrap_or_default();
    if !freed.deleted.is_empty() {
        console.warn(&format!("the disk was full; deleted {}", describe_backups(&freed.deleted)));
    }
    for backup in &freed.trimmed {
        console.warn(&format!(
            "the disk was full; the protected backup {} from {} gave up its buckets with deletion rules: {}",
            backup.name.number,
            backup.time,
            escape(backup.trimmed.join(", ").as_bytes())
        ));
    }

    let Some(saved) = saved else {
        console
            .warn("rusty-kv: interrupted; run the same command again to resume; earlier backups are intact");
        return Ok(Exit::Interrupted);
    };
    let saved = saved.inspect_err(|_| report_kept(&freed, &repository, &prefix, console))?;
    let elapsed = started_at.elapsed();

    if authority.is_none()
        && let Some(client) = source.cluster()
    {
        warn_of_outdated_authorities(client, &args.dir, console).await;
    }
    if let Some(authority) = authority {
        let repository = repository.clone();
        let written = spawn_blocking(move || authority::write(&repository, &authority)).await;
        let path = written.expect("writing a file does not panic")?;
        console.message(&format!(
            "{} has the cluster's private keys\n  whoever has this file can read and change everything",
            path.display()
        ));
    }

    // The new backup is saved by now, so a failure to prune is only a warning.
    let cluster_id = saved.manifest.cluster_id.clone();
    let pruned = spawn_blocking(move || pruner.prune(&cluster_id)).await;
    let pruned = pruned.expect("reading files does not panic");
    if let Ok(pruned) = &pruned
        && let Some(client) = source.cluster()
    {
        unless_interrupted(alert::report(client, &repository, pruned, &*on_terminal(console, &bar))).await?;
    }
    let pruned = pruned.unwrap_or_else(|error| {
        console.warn(&format!("old files were not deleted: {}", error.message));
        PruneReport::default()
    });

    console.message(&summary(&saved, elapsed));
    if !pruned.deleted.is_empty() {
        console.message(&format!("deleted {}", describe_backups(&pruned.deleted)));
    }
    report_kept(&pruned, &repository, &prefix, console);
    if repository.damaged_files() > 0 {
        console.warn(&format!(
            "the last --verify found damaged or missing files; those that this backup needs are intact now. Check the \
             disk and its cable, and then: `{program} backup --verify {}`",
            repository.quoted(),
            program = program()
        ));
    }

    let pruned = pruned.after(freed);
    if !pruned.archived.is_empty() {
        let archived = describe_backups(&pruned.archived);
        console.message(&format!("archived {archived}, for files that were deleted or overwritten later"));
    }

    console.json(&to_json(&saved, &pruned))?;
    if saved.manifest.keys == 0 && !prefix.is_empty() {
        console.warn(&format!("this backup is empty: no key begins with \"{}\"", escape(&prefix)));
    }
    report_gaps(&saved, console).map(|()| Exit::Done)
}

/// Warns if `dir` holds a saved certificate authority that the cluster has since replaced.
async fn warn_of_outdated_authorities(client: &Client, dir: &Path, console: &Console) {
    let login = client.options.login.as_ref();
    let outdated = login.and_then(|login| {
        authority::outdated(dir, login.cluster_id, |authority| client.is_trusted_by(authority))
    });
    if let Some(path) = outdated {
        console.warn(&format!(
            "{} has an authority that `ca rotate` has replaced: a cluster made with it would accept the \
             logins of that time. Save the current one with --authority, or delete the file",
            path.display()
        ));
    }

    if let Some(path) = outdated_https(client, dir).await {
        console.warn(&format!(
            "{} has an authority that `ca rotate --https` has replaced: devices would not trust a cluster made \
             with it. Save the current one with --authority",
            path.display()
        ));
    }
}

/// Returns the file with this cluster's saved authorities if its root for https is no longer the cluster's. A
/// failed request returns `None`, and so only omits the warning: the backup is saved by then.
async fn outdated_https(client: &Client, dir: &Path) -> Option<PathBuf> {
    let mut files = authority::with_https(dir);
    if files.is_empty() {
        return None;
    }

    let trusted = client.rotate_authority(RotationStep::Unspecified).await.ok()?.authorities;
    files.retain(|(_, saved)| trusted.iter().any(|hash| hash[..] == trust::hash_of(&saved.certificate)));
    let (path, saved) = files.pop()?;
    (!saved.https_certificate.ends_with(&client.http_authority().await.ok()?)).then_some(path)
}

fn describe_backups(backups: &[BackupSummary]) -> String {
    let descriptions =
        backups.iter().map(|backup| format!("backup {} from {}", backup.name.number, backup.time));
    descriptions.collect::<Vec<_>>().join(", ")
}

/// Says which backups stay beyond `--keep`, and why.
fn report_kept(pruned: &PruneReport, repository: &Repository, prefix: &[u8], console: &Console) {
    let program = program();
    let dir = repository.quoted();
    if pruned.others > 0 {
        let others = counted(pruned.others, "backup");
        console.message(&format!("{others} of another cluster in {dir} will not be deleted by --keep"));
    }

    for protected in pruned.protected.iter().filter(|protected| protected.is_readable) {
        let ProtectedBackup { backup, losses, .. } = protected;
        // Overwritten files are still there, and a plain restore would keep them.
        let overwrite = if losses.iter().any(|loss| loss.changed > 0) {
            " (to replace changed files too, add --prefix FOLDER/ --overwrite, at first with --dry-run)"
        } else {
            ""
        };
        console.warn(&format!(
            "backup {number} from {} has {}, and is protected:\n  {}\n  \
             if keys were lost: `{program} restore {dir} --number {number}`{overwrite}\n  \
             to release it: `{program} backup {dir} --release {number}`",
            backup.time,
            counted(backup.keys, "key"),
            why_protected(protected),
            number = backup.name.number,
        ));
    }

    if pruned.is_policy_unsaved {
        console
            .warn(&format!("{POLICY_FILE} in {dir} could not be written; make space, and pass --keep again"));
    }

    let Some(blocker) = &pruned.blocker else { return };
    let prefix =
        if prefix.is_empty() { String::new() } else { format!(" --prefix {}", quote(&escape(prefix))) };
    console.warn(&match blocker {
        PruneBlocker::DamagedBackup => format!(
            "an older backup in {dir} is damaged, so nothing is deleted there; `{program} backup --verify \
             {dir}` lists the damage"
        ),
        PruneBlocker::Bookkeeping(faults) => {
            format!("{}\n  {}", faults.descriptions.join("\n"), faults.advice(&program))
        }
        PruneBlocker::UnknownKeep => format!(
            "{dir} does not remember how many backups to keep, so all are kept; set the number once: \
             `{program} backup {dir}{prefix} --keep N`"
        ),
    });
}

/// Describes the losses in a protected backup's successor. If no folder has one, the reason is a fall in the
/// total number of keys.
fn why_protected(protected: &ProtectedBackup) -> String {
    let losses = &protected.losses;
    if protected.is_precautionary {
        let files = counted(protected.lost_files, "file");
        return format!(
            "it may have been protected when {POLICY_FILE} was lost, and had {files} that the next one lacked"
        );
    }
    if losses.is_empty() {
        return "the next one had less than half as many".into();
    }

    let describe = |loss: &FolderLoss| {
        let folder = if loss.folder.is_empty() { "the top level" } else { &loss.folder };
        let files = counted(loss.files, "file");
        if loss.has_shrunk() {
            let before = size(loss.bytes);
            let after = size(loss.next_bytes);
            format!("{folder} shrank from {files} ({before}) to {} ({after})", loss.next_files)
        } else if loss.is_rewritten() {
            format!("{folder} had other contents in {} of {files}", loss.changed)
        } else {
            format!("{folder} had lost {} of {files}", loss.lost_files())
        }
    };

    let mut descriptions: Vec<String> = losses.iter().take(NAMED_FOLDERS_MAX).map(describe).collect();
    if losses.len() > NAMED_FOLDERS_MAX {
        descriptions.push("further folders lost files".into());
    }
    format!("in the next one {}", descriptions.join(", "))
}

/// Names the keys whose values are missing, and fails if there are any.
fn report_gaps(saved: &SavedBackup, console: &Console) -> Result<(), Error> {
    let SavedBackup { manifest, name, .. } = saved;
    for gap in &saved.gaps {
        let key = escape(&gap.key);
        console.warn(&match gap.cause {
            UnsavedReason::Lost if manifest.stale.is_some() => {
                format!("{key} is in the backup without its value: this board has no intact copy")
            }
            UnsavedReason::Lost => format!("{key} is in the backup without its value: no node has it"),
            UnsavedReason::TooLarge => {
                format!("{key} is not saved: {} is too large for a file on this disk", size(gap.size))
            }
        });
    }

    if !manifest.lost.is_empty() && manifest.stale.is_some() {
        let blobs = counted(manifest.lost.len() as u64, "file");
        let message =
            format!("backup {} is incomplete: this board lacks {blobs}; all others are saved", name.number);
        return Err(Error::new(
            Kind::Verification,
            message,
            "another board or an older backup may have them",
        ));
    }

    if !manifest.lost.is_empty() {
        let blobs = counted(manifest.lost.len() as u64, "file");
        let message = format!(
            "backup {} is incomplete: the cluster has lost {blobs}; all others are saved",
            name.number
        );
        let next = "`rusty-kv status` lists them: upload them again, restore them from an older backup, or \
             delete their keys";
        return Err(Error::new(Kind::Verification, message, next));
    }

    if !manifest.unsaved.is_empty() {
        let keys = counted(saved.gaps.len() as u64, "key");
        let message = format!("backup {} is incomplete: it lacks {keys}; all others are saved", name.number);
        let next = "use a larger disk or another file system (FAT32 limits files to 4 GiB; ext4 and exFAT do \
             not)";
        return Err(Error::new(Kind::File, message, next));
    }
    Ok(())
}

/// Fetches the certificate authorities and their private keys from this board's node. Fails unless the node
/// belongs to the cluster that is being saved, and that cluster is closed.
async fn fetch_local_authority(client: &Client, settings: &Settings) -> Result<SavedAuthority, Error> {
    let socket = socket::path(None)?;
    let timeout = settings.options().timeout;
    let own = admission::local_status(&socket, timeout).await?;

    if ClusterId::from_wire(&own.cluster_id) != formed_cluster(client).await?.id {
        let message = "the node of this board belongs to another cluster, and the authority can only be \
                       read from the local node";
        return Err(Error::new(Kind::Usage, message, "run this on a board of the cluster, without --addr"));
    }
    if !own.closed {
        return Err(Error::new(Kind::Usage, "an open cluster has no authority", "leave out --authority"));
    }

    admission::saved_authority(&socket, timeout).await
}

/// Describes the new backup in one line: its contents, and how much of them had to be written.
fn summary(saved: &SavedBackup, elapsed: Duration) -> String {
    let manifest = &saved.manifest;
    let written = saved.written;
    let rate = if written.bytes > 0 { format!(", {}", rate(written.bytes, elapsed)) } else { String::new() };

    format!(
        "{}backup {} of \"{}\" from {}: {} ({}); new: {} ({}){rate}",
        if manifest.stale.is_some() { "stale " } else { "" },
        saved.name.number,
        escape(manifest.cluster.as_bytes()),
        manifest.time,
        counted(manifest.keys, "key"),
        size(manifest.bytes),
        counted(written.files, "file"),
        size(written.bytes),
    )
}

fn to_json(saved: &SavedBackup, pruned: &PruneReport) -> json::Backup {
    let stale = saved.manifest.stale.is_some();
    json::Backup {
        result: if saved.manifest.is_complete() {
            "done"
        } else if saved.manifest.lost.is_empty() || stale {
            "incomplete"
        } else {
            "lost"
        },
        number: saved.name.number,
        time: saved.manifest.time.clone(),
        revision: saved.manifest.revision,
        keys: saved.manifest.keys,
        bytes: saved.manifest.bytes,
        new_files: saved.written.files,
        new_bytes: saved.written.bytes,
        missing: saved.gaps.iter().map(|gap| escape(&gap.key)).collect(),
        pruned: pruned.deleted.iter().map(|backup| backup.name.number).collect(),
        archived: pruned.archived.iter().map(|backup| backup.name.number).collect(),
        trimmed: pruned.trimmed.iter().map(|backup| backup.name.number).collect(),
        protected: pruned.protected.iter().map(|protected| protected.backup.name.number).collect(),
        stale,
    }
}

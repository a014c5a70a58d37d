//! `backup --list` and `backup --verify`, which need no cluster.

use std::path::PathBuf;

use tokio::task::spawn_blocking;

use super::json::{BackupContents, ListedBackup, VerifiedBackup};
use crate::{
    process::exit::Exit,
    terminal::{
        backup_progress::on_terminal,
        console::Console,
        escape::escape,
        files_bar::FilesBar,
        program::program,
        stall_notice,
        text::{clean, counted, size, table},
    },
};
use backup::{
    catalog::Catalog,
    repository::{ManifestName, OpenMode, Repository},
    retention::BackupSummary,
    verify::{VerifyReport, verify},
};
use client::{Error, Kind};

/// Digits of a cluster's id that distinguish clusters of the same name.
const ID_DIGITS: usize = 8;

/// Prints the backups in `dir`, including damaged ones, and how many the directory keeps.
pub async fn list(dir: PathBuf, console: &Console) -> Result<Exit, Error> {
    let read = spawn_blocking(move || {
        let repository = Repository::open(&dir, OpenMode::Read)?;
        let catalog = Catalog::read(&repository)?;
        catalog.policy(&repository).map(|policy| (catalog, policy))
    });
    let (catalog, policy) = read.await.expect("reading files does not panic")?;

    let protects = |name: &ManifestName| policy.protects(name);
    let mut backups: Vec<_> =
        catalog.backups.iter().map(|backup| listed_json(backup, protects(&backup.name))).collect();
    for (name, why) in &catalog.damaged {
        console.warn(&format!("backup {} cannot be used: {why}", name.number));
        backups.push(ListedBackup {
            number: name.number,
            state: "damaged",
            protected: protects(name),
            contents: None,
        });
    }
    for backup in catalog.missing(&policy) {
        console.warn(&format!("backup {} is gone: its file in moments is missing", backup.name.number));
    }
    backups.sort_by_key(|backup| backup.number);

    if console.is_json() {
        backups.iter().try_for_each(|backup| console.object(backup))?;
    } else if !backups.is_empty() {
        let head = ["NUMBER", "TIME", "KEYS", "SIZE", "CLUSTER", "PREFIX", "STATE"];
        console.data(table(head, backups.iter().map(row).collect()).as_bytes())?;
    }

    let message = if backups.is_empty() {
        "there is no backup yet; `rusty-kv backup DIR` creates one".to_owned()
    } else if let Some(keep) = policy.keep
        && !policy.is_recovered
    {
        let has_archived = catalog.backups.iter().any(|backup| backup.is_archived);
        let others = if has_archived { "archived and protected" } else { "protected" };
        format!("the directory keeps {}, and {others} ones", counted(keep.into(), "complete backup"))
    } else {
        "the directory keeps all backups; the next backup says why".to_owned()
    };
    console.message(&message);
    Ok(Exit::Done)
}

fn row(backup: &ListedBackup) -> [String; 7] {
    let [time, keys, bytes, cluster, prefix] = match &backup.contents {
        Some(contents) => [
            clean(&contents.time),
            contents.keys.to_string(),
            size(contents.bytes),
            clean(&format!("{} ({:.ID_DIGITS$})", contents.cluster, contents.cluster_id)),
            if contents.prefix.is_empty() { "-".into() } else { contents.prefix.clone() },
        ],
        None => ["-"; 5].map(String::from),
    };

    let stale = if backup.contents.as_ref().is_some_and(|contents| contents.stale) { ", stale" } else { "" };
    let mut state = format!("{}{stale}{}", backup.state, if backup.protected { ", protected" } else { "" });
    if backup.contents.as_ref().is_some_and(|contents| contents.archived) {
        state.push_str(", archived");
    }
    for bucket in backup.contents.iter().flat_map(|contents| &contents.trimmed) {
        state.push_str(&format!(", without {}/", clean(bucket)));
    }

    [backup.number.to_string(), time, keys, bytes, cluster, prefix, state]
}

/// Verifies all backups in `dir`. Fails if a file is damaged or missing, or if no backup is complete.
pub async fn check(dir: PathBuf, console: &Console) -> Result<Exit, Error> {
    let bar = FilesBar::new(console, stall_notice::DISK);
    let progress = on_terminal(console, &bar);
    let report = spawn_blocking(move || verify(&Repository::open(&dir, OpenMode::Verify)?, &*progress)).await;
    let report = report.expect("reading files does not panic")?;
    bar.clear();

    console.json(&verified_json(&report))?;
    for damage in &report.damage {
        console.warn(damage);
    }
    for number in &report.damaged_archives {
        console.warn(&format!(
            "the archived backup {number} is damaged; `rusty-kv backup DIR --release {number}` deletes it"
        ));
    }
    if let Some(error) = &report.unrecorded {
        console.warn(&format!("the next backup will not know this result: {}", error.message));
    }

    if !report.damage.is_empty() || report.newest.is_none() {
        let message = match report.newest {
            Some(_) => format!("{} damaged or missing", counted(report.damage.len() as u64, "file")),
            None => "there is no usable backup".into(),
        };
        if let Some(faults) = &report.faults {
            return Err(Error::new(Kind::Verification, message, faults.advice(&program())));
        }

        let next = if report.damage.is_empty() {
            "`rusty-kv backup DIR` creates one"
        } else if report.unrecorded.is_some() {
            "for a repair, repeat this when the disk can be written, and then run `rusty-kv backup DIR`"
        } else {
            "the next backup repairs those that it needs itself; the others stay damaged until their backups expire"
        };
        return Err(Error::new(Kind::Verification, message, next));
    }

    for number in &report.incomplete {
        console.warn(&format!("backup {number} is incomplete: it lacks values that were lost or too large"));
    }
    if report.backups == 0 {
        let next =
            "what they have is intact and can be restored; `rusty-kv backup DIR` lists what is missing";
        return Err(Error::new(Kind::Verification, "all backups are incomplete", next));
    }

    let all = if report.incomplete.is_empty() { "everything" } else { "everything else" };
    console.message(&format!("{all} is intact: {}", report.summary()));
    Ok(Exit::Done)
}

fn listed_json(backup: &BackupSummary, protected: bool) -> ListedBackup {
    let contents = BackupContents {
        time: backup.time.clone(),
        cluster: backup.cluster.clone(),
        cluster_id: backup.cluster_id.clone(),
        prefix: escape(&backup.prefix),
        keys: backup.keys,
        bytes: backup.bytes,
        stale: backup.is_stale,
        archived: backup.is_archived,
        trimmed: backup.trimmed.clone(),
    };

    let state = if backup.is_complete { "complete" } else { "incomplete" };
    ListedBackup { number: backup.name.number, state, protected, contents: Some(contents) }
}

fn verified_json(report: &VerifyReport) -> VerifiedBackup {
    let newest = report.newest.as_ref();
    VerifiedBackup {
        result: if !report.damage.is_empty() || newest.is_none() {
            "damaged"
        } else if report.backups == 0 {
            "incomplete"
        } else {
            "done"
        },
        backups: report.backups,
        incomplete: report.incomplete.clone(),
        number: newest.map(|(name, _)| name.number),
        time: newest.map(|(_, manifest)| manifest.time.clone()),
        keys: newest.map(|(_, manifest)| manifest.keys),
        images: report.blobs,
        bytes: report.bytes,
        damage: report.damage.clone(),
    }
}

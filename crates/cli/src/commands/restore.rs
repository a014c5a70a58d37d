//! `restore`: brings a backup back into a cluster.

use std::{sync::Arc, time::Instant};

use tokio::task::spawn_blocking;

use crate::{
    args::Restore,
    backup::{
        history::{self, Older},
        manifest::Manifest,
        restore::Restorer,
        store::{Name, Store, Use},
    },
    connect::connect,
    exit::Exit,
    files::{report::Report, with_transfer_timeout},
    interrupt::unless_interrupted,
    json_output::Restored,
    settings::Settings,
    terminal::{
        console::Console,
        escape::escape,
        files_bar::FilesBar,
        quote::quote,
        text::{counted, rate, size},
    },
};
use client::{Error, Kind};

pub async fn restore(args: Restore, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let prefix = args.prefix.map(|prefix| prefix.0).unwrap_or_default();
    let (dir, wanted) = (args.dir.clone(), prefix.clone());
    let chosen = spawn_blocking(move || {
        let store = Store::open(&dir, Use::Read)?;
        let (name, mut manifest) = choose(&store, args.number, &wanted)?;
        history::update_secrets(&store, &name, &mut manifest)?;
        let (older, revoked) =
            (history::older(&store, &name, &manifest, &wanted)?, history::revoked(&store, &name, &manifest)?);
        let removed = history::removed_cameras(&store, &name, &manifest)?;
        let removed_receivers = history::removed_receivers(&store, &name, &manifest)?;
        let logins = history::logins(&store, &name, &manifest)?;
        Ok::<_, Error>((store, name, manifest, older, revoked, removed, removed_receivers, logins))
    });
    let (store, name, manifest, older, revoked, removed, removed_receivers, logins) =
        chosen.await.expect("reading files does not panic")?;
    let hints: Vec<String> = older.iter().map(|older| hint(older, name.number, &store, &prefix)).collect();
    if !manifest.is_complete() {
        console.warn(&format!("backup {} is incomplete: some of its keys have no value", name.number));
    }
    let client = with_transfer_timeout(connect(settings).await?);
    let (bar, begun) = (FilesBar::new(console), Instant::now());
    let restorer = Restorer {
        client: &client,
        store: Arc::new(store),
        manifest: &manifest,
        prefix: &prefix,
        overwrite: args.overwrite,
        evicts_newer: args.evict_newer,
        console,
        bar: &bar,
    };
    let (mut report, mut access_keys, mut cameras, mut receivers) = (Report::default(), 0, 0, 0);
    let work = async {
        restorer.buckets(&mut report).await?;
        // Before the keys, which a revoked login must not read.
        restorer.logins(&logins).await?;
        // Before the keys: a program that finds its data again may take a lock at once.
        let has_fences = restorer.fences().await?;
        if args.access_keys {
            access_keys = restorer.access_keys(&revoked).await?;
        }
        restorer.keys(&mut report).await?;
        bar.clear();
        cameras = restorer.cameras(removed).await?;
        // Only on request: the heartbeats of a trial restore would hide the death of the real cluster.
        if args.access_keys {
            receivers = restorer.receivers(&removed_receivers).await?;
        }
        // A cluster that has just formed may have reached its feature level meanwhile.
        if !has_fences && !restorer.fences().await? {
            console.warn(
                "the fencing numbers of locks may be lower than before, because some nodes run an older \
                 version or are off; upgrade or start them, and run this command again",
            );
        }
        Ok::<(), Error>(())
    };
    let ended = unless_interrupted(work).await?;
    bar.clear();
    let mut text = format!(
        "backup {} from {}: {} ({}) restored",
        name.number,
        manifest.time,
        counted(report.done.files, "key"),
        size(report.done.bytes),
    );
    if report.done.bytes > 0 {
        text.push_str(&format!(", {}", rate(report.done.bytes, begun.elapsed())));
    }
    let mut add = |count: u64, what: &str| {
        if count > 0 {
            text.push_str(&format!("; {count} {what}"));
        }
    };
    add(report.unchanged.files, "unchanged");
    add(report.kept, "kept with a different value: --overwrite replaces them");
    add(report.too_old, "too old for their bucket");
    add(report.failed, "failed (see above)");
    if cameras > 0 {
        text.push_str(&format!("; {} restored", counted(cameras, "camera")));
    }
    if receivers > 0 {
        text.push_str(&format!("; {} restored", counted(receivers, "notification receiver")));
    }
    if access_keys > 0 {
        text.push_str(&format!("; {} valid again", counted(access_keys, "access key")));
    }
    // Otherwise a user who restores onto new boards only notices when the cameras fail.
    let secrets = [
        (manifest.access_keys.len(), "access key"),
        (manifest.receivers.as_ref().map_or(0, Vec::len), "notification receiver"),
    ];
    let secrets: Vec<String> = secrets
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, noun)| counted(count as u64, noun))
        .collect();
    if !args.access_keys && prefix.is_empty() && !secrets.is_empty() {
        text.push_str(&format!("; --access-keys also restores {}", secrets.join(" and ")));
    }
    match ended {
        Some(Ok(())) => {
            if console.is_json() {
                console.object(&to_json(&report, &older))?;
            }
            if report.is_empty() && !prefix.is_empty() {
                let text =
                    format!("backup {} has no key that begins with \"{}\"", name.number, escape(&prefix));
                return Ok(console.no("absent", &[vec![text], hints].concat().join("\n  ")));
            }
            console.message(&text);
            // Some keys are deleted every day. Only a large loss is worth a warning.
            let restored = report.done.files + report.unchanged.files + report.kept + report.too_old;
            let is_urgent = !manifest.is_complete() || older.iter().any(|older| older.keys > restored);
            for hint in &hints {
                if is_urgent { console.warn(hint) } else { console.message(hint) }
            }
            report.exit()
        }
        Some(Err(error)) if report.is_empty() => Err(error),
        Some(Err(error)) => {
            console.message(&format!("{text}; run the same command again to resume"));
            report.ended_by(error, console)
        }
        None => {
            console.warn(&format!("rusty-kv: interrupted: {text}; run the same command again to resume"));
            Ok(Exit::Interrupted)
        }
    }
}

/// How to get keys that the chosen backup lacks.
fn hint(older: &Older, chosen: u64, store: &Store, prefix: &[u8]) -> String {
    let only =
        if prefix.is_empty() { String::new() } else { format!(" --prefix {}", quote(&escape(prefix))) };
    format!(
        "backup {} from {} has {} that backup {chosen} lacks: `rusty-kv restore {} --number {}{only}`",
        older.number,
        older.time,
        counted(older.keys, "key"),
        store.quoted(),
        older.number,
    )
}

/// The newest backup that has all keys with this prefix, or the one with this number. If there are several
/// clusters, the user has to choose: the newest backup may be that of a new cluster that is still empty.
fn choose(store: &Store, number: Option<u64>, prefix: &[u8]) -> Result<(Name, Manifest), Error> {
    let (mut narrower, mut newest) = (None, Vec::<(Name, Manifest)>::new());
    for name in store.manifests()?.into_iter().rev().filter(|name| number.is_none_or(|n| n == name.number)) {
        let manifest = match store.manifest(&name)? {
            Ok(manifest) => manifest,
            Err(_) if !newest.is_empty() => continue,
            Err(why) => {
                let message = format!("backup {} cannot be used: {why}", name.number);
                let next = format!("choose another with --number: {}", numbers(store)?);
                return Err(Error::new(Kind::Verification, message, next));
            }
        };
        if !prefix.starts_with(&manifest.prefix()) {
            narrower.get_or_insert(manifest.prefix());
        } else if newest.iter().all(|(_, known)| known.cluster_id != manifest.cluster_id) {
            newest.push((name, manifest));
        }
    }
    if newest.len() > 1 {
        let each = newest.iter().map(|(name, manifest)| {
            let (keys, cluster) = (counted(manifest.keys, "key"), escape(manifest.cluster.as_bytes()));
            format!("--number {} ({keys} of \"{cluster}\" from {})", name.number, manifest.time)
        });
        let next = format!("choose one: {}", each.collect::<Vec<_>>().join(", or "));
        return Err(Error::new(Kind::Usage, "these are backups of several clusters", next));
    }
    if let Some(chosen) = newest.pop() {
        return Ok(chosen);
    }
    Err(match (narrower, number) {
        (Some(only), _) => {
            let only = escape(&only);
            let message = format!("this backup has only keys that begin with {only}");
            Error::new(Kind::Usage, message, format!("add --prefix {}", quote(&only)))
        }
        (None, Some(number)) => {
            let next = format!("available: {}", numbers(store)?);
            Error::new(Kind::File, format!("there is no backup {number}"), next)
        }
        (None, None) => {
            Error::new(Kind::File, "there is no complete backup yet", "`rusty-kv backup DIR` creates one")
        }
    })
}

/// All backups, the oldest first.
fn numbers(store: &Store) -> Result<String, Error> {
    let numbers: Vec<String> = store.manifests()?.iter().map(|name| name.number.to_string()).collect();
    Ok(numbers.join(", "))
}

fn to_json(report: &Report, older: &[Older]) -> Restored {
    Restored {
        result: if report.kept + report.too_old + report.failed == 0 { "done" } else { "incomplete" },
        keys: report.done.files,
        bytes: report.done.bytes,
        unchanged: report.unchanged.files,
        kept: report.kept,
        too_old: report.too_old,
        failed: report.failed,
        older: older.iter().map(|older| older.number).collect(),
    }
}

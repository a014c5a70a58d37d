//! `sync`: stores what is new in a folder, once or as it appears.

use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;

use crate::{
    args::Sync,
    connect::connect,
    exit::Exit,
    files::{
        conclude, count,
        names::as_folder,
        patient,
        prune::{Mirror, refusal},
        report::{Deed, Report},
        send::Destination,
        walk::Walk,
        watch::Watch,
    },
    interrupt::unless_told,
    settings::Settings,
    terminal::{console::Console, escape::escape, files_bar::FilesBar, quote::quote},
};
use client::{Client, Error, Kind};

const CONNECT_PAUSE_MS: u64 = 5_000;

pub async fn sync(args: Sync, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let (folder, prefix) = (&args.folder, as_folder(args.prefix.0));
    check(folder, &prefix)?;
    if args.delete
        && let Some(refusal) = refusal(folder)
    {
        return Err(refusal);
    }
    if args.watch {
        let client = patient(found(settings, console).await?);
        let watch = Watch { client: &client, folder, prefix: &prefix, deletes: args.delete, console };
        // This is the normal end of it.
        return match unless_told(watch.run()).await? {
            Some(Err(error)) => Err(error),
            Some(Ok(())) | None => Ok(Exit::Done),
        };
    }
    let client = patient(connect(settings).await?);
    let bar = FilesBar::new(console);
    if bar.is_shown() {
        count(Walk::within(folder, Vec::new()), bar.clone());
    }
    let mut report = Report::default();
    let to = Destination {
        client: &client,
        prefix: &prefix,
        is_only_new: false,
        evicts_newer: args.evict_newer,
        tells_each: false,
        console,
        bar: &bar,
    };
    let mirror = Mirror { client: &client, folder, prefix: &prefix, tells_each: false, console, bar: &bar };
    let ended = unless_told(async {
        to.send(Walk::within(folder, Vec::new()), &mut report).await?;
        if args.delete { mirror.prune(b"", &mut report).await } else { Ok(()) }
    });
    let ended = ended.await?;
    bar.clear();
    conclude(ended, report, &Deed::Stored(&prefix), console)
}

/// The cluster, however long it takes until it is there: a board may start this before the others are up.
async fn found(settings: &Settings, console: &Console) -> Result<Client, Error> {
    let mut is_told = false;
    loop {
        match connect(settings).await {
            Err(error) if error.kind == Kind::NotExecuted => {
                if !std::mem::replace(&mut is_told, true) {
                    console.warn(&format!("{}; waiting for the cluster", error.message));
                }
                sleep(Duration::from_millis(CONNECT_PAUSE_MS)).await;
            }
            found => return found,
        }
    }
}

fn check(folder: &Path, prefix: &[u8]) -> Result<(), Error> {
    if prefix.is_empty() {
        return Err(Error::new(Kind::Usage, "the prefix is empty", "say where to, for instance photos/"));
    }
    let shown = quote(&folder.to_string_lossy());
    match std::fs::metadata(folder) {
        Ok(meta) if meta.is_dir() => Ok(()),
        Ok(_) => {
            let next = format!("to store one file: rusty-kv upload {shown} --to {}", quote(&escape(prefix)));
            Err(Error::new(Kind::Usage, format!("{shown} is no folder"), next))
        }
        Err(error) => {
            let next = "the folder of this machine comes first; to fetch from the cluster: rusty-kv download \
                        PREFIX/ DIR";
            Err(Error { next: next.into(), ..Error::file(format!("cannot read {shown}"), error) })
        }
    }
}

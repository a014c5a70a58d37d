//! `capture`: runs a command on a schedule, and stores each picture that it prints exactly once, under the time
//! at which it was taken. `upload - --to` stores one picture under such a name.
//!
//! Pictures wait in the `spool`, a queue on the local disk, until the cluster has them. Three loops share it:
//!
//! - `schedule` runs the `command`, and adds its pictures;
//! - `uploader` stores them in the cluster, and removes them;
//! - `disk_watch` reports faults of the disk.
//!
//! `timestamp` decides a picture's time from the readings of `clock`.

mod args;
mod clock;
mod command;
mod comment;
mod disk_watch;
mod log_throttle;
mod picture;
mod redact;
mod schedule;
mod spool;
mod timestamp;
mod uploader;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use tokio::{
    fs::File,
    time::{sleep, timeout},
};
use transfer::room_wait::RoomWait;

pub use self::args::Capture;
use self::{
    disk_watch::DiskWatch,
    picture::{PICTURE_MAX_BYTES, Picture, PictureError, folder},
    schedule::Schedule,
    spool::{RemainingPictures, STALL_TIMEOUT, Spool},
    uploader::Uploader,
};
use super::lock::signals::Signals;
use crate::{
    cluster::connect::connect,
    input::settings::Settings,
    json_output,
    messages::bucket_hint,
    operands::local_path,
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        text::{counted, size},
    },
};
use client::{Error, Kind, home, standard};

/// How long uploads continue after a signal.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
const DRAIN_POLL: Duration = Duration::from_millis(20);
/// How much of the prefix is in the name of its default spool.
const SPOOL_NAME_MAX_BYTES: usize = 64;

/// Captures and uploads pictures until a signal arrives, and then reports those that were not stored.
pub async fn capture(args: Capture, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let (prefix, warning) = comment::strip(&args.prefix.0);
    if let Some(warning) = warning {
        console.warn(&format!("rusty-kv: {warning}"));
    }
    let folder = folder(prefix.into())?;
    local_path::warn_of_destination(&folder, console);

    let mut signals = Signals::new()?;
    let dir = args.spool.clone().map_or_else(|| default_spool(&folder), Ok)?;
    let spool = Spool::open(&dir, &folder, args.spool_max, clock::this_boot(), STALL_TIMEOUT).await?;
    let mut schedule = Schedule::new(&args, &spool, console);
    let mut disk_watch = DiskWatch::new(&spool, console);

    let capturing = async {
        schedule.run(&mut signals).await?;
        let drained = async {
            while spool.count() > 0 {
                sleep(DRAIN_POLL).await;
            }
        };
        let _the_rest_is_reported = timeout(DRAIN_TIMEOUT, drained).await;
        Ok::<(), Error>(())
    };
    tokio::select! {
        result = capturing => result?,
        never = Uploader::new(&folder, &spool, settings, console).run() => match never {},
        never = disk_watch.run() => match never {},
    }

    let RemainingPictures { in_directory, elsewhere, lost } = spool.close().await;
    disk_watch.report();
    let dir = dir.display();
    if in_directory > 0 {
        let count = counted(in_directory, "picture");
        console.warn(&format!("rusty-kv: keeping {count} in {dir} for the next capture with this spool"));
    }
    if elsewhere > 0 {
        let count = counted(elsewhere, "picture");
        console.warn(&format!(
            "rusty-kv: keeping {count} in the directory that was at {dir} before. To upload them, run capture while \
             it is there again: mount its disk, or unmount the disk that covers it"
        ));
    }
    if schedule.dropped + lost > 0 {
        console.warn(&format!("rusty-kv: dropped {} in all", counted(schedule.dropped + lost, "picture")));
    }
    Ok(Exit::Done)
}

/// Returns the spool directory to use without `--spool`. It is named after the folder, with a hash to
/// distinguish folders that look alike as file names.
fn default_spool(folder: &[u8]) -> Result<PathBuf, Error> {
    let no_home = || Error::new(Kind::Usage, "there is no home directory for the spool", "give --spool DIR");
    let plain = |byte: &u8| if byte.is_ascii_alphanumeric() { char::from(*byte) } else { '-' };
    let name: String = folder.iter().take(SPOOL_NAME_MAX_BYTES).map(plain).collect();
    let hash = blake3::hash(folder).to_hex();
    Ok(home::state().ok_or_else(no_home)?.join("spool").join(name + &hash[..8]))
}

/// Stores stdin as one picture below `prefix`, named after its time. It uses no spool.
pub async fn upload_stdin(prefix: Vec<u8>, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let folder = folder(prefix)?;
    let unreadable = |error| Error::file("cannot read stdin", error);
    let stdin = File::from_std(standard::stdin().map_err(unreadable)?);
    let mut picture = Picture::read(stdin).await.map_err(|why| match why {
        PictureError::Empty => Error::new(Kind::File, "stdin is empty; nothing was stored", ""),
        PictureError::Unreadable(error) => unreadable(error),
        PictureError::TooLarge => {
            let message = format!("stdin has more than {}; nothing was stored", size(PICTURE_MAX_BYTES));
            Error::new(Kind::File, message, "give it a name: rusty-kv upload KEY -")
        }
    })?;

    let client = connect(settings).await?;
    if picture.captured_at.provisional.is_some() {
        let mut boot = clock::this_boot();
        clock::compare_with_nodes(&client, &mut boot).await;
        picture.captured_at = boot.correct(picture.captured_at);
    }

    // Another picture may have the same time, so count up until a key is free.
    let mut number = 1;
    let room = RoomWait::new(settings.room_timeout());
    let (key, meta) = loop {
        let key = picture.key(&folder, number);
        let with_key =
            |error: Error| Error { message: format!("{}: {}", escape(&key), error.message), ..error };
        match picture.store(&client, &key).await {
            Ok(Some(meta)) => break (key, meta),
            Ok(None) => number += 1,
            Err(error) => drop(room.next_turn(error).await.map_err(with_key)?),
        }
    };

    console.message(&format!("stored {}: {}", escape(&key), console.size(meta.size)));
    if bucket_hint::is_media(&key) {
        bucket_hint::show(&client, &key, console).await;
    }
    console.json(&json_output::file(&key, Path::new("-"), "done"))?;
    Ok(Exit::Done)
}

//! Every board runs `mirror`, and the one that holds its lock works.
//!
//! Only a process that finds the copy asks for the lock, and it gives the lock back when it no longer does. No outage
//! of the remote or the cluster ends a mirror that has started. It exits if another cluster has taken the place of its own.

use std::time::Duration;

use proto::v1::{MirrorSettings, Reason};
use tokio::time::{Instant, sleep, timeout};

use super::{
    args::Mirror,
    audit::{Audit, CHECK_PERIOD, board_name, has_files},
    rclone::Rclone,
    remote::Remote,
    worker::Worker,
};
use crate::{
    connect::connect,
    exit::Exit,
    files::with_transfer_timeout,
    folders::as_folder,
    interrupt::interrupted,
    settings::Settings,
    terminal::{console::Console, escape::escape},
};
use client::{Answer, Error, Kind, Lock};

/// Another board takes over after this time, and after an election if the leader was lost too.
const LEASE: Duration = Duration::from_secs(20);
const LOCK_WAIT: Duration = Duration::from_secs(50);
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// After failing for so long, the pause is the longer one.
const LONG_FAILURE: Duration = Duration::from_secs(600);
const LONG_RETRY_PAUSE: Duration = Duration::from_secs(60);
/// The time that rclone gets to finish at a stop, because it may leave half a file.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

pub async fn run(args: Mirror, settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let (prefix, to) = args.prefix.zip(args.to).expect("clap requires them");
    // A shell leaves the carriage returns of a file from Windows in its variables.
    let prefix = prefix.0.strip_suffix(b"\r").unwrap_or(&prefix.0).to_vec();
    let to = to.strip_suffix('\r').unwrap_or(&to).to_owned();
    let mirror = settings_of(as_folder(prefix), &to, args.name, args.alert_after);
    let rclone = Rclone::find(to, args.bwlimit, None, console).await?;
    let client = with_transfer_timeout(connect(settings).await?);
    // Before the remote is tried, so that a mirror that never works has an alert too.
    client.start_mirror(mirror.clone()).await?;
    console.message(&format!(
        "the mirror {} copies {} to {}",
        mirror.name,
        escape(&mirror.prefix),
        mirror.remote
    ));
    if !has_files(&client, &mirror.prefix).await? {
        console.warn(&format!("rusty-kv: warning: no file is in {} yet", escape(&mirror.prefix)));
    }
    let remote = Remote::new(&rclone);
    let audit = Audit { client: &client, remote: &remote, settings: &mirror };
    let stopped = interrupted();
    tokio::pin!(stopped);
    let (mut reported, mut failing_since, mut pause) = (String::new(), None, Duration::ZERO);
    loop {
        let elected = tokio::select! {
            elected = async { sleep(pause).await; elect(audit).await } => elected,
            stopped = &mut stopped => return stopped.map(|()| Exit::Done),
        };
        let elected = match elected {
            Ok(lock) => tokio::select! {
                stored = take_over(audit) => match stored {
                    Ok(stored) => Ok((lock, Worker::new(audit, stored, console))),
                    // Otherwise the next attempt would wait for the end of the lease.
                    Err(error) => lock.release().await.and(Err(error)),
                },
                // Boards are stopped one after the other, so the next one is often just taking over.
                stopped = &mut stopped => {
                    let _expires_otherwise = lock.release().await;
                    return stopped.map(|()| Exit::Done);
                }
            },
            Err(error) => Err(error),
        };
        let error = match elected {
            Err(error) if matches!(error.reason, Reason::Permission | Reason::OtherCluster) => {
                return Err(error);
            }
            Err(error) => error,
            Ok((lock, worker)) => {
                console.message("this process sends the files now");
                reported.clear();
                let elected_at = Instant::now();
                let mut work = Box::pin(worker.run());
                let failure = tokio::select! {
                    ended = &mut work => ended.err(),
                    () = lock.expiring() => Some(Error::new(Kind::NotExecuted, "the cluster has not renewed the lock", "")),
                    _ = &mut stopped => {
                        worker.stop();
                        let _sent_again_otherwise = timeout(STOP_TIMEOUT, async { work.as_mut().await.and(worker.save().await) }).await;
                        None
                    }
                };
                // Suspended in the middle of a dial, it would block the connection that the release needs.
                drop(work);
                let _expires_otherwise = lock.release().await;
                // A remote that passes the checks may still fail each transfer.
                if elected_at.elapsed() > LONG_RETRY_PAUSE {
                    failing_since = None;
                }
                match failure {
                    Some(error) => error,
                    None => return Ok(Exit::Done),
                }
            }
        };
        if error.message != reported {
            console.fail(&error);
            console.warn("  the mirror keeps trying");
            reported = error.message;
        }
        let is_long = failing_since.get_or_insert_with(Instant::now).elapsed() > LONG_FAILURE;
        pause = if is_long { LONG_RETRY_PAUSE } else { RETRY_PAUSE };
    }
}

async fn elect(audit: Audit<'_>) -> Result<Box<Lock>, Error> {
    audit.check_as_spare().await?;
    let mut checked = Instant::now();
    let mut queue =
        audit.client.queue_for_lock(&format!("mirror/{}", audit.settings.name), &board_name(), LEASE)?;
    loop {
        if let Answer::Taken(lock) = queue.acquire(LOCK_WAIT).await? {
            return Ok(lock);
        }
        if checked.elapsed() >= CHECK_PERIOD {
            audit.check_as_spare().await?;
            checked = Instant::now();
        }
    }
}

async fn take_over(audit: Audit<'_>) -> Result<proto::v1::Mirror, Error> {
    audit.client.start_mirror(audit.settings.clone()).await?;
    audit.check_as_worker().await?;
    audit.stored().await
}

pub fn fingerprint_of(prefix: &[u8], to: &str) -> u64 {
    let hash = blake3::Hasher::new().update(prefix).update(b"\0").update(to.as_bytes()).finalize();
    u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash is longer"))
}

fn settings_of(prefix: Vec<u8>, to: &str, name: Option<String>, alert_after: Duration) -> MirrorSettings {
    let fingerprint = fingerprint_of(&prefix, to);
    let bucket =
        prefix.iter().take_while(|byte| byte.is_ascii_alphanumeric()).take(32).map(|byte| char::from(*byte));
    // A connection string has its parameters, and so its secrets, after a comma.
    let remote = match to.split_once(',') {
        Some((backend, rest)) if rest.contains(':') && !backend.contains('/') => format!("{backend},..."),
        _ => to.into(),
    };
    MirrorSettings {
        name: name.unwrap_or_else(|| {
            format!("{}-{}", bucket.collect::<String>(), hex::encode(&fingerprint.to_be_bytes()[..3]))
        }),
        prefix: prefix.into(),
        remote,
        fingerprint,
        alert_after_s: alert_after.as_secs(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_learns_no_secret_of_a_connection_string() {
        let of = |to| settings_of(b"cams/front/".into(), to, None, Duration::ZERO);
        assert_eq!(of(":s3,secret_access_key='a:b':bucket").remote, ":s3,...");
        assert_eq!(of("offsite:a,b").remote, "offsite:a,b");
        assert!(of("a:1").name.starts_with("cams-") && of("a:1").name != of("a:2").name);
    }
}

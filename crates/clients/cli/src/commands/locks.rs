//! `locks`: lists the locks that are held, and who waits for each.

use proto::v1::Lock;
use serde_json::json;

use crate::{
    cluster::connect::connect,
    input::settings::Settings,
    process::exit::Exit,
    terminal::{
        console::Console,
        text::{clean, span, table, timestamp},
    },
};
use client::{Error, WallTime};

pub async fn locks(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let locks = connect(settings).await?.list_locks().await?;

    if console.is_json() {
        for lock in &locks {
            let Lock { name, who, fence, lease_s, waiters, .. } = lock;
            let since = since(lock);
            console.object(&json!({"name": name, "holder": who, "since": since, "lease_s": lease_s, "fence": fence, "waiters": waiters}))?;
        }
    } else if locks.is_empty() {
        console.message("no lock is held");
    } else {
        let head = ["NAME", "STATE", "WHO", "SINCE", "LEASE", "FENCE"];
        console.data(table(head, locks.iter().flat_map(rows).collect()).as_bytes())?;
    }
    Ok(Exit::Done)
}

/// Returns a row for the holder, and then one for each waiter, in the order in which they get the lock.
fn rows(lock: &Lock) -> Vec<[String; 6]> {
    let unknown = || "-".to_owned();
    let name = clean(&lock.name);
    let since = since(lock).unwrap_or_else(unknown);
    let holder = [
        name.clone(),
        "held".into(),
        clean(&lock.who),
        since,
        span(lock.lease_s.into()),
        lock.fence.to_string(),
    ];
    let waiter = |who: &String| [name.clone(), "waiting".into(), clean(who), unknown(), unknown(), unknown()];
    std::iter::once(holder).chain(lock.waiters.iter().map(waiter)).collect()
}

/// When the lock was acquired, unless the leader's clock was never set.
fn since(lock: &Lock) -> Option<String> {
    let since = lock.since?;
    WallTime { ms: since.ms, is_certain: since.certain }.plausible_ms().map(timestamp)
}

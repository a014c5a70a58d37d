//! Blobs without an intact copy on any board: messages, and downloads that give up early.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use proto::v1::Reason;
use tokio::time::sleep;

use crate::{
    cluster::survey::{SURVEY_TIMEOUT, silent_members, survey_all},
    terminal::escape::escape,
};
use client::{Client, Error, Kind, Meta, Progress, Sink, view::ClusterView};

/// The advice about a lost blob if all boards answer.
pub const NEXT: &str = "upload it again, restore it from a backup (`rusty-kv restore DIR`), or delete it, also from the \
                        trash (`rusty-kv trash empty KEY`)";
/// How long to wait for the first byte before the boards are asked whether they have lost the blob.
const FIRST_BYTE_WAIT: Duration = Duration::from_secs(2);
/// If this much moves while the boards are asked, a missing answer may only be waiting behind other files.
const BUSY_MIN_BYTES: u64 = 32 << 10;

/// Describes a number of lost blobs, as in `2 files have no intact copy`.
pub fn counted(blobs: usize) -> String {
    match blobs {
        1 => "1 file has no intact copy".into(),
        blobs => format!("{blobs} files have no intact copy"),
    }
}

/// Writes a key's value to `sink`, but fails early if all boards are up and have lost the blob.
///
/// Otherwise it behaves as [`Client::download`], which keeps trying because a board may come back with the
/// blob. `notify` tells the user which boards the download waits for.
pub async fn download(
    client: &Client,
    key: &[u8],
    sink: &mut Sink<'_>,
    progress: Progress<'_>,
    notify: &(dyn Fn(&str) + Sync),
) -> Result<Option<Meta>, Error> {
    let has_begun = AtomicBool::new(false);
    let mut on_progress = |done, total| {
        has_begun.store(done > 0, Ordering::Relaxed);
        progress(done, total);
    };
    let result = tokio::select! {
        result = client.download(key, sink, &mut on_progress) => result,
        () = wait_until_lost(client, key, &has_begun, notify) => return Err(no_copy_error(&[])),
    };

    match result {
        Err(error) if error.reason == Reason::BlobMissing => match fetch_view(client).await {
            Some(view) => Err(no_copy_error(&silent_members(&view))),
            None => Err(error),
        },
        result => result,
    }
}

/// Returns once all boards answer and the key's blob is reported lost. Asks them only while no byte has
/// arrived, and calls `notify` at most once.
async fn wait_until_lost(
    client: &Client,
    key: &[u8],
    has_begun: &AtomicBool,
    notify: &(dyn Fn(&str) + Sync),
) {
    let mut is_reported = false;
    loop {
        sleep(FIRST_BYTE_WAIT).await;
        if has_begun.load(Ordering::Relaxed) {
            continue;
        }

        let moved_before = client.moved_bytes();
        let view = fetch_view(client).await;
        let is_link_busy = client.moved_bytes() >= moved_before + BUSY_MIN_BYTES;
        let Some(view) = view else {
            if !is_link_busy && !std::mem::replace(&mut is_reported, true) {
                notify("no node answers yet; waiting for one");
            }
            continue;
        };
        let silent = silent_members(&view);
        if silent.is_empty() && view.lost.iter().any(|lost| lost.keys.iter().any(|lost| lost == key)) {
            return;
        }

        // The first byte may have come while the boards were asked.
        if !silent.is_empty() && !is_reported && !is_link_busy && !has_begun.load(Ordering::Relaxed) {
            is_reported = true;
            let do_not = if silent.len() == 1 { "does not" } else { "do not" };
            notify(&format!(
                "nothing of {} has arrived yet; waiting for {}, which {do_not} answer",
                escape(key),
                silent.join(" and ")
            ));
        }
    }
}

/// Surveys the cluster; `None` if no answer lists any members.
async fn fetch_view(client: &Client) -> Option<ClusterView> {
    let survey = survey_all(client, SURVEY_TIMEOUT).await.ok()?;
    Some(ClusterView::of(&survey)).filter(|view| !view.members.is_empty())
}

/// Builds the error for a blob without a reachable copy. `silent` names the boards that do not answer.
fn no_copy_error(silent: &[&str]) -> Error {
    let (message, next) = match silent {
        [] => ("no board has an intact copy of this file", NEXT.into()),
        silent => {
            let next = format!("start {}, which may have one; otherwise {NEXT}", silent.join(" and "));
            ("no board that answers has an intact copy of this file", next)
        }
    };
    Error::new(Kind::NotExecuted, message, next).because(Reason::BlobMissing)
}

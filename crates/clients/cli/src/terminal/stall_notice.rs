//! Makes a progress bar that stands still say what it waits for.

use std::{
    thread,
    time::{Duration, Instant},
};

use indicatif::ProgressBar;
use transfer::wait_notice::{NOTICE_AFTER, with_notice};

use super::console::Console;

const CHECK_PERIOD: Duration = Duration::from_millis(250);

pub const CLUSTER: &str = "the cluster";
pub const DISK: &str = "the disk";
/// For a transfer that does not know which of its ends is slow.
pub const CLUSTER_OR_DISK: &str = "cluster or disk";

/// Puts a notice into the bar's prefix whenever the bar stands still, until it is finished or dropped.
/// `awaited` names what the command waits for. This uses a thread, because a disk may block the command's own.
pub(super) fn show_on(bar: &ProgressBar, awaited: impl Fn() -> &'static str + Send + 'static) {
    if bar.is_hidden() {
        return;
    }

    let weak_bar = bar.downgrade();
    let mut last_progress = (bar.position(), bar.message());
    let mut moved_at = Instant::now();
    thread::spawn(move || {
        loop {
            thread::sleep(CHECK_PERIOD);
            let Some(bar) = weak_bar.upgrade().filter(|bar| !bar.is_finished()) else { return };

            let progress = (bar.position(), bar.message());
            if progress != last_progress {
                last_progress = progress;
                moved_at = Instant::now();
            }

            let is_stalled = moved_at.elapsed() >= NOTICE_AFTER;
            let notice = if is_stalled { format!("waiting for {}: ", awaited()) } else { String::new() };
            if notice != bar.prefix() {
                // The rate and the time left no longer hold.
                bar.reset_eta();
                bar.set_prefix(notice);
            }
        }
    });
}

/// Awaits the requests that precede a bar. If they take long, a user who would see the bar gets a message.
pub async fn before_bar<T>(console: &Console, requests: impl Future<Output = T>) -> T {
    let notify = |text: &str| {
        if console.shows_progress() {
            console.message(text);
        }
    };
    with_notice(requests, notify).await
}

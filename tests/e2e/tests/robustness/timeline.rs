//! A history as text: one line for each event that helps to explain a failure.

use std::time::{Duration, SystemTime};

use e2e::web::utc;

use super::history::{History, Source};
use super::workload::CAMERAS;

const GAP_SHOWN: Duration = Duration::from_secs(8);
const LINE_CHARS_MAX: usize = 300;

/// Formats the events. Each line has the seconds since `began`, and the time in UTC, as in the nodes' logs.
pub fn timeline(history: &History, began: SystemTime) -> String {
    let mut events = history.notes.clone();
    events.extend(history.heartbeats.iter().map(|at| (*at, "heartbeat".into())));
    for sent in &history.notifications {
        let state = if sent.is_firing { "firing" } else { "resolved" };
        let remark = if sent.is_unrecorded { " (unrecorded)" } else { "" };
        events.push((sent.at, format!("webhook: {} {} {state}{remark}", sent.alert, sent.subject)));
    }

    for camera in CAMERAS {
        let gaps = history.gaps(|source| source == camera.source());
        for gap in gaps.into_iter().filter(|gap| gap.length() > GAP_SHOWN) {
            let error = history.last_error(camera.source(), gap);
            events.push((gap.from, format!("GAP   {} {gap}: {error}", camera.protocol)));
        }
    }

    events.sort_by_key(|(at, _)| *at);
    let line = |(at, text): (Duration, String)| {
        let text: String = text.trim().replace('\n', " ").chars().take(LINE_CHARS_MAX).collect();
        format!("{:>4} s  {}  {text}\n", at.as_secs(), &utc(began + at)["YYYY-MM-DDT".len()..])
    };
    events.into_iter().map(line).collect()
}

/// Returns one line that says how much the checks had to judge.
pub fn summary(history: &History) -> String {
    let pictures = || history.uploads.iter().filter(|upload| matches!(upload.source, Source::Camera(_)));
    let left = history.listings.last().map_or(0, |listing| listing.files.len());
    format!(
        "{} faults in {} s, of which {} s with a majority free of faults; {} of {} pictures stored, {left} files left, \
         {} reads, {} notifications",
        history.faults.len(),
        history.observed.length().as_secs(),
        super::checks::calm_spans(history).iter().map(|span| span.length()).sum::<Duration>().as_secs(),
        pictures().filter(|upload| upload.error.is_none()).count(),
        pictures().count(),
        history.reads.len(),
        history.notifications.len(),
    )
}

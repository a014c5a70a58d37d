//! The four checks: pure functions from a history to the ways in which it violates them.

mod alerted;
mod files;
mod gaps;
pub mod recovery;

pub use gaps::calm_spans;

use super::history::History;

/// The report lists at most this many violations of each check.
const VIOLATIONS_LISTED: usize = 6;

type Check = fn(&History) -> Vec<String>;

const CHECKS: [(&str, Check); 4] = [
    ("1, files", files::check),
    ("2, gaps", gaps::check),
    ("3, alerts", alerted::check),
    ("4, recovery", recovery::check),
];

pub fn violations(history: &History) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, check) in CHECKS {
        let mut found = check(history);
        if found.len() > VIOLATIONS_LISTED {
            let more = found.split_off(VIOLATIONS_LISTED).len();
            found.push(format!("and {more} more"));
        }
        lines.extend(found.iter().map(|violation| format!("check {name}: {violation}")));
    }
    lines
}

/// Builds histories for the checks' own tests. Times are in seconds.
#[cfg(test)]
mod examples {
    use std::ops::Range;

    use crate::robustness::history::{History, Notification, Source, Span, Time, Upload};
    use crate::robustness::workload::CAMERAS;

    pub fn span(from: u64, to: u64) -> Span {
        Span { from: Time::from_secs(from), to: Time::from_secs(to) }
    }

    pub fn upload(file: u64, source: Source, at: u64) -> Upload {
        Upload { file, bytes: 1, source, span: span(at, at), error: None }
    }

    /// 600 s in which each camera stores a picture a second, except during the outage.
    pub fn with_outage(outage: Range<u64>) -> History {
        let times = (0..=600).filter(|at| !outage.contains(at));
        let uploads = times.flat_map(|at| CAMERAS.map(|camera| upload(at, camera.source(), at))).collect();
        History { observed: span(0, 600), uploads, ..History::default() }
    }

    pub fn notification(at: u64, alert: &str, is_firing: bool, is_critical: bool) -> Notification {
        let (at, alert, subject) = (Time::from_secs(at), alert.into(), "node1".into());
        Notification { at, alert, subject, is_firing, is_critical, is_unrecorded: false }
    }
}

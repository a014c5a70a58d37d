//! What a run did and what it observed from outside. The checks see nothing else.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use super::status::Status;

/// The time since the run began.
pub type Time = Duration;
/// The number in a file's name. It stays when the file is moved.
pub type FileId = u64;

/// The events of a run. Faults are listed in the order in which they began, and other events as they ended.
#[derive(Debug, Default)]
pub struct History {
    /// The time during which the cameras were on.
    pub observed: Span,
    pub faults: Vec<FaultSpan>,
    pub uploads: Vec<Upload>,
    /// The files that the user tried to delete.
    pub deleted: BTreeSet<FileId>,
    /// When the user moved files within the cameras' bucket.
    pub moves: Vec<Span>,
    pub listings: Vec<Listing>,
    pub reads: Vec<Read>,
    /// What is wrong with the web page at the end.
    pub page_errors: Vec<String>,
    pub notifications: Vec<Notification>,
    pub heartbeats: Vec<Time>,
    /// The latest status while the cameras were on, and when it was asked for.
    pub status: (Time, Status),
    /// The status after the cameras were switched off.
    pub final_status: Status,
    /// Remarks for the timeline, which no check reads.
    pub notes: Vec<(Time, String)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Span {
    pub from: Time,
    pub to: Time,
}

#[derive(Debug)]
pub struct FaultSpan {
    pub board: usize,
    /// Ends at `Time::MAX` while the fault lasts.
    pub span: Span,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Source {
    Camera(&'static str),
    /// A picture that was stored in a camera's folder before the cameras were switched on.
    OldPicture(&'static str),
    /// A camera's clip, which arrives slowly.
    Video,
    Album,
    SmallValue,
}

#[derive(Debug)]
pub struct Upload {
    pub file: FileId,
    pub bytes: u64,
    pub source: Source,
    pub span: Span,
    /// `None` if the upload was acknowledged.
    pub error: Option<String>,
}

/// A listing of all files of all buckets. Its pages may be from different moments.
#[derive(Debug)]
pub struct Listing {
    pub span: Span,
    pub files: BTreeSet<FileId>,
}

#[derive(Debug)]
pub struct Read {
    pub file: FileId,
    pub at: Time,
    pub host: String,
    pub result: ReadResult,
}

#[derive(Debug, PartialEq)]
pub enum ReadResult {
    Intact,
    WrongBytes,
    Failed(String),
}

#[derive(Debug)]
pub struct Notification {
    pub at: Time,
    pub alert: String,
    pub subject: String,
    pub is_firing: bool,
    pub is_critical: bool,
    /// Whether the message says that no `resolved` may follow, because its sender could not record it.
    pub is_unrecorded: bool,
}

impl Span {
    pub fn length(self) -> Duration {
        self.to.saturating_sub(self.from)
    }

    pub fn overlap(self, other: Span) -> Option<Span> {
        Some(Span { from: self.from.max(other.from), to: self.to.min(other.to) }).filter(|s| s.from <= s.to)
    }
}

impl std::fmt::Display for Span {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        write!(f, "from {} s to {} s", self.from.as_secs(), self.to.as_secs())
    }
}

impl History {
    /// The times between the acknowledged uploads of these sources, including before the first and after the last.
    pub fn gaps(&self, counts: impl Fn(Source) -> bool) -> Vec<Span> {
        let stored = self.uploads.iter().filter(|upload| upload.error.is_none() && counts(upload.source));
        let Span { from, to } = self.observed;
        let mut times: Vec<Time> = stored.map(|upload| upload.span.to.clamp(from, to)).collect();
        times.extend([from, to]);
        times.sort_unstable();
        times.windows(2).map(|pair| Span { from: pair[0], to: pair[1] }).collect()
    }

    /// The error of the last upload that failed entirely within this time.
    pub fn last_error(&self, source: Source, span: Span) -> &str {
        let is_within = |upload: &&Upload| upload.span.overlap(span) == Some(upload.span);
        let uploads = self.uploads.iter().rev().filter(|upload| upload.source == source).filter(is_within);
        uploads.filter_map(|upload| upload.error.as_deref()).next().unwrap_or("no upload failed")
    }

    /// Each `firing` message, with the time until it was resolved, or else until `Time::MAX`.
    pub fn announced(&self) -> impl Iterator<Item = (&Notification, Span)> {
        self.notifications.iter().enumerate().filter(|(_, sent)| sent.is_firing).map(|(index, sent)| {
            let resolves =
                |n: &&Notification| !n.is_firing && (&n.alert, &n.subject) == (&sent.alert, &sent.subject);
            let to = self.notifications[index..].iter().find(resolves).map_or(Time::MAX, |end| end.at);
            (sent, Span { from: sent.at, to })
        })
    }
}

/// The history and the clock that all threads of a run share.
pub struct Recorder {
    pub began: SystemTime,
    start: Instant,
    history: Mutex<History>,
    is_stopped: AtomicBool,
}

impl Recorder {
    pub fn start() -> Recorder {
        let (history, is_stopped) = Default::default();
        Recorder { began: SystemTime::now(), start: Instant::now(), history, is_stopped }
    }

    pub fn now(&self) -> Time {
        self.start.elapsed()
    }

    pub fn since(&self, from: Time) -> Span {
        Span { from, to: self.now() }
    }

    /// Locks the history. This works after a panic too, because the timeline is needed most then.
    pub fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn note(&self, text: String) {
        self.history().notes.push((self.now(), text));
    }

    /// Tells the threads of the workload to end.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    pub fn is_running(&self) -> bool {
        !self.is_stopped.load(Ordering::Relaxed)
    }

    /// Repeats `work` until the run is stopped.
    pub fn every(&self, period: Duration, mut work: impl FnMut()) {
        while self.is_running() {
            let next = self.now() + period;
            work();
            std::thread::sleep(next.saturating_sub(self.now()));
        }
    }
}

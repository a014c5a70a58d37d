//! Runs the command at fixed intervals of the monotonic clock, and adds its pictures to the spool.
//!
//! It never waits for the cluster. Runs do not overlap, and those that were missed are not made up for.

use std::time::{Duration, Instant};

use rules::{jpeg, names};
use tokio::time::{MissedTickBehavior, interval};

use super::{
    args::Capture,
    command::{self, CommandOutcome},
    log_throttle::LogThrottle,
    picture::Picture,
    spool::Spool,
};
use crate::{
    commands::lock::signals::Signals,
    terminal::{
        console::Console,
        escape::escape,
        text::{counted, size, timestamp},
    },
};
use client::{Error, Kind};

/// The bounds of the default for `--kill-after`.
const KILL_AFTER_MIN: Duration = Duration::from_secs(10);
const KILL_AFTER_MAX: Duration = Duration::from_secs(60);

pub struct Schedule<'a> {
    args: &'a Capture,
    spool: &'a Spool,
    console: &'a Console,
    /// Throttles the reports of failed runs.
    failing: LogThrottle,
    /// Throttles the warnings about JPEGs without an end marker.
    truncated: LogThrottle,
    /// Whether the command has printed any picture that did not look truncated.
    has_seen_complete: bool,
    /// Throttles the reports of dropped pictures.
    dropping: LogThrottle,
    /// Whether the one warning about an unknown picture format has been printed.
    is_format_reported: bool,
    /// How many pictures were dropped because the spool or its memory was full.
    pub dropped: u64,
}

impl<'a> Schedule<'a> {
    pub fn new(args: &'a Capture, spool: &'a Spool, console: &'a Console) -> Self {
        Schedule {
            args,
            spool,
            console,
            failing: LogThrottle::default(),
            truncated: LogThrottle::default(),
            has_seen_complete: false,
            dropping: LogThrottle::default(),
            is_format_reported: false,
            dropped: 0,
        }
    }

    /// Runs the command at each interval until this program is asked to stop. Fails only if the command
    /// cannot start the first time.
    pub async fn run(&mut self, signals: &mut Signals) -> Result<(), Error> {
        let Capture { every, kill_after, command: words, .. } = self.args;
        let limit = kill_after.unwrap_or((*every).clamp(KILL_AFTER_MIN, KILL_AFTER_MAX));
        let mut ticks = interval(*every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);

        let mut is_first = true;
        loop {
            tokio::select! {
                biased;
                _ = signals.interrupted() => return Ok(()),
                _ = ticks.tick() => {}
            }

            match command::run(words, limit, signals).await {
                Ok(CommandOutcome::Picture(picture)) => self.add_to_spool(picture).await,
                Ok(CommandOutcome::Failed { what, stderr }) => self.report_failure(&what, stderr),
                Ok(CommandOutcome::Interrupted) => return Ok(()),
                Err(error) if is_first => {
                    let mut error = Error::file(format!("cannot run {}", self.program_name()), error);
                    if words[0].as_encoded_bytes().contains(&b' ') {
                        error.next = "remove the quotes around the command, or put `sh -c` before it".into();
                    }
                    return Err(error);
                }
                Err(error) => self.report_failure(&format!("cannot be run: {error}"), String::new()),
            }
            is_first = false;
        }
    }

    /// Returns the program's name for messages, without the arguments, which may be passwords. The name is
    /// cut at the first space, because a whole command line may have been quoted by mistake.
    fn program_name(&self) -> String {
        let first = self.args.command[0].as_encoded_bytes();
        match first.iter().position(u8::is_ascii_whitespace) {
            Some(end) => format!("'{} ...'", escape(&first[..end])),
            None => escape(first),
        }
    }

    /// Reports a failed run, unless it is throttled. `what` continues the sentence "the command ...".
    fn report_failure(&mut self, what: &str, stderr: String) {
        if self.failing.should_report(what, Instant::now()) {
            let times = match self.failing.count {
                1 => String::new(),
                count => format!(" ({count} failures in a row)"),
            };
            let message = format!("{} {what}; nothing was stored{times}", self.program_name());
            self.console.fail(&Error::new(Kind::File, message, stderr));
        }
    }

    /// Warns if a JPEG lacks its end marker. A camera that never writes the marker gets only one warning.
    fn warn_if_truncated(&mut self, picture: &Picture) {
        if !jpeg::lacks_end(&picture.bytes) {
            self.has_seen_complete = true;
        } else if self.truncated.should_report("", Instant::now())
            && (self.has_seen_complete || self.truncated.count == 1)
        {
            let name = self.program_name();
            let count = self.truncated.count;
            self.console.warn(&format!(
                "rusty-kv: {name} printed a JPEG without its end marker, which may be truncated ({count} so far); \
                 storing it anyway"
            ));
        }
    }

    /// Adds a picture to the spool. Reports an unexpected format, and any pictures that were dropped for it.
    async fn add_to_spool(&mut self, picture: Picture) {
        if self.failing.end() {
            self.console.message(&format!("{} works again", self.program_name()));
        }

        let is_unknown = names::extension(&picture.bytes) == names::UNKNOWN_EXTENSION;
        if is_unknown && !self.is_format_reported {
            self.is_format_reported = true;
            let name = self.program_name();
            self.console
                .warn(&format!("rusty-kv: {name} printed no JPEG, PNG, GIF or WebP; storing it as .bin"));
        }
        self.warn_if_truncated(&picture);

        let dropped = self.spool.add(picture).await;
        let Some(newest) = dropped.times_ms.last() else { return };
        self.dropped += dropped.times_ms.len() as u64;

        let full = if dropped.is_from_memory {
            "the memory for pictures is full".into()
        } else {
            let limit = self.args.spool_max.map(|bytes| format!(" (--spool-max {})", size(bytes)));
            format!("the spool {} is full{}", self.spool.dir.display(), limit.unwrap_or_default())
        };
        if self.dropping.should_report(&full, Instant::now()) {
            let count = counted(self.dropped, "picture");
            let time = timestamp(*newest);
            let message = format!("{full}, and drops its oldest pictures: {count} so far, up to {time}");
            self.console.fail(&Error::new(Kind::File, message, ""));
        }
    }
}

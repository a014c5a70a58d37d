//! Logs why clients are rejected: a camera shows its replies to nobody.
//!
//! The log grows by a bounded number of lines a minute, and one noisy address does not silence the others.

use std::{net::IpAddr, sync::Mutex, time::Duration};

use tokio::time::Instant;

use crate::error::FtpError;

/// The same rejection is logged once in this time, however often its client tries.
const PERIOD: Duration = Duration::from_secs(60);
/// The most lines that are logged in one `PERIOD`.
const LINES_MAX: usize = 64;
const LINES_PER_ADDRESS_MAX: usize = 16;
const PATH_MAX_CHARS: usize = 200;

/// The rate-limited log of rejections, which all connections share.
#[derive(Default)]
pub struct RejectionLog(Mutex<RecentRejections>);

/// A rejected command and its sender. Unknown fields are empty.
pub struct RejectedCommand<'a> {
    pub from: IpAddr,
    pub access_key: &'a str,
    pub verb: &'a str,
    pub path: &'a str,
}

impl RejectionLog {
    /// Logs a rejection, unless it repeats a recent one or the limit on lines is reached.
    pub fn log(&self, context: &RejectedCommand<'_>, error: &FtpError) {
        let &RejectedCommand { from, access_key, verb, path } = context;
        // Repeats are recognized without the path, because a camera uses a new one for each picture.
        let kind = format!("{access_key} {verb} {}", error.why);
        let Some(omitted) = self.0.lock().unwrap().admit(from, kind, Instant::now()) else { return };

        let path: String = path.chars().take(PATH_MAX_CHARS).flat_map(char::escape_debug).collect();
        let command = format!("{verb} {path}");
        log::warn!(
            access_key, address:% = from, command = command.trim(), reply = error.code, reason:% = error.why, omitted;
            "an FTP client failed"
        );
    }
}

#[derive(Default)]
struct RecentRejections {
    /// The client, the kind of rejection and the time of each line that was logged in the last `PERIOD`.
    lines: Vec<(IpAddr, String, Instant)>,
    /// How many rejections were omitted since the last line.
    omitted: u64,
}

impl RecentRejections {
    /// Records a rejection. Returns `None` if it must not be logged, or else the number of rejections omitted
    /// since the last line.
    fn admit(&mut self, from: IpAddr, kind: String, now: Instant) -> Option<u64> {
        self.lines.retain(|(.., at)| now - *at < PERIOD);

        let lines_of_address = || self.lines.iter().filter(|(address, ..)| *address == from);
        let is_full = self.lines.len() >= LINES_MAX || lines_of_address().count() >= LINES_PER_ADDRESS_MAX;
        if is_full || lines_of_address().any(|(_, logged, _)| *logged == kind) {
            self.omitted += 1;
            return None;
        }

        self.lines.push((from, kind, now));
        Some(std::mem::take(&mut self.omitted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(last: u8) -> IpAddr {
        IpAddr::from([127, 0, 0, last])
    }

    #[test]
    fn repeated_rejection_is_logged_once_a_period() {
        let mut recent = RecentRejections::default();
        let now = Instant::now();
        let mut admit =
            |last, ms| recent.admit(address(last), "full".into(), now + Duration::from_millis(ms));
        assert_eq!([admit(1, 0), admit(2, 0), admit(1, 1), admit(1, 2)], [Some(0), Some(0), None, None]);
        assert_eq!(admit(1, PERIOD.as_millis() as u64), Some(2));
    }

    #[test]
    fn flood_is_bounded_and_leaves_lines_for_others() {
        let mut recent = RecentRejections::default();
        let now = Instant::now();
        let flood =
            |last| (0..100).filter_map(|kind| recent.admit(address(last), kind.to_string(), now)).count();
        let lines: Vec<usize> = (1..=9).map(flood).collect();
        assert_eq!(lines[..2], [LINES_PER_ADDRESS_MAX; 2]);
        assert_eq!(lines.iter().sum::<usize>(), LINES_MAX);
    }
}

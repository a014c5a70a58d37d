//! Decides how much of the log is kept after it has been applied. To *cut* the log is to drop its oldest
//! entries; its *mark* is the position just before the first entry that remains.
//!
//! A peer that was off for an evening can catch up from the log alone, as long as the log still has what the
//! peer missed. Otherwise the whole state has to be sent. So the log keeps a certain number of bytes and
//! entries that the state no longer needs. It is cut in steps, because each cut begins with a flush of the
//! state.

use std::collections::VecDeque;

use raft::Index;

/// Limits on the applied entries that the log keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogLimits {
    pub bytes: u64,
    pub entries: u64,
}

/// The log is cut back to its limit once it exceeds the limit by one part in this many.
const STEP_DIVISOR: u64 = 8;
/// How many positions are remembered. The log is cut only at one of them.
const SAMPLES_MAX: usize = 64;
/// How many of these positions lie in the part of the log that was found at start.
const SAMPLES_AT_START: u64 = 16;

impl Default for LogLimits {
    fn default() -> LogLimits {
        LogLimits { bytes: 256 << 20, entries: 1 << 20 }
    }
}

/// Tracks what is applied and decides where to cut the log.
#[derive(Clone, Debug)]
pub struct LogRetention {
    keep: LogLimits,
    /// Bytes applied in this run of the process, plus the size of the log at its start.
    bytes: u64,
    applied: Index,
    mark: Index,
    /// The positions at which the log can be cut, as `(index, bytes up to it)`, in ascending order.
    samples: VecDeque<(Index, u64)>,
}

impl LogRetention {
    pub fn new(keep: LogLimits, mark: Index, applied: Index) -> LogRetention {
        LogRetention { keep, bytes: 0, applied, mark, samples: VecDeque::from([(applied, 0)]) }
    }

    /// Sets the size of the log when it was opened, which is assumed to be spread evenly over its entries.
    /// Without it, a board that is unplugged every evening would never apply enough in one run for anything
    /// to be cut.
    pub fn set_initial_bytes(&mut self, bytes: u64) {
        let entries = self.applied - self.mark;
        let part = |total: u64, number: u64| {
            u64::try_from(u128::from(total) * u128::from(number) / u128::from(SAMPLES_AT_START))
                .expect("a part")
        };

        self.bytes = bytes;
        self.samples = (0..=SAMPLES_AT_START)
            .map(|number| (self.mark + part(entries, number), part(bytes, number)))
            .collect();
    }

    /// Records that another `bytes` of entries were applied, up to `index`.
    pub fn applied(&mut self, index: Index, bytes: usize) {
        self.bytes += bytes as u64;
        self.applied = index;

        let (sampled_index, sampled_bytes) = self.samples.back().copied().unwrap_or((0, 0));
        let bytes_step = self.keep.bytes / STEP_DIVISOR;
        let entries_step = self.keep.entries / STEP_DIVISOR;
        if self.bytes - sampled_bytes >= bytes_step || index - sampled_index >= entries_step {
            self.samples.push_back((index, self.bytes));
            if self.samples.len() > SAMPLES_MAX {
                self.samples.pop_front();
            }
        }
    }

    /// Returns the newest sampled index up to which the limits allow a cut; `None` if there is none after the
    /// mark.
    pub fn target(&self) -> Option<Index> {
        let is_dispensable = |(index, bytes): &&(Index, u64)| {
            self.bytes - bytes >= self.keep.bytes || self.applied - index >= self.keep.entries
        };
        let target = self.samples.iter().rev().find(is_dispensable).map(|(index, _)| *index);
        target.filter(|index| *index > self.mark)
    }

    /// Records that the log was cut at `mark`.
    pub fn cut(&mut self, mark: Index) {
        self.mark = mark;
        while self.samples.len() > 1 && self.samples[0].0 < mark {
            self.samples.pop_front();
        }
    }

    /// Starts over after a snapshot has replaced everything up to `mark`.
    pub fn restart_at(&mut self, mark: Index) {
        *self = LogRetention::new(self.keep, mark, mark);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_keeps_its_bound_and_at_most_a_step_more() {
        let mut retention = LogRetention::new(LogLimits { bytes: 8_000, entries: u64::MAX }, 0, 0);
        let mut mark = 0;

        for index in 1..=1_000 {
            retention.applied(index, 100);
            if let Some(target) = retention.target() {
                assert!(index - target >= 80, "{index} {target}");
                retention.cut(target);
                mark = target;
            }
            assert!(index - mark <= 80 + 2 * 10, "{index} {mark}");
        }

        assert!(mark > 800);
    }

    #[test]
    fn small_entries_are_bounded_by_their_number() {
        let mut retention = LogRetention::new(LogLimits { bytes: u64::MAX, entries: 80 }, 0, 0);
        for index in 1..=100 {
            retention.applied(index, 0);
        }
        assert_eq!(retention.target(), Some(20));
    }

    #[test]
    fn a_log_is_bounded_though_no_run_reaches_the_bound() {
        let (mut mark, mut applied) = (0, 0);
        for _ in 0..100 {
            let mut retention =
                LogRetention::new(LogLimits { bytes: 8_000, entries: u64::MAX }, mark, applied);
            retention.set_initial_bytes((applied - mark) * 100);

            for _ in 0..20 {
                applied += 1;
                retention.applied(applied, 100);
                if let Some(target) = retention.target() {
                    assert!(applied - target >= 80, "{applied} {target}");
                    retention.cut(target);
                    mark = target;
                }
            }
            assert!(applied - mark <= 80 + 2 * 10, "{applied} {mark}");
        }
    }

    #[test]
    fn what_was_there_at_the_start_goes_first() {
        let mut retention = LogRetention::new(LogLimits { bytes: 1_000, entries: u64::MAX }, 5, 500);
        assert_eq!(retention.target(), None);
        retention.applied(501, 1_000);
        assert_eq!(retention.target(), Some(500));
        retention.cut(500);
        assert_eq!(retention.target(), None);
    }
}

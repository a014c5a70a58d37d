//! Chooses the backups that outlive `keep` because they have files which were deleted or overwritten later.
//!
//! Such a backup is *archived*: it is [trimmed](crate::trim) of its buckets with deletion rules, and its
//! manifest says so. A file is *lasting* if it has no time to live, and its bucket has no deletion rule.
//!
//! Each recent week and month keeps its oldest backup with a lasting file that the next one lacks. The older
//! backups of that period have lost nothing, so this one has every lasting file of the period's first backup.
//!
//! An archived backup is no successor, and is never compared for protection. So it changes neither which
//! backups are protected nor which of the others expire.

use time::{Date, UtcDateTime, format_description::well_known::Rfc3339};

use super::{BackupSummary, KEEP_DEFAULT, Policy};
use crate::repository::ManifestName;

/// How many calendar weeks each keep a backup.
const ARCHIVE_WEEKS: i32 = 5;
/// How many calendar months each keep a backup.
const ARCHIVE_MONTHS: i32 = 12;

/// A unit of the calendar in UTC. Weeks begin on Monday.
#[derive(Clone, Copy)]
enum Period {
    Week,
    Month,
}

impl Period {
    /// Returns the serial number of the week or month that has this date.
    fn number(self, date: Date) -> i32 {
        match self {
            // Julian day 0 was a Monday.
            Period::Week => date.to_julian_day().div_euclid(7),
            Period::Month => 12 * date.year() + i32::from(u8::from(date.month())),
        }
    }

    /// Whether `date` is in one of the periods that keep a backup, counted back from `end`, or is later.
    fn is_recent(self, date: Date, end: Date) -> bool {
        let count = match self {
            Period::Week => ARCHIVE_WEEKS,
            Period::Month => ARCHIVE_MONTHS,
        };
        self.number(end) - self.number(date) < count
    }
}

impl Policy {
    /// Returns those of the `expired` backups that are to be archived or to stay so, oldest first.
    /// `has_own_file` says whether the first backup has a lasting file that the second one lacks.
    pub fn to_archive<'a>(
        &self,
        backups: &'a [BackupSummary],
        expired: &[ManifestName],
        has_own_file: impl Fn(&ManifestName, &ManifestName) -> bool,
    ) -> Vec<&'a BackupSummary> {
        let mut chosen: Vec<&BackupSummary> = Vec::new();
        for (at, backup) in backups.iter().enumerate() {
            if !expired.contains(&backup.name) || !self.may_archive(backup) {
                continue;
            }
            let newer = || backups[at + 1..].iter().filter(|newer| newer.can_stand_in_for(backup));
            let (Some(date), Some(next)) = (date_of(backup), newer().next()) else { continue };

            // Periods are counted back from the earliest date of the newest backups, so that a clock which
            // jumps ahead for a few nights deletes nothing.
            let end = newer().rev().take(KEEP_DEFAULT as usize).filter_map(date_of).min().unwrap_or(date);
            let is_taken = |period: Period| {
                let older = chosen.iter().copied().filter(|older| older.can_stand_in_for(backup));
                older.filter_map(date_of).any(|older| period.number(older) == period.number(date))
            };
            let has_place = [Period::Week, Period::Month]
                .into_iter()
                .any(|period| period.is_recent(date, end) && !is_taken(period));

            if has_place && has_own_file(&backup.name, &next.name) {
                chosen.push(backup);
            }
        }
        chosen
    }

    /// Whether the backup may be archived. Whoever releases one, or keeps fewer than the default, wants old
    /// files deleted.
    fn may_archive(&self, backup: &BackupSummary) -> bool {
        self.keep_for(&backup.prefix).is_some_and(|keep| keep >= KEEP_DEFAULT)
            && !self.released.contains(&backup.name.file)
            && !backup.is_stale
    }
}

fn date_of(backup: &BackupSummary) -> Option<Date> {
    UtcDateTime::parse(&backup.time, &Rfc3339).ok().map(UtcDateTime::date)
}

#[cfg(test)]
mod tests;

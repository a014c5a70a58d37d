//! Tests which backups are archived, on examples and on random histories without a disk.

use std::collections::BTreeSet;

use transfer::text::timestamp;

use super::*;
use crate::{loss::FolderLoss, retention::SuccessorDiff};

/// Monday, 2027-02-01, in days since 1970.
const FIRST_DAY: u64 = 20_850;
const DAY_MS: u64 = 86_400_000;

/// A backup directory whose files are numbers.
struct Directory {
    policy: Policy,
    backups: Vec<BackupSummary>,
    /// The files of every backup that was ever made, by its number.
    files: Vec<BTreeSet<u64>>,
    /// Whether expired backups are offered to `to_archive`.
    archives: bool,
}

impl Directory {
    fn new(keep: u32) -> Directory {
        let policy = Policy { keep: Some(keep), ..Policy::default() };
        Directory { policy, backups: Vec::new(), files: Vec::new(), archives: true }
    }

    /// Adds a backup, `day` days after `FIRST_DAY`, and prunes. Losing three files at once protects a backup.
    fn back_up(&mut self, day: u64, files: &BTreeSet<u64>) {
        let number = self.files.len() as u64;
        self.files.push(files.clone());
        self.backups.push(BackupSummary {
            name: ManifestName { number, file: number.to_string() },
            cluster: "home".into(),
            cluster_id: "own".into(),
            prefix: Vec::new(),
            time: timestamp((FIRST_DAY + day) * DAY_MS),
            keys: 100,
            bytes: 0,
            is_complete: true,
            is_stale: false,
            trimmed: Vec::new(),
            is_archived: false,
        });

        let lost = |old: &ManifestName, next: &ManifestName| {
            self.files[old.number as usize].difference(&self.files[next.number as usize]).count() as u64
        };
        let names: Vec<_> = self.backups.iter().map(|backup| backup.name.clone()).collect();
        self.policy.update(&self.backups, &names, |old, next| {
            let loss = FolderLoss { files: lost(old, next), ..FolderLoss::default() };
            Some(SuccessorDiff {
                losses: Vec::from_iter((loss.files >= 3).then_some(loss)),
                ..Default::default()
            })
        });

        let expired = self.policy.expired(&self.backups, "own", None);
        let chosen =
            self.policy.to_archive(&self.backups, &expired, |old, next| self.archives && lost(old, next) > 0);
        let chosen: Vec<_> = chosen.into_iter().map(|backup| backup.name.clone()).collect();
        self.backups.retain(|backup| !expired.contains(&backup.name) || chosen.contains(&backup.name));
        for backup in
            self.backups.iter_mut().filter(|backup| !backup.is_archived && chosen.contains(&backup.name))
        {
            backup.is_archived = true;
            backup.name.file.push_str("-archived");
        }
    }

    /// Makes a backup on each of these days. Each has one file that no other day has.
    fn change_daily(&mut self, days: impl IntoIterator<Item = u64>) {
        days.into_iter().for_each(|day| self.back_up(day, &[day].into()));
    }

    fn numbers(&self, is_archived: bool) -> Vec<u64> {
        let backups = self.backups.iter().filter(|backup| backup.is_archived == is_archived);
        backups.map(|backup| backup.name.number).collect()
    }

    fn has_file(&self, file: u64) -> bool {
        self.backups.iter().any(|backup| self.files[backup.name.number as usize].contains(&file))
    }
}

#[test]
fn five_weeks_and_twelve_months_keep_their_first_backup() {
    let mut directory = Directory::new(7);
    // The seventh newest backup is from Sunday, 2028-01-30.
    directory.change_daily(0..=369);
    let months = [0, 28, 59, 89, 120, 150, 181, 212, 242, 273, 303];
    assert_eq!(directory.numbers(true), [&months[..], &[329, 334, 336, 343, 350, 357]].concat());

    // Then from Tuesday, 2028-02-01.
    directory.change_daily(370..=371);
    assert_eq!(directory.numbers(true), [&months[1..], &[334, 336, 343, 350, 357, 364]].concat());
}

#[test]
fn fewer_than_seven_backups_have_no_archive() {
    let mut directory = Directory::new(7);
    directory.change_daily(0..20);
    assert_eq!(directory.numbers(true), [0, 7]);

    directory.policy.set_keep(6, b"");
    directory.change_daily(20..21);
    assert_eq!((directory.numbers(true).len(), directory.backups.len()), (0, 6));
}

#[test]
fn clock_that_is_wrong_for_six_nights_costs_no_archived_backup() {
    let mut directory = Directory::new(7);
    directory.change_daily((0..20).chain(9_000..9_006).chain(26..40));
    assert!(directory.numbers(true).starts_with(&[0, 7, 14]));
}

#[test]
fn released_and_stale_backups_are_not_archived() {
    let mut directory = Directory::new(7);
    directory.change_daily(0..8);
    assert!(directory.policy.release(&directory.backups[0]));
    directory.backups[1].is_stale = true;
    directory.change_daily(8..10);
    assert_eq!(directory.numbers(true), [2]);
}

#[test]
fn incomplete_backup_does_not_take_the_place_of_a_complete_one() {
    let mut directory = Directory::new(7);
    directory.change_daily(0..1);
    directory.backups[0].is_complete = false;
    directory.change_daily(1..12);
    assert_eq!(directory.numbers(true), [0, 1]);
}

#[test]
fn lost_policy_protects_no_archived_backup() {
    let mut directory = Directory::new(7);
    directory.change_daily(0..20);
    assert_eq!(Policy::recover(None, &directory.backups, |_, _| 1).protected.len(), 0);
}

/// Simulates backups of random uploads and deletions for over a year, with some nights missed.
fn check_history(seed: u64) {
    let mut random = fastrand::Rng::with_seed(seed);
    let keep = random.u32(7..=10);
    let deletion_odds = [2, 5, 40][random.usize(..3)];
    let mut directory = Directory::new(keep);
    let mut plain = Directory { archives: false, ..Directory::new(keep) };
    let mut files: BTreeSet<u64> = (1_000..1_050).collect();
    // The day, the week and the month of each backup.
    let mut history: Vec<(u64, u64, String)> = Vec::new();

    // Each deleted file that must stay, and until which day.
    let mut promises = Vec::new();

    let mut day = 0;
    while day < 420 {
        day += if random.u8(..40) == 0 { random.u64(2..30) } else { 1 };
        files.insert(day);
        while random.u8(..deletion_odds) == 0 && !files.is_empty() {
            let file = *files.iter().nth_back(random.usize(..files.len().min(40))).unwrap();
            files.remove(&file);
        }
        history.push((day, day / 7, timestamp((FIRST_DAY + day) * DAY_MS)[..7].into()));
        directory.back_up(day, &files);
        plain.back_up(day, &files);

        let context = format!("seed {seed}, day {day}");
        assert_eq!(directory.numbers(false), plain.numbers(false), "{context}: other backups are affected");
        assert_eq!(directory.policy.protected, plain.policy.protected, "{context}");

        let archived = directory.numbers(true);
        let seventh_day = history[history.len().saturating_sub(7)].0;
        assert!(archived.len() <= 17, "{context}: {archived:?}");
        assert!(archived.iter().all(|&number| history[number as usize].0 + 366 > seventh_day), "{context}");

        // A deleted file stays if the first backup of its last week or month had it.
        if let [.., (last_day, week, month), _] = &history[..] {
            let of_week = history.partition_point(|(_, other, _)| other < week);
            let of_month = history.partition_point(|(_, _, other)| other < month);
            for file in directory.files[history.len() - 2].difference(&files) {
                for (first, days) in [(of_week, 28), (of_month, 334)] {
                    if directory.files[first].contains(file) {
                        promises.push((*file, last_day + days));
                    }
                }
            }
        }
        for (file, until) in &promises {
            assert!(day > *until || directory.has_file(*file), "{context}: {file} is lost");
        }
    }
    assert!(!promises.is_empty(), "seed {seed}");
}

#[test]
fn deleted_files_stay_and_other_backups_are_unaffected() {
    (0..8).for_each(check_history);
}

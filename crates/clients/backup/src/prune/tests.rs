//! Tests pruning in real directories.

use std::{ops::Range, path::Path};

use proto::v1::{Bucket, BucketRules, FreezeResponse, WallTime};

use super::*;
use crate::{
    progress::NoProgress,
    repository::{FileKind, OpenMode},
    verify::verify,
};
use tempfile::tempdir;

const A: &str = r#"{"key":"photos/a","value":"a"}"#;
const B: &str = r#"{"key":"photos/b","value":"b"}"#;
const C: &str = r#"{"key":"photos/c","value":"c"}"#;
const D: &str = r#"{"key":"photos/d","value":"d"}"#;

/// Builds the backup of a day, counted from a Monday, with a key file for each line, and a camera picture.
/// The bucket `ruled` has a deletion rule.
fn manifest_of(repository: &Repository, day: u64, lines: &[&str], ruled: &str) -> Manifest {
    let rules = Some(BucketRules { keep_s: 60, ..Default::default() });
    let buckets = ["cams", ruled].map(|name| Bucket { name: name.into(), rules, ..Default::default() });
    let time = Some(WallTime { ms: (20_850 + day) * 86_400_000, certain: true });
    let head = FreezeResponse { buckets: buckets.into(), time, ..Default::default() };

    let mut manifest = Manifest::begin(&head, "own".into(), b"");
    let picture = format!(r#"{{"key":"cams/{day}","value":""}}"#);
    for line in [&picture[..]].iter().chain(lines) {
        let file = repository.add_key_file(format!("{line}\n").as_bytes()).unwrap();
        manifest.files.push(file.to_hex().to_string());
    }
    manifest
}

/// Makes and prunes a backup on each of these days.
fn back_up(repository: &Arc<Repository>, days: Range<u64>, lines: &[&str]) {
    for day in days {
        let pruner = Pruner::open(repository.clone(), None, b"", &[]).unwrap();
        repository.complete(&manifest_of(repository, day, lines, "other")).unwrap();
        pruner.prune("own").unwrap();
    }
}

/// Returns a directory with the backups 1 and 8 archived, and 10 to 16.
fn with_two_archived(folder: &Path) -> Arc<Repository> {
    let repository = Arc::new(Repository::open(folder, OpenMode::Write).unwrap());
    back_up(&repository, 0..1, &[A, B, C, D]);
    back_up(&repository, 1..8, &[B, C, D]);
    back_up(&repository, 8..16, &[C, D]);
    assert_eq!(archived(&repository), [1, 8]);
    repository
}

fn archived(repository: &Repository) -> Vec<u64> {
    let backups = Catalog::read(repository).unwrap().backups;
    backups.iter().filter(|backup| backup.is_archived).map(|backup| backup.name.number).collect()
}

#[test]
fn only_a_lasting_file_that_the_next_backup_lacks_counts() {
    let folder = tempdir().unwrap();
    let repository = Repository::open(folder.path(), OpenMode::Write).unwrap();
    let changed = r#"{"key":"photos/a","value":"other"}"#;
    let expiring = r#"{"key":"photos/a","value":"a","expires":9}"#;

    for (old, next, ruled_next, expected) in [
        (A, &[A, B][..], "other", false),
        (A, &[B], "other", true),
        (A, &[changed], "other", true),
        (A, &[expiring], "other", true),
        (A, &[A], "photos", true),
        (expiring, &[B], "other", false),
    ] {
        let old_name = repository.complete(&manifest_of(&repository, 0, &[old], "other")).unwrap();
        let next_name = repository.complete(&manifest_of(&repository, 1, next, ruled_next)).unwrap();
        assert_eq!(has_own_file(&repository, &old_name, &next_name), expected, "{old} {next:?}");
    }
}

#[test]
fn archived_backups_lose_the_cameras_and_can_be_released() {
    let folder = tempdir().unwrap();
    let repository = with_two_archived(folder.path());
    let has_line = |line: &str| repository.keys(&blake3::hash(format!("{line}\n").as_bytes())).is_some();
    assert!(has_line(A) && !has_line(r#"{"key":"cams/0","value":""}"#));

    assert!(Pruner::open(repository.clone(), None, b"", &[10]).is_err());
    Pruner::open(repository.clone(), None, b"", &[1]).unwrap().prune("own").unwrap();
    assert!(!has_line(A) && has_line(B));
}

#[test]
fn archived_backups_make_space_oldest_first_and_only_if_that_helps() {
    let folder = tempdir().unwrap();
    let repository = with_two_archived(folder.path());
    let manifest = manifest_of(&repository, 16, &[C, D], "other");

    for (missing_bytes, is_retry, left) in
        [(0, false, &[1, 8][..]), (u64::MAX, true, &[1, 8]), (0, true, &[8]), (0, true, &[])]
    {
        let referenced = ReferencedFiles::default();
        let pending = PendingBackup { manifest: manifest.clone(), referenced, missing_bytes, is_retry };
        Pruner::open(repository.clone(), None, b"", &[]).unwrap().free_space(&pending).unwrap();
        assert_eq!(archived(&repository), left);
    }
}

#[test]
fn unreadable_archived_backup_stays_and_verify_names_it() {
    let folder = tempdir().unwrap();
    let repository = with_two_archived(folder.path());
    let file = blake3::hash(format!("{A}\n").as_bytes());
    std::fs::remove_file(repository.path_of(FileKind::Keys, &file)).unwrap();

    let pruned = Pruner::open(repository.clone(), None, b"", &[]).unwrap().prune("own").unwrap();
    assert_eq!((pruned.blocker, archived(&repository)), (Some(PruneBlocker::DamagedBackup), vec![1, 8]));
    assert_eq!(verify(&repository, &NoProgress).unwrap().damaged_archives, [1]);
}

#[test]
fn interrupted_archiving_leaves_one_backup() {
    let folder = tempdir().unwrap();
    let repository = with_two_archived(folder.path());
    repository.complete_as(1, &manifest_of(&repository, 0, &[A, B, C, D], "other")).unwrap();

    back_up(&repository, 16..17, &[C, D]);
    assert_eq!((archived(&repository), repository.manifests().unwrap().len()), (vec![1, 8], 9));
}

#[test]
fn a_new_cluster_of_the_same_name_deletes_its_own_old_backups_and_no_others() {
    let folder = tempdir().unwrap();
    let repository = Arc::new(Repository::open(folder.path(), OpenMode::Write).unwrap());
    let pruner = Pruner::open(repository.clone(), Some(1), b"", &[]).unwrap();
    let save = |cluster: &str, key: &str| {
        let head = FreezeResponse { cluster_name: "home".into(), ..Default::default() };
        let mut manifest = Manifest::begin(&head, cluster.into(), b"");
        let file =
            repository.add_key_file(format!("{{\"key\":\"{key}\",\"value\":\"\"}}\n").as_bytes()).unwrap();
        manifest.files.push(file.to_hex().to_string());
        repository.complete(&manifest).unwrap();
        file
    };

    let first = save("old", "a");
    let second = save("old", "b");
    let third = save("new", "c");
    let fourth = save("new", "d");

    assert_eq!(pruner.prune("new").unwrap().others, 2);
    let numbers: Vec<u64> = repository.manifests().unwrap().iter().map(|name| name.number).collect();
    assert_eq!(numbers, [1, 2, 4]);
    let is_there = [first, second, third, fourth].map(|file| repository.keys(&file).is_some());
    assert_eq!(is_there, [true, true, false, true]);
}

#[test]
fn a_backup_goes_early_only_if_that_helps() {
    let folder = tempdir().unwrap();
    let repository = Arc::new(Repository::open(folder.path(), OpenMode::Write).unwrap());
    let manifest = Manifest::begin(&FreezeResponse::default(), "own".into(), b"");
    save_policy(&repository, &Policy::initial(&[])).unwrap();
    let (first, _) = (repository.complete(&manifest).unwrap(), repository.complete(&manifest).unwrap());
    let fetched = repository.add_key_file(b"fetched").unwrap();
    let orphan = repository.add_key_file(b"orphan").unwrap();
    let free_space = |keep, missing_bytes| {
        let referenced = ReferencedFiles { keys: [fetched].into(), ..ReferencedFiles::default() };
        let pending =
            PendingBackup { manifest: manifest.clone(), referenced, missing_bytes, is_retry: false };
        let pruned =
            Pruner::open(repository.clone(), Some(keep), b"", &[]).unwrap().free_space(&pending).unwrap();
        pruned.deleted.into_iter().map(|backup| backup.name).collect::<Vec<_>>()
    };

    assert_eq!(free_space(3, 0), []);
    assert_eq!(free_space(2, u64::MAX), []);
    assert_eq!(free_space(1, u64::MAX), []);
    assert_eq!(Catalog::read(&repository).unwrap().policy(&repository).unwrap().keep, Some(7));
    assert_eq!(free_space(2, 0), [first]);
    assert_eq!(free_space(1, 0), [], "the last complete backup stays");

    repository.flush().unwrap();
    assert_eq!([fetched, orphan].map(|file| repository.keys(&file).is_some()), [true, false]);
}

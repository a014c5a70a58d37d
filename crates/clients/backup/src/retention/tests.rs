//! Tests the policy on examples, and on random histories with planted bugs.

use proto::v1::BackupRecord;

use super::*;
use crate::{blob_filter::BlobFilter, loss::losses};

static NO_ARRIVALS: std::sync::LazyLock<BlobFilter> = std::sync::LazyLock::new(BlobFilter::default);

fn backup(number: u64, keys: u64, is_complete: bool) -> BackupSummary {
    BackupSummary {
        name: ManifestName { number, file: number.to_string() },
        cluster: "home".into(),
        cluster_id: "own".into(),
        prefix: Vec::new(),
        time: String::new(),
        keys,
        bytes: 0,
        is_complete,
        is_stale: false,
        trimmed: Vec::new(),
        is_archived: false,
    }
}

fn prune(policy: &mut Policy, backups: &mut Vec<BackupSummary>, pending: Option<&BackupSummary>) {
    prune_comparing(policy, backups, pending, |_, _| Some(Vec::new()));
}

/// Updates the policy with the losses that `compare` returns, and removes the expired backups.
fn prune_comparing(
    policy: &mut Policy,
    backups: &mut Vec<BackupSummary>,
    pending: Option<&BackupSummary>,
    mut compare: impl FnMut(&ManifestName, &ManifestName) -> Option<Vec<FolderLoss>>,
) {
    let present: Vec<ManifestName> = backups.iter().map(|backup| backup.name.clone()).collect();
    policy.update(backups, &present, |old, next| {
        Some(SuccessorDiff { losses: compare(old, next)?, ..SuccessorDiff::default() })
    });
    let expired = policy.expired(backups, "own", pending);
    backups.retain(|backup| !expired.contains(&backup.name));
}

fn numbers(backups: &[BackupSummary]) -> Vec<u64> {
    backups.iter().map(|backup| backup.name.number).collect()
}

#[test]
fn only_backups_that_stay_for_a_folder_are_trimmable() {
    let mut policy = Policy { keep: Some(3), ..Policy::default() };
    let mut backups: Vec<_> =
        (1..).zip([100, 40, 40, 40, 40]).map(|(number, keys)| backup(number, keys, true)).collect();
    prune_comparing(&mut policy, &mut backups, None, |old, _| {
        Some(vec![FolderLoss { folder: old.file.clone(), files: 1, ..FolderLoss::default() }])
    });

    // The count protects 1, version 0.4 has compared 2, and 4 is among those to keep.
    policy.compared.get_mut("2").unwrap().next_keys = None;
    assert_eq!(policy.trimmable(&backups, &backup(6, 40, true)), [backups[2].name.clone()]);
}

#[test]
fn protection_lasts_until_released() {
    let mut policy = Policy { keep: Some(2), ..Policy::default() };
    let mut backups = Vec::new();
    // Half is not less than half. The keys come back later, and the successor of 2 expires.
    for (number, keys) in (1..).zip([200, 100, 49, 90, 100, 100, 100]) {
        backups.push(backup(number, keys, true));
        prune(&mut policy, &mut backups, None);
    }
    assert_eq!(numbers(&backups), [2, 6, 7]);

    assert!(!policy.release(&backups[1]));
    assert!(policy.release(&backups[0]));
    prune(&mut policy, &mut backups, None);
    assert_eq!(numbers(&backups), [6, 7]);
}

#[test]
fn keep_with_a_prefix_spares_other_backups() {
    let of_cams = |number| BackupSummary { prefix: b"cams/".into(), ..backup(number, 1, true) };
    let mut backups = vec![backup(1, 1, true), backup(2, 1, true), of_cams(3), of_cams(4)];
    let mut policy = Policy::initial(&backups);
    policy.set_keep(1, b"cams/");
    prune(&mut policy, &mut backups, None);
    assert_eq!(numbers(&backups), [1, 2, 4]);
}

#[test]
fn stale_backups_displace_none_and_expire_like_others() {
    let stale = |number, keys| BackupSummary { is_stale: true, ..backup(number, keys, true) };
    let mut policy = Policy { keep: Some(2), ..Policy::default() };
    let mut backups = vec![backup(1, 9, true), backup(2, 9, true), stale(3, 9), stale(4, 9), stale(5, 1)];
    prune(&mut policy, &mut backups, Some(&stale(6, 9)));
    assert_eq!(numbers(&backups), [1, 2, 3, 4, 5]);
    assert!(policy.protected.is_empty(), "a board that lags is no loss");

    backups.extend([backup(6, 9, true), backup(7, 9, true)]);
    prune(&mut policy, &mut backups, None);
    assert_eq!(numbers(&backups), [6, 7]);
}

#[test]
fn a_stale_backup_does_not_take_the_protection_of_a_regular_one() {
    let full = Folder { files: 20, file_bytes: 4, version: 0 };
    let emptied = [Folder { files: 0, ..full }, full, full];
    let contents = [[full; 3], [full; 3], [Folder { version: 1, ..full }, full, full], emptied];
    let mut policy = Policy { keep: Some(1), ..Policy::default() };
    let mut backups =
        vec![BackupSummary { is_stale: true, ..backup(1, 9, true) }, backup(2, 9, true), backup(3, 9, true)];

    prune_comparing(&mut policy, &mut backups, None, |old, next| Some(compare(old, next, &contents, None)));
    assert_eq!(numbers(&backups), [1, 2, 3]);
}

#[test]
fn unknown_keep_deletes_nothing() {
    let backups: Vec<BackupSummary> = (1..=8).map(|number| backup(number, 1, true)).collect();
    assert_eq!(Policy::initial(&backups[..7]).keep, Some(7));
    assert_eq!(Policy::initial(&backups).expired(&backups, "own", None), []);
}

/// Mistakes that [`nights`] must notice.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    ProtectionForgotten,
    IncompleteCounts,
    OtherClusterCounts,
    KeepForgotten,
    SizesIgnored,
    ContentsIgnored,
    FoldersConfused,
    RulesIgnored,
    EveryLossProtects,
    LossesSeemEqual,
}

/// The simulated folders. The last one has deletion rules.
const FOLDERS: [&str; 3] = ["a/", "b/", "cams/"];

/// A simulated folder. All its files have the same contents, which `version` identifies.
#[derive(Clone, Copy)]
struct Folder {
    files: u64,
    file_bytes: u64,
    version: u8,
}

impl Folder {
    fn is_lost_in(self, next: Folder) -> bool {
        let is_rewritten = self.version != next.version && self.files >= 20;
        is_rewritten
            || 2 * next.files < self.files
            || 2 * next.files * next.file_bytes < self.files * self.file_bytes
    }
}

/// Runs the real comparison on simulated folders, distorted by `bug`. `contents` is indexed by backup
/// number.
fn compare(
    old: &ManifestName,
    next: &ManifestName,
    contents: &[[Folder; 3]],
    bug: Option<Bug>,
) -> Vec<FolderLoss> {
    let records = |name: &ManifestName| {
        FOLDERS.into_iter().zip(contents[name.number as usize]).flat_map(move |(name, folder)| {
            (0..folder.files).map(move |file| BackupRecord {
                key: [name.as_bytes(), &[b'A' + file as u8]].concat().into(),
                hash: vec![if bug == Some(Bug::ContentsIgnored) { 0 } else { folder.version }; 32].into(),
                size: if bug == Some(Bug::SizesIgnored) { 1 } else { folder.file_bytes },
                ..Default::default()
            })
        })
    };

    let has_rules = |folder: &[u8]| folder == b"cams/" && bug != Some(Bug::RulesIgnored);
    let mut folder_losses = losses(records(old), records(next), has_rules, &NO_ARRIVALS);

    for loss in &mut folder_losses {
        match bug {
            Some(Bug::LossesSeemEqual) => loss.renamed = loss.lost_files().saturating_sub(1),
            Some(Bug::FoldersConfused) => loss.folder.clear(),
            Some(Bug::EveryLossProtects) => loss.folder.push_str(&old.file),
            _ => {}
        }
    }
    folder_losses
}

/// The complete backups before the oldest, the largest and the newest loss of each folder.
fn last_good(
    history: &[BackupSummary],
    contents: &[[Folder; 3]],
    is_eligible: impl Fn(u64) -> bool,
) -> Vec<u64> {
    let mut chosen = Vec::new();
    for (prefix, folder) in [("", 0), ("", 1), ("cams/", 0), ("cams/", 1)] {
        let series: Vec<u64> = history
            .iter()
            .filter(|one| one.cluster_id == "own" && one.is_complete && one.prefix == prefix.as_bytes())
            .map(|one| one.name.number)
            .collect();

        let mut losses = Vec::new();
        for pair in series.windows(2).filter(|pair| is_eligible(pair[0])) {
            let [had, has] = [pair[0], pair[1]].map(|number| contents[number as usize][folder]);
            let intact = if had.version == has.version { has.files } else { 0 };
            if had.is_lost_in(has) {
                losses.push((pair[0], had.files.saturating_sub(intact)));
            }
        }

        let largest = losses.iter().rev().max_by_key(|(_, files)| files);
        let newest = losses.iter().rfind(|(_, files)| *files > 0);
        chosen.extend([losses.first(), largest, newest].into_iter().flatten().map(|(number, _)| number));
    }
    chosen
}

/// Simulates random nightly backups, and checks the policy against a history that forgets nothing. The
/// error names a backup that was wrongly deleted or kept.
fn nights(seed: u32, bug: Option<Bug>) -> Result<(), String> {
    let mut random = fastrand::Rng::with_seed(seed.into());
    let keep = random.usize(1..=10);
    let mut policy = Policy { keep: Some(keep as u32), ..Policy::default() };
    let mut history = Vec::<BackupSummary>::new();
    let mut backups = Vec::<BackupSummary>::new();
    let mut folders = [Folder { files: 20, file_bytes: 4, version: 0 }; 3];
    let mut contents = vec![folders];
    let mut released = Vec::new();

    for number in 1..40 {
        for folder in &mut folders {
            match random.u8(..12) {
                0 | 1 => folder.files = [0, 9, 10, 19, 20, 20, 22][random.usize(..7)],
                2 => folder.file_bytes = random.u64(1..=4),
                3 => folder.version += 1,
                _ => {}
            }
        }
        contents.push(folders);

        let mut new =
            backup(number, [0, 40, 90, 100, 100, 100, 100, 100][random.usize(..8)], random.u8(..4) > 0);
        match random.u8(..8) {
            0 => new.cluster_id = "other".into(),
            1 => new.prefix = b"cams/".into(),
            _ => {}
        }

        // The policy gets `seen`, which a planted bug may distort. The history gets the truth.
        let mut seen = new.clone();
        match bug {
            Some(Bug::ProtectionForgotten) => policy.protected.clear(),
            Some(Bug::IncompleteCounts) => seen.is_complete = true,
            Some(Bug::OtherClusterCounts) => seen.cluster_id = "own".into(),
            Some(Bug::KeepForgotten) => policy.keep = Some(KEEP_DEFAULT.min(keep as u32)),
            _ => {}
        }

        if let Some(chosen) = backups.get(random.usize(..12))
            && policy.release(chosen)
        {
            released.push(chosen.name.number);
        }

        let is_disk_full = random.u8(..4) == 0;
        if !is_disk_full {
            history.push(new);
            backups.push(seen.clone());
        }
        let before = numbers(&backups);
        prune_comparing(&mut policy, &mut backups, is_disk_full.then_some(&seen), |old, next| {
            Some(compare(old, next, &contents, bug))
        });

        let last_good =
            last_good(&history, &contents, |number| before.contains(&number) && !released.contains(&number));
        for (at, old) in history.iter().enumerate().filter(|(_, old)| before.contains(&old.name.number)) {
            let same =
                history[at + 1..].iter().filter(|new| new.cluster_id == "own" && new.prefix == old.prefix);
            let newer: Vec<_> = same.filter(|new| new.is_complete || !old.is_complete).collect();
            let mut is_protected = false;
            if let Some(next) = newer.first()
                && old.cluster_id == "own"
                && !released.contains(&old.name.number)
            {
                is_protected = 2 * next.keys < old.keys || last_good.contains(&old.name.number);
            }

            // A full disk may cost one backup early.
            let must_stay = old.cluster_id != "own" || newer.len() < (keep - 1).max(1) || is_protected;
            let left = newer.iter().filter(|new| before.contains(&new.name.number)).count();
            let is_due = old.is_complete && !must_stay && left >= keep;
            match numbers(&backups).contains(&old.name.number) {
                false if must_stay => return Err(format!("{old:?} is lost")),
                true if is_due => return Err(format!("{old:?} stays")),
                _ => {}
            }
        }
    }
    Ok(())
}

#[test]
fn only_displaced_backups_go() {
    (0..300).for_each(|seed| assert_eq!(nights(seed, None), Ok(()), "seed {seed}"));
}

#[test]
fn planted_bugs_are_found() {
    for (bug, symptom) in [
        (Bug::ProtectionForgotten, "is lost"),
        (Bug::IncompleteCounts, "is lost"),
        (Bug::OtherClusterCounts, "is lost"),
        (Bug::KeepForgotten, "is lost"),
        (Bug::SizesIgnored, "is lost"),
        (Bug::ContentsIgnored, "is lost"),
        (Bug::FoldersConfused, "is lost"),
        (Bug::LossesSeemEqual, "is lost"),
        (Bug::RulesIgnored, "stays"),
        (Bug::EveryLossProtects, "stays"),
    ] {
        let shows = |seed| nights(seed, Some(bug)).is_err_and(|why| why.ends_with(symptom));
        assert!((0..300).any(shows), "{bug:?}");
    }
}

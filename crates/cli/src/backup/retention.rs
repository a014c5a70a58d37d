//! Decides which backups may be deleted. No input or output.
//!
//! A *series* is the backups of one cluster with one prefix. Promises:
//! - a backup expires only when its series has `keep` newer ones, and `keep` is what the user last asked for;
//! - an incomplete backup never displaces a complete one, so the last complete one always stays;
//! - a backup whose successor has less than half its keys is *protected*: it stays until the user releases it;
//! - backups of other clusters never expire: one of them may be all that is left of its cluster.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{manifest::Manifest, store::Name};

const KEEP_DEFAULT: u32 = 7;

/// A backup without its contents.
#[derive(Clone, Debug)]
pub struct Summary {
    pub name: Name,
    pub cluster: String,
    pub cluster_id: String,
    pub prefix: Vec<u8>,
    pub time: String,
    pub keys: u64,
    pub bytes: u64,
    pub is_complete: bool,
}

/// What a directory remembers. Backups are named by their files, because a number can be used again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// `None`: not known, so all backups stay.
    pub keep: Option<u32>,
    /// Where the user asked for another number together with a prefix, by that prefix as it is printed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    keep_by_prefix: BTreeMap<String, u32>,
    /// Stored because the successor that is the reason expires.
    protected: BTreeSet<String>,
    released: BTreeSet<String>,
}

impl Summary {
    pub fn of(name: Name, manifest: &Manifest) -> Summary {
        Summary {
            name,
            cluster: manifest.cluster.clone(),
            cluster_id: manifest.cluster_id.clone(),
            prefix: manifest.prefix(),
            time: manifest.time.clone(),
            keys: manifest.keys,
            bytes: manifest.bytes,
            is_complete: manifest.is_complete(),
        }
    }

    /// Whether this backup counts as a successor of an older one.
    fn succeeds(&self, older: &Summary) -> bool {
        (&self.cluster_id, &self.prefix) == (&older.cluster_id, &older.prefix)
            && (self.is_complete || !older.is_complete)
    }
}

/// All lists of backups begin with the oldest.
impl Policy {
    /// For a directory that remembers nothing. If it has more backups than the default, somebody asked an earlier
    /// version for more, and only they know for how many.
    pub fn initial(backups: &[Summary]) -> Policy {
        let has_more = (0..backups.len()).any(|at| successors(backups, at).count() >= KEEP_DEFAULT as usize);
        Policy { keep: (!has_more).then_some(KEEP_DEFAULT), ..Policy::default() }
    }

    /// Protects the backups from before a loss of keys, and forgets those that are gone.
    pub fn update(&mut self, backups: &[Summary], present: &[Name]) {
        for (at, backup) in backups.iter().enumerate() {
            let has_shrunk =
                successors(backups, at).next().is_some_and(|next| next.keys.saturating_mul(2) < backup.keys);
            if has_shrunk && !self.released.contains(&backup.name.file) {
                self.protected.insert(backup.name.file.clone());
            }
        }
        for files in [&mut self.protected, &mut self.released] {
            files.retain(|file| present.iter().any(|name| name.file == *file));
        }
    }

    /// A number that comes with a prefix says nothing about other backups.
    pub fn ask_for(&mut self, keep: u32, prefix: &[u8]) {
        match prefix {
            [] => self.keep = Some(keep),
            prefix => drop(self.keep_by_prefix.insert(prefix.escape_ascii().to_string(), keep)),
        }
    }

    pub fn protects(&self, name: &Name) -> bool {
        self.protected.contains(&name.file)
    }

    /// Returns false if the backup was never protected.
    pub fn release(&mut self, name: &Name) -> bool {
        if self.protected.remove(&name.file) {
            self.released.insert(name.file.clone());
        }
        self.released.contains(&name.file)
    }

    /// The backups that may be deleted. `pending`: a backup that still needs space. It counts as a successor, but
    /// never as the only one.
    pub fn expired(&self, backups: &[Summary], cluster_id: &str, pending: Option<&Summary>) -> Vec<Name> {
        let is_expired = |(at, backup): &(usize, &Summary)| {
            let own = self.keep_by_prefix.get(&backup.prefix.escape_ascii().to_string()).copied();
            let Some(keep) = own.or(self.keep) else { return false };
            let newer = successors(backups, *at).count();
            let pending = usize::from(pending.is_some_and(|pending| pending.succeeds(backup)));
            backup.cluster_id == cluster_id
                && !self.protects(&backup.name)
                && newer > 0
                && newer + pending >= keep as usize
        };
        backups.iter().enumerate().filter(is_expired).map(|(_, backup)| backup.name.clone()).collect()
    }
}

fn successors(backups: &[Summary], at: usize) -> impl Iterator<Item = &Summary> {
    backups[at + 1..].iter().filter(move |newer| newer.succeeds(&backups[at]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backup(number: u64, keys: u64, is_complete: bool) -> Summary {
        Summary {
            name: Name { number, file: number.to_string() },
            cluster: "home".into(),
            cluster_id: "own".into(),
            prefix: Vec::new(),
            time: String::new(),
            keys,
            bytes: 0,
            is_complete,
        }
    }

    fn prune(policy: &mut Policy, backups: &mut Vec<Summary>, pending: Option<&Summary>) {
        let present: Vec<Name> = backups.iter().map(|backup| backup.name.clone()).collect();
        policy.update(backups, &present);
        let expired = policy.expired(backups, "own", pending);
        backups.retain(|backup| !expired.contains(&backup.name));
    }

    fn numbers(backups: &[Summary]) -> Vec<u64> {
        backups.iter().map(|backup| backup.name.number).collect()
    }

    #[test]
    fn protection_lasts_until_released() {
        let (mut policy, mut backups) = (Policy { keep: Some(2), ..Policy::default() }, Vec::new());
        // Half is not less than half. The keys come back later, and the successor of 2 expires.
        for (number, keys) in (1..).zip([200, 100, 49, 90, 100, 100, 100]) {
            backups.push(backup(number, keys, true));
            prune(&mut policy, &mut backups, None);
        }
        assert_eq!(numbers(&backups), [2, 6, 7]);
        assert!(!policy.release(&backups[1].name));
        assert!(policy.release(&backups[0].name));
        prune(&mut policy, &mut backups, None);
        assert_eq!(numbers(&backups), [6, 7]);
    }

    #[test]
    fn keep_with_a_prefix_spares_other_backups() {
        let of_cams = |number| Summary { prefix: b"cams/".into(), ..backup(number, 1, true) };
        let mut backups = vec![backup(1, 1, true), backup(2, 1, true), of_cams(3), of_cams(4)];
        let mut policy = Policy::initial(&backups);
        policy.ask_for(1, b"cams/");
        prune(&mut policy, &mut backups, None);
        assert_eq!(numbers(&backups), [1, 2, 4]);
    }

    #[test]
    fn unknown_keep_deletes_nothing() {
        let backups: Vec<Summary> = (1..=8).map(|number| backup(number, 1, true)).collect();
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
    }

    /// Random nights, judged by a history that forgets nothing.
    fn nights(seed: u32, bug: Option<Bug>) -> Result<(), String> {
        let mut random = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
        let mut below = |end: u8| {
            let mut byte = [0];
            random.fill(&mut byte);
            byte[0] % end
        };
        let keep = usize::from(1 + below(10));
        let mut policy = Policy { keep: Some(keep as u32), ..Policy::default() };
        let (mut history, mut backups) = (Vec::<Summary>::new(), Vec::new());
        for number in 1..40 {
            let mut new = backup(number, [0, 40, 90, 100, 100, 100][usize::from(below(6))], below(4) > 0);
            match below(8) {
                0 => new.cluster_id = "other".into(),
                1 => new.prefix = b"cams/".into(),
                _ => {}
            }
            let mut seen = new.clone();
            match bug {
                Some(Bug::ProtectionForgotten) => policy.protected.clear(),
                Some(Bug::IncompleteCounts) => seen.is_complete = true,
                Some(Bug::OtherClusterCounts) => seen.cluster_id = "own".into(),
                Some(Bug::KeepForgotten) => policy.keep = Some(KEEP_DEFAULT.min(keep as u32)),
                None => {}
            }
            let is_disk_full = below(4) == 0;
            if !is_disk_full {
                history.push(new);
                backups.push(seen.clone());
            }
            prune(&mut policy, &mut backups, is_disk_full.then_some(&seen));
            for (at, old) in history.iter().enumerate() {
                let same = history[at + 1..]
                    .iter()
                    .filter(|new| new.cluster_id == "own" && new.prefix == old.prefix);
                let newer: Vec<_> = same.filter(|new| new.is_complete || !old.is_complete).collect();
                // A full disk may cost one backup early.
                let must_stay = old.cluster_id != "own"
                    || newer.len() < (keep - 1).max(1)
                    || 2 * newer[0].keys < old.keys;
                let is_due =
                    old.is_complete && !must_stay && newer.len() >= keep && !policy.protects(&old.name);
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
        for bug in
            [Bug::ProtectionForgotten, Bug::IncompleteCounts, Bug::OtherClusterCounts, Bug::KeepForgotten]
        {
            let loses = |seed| nights(seed, Some(bug)).is_err_and(|why| why.ends_with("is lost"));
            assert!((0..300).any(loses), "{bug:?}");
        }
    }
}

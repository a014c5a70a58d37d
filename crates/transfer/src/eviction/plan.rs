//! Decides which files can be stored without evicting newer ones. Pure.

/// A file that is stored, or is to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatedFile {
    pub bytes: u64,
    /// Milliseconds since 1970.
    pub time_ms: u64,
}

/// A limit beyond which the oldest files are deleted: a bucket's size, or the disks.
#[derive(Clone, Copy, Debug)]
pub struct SpaceLimit {
    /// What can be added before anything is deleted. Negative if deletions are already due.
    pub free_bytes: i64,
    /// So much more than the excess is deleted then.
    pub slack_bytes: u64,
    /// New files beyond this would evict each other.
    pub capacity_bytes: u64,
}

impl SpaceLimit {
    /// How much is deleted if this much is added.
    pub fn evicted_bytes(&self, added_bytes: u64) -> u64 {
        match u64::try_from(i128::from(added_bytes) - i128::from(self.free_bytes)) {
            Ok(excess) if excess > 0 => excess.saturating_add(self.slack_bytes),
            _ => 0,
        }
    }

    /// How many of the `incoming` files, which are sorted from the newest to the oldest, evict none that is newer
    /// than any of them. `stored` is in the order of deletion.
    pub fn accepts(&self, stored: &[DatedFile], incoming: impl Iterator<Item = DatedFile>) -> usize {
        let mut victims = stored.iter();
        let mut added = 0_u64;
        let mut freed = 0_u64;
        let mut newest_victim_ms = 0;
        let fits = |file: &DatedFile| {
            added = added.saturating_add(file.bytes);
            while freed < self.evicted_bytes(added)
                && let Some(victim) = victims.next()
            {
                freed = freed.saturating_add(victim.bytes);
                newest_victim_ms = newest_victim_ms.max(victim.time_ms);
            }
            added <= self.capacity_bytes && newest_victim_ms <= file.time_ms
        };
        incoming.take_while(fits).count()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    const SEEDS: u64 = 2_000;
    const MAX_BYTES: u64 = 2_560;
    const SLACK_BYTES: u64 = 100;

    type Plan = fn(SpaceLimit, &[DatedFile], &[DatedFile]) -> usize;

    /// A bucket whose files were written in any order, and files to store, the newest first.
    fn random_case(seed: u64) -> (SpaceLimit, Vec<DatedFile>, Vec<DatedFile>) {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut files = |most: u64| -> Vec<DatedFile> {
            (0..random.u64(..most))
                .map(|_| DatedFile { bytes: random.u64(1..=256), time_ms: random.u64(..256) })
                .collect()
        };
        let mut stored = files(30);
        let mut incoming = files(30);
        while total(&stored) > MAX_BYTES {
            stored.pop();
        }
        if seed.is_multiple_of(2) {
            stored.sort_by_key(|file| file.time_ms);
        }
        incoming.sort_by_key(|file| std::cmp::Reverse(file.time_ms));
        let free_bytes = (MAX_BYTES - total(&stored)) as i64;
        (SpaceLimit { free_bytes, slack_bytes: SLACK_BYTES, capacity_bytes: MAX_BYTES }, stored, incoming)
    }

    fn total<'a>(files: impl IntoIterator<Item = &'a DatedFile>) -> u64 {
        files.into_iter().map(|file| file.bytes).sum()
    }

    /// Stores the files, the oldest first, and lets the bucket's rule act.
    fn evicts_newer(stored: &[DatedFile], sent: &[DatedFile]) -> bool {
        let mut bucket: VecDeque<DatedFile> = stored.iter().chain(sent.iter().rev()).copied().collect();
        let mut evicted = 0;
        if total(&bucket) > MAX_BYTES {
            while total(&bucket) > MAX_BYTES - SLACK_BYTES {
                bucket.pop_front();
                evicted += 1;
            }
        }
        stored.iter().take(evicted).any(|victim| sent.iter().any(|file| file.time_ms < victim.time_ms))
    }

    fn harms(plan: Plan, seed: u64) -> bool {
        let (space, stored, incoming) = random_case(seed);
        evicts_newer(&stored, &incoming[..plan(space, &stored, &incoming)])
    }

    fn real_plan(space: SpaceLimit, stored: &[DatedFile], incoming: &[DatedFile]) -> usize {
        space.accepts(stored, incoming.iter().copied())
    }

    #[test]
    fn skips_exactly_what_would_evict_newer_files() {
        for seed in 0..SEEDS {
            assert!(!harms(real_plan, seed), "seed {seed}");
            let (space, stored, incoming) = random_case(seed);
            if let Some(one_more) = incoming.get(..real_plan(space, &stored, &incoming) + 1) {
                assert!(total(one_more) > MAX_BYTES || evicts_newer(&stored, one_more), "seed {seed}");
            }
        }
    }

    #[test]
    fn planted_bugs_are_found() {
        let planted: [(&str, Plan); 3] = [
            ("stores everything", |_, _, incoming| incoming.len()),
            ("forgets the slack", |space, stored, incoming| {
                real_plan(SpaceLimit { slack_bytes: 0, ..space }, stored, incoming)
            }),
            ("expects deletion by date", |space, stored, incoming| {
                let mut by_date = stored.to_vec();
                by_date.sort_by_key(|file| file.time_ms);
                real_plan(space, &by_date, incoming)
            }),
        ];
        for (bug, plan) in planted {
            assert!((0..SEEDS).any(|seed| harms(plan, seed)), "{bug}");
        }
    }
}

//! Decides which files can be stored without evicting newer ones. Does no I/O.

/// The size and time of a stored or incoming file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DatedFile {
    pub bytes: u64,
    /// Milliseconds since 1970.
    pub time_ms: u64,
}

/// A limit beyond which the oldest files are deleted: a bucket's size, or the disks.
#[derive(Clone, Copy, Debug)]
pub struct SpaceLimit {
    /// How many bytes can be added before anything is deleted. Negative if deletions are already due.
    pub free_bytes: i64,
    /// How many bytes an eviction deletes in addition to the excess.
    pub slack_bytes: u64,
    /// The total size beyond which the incoming files would evict each other.
    pub capacity_bytes: u64,
}

impl SpaceLimit {
    /// Returns how many bytes are deleted if `added_bytes` are stored.
    pub fn evicted_bytes(&self, added_bytes: u64) -> u64 {
        match u64::try_from(i128::from(added_bytes) - i128::from(self.free_bytes)) {
            Ok(excess) if excess > 0 => excess.saturating_add(self.slack_bytes),
            _ => 0,
        }
    }

    /// Returns how many of the first `incoming` files can be stored without evicting a file that is newer
    /// than any of them. `incoming` is sorted from the newest to the oldest, and `stored` in the order of
    /// deletion.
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

    /// Given the stored and the incoming files, returns how many of the incoming ones to accept.
    type Plan = fn(SpaceLimit, &[DatedFile], &[DatedFile]) -> usize;

    /// Generates a bucket's limit, its files in the order of their writes, and incoming files, the newest
    /// first.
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

    /// Simulates storing `sent`, the oldest first. Returns whether the bucket then evicts a stored file that
    /// is newer than one of them.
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

    /// Whether `plan` lets a newer file be evicted in the case for this seed.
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

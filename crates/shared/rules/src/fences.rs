//! Keeps the fencing numbers (*fences*) of locks growing when a cluster goes back in time, by a *floor* that all
//! later ones exceed.
//!
//! A backup, or the survivor of a recovery, has missed locks: in the old cluster, and in any other that was made
//! from the same data. So the floor is far above what it knows, and grows with time faster than any cluster writes.

/// The least distance from the highest known fence to the floor. It covers two years of 1,000 writes a second,
/// even if the clock is wrong.
const JUMP: u64 = 1 << 36;
const FENCES_PER_MS: u64 = 1_000;
/// A wrong clock must not use up the numbers below 2^53: times after the year 2112 are ignored, and the data's
/// age counts up to a year.
const CLOCK_MAX_MS: u64 = (1 << 52) / FENCES_PER_MS;
const AGE_MAX_MS: u64 = 365 * 86_400_000;

/// Returns the floor at `now_ms` for data that knows no fence above `highest_known`, and dates from `data_ms`
/// if that is known. Times are in milliseconds since 1970.
pub fn floor(highest_known: u64, data_ms: Option<u64>, now_ms: u64) -> u64 {
    let now_ms = if now_ms > CLOCK_MAX_MS { 0 } else { now_ms };
    let age_ms = data_ms.map_or(0, |data_ms| now_ms.saturating_sub(data_ms).min(AGE_MAX_MS));
    // The clock alone also covers data that has missed an earlier floor, or did not record it.
    highest_known.saturating_add(JUMP + age_ms * FENCES_PER_MS).max(now_ms * FENCES_PER_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_800_000_000_000;
    const HOUR_MS: u64 = 3_600_000;
    /// More than a cluster writes in an hour.
    const WRITES: u64 = 1_000_000_000;

    #[test]
    fn grows_in_each_generation_with_any_clock() {
        let mut highest = 500;
        let clocks = [NOW_MS, NOW_MS, 0, u64::MAX, NOW_MS - HOUR_MS];
        for generation in 0..300 {
            let next = floor(highest, Some(clocks[generation % 5]), clocks[generation / 5 % 5]);
            assert!(next > highest + WRITES && next < 1 << 53, "{generation}: {next}");
            highest = next + 500;
        }
    }

    #[test]
    fn grows_when_one_backup_is_restored_twice() {
        for highest in [500, NOW_MS * FENCES_PER_MS + 5 * JUMP] {
            let after = |hours| floor(highest, Some(NOW_MS), NOW_MS + hours * HOUR_MS);
            assert!(after(2) > after(1) + WRITES);
        }
    }

    #[test]
    fn grows_without_a_known_time_or_floor() {
        assert!(floor(500, None, 0) > 500 + WRITES);
        assert!(floor(500, None, NOW_MS + HOUR_MS) > floor(500, Some(NOW_MS), NOW_MS) + WRITES);
    }
}

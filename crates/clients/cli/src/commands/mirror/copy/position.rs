//! A mirror's position: which revisions the remote has. Pure.
//!
//! The remote lacks the revisions after the *head*, and those in the *gaps*, which are sorted ranges below
//! it. A range excludes its `after`, and includes its `through`.
//!
//! A revision never counts as sent unless it was. If there are too many gaps, the closest two are joined, and
//! the files between them are sent twice.

use proto::v1::{MirrorPosition, Revisions};
use rules::MIRROR_GAPS_MAX;

/// Records that the files of `range` were sent, except for those whose revisions are in `unsent`.
pub fn complete(position: &mut MirrorPosition, range: Revisions, unsent: &[u64]) {
    // The revisions that the head passes start out as a gap.
    let mut gaps = std::mem::take(&mut position.gaps);
    gaps.push(Revisions { after: position.head, through: range.through });
    position.head = position.head.max(range.through);

    // Cut `range` out of every gap, and give each unsent revision a gap of its own.
    let outside_range = |gap: Revisions| {
        [
            Revisions { through: gap.through.min(range.after), ..gap },
            Revisions { after: gap.after.max(range.through), ..gap },
        ]
    };
    let unsent = unsent.iter().map(|revision| Revisions { after: revision - 1, through: *revision });
    let mut gaps: Vec<_> = gaps
        .into_iter()
        .flat_map(outside_range)
        .chain(unsent)
        .filter(|gap| gap.after < gap.through)
        .collect();
    gaps.sort_unstable_by_key(|gap| gap.after);

    // Join the closest two gaps for as long as they touch, or there are too many.
    while let Some(second) =
        (1..gaps.len()).min_by_key(|at| gaps[*at].after.saturating_sub(gaps[at - 1].through))
        && (gaps.len() > MIRROR_GAPS_MAX || gaps[second].after <= gaps[second - 1].through)
    {
        gaps[second - 1].through = gaps[second - 1].through.max(gaps[second].through);
        gaps.remove(second);
    }
    position.gaps = gaps;
}

/// Returns whether this revision counts as sent.
pub fn covers(position: &MirrorPosition, revision: u64) -> bool {
    revision <= position.head && newest_gap(position, revision).is_none_or(|gap| gap.through < revision)
}

/// Returns the newest gap that has revisions up to `through`, cut off so that it ends there at the latest.
pub fn newest_gap(position: &MirrorPosition, through: u64) -> Option<Revisions> {
    let gap = position.gaps.iter().rfind(|gap| gap.after < through)?;
    Some(Revisions { through: gap.through.min(through), ..*gap })
}

#[cfg(test)]
mod tests {
    use super::*;

    const REVISIONS: u64 = 2_000;

    #[test]
    fn position_lacks_exactly_what_was_not_sent_until_it_has_too_many_gaps() {
        let mut has_crossed_limit = false;
        for seed in 0..20_u64 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut position = MirrorPosition::default();
            let mut is_sent = vec![false; REVISIONS as usize + 1];
            let mut is_exact = true;

            for _ in 0..60 {
                let after = random.u64(..REVISIONS);
                let through = (after + random.u64(..100)).min(REVISIONS);
                let unsent: Vec<u64> =
                    (after + 1..=through).filter(|_| random.u64(..20) < seed / 2).collect();
                (after + 1..=through)
                    .for_each(|revision| is_sent[revision as usize] = !unsent.contains(&revision));
                complete(&mut position, Revisions { after, through }, &unsent);

                is_exact &= position.gaps.len() < MIRROR_GAPS_MAX;
                assert!(position.gaps.len() <= MIRROR_GAPS_MAX);
                assert!(
                    position
                        .gaps
                        .iter()
                        .flat_map(|gap| [gap.after, gap.through])
                        .chain([position.head])
                        .is_sorted()
                );
                for revision in 1..=REVISIONS {
                    let lacks = !covers(&position, revision);
                    assert!(
                        lacks != is_sent[revision as usize] || lacks && !is_exact,
                        "seed {seed}: {revision}"
                    );
                }
            }
            has_crossed_limit |= !is_exact;
        }
        assert!(has_crossed_limit);
    }
}

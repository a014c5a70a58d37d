//! Keeps a bulk move or restore from evicting pictures in a cluster that has not been upgraded.
//!
//! At feature level 8, each small value is written again while the trash keeps the old copy. A node of this
//! version refuses that on a full disk, but an older one does not, so the client limits these copies.

use client::{Client, ClusterView, Error, INLINE_VALUE_BYTES, Kind};
use proto::v1::StatusResponse;

use crate::survey::SURVEY_TIMEOUT;

/// The feature level at which moves and restores duplicate small values. Below it there is no trash, and
/// above it values are shared.
const COPYING_LEVEL: u32 = 8;
/// The copies may take 1/n of the space that is free before eviction begins. They get only a part, because
/// they make an old leader start evicting early.
const HEADROOM_DIVISOR: u64 = 4;
/// The copies may always take 1/n of the low mark, so that a few files can be moved on a full card.
const GRACE_DIVISOR: u64 = 64;
/// Values below this size are tiny. Whether a copy shares a tiny value depends on when the value was written,
/// which a listing does not show.
const TINY_BYTES: u64 = 4 << 10;
/// Up to this total, copies of tiny values count as shared, so that a few can be copied on a full card.
const TINY_GRACE_BYTES: u64 = 4 << 20;

/// Returns the size below which a value may be stored again at this feature level, or 0 if all values count
/// as shared. `copied` has the sizes of the values that are copied rather than moved, because the nodes guard
/// only moves.
pub fn stored_again_below(level: u32, copied: impl Iterator<Item = u64>) -> u64 {
    if level <= COPYING_LEVEL {
        return INLINE_VALUE_BYTES as u64 + 1;
    }
    let tiny_bytes: u64 = copied.filter(|bytes| *bytes < TINY_BYTES).sum();
    if tiny_bytes > TINY_GRACE_BYTES { TINY_BYTES } else { 0 }
}

/// A budget for the bytes that a command may store a second time. The default has no limit.
#[derive(Default)]
pub struct EvictionGuard {
    left_bytes: Option<u64>,
}

impl EvictionGuard {
    /// Derives the budget from the member that allows the least. There is a limit only at `COPYING_LEVEL`.
    pub async fn budget(client: &Client) -> EvictionGuard {
        let survey = client.survey_patiently(SURVEY_TIMEOUT, client.options.stall).await;
        if ClusterView::of(&survey).feature_level != COPYING_LEVEL {
            return EvictionGuard::default();
        }

        let statuses = survey.answers.iter().map(|(_, status)| status);
        EvictionGuard {
            left_bytes: statuses.filter(|status| !status.cluster_id.is_empty()).map(allowed_bytes).min(),
        }
    }

    /// Charges a value that is about to be moved or restored, and fails if it exceeds the budget. Blobs cost
    /// nothing, because they are shared.
    pub fn take(&mut self, size: u64) -> Result<(), Error> {
        let Some(left_bytes) = self.left_bytes.as_mut() else { return Ok(()) };
        if size > INLINE_VALUE_BYTES as u64 {
            return Ok(());
        }

        *left_bytes = left_bytes.checked_sub(size).ok_or_else(|| {
            Error::new(
                Kind::Rejected,
                "further small files would be stored a second time, and the disks may have no space for that",
                "upgrade all boards, after which they need no second copy; then run the same command again for the rest",
            )
        })?;
        Ok(())
    }
}

/// Returns how many bytes of copies a member can take.
fn allowed_bytes(status: &StatusResponse) -> u64 {
    let headroom_bytes = status.free_bytes.saturating_sub(status.low_mark_bytes + status.low_mark_bytes / 2);
    (headroom_bytes / HEADROOM_DIVISOR).max(status.low_mark_bytes / GRACE_DIVISOR)
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;

    use super::*;

    #[test]
    fn many_tiny_copies_count_as_new_data() {
        assert_eq!(stored_again_below(9, repeat_n(2_048, 2_048)), 0);
        assert_eq!(stored_again_below(9, repeat_n(2_048, 2_049)), 4_096);
        assert_eq!(stored_again_below(9, repeat_n(4_096, 10_000)), 0);
        assert_eq!(stored_again_below(8, repeat_n(2_048, 1)), 65_537);
    }
}

//! Chooses which value files (see `separate`) to empty. Does no I/O.
//!
//! A file is *sparse* if much of it is *garbage*: deleted or replaced values. One *step* rewrites the
//! remaining values of some sparse files, so that RocksDB can delete those files.
//!
//! Invariants:
//! - the files with the largest share of garbage come first, whatever their age. So long-lived values are
//!   moved about once, into files of their own, and then cost nothing more;
//! - the fuller the disk, the more is written to free a byte;
//! - a step fits into the free space, and there is a step for a nearly full disk too;
//! - a little garbage is tolerated, because the file with a camera's oldest pictures is always partly
//!   deleted.

use storage::SpaceReport;

use crate::{DatabaseSizes, is_short_of_space, separate::ValueFile};

/// With plenty of free space, a file qualifies when this fraction of it is garbage.
const GARBAGE_DIVISOR: u64 = 2;
/// The fraction on a disk that is short of space.
const SHORT_GARBAGE_DIVISOR: u64 = 4;
/// The fraction on a disk that is within half a low mark of refusing data.
const URGENT_GARBAGE_DIVISOR: u64 = 32;
/// Tolerated garbage, in write buffers. A file has about the size of one.
const TOLERATED_BUFFERS: u64 = 4;
const SHORT_TOLERATED_BUFFERS: u64 = 2;
/// A step takes no further file once it moves this many write buffers of values.
const STEP_BUFFERS_MAX: u64 = 8;

/// Returns the amount of garbage below which moving values, and then compacting the tables, is not worth it.
pub(super) fn tolerated_bytes(sizes: &DatabaseSizes, space: &SpaceReport) -> u64 {
    if is_short_of_space(space) {
        sizes.short_threshold_bytes(SHORT_TOLERATED_BUFFERS, space)
    } else {
        (sizes.value_bytes / GARBAGE_DIVISOR)
            .max(sizes.table_bytes)
            .max(TOLERATED_BUFFERS * sizes.write_buffer_bytes)
    }
}

/// Returns the files to empty in the next step, the sparsest first.
pub(super) fn choose(
    mut files: Vec<ValueFile>,
    sizes: &DatabaseSizes,
    space: &SpaceReport,
) -> Vec<ValueFile> {
    let divisor = if space.free_bytes < space.low_mark_bytes.saturating_add(space.low_mark_bytes / 2) {
        URGENT_GARBAGE_DIVISOR
    } else if is_short_of_space(space) {
        SHORT_GARBAGE_DIVISOR
    } else {
        GARBAGE_DIVISOR
    };
    files.retain(|file| file.garbage_bytes > 0 && file.garbage_bytes >= file.bytes / divisor);

    let mut garbage_bytes: u64 = files.iter().map(|file| file.garbage_bytes).sum();
    let tolerated_bytes = tolerated_bytes(sizes, space);
    if garbage_bytes < tolerated_bytes {
        return Vec::new();
    }

    // The sort key is the file's live share, as a fixed-point number.
    files.sort_by_key(|file| (u128::from(file.live_bytes()) << u64::BITS) / u128::from(file.bytes.max(1)));
    let mut moved_bytes = 0;
    files.retain(|file| {
        // Continue down to half of the tolerated garbage, so that the next small deletion needs no step of
        // its own.
        let is_chosen = garbage_bytes >= tolerated_bytes / 2
            && moved_bytes < STEP_BUFFERS_MAX * sizes.write_buffer_bytes
            && sizes.compaction_fits(moved_bytes + file.live_bytes(), space);
        if is_chosen {
            moved_bytes += file.live_bytes();
            garbage_bytes -= file.garbage_bytes;
        }
        is_chosen
    });
    files
}

#[cfg(test)]
mod tests {
    use storage::SpaceState;

    use super::*;

    const MIB: u64 = 1 << 20;

    /// Returns the numbers of the chosen files, given the garbage in each. All files have 16 MiB, and the low
    /// mark is 512 MiB.
    fn chosen(garbage_mib: &[u64], free_mib: u64) -> Vec<u64> {
        let file =
            |(number, mib): (u64, &u64)| ValueFile { number, bytes: 16 * MIB, garbage_bytes: mib * MIB };
        let sizes = DatabaseSizes {
            table_bytes: MIB,
            value_bytes: garbage_mib.len() as u64 * 16 * MIB,
            garbage_bytes: garbage_mib.iter().sum::<u64>() * MIB,
            buffered_bytes: 0,
            write_buffer_bytes: 16 * MIB,
            compaction_max_bytes: 512 * MIB,
        };
        let space = SpaceReport {
            free_bytes: free_mib * MIB,
            used_bytes: 0,
            low_mark_bytes: 512 * MIB,
            floor_bytes: 128 * MIB,
            state: SpaceState::Enough,
        };

        choose((0..).zip(garbage_mib).map(file).collect(), &sizes, &space)
            .iter()
            .map(|file| file.number)
            .collect()
    }

    #[test]
    fn the_sparsest_files_go_first_whatever_their_age() {
        assert_eq!(chosen(&[0, 0, 0, 0, 13, 15, 0, 14, 8], 900), [5, 7, 4]);
        assert_eq!(chosen(&[15, 0, 0, 0], 600), [], "the oldest pictures will be deleted soon");
    }

    #[test]
    fn a_fuller_disk_moves_more_for_less() {
        let moves = |garbage_mib, free_mib| !chosen(&[garbage_mib; 100], free_mib).is_empty();
        assert!(moves(8, 1_024) && !moves(7, 1_024));
        assert!(moves(4, 1_023) && !moves(3, 768));
        assert!(moves(1, 767) && !moves(0, 767));
    }

    #[test]
    fn a_step_is_bounded_and_fits() {
        let moved_mib = |free_mib| chosen(&[12; 100], free_mib).len() * 4;
        assert_eq!([600, 229, 40, 9].map(moved_mib), [128, 100, 16, 0]);
    }
}

//! What a marker proves, and when a mirror counts as verified. Pure. See [`super`] for the terms.
//!
//! The worker writes a dated marker into `.rusty-kv-mirror-markers` twice a day, so that the newest one
//! outlives a remote's rule that expires files after a day. A stray board's password may be mistyped, so
//! nothing that it sends counts as sent.

use std::time::Duration;

use proto::v1::{MirrorProof, WrittenFile};
use rules::{MIRROR_NO_SPACE_SUFFIX, MIRROR_STRAY_BOARDS_MAX, MIRROR_WEAK_KEY_SUFFIX};
use time::OffsetDateTime;

const MARKER_PERIOD: Duration = Duration::from_hours(12);
/// A file younger than this cannot have expired at any remote, so its absence is a loss.
const RECENT: Duration = Duration::from_hours(23);
const READ_BACK_PERIOD: Duration = Duration::from_hours(24);
/// The longest entry that a node accepts in the list of stray boards.
const BOARD_ENTRY_MAX_BYTES: usize = 64;

/// Whether a board sees the copy that the position describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyIdentity {
    Same,
    /// The board does not find the copy, and so is stray.
    Other,
    /// The board may work, but the mirror is unverified until all files have been compared.
    Unknown,
}

/// Returns the path of the newest marker at the remote, or `None` if the copy has no marker yet.
pub fn marker_name(proof: &MirrorProof) -> Option<String> {
    let MirrorProof { copy_id, marked_ms, .. } = *proof;
    let date = OffsetDateTime::from_unix_timestamp((marked_ms / 1_000) as i64).ok()?.date();
    (copy_id != 0).then(|| format!(".rusty-kv-mirror-markers/{date}-{marked_ms}-{copy_id:016x}"))
}

/// Judges a copy that has no marker yet, and lacks a file that was written at `written_ms`. The absence of an
/// old file alone proves nothing, because the file may have expired.
pub fn identity_if_absent(proof: &MirrorProof, written_ms: u64, now_ms: u64) -> CopyIdentity {
    // A loss that was noticed in time does not turn into an expiry by waiting.
    if is_recent(written_ms, now_ms) || !proof.stray_boards.is_empty() {
        CopyIdentity::Other
    } else {
        CopyIdentity::Unknown
    }
}

/// Returns whether the file is too young to have expired at the remote.
pub fn is_recent_file(file: &WrittenFile, now_ms: u64) -> bool {
    is_recent(file.written.unwrap_or_default().ms, now_ms)
}

fn is_recent(written_ms: u64, now_ms: u64) -> bool {
    distance(written_ms, now_ms) < RECENT
}

pub fn is_marker_due(proof: &MirrorProof, now_ms: u64) -> bool {
    distance(proof.marked_ms, now_ms) >= MARKER_PERIOD
}

/// Returns whether it is time to read a file back. That is never due while the copy is known to be
/// incomplete.
pub fn is_read_back_due(proof: &MirrorProof, now_ms: u64) -> bool {
    !proof.is_incomplete && distance(proof.read_back_ms, now_ms) >= READ_BACK_PERIOD
}

/// Returns when a file was last read back, or `None` if the mirror is unverified.
pub fn verified_ms(proof: &MirrorProof) -> Option<u64> {
    let is_in_doubt = proof.is_uncertain || proof.is_incomplete || !proof.stray_boards.is_empty();
    (proof.read_back_ms > 0 && !is_in_doubt).then_some(proof.read_back_ms)
}

/// Returns whether the copy has been readable, but is in a doubt that only `mirror check` can end.
pub fn needs_comparison(proof: &MirrorProof) -> bool {
    proof.is_uncertain && proof.read_back_ms > 0
}

/// Adds `board` to the stray boards if it sees another copy and the list has room. Removes it if it is not
/// stray.
pub fn record_board(proof: &mut MirrorProof, board: &str, identity: CopyIdentity) {
    set_listed(proof, board, identity == CopyIdentity::Other);
    set_listed(proof, &entry_with(board, MIRROR_WEAK_KEY_SUFFIX), false);
}

/// Lists `board` as one that sends nothing because of its weak key. That raises `mirror-broken` at nodes of
/// every version, because the entry is in the list of stray boards.
pub fn record_weak_key(proof: &mut MirrorProof, board: &str) {
    set_listed(proof, board, false);
    set_listed(proof, &entry_with(board, MIRROR_WEAK_KEY_SUFFIX), true);
}

/// Lists `board` as one that sends nothing because the copy would fill its node's disk, or ends that.
pub fn record_space(proof: &mut MirrorProof, board: &str, fits: bool) {
    set_listed(proof, &entry_with(board, MIRROR_NO_SPACE_SUFFIX), !fits);
}

/// Returns the entry of the stray boards for `board` with this suffix.
fn entry_with(board: &str, suffix: &str) -> String {
    let end = board.floor_char_boundary(BOARD_ENTRY_MAX_BYTES - suffix.len());
    format!("{}{suffix}", &board[..end])
}

/// Adds `entry` to the stray boards if the list has room, or removes it.
fn set_listed(proof: &mut MirrorProof, entry: &str, is_listed: bool) {
    let boards = &mut proof.stray_boards;
    if !is_listed {
        boards.retain(|known| known != entry);
    } else if boards.len() < MIRROR_STRAY_BOARDS_MAX && !boards.iter().any(|known| known == entry) {
        boards.push(entry.into());
    }
}

/// Returns the time between two moments, whichever comes first, so that a time from a wrong clock does not
/// put a check off for years.
fn distance(then_ms: u64, now_ms: u64) -> Duration {
    Duration::from_millis(now_ms.abs_diff(then_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    #[test]
    fn only_a_recent_absence_is_a_loss_and_it_stays_one() {
        let mut proof = MirrorProof::default();
        assert_eq!(identity_if_absent(&proof, 0, 22 * HOUR_MS), CopyIdentity::Other);
        assert_eq!(identity_if_absent(&proof, 0, 24 * HOUR_MS), CopyIdentity::Unknown);
        record_board(&mut proof, "pi1", CopyIdentity::Other);
        assert_eq!(identity_if_absent(&proof, 0, 24 * HOUR_MS), CopyIdentity::Other);
    }

    #[test]
    fn checks_fall_due_also_after_a_wrong_clock() {
        let proof =
            MirrorProof { marked_ms: 100 * HOUR_MS, read_back_ms: 100 * HOUR_MS, ..Default::default() };
        let due = |hour| (is_marker_due(&proof, hour * HOUR_MS), is_read_back_due(&proof, hour * HOUR_MS));
        assert_eq!([111, 112, 124, 1].map(due), [(false, false), (true, false), (true, true), (true, true)]);
    }

    #[test]
    fn weak_key_is_listed_until_the_board_checks_the_copy_again() {
        let (mut proof, board) = (MirrorProof::default(), "x".repeat(BOARD_ENTRY_MAX_BYTES));
        record_board(&mut proof, &board, CopyIdentity::Other);
        record_weak_key(&mut proof, &board);
        assert_eq!(Vec::from_iter(proof.stray_boards.iter().map(String::len)), [BOARD_ENTRY_MAX_BYTES]);
        assert!(proof.stray_boards[0].ends_with(MIRROR_WEAK_KEY_SUFFIX));

        record_board(&mut proof, &board, CopyIdentity::Same);
        assert!(proof.stray_boards.is_empty());
    }

    #[test]
    fn stray_boards_are_limited_and_each_clears_only_itself() {
        let mut proof = MirrorProof::default();
        for number in 0..=2 * MIRROR_STRAY_BOARDS_MAX {
            record_board(&mut proof, &format!("pi{}", number / 2), CopyIdentity::Other);
        }
        record_board(&mut proof, "pi0", CopyIdentity::Same);
        assert_eq!(proof.stray_boards.len(), MIRROR_STRAY_BOARDS_MAX - 1);
    }
}

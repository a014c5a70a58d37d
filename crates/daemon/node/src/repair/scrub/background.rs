//! Continuously verifies all blobs and the state of this disk.
//!
//! The blobs are read in the order of their hashes, in 256 parts. One part is due every [`PART_PERIOD`], and one a
//! while after each start. So a whole round takes two weeks, and a board that is off for half of each day needs
//! less than a month. Time that passes while the board is off does not count, because a board without a clock
//! cannot measure it.
//!
//! Each part's files are also compared with the references, which finds missing blobs and forgotten garbage.
//!
//! The number of the next part is in the file `scrub` in the data directory. Without it a round starts at an
//! arbitrary part.
//!
//! The state is read once in each round: a stretch of it after each part, until its end is reached. The file
//! `scrub-state` holds the key at which reading resumes.

use std::{
    fs::File,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use replica::state::{self, BlobRef};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, sleep_until},
};

use super::{check::BlobChecker, database};
use crate::{engine::active_state::ActiveState, repair::damage::Damage, shutdown::Shutdown};

const ROUND_PERIOD: Duration = Duration::from_secs(14 * 86_400);
const PART_PERIOD: Duration = Duration::from_secs(ROUND_PERIOD.as_secs() / 256);
/// Delay after startup, when the node is busy with other work.
const START_DELAY: Duration = Duration::from_secs(300);
/// Limit on the scrub's read rate: a tenth of what a slow card can read.
const READ_MAX_BYTES_PER_S: u64 = 2 << 20;
/// Poll interval while waiting for uploads to finish.
const UPLOAD_POLL_PERIOD: Duration = Duration::from_secs(1);
/// Blobs looked up at a time.
const PAGE_ITEMS: usize = 256;

/// Longest time of each part that is spent on the state.
const STATE_TIME_MAX: Duration = Duration::from_secs(PART_PERIOD.as_secs() / 2);
/// The content of `scrub-state` once this round has read the whole state. It sorts after all keys.
const STATE_END: &[u8] = &[u8::MAX];

/// The task that verifies this disk in the background.
pub struct BackgroundScrub {
    pub checker: BlobChecker,
    pub state: ActiveState,
    pub damage: Arc<Damage>,
    pub data_dir: PathBuf,
    /// Where the round starts if no position was saved.
    pub default_part: u8,
}

impl BackgroundScrub {
    /// Verifies one part every `PART_PERIOD`. Runs as long as the node.
    pub async fn run(self, shutdown: Shutdown) {
        let path = self.data_dir.join("scrub");
        let mut part = read_position(&path).unwrap_or(self.default_part);
        sleep(START_DELAY).await;
        self.checker.remove_orphaned_checksums().await;

        while !shutdown.is_stopping() {
            let next_at = Instant::now() + PART_PERIOD;
            self.checker.blobs.inventory.check(part);
            if let Err(error) = self.verify_part(part, next_at).await {
                log::warn!(error:%; "cannot read from the state which blobs to verify; trying again in an hour");
            } else {
                if let Err(error) = verify_state(&self.state, &self.damage, &self.data_dir, part == 0).await {
                    log::warn!(error:%; "the state could not be verified; trying again in an hour");
                }

                part = part.wrapping_add(1);
                let path: PathBuf = path.clone();
                if let Ok(Err(error)) = spawn_blocking(move || write_position(&path, part)).await {
                    log::warn!(error:%; "the next start will verify some blobs again, because the file `scrub` \
                                     cannot be written");
                }
            }

            sleep_until(next_at).await;
        }
    }

    /// Reads the blobs whose hashes start with the byte `part`. Yields to uploads, but only until `next_at`.
    async fn verify_part(&self, part: u8, next_at: Instant) -> Result<(), replica::Error> {
        let mut after = before_part(part);
        loop {
            let state = self.state.get();
            let page = spawn_blocking(move || state::blobs(&*state, after, PAGE_ITEMS)).await;
            // The blocking task fails only if the node is stopping.
            let Ok(page) = page else { return Ok(()) };
            let page: Vec<BlobRef> = page?.into_iter().take_while(|blob| blob.hash[0] == part).collect();
            let Some(last) = page.last() else { return Ok(()) };
            after = Some(last.hash);

            for blob in page {
                while self.checker.blobs.is_receiving() && Instant::now() < next_at {
                    sleep(UPLOAD_POLL_PERIOD).await;
                }
                self.checker.check(blob, pause_after).await;
            }
        }
    }
}

/// Reads records of the state for up to `STATE_TIME_MAX`, and saves where to resume. A new round starts at
/// the first record. After a failure, the next call resumes at the step that failed.
async fn verify_state(
    state: &ActiveState,
    damage: &Damage,
    data_dir: &Path,
    is_new_round: bool,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let path = data_dir.join("scrub-state");
    let saved = tokio::fs::read(&path).await.unwrap_or_default();
    let mut start = if is_new_round { Vec::new() } else { saved.clone() };

    let deadline = Instant::now() + STATE_TIME_MAX;
    let mut result = Ok(());
    while result.is_ok() && start != STATE_END && Instant::now() < deadline {
        match database::step(state, damage, start.clone()).await {
            Ok(step) => {
                start = step.next.unwrap_or(STATE_END.to_vec());
                sleep(pause_after(step.bytes)).await;
            }
            Err(error) => result = Err(error.into()),
        }
    }

    // Save after a failure too, because the file may still hold the previous round's `STATE_END`.
    if start != saved {
        result = result.and(tokio::fs::write(&path, start).await.map_err(Into::into));
    }
    result
}

/// Returns the last hash before those that begin with the byte `part`; `None` for the first part.
fn before_part(part: u8) -> Option<[u8; 32]> {
    let mut hash = [u8::MAX; 32];
    hash[0] = part.checked_sub(1)?;
    Some(hash)
}

/// Returns the pause after a read of `bytes` that keeps the rate within `READ_MAX_BYTES_PER_S`.
fn pause_after(bytes: u64) -> Duration {
    Duration::from_micros(bytes * 1_000_000 / READ_MAX_BYTES_PER_S)
}

/// Reads the number of the next part; `None` if the file is missing or invalid.
fn read_position(path: &Path) -> Option<u8> {
    let text = std::fs::read_to_string(path).ok()?;
    u8::from_str_radix(text.trim(), 16).ok()
}

/// Saves the number of the next part. Overwriting the few bytes in place costs the card one block, and leaves
/// the old or the new number after a power cut.
fn write_position(path: &Path, part: u8) -> std::io::Result<()> {
    let file = File::options().create(true).truncate(false).write(true).open(path)?;
    file.write_all_at(format!("{part:02x}\n").as_bytes(), 0)
}

#[cfg(test)]
mod tests {
    use storage::MemState;

    use super::*;
    use crate::repair::scrub::unreadable_state::UnreadableState;

    #[tokio::test]
    async fn a_round_reads_the_state_until_that_succeeds() {
        let dir = tempfile::tempdir().unwrap();
        let intact = ActiveState::new(Arc::new(MemState::default()));
        let unreadable = ActiveState::new(Arc::new(UnreadableState));
        let damage = Damage::default();
        let verify = |state, is_new_round| verify_state(state, &damage, dir.path(), is_new_round);
        verify(&intact, true).await.unwrap();

        verify(&unreadable, true).await.unwrap_err();
        verify(&unreadable, false).await.expect_err("the state is read again");

        verify(&intact, false).await.unwrap();
        verify(&unreadable, false).await.expect("this round has nothing left to read");
    }

    #[test]
    fn a_board_that_is_off_for_half_of_each_day_reads_everything_within_a_month() {
        let parts_a_day = 86_400 / 2 / PART_PERIOD.as_secs();
        assert!(256_u64.div_ceil(parts_a_day) <= 31);
    }

    #[test]
    fn the_parts_together_have_every_hash_once() {
        assert_eq!(before_part(0), None);
        for part in 1..=u8::MAX {
            let (before, mut first) = (before_part(part).unwrap(), [0; 32]);
            first[0] = part;
            assert!(before < first);
            assert_eq!(before[1..], [u8::MAX; 31], "nothing lies between them");
        }
    }

    #[test]
    fn the_next_start_goes_on_where_this_one_was() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("scrub");
        for part in [0xfe, 0x07] {
            write_position(&path, part).unwrap();
            assert_eq!(read_position(&path), Some(part));
        }
        std::fs::write(&path, [0; 3]).unwrap();
        assert_eq!(read_position(&path), None);
        std::fs::remove_file(&path).unwrap();
        assert_eq!(read_position(&path), None);
    }
}

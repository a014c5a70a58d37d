//! Tests that serving a blob detects damage, and limits its full reads and threads.

use std::{fs, path::PathBuf, time::Duration};

use fastrand::Rng;
use storage::{BLOB_BLOCK_BYTES, Blobs, testing::Scratch};
use tokio::{runtime, time::timeout};

use super::*;
use crate::blobs::local::full_reads::ABANDONED_MAX_READS;

const LARGE_BYTES: u64 = SMALL_BLOB_MAX_BYTES + 1;

/// Returns a position below `size`, half of the time at the edge of a block.
fn random_position(random: &mut Rng, size: u64) -> u64 {
    let anywhere = random.u64(..size);
    let edge = (anywhere.next_multiple_of(BLOB_BLOCK_BYTES) + random.u64(..3)).saturating_sub(1);
    if random.bool() { anywhere } else { edge.min(size - 1) }
}

/// Damages the file in a random way. Returns whether it has changed.
fn damage(random: &mut Rng, path: PathBuf) -> bool {
    let Ok(intact) = fs::read(&path) else { return false };
    let mut bytes = intact.clone();
    let at = random_position(random, bytes.len().max(1) as u64) as usize;

    match random.u64(..8) {
        0 => bytes.truncate(at),
        1 => bytes.clear(),
        2 => bytes.push(0),
        3 => bytes.iter_mut().skip(at).take(4096).for_each(|byte| *byte = 0),
        4 => bytes.rotate_left(at),
        _ => bytes.get_mut(at).into_iter().for_each(|byte| *byte ^= 1 << random.u64(..8)),
    }

    fs::write(path, &bytes).unwrap();
    bytes != intact
}

/// A store with one blob.
struct Fixture {
    dir: Scratch,
    local_blobs: Arc<LocalBlobs>,
    hash: BlobHash,
    value: Vec<u8>,
    has_space: bool,
}

impl Fixture {
    fn new(size: u64) -> Fixture {
        let dir = Scratch::create();
        let blobs = Blobs::open(&dir).unwrap();
        let mut value = vec![0; size as usize];
        Rng::with_seed(size).fill(&mut value);
        let mut writer = blobs.create().unwrap();
        writer.write(&value).unwrap();
        let (hash, _) = writer.finish().unwrap();
        Fixture { dir, local_blobs: Arc::new(LocalBlobs::new(blobs, 1)), hash, value, has_space: true }
    }

    fn without_checksums(size: u64) -> Fixture {
        let fixture = Fixture::new(size);
        let _ = fs::remove_file(fixture.checksums_file());
        fixture
    }

    fn blob_file(&self) -> PathBuf {
        self.local_blobs.files.folder_path(self.hash.0[0]).join(self.hash.to_string())
    }

    fn checksums_file(&self) -> PathBuf {
        self.dir.join("checksums").join(self.hash.to_string())
    }

    fn flip_bit(&self, at: usize) {
        let mut bytes = self.value.clone();
        bytes[at] ^= 1;
        fs::write(self.blob_file(), bytes).unwrap();
    }

    fn serve(&self, range: Range<u64>) -> mpsc::Receiver<Result<Bytes, Error>> {
        serve(self.local_blobs.clone(), self.hash, range, self.has_space)
    }
}

/// Collects the bytes of a stream. If the stream fails, the error holds the bytes received until then.
async fn receive_all(mut chunks: mpsc::Receiver<Result<Bytes, Error>>) -> Result<Vec<u8>, Vec<u8>> {
    let mut bytes = Vec::new();
    while let Some(chunk) = chunks.recv().await {
        let Ok(chunk) = chunk else { return Err(bytes) };
        bytes.extend_from_slice(&chunk);
    }
    Ok(bytes)
}

#[tokio::test]
async fn no_damage_lets_a_wrong_byte_out() {
    let sizes = [70_000, BLOB_BLOCK_BYTES, 900_000, SMALL_BLOB_MAX_BYTES, LARGE_BYTES, 5 << 20];
    let mut failed = 0;
    let mut served_beside_damage = 0;
    for seed in 0..120 {
        let mut random = Rng::with_seed(seed);
        let size = sizes[seed as usize % sizes.len()];
        let mut fixture = Fixture::new(size);
        let mut is_damaged = false;
        for _ in 0..10 {
            match random.u64(..6) {
                0 | 1 => is_damaged |= damage(&mut random, fixture.blob_file()),
                2 => drop(damage(&mut random, fixture.checksums_file())),
                3 => drop(fs::remove_file(fixture.checksums_file())),
                4 => fixture.local_blobs = Arc::new(LocalBlobs::new(Blobs::open(&fixture.dir).unwrap(), 1)),
                _ => fixture.has_space = !fixture.has_space,
            }

            let [one, other] = [(); 2].map(|()| random_position(&mut random, size));
            let range = if random.u64(..5) == 0 { 0..size } else { one.min(other)..one.max(other) + 1 };
            let expected = &fixture.value[range.start as usize..range.end as usize];
            match receive_all(fixture.serve(range)).await {
                Ok(bytes) => {
                    assert!(bytes == expected, "seed {seed}: wrong bytes");
                    served_beside_damage += u32::from(is_damaged);
                }
                Err(bytes) => {
                    assert!(is_damaged, "seed {seed}: an intact blob was refused");
                    assert!(bytes.len() < expected.len() && expected.starts_with(&bytes), "seed {seed}");
                    assert_eq!(fixture.local_blobs.files.has(&fixture.hash).unwrap(), None, "seed {seed}");
                    failed += 1;
                    break;
                }
            }
        }
    }

    assert!(failed > 50 && served_beside_damage > 10, "{failed} failed, {served_beside_damage} served");
}

#[tokio::test]
async fn only_the_first_seek_reads_the_whole_blob() {
    for (size, has_space, is_saved) in
        [(SMALL_BLOB_MAX_BYTES, true, false), (LARGE_BYTES, true, true), (LARGE_BYTES, false, false)]
    {
        let fixture = Fixture { has_space, ..Fixture::without_checksums(size) };
        assert!(receive_all(fixture.serve(5..9)).await.is_ok());
        assert_eq!(fixture.checksums_file().exists(), is_saved);

        // Another full read would find this.
        fixture.flip_bit(0);
        assert!(receive_all(fixture.serve(size - 9..size)).await.is_ok());
        assert_eq!(receive_all(fixture.serve(5..9)).await, Err(Vec::new()));
    }
}

#[tokio::test]
async fn long_download_without_checksums_starts_at_once_and_is_verified_at_its_end() {
    for size in [VERIFIED_FIRST_MAX_BYTES, VERIFIED_FIRST_MAX_BYTES + 1] {
        let fixture = Fixture::without_checksums(size);
        assert!(receive_all(fixture.serve(0..size)).await.is_ok_and(|bytes| bytes == fixture.value));
        fs::remove_file(fixture.checksums_file()).expect("the download has saved them");

        fixture.flip_bit(0);
        let sent = receive_all(fixture.serve(0..size)).await.map(drop).unwrap_err().len() as u64;
        assert_eq!(sent, if size > VERIFIED_FIRST_MAX_BYTES { size - 1 } else { 0 });
        assert_eq!(receive_all(fixture.serve(1..size)).await, Err(Vec::new()));
        assert!(!fixture.checksums_file().exists());
    }
}

#[tokio::test]
async fn parallel_requests_share_one_full_read() {
    let fixture = Fixture::without_checksums(LARGE_BYTES);
    let other = fixture.local_blobs.full_reads.join(fixture.hash);
    other.set(Err("another request found damage".into())).unwrap();
    assert!(receive_all(fixture.serve(5..9)).await.is_err());
    drop(other);
    assert!(receive_all(fixture.serve(5..9)).await.is_ok());
}

#[tokio::test]
async fn few_full_reads_outlast_their_clients() {
    for others in [ABANDONED_MAX_READS - 1, ABANDONED_MAX_READS] {
        let fixture = Fixture::without_checksums(LARGE_BYTES);
        let _permits: Vec<_> =
            (0..others).map(|_| fixture.local_blobs.full_reads.permit_to_continue()).collect();
        let (chunks, _) = mpsc::channel(1);
        let request = RangeRequest {
            local_blobs: fixture.local_blobs.clone(),
            hash: fixture.hash,
            range: 5..9,
            has_space: true,
        };

        request.send(None, &chunks).await.unwrap();
        assert_eq!(fixture.checksums_file().exists(), others < ABANDONED_MAX_READS);
    }
}

#[test]
fn a_reader_that_pauses_occupies_no_thread() {
    // More than the queue holds.
    let size = 3 * CHUNKS_QUEUED as u64 * BLOB_BLOCK_BYTES;
    let fixture = Fixture::new(size);
    let runtime = runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build();
    runtime.unwrap().block_on(async {
        let pausing = fixture.serve(0..size);
        let other = timeout(Duration::from_secs(30), receive_all(fixture.serve(1..size))).await;
        assert!(other.expect("the only thread is free").is_ok_and(|bytes| bytes == fixture.value[1..]));
        assert!(
            receive_all(pausing).await.is_ok_and(|bytes| bytes == fixture.value),
            "other bytes after the pause"
        );
    });
}

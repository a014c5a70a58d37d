//! Tests the spool on a real directory. Mounts and frozen disks need root, so the end-to-end stage `pictures`
//! tests those.

use std::fs;

use bytes::Bytes;
use client::WallTime;
use rustix::fs::{CWD, Mode, mkfifoat};
use tempfile::tempdir;

use super::{
    super::timestamp::{ClockSample, Uptime},
    backlog::MEMORY_MAX_BYTES,
    directory::TEMPORARY,
    owner::{OWNER, OWNER_COPY},
    *,
};

/// A time that a synchronized clock could show.
const TRUE_MS: u64 = 1_797_759_492_000;
const NEVER: Duration = Duration::from_secs(3_600);

/// Opens a spool with room for 10 bytes, which never counts as stalled.
async fn open_for(dir: &Path, prefix: &str, boot_id: u64) -> Result<Spool, Error> {
    Spool::open(dir, prefix.as_bytes(), Some(10), BootClock::new(boot_id), NEVER).await
}

async fn open(dir: &Path, boot_id: u64) -> Spool {
    open_for(dir, "cams/a/", boot_id).await.unwrap()
}

fn clock_sample(boot_id: u64, uptime_ms: u64, ms: u64, is_certain: bool) -> ClockSample {
    ClockSample { uptime: Uptime { boot_id, ms: uptime_ms }, wall: WallTime { ms, is_certain } }
}

async fn add_captured(spool: &Spool, text: &str, captured_at: ClockSample) -> Vec<u64> {
    spool.add(Picture { bytes: text.to_owned().into(), captured_at: captured_at.into() }).await.times_ms
}

/// Adds a picture with the certain time `ms`, and returns the times of the pictures that were dropped.
async fn add(spool: &Spool, text: &str, ms: u64) -> Vec<u64> {
    add_captured(spool, text, clock_sample(1, 0, ms, true)).await
}

/// Corrects the pictures' times, as the uploader does when the clock is synchronized at `now`.
fn synchronize(spool: &Spool, now: ClockSample) {
    let mut boot = BootClock::new(now.uptime.boot_id);
    boot.observe(now);
    spool.redate(boot);
}

/// Empties and closes the spool, and returns the time, number and content of each picture.
async fn drain(spool: Spool) -> Vec<(u64, usize, Bytes)> {
    let mut all = Vec::new();
    while let Some((id, _)) = spool.next(Instant::now()) {
        if let LoadOutcome::Ready(picture, number) = spool.load(id).await {
            all.push((picture.captured_at.ms, number, picture.bytes));
        }
        spool.remove(id);
    }
    spool.close().await;
    all
}

/// Returns the paths of the picture files in `dir`.
fn pictures(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    paths.filter(|path| path.extension().is_some()).collect()
}

#[tokio::test]
async fn times_and_order_survive_restarts() {
    let dir = tempdir().unwrap();
    // The second boot begins in 1970, and a later run learns its time.
    for (text, captured_at) in [
        ("a", clock_sample(1, 500, TRUE_MS, true)),
        ("b", clock_sample(2, 1_000, 1_000, false)),
        ("", clock_sample(2, 9_000, TRUE_MS + 60_000, true)),
        ("c", clock_sample(3, 700, 700, false)),
    ] {
        let spool = open(dir.path(), captured_at.uptime.boot_id).await;
        match text {
            "" => synchronize(&spool, captured_at),
            _ => drop(add_captured(&spool, text, captured_at).await),
        }
        spool.close().await;
    }

    let spool = open(dir.path(), 4).await;
    synchronize(&spool, clock_sample(4, 100, TRUE_MS + 999_000, true));
    let expected = [(TRUE_MS, 1, "a".into()), (TRUE_MS + 52_000, 1, "b".into()), (700, 1, "c".into())];
    assert_eq!(drain(spool).await, expected);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2, "only the prefix and its copy are left");
}

#[tokio::test]
async fn key_is_final_after_the_first_attempt() {
    let dir = tempdir().unwrap();
    let spool = open(dir.path(), 1).await;
    add_captured(&spool, "a", clock_sample(1, 500, 500, false)).await;
    spool.renumber(1);
    spool.load(1).await;

    let on_disk =
        name::SpoolFileName::parse(pictures(dir.path())[0].file_name().unwrap().to_str().unwrap()).unwrap();
    assert_eq!((on_disk.captured_at.provisional, on_disk.number), (None, 2));
    spool.close().await;

    let spool = open(dir.path(), 1).await;
    synchronize(&spool, clock_sample(1, 900, TRUE_MS, true));
    assert_eq!(drain(spool).await, [(500, 2, "a".into())]);
}

#[tokio::test]
async fn full_spool_drops_the_oldest() {
    let dir = tempdir().unwrap();
    let spool = open(dir.path(), 1).await;
    // The clock goes back.
    for (text, ms, dropped) in [("aaaa", 9, &[][..]), ("bbbb", 8, &[]), ("cc", 7, &[]), ("ddddd", 6, &[9, 8])]
    {
        assert_eq!(add(&spool, text, ms).await, dropped);
    }

    assert!(add(&spool, "larger than the spool", 5).await.is_empty() && spool.failure().is_some());
    assert_eq!(spool.close().await, RemainingPictures { in_directory: 2, elsewhere: 0, lost: 1 });
    assert_eq!(drain(open(dir.path(), 1).await).await, [(7, 1, "cc".into()), (6, 1, "ddddd".into())]);
}

#[tokio::test]
async fn failing_disk_drops_nothing() {
    let dir = tempdir().unwrap();
    let spool = open(dir.path(), 1).await;
    add(&spool, "aaaaaaaa", 1).await;
    fs::create_dir(dir.path().join(TEMPORARY)).unwrap();
    assert!(add(&spool, "bbbbbbbb", 2).await.is_empty() && spool.failure().is_some());
    assert_eq!(drain(spool).await, [(1, 1, "aaaaaaaa".into()), (2, 1, "bbbbbbbb".into())]);
}

#[tokio::test]
async fn pictures_in_memory_follow_those_on_a_disk_that_appears() {
    let home = tempdir().unwrap();
    let dir = home.path().join("spool");
    let away = home.path().join("away");
    let spool = open(&away, 1).await;
    add(&spool, "a", 1).await;
    add(&spool, "b", 2).await;
    spool.close().await;

    std::os::unix::fs::symlink("disk", &dir).unwrap();
    let spool = open(&dir, 1).await;
    add(&spool, "c", 3).await;
    assert!(spool.failure().is_some());

    fs::rename(&away, home.path().join("disk")).unwrap();
    add(&spool, "d", 4).await;
    assert!(spool.failure().is_none());

    assert_eq!(spool.close().await, RemainingPictures { in_directory: 4, ..RemainingPictures::default() });
    let times: Vec<u64> = drain(open(&dir, 1).await).await.iter().map(|(ms, ..)| *ms).collect();
    assert_eq!(times, [1, 2, 3, 4]);
}

#[tokio::test]
async fn pictures_follow_the_path_to_another_directory() {
    let home = tempdir().unwrap();
    let dir = home.path().join("spool");
    let covered = home.path().join("covered");
    let spool = open(&dir, 1).await;
    add(&spool, "a", 1).await;
    add(&spool, "b", 2).await;

    fs::rename(&dir, &covered).unwrap();
    assert_eq!(spool.close().await, RemainingPictures { in_directory: 2, ..RemainingPictures::default() });
    assert!(pictures(&covered).is_empty() && spool.take_replacement());
    assert_eq!(drain(open(&dir, 1).await).await, [(1, 1, "a".into()), (2, 1, "b".into())]);
}

#[tokio::test]
async fn directory_of_another_capture_gets_no_pictures() {
    let home = tempdir().unwrap();
    let [dir, own, other] = ["spool", "own", "other"].map(|name| home.path().join(name));
    let point_to = |target: &Path| {
        std::os::unix::fs::symlink(target, home.path().join("link")).unwrap();
        fs::rename(home.path().join("link"), &dir).unwrap();
    };

    fs::create_dir(&own).unwrap();
    point_to(&own);
    let spool = open(&dir, 1).await;
    let second = open_for(&other, "cams/b/", 1).await.unwrap();

    point_to(&other);
    add(&spool, "a", 1).await;
    assert!(spool.failure().is_some() && pictures(&other).is_empty());

    second.close().await;
    point_to(&own);
    assert_eq!(spool.close().await, RemainingPictures { in_directory: 1, ..RemainingPictures::default() });
}

#[tokio::test]
async fn hung_disk_holds_up_no_new_picture_and_memory_is_bounded() {
    let dir = tempdir().unwrap();
    let mut spool = Spool::open(dir.path(), b"cams/a/", None, BootClock::new(1), NEVER).await.unwrap();
    add(&spool, "on the disk", 1).await;

    // Writes to this FIFO block like those to a hung disk, because nobody reads it.
    mkfifoat(CWD, dir.path().join(TEMPORARY), Mode::RWXU).unwrap();
    spool.stall_timeout = Duration::from_millis(50);
    add(&spool, &"x".repeat(2 << 20), 2).await;
    let _opens_when_the_write_begins = fs::File::open(dir.path().join(TEMPORARY)).unwrap();
    spool.wait_until(|_| false).await;

    let half = "x".repeat(MEMORY_MAX_BYTES as usize / 2);
    for (text, ms, dropped) in [(&half[..], 3, &[][..]), (&half, 4, &[2]), ("small", 5, &[3])] {
        assert_eq!(add(&spool, text, ms).await, dropped);
    }

    assert!(spool.failure().unwrap().message.ends_with("does not respond"));
    let times: Vec<u64> = drain(spool).await.iter().map(|(ms, ..)| *ms).collect();
    assert_eq!(times, [4, 5]);
}

#[tokio::test]
async fn unreadable_file_is_passed_and_tried_again() {
    let home = tempdir().unwrap();
    let dir = home.path().join("spool");
    let saved = home.path().join("saved");
    let spool = open(&dir, 1).await;
    add(&spool, "a", 1).await;
    let file = pictures(&dir).remove(0);
    add(&spool, "b", 2).await;

    fs::rename(&file, &saved).and_then(|()| fs::create_dir(&file)).unwrap();
    let before = Instant::now();
    assert!(matches!(spool.load(1).await, LoadOutcome::Unreadable(_)));
    assert_eq!(spool.next(before + NEVER).unwrap().0, 2);
    spool.remove(2);

    fs::remove_dir(&file).and_then(|()| fs::rename(&saved, &file)).unwrap();
    assert!(spool.next(before).is_none() && spool.next(before + NEVER).is_some());
    assert!(matches!(spool.load(1).await, LoadOutcome::Ready(..)));
}

#[tokio::test]
async fn damaged_and_foreign_files_are_not_uploaded() {
    let dir = tempdir().unwrap();
    let foreign = ["holiday.jpg", "2026_12_20_0938.jpg", TEMPORARY].map(|name| dir.path().join(name));
    let spool = open(dir.path(), 1).await;
    add(&spool, "abc", 1).await;
    spool.close().await;

    let damaged = pictures(dir.path()).remove(0);
    fs::write(&damaged, "ab").unwrap();
    foreign.iter().for_each(|path| fs::write(path, "x").unwrap());

    let spool = open(dir.path(), 1).await;
    assert!(matches!(spool.load(spool.next(Instant::now()).unwrap().0).await, LoadOutcome::Lost));
    assert_eq!(spool.close().await, RemainingPictures::default());
    assert!(foreign.iter().all(|path| path.exists()) && !damaged.exists());
}

#[tokio::test]
async fn spool_has_one_user_and_one_prefix() {
    let dir = tempdir().unwrap();
    let other = async || open_for(dir.path(), "cams/b/", 1).await.err().map(|error| error.message);
    let spool = open(dir.path(), 1).await;
    add(&spool, "a", 1).await;
    assert!(other().await.unwrap().ends_with("in use by another capture"));
    spool.close().await;
    assert!(other().await.unwrap().ends_with("has pictures for cams/a/"));
    drain(open(dir.path(), 1).await).await;
    assert_eq!(other().await, None);
}

/// Returns a closed spool in which one picture waits for `cams/a/`.
async fn spool_with_a_picture() -> tempfile::TempDir {
    let dir = tempdir().unwrap();
    let spool = open(dir.path(), 1).await;
    add(&spool, "a", 1).await;
    spool.close().await;
    dir
}

#[tokio::test]
async fn damaged_prefix_is_repaired_and_loses_no_picture() {
    for name in [OWNER, OWNER_COPY] {
        // `a` and `c` differ in one bit.
        for damaged in [&b""[..], &[0; 7], b"cams/a.", b"cams/c/", b"\xff\xffms/a/"] {
            let dir = spool_with_a_picture().await;
            fs::write(dir.path().join(name), damaged).unwrap();
            assert!(open_for(dir.path(), "other/", 1).await.is_err());

            let spool = open(dir.path(), 1).await;
            assert_eq!(spool.take_owner_damage(), name == OWNER);
            assert_eq!(drain(spool).await, [(1, 1, "a".into())]);
            assert_eq!(fs::read(dir.path().join(name)).unwrap(), b"cams/a/");
        }
    }
}

#[tokio::test]
async fn damaged_prefix_without_a_copy_stops_no_capture() {
    let dir = spool_with_a_picture().await;
    fs::remove_file(dir.path().join(OWNER_COPY)).unwrap();
    fs::write(dir.path().join(OWNER), [0; 7]).unwrap();
    assert_eq!(drain(open(dir.path(), 1).await).await.len(), 1);
}

#[tokio::test]
async fn intact_prefix_counts_until_it_is_deleted() {
    let dir = spool_with_a_picture().await;
    let refusal = async |prefix: &str| open_for(dir.path(), prefix, 1).await.err().map(|error| error.kind);
    assert_eq!(refusal("cams/c/").await, Some(Kind::Usage));

    // An older version changes the prefix, but not its copy.
    fs::write(dir.path().join(OWNER), "cams/b/").unwrap();
    assert_eq!(refusal("cams/a/").await, Some(Kind::Usage));

    fs::remove_file(dir.path().join(OWNER)).unwrap();
    assert_eq!(drain(open_for(dir.path(), "other/", 1).await.unwrap()).await.len(), 1);
}

#[tokio::test]
async fn lock_of_a_killed_capture_stops_no_pictures() {
    let dir = tempdir().unwrap();
    // The lock outlives the process that took it, because this one shares the descriptor.
    let shared = fs::File::open(dir.path()).unwrap();
    let mut killed =
        std::process::Command::new("flock").arg("0").stdin(shared.try_clone().unwrap()).spawn().unwrap();
    while !fs::read_to_string(format!("/proc/{}/status", killed.id())).unwrap().contains("zombie") {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }

    let spool = open(dir.path(), 1).await;
    add(&spool, "a", 1).await;
    assert!(spool.failure().is_some() && spool.next(Instant::now()).is_some());

    shared.unlock().unwrap();
    assert_eq!(spool.close().await, RemainingPictures { in_directory: 1, ..RemainingPictures::default() });
    killed.wait().unwrap();
}

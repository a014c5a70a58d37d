use std::{fs::File, os::unix::fs::FileExt as _};

use super::*;
use crate::testing::{Scratch, copy_as_killed};

fn content(len: usize) -> Vec<u8> {
    (0..len).map(|i| (i * i / 7) as u8).collect()
}

pub(super) fn hash_of(bytes: &[u8]) -> BlobHash {
    BlobHash(blake3::hash(bytes).into())
}

/// Stores `bytes` as an upload.
pub(super) fn put(blobs: &Blobs, bytes: &[u8]) -> BlobHash {
    let mut writer = blobs.create().unwrap();
    bytes.chunks(100_000).for_each(|chunk| writer.write(chunk).unwrap());
    writer.finish().unwrap().0
}

fn temp_file_count(dir: &Path) -> usize {
    names_in(&dir.join(TEMP)).unwrap().len()
}

#[test]
fn a_blob_is_found_by_its_content_and_read_in_parts() {
    let scratch = Scratch::create();
    let bytes = content(9_000_001);
    let blobs = Blobs::open(&scratch).unwrap();
    assert_eq!(blobs.has(&hash_of(&bytes)).unwrap(), None);

    let hash = put(&blobs, &bytes);
    assert_eq!(hash, hash_of(&bytes));

    let again = Blobs::open(&scratch).unwrap();
    assert_eq!(again.has(&hash).unwrap(), Some(9_000_001));
    let reader = again.open_blob(&hash).unwrap().unwrap();
    reader.verify(&hash).unwrap();

    let mut part = vec![0; 1000];
    assert_eq!(reader.read_at(8_999_500, &mut part).unwrap(), 501);
    assert_eq!(part[..501], bytes[8_999_500..]);
    assert_eq!(reader.read_at(9_000_001, &mut part).unwrap(), 0);

    assert_eq!(temp_file_count(&scratch), 0);
    assert!(again.open_blob(&BlobHash([0; 32])).unwrap().is_none());
}

#[test]
fn the_same_content_is_stored_once() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let (one, other) = (put(&blobs, &content(1000)), put(&blobs, b""));
    assert_eq!(put(&blobs, &content(1000)), one);
    assert_eq!([blobs.written_bytes(), blobs.added_bytes()], [2000, 1000]);

    let mut expected = vec![(one, 1000), (other, 0)];
    expected.sort_unstable();
    assert_eq!(blobs.list().unwrap(), expected);
    assert_eq!(temp_file_count(&scratch), 0);
}

#[test]
fn pull_restarts_after_failed_sync() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let hash = hash_of(&content(1000));
    let mut pull = blobs.pull(&hash).unwrap().unwrap();
    pull.write(&content(1000)).unwrap();

    // `/dev/null` accepts writes but cannot be synced.
    pull.file = File::options().write(true).open("/dev/null").unwrap();
    assert!(matches!(pull.finish(), Err(Error::Io { what: "cannot sync", .. })));
    assert_eq!(blobs.pulled_bytes(&hash).unwrap(), 0);
    assert_eq!(blobs.pull(&hash).unwrap().unwrap().len(), 0);
}

#[test]
fn a_shortened_blob_is_mended_by_writing_it_again() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let hash = put(&blobs, &content(1000));
    File::options().write(true).open(blobs.0.path_of(&hash)).unwrap().set_len(500).unwrap();
    put(&blobs, &content(1000));
    blobs.open_blob(&hash).unwrap().unwrap().verify(&hash).unwrap();
}

#[test]
fn a_rotten_blob_of_the_right_size_is_mended_by_writing_it_again() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let hash = put(&blobs, &content(1000));
    let rot =
        || File::options().write(true).open(blobs.0.path_of(&hash)).unwrap().write_all_at(b"!", 500).unwrap();
    let verify = || blobs.open_blob(&hash).unwrap().unwrap().verify(&hash);

    rot();
    put(&blobs, &content(1000));
    verify().unwrap();

    rot();
    assert!(verify().is_err());
    assert!(blobs.mark_damaged(&hash).unwrap());
    assert_eq!((blobs.has(&hash).unwrap(), blobs.list().unwrap()), (None, vec![]), "nobody may count on it");

    let mut pull = blobs.pull(&hash).unwrap().unwrap();
    pull.write(&content(1000)).unwrap();
    pull.finish().unwrap();
    assert_eq!(blobs.has(&hash).unwrap(), Some(1000));
    verify().unwrap();
    assert_eq!(temp_file_count(&scratch), 0);
}

#[test]
fn damage_mark_survives_restart() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let (mended, garbage) = (put(&blobs, &content(1000)), put(&blobs, b"garbage"));
    let mark_damaged = |hash| blobs.mark_damaged(&hash).unwrap();
    assert!(
        mark_damaged(mended)
            && mark_damaged(garbage)
            && !mark_damaged(garbage)
            && !mark_damaged(hash_of(b"never here"))
    );

    let blobs = Blobs::open(&scratch).unwrap();
    assert_eq!(blobs.list().unwrap(), []);
    let held = (0..=u8::MAX).map(|folder| blobs.files_in(folder).unwrap().len()).sum();
    assert_eq!(2_usize, held, "the bytes stay");

    put(&blobs, &content(1000));
    assert!(blobs.collect(&garbage, 5, || Ok(false)).unwrap());
    put(&blobs, b"garbage");
    let mut intact = vec![(mended, 1000), (garbage, 7)];
    intact.sort_unstable();
    assert_eq!(Blobs::open(&scratch).unwrap().list().unwrap(), intact);
}

#[test]
fn directory_at_blob_path_counts_as_damage() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let (mended, garbage) = (put(&blobs, &content(1000)), put(&blobs, b"garbage"));
    for hash in [mended, garbage] {
        let path = blobs.0.path_of(&hash);
        fs::remove_file(&path).unwrap();
        fs::create_dir(&path).unwrap();
        fs::write(path.join("inside"), "x").unwrap();
        assert_eq!(blobs.has(&hash).unwrap(), None);
        assert!(matches!(blobs.open_blob(&hash), Err(Error::Corrupt { .. })));
        assert!(matches!(blobs.recheck_damaged(&hash), Err(Error::Corrupt { .. })));
        assert!(blobs.mark_damaged(&hash).unwrap(), "it is reported once");
    }

    fs::create_dir(blobs.0.pull_path(&mended)).unwrap();
    let blobs = Blobs::open(&scratch).unwrap();
    assert!(!blobs.mark_damaged(&mended).unwrap(), "the next start knows of it");

    let mut pull = blobs.pull(&mended).unwrap().unwrap();
    pull.write(&content(1000)).unwrap();
    pull.finish().unwrap();
    assert!(blobs.collect(&garbage, 5, || Ok(false)).unwrap());
    assert_eq!(Blobs::open(&scratch).unwrap().list().unwrap(), [(mended, 1000)]);
    blobs.open_blob(&mended).unwrap().unwrap().verify(&mended).unwrap();
}

#[test]
fn an_upload_given_up_leaves_nothing() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let mut writer = blobs.create().unwrap();
    writer.write(b"half of it").unwrap();
    assert_eq!(temp_file_count(&scratch), 1);
    drop(writer);
    assert_eq!(temp_file_count(&scratch), 0);
    assert_eq!(blobs.list().unwrap(), []);
}

#[test]
fn a_kill_leaves_finished_blobs_and_half_a_pull() {
    let scratch = Scratch::create();
    let (live, killed) = (scratch.join("live"), scratch.join("killed"));
    let blobs = Blobs::open(&live).unwrap();
    let intact = put(&blobs, b"intact");
    let (mut upload, mut pull) = (blobs.create().unwrap(), blobs.pull(&hash_of(b"pulled")).unwrap().unwrap());
    upload.write(b"upl").unwrap();
    pull.write(b"pul").unwrap();

    copy_as_killed(&live, &killed);
    let blobs = Blobs::open(&killed).unwrap();
    assert_eq!(blobs.list().unwrap(), [(intact, 6)]);
    assert_eq!(blobs.unfinished_pulls().unwrap(), [hash_of(b"pulled")]);
    assert_eq!(temp_file_count(&killed), 1);
}

#[test]
fn a_pull_goes_on_where_it_stopped() {
    let scratch = Scratch::create();
    let bytes = content(5_000_000);
    let hash = hash_of(&bytes);
    let blobs = Blobs::open(&scratch).unwrap();
    let mut pull = blobs.pull(&hash).unwrap().unwrap();
    assert!(blobs.pull(&hash).unwrap().is_none(), "two would write into one file");
    pull.write(&bytes[..4_500_000]).unwrap();
    drop(pull);

    let blobs = Blobs::open(&scratch).unwrap();
    let mut pull = blobs.pull(&hash).unwrap().unwrap();
    assert_eq!(pull.len(), 4_500_000);
    pull.write(&bytes[4_500_000..]).unwrap();
    assert_eq!(pull.finish().unwrap(), (hash, 5_000_000));
    blobs.open_blob(&hash).unwrap().unwrap().verify(&hash).unwrap();
    assert_eq!(blobs.unfinished_pulls().unwrap(), []);
}

#[test]
fn a_pull_of_other_bytes_starts_over() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let mut pull = blobs.pull(&hash_of(b"good")).unwrap().unwrap();
    pull.write(b"evil").unwrap();
    assert!(matches!(pull.finish(), Err(Error::Corrupt { .. })));
    assert_eq!(blobs.list().unwrap(), []);
    assert_eq!(blobs.pull(&hash_of(b"good")).unwrap().unwrap().len(), 0);
    blobs.forget_pull(&hash_of(b"good")).unwrap();
    assert_eq!(temp_file_count(&scratch), 0);
}

#[test]
fn an_upload_promised_under_another_hash_is_refused() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let mut writer = blobs.create().unwrap();
    writer.write(b"truncated").unwrap();
    assert!(matches!(writer.finish_as(&hash_of(b"truncated upload")), Err(Error::Corrupt { .. })));
    assert_eq!((temp_file_count(&scratch), blobs.list().unwrap()), (0, vec![]));
}

#[test]
fn rotten_bytes_are_seen_by_verify() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let hash = put(&blobs, &content(300_000));
    let file = File::options().write(true).open(blobs.0.path_of(&hash)).unwrap();
    file.write_all_at(b"!", 290_000).unwrap();
    assert!(matches!(blobs.open_blob(&hash).unwrap().unwrap().verify(&hash), Err(Error::Corrupt { .. })));
}

#[test]
fn a_name_not_yet_durable_is_not_admitted_to() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let hash = put(&blobs, b"x");
    blobs.0.unreliable_blobs().insert(hash);
    assert_eq!(blobs.has(&hash).unwrap(), None);
    assert_eq!(blobs.list().unwrap(), []);
}

#[test]
fn a_hash_is_written_and_parsed() {
    let hash = hash_of(b"a");
    assert_eq!(hash.to_string().parse(), Ok(hash));
    for bad in ["", "ab", &"A".repeat(64), &"é".repeat(32), &"0".repeat(65)] {
        assert_eq!(bad.parse::<BlobHash>(), Err(NotAHash), "{bad}");
    }
}

/// Starts or resumes a pull of `bytes`, and stages it without committing it.
fn stage(blobs: &Blobs, bytes: &[u8]) -> StagedBlob {
    let mut writer = blobs.pull(&hash_of(bytes)).unwrap().unwrap();
    writer.write(&bytes[writer.len() as usize..]).unwrap();
    writer.stage_as(&hash_of(bytes)).unwrap()
}

#[test]
fn staged_blobs_count_only_after_their_commit() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let contents = [1, 100_000, SYNC_STEP_BYTES as usize + 1].map(content);
    let damaged = put(&blobs, &contents[0]);
    fs::write(blobs.0.path_of(&damaged), "x").unwrap();
    blobs.mark_damaged(&damaged).unwrap();

    let batch = contents.iter().map(|bytes| stage(&blobs, bytes)).collect();
    for hash in contents.iter().map(|bytes| hash_of(bytes)) {
        assert_eq!(blobs.promise(&hash, 1).unwrap(), None);
        assert!(blobs.pull(&hash).unwrap().is_none(), "nobody else may write its file");
    }

    blobs.commit(batch).unwrap();
    for bytes in &contents {
        let hash = hash_of(bytes);
        assert_eq!(blobs.has(&hash).unwrap(), Some(bytes.len() as u64));
        blobs.open_blob(&hash).unwrap().unwrap().verify(&hash).unwrap();
    }
    assert_eq!(temp_file_count(&scratch), 0);
}

#[test]
fn a_batch_that_fails_midway_counts_for_nothing_and_can_be_repeated() {
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let batch = || Vec::from([b"a", b"b", b"c"].map(|bytes| stage(&blobs, bytes)));

    let obstacle = blobs.folder_path(hash_of(b"b").0[0]);
    fs::write(&obstacle, "").unwrap();
    blobs.commit(batch()).unwrap_err();
    fs::remove_file(obstacle).unwrap();
    assert!(blobs.0.path_of(&hash_of(b"a")).exists());
    assert_eq!(blobs.list().unwrap(), []);

    blobs.commit(batch()).unwrap();
    assert_eq!(blobs.list().unwrap().len(), 3);
}

#[test]
fn uploads_divide_the_unsynced_bytes_among_themselves() {
    const MIB: usize = 1 << 20;
    let scratch = Scratch::create();
    let blobs = Blobs::open(&scratch).unwrap();
    let mut writer = blobs.create().unwrap();
    let mut unsynced_after = |bytes| {
        writer.write(&vec![7; bytes]).unwrap();
        writer.unsynced_bytes as usize
    };
    assert_eq!(unsynced_after(3 * MIB), 3 * MIB);

    let others: Vec<_> = (1..32).map(|_| blobs.create().unwrap()).collect();
    assert_eq!([unsynced_after(1), unsynced_after(MIB - 2), unsynced_after(1)], [1, MIB - 1, 0]);

    drop(others);
    assert_eq!([unsynced_after(4 * MIB - 1), unsynced_after(1)], [4 * MIB - 1, 0]);
}

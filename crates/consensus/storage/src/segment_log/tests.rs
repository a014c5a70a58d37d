//! Runs the contract tests on the segment log, and tests faults that only files on a disk can have.

use std::{
    fs,
    os::unix::fs::{FileExt as _, MetadataExt as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use fastrand::Rng;
use raft::{Batch, Entry, HardState, Index, Install, LogId, NodeId, Payload, Term, Terms};

use super::{
    SMALL_FRAMES, SegmentLog,
    frame::{self, BatchGroup, FrameBody},
    segment::{self, BLOCK_BYTES, FrameReader, Segment},
};
use crate::{
    Error, LogImage, LogStore as _,
    codec::{self, LogMeta},
    contract::log::{LogDisk, command, formation, large},
    testing::{Killable, Scratch, copy_as_killed},
};

/// A log in a directory, with segments so small that a test fills several.
pub(crate) struct SegmentLogDisk(Killable<SegmentLog>);

const SEGMENT_BYTES: u64 = 64 << 10;

fn create(dir: &Path) -> SegmentLog {
    SegmentLog::create_with(dir, &formation(), SEGMENT_BYTES).unwrap()
}

fn open(dir: &Path) -> SegmentLog {
    SegmentLog::open_with(dir, SEGMENT_BYTES).unwrap()
}

mod contract {
    crate::contract::log::log_contract!(super::SegmentLogDisk);
}

impl LogDisk for SegmentLogDisk {
    type Log = SegmentLog;

    fn create() -> Self {
        SegmentLogDisk(Killable::new(create, open))
    }

    fn log(&self) -> &SegmentLog {
        &self.0.engine
    }

    fn crash(&mut self) {
        self.0.crash();
    }

    fn break_disk(&mut self) {
        self.0.break_disk();
    }

    fn tamper(&self, index: Index, change: impl FnOnce(&mut Vec<u8>)) {
        self.rewrite(index, |entries, at| change(&mut entries[at]));
    }

    fn lose(&self, index: Index) {
        // A frame cannot have a gap, so the next entry takes the place of the lost one.
        self.rewrite(index, |entries, at| entries[at] = entries[at + 1].clone());
    }
}

impl SegmentLogDisk {
    /// Rewrites the frame that holds an entry and corrects the frame's checksum, so that only the checks of
    /// the entry itself can detect the change. `change` gets the frame's encoded entries, and the position of
    /// entry `index` among them.
    fn rewrite(&self, index: Index, change: impl FnOnce(&mut Vec<Vec<u8>>, usize)) {
        let log = self.log();
        let (range, segment) = {
            let map = log.map();
            let range = map.positions.within(index, map.last)[0];
            (range, map.segment(range.position.segment))
        };
        let (segment, ..) =
            Segment::open(&self.0.dir().join(format!("log.{:020}", segment.sequence)), segment.sequence)
                .unwrap();

        let mut frames = FrameReader::new(&segment, range.position.offset, range.position.sequence);
        for sequence in range.position.sequence.. {
            let offset = frames.offset();
            let body = frames.next().unwrap().unwrap().to_vec();
            let FrameBody::Group(group) = FrameBody::decode(Path::new(""), &body).unwrap() else {
                panic!("a head")
            };
            let mut entries: Vec<Vec<u8>> =
                group.entries(Path::new("")).map(|(_, bytes)| bytes.unwrap().to_vec()).collect();
            if index > group.keep + group.count as u64 {
                continue;
            }

            let entries_bytes: usize = entries.iter().map(|entry| 4 + entry.len()).sum();
            change(&mut entries, (index - group.keep - 1) as usize);
            let mut rewritten = Vec::new();
            frame::encode(&mut rewritten, segment.salt(), sequence, |buffer| {
                buffer.extend(&body[..body.len() - entries_bytes]);
                for entry in &entries {
                    buffer.extend((entry.len() as u32).to_le_bytes());
                    buffer.extend(entry);
                }
            });
            return segment.write(offset, &rewritten).unwrap();
        }
    }
}

fn append(entries: impl IntoIterator<Item = Entry>) -> Batch {
    Batch { entries: entries.into_iter().collect(), ..Batch::default() }
}

fn newest_segment(dir: &Path) -> PathBuf {
    segment::list(dir).unwrap().pop().unwrap().1
}

/// Loads the log with all of its entries in the tail.
fn image(log: &SegmentLog) -> LogImage {
    log.load(usize::MAX).unwrap()
}

#[test]
fn a_log_that_is_not_there_is_not_made_up() {
    let scratch = Scratch::create();
    assert!(SegmentLog::open(&scratch.join("raft")).is_err());
    assert!(!scratch.join("raft").exists());
    fs::create_dir(scratch.join("raft")).unwrap();
    assert!(matches!(SegmentLog::open(&scratch.join("raft")).map(|_| ()), Err(Error::Corrupt { .. })));
}

#[test]
fn a_last_write_torn_anywhere_is_dropped_and_the_rest_kept() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);
    log.persist(&[append([command(1, 1), command(2, 1)])]).unwrap();
    let intact = log.writer().offset as usize;

    let hard = HardState { term: Term(9), vote: None };
    log.persist(&[Batch {
        hard: Some(hard),
        truncate: Some(2),
        entries: vec![command(2, 9)],
        ..Batch::default()
    }])
    .unwrap();
    let end = log.writer().offset as usize;
    drop(log);

    let path = newest_segment(&dir);
    let bytes = fs::read(&path).unwrap();
    for cut in intact..end {
        for trailing_zeros in [0, 10_000] {
            fs::write(&path, [&bytes[..cut], &vec![0; trailing_zeros][..]].concat()).unwrap();
            let found = image(&open(&dir));
            if found.hard == hard {
                // Without its padding a frame is still complete.
                assert!(cut > end - frame::ALIGNMENT_BYTES, "cut at {cut} of {intact}..{end}");
                continue;
            }
            assert_eq!(
                (found.hard, found.tail),
                (HardState::default(), vec![command(1, 1), command(2, 1)]),
                "cut at {cut}"
            );
        }

        let log = open(&dir);
        let next = command(log.last_index() + 1, 9);
        log.persist(&[append([next.clone()])]).unwrap();
        drop(log);
        assert_eq!(image(&open(&dir)).tail.last(), Some(&next), "what is written over a torn frame stays");
    }
}

#[test]
fn last_write_without_its_first_page_is_dropped() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);
    log.persist(&[append([large(1)])]).unwrap();
    let start = log.writer().offset;
    log.persist(&[append([large(2), large(3), large(4)])]).unwrap();
    drop(log);

    let path = newest_segment(&dir);
    let mut bytes = fs::read(&path).unwrap();
    bytes[start as usize..].chunks_mut(4_096).step_by(2).for_each(|page| page.fill(0));
    fs::write(&path, bytes).unwrap();
    assert_eq!(image(&open(&dir)).tail, [large(1)]);
}

#[test]
fn every_flipped_bit_is_detected() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);
    for index in 1..=2 {
        log.persist(&[append([command(index, 1)])]).unwrap();
    }
    let last_frame = log.writer().offset as usize;
    log.persist(&[append([command(3, 1)])]).unwrap();
    let (intact, end) = (image(&log), log.writer().offset as usize);
    drop(log);

    let path = newest_segment(&dir);
    let bytes = fs::read(&path).unwrap()[..end].to_vec();
    for at in 0..end {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1 << (at % 8);
        fs::write(&path, &flipped).unwrap();

        match SegmentLog::open(&dir) {
            Err(Error::Corrupt { .. }) => {}
            // A flipped bit in the last frame looks like a torn write, which the anchor detects. One in
            // padding changes nothing.
            Ok(log) if at >= last_frame => assert!([2, 3].contains(&log.last_index())),
            Ok(log) => assert_eq!(image(&log), intact, "byte {at}"),
            Err(other) => panic!("byte {at}: {other}"),
        }
    }
}

/// The last frame was torn, and the one before it, synced long ago, was damaged. The header of the torn frame
/// proves that the damaged one was once complete.
#[test]
fn damage_before_a_torn_write_is_no_torn_write() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);
    log.persist(&[append([command(1, 1)])]).unwrap();
    let synced = log.writer().offset;
    log.persist(&[append([command(2, 1)])]).unwrap();
    let torn = log.writer().offset;
    log.persist(&[append([large(3)])]).unwrap();
    drop(log);

    let path = newest_segment(&dir);
    let mut bytes = fs::read(&path).unwrap();
    bytes.truncate(torn as usize + 1_000);
    fs::write(&path, &bytes).unwrap();
    assert_eq!(image(&open(&dir)).last.index, 2);

    bytes[synced as usize + frame::HEADER_BYTES + 3] ^= 1;
    fs::write(&path, &bytes).unwrap();
    assert!(matches!(SegmentLog::open(&dir).map(|_| ()), Err(Error::Corrupt { .. })));
}

#[test]
fn a_missing_segment_is_seen() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);
    for index in 1..=40 {
        log.persist(&[append([large(index)])]).unwrap();
    }
    drop(log);

    let segments = segment::list(&dir).unwrap();
    assert!(segments.len() > 3);
    // Without its newest segment a log is merely shorter, which the anchor detects.
    for (_, path) in &segments[..segments.len() - 1] {
        fs::rename(path, scratch.join("aside")).unwrap();
        assert!(matches!(SegmentLog::open(&dir).map(|_| ()), Err(Error::Corrupt { .. })));
        fs::rename(scratch.join("aside"), path).unwrap();
    }

    assert_eq!(image(&open(&dir)).tail.len(), 40);
}

#[test]
fn a_segment_that_never_got_its_name_is_not_missed() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    create(&dir).persist(&[append([command(1, 1)])]).unwrap();
    fs::write(dir.join("log.new"), "half a head").unwrap();

    let log = open(&dir);
    for index in 2..=30 {
        log.persist(&[append([large(index)])]).unwrap();
    }
    drop(log);
    assert_eq!(image(&open(&dir)).last, LogId::new(Term(1), 30));
}

/// A log of several segments, with its files and contents before and after a group that moves its mark.
struct MarkMove {
    scratch: Scratch,
    before: LogImage,
    after: LogImage,
}

impl MarkMove {
    /// Fills a log with 40 large entries and persists `group`. Leaves copies of the files in the directories
    /// `before` and `after`.
    fn of(group: &[Batch]) -> MarkMove {
        let scratch = Scratch::create();
        let log = create(&scratch.join("live"));
        (1..=40).for_each(|index| log.persist(&[append([large(index)])]).unwrap());
        copy_as_killed(&scratch.join("live"), &scratch.join("before"));
        let before = image(&log);

        log.persist(group).unwrap();
        copy_as_killed(&scratch.join("live"), &scratch.join("after"));
        MarkMove { before, after: image(&log), scratch }
    }

    /// Lists the segment files of the copy `dir`, oldest first.
    fn segments(&self, dir: &str) -> Vec<PathBuf> {
        segment::list(&self.scratch.join(dir)).unwrap().into_iter().map(|(_, path)| path).collect()
    }
}

fn cut(index: Index) -> Batch {
    Batch { cut: Some(LogId::new(Term(1), index)), ..Batch::default() }
}

fn groups_that_move_the_mark() -> [Vec<Batch>; 5] {
    let install = |index, term| Batch {
        install: Some(Install { mark: LogId::new(Term(term), index), generation: 1 }),
        ..Batch::default()
    };
    [
        vec![cut(25)],
        vec![append([command(41, 2)]), cut(40)],
        vec![install(20, 2), append([command(21, 2)])],
        vec![install(30, 1)],
        vec![
            Batch { hard: Some(HardState { term: Term(9), vote: None }), ..install(90, 9) },
            append([command(91, 9)]),
        ],
    ]
}

#[test]
fn crash_before_segment_rename_keeps_old_log() {
    for group in groups_that_move_the_mark() {
        let case = MarkMove::of(&group);
        let dir = case.scratch.join("before");
        let temp = fs::read(case.segments("after").pop().unwrap()).unwrap();
        for written in [0, 10, temp.len()] {
            fs::write(dir.join("log.new"), &temp[..written]).unwrap();
            assert_eq!(image(&open(&dir)), case.before, "{group:?}");
        }

        open(&dir).persist(&group).unwrap();
        assert_eq!(image(&open(&dir)), case.after, "{group:?}");
    }
}

/// The removal of segments is not synced, so any of them may be there again after a power cut.
#[test]
fn crash_after_segment_rename_keeps_new_log() {
    for group in groups_that_move_the_mark() {
        let case = MarkMove::of(&group);
        let kept = case.segments("after");
        let removed: Vec<PathBuf> = case
            .segments("before")
            .into_iter()
            .filter(|path| kept.iter().all(|kept| kept.file_name() != path.file_name()))
            .collect();
        assert!(removed.len() > 2, "{group:?} removed {removed:?}");

        let every_other = removed.iter().step_by(2).cloned().collect();
        for (number, left) in
            [removed.clone(), removed[..1].to_vec(), removed[1..].to_vec(), every_other].iter().enumerate()
        {
            let dir = case.scratch.join(number.to_string());
            copy_as_killed(&case.scratch.join("after"), &dir);
            for path in left {
                fs::copy(path, dir.join(path.file_name().unwrap())).unwrap();
            }
            // Segments that are not needed may even be damaged.
            fs::write(dir.join(left[0].file_name().unwrap()), "rot").unwrap();

            let log = open(&dir);
            assert_eq!(image(&log), case.after, "{group:?}");
            assert_eq!(segment::list(&dir).unwrap().len(), kept.len(), "leftovers are removed");
            log.persist(&[append([command(case.after.last.index + 1, 9)])]).unwrap();
            drop(log);
            assert_eq!(image(&open(&dir)).last.index, case.after.last.index + 1);
        }
    }
}

#[test]
fn missing_segment_after_a_cut_is_detected() {
    let case = MarkMove::of(&[cut(15)]);
    let dir = case.scratch.join("after");
    let segments = case.segments("after");
    assert!(segments.len() > 3);

    for path in &segments[..segments.len() - 1] {
        fs::rename(path, case.scratch.join("aside")).unwrap();
        assert!(matches!(SegmentLog::open_with(&dir, SEGMENT_BYTES).map(|_| ()), Err(Error::Corrupt { .. })));
        fs::rename(case.scratch.join("aside"), path).unwrap();
    }

    assert_eq!(image(&open(&dir)), case.after);
}

/// Damage is also detected in the head, which says what a cut left of the log, and in the group written with
/// it.
#[test]
fn damage_in_what_a_cut_leaves_is_seen() {
    let case = MarkMove::of(&[append([command(41, 2), command(42, 2)]), cut(15)]);
    let dir = case.scratch.join("after");

    for path in case.segments("after") {
        let intact = fs::read(&path).unwrap();
        for at in (0..200).chain([6_000, 20_000]).filter(|at| *at < intact.len() && intact[*at] != 0) {
            let mut bytes = intact.clone();
            bytes[at] ^= 1;
            fs::write(&path, bytes).unwrap();

            match SegmentLog::open_with(&dir, SEGMENT_BYTES) {
                Err(error) => {
                    assert!(matches!(error, Error::Corrupt { .. }), "byte {at} of {path:?}: {error}")
                }
                // Damage in the very last frame looks like a torn write, which the anchor detects.
                Ok(log) => assert_eq!(
                    (log.last_index(), &path),
                    (40, case.segments("after").last().unwrap()),
                    "byte {at}"
                ),
            }
            fs::write(&path, &intact).unwrap();
        }
    }

    assert_eq!(image(&open(&dir)), case.after);
}

#[test]
fn a_log_that_is_cut_again_and_again_stays_small() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);
    let bytes = || -> u64 {
        segment::list(&dir).unwrap().iter().map(|(_, path)| path.metadata().unwrap().len()).sum()
    };

    for index in 1..=400 {
        log.persist(&[append([large(index)])]).unwrap();
        if index % 10 == 0 {
            log.persist(&[cut(index - 4)]).unwrap();
            // What remains are the entries since the last cut but one. Each of their segments has allocated
            // at most one step in advance.
            let segments = segment::list(&dir).unwrap().len();
            assert!(segments <= 4, "{segments} segments at {index}");
            assert!(bytes() <= 4 * SEGMENT_BYTES + (1 << 20), "{} bytes at {index}", bytes());
        }
    }
}

#[test]
fn removed_segments_are_written_again_unless_somebody_reads_them() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);
    (1..=40).for_each(|index| log.persist(&[append([large(index)])]).unwrap());

    let inode = |path: &Path| fs::metadata(path).unwrap().ino();
    let old: Vec<u64> = segment::list(&dir).unwrap().iter().map(|(_, path)| inode(path)).collect();
    // The file system reuses the inode of a removed file for the next new one, but not while the file is
    // open.
    let _open: Vec<fs::File> =
        segment::list(&dir).unwrap().iter().map(|(_, path)| fs::File::open(path).unwrap()).collect();
    let reader = log.map().segments[0].clone();

    log.persist(&[cut(38)]).unwrap();
    (41..=80).for_each(|index| log.persist(&[append([large(index)])]).unwrap());

    let new: Vec<u64> = segment::list(&dir).unwrap().iter().map(|(_, path)| inode(path)).collect();
    assert_eq!(
        new.iter().filter(|inode| old[1..old.len() - 1].contains(inode)).count(),
        3,
        "as many as are kept"
    );
    assert!(
        !dir.join(format!("spare.{:020}", reader.sequence)).exists() && !new.contains(&old[0]),
        "it may be read"
    );

    drop(log);
    assert_eq!(image(&open(&dir)).last.index, 80);
}

/// Without the zeros, each sync of a small frame would cost a transaction in the file system's journal.
#[test]
fn zeros_are_written_ahead_of_small_frames_and_not_of_large_ones() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = SegmentLog::create(&dir, &formation()).unwrap();

    let mut index = 0;
    let mut is_preallocated = |entry: fn(Index, u64) -> Entry| {
        index += 1;
        log.persist(&[append([entry(index, 1)])]).unwrap();
        log.prepare().unwrap();
        let filled = log.writer().segment.filled();
        log.prepare().unwrap();
        assert_eq!(log.writer().segment.filled(), filled, "once is enough");
        filled > log.writer().offset + (64 << 10)
    };

    assert!((1..SMALL_FRAMES).all(|_| !is_preallocated(command)));
    assert!(is_preallocated(command));

    // Large frames use up the zeros already written.
    while is_preallocated(|index, _| large(index)) {}
    assert!((1..SMALL_FRAMES).all(|_| !is_preallocated(command)));
    assert!(is_preallocated(command));

    drop(log);
    assert_eq!(image(&SegmentLog::open(&dir).unwrap()).last.index, index);
}

/// If frames shared a block, each sync would write the end of the previous frame again, and could damage it.
#[test]
fn a_large_frame_begins_in_a_block_of_its_own() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = SegmentLog::create(&dir, &formation()).unwrap();
    let frame_of = |first: Index| append((first..first + 4).map(large));
    log.persist(&[frame_of(1)]).unwrap();

    for frame in 1..100 {
        let start = log.writer().offset;
        log.writer().segment.writes.lock().unwrap().clear();
        log.persist(&[frame_of(4 * frame + 1)]).unwrap();
        let writer = log.writer();
        assert_eq!((start % BLOCK_BYTES, writer.offset % BLOCK_BYTES), (0, 0));
        let own_blocks = start..writer.offset;
        assert_eq!(*writer.segment.writes.lock().unwrap(), [own_blocks]);
    }

    drop(log);
    assert_eq!(image(&SegmentLog::open(&dir).unwrap()).last.index, 400);
}

/// A cut writes a new segment's head, but does not rewrite the entries it keeps.
#[test]
fn a_cut_writes_none_of_what_it_keeps() {
    let case = MarkMove::of(&[cut(1)]);
    assert!(case.segments("after").len() > 4);
    let newest = case.segments("after").pop().unwrap();
    let text = fs::read(newest).unwrap();
    let written = text.iter().rposition(|byte| *byte != 0).unwrap();
    assert!(written < 200, "{written} bytes");
    assert_eq!(case.after.tail.len(), 39);
}

#[test]
fn read_during_cut_gets_entries_or_not_in_log() {
    let scratch = Scratch::create();
    let log = Arc::new(create(&scratch.join("raft")));
    (1..=200).for_each(|index| log.persist(&[append([large(index)])]).unwrap());

    let reader = {
        let log = log.clone();
        std::thread::spawn(move || {
            let mut gone = 0;
            while gone < 200 {
                match log.entries(gone + 1, 200, usize::MAX) {
                    Ok(entries) => assert_eq!(entries.len() as u64, 200 - gone),
                    Err(Error::NotInLog { .. }) => gone += 1,
                    Err(error) => panic!("{error}"),
                }
            }
        })
    };

    (1..=200).step_by(3).for_each(|index| log.persist(&[cut(index)]).unwrap());
    log.persist(&[cut(200)]).unwrap();
    reader.join().unwrap();
}

/// A cut may come at any moment before the reader looks up where its entries are.
#[test]
fn read_after_a_cut_does_not_begin_at_a_later_entry() {
    let scratch = Scratch::create();
    let log = create(&scratch.join("raft"));
    (1..=40).for_each(|index| log.persist(&[append([large(index)])]).unwrap());
    log.persist(&[cut(30)]).unwrap();

    let end = log.read(1, 40, |entry| panic!("{} was taken for entry 1", entry.id));
    assert!(matches!(end, Err(Error::NotInLog { index: 1 })), "{end:?}");
}

/// After the install, the positions that the reader looked up belong to another history, even where the new
/// one holds an entry with the same index.
#[test]
fn read_during_snapshot_install_gets_not_in_log() {
    let scratch = Scratch::create();
    let log = create(&scratch.join("raft"));
    (1..=40).for_each(|index| log.persist(&[append([large(index)])]).unwrap());
    let install =
        Batch { install: Some(Install { mark: LogId::new(Term(2), 10), generation: 1 }), ..Batch::default() };

    let mut read = Vec::new();
    let end = log.read(1, 40, |entry| {
        if read.is_empty() {
            log.persist(&[install.clone(), append((11..=40).map(|index| command(index, 2)))]).unwrap();
        }
        read.push(entry);
        Ok(true)
    });

    assert!(matches!(end, Err(Error::NotInLog { .. })), "{end:?}");
    assert!(!read.is_empty() && read.iter().all(|entry| entry.id.term == Term(1)), "never a mixture of both");
}

/// A stored value is itself a frame with a high sequence number. After a torn write it must not be taken for
/// a real one.
#[test]
fn a_value_that_looks_like_a_frame_is_none() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);
    log.persist(&[append([command(1, 1)])]).unwrap();
    let start = log.writer().offset;

    let mut forged = Vec::new();
    for shift in 0..frame::ALIGNMENT_BYTES {
        forged.resize(forged.len().next_multiple_of(64) + shift, 0);
        let entry = command(2, 1);
        let group = [append([entry])];
        let meta = LogMeta { generation: 0, mark: LogId::ZERO };
        frame::encode(&mut forged, 0, 50, |body| {
            BatchGroup::of(&group, meta, &Terms::new(LogId::ZERO, 1)).encode(body)
        });
    }

    let entry = Entry { id: LogId::new(Term(1), 2), payload: Payload::Command(Arc::from(forged)) };
    log.persist(&[append([entry])]).unwrap();
    drop(log);

    let path = newest_segment(&dir);
    let mut bytes = fs::read(&path).unwrap();
    bytes[start as usize + 4] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert_eq!(image(&open(&dir)).tail, [command(1, 1)]);
}

/// Compares a log with a list in memory over many groups of batches: they must agree after any truncation,
/// rewrite, cut, installed snapshot, restart or torn write.
#[test]
fn it_agrees_with_a_list_in_memory() {
    for seed in 1..=10u64 {
        let mut random = Rng::with_seed(seed);
        let scratch = Scratch::create();
        let mut dir = scratch.join("0");
        let mut log = SegmentLog::create_with(&dir, &formation(), 4 << 10).unwrap();
        let mut model = Model::default();

        for step in 1..=150 {
            let before = model.clone();
            let batches: Vec<Batch> =
                (0..random.u64(1..=3)).map(|_| random_batch(&mut random, &mut model)).collect();
            log.persist(&batches).unwrap();

            if random.u64(..10) == 0 {
                let next = scratch.join(step.to_string());
                copy_as_killed(&dir, &next);
                // A segment gets its name only once it is complete, so a write that cuts the log is never
                // torn.
                let is_frame =
                    before != model && (before.mark, before.generation) == (model.mark, model.generation);
                if is_frame && random.bool() {
                    let end = log.writer().offset;
                    let file = fs::File::options().write(true).open(newest_segment(&next)).unwrap();
                    // The frame is followed by zeros, or by data from an earlier use of the file.
                    file.write_all_at(&[0xa5; 9], end - 9).unwrap();
                    model = before;
                }
                dir = next;
                log = SegmentLog::open_with(&dir, 4 << 10).unwrap();
            }

            let found = image(&log);
            let found = Model {
                entries: found.tail,
                hard: found.hard,
                mark: found.mark,
                generation: found.generation,
            };
            assert!(
                found == model,
                "seed {seed}, step {step}: {} instead of {} entries",
                found.entries.len(),
                model.entries.len()
            );

            if !model.entries.is_empty() {
                let count = model.entries.len() as u64;
                let from = random.u64(..count);
                let to = random.u64(from..count);
                let read =
                    log.entries(model.mark.index + 1 + from, model.mark.index + 1 + to, usize::MAX).unwrap();
                assert!(
                    read == model.entries[from as usize..=to as usize],
                    "seed {seed}, step {step}: {from}..={to}"
                );
            }
        }
    }
}

#[test]
fn newer_frame_format_is_not_damage() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);

    let mut newer = Vec::new();
    let writer = log.writer();
    frame::encode(&mut newer, writer.segment.salt(), writer.sequence, |body| {
        body.extend([codec::FORMAT + 1, 2, 0])
    });
    writer.segment.append(writer.offset, &mut newer).unwrap();
    drop(writer);
    drop(log);

    assert!(matches!(SegmentLog::open(&dir).map(|_| ()), Err(Error::Newer { .. })));
}

#[test]
fn a_new_segment_continues_the_term_and_vote_of_the_one_before() {
    let scratch = Scratch::create();
    let dir = scratch.join("raft");
    let log = create(&dir);
    let hard = HardState { term: Term(4), vote: Some(NodeId(2)) };
    log.persist(&[Batch { hard: Some(hard), ..Batch::default() }]).unwrap();
    for index in 1..=30 {
        log.persist(&[append([large(index)])]).unwrap();
    }
    drop(log);

    let newest = newest_segment(&dir);
    let (_, head, _) = Segment::open(&newest, segment::list(&dir).unwrap().pop().unwrap().0).unwrap();
    assert_eq!(head.hard, hard);
    assert_eq!(open(&dir).hard_state(), hard);
}

/// Returns a random batch that is valid for the log in `model`, and applies the batch to `model`.
fn random_batch(random: &mut Rng, model: &mut Model) -> Batch {
    let term = model.hard.term.0.max(1) + random.u64(..2);
    let hard = (random.u64(..3) == 0 || term > model.hard.term.0)
        .then_some(HardState { term: Term(term), vote: None });

    let install = (random.u64(..25) == 0).then(|| {
        let index = model.mark.index + random.u64(..model.entries.len() as u64 + 3);
        let existing_id = model.at(index).filter(|_| random.bool());
        Install {
            mark: existing_id.unwrap_or(LogId::new(Term(term), index)),
            generation: model.generation + 1,
        }
    });
    if let Some(Install { mark, generation }) = install {
        if model.at(mark.index) == Some(mark) {
            model.forget_up_to(mark);
        } else {
            model.entries = Vec::new();
            model.mark = mark;
        }
        model.generation = generation;
    }

    let truncate = (random.u64(..4) == 0 && !model.entries.is_empty())
        .then(|| random.u64(1..=model.entries.len() as u64 + 2));
    if let Some(from) = truncate {
        model.entries.truncate(from as usize - 1);
    }
    let truncate = truncate.map(|from| model.mark.index + from);

    let first = model.mark.index + model.entries.len() as u64 + 1;
    let entries: Vec<Entry> = (first..first + random.u64(..5))
        .map(|index| {
            let payload = vec![random.u8(..); random.usize(..700)];
            Entry { id: LogId::new(Term(term), index), payload: Payload::Command(Arc::from(payload)) }
        })
        .collect();
    model.entries.extend(entries.iter().cloned());

    let cut = (random.u64(..12) == 0)
        .then(|| model.at(model.mark.index + random.u64(..=model.entries.len() as u64)).unwrap());
    if let Some(cut) = cut {
        model.forget_up_to(cut);
    }

    model.hard = hard.unwrap_or(model.hard);
    Batch { hard, install, truncate, entries, cut }
}

/// The contents that a log is expected to have.
#[derive(Clone, Debug, Default, PartialEq)]
struct Model {
    entries: Vec<Entry>,
    hard: HardState,
    mark: LogId,
    generation: u64,
}

impl Model {
    /// Returns the id at `index`, which must not be before the mark. `None` beyond the end of the log.
    fn at(&self, index: Index) -> Option<LogId> {
        if index == self.mark.index {
            Some(self.mark)
        } else {
            self.entries.get((index - self.mark.index - 1) as usize).map(|entry| entry.id)
        }
    }

    fn forget_up_to(&mut self, id: LogId) {
        self.entries.retain(|entry| entry.id.index > id.index);
        self.mark = id;
    }
}

#[test]
fn opening_verifies_every_entry_and_loading_reads_only_the_tail() {
    let disk = SegmentLogDisk::create();
    for index in 1..=20 {
        disk.log().persist(&[append([large(index)])]).unwrap();
    }

    disk.tamper(1, |bytes| *bytes.last_mut().unwrap() ^= 1);
    assert_eq!(disk.log().load(1).unwrap().tail, [large(20)]);

    let copy = Scratch::create();
    copy_as_killed(&disk.0.dir(), &copy);
    assert!(matches!(SegmentLog::open(&copy), Err(Error::Corrupt { .. })));
}

//! Runs the contract tests on RocksDB, and tests faults that only a database on a disk can have.

mod any_damage;
mod full_disk;
mod recover;
mod recover_damaged;
mod scale;
mod sparse;

use std::{
    cell::Cell,
    fs,
    ops::Range,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use storage::{
    Error, Scan, SpaceReport, SpaceState, StateGenerations as _, StateStore, Write,
    contract::{GenerationsDisk, StateDisk},
    testing::{Killable, Scratch, copy_as_killed},
};

use crate::{RocksGenerations, RocksState, RocksTuning, is_unreadable};

mod generations_contract {
    storage::generations_contract!(super::RocksGenerationsDisk);
}

mod state_contract {
    storage::state_contract!(super::RocksStateDisk);
}

/// Adapts a `RocksState` in a scratch directory to the contract tests.
struct RocksStateDisk(Killable<RocksState>);

/// Returns a tuning with small write buffers, so that a few writes are enough for a new file.
fn tuning() -> RocksTuning {
    RocksTuning { write_buffer_bytes: 256 << 10, ..RocksTuning::default() }
}

impl StateDisk for RocksStateDisk {
    type State = RocksState;

    fn create() -> Self {
        let open = |dir: &Path| RocksState::open(dir, &tuning()).unwrap();
        RocksStateDisk(Killable::new(open, open))
    }

    fn state(&self) -> &RocksState {
        &self.0.engine
    }

    fn crash(&mut self) {
        self.0.crash();
    }

    fn break_disk(&mut self) {
        self.0.break_disk();
    }
}

/// Adapts `RocksGenerations` in a scratch directory to the contract tests.
struct RocksGenerationsDisk(Killable<RocksGenerations>);

impl GenerationsDisk for RocksGenerationsDisk {
    type Generations = RocksGenerations;

    fn create() -> Self {
        let open = |dir: &Path| RocksGenerations::new(dir, tuning());
        let create = |dir: &Path| {
            fs::create_dir(dir).unwrap();
            RocksGenerations::new(dir, tuning())
        };
        RocksGenerationsDisk(Killable::new(create, open))
    }

    fn generations(&self) -> &RocksGenerations {
        &self.0.engine
    }

    fn crash(&mut self) {
        self.0.crash();
    }
}

/// Returns the names of the entries of `dir`, sorted.
fn file_names(dir: &Path) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(dir)
        .unwrap()
        .map(|item| item.unwrap().file_name().to_string_lossy().into_owned())
        .collect();
    names.sort_unstable();
    names
}

#[test]
fn dropped_checkpoint_removes_its_directory() {
    let scratch = Scratch::create();
    let generations = RocksGenerations::new(&scratch, tuning());
    let state = generations.open(0).unwrap();
    state.write(&[], raft::LogId::new(raft::Term(1), 1)).unwrap();

    let (one, other) = (generations.checkpoint(0).unwrap(), generations.checkpoint(0).unwrap());
    assert_eq!(file_names(&scratch), ["state.0", "state.0.checkpoint.0", "state.0.checkpoint.1"]);
    drop(one);
    assert_eq!(file_names(&scratch), ["state.0", "state.0.checkpoint.1"]);
    drop(other);
    assert_eq!(file_names(&scratch), ["state.0"]);
}

#[test]
fn leftovers_are_removed_at_start() {
    let scratch = Scratch::create();
    for leftover in ["state.0.checkpoint.0", "state.1", "state.0.checkpoint.0.tmp", "state.7.checkpoint.3"] {
        fs::create_dir(scratch.join(leftover)).unwrap();
        fs::write(scratch.join(leftover).join("CURRENT"), "rot").unwrap();
    }
    fs::create_dir(scratch.join("blobs")).unwrap();

    let generations = RocksGenerations::new(&scratch, tuning());
    drop(generations.open(0).unwrap());
    assert_eq!(
        generations.checkpoint(0).unwrap().applied().unwrap(),
        raft::LogId::ZERO,
        "a leftover is in nobody's way"
    );

    generations.keep_only(0).unwrap();
    assert_eq!(file_names(&scratch), ["blobs", "state.0"]);
}

#[test]
fn emptied_generation_is_not_recreated() {
    let scratch = Scratch::create();
    let generations = RocksGenerations::new(&scratch, tuning());
    generations.stage(1).unwrap().flush().unwrap();
    for item in fs::read_dir(scratch.join("state.1")).unwrap() {
        fs::remove_file(item.unwrap().path()).unwrap();
    }

    for lost in [generations.open(1).map(|_| ()), generations.keep_only(1)] {
        assert!(matches!(lost, Err(Error::Corrupt { .. })), "{lost:?}");
    }
}

#[test]
fn discarded_generation_takes_no_space_and_stays_damaged() {
    for generation in [0, 1] {
        let scratch = Scratch::create();
        let generations = RocksGenerations::new(&scratch, tuning());
        let state = generations.stage(generation).unwrap();
        state.write(&[Write::Put(key(1), noise(1, PICTURE_BYTES))], raft::LogId::ZERO).unwrap();
        state.flush().unwrap();
        drop(state);
        assert!(generations.size_bytes(generation) > PICTURE_BYTES as u64);

        generations.discard(generation).unwrap();
        assert_eq!(generations.size_bytes(generation), 0);

        let restarted = RocksGenerations::new(&scratch, tuning());
        restarted.keep_only(generation).unwrap();
        assert!(matches!(restarted.open(generation).map(drop), Err(Error::DamagedTables { .. })));
    }
}

#[test]
fn generation_reopens_while_closing() {
    let scratch = Scratch::create();
    let generations = RocksGenerations::new(&scratch, tuning());
    for index in 1..=20 {
        let state = generations.open(0).unwrap();
        state.write(&[], raft::LogId::new(raft::Term(1), index)).unwrap();
        let closing = thread::spawn(move || drop(state));
        assert_eq!(generations.open(0).unwrap().applied().unwrap().index, index);
        closing.join().unwrap();
    }
}

#[test]
fn a_damaged_database_is_an_error_and_not_a_panic() {
    let scratch = Scratch::create();
    let dir = scratch.join("state");
    drop(RocksState::open(&dir, &tuning()).unwrap());
    for item in fs::read_dir(&dir).unwrap() {
        let path = item.unwrap().path();
        if path.file_name().unwrap().to_string_lossy().starts_with("MANIFEST") {
            fs::write(path, [0xa5; 500]).unwrap();
        }
    }

    let error = RocksState::open(&dir, &tuning()).map(|_| ()).unwrap_err();
    assert!(matches!(error, Error::DamagedTables { .. } | Error::Engine { .. }), "{error}");
}

#[test]
fn only_read_errors_count_as_damage() {
    let scratch = Scratch::create();
    let dir = scratch.join("state");
    drop(RocksState::open(&dir, &tuning()).unwrap());
    let current = dir.join("CURRENT");
    fs::remove_file(&current).unwrap();
    // Nothing is mapped at the beginning of the memory, so reading it is an input/output error.
    std::os::unix::fs::symlink("/proc/self/mem", &current).unwrap();
    let error = RocksState::open(&dir, &tuning()).map(|_| ()).unwrap_err();
    assert!(matches!(error, Error::DamagedTables { .. }), "{error}");

    let table = "/data/state.0/000012.sst: Input/output error";
    assert!(is_unreadable(&format!("IO error: While pread offset 0 len 4096: {table}")));
    for other in [
        format!("IO error: While appending to file: {table}"),
        format!("IO error: While fdatasync: {table}"),
        "IO error: While open a file for random read: /data/state.0/000012.sst: Too many open files".into(),
    ] {
        assert!(!is_unreadable(&other), "{other}");
    }
}

/// Either a read or a background compaction may find the damage. The next start has to know in both cases.
#[test]
fn reads_and_compactions_mark_damage() {
    const VALUES: u64 = 100;
    type Meet = fn(&dyn StateStore) -> Result<(), Error>;
    let meets: [(&str, Meet); 2] = [
        ("a reader", |state| {
            let all = Scan { start: Vec::new(), end: None, max_items: usize::MAX, max_bytes: usize::MAX };
            state.scan(&all).map(drop)
        }),
        ("a compaction", |state| {
            // Replacing the first and the last value makes the compaction cover all keys between them.
            for number in [0, VALUES - 1] {
                assert!(state.get(&[number as u8])?.is_some());
                let put = Write::Put(vec![number as u8], noise(number, 4_000));
                state.write(&[put], raft::LogId::new(raft::Term(1), 2))?;
            }
            state.flush()?;
            state.reclaim_space(&space(0))
        }),
    ];

    for (who, meet) in meets {
        let scratch = Scratch::create();
        let generations = RocksGenerations::new(&scratch, RocksTuning::default());
        let state = generations.open(0).unwrap();
        let puts = (0..VALUES).map(|number| Write::Put(vec![number as u8], noise(number, 4_000)));
        state.write(&puts.collect::<Vec<_>>(), raft::LogId::new(raft::Term(1), 1)).unwrap();
        state.flush().unwrap();
        drop(state);

        for item in fs::read_dir(scratch.join("state.0")).unwrap() {
            let path = item.unwrap().path();
            if path.extension().is_some_and(|kind| kind == "sst") {
                let mut bytes = fs::read(&path).unwrap();
                let half = bytes.len() / 2;
                bytes[half / 2..half].fill(0xa5);
                fs::write(&path, bytes).unwrap();
            }
        }

        let state = generations.open(0).unwrap();
        assert_eq!(state.damage(), None, "{who}: nobody has met it yet");
        let met = meet(&*state);
        assert!(matches!(met, Err(Error::DamagedTables { .. })), "{who}: {met:?}");
        drop(state);
        assert!(generations.open(0).unwrap().damage().is_some(), "{who}: the next start knows");

        generations.stage(1).unwrap().flush().unwrap();
        assert_eq!(generations.open(1).unwrap().damage(), None, "{who}: another state is sound");
    }
}

#[test]
fn corrupt_table_stops_compactions_at_the_next_start() {
    let scratch = Scratch::create();
    let generations = RocksGenerations::new(&scratch, tuning());
    let state = generations.open(0).unwrap();
    let applied = raft::LogId::new(raft::Term(1), 1);
    state
        .write(
            &(0..400).map(|number| Write::Put(key(number), noise(number, 3_000))).collect::<Vec<_>>(),
            applied,
        )
        .unwrap();
    state.flush().unwrap();
    drop(state);

    let table = file_names(&scratch.join("state.0")).into_iter().find(|name| name.ends_with(".sst")).unwrap();
    let path = scratch.join("state.0").join(table);
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).unwrap();

    let state = generations.open(0).unwrap();
    assert!((0..400).any(|number| state.get(&key(number)).is_err()));
    drop(state);

    // More tables than RocksDB would tolerate without a compaction, each spanning the damage.
    let state = generations.open(0).unwrap();
    for _ in 0..4 * crate::L0_TABLES_MIN {
        state.get(&key(399)).unwrap();
        state.write(&[0, 399].map(|number| Write::Put(key(number), noise(0, 30_000))), applied).unwrap();
        state.flush().unwrap();
    }
    assert!(!state.has_reclaimable_space(&space(SHORT)));
    state.check().unwrap();
}

/// Checks the options file that the database itself writes, because it lists the options in effect.
#[test]
fn the_options_that_safety_rests_on_reach_the_database() {
    let scratch = Scratch::create();
    drop(RocksState::open(&scratch.join("state"), &RocksTuning::default()).unwrap());
    let files = fs::read_dir(scratch.join("state")).unwrap().map(|item| item.unwrap().path());
    let newest = files
        .filter(|path| path.file_name().unwrap().to_string_lossy().starts_with("OPTIONS"))
        .max()
        .unwrap();
    let text = fs::read_to_string(newest).unwrap();

    for option in [
        "max_bgerror_resume_count=0",
        "avoid_flush_during_recovery=false",
        "stats_dump_period_sec=0",
        "stats_persist_period_sec=0",
    ] {
        assert!(text.lines().any(|line| line.trim() == option), "{option} is not in\n{text}");
    }
}

/// A compaction writes its result before it removes what it has read.
#[test]
fn compactions_fit_into_spare_space() {
    let compactions =
        |spare_mib: u64| RocksTuning::new(16 << 20, 16 << 20, spare_mib << 20).compaction_sizes();
    assert_eq!(compactions(512), (16, 256 << 20));
    assert_eq!(compactions(1_536), (48, 768 << 20));
    assert_eq!(compactions(20_000), (96, 3_072 << 20));
    for spare_mib in (512..20_000).step_by(100) {
        let (l0_tables, level_bytes) = compactions(spare_mib);
        assert!(l0_tables as u64 * (16 << 20) + level_bytes <= spare_mib << 20, "{spare_mib} MiB");
    }
}

/// Returns reproducible random bytes, which are incompressible like those of pictures.
pub(super) fn noise(seed: u64, len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    fastrand::Rng::with_seed(seed).fill(&mut bytes);
    bytes
}

const FREE_BYTES: u64 = 20 << 20;

/// Describes a disk with `FREE_BYTES` free. The low mark decides whether that is plenty.
fn space(low_mark_bytes: u64) -> SpaceReport {
    SpaceReport {
        free_bytes: FREE_BYTES,
        used_bytes: 0,
        low_mark_bytes,
        floor_bytes: 0,
        state: SpaceState::Enough,
    }
}

/// Low marks of a disk with plenty of free space, and of one that is short of it.
const PLENTY: u64 = 0;
const SHORT: u64 = FREE_BYTES;

/// A state that stores numbered pictures, with one write per batch.
struct Pictures {
    state: RocksState,
    dir: Scratch,
    applied: Cell<u64>,
}

const PICTURE_BYTES: usize = 30_000;

impl Pictures {
    fn new() -> Pictures {
        let dir = Scratch::create();
        let state = RocksState::open(&dir, &tuning()).unwrap();
        Pictures { state, dir, applied: Cell::new(0) }
    }

    fn write(&self, write: Write) {
        self.applied.set(self.applied.get() + 1);
        self.state.write(&[write], raft::LogId::new(raft::Term(1), self.applied.get())).unwrap();
    }

    fn put(&self, numbers: Range<u64>) {
        for number in numbers {
            self.write(Write::Put(key(number), noise(number, PICTURE_BYTES)));
        }
    }

    /// Deletes pictures. Each is read first, so that the state knows its size.
    fn delete(&self, numbers: impl Iterator<Item = u64>) {
        for number in numbers {
            assert!(self.state.get(&key(number)).unwrap().is_some());
            self.write(Write::Delete(key(number)));
        }
    }

    /// Returns the names of the tables and value files, and their total size.
    fn files(&self) -> (Vec<String>, u64) {
        let is_data = |name: &String| name.ends_with(".sst") || name.ends_with(".blob");
        let files: Vec<String> = file_names(&self.dir).into_iter().filter(is_data).collect();
        let sizes = files.iter().map(|name| fs::metadata(self.dir.join(name)).map_or(0, |meta| meta.len()));
        let bytes = sizes.sum();
        (files, bytes)
    }

    /// Waits until the files take less space than the given number of pictures. RocksDB removes files a
    /// moment after it has compacted them.
    fn wait_until_below(&self, pictures: u64) {
        let deadline = Instant::now() + Duration::from_secs(20);
        while self.files().1 >= pictures * PICTURE_BYTES as u64 {
            assert!(
                Instant::now() < deadline,
                "{} bytes stay, more than {pictures} pictures",
                self.files().1
            );
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// Asserts that each picture is intact if `is_there` holds for its number, and absent otherwise.
    fn assert_values(&self, numbers: Range<u64>, is_there: impl Fn(u64) -> bool) {
        for number in numbers {
            let value = self.state.get(&key(number)).unwrap();
            assert_eq!(value, is_there(number).then(|| noise(number, PICTURE_BYTES)), "{number}");
        }
    }
}

fn key(number: u64) -> Vec<u8> {
    format!("cams/{number:04}").into_bytes()
}

#[test]
fn deleted_values_are_reclaimed_without_rewrites() {
    let pictures = Pictures::new();
    let state = &pictures.state;
    let has_reclaimable_space =
        || (state.has_reclaimable_space(&space(SHORT)), state.has_reclaimable_space(&space(PLENTY)));
    pictures.put(0..400);
    state.flush().unwrap();
    let (files, full) = pictures.files();
    assert!(full >= 400 * PICTURE_BYTES as u64, "{full} bytes in {files:?}");

    pictures.delete(0..5);
    assert_eq!(has_reclaimable_space(), (false, false), "nothing is compacted for little");
    pictures.delete(5..20);
    assert_eq!(has_reclaimable_space(), (true, false));
    pictures.delete(20..300);
    assert_eq!(has_reclaimable_space(), (true, true));
    assert_eq!(state.deferrable_bytes(&space(PLENTY)), Some(300 * PICTURE_BYTES as u64));
    assert_eq!(state.deferrable_bytes(&space(SHORT)), None);

    state.reclaim_space(&space(SHORT)).unwrap();
    pictures.wait_until_below(110);
    assert_eq!(has_reclaimable_space(), (false, false));
    let is_new = |name: &&String| name.ends_with(".blob") && !files.contains(name);
    assert_eq!(pictures.files().0.iter().find(is_new), None, "a picture that stays was written again");
    pictures.assert_values(0..400, |number| number >= 300);
}

#[test]
fn only_pending_compaction_survives_restart() {
    let killed = |old: Pictures| {
        let dir = Scratch::create();
        copy_as_killed(&old.dir, &dir);
        Pictures { state: RocksState::open(&dir, &tuning()).unwrap(), dir, applied: old.applied.clone() }
    };

    // So few that RocksDB compacts nothing by itself.
    let pictures = Pictures::new();
    pictures.put(0..60);
    pictures.delete(0..45);
    pictures.state.flush().unwrap();

    let pictures = killed(pictures);
    assert!(pictures.state.has_reclaimable_space(&space(PLENTY)));
    pictures.state.reclaim_space(&space(PLENTY)).unwrap();
    pictures.wait_until_below(30);

    let pictures = killed(pictures);
    assert!(!pictures.state.has_reclaimable_space(&space(SHORT)));
    pictures.assert_values(0..60, |number| number >= 45);
}

/// As when a node applies its log after a restart.
#[test]
fn all_values_count_that_one_large_batch_deletes_unseen() {
    const COUNT: u64 = 20_000;
    let pictures = Pictures::new();
    let state = &pictures.state;
    (0..COUNT).for_each(|number| state.expect_delete(&key(number), PICTURE_BYTES as u64));
    let deletes: Vec<_> = (0..COUNT).map(|number| Write::Delete(key(number))).collect();
    state.write(&deletes, raft::LogId::new(raft::Term(1), 1)).unwrap();
    assert_eq!(state.deferrable_bytes(&space(PLENTY)), Some(COUNT * PICTURE_BYTES as u64));
}

#[test]
fn sparse_value_files_are_reclaimed() {
    let pictures = Pictures::new();
    let stays = |number: u64| number.is_multiple_of(20);
    pictures.put(0..400);
    pictures.delete((0..400).filter(|number| !stays(*number)));

    let mut compactions = 0;
    while pictures.state.has_reclaimable_space(&space(PLENTY)) {
        pictures.state.reclaim_space(&space(PLENTY)).unwrap();
        compactions += 1;
        assert!(compactions < 20, "there is no end to it");
    }

    pictures.wait_until_below(100);
    pictures.assert_values(0..400, stays);
}

/// The build replaces RocksDB's CRC32C (`crates/dev/xtask/compiler/crc32c.cc`). A wrong one would read its own
/// files, but not those of other builds.
#[test]
fn value_files_have_standard_checksums() {
    let pictures = Pictures::new();
    (0..8).for_each(|extra| pictures.write(Write::Put(key(extra), noise(extra, 5000 + extra as usize))));
    pictures.state.flush().unwrap();
    let name = pictures.files().0.into_iter().find(|name| name.ends_with(".blob")).unwrap();
    let file = fs::read(pictures.dir.join(name)).unwrap();

    // After the file's header, each record has two lengths, an expiry, two checksums, the key and the value.
    let mut rest = &file[30..];
    for _ in 0..8 {
        let length = |at: usize| usize::from_le_bytes(*rest[at..].first_chunk().unwrap());
        let (record, next) = rest.split_at(32 + length(0) + length(8));
        let shift = |crc: u32, _| (crc >> 1) ^ ((crc & 1) * 0x82f6_3b78);
        let crc = !record[32..].iter().fold(!0, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), shift));
        let masked = crc.rotate_right(15).wrapping_add(0xa282_ead8);
        assert_eq!(record[28..32], masked.to_le_bytes());
        rest = next;
    }
}

/// Older versions kept all values in the tables.
#[test]
fn old_tables_are_read_and_compacted() {
    let dir = Scratch::create();
    let mut options = tuning().options().unwrap();
    options.create_if_missing(true);
    options.set_enable_blob_files(false);
    let old = rocksdb::DB::open(&options, &*dir).unwrap();
    for number in 0..100 {
        old.put([b"d", &key(number)[..]].concat(), noise(number, PICTURE_BYTES)).unwrap();
    }
    old.flush().unwrap();
    drop(old);

    let state = RocksState::open(&dir, &tuning()).unwrap();
    let pictures = Pictures { state, dir, applied: Cell::new(0) };
    pictures.assert_values(0..100, |_| true);

    pictures.delete(0..50);
    pictures.state.reclaim_space(&space(PLENTY)).unwrap();
    pictures.wait_until_below(60);
    pictures.assert_values(0..100, |number| number >= 50);
}

#[test]
fn a_cached_lookup_gives_the_right_answer_or_none() {
    let mut disk = RocksStateDisk::create();
    let pairs = Vec::from_iter((0..2_000_u32).map(|n| (n.to_be_bytes(), vec![n as u8; 1 + n as usize * 3])));
    let writes = Vec::from_iter(pairs.iter().map(|(key, value)| Write::Put(key.to_vec(), value.clone())));
    disk.state().write(&writes, raft::LogId::ZERO).unwrap();
    disk.state().flush().unwrap();
    disk.crash();

    let cached = |key: &[u8]| {
        let mut found = None;
        disk.state().with_cached_value(key, &mut |value| found = Some(value.to_vec())).then_some(found)
    };
    let mut misses = 0;
    for (key, value) in &pairs {
        match cached(key) {
            Some(found) => assert_eq!(found.as_ref(), Some(value)),
            None => misses += 1,
        }
    }
    assert!(misses > pairs.len() / 2, "a new process has not read them yet");

    let (key, value) = &pairs[100];
    disk.state().get(key).unwrap();
    assert_eq!(cached(key), Some(Some(value.clone())));
    assert_eq!(cached(b"absent"), Some(None));
}

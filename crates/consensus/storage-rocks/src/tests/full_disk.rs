//! Tests with a disk that is really full: a small file system in memory, mounted where no other process sees
//! it.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};

use raft::{Batch, Entry, LogId, NodeId, Payload, Term};
use storage::{
    Anchor, AnchorRecord, Blobs, Error, Formation, LogStore as _, Reserve, SegmentLog, SpaceMonitor,
    SpaceState, StateStore as _, Write, testing::Scratch,
};

use crate::{RocksState, RocksTuning};

const DISK_MIB: u64 = 24;
const CHECK_PERIOD_MS: u64 = 50;
/// File in which the first half of a test records for the second half how far it got.
const COUNT_FILE: &str = "count";
/// Passes the mount point of the small disk to the inner test process.
const DISK_VAR: &str = "RUSTY_KV_SMALL_DISK";

/// Runs each of the ignored tests below on its own small disk in its own mount namespace. A test that aborts
/// its process is followed by its `_continued` half, on the same disk.
#[test]
fn a_full_disk_ends_writes_and_loses_nothing() {
    let mount_point = Scratch::create();
    let mount = format!("mount -t tmpfs -o size={DISK_MIB}m none \"${DISK_VAR}\"");
    let in_namespace = |then: &str| {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c", &format!("{mount} && {then}")]);
        command.env(DISK_VAR, &*mount_point).output().unwrap()
    };
    if !in_namespace("true").status.success() {
        storage::testing::report_skipped("this machine allows no mount namespaces");
        return;
    }

    let program = std::env::current_exe().unwrap();
    for test in ["fill_log", "fill_state", "fill_blob", "fill_reserve"] {
        let run = |test: &str| {
            format!("'{}' --exact tests::full_disk::{test} --ignored --nocapture", program.display())
        };
        let last = if matches!(test, "fill_log" | "fill_state") {
            format!("{test}_continued")
        } else {
            test.to_owned()
        };
        let first = if last == test { String::new() } else { format!("{}; ", run(test)) };

        let output = in_namespace(&format!("{{ {first}exec {}; }}", run(&last)));
        let text = [output.stdout, output.stderr].concat();
        let text = String::from_utf8_lossy(&text);
        assert!(output.status.success() && text.contains("1 passed"), "{test}:\n{text}");
    }
}

#[test]
#[ignore = "runs on a small disk only"]
fn fill_log() {
    let disk = small_disk();
    let dir = disk.join("raft");
    let log = Arc::new(SegmentLog::create(&dir, &formation()).unwrap());
    let ballast = Ballast::new(&disk, 4);

    let (acknowledged, error) =
        until_failure(&log, |log, index| log.persist(&[append(index)]), |log| log.check());
    assert!(matches!(error, Error::NoSpace { .. } | Error::Engine { .. }), "{error}");

    ballast.remove();
    assert!(
        log.persist(&[append(acknowledged + 1)]).is_err(),
        "free space does not clear the failure: what was written is unknown"
    );
    assert!(log.check().is_err());
    save_count_and_abort(&disk, acknowledged);
}

#[test]
#[ignore = "runs on a small disk only"]
fn fill_log_continued() {
    let disk = small_disk();
    let acknowledged = load_count(&disk);
    let image = SegmentLog::open(&disk.join("raft")).unwrap().load(0).unwrap();
    assert!(
        [acknowledged, acknowledged + 1].contains(&image.last.index),
        "{acknowledged} were acknowledged, {} are there",
        image.last
    );
}

#[test]
#[ignore = "runs on a small disk only"]
fn fill_state() {
    let disk = small_disk();
    let dir = disk.join("state.0");
    let state = Arc::new(RocksState::open(&dir, &RocksTuning::default()).unwrap());
    let ballast = Ballast::new(&disk, 4);

    let put = |state: &RocksState, index: u64| {
        state.write(&[Write::Put(index.to_be_bytes().to_vec(), noise(index))], LogId::new(Term(1), index))?;
        state.flush()
    };
    let (flushed, error) = until_failure(&state, put, |state| state.check());
    assert!(matches!(error, Error::NoSpace { .. } | Error::Engine { .. }), "{error}");

    ballast.remove();
    assert!(state.write(&[], LogId::new(Term(1), flushed + 1)).is_err());
    assert!(state.check().is_err());
    save_count_and_abort(&disk, flushed);
}

#[test]
#[ignore = "runs on a small disk only"]
fn fill_state_continued() {
    let disk = small_disk();
    let flushed = load_count(&disk);
    let state = RocksState::open(&disk.join("state.0"), &RocksTuning::default()).unwrap();
    let applied = state.applied().unwrap().index;
    assert!(applied >= flushed, "flushed up to {flushed}, found {applied}");
    assert!(state.get(&flushed.to_be_bytes()).unwrap().is_some());
}

#[test]
#[ignore = "runs on a small disk only"]
fn fill_blob() {
    let disk = small_disk();
    let blobs = Blobs::open(&disk.join("blobs")).unwrap();
    let mut small = blobs.create().unwrap();
    small.write(b"small").unwrap();
    let (small, _) = small.finish().unwrap();

    let mut upload = blobs.create().unwrap();
    let (_, error) = until_error(|index| upload.write(&noise(index)));
    assert!(matches!(error, Error::NoSpace { .. }), "{error}");
    assert_eq!(blobs.has(&small).unwrap(), Some(5));

    drop(upload);
    let mut after = blobs.create().unwrap();
    after.write(&noise(1)).unwrap();
    after.finish().unwrap();

    let ballast = Ballast::new(&disk, DISK_MIB);
    let anchor = Anchor::create(&disk.join("anchor"), AnchorRecord::blank(NodeId(1)));
    assert!(matches!(anchor, Err(Error::NoSpace { .. })), "{anchor:?}");
    ballast.remove();
    Anchor::create(&disk.join("anchor"), AnchorRecord::blank(NodeId(1))).unwrap();
}

#[test]
#[ignore = "runs on a small disk only"]
fn fill_reserve() {
    let disk = small_disk();
    let monitor = SpaceMonitor::new(&disk, None);
    let reserve = Reserve::new(&disk.join("reserve")).unwrap();
    reserve.restore().unwrap();
    assert_eq!(monitor.read().unwrap().state, SpaceState::Enough, "a small disk is not full from the start");

    let before = monitor.read().unwrap();
    let _ballast = Ballast::new(&disk, DISK_MIB);
    assert_eq!(monitor.read().unwrap().state, SpaceState::Floor);
    reserve.release().unwrap();
    assert!(monitor.read().unwrap().free_bytes >= reserve.bytes());

    let _more = Ballast::new(&disk, DISK_MIB);
    assert!(matches!(reserve.restore(), Err(Error::NoSpace { .. })));
    assert!(!reserve.is_held() && !disk.join("reserve").exists());
    assert_eq!(before.low_mark_bytes, monitor.read().unwrap().low_mark_bytes);
}

fn small_disk() -> PathBuf {
    PathBuf::from(std::env::var_os(DISK_VAR).expect("started by the test above"))
}

/// A file that takes up the given space, or all that is left.
struct Ballast(PathBuf);

impl Ballast {
    fn new(disk: &Path, mib: u64) -> Ballast {
        let path =
            (0..).map(|number| disk.join(format!("ballast-{number}"))).find(|path| !path.exists()).unwrap();
        // On a full disk, the part that fits has been written.
        let _ = fs::write(&path, vec![1; (mib << 20) as usize]);
        Ballast(path)
    }

    fn remove(self) {
        fs::remove_file(self.0).unwrap();
    }
}

/// Calls `act` until the store fails. Returns the number of successful calls and the error, which comes
/// either from a write or from `check`, called at short intervals. A running node also calls `check`, because
/// a write can hang forever after a flush that ran out of space.
fn until_failure<S: Send + Sync + 'static>(
    store: &Arc<S>,
    act: impl Fn(&S, u64) -> Result<(), Error> + Send + 'static,
    check: impl Fn(&S) -> Result<(), Error>,
) -> (u64, Error) {
    let successes = Arc::new(AtomicU64::new(0));
    let (error_sender, error_receiver) = mpsc::channel();
    let writer = store.clone();
    let count = successes.clone();
    thread::spawn(move || {
        let act_and_count = |number| act(&writer, number).map(|()| count.store(number, Ordering::SeqCst));
        let _ = error_sender.send(until_error(act_and_count).1);
    });

    loop {
        let error = error_receiver
            .recv_timeout(Duration::from_millis(CHECK_PERIOD_MS))
            .ok()
            .or_else(|| check(store).err());
        if let Some(error) = error {
            return (successes.load(Ordering::SeqCst), error);
        }
    }
}

/// Saves a number for the next process and aborts this one, because a hanging write would keep the store open
/// forever.
fn save_count_and_abort(disk: &Path, count: u64) -> ! {
    fs::write(disk.join(COUNT_FILE), count.to_string()).unwrap();
    std::process::abort()
}

/// Reads the number that the previous process passed to `save_count_and_abort`.
fn load_count(disk: &Path) -> u64 {
    fs::read_to_string(disk.join(COUNT_FILE)).expect("the first half of the test ended well").parse().unwrap()
}

/// Calls `act` until it fails. Returns the number of successful calls and the error.
fn until_error(mut act: impl FnMut(u64) -> Result<(), Error>) -> (u64, Error) {
    for number in 1..10_000 {
        if let Err(error) = act(number) {
            return (number - 1, error);
        }
    }
    panic!("the disk never filled up");
}

fn append(index: u64) -> Batch {
    let entry = Entry { id: LogId::new(Term(1), index), payload: Payload::Command(Arc::from(noise(index))) };
    Batch { entries: vec![entry], ..Batch::default() }
}

/// 64 KiB of incompressible data.
fn noise(seed: u64) -> Vec<u8> {
    super::noise(seed, 64 << 10)
}

fn formation() -> Formation {
    Formation { node: NodeId(1), cluster_name: "home".into(), promised: None, started: None }
}

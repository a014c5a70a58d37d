//! Local files: what is read from them, and where downloads write.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::process::Stdio;

use crate::common::fake::{Fake, Order};
use crate::common::{User, expect};

static LARGE: [u8; 3_000_000] = [b'n'; 3_000_000];

#[test]
fn what_is_named_after_stdout_is_written_where_stdout_is() {
    let (user, node) = (User::new("dev-stdout"), Fake::start());
    node.insert(b"k", b"hello\n");
    node.insert(b"large", &LARGE);

    for path in ["/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"] {
        let downloads = format!("rusty-kv -q download k {path}; rusty-kv -q download large {path}");
        expect(user.shell(&node.addr, &format!("{{ echo before; {downloads}; echo after; }} > log")), 0);
        let log = fs::read(user.home.join("log")).unwrap();
        assert!(log.starts_with(b"before\nhello\nnnn") && log.ends_with(b"nafter\n"), "{path}");
        assert_eq!(log.len(), LARGE.len() + "before\nhello\nafter\n".len(), "{path}");
    }

    expect(user.shell(&node.addr, "rusty-kv -q download k /dev/stderr 2>log"), 0);
    expect(user.shell(&node.addr, "rusty-kv -q download k /dev/fd/5 5>five"), 0);
    assert_eq!(fs::read(user.home.join("log")).unwrap(), b"hello\n");
    assert_eq!(fs::read(user.home.join("five")).unwrap(), b"hello\n");
}

#[test]
fn pipe_gets_all_bytes_or_an_error() {
    let (user, node) = (User::new("pipe"), Fake::start());
    node.insert(b"large", &LARGE);
    let line = "mkfifo pipe; cat pipe > copy & rusty-kv download large pipe && wait";
    expect(user.shell(&node.addr, line), 0);
    assert_eq!(fs::read(user.home.join("copy")).unwrap(), LARGE);

    let (_, stderr) = expect(user.shell(&node.addr, "head -c 1 pipe & rusty-kv download large pipe"), 7);
    assert!(stderr.contains("cannot write pipe"), "{stderr}");
}

#[test]
fn a_file_keeps_all_but_its_bytes() {
    let (user, node) = (User::new("keeps"), Fake::start());
    node.insert(b"k", b"new");
    let file = |name: &str| user.home.join(name);
    for name in ["plain", "named-twice"] {
        fs::write(file(name), "old and longer").unwrap();
        fs::set_permissions(file(name), fs::Permissions::from_mode(0o640)).unwrap();
    }
    fs::hard_link(file("named-twice"), file("other-name")).unwrap();
    std::os::unix::fs::symlink("plain", file("link")).unwrap();
    std::os::unix::fs::symlink("not-yet", file("to-nothing")).unwrap();

    for name in ["link", "named-twice", "to-nothing"] {
        expect(user.run(&["--addr", &node.addr, "download", "k", name]), 0);
    }

    for name in ["plain", "link", "named-twice", "other-name", "to-nothing", "not-yet"] {
        assert_eq!(fs::read(file(name)).unwrap(), b"new", "{name}");
    }
    assert!(file("link").is_symlink() && file("to-nothing").is_symlink());
    assert_eq!(fs::metadata(file("plain")).unwrap().mode() & 0o777, 0o640);
    assert_eq!(fs::metadata(file("named-twice")).unwrap().nlink(), 2);
}

#[test]
fn the_next_download_removes_what_a_killed_one_left() {
    let (user, node) = (User::new("killed"), Fake::start());
    node.insert(b"large", &LARGE);
    let names = || {
        let entries = fs::read_dir(user.home.join("out")).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect::<Vec<_>>()
    };

    fs::create_dir(user.home.join("out")).unwrap();
    let args = ["--addr", &node.addr, "download", "large", "out/photo"];
    let begin = || {
        // The value's metadata arrives, but its bytes do not.
        node.order([Order::Obey, Order::Hang]);
        let child = user.spawn(&mut user.command(&args));
        node.wait_until_it_hangs();
        child
    };

    // A killed download leaves its temporary file behind.
    let mut killed = begin();
    killed.kill().unwrap();
    killed.wait().unwrap();
    assert_eq!(names().len(), 1);

    let mut running = begin();
    assert_eq!(names().len(), 1, "the first one's is gone");
    expect(user.run(&args), 0);
    assert_eq!(names().len(), 2, "the one that runs keeps its own");

    running.kill().unwrap();
    running.wait().unwrap();
    expect(user.run(&args), 0);
    assert_eq!(names(), ["photo"]);
    assert_eq!(fs::read(user.home.join("out/photo")).unwrap(), LARGE);
}

#[test]
fn a_file_that_is_rewritten_in_place_is_not_stored() {
    let (user, node) = (User::new("rewritten"), Fake::start());
    let path = user.home.join("photo");
    fs::write(&path, &LARGE[..]).unwrap();

    let mut child = user.command(&["--addr", &node.addr, "upload", "photo", "photo"]);
    let mut child = child.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut file = fs::OpenOptions::new().write(true).open(&path).unwrap();
    let mut letter = b'a';
    while child.try_wait().unwrap().is_none() {
        letter = if letter == b'z' { b'a' } else { letter + 1 };
        std::io::Seek::rewind(&mut file).unwrap();
        file.write_all(&vec![letter; LARGE.len()]).unwrap();
    }

    let (_, stderr) = expect(child.wait_with_output().unwrap(), 7);
    assert!(stderr.contains("photo changed while it was read"), "{stderr}");
    assert_eq!(node.value(b"photo"), None);
}

#[test]
fn a_file_behind_stdin_is_read_from_where_it_stands() {
    let (user, node) = (User::new("stdin"), Fake::start());
    std::fs::write(user.home.join("f"), "first\nsecond\n").unwrap();
    expect(user.shell(&node.addr, "{ rusty-kv upload whole -; rusty-kv upload end -; } <f"), 0);
    expect(user.shell(&node.addr, "{ read -r line; rusty-kv upload rest -; } <f"), 0);
    let stored = |key: &[u8]| String::from_utf8(node.value(key).unwrap()).unwrap();
    assert_eq!([stored(b"whole"), stored(b"end"), stored(b"rest")], ["first\nsecond\n", "", "second\n"]);
}

#[test]
fn a_full_disk_behind_stdout_keeps_no_key_from_being_deleted() {
    let (user, node) = (User::new("deleted"), Fake::start());
    for key in [b"a", b"b", b"c"] {
        node.insert(key, b"v");
    }
    expect(user.shell(&node.addr, "rusty-kv -o json delete a b c >/dev/full"), 7);
    assert!([b"a", b"b", b"c"].iter().all(|key| node.value(*key).is_none()));
}

#[test]
fn condition_result_needs_no_stdout() {
    let (user, node) = (User::new("condition"), Fake::start());
    for exit in [7, 1] {
        expect(user.shell(&node.addr, "rusty-kv -o json set lock me --if-absent >&-"), exit);
    }
    let (_, stderr) = expect(user.shell(&node.addr, "rusty-kv -o json set other me >/dev/full"), 7);
    assert!(stderr.contains("other is stored"), "{stderr}");
}

#[test]
fn no_clobber_compares_with_the_medium() {
    const SIZE: usize = 1_000_000;
    let (user, node) = (User::new("medium"), Fake::start());
    // The home may be on a tmpfs, which has no medium.
    let card = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    fs::write(card.path().join("photo"), vec![7; SIZE]).unwrap();
    let reads_medium = |line: &str| {
        // The counters of a shell include its finished children.
        let line =
            format!("set -e; cd '{}'; {line}; grep ^read_bytes /proc/$$/io || true", card.path().display());
        let counter = String::from_utf8(expect(user.shell(&node.addr, &line), 0).0).unwrap();
        counter.split_whitespace().nth(1).is_some_and(|bytes| bytes.parse::<usize>().unwrap() >= SIZE)
    };

    let upload = "rusty-kv upload -n photo --to card/";
    if !reads_medium(&format!("sync photo; dd if=photo iflag=nocache count=0; {upload}")) {
        return crate::common::report_skipped("the reads from this disk are not counted");
    }
    assert!(reads_medium(upload));
}

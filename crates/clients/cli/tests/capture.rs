//! `capture` and `upload - --to`: each picture is stored once, and nothing else is.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command},
    time::{SystemTime, UNIX_EPOCH},
};

use proto::v1::{Outcome, Reason};
use rustix::process::{Pid, Signal, kill_process};

use crate::common::{
    User, expect,
    fake::{Fake, Order, refusal},
    object, until,
};

/// Starts a node with a synchronized clock, so that pictures do not wait for one.
fn node() -> Fake {
    let node = Fake::start();
    let mut status = node.state.identity.lock().unwrap();
    status.clock_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    status.clock_synchronized = true;
    drop(status);
    node
}

/// Returns the node's keys and values, sorted by key.
fn stored_pictures(node: &Fake) -> Vec<(String, Vec<u8>)> {
    let data = node.state.data.lock().unwrap();
    data.iter().map(|(key, (_, value))| (String::from_utf8(key.clone()).unwrap(), value.clone())).collect()
}

/// Returns the pictures that wait in the spool, the local folder that holds them until they are uploaded.
fn spooled_files(user: &User) -> Vec<PathBuf> {
    let paths = fs::read_dir(user.home.join("spool")).unwrap().map(|file| file.unwrap().path());
    paths.filter(|path| path.extension().is_some()).collect()
}

/// A running `rusty-kv capture`, which is killed when it is dropped.
struct Capture {
    child: Child,
    /// The file that receives the process's stderr.
    log: PathBuf,
}

impl Capture {
    /// Starts capturing to the prefix `cam`. The shell `script` plays the camera: its stdout is the picture.
    fn start(user: &User, node: &Fake, options: &[&str], script: &str) -> Capture {
        Capture::start_for("cam", user, node, options, script)
    }

    fn start_for(prefix: &str, user: &User, node: &Fake, options: &[&str], script: &str) -> Capture {
        let log = user.home.join("log");
        let mut command = user.command(&["capture", prefix, "--spool", "spool", "--addr", &node.addr]);
        command.args(options).args(["--", "sh", "-c", script]).stderr(File::create(&log).unwrap());
        Capture { child: command.spawn().unwrap(), log }
    }

    /// Waits until the log contains `text`.
    fn wait_for(&self, text: &str) {
        until(text, || fs::read_to_string(&self.log).unwrap().contains(text));
    }

    /// Sends SIGTERM, checks that the process exits successfully, and returns its log.
    fn stop(mut self) -> String {
        kill_process(Pid::from_child(&self.child), Signal::TERM).unwrap();
        assert!(self.child.wait().unwrap().success());
        fs::read_to_string(&self.log).unwrap()
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        let _has_ended = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Options with an interval so long that a test sees only the first picture.
const ONCE: &[&str] = &["--every", "1h"];

#[test]
fn bad_runs_store_nothing() {
    let (user, node) = (User::new("capture-bad"), node());
    for (script, report) in [
        ("printf GIF8; echo rtsp://admin:hunter2@cam/ >&2; exit 3", "exited with 3"),
        ("printf GIF8; kill -9 $$", "exited with 137"),
        ("true", "printed nothing"),
        ("cat /dev/zero", "printed more than 64 MiB"),
    ] {
        let capture = Capture::start(&user, &node, ONCE, script);
        capture.wait_for(report);
        let log = capture.stop();
        assert!(!log.contains("hunter2") && log.contains("admin:***@") == script.contains("admin"), "{log}");
    }
    assert!(stored_pictures(&node).is_empty() && spooled_files(&user).is_empty());

    let (_, stderr) = expect(user.run(&["capture", "c/", "--every", "1s", "--", "curl -u a:hunter2"]), 7);
    assert!(stderr.contains("cannot run 'curl ...'"), "{stderr}");
}

#[test]
fn hung_command_is_killed_with_its_children() {
    let (user, node) = (User::new("capture-hung"), node());
    let script = "printf GIF8; sleep 600 & echo $! > new; mv new pid; wait";
    let pid = user.home.join("pid");
    let is_running = || Path::new("/proc").join(fs::read_to_string(&pid).unwrap().trim()).exists();

    let capture = Capture::start(&user, &node, &["--every", "100ms", "--kill-after", "300ms"], script);
    capture.wait_for("did not finish within 300 ms");
    capture.stop();
    let _not_written_in_time = fs::remove_file(&pid);

    let capture = Capture::start(&user, &node, ONCE, script);
    until("the command runs", || pid.exists());
    assert!(is_running());
    capture.stop();
    assert!(!is_running());
    assert!(stored_pictures(&node).is_empty() && spooled_files(&user).is_empty());
}

#[test]
fn repeated_upload_neither_duplicates_nor_replaces() {
    for size in [10, 100_000] {
        let (user, node) = (User::new("capture-once"), node());
        let picture = [&b"GIF8"[..], &vec![1; size]].concat();
        fs::write(user.home.join("picture"), &picture).unwrap();

        // The first call only checks the connection.
        node.order([Order::Obey, Order::Hang]);
        let capture = Capture::start(&user, &node, ONCE, "cat picture");
        node.wait_until_it_hangs();
        drop(capture);
        let [file] = &spooled_files(&user)[..] else { panic!("one picture waits") };

        // Put the file back and restart, as after a crash between the upload and the removal of the file.
        let resume = || {
            fs::write(file, &picture).unwrap();
            let capture = Capture::start(&user, &node, ONCE, "false");
            until("the spool is empty", || spooled_files(&user).is_empty());
            capture.wait_for("stored cam/");
            capture.stop();
            stored_pictures(&node)
        };
        let first = resume();
        let [(key, value)] = &first[..] else { panic!("one picture is stored") };
        assert!(key.starts_with("cam/2") && key.ends_with("Z.gif") && *value == picture, "{key}");
        assert_eq!(resume(), first);

        // If another value has taken the key, the picture gets a numbered name.
        let other = vec![2; picture.len()];
        node.insert(key.as_bytes(), &other);
        let both = [(key.replace(".gif", "-2.gif"), picture.clone()), (key.clone(), other)];
        assert_eq!(resume(), both);
        assert_eq!(resume(), both);
    }
}

#[test]
fn rejected_pictures_are_kept() {
    let script = "echo >> runs; printf GIF8; wc -l < runs";
    // A picture that is too large does not hold up the next. One that lacks permission is retried first,
    // because the permission may be granted later.
    for (reason, first_stored) in [(Reason::ValueSize, "GIF82\n"), (Reason::Permission, "GIF81\n")] {
        let (user, node) = (User::new("capture-rejected"), node());
        node.order([Order::Obey, Order::Answer(refusal(Outcome::Rejected, reason, ""))]);

        let capture = Capture::start(&user, &node, &["--every", "200ms"], script);
        capture.wait_for(reason.as_str_name());
        capture.wait_for("stored cam/");
        drop(capture);

        assert_eq!(stored_pictures(&node)[0].1, first_stored.as_bytes());
        let is_kept = spooled_files(&user).iter().any(|file| fs::read(file).unwrap() == b"GIF81\n");
        assert!(is_kept || reason == Reason::Permission);
    }
}

#[test]
fn stdin_is_named_by_its_time() {
    let (user, node) = (User::new("capture-stdin"), node());
    let args = ["upload", "-", "--to", "cam", "--addr", &node.addr, "-o", "json"];
    expect(user.run_with_input(&args, b""), 7);
    let (stdout, _) = expect(user.run_with_input(&args, b"\xff\xd8\xff"), 0);
    let key = object(stdout)["key"].as_str().unwrap().to_owned();
    assert_eq!(key.replace(|c: char| c.is_ascii_digit(), "0"), "cam/0000-00-00T00-00-00.000Z.jpg");
    assert_eq!(stored_pictures(&node), [(key, b"\xff\xd8\xff".to_vec())]);
}

#[test]
fn half_a_jpeg_is_stored_with_a_warning() {
    let whole = b"\xff\xd8\xff\xda\0\x02pixels\xff\xd9 and a trailer";
    for (picture, is_reported) in [(&whole[..], false), (&whole[..9], true)] {
        let (user, node) = (User::new("capture-half"), node());
        fs::write(user.home.join("picture"), picture).unwrap();
        let capture = Capture::start(&user, &node, ONCE, "cat picture");
        capture.wait_for("stored cam/");
        assert_eq!(capture.stop().contains("without its end marker"), is_reported);
        assert_eq!(stored_pictures(&node)[0].1, picture);
    }
}

#[test]
fn spool_that_cannot_be_created_stops_no_picture() {
    let (user, node) = (User::new("capture-no-spool"), node());
    fs::write(user.home.join("spool"), "").unwrap();
    let capture = Capture::start(&user, &node, &["--every", "200ms"], "printf GIF8");
    capture.wait_for("cannot use the spool");
    capture.wait_for("stored cam/");

    fs::remove_file(user.home.join("spool")).unwrap();
    capture.wait_for("the spool spool works again");
}

#[test]
fn comment_after_the_prefix_is_no_folder() {
    let (user, node) = (User::new("capture-comment"), node());
    let capture = Capture::start_for("cam/  # by the shed", &user, &node, ONCE, "printf GIF8");
    capture.wait_for("stored cam/2");
    assert!(capture.stop().contains("ignoring the comment '# by the shed'"));
}

/// Runs the unit's `ExecStartPre`.
#[test]
fn service_removes_comments_after_values() {
    let lines = [
        ("PREFIX=\"cams/door #2/\"", " # \"north\""),
        ("PREFIX=cams/door #2/", ""),
        ("EVERY=1m", " # it's enough"),
        ("EVERY='1m'", "#or more"),
        ("OPTIONS=--spool-max 2GiB", "\t#half"),
        ("OPTIONS=\"--spool-max 2GiB\"", "  # half"),
        ("RUSTY_KV_CLUSTER=home", " # upstairs"),
        (r#"COMMAND="curl -u \"a:b\" # \\""#, " # the door"),
        (r#"COMMAND="curl -u \"a:b\" # c""#, ""),
        ("COMMAND=curl -u 'a: #b'", ""),
    ];

    let user = User::new("capture-unit");
    fs::write(user.home.join("given"), lines.map(|(value, comment)| format!("{value}{comment}\n")).concat())
        .unwrap();

    let unit = include_str!("../../../../systemd/rusty-kv-capture@.service").replace("\\\n", " ");
    let line = unit.lines().find_map(|line| line.strip_prefix("ExecStartPre=+")).unwrap();
    let line = line.replace(r"\\", r"\").replace("/etc/rusty-kv/capture/%i.conf", "given");
    let line = line.replace("/run/rusty-kv-capture-%i.conf", "copy");
    assert!(Command::new("sh").args(["-c", &line]).current_dir(&user.home).status().unwrap().success());

    let copy = fs::read_to_string(user.home.join("copy")).unwrap();
    assert_eq!(copy.lines().collect::<Vec<_>>(), lines.map(|(value, _)| value));
}

#[test]
fn a_missing_bucket_is_named_once() {
    let user = User::new("capture-hint");
    let node = node();
    let capture = Capture::start(&user, &node, &["--every", "100ms"], "echo GIF89a");
    until("three pictures are stored", || stored_pictures(&node).len() >= 3);
    let log = capture.stop();
    assert_eq!(log.matches(" bucket create cam").count(), 1, "{log}");
}

//! `sync --watch`: files that appear while it runs.

use std::fs::{self, Permissions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use crate::common::fake::{Fake, not_executed};
use crate::common::{User, expect, fill_bucket, until};
use proto::v1::Reason;

/// The size of a file that must not delay pictures.
const VIDEO_BYTES: usize = 5 << 20;

/// A running `rusty-kv sync --watch`, which is killed when it is dropped.
struct Watch {
    child: Child,
    /// The process's stderr so far, without line breaks.
    stderr: Arc<Mutex<String>>,
}

impl Watch {
    /// Waits until stderr contains `text`.
    fn wait_for(&self, text: &str) {
        until(text, || self.stderr.lock().unwrap().contains(text));
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ended_already = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Starts syncing the folder `dir` to the prefix `x`, and returns once changes in the folder are noticed.
fn watch(user: &User, node: &Fake, options: &[&str]) -> Watch {
    watch_under(&["env"], user, node, options)
}

/// Like `watch`, but through the command `wrapper`, which must `exec` the client so that signals reach it.
fn watch_under(wrapper: &[&str], user: &User, node: &Fake, options: &[&str]) -> Watch {
    fs::create_dir_all(user.home.join("dir")).unwrap();
    let mut command = Command::new(wrapper[0]);
    command.args(&wrapper[1..]).arg(env!("CARGO_BIN_EXE_rusty-kv"));
    command.args(["sync", "dir", "x", "--watch", "--addr", &node.addr]).args(options);
    command.env_clear().env("HOME", &user.home).current_dir(&user.home);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();

    let lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let stderr = Arc::<Mutex<String>>::default();
    let watch = Watch { child, stderr: stderr.clone() };
    std::thread::spawn(move || {
        for line in lines.map(Result::unwrap) {
            eprintln!("{line}");
            stderr.lock().unwrap().push_str(&line);
        }
    });

    watch.wait_for("watching dir");
    watch
}

/// Returns whether `wrapper` works on this machine. If not, reports the test as skipped.
fn probe_wrapper(wrapper: &[&str]) -> bool {
    let output = Command::new(wrapper[0]).args(&wrapper[1..]).arg("true").output();
    let works = output.is_ok_and(|output| output.status.success());
    if !works {
        crate::common::report_skipped(&format!("`{}` does not work here", wrapper.join(" ")));
    }
    works
}

/// Sends SIGTERM, and checks that the watch exits with code 0.
fn stop(user: &User, node: &Fake, mut watch: Watch) {
    expect(user.shell(&node.addr, &format!("kill {}", watch.child.id())), 0);
    assert_eq!(watch.child.wait().unwrap().code(), Some(0), "this is its normal end");
}

/// Holds the uploads of these keys, and lets all others go on.
fn hold_uploads(node: &Fake, keys: &[&str]) {
    node.state.held_uploads.send_replace(keys.iter().map(|key| key.as_bytes().to_vec()).collect());
}

fn wait_until_stored(node: &Fake, key: &str) {
    until(key, || node.value(key.as_bytes()).is_some());
}

fn wait_until_deleted(node: &Fake, key: &str) {
    until(key, || node.value(key.as_bytes()).is_none());
}

#[test]
fn a_file_is_stored_once_its_writer_has_closed_it() {
    let (user, node) = (User::new("watch"), Fake::start());
    let child = watch(&user, &node, &[]);
    let dir = user.home.join("dir");

    let mut growing = fs::File::create(dir.join("growing.jpg")).unwrap();
    growing.write_all(b"half").unwrap();
    fs::write(dir.join(".new"), "renamed").unwrap();
    fs::rename(dir.join(".new"), dir.join("renamed.jpg")).unwrap();
    fs::create_dir_all(dir.join("2026/12")).unwrap();
    fs::write(dir.join("2026/12/in-a-new-folder.jpg"), "v").unwrap();
    until("what is finished is stored", || {
        node.value(b"x/renamed.jpg").is_some() && node.value(b"x/2026/12/in-a-new-folder.jpg").is_some()
    });
    assert_eq!(node.value(b"x/growing.jpg"), None);

    growing.write_all(b" and whole").unwrap();
    drop(growing);
    until("the closed file is stored", || node.value(b"x/growing.jpg").is_some());
    assert_eq!(node.value(b"x/growing.jpg").unwrap(), b"half and whole");
    assert_eq!(node.value(b"x/.new"), None, "only its last name counts");
    stop(&user, &node, child);
}

#[test]
fn pictures_pass_a_renamed_video_whose_old_key_waits_for_it() {
    let (user, node) = (User::new("watch-video"), Fake::start());
    let line =
        format!("mkdir dir; head -c {VIDEO_BYTES} /dev/zero > dir/a.mp4; touch -d '1 minute ago' dir/a.mp4");
    expect(user.shell(&node.addr, &line), 0);
    // A video that times out would make way for the pictures.
    let child = watch(&user, &node, &["--delete", "--timeout", "10m"]);
    child.wait_for("stored 1 file");
    let dir = user.home.join("dir");

    hold_uploads(&node, &["x/b.mp4"]);
    fs::rename(dir.join("a.mp4"), dir.join("b.mp4")).unwrap();
    node.wait_until_it_hangs();
    for picture in ["first", "overwritten", "and larger each time"] {
        fs::write(dir.join("latest.jpg"), picture).unwrap();
        until(picture, || node.value(b"x/latest.jpg").is_some_and(|value| value == picture.as_bytes()));
    }
    assert!(node.value(b"x/a.mp4").is_some(), "it is the only copy");

    hold_uploads(&node, &[]);
    wait_until_deleted(&node, "x/a.mp4");
    assert!(node.value(b"x/b.mp4").is_some());
    stop(&user, &node, child);
}

#[test]
fn a_scan_keeps_the_key_of_a_file_that_is_renamed_meanwhile() {
    let (user, node) = (User::new("watch-scan-rename"), Fake::start());
    let shell = |line: &str| expect(user.shell(&node.addr, line), 0);
    shell(&format!("mkdir dir; head -c {VIDEO_BYTES} /dev/zero > dir/a; touch -d yesterday dir/a"));
    hold_uploads(&node, &["x/a", "x/b"]);
    let child = watch(&user, &node, &["--delete", "--timeout", "10m"]);
    node.wait_until_it_hangs();

    shell("mv dir/a dir/b");
    node.wait_until_it_hangs();
    hold_uploads(&node, &["x/b"]);
    child.wait_for("stored 1 file");
    assert!(node.value(b"x/a").is_some(), "it is the only copy");

    hold_uploads(&node, &[]);
    wait_until_deleted(&node, "x/a");
    assert!(node.value(b"x/b").is_some());
    stop(&user, &node, child);
}

#[test]
fn a_scan_does_not_undo_a_newer_change() {
    let (user, node) = (User::new("watch-scan"), Fake::start());
    let line = format!("mkdir dir; head -c {VIDEO_BYTES} /dev/zero > dir/a; touch -d yesterday dir/a");
    expect(user.shell(&node.addr, &line), 0);
    hold_uploads(&node, &["x/a"]);
    let child = watch(&user, &node, &[]);
    node.wait_until_it_hangs();

    expect(user.shell(&node.addr, "echo newer > new; mv new dir/a; touch dir/b"), 0);
    wait_until_stored(&node, "x/b");
    hold_uploads(&node, &[]);
    child.wait_for("stored 1 file");
    until("the newer file is stored", || node.value(b"x/a").is_some_and(|value| value == b"newer\n"));
    stop(&user, &node, child);
}

#[test]
fn a_growing_file_rests_and_its_last_state_is_stored() {
    let (user, node) = (User::new("watch-growing"), Fake::start());
    let child = watch(&user, &node, &[]);
    let append = |lines: &str| {
        expect(user.shell(&node.addr, "echo >> dir/log"), 0);
        until("the log is stored", || node.value(b"x/log").is_some_and(|value| value == lines.as_bytes()));
    };

    append("\n");
    let before_growth = Instant::now();
    append("\n\n");
    append("\n\n\n");
    assert!(before_growth.elapsed() >= Duration::from_secs(5), "it was sent again without a rest");
    stop(&user, &node, child);
}

#[test]
fn watch_stores_its_files_after_an_outage() {
    let (user, node) = (User::new("watch-outage"), Fake::start());
    let child = watch(&user, &node, &["--timeout", "1s"]);
    node.order((0..100_000).map(|_| not_executed(Reason::NoLeader)));
    for number in 0..20 {
        fs::write(user.home.join(format!("dir/{number}")), "v").unwrap();
    }

    // The outage lasts until a request has timed out, and a later one is refused too.
    child.wait_for("the files wait here");
    let calls_before = node.calls().len();
    until("it tries again", || node.calls().len() > calls_before);
    node.cancel_orders();

    until("all files are stored", || node.state.data.lock().unwrap().len() == 20);
    stop(&user, &node, child);
}

#[test]
fn a_mirror_follows_deletions_until_the_folder_is_empty() {
    let (user, node) = (User::new("watch-mirror"), Fake::start());
    let dir = user.home.join("dir");
    fs::create_dir(&dir).unwrap();
    fs::write(dir.join("a"), "v").unwrap();
    fs::write(dir.join("b"), "v").unwrap();

    let child = watch(&user, &node, &["--delete"]);
    until("both are stored", || node.state.data.lock().unwrap().len() == 2);

    fs::remove_file(dir.join("a")).unwrap();
    until("one is deleted", || node.value(b"x/a").is_none());

    fs::remove_file(dir.join("b")).unwrap();
    child.wait_for("1 key not deleted");
    assert!(node.value(b"x/b").is_some(), "an unplugged disk looks like that");

    fs::write(dir.join("c"), "v").unwrap();
    wait_until_deleted(&node, "x/b");
    stop(&user, &node, child);
}

#[test]
fn observed_deletions_may_empty_a_subfolder() {
    let (user, node) = (User::new("watch-subfolder"), Fake::start());
    let shell = |line| expect(user.shell(&node.addr, line), 0);
    shell("mkdir dir; cd dir; mkdir a b c; touch -d yesterday keep a/1 b/1 c/1");

    let child = watch(&user, &node, &["--delete"]);
    // A scan that is still running would find the empty folder before the deletion is reported.
    child.wait_for("stored 4 files");
    ["x/keep", "x/a/1", "x/b/1", "x/c/1"].into_iter().for_each(|key| wait_until_stored(&node, key));

    shell("rm -r dir/a/1 dir/b; mv dir/c .");
    ["x/a/1", "x/b/1", "x/c/1"].into_iter().for_each(|key| wait_until_deleted(&node, key));
    assert!(!child.stderr.lock().unwrap().contains("not deleted"));
    stop(&user, &node, child);
}

#[test]
fn what_becomes_readable_is_watched() {
    let (user, node) = (User::new("watch-denied"), Fake::start());
    let unprivileged = ["setpriv", "--bounding-set=-dac_override,-dac_read_search", "--inh-caps=-all"];
    let wrapper = if rustix::process::geteuid().is_root() { &unprivileged[..] } else { &["env"] };
    if !probe_wrapper(wrapper) {
        return;
    }

    let child = watch_under(wrapper, &user, &node, &[]);
    expect(user.shell(&node.addr, "umask 777; mkdir dir/day; echo v > dir/private"), 0);
    child.wait_for("cannot read dir/day");
    child.wait_for("dir/private");

    for name in ["dir/day", "dir/private"] {
        fs::set_permissions(user.home.join(name), Permissions::from_mode(0o755)).unwrap();
    }
    // A scan may find the first file. Only a watch on the folder finds the later ones.
    for name in ["day/1", "day/2", "day/3"] {
        fs::write(user.home.join("dir").join(name), "v").unwrap();
        wait_until_stored(&node, &format!("x/{name}"));
    }
    wait_until_stored(&node, "x/private");
    stop(&user, &node, child);
}

#[test]
fn disks_come_and_go_below_the_folder() {
    let (user, node) = (User::new("watch-mount"), Fake::start());
    let wrapper = ["unshare", "--map-root-user", "--mount"];
    if !probe_wrapper(&wrapper) {
        return;
    }

    // The stray file lies in the mount point itself.
    expect(user.shell(&node.addr, "mkdir -p dir/disk; touch -d yesterday dir/keep dir/disk/stray"), 0);
    let child = watch_under(&wrapper, &user, &node, &["--delete"]);
    let inside = |line: &str| {
        let enter = format!("nsenter -t {} --user --mount --preserve-credentials --wd", child.child.id());
        expect(user.shell(&node.addr, &format!("{enter} sh -ec '{line}'")), 0);
    };

    wait_until_stored(&node, "x/disk/stray");
    inside("mount -t tmpfs none dir/disk; touch -d yesterday dir/disk/1");
    wait_until_stored(&node, "x/disk/1");

    inside("touch -d yesterday dir/disk/2 dir/disk/3");
    ["x/disk/2", "x/disk/3"].into_iter().for_each(|key| wait_until_stored(&node, key));
    inside("rm dir/disk/3");
    wait_until_deleted(&node, "x/disk/3");

    inside("umount --lazy dir/disk");
    child.wait_for("2 keys not deleted");
    inside("touch -d yesterday dir/disk/4");
    wait_until_stored(&node, "x/disk/4");
    assert!(["x/disk/1", "x/disk/2", "x/disk/stray"].iter().all(|key| node.value(key.as_bytes()).is_some()));
    stop(&user, &node, child);
}

#[test]
fn watch_keeps_renamed_files_that_are_too_old() {
    let (user, node) = (User::new("watch-renamed"), Fake::start());
    fill_bucket(&user, &node);
    let child = watch(&user, &node, &["--delete"]);
    child.wait_for("stored 0 files");

    expect(user.shell(&node.addr, "mv dir/old dir/new"), 0);
    child.wait_for("2 keys not deleted");

    fs::remove_file(user.home.join("dir/gone")).unwrap();
    wait_until_deleted(&node, "x/gone");
    assert!(node.value(b"x/old/1").is_some() && node.value(b"x/old/2").is_some());
    stop(&user, &node, child);
}

#[test]
fn a_picture_in_a_new_folder_passes_a_folder_with_a_video() {
    let (user, node) = (User::new("watch-new-folder"), Fake::start());
    let child = watch(&user, &node, &[]);
    hold_uploads(&node, &["x/old/a"]);
    let line =
        format!("mkdir old; head -c {VIDEO_BYTES} /dev/zero > old/a; touch -d yesterday old/a; mv old dir/");
    expect(user.shell(&node.addr, &line), 0);
    node.wait_until_it_hangs();

    // The picture is there before its folder is watched, as it is if the camera is quick.
    expect(user.shell(&node.addr, "mkdir hour; echo picture > hour/1.jpg; mv hour dir/"), 0);
    wait_until_stored(&node, "x/hour/1.jpg");

    expect(user.shell(&node.addr, &format!("kill {}", child.child.id())), 0);
    child.wait_for("not synced yet: ");
}

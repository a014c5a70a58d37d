//! `upload`, `download`, `sync`, `copy` and `move` with many files at once. A *mirror* in these tests is
//! `sync --delete`, which must not mistake an unplugged disk for deleted files.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use crate::common::fake::{Fake, Order, not_executed, refusal};
use crate::common::{User, expect, expect_signal, fill_bucket};
use proto::v1::{Outcome, Reason};
use rustix::process::Signal;
use serde_json::{Value, json};

const LARGE_BYTES: usize = 100_000;

/// Creates these files in the user's home, each filled by `content`.
fn create_files(user: &User, files: &[&str]) {
    for file in files {
        let path = user.home.join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content(file)).unwrap();
    }
}

/// Returns a test file's content: its own path. If the path contains `large`, the content is padded so that
/// it does not fit into one message.
fn content(file: &str) -> Vec<u8> {
    let mut bytes = file.as_bytes().to_vec();
    if file.contains("large") {
        bytes.resize(LARGE_BYTES, b'.');
    }
    bytes
}

/// Runs `rusty-kv` against the node, checks the exit code, and returns stdout and stderr.
fn run(user: &User, node: &Fake, words: &[&str], code: i32) -> (String, String) {
    let (stdout, stderr) = expect(user.run(&[words, &["--addr", &node.addr]].concat()), code);
    (String::from_utf8(stdout).unwrap(), stderr)
}

fn keys(node: &Fake) -> Vec<String> {
    let data = node.state.data.lock().unwrap();
    data.keys().map(|key| String::from_utf8_lossy(key).into_owned()).collect()
}

/// Returns the node's recorded calls, sorted by name, and clears the record.
fn take_calls(node: &Fake) -> Vec<&'static str> {
    let mut calls = std::mem::take(&mut *node.state.calls.lock().unwrap());
    calls.sort_unstable();
    calls
}

fn file_names(folder: &Path) -> Vec<PathBuf> {
    let mut names: Vec<PathBuf> =
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into()).collect();
    names.sort();
    names
}

#[test]
fn files_and_folders_go_below_the_prefix_and_nothing_is_sent_twice() {
    let (user, node) = (User::new("upload-many"), Fake::start());
    create_files(&user, &["a.jpg", "photos/1.jpg", "photos/sea/large.jpg", "more/2.jpg"]);

    let args = ["upload", "a.jpg", "photos", "more/", "--to", "cams/x/"];
    let (stdout, stderr) = run(&user, &node, &args, 0);
    assert!(stdout.is_empty() && stderr.starts_with("stored 4 files (98 KiB) below cams/x/"), "{stderr}");
    let stored = ["cams/x/2.jpg", "cams/x/a.jpg", "cams/x/photos/1.jpg", "cams/x/photos/sea/large.jpg"];
    assert_eq!(keys(&node), stored);
    assert_eq!(node.value(b"cams/x/photos/sea/large.jpg").unwrap(), content("photos/sea/large.jpg"));

    take_calls(&node);
    let (_, stderr) = run(&user, &node, &args, 0);
    assert!(stderr.contains("stored 0 files") && stderr.contains("4 unchanged"), "{stderr}");
    // The buckets are listed for their rules, and for the hint about the web page.
    node.assert_attempts(&take_calls(&node), &["list", "list_buckets", "list_buckets"]);

    fs::write(user.home.join("a.jpg"), "A.jpg").unwrap();
    let (stdout, _) = run(&user, &node, &[&args[..], &["-o", "json"]].concat(), 0);
    let mut printed: Vec<Value> = stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    printed.sort_by_key(|line| line["key"].as_str().unwrap().to_string());
    assert_eq!(
        printed[1],
        json!({"key": "cams/x/a.jpg", "file": "a.jpg", "result": "done", "replaced": true})
    );
    assert_eq!(printed.iter().filter(|line| line["result"] == "unchanged").count(), 3);
}

#[test]
fn an_election_in_the_middle_costs_no_file() {
    let (user, node) = (User::new("upload-election"), Fake::start());
    let files: Vec<String> = (0..40).map(|number| format!("p/{number}")).collect();
    create_files(
        &user,
        &files.iter().map(String::as_str).chain(["p/large1", "p/large2"]).collect::<Vec<_>>(),
    );
    node.order([Order::Obey, Order::Obey, Order::LoseAnswer]);
    node.order((0..30).map(|_| not_executed(Reason::NoLeader)));
    run(&user, &node, &["upload", "p/", "--to", "x"], 0);
    assert_eq!(keys(&node).len(), 42);
}

#[test]
fn what_cannot_be_stored_is_named_and_the_rest_is_stored() {
    let (user, node) = (User::new("upload-some"), Fake::start());
    create_files(&user, &["p/a", "p/much-too-long-a-name", "out/secret"]);
    symlink("../out", user.home.join("p/link")).unwrap();
    expect(user.shell(&node.addr, "mkfifo p/pipe"), 0);
    let prefix = "k".repeat(4_090);

    let (_, stderr) = run(&user, &node, &["upload", "p/", "missing", "--to", &prefix], 5);
    assert_eq!(keys(&node), [format!("{prefix}/a")]);
    assert!(stderr.contains("rusty-kv: cannot read missing: No such file"), "{stderr}");
    assert!(stderr.contains("p/much-too-long-a-name is not stored: the key has"), "{stderr}");
    assert!(stderr.contains("; 2 failed (see above); 2 skipped (links or devices)"), "{stderr}");

    let (_, stderr) = run(&user, &node, &["upload", "missing", "--to", "x"], 7);
    assert!(stderr.contains("cannot read missing"), "{stderr}");
}

#[test]
fn a_key_that_is_there_can_be_left_alone() {
    let (user, node) = (User::new("upload-new"), Fake::start());
    create_files(&user, &["p/a", "p/b", "p/c"]);
    node.insert(b"x/a", b"other");
    node.insert(b"x/b", b"p/b");
    let (_, stderr) = run(&user, &node, &["upload", "p/", "--to", "x", "--if-absent"], 1);
    assert!(stderr.contains("x/a exists with a different value, and is kept"), "{stderr}");
    assert_eq!(node.value(b"x/a").unwrap(), b"other");
    assert_eq!(node.value(b"x/c").unwrap(), b"p/c");
}

#[test]
fn no_queued_file_starts_after_a_fatal_error() {
    const FILES: usize = 100;
    let (user, node) = (User::new("upload-fatal"), Fake::start());
    for number in 0..FILES {
        create_files(&user, &[&format!("card/large{number}")]);
    }

    // The listings are answered. Then the login loses its rights.
    node.order([Order::Obey, Order::Obey]);
    node.order((0..FILES).map(|_| Order::Answer(refusal(Outcome::Rejected, Reason::Permission, ""))));
    assert!(!user.run(&["upload", "card/", "--to", "x", "--addr", &node.addr]).status.success());

    let tried = node.calls().iter().filter(|call| **call == "upload").count();
    assert!((1..FILES / 2).contains(&tried), "{tried} files were tried");
}

#[test]
fn put_with_a_file_and_a_destination_advises_upload() {
    let (user, node) = (User::new("put-destination"), Fake::start());
    create_files(&user, &["1.jpg"]);

    for (destination, advice) in [
        ("photos/", "upload 1.jpg --to photos/"),
        ("s3://photos", "upload 1.jpg --to photos/"),
        ("s3://photos/a.jpg", "upload photos/a.jpg 1.jpg"),
    ] {
        let (_, stderr) = run(&user, &node, &["put", "1.jpg", destination], 0);
        assert!(stderr.contains("1.jpg is not stored") && stderr.contains(advice), "{stderr}");
    }
    assert!(!run(&user, &node, &["put", "folder", "photos/"], 0).1.contains("warning"));
}

#[test]
fn interrupt_prints_a_summary() {
    let (user, node) = (User::new("upload-int"), Fake::start());
    create_files(&user, &["p/1", "p/2", "p/large"]);

    // The listings of buckets and keys are answered, and so are two of the three files.
    node.order([Order::Obey, Order::Obey, Order::Obey, Order::Hang]);
    let mut command = user.command(&["upload", "p/", "--to", "x", "--addr", &node.addr]);
    let child = user.spawn(&mut command);
    node.wait_until_it_hangs();
    while keys(&node).len() < 2 {
        std::thread::sleep(std::time::Duration::from_millis(10));
    }

    expect(user.shell(&node.addr, &format!("sleep 0.3; kill -INT {}", child.id())), 0);
    let (_, stderr) = expect_signal(child.wait_with_output().unwrap(), Signal::INT);
    assert!(stderr.contains("interrupted: stored ") && stderr.contains("again to resume"), "{stderr}");
}

#[test]
fn interrupt_offers_to_undo_a_write_in_flight() {
    let (user, node) = (User::new("upload-unknown"), Fake::start());
    run(&user, &node, &["bucket", "create", "photos"], 0);
    create_files(&user, &["card/large"]);
    node.state.objects.lock().unwrap().trash_s.insert("photos".into(), 60);
    node.insert(b"photos/large", b"from another card");

    for (operands, listings, outcome) in [
        (["card/", "--to=photos"], 2, "; 1 with an unknown outcome"),
        (["photos/large", "card/large"], 1, "its outcome is unknown"),
    ] {
        node.order((0..listings).map(|_| Order::Obey).chain([Order::HangAtEnd]));
        let child = user.spawn(user.command(&["upload", "--addr", &node.addr]).args(operands));
        node.wait_until_it_hangs();
        expect(user.shell(&node.addr, &format!("kill -INT {}", child.id())), 0);

        let (_, stderr) = expect_signal(child.wait_with_output().unwrap(), Signal::INT);
        for part in [outcome, "may have replaced 1 file", "trash restore photos/large --since"] {
            assert!(stderr.contains(part), "{stderr}");
        }
    }
}

#[test]
fn a_bar_that_stands_still_says_what_it_waits_for() {
    let (user, node) = (User::new("upload-stall"), Fake::start());
    create_files(&user, &["card/large"]);
    node.order([Order::Obey, Order::Obey, Order::HangAtEnd]);

    // The user presses Ctrl+C on seeing the notice. Without one, the upload ends by itself.
    let upload = format!("'{}' --addr {} upload -y card/ --to x", env!("CARGO_BIN_EXE_rusty-kv"), node.addr);
    let line = format!(
        "{{ until grep -qsE 'waiting for the cluster: 0/1 files|^Script done' screen; do sleep 0.1; done; printf '\\3'; }} | \
         TERM=xterm script -qfec \"stty cols 80 rows 24; exec {upload}\" screen"
    );
    expect(user.shell(&node.addr, &line), 130);
}

#[test]
fn everything_below_a_prefix_is_written_to_a_folder_and_only_there() {
    let (user, node) = (User::new("download-many"), Fake::start());
    for name in ["1.jpg", "sea/large.jpg", "a", "a/b", "../escaped", "x//y", "/abs", "link/in", "empty/"] {
        let value = if name == "empty/" { Vec::new() } else { content(name) };
        node.insert(format!("cams/{name}").as_bytes(), &value);
    }
    node.insert(b"camsite", b"not below it");
    create_files(&user, &["out/secret"]);
    fs::create_dir(user.home.join("dir")).unwrap();
    symlink("../out", user.home.join("dir/link")).unwrap();

    let args = ["download", "cams/", "dir"];
    let (_, stderr) = run(&user, &node, &args, 7);
    for name in ["a/b", "../escaped", "x//y", "/abs", "link/in"] {
        assert!(stderr.contains(&format!("cams/{name} ")), "{name}: {stderr}");
    }
    assert!(stderr.contains("wrote 3 files (98 KiB) to dir"), "{stderr}");
    assert_eq!(file_names(&user.home.join("dir")), ["1.jpg", "a", "empty", "link", "sea"].map(PathBuf::from));
    assert_eq!(file_names(&user.home.join("out")), [PathBuf::from("secret")]);
    assert_eq!(fs::read(user.home.join("dir/sea/large.jpg")).unwrap(), content("sea/large.jpg"));
    let time = fs::metadata(user.home.join("dir/a")).unwrap().modified().unwrap();
    let written = std::time::SystemTime::UNIX_EPOCH + std::time::Duration::from_millis(1_798_761_599_000);
    assert_eq!(time, written, "a file has the time of its value");

    take_calls(&node);
    let (_, stderr) = run(&user, &node, &args, 7);
    assert!(stderr.contains("wrote 0 files") && stderr.contains("3 unchanged"), "{stderr}");
    node.assert_attempts(&take_calls(&node), &["list"]);

    run(&user, &node, &["download", "nothing/", "new"], 1);
    assert!(!user.home.join("new").exists());
}

#[test]
fn one_value_goes_under_its_own_name_or_into_a_folder() {
    let (user, node) = (User::new("download-name"), Fake::start());
    node.insert(b"cams/front/1.jpg", b"image");
    node.insert(b"odd/", b"a value like any other");
    run(&user, &node, &["download", "cams/front/1.jpg"], 0);
    fs::create_dir(user.home.join("dir")).unwrap();
    run(&user, &node, &["download", "cams/front/1.jpg", "dir"], 0);
    run(&user, &node, &["download", "odd/", "file"], 0);
    for (file, bytes) in [("1.jpg", "image"), ("dir/1.jpg", "image"), ("file", "a value like any other")] {
        assert_eq!(fs::read_to_string(user.home.join(file)).unwrap(), bytes);
    }
}

#[test]
fn a_mirror_deletes_what_is_gone_but_never_everything_at_once() {
    let (user, node) = (User::new("mirror"), Fake::start());
    create_files(&user, &["dir/1", "dir/sea/2", "dir/sea/3"]);
    node.insert(b"x/old", b"v");
    node.insert(b"xy", b"v");

    let sync = ["sync", "dir", "x", "--delete"];
    let (_, stderr) = run(&user, &node, &sync, 0);
    assert!(stderr.contains("stored 3 files") && stderr.contains("; 1 deleted"), "{stderr}");
    assert_eq!(keys(&node), ["x/1", "x/sea/2", "x/sea/3", "xy"]);

    fs::remove_file(user.home.join("dir/sea/2")).unwrap();
    run(&user, &node, &sync[..3], 0);
    assert_eq!(keys(&node).len(), 4, "without --delete");
    run(&user, &node, &sync, 0);
    assert_eq!(keys(&node), ["x/1", "x/sea/3", "xy"]);

    fs::remove_dir_all(user.home.join("dir")).unwrap();
    let (_, stderr) = run(&user, &node, &sync, 7);
    assert!(stderr.contains("rusty-kv download PREFIX/ DIR"), "{stderr}");
    fs::create_dir(user.home.join("dir")).unwrap();
    let (_, stderr) = run(&user, &node, &sync, 7);
    assert!(stderr.contains("is empty") && stderr.contains("unplugged"), "{stderr}");
    assert_eq!(keys(&node).len(), 3);
}

#[test]
fn a_mirror_distrusts_unplugged_disks() {
    let (user, node) = (User::new("mirror-disks"), Fake::start());
    create_files(&user, &["dir/one/1", "dir/one/sub/2", "dir/two/3", "dir/two/day/4", "dir/moved/5"]);
    let sync = ["sync", "dir", "x", "--delete"];
    run(&user, &node, &sync, 0);

    // Without the record of the first run, an emptied folder looks like an unplugged disk.
    fs::remove_dir_all(user.home.join(".local/state/rusty-kv/sync")).unwrap();
    let unplug = "cd dir; rm -r one/1 one/sub/2 two/day moved; touch one/.DS_Store; ln -s /nowhere moved";
    expect(user.shell(&node.addr, unplug), 0);
    let (_, stderr) = run(&user, &node, &sync, 7);
    assert_eq!(keys(&node), ["x/moved/5", "x/one/.DS_Store", "x/one/1", "x/one/sub/2", "x/two/3"]);
    for part in
        ["; 1 deleted", "3 keys not deleted", "dir/one is empty (1 key)", "dir/moved is a dangling link"]
    {
        assert!(stderr.contains(part), "{stderr}");
    }

    // The command that the message suggests deletes the keys after all.
    let line = &stderr[stderr.find("rusty-kv sync").unwrap()..];
    expect(user.shell(&node.addr, line), 0);
    assert_eq!(keys(&node), ["x/one/.DS_Store", "x/two/3"]);
}

#[test]
fn a_mirror_follows_an_emptied_folder() {
    let (user, node) = (User::new("mirror-emptied"), Fake::start());
    create_files(&user, &["dir/may/1/a", "dir/june/1/b", "dir/june/2/c"]);
    let sync = ["sync", "dir", "x", "--delete"];
    run(&user, &node, &sync[..3], 0);

    expect(user.shell(&node.addr, "rm dir/may/1/a dir/june/1/b"), 0);
    run(&user, &node, &sync, 0);
    assert_eq!(keys(&node), ["x/june/2/c"]);

    fs::remove_file(user.home.join("dir/june/2/c")).unwrap();
    run(&user, &node, &sync, 7);
    assert_eq!(keys(&node), ["x/june/2/c"], "the source has no file at all");
}

#[test]
fn one_of_two_disks_is_unplugged() {
    let (user, node) = (User::new("mirror-mounts"), Fake::start());
    let unshare = "unshare --map-root-user --mount";
    if !user.shell(&node.addr, &format!("{unshare} true")).status.success() {
        return crate::common::report_skipped(&format!("`{unshare}` does not work here"));
    }

    let script = r#"
        mirror() { code=0; rusty-kv sync dir x --delete || code=$?; [ $code = $1 ]; }
        plug() { mount -t tmpfs none dir/$1; mkdir dir/$1/day; touch dir/$1/day/$2; }
        mkdir -p dir/{one,two,bound,later} elsewhere
        plug one 1; plug two 2; mount --bind elsewhere dir/bound
        mkdir dir/one/old; touch dir/one/old/3 dir/bound/4 dir/later/5
        mirror 0
        # An ordinary folder becomes a mount point, which only a run without --delete sees.
        rm dir/later/5; plug later 6; rusty-kv sync dir x
        # A folder of the disk that stays is emptied.
        rm dir/one/old/3
        umount dir/two dir/bound dir/later
        mirror 7
        # A camera creates its folder again, next to a stray file.
        mkdir dir/two/day; touch dir/two/stray
        mirror 7
        # A record that cannot be updated is not believed.
        mkdir dir/kept; touch dir/kept/7; mirror 7; rm dir/kept/7
        mount --bind -o ro .local .local
        mirror 7
    "#;

    fs::write(user.home.join("script"), script).unwrap();
    expect(user.shell(&node.addr, &format!("export -f rusty-kv; {unshare} bash -ex script")), 0);
    let kept = ["bound/4", "kept/7", "later/5", "later/day/6", "one/day/1", "two/day/2", "two/stray"];
    assert_eq!(keys(&node), kept.map(|name| format!("x/{name}")));
}

#[test]
fn missing_disks_never_pass_for_ordinary_folders() {
    let (user, node) = (User::new("mirror-evidence"), Fake::start());
    let unshare = "unshare --map-root-user --mount";
    if !user.shell(&node.addr, &format!("{unshare} true")).status.success() {
        return crate::common::report_skipped(&format!("`{unshare}` does not work here"));
    }

    let script = r#"
        plug() { mount -t tmpfs none dir/$1; mkdir dir/$1/day; }
        mkdir -p dir/{stray,swapped,around/disk,moved}; touch dir/{top,around/old,moved/1}
        plug stray; plug swapped; plug around/disk; touch dir/{stray,swapped,around/disk}/day/1
        rusty-kv sync dir x
        # A file lands in the mount point, and is removed again.
        umount dir/stray; touch dir/stray/new; rusty-kv sync dir x; rm dir/stray/new
        # Another card has a folder of the same name.
        plug swapped; touch dir/swapped/index
        # The mount point goes with its disk.
        umount dir/around/disk; rm -r dir/around/*
        # Only a run for the subfolder sees that it has moved to a disk.
        rm dir/moved/1; plug moved; touch dir/moved/1; rusty-kv sync dir/moved x/moved; umount dir/moved
        ! rusty-kv sync dir x --delete
    "#;

    fs::write(user.home.join("script"), script).unwrap();
    expect(user.shell(&node.addr, &format!("export -f rusty-kv; {unshare} bash -ex script")), 0);
    for name in ["stray/day/1", "swapped/day/1", "around/disk/day/1", "moved/1"] {
        assert!(keys(&node).contains(&format!("x/{name}")), "{name}");
    }
}

#[test]
fn a_mirror_is_exact() {
    let (user, node) = (User::new("mirror-exact"), Fake::start());
    create_files(&user, &["dir/was-file/1", "dir/was-folder", "dir/A", "dir/a"]);
    symlink("a", user.home.join("dir/link")).unwrap();
    for key in ["x/", "x/was-file", "x/was-file/", "x/was-folder/", "x/was-folder/2", "x/a//b", "x/link"] {
        node.insert(key.as_bytes(), b"");
    }
    run(&user, &node, &["sync", "dir", "x", "--delete"], 0);
    assert_eq!(keys(&node), ["x/", "x/A", "x/a", "x/link", "x/was-file/", "x/was-file/1", "x/was-folder"]);
}

#[test]
fn local_paths_are_no_keys() {
    let (user, node) = (User::new("copy-local"), Fake::start());
    create_files(&user, &["photo.jpg"]);
    for name in ["a/1", "./old", "../up/2"] {
        node.insert(name.as_bytes(), b"v");
    }

    let before = keys(&node);
    for (words, line) in [
        (["mv", "a/1", "./1"], "rusty-kv download a/1 ./1 && rusty-kv delete a/1"),
        (["cp", "a/1", "."], "rusty-kv download a/1 .\n"),
        (["mv", "a/", ".."], "rusty-kv download a/ .. && rusty-kv delete --prefix=a/"),
        (["cp", "./photo.jpg", "a/"], "rusty-kv upload ./photo.jpg --to a/"),
        (["cp", "../no-such-file", "b"], "rusty-kv upload b ../no-such-file"),
    ] {
        let (_, stderr) = run(&user, &node, &words, 2);
        assert!(stderr.contains(line), "{stderr}");
    }
    assert_eq!(keys(&node), before);

    for words in [["mv", "./old", ".old"], ["mv", "../up/", "up/"]] {
        let (_, stderr) = run(&user, &node, &words, 2);
        expect(user.shell(&node.addr, &stderr[stderr.find("rusty-kv move").unwrap()..]), 0);
    }
    assert_eq!(keys(&node), [".old", "a/1", "up/2"]);

    let absolute = user.home.join("1");
    assert!(run(&user, &node, &["cp", "a/1", absolute.to_str().unwrap()], 0).1.contains("this machine"));
    assert!(!run(&user, &node, &["cp", "a/1", "/no such folder/1"], 0).1.contains("this machine"));

    let (_, stderr) = run(&user, &node, &["put", "k", "photo.jpg"], 0);
    assert!(stderr.contains("rusty-kv set k --file photo.jpg"), "{stderr}");
    assert_eq!(node.value(b"k").unwrap(), b"photo.jpg");
    assert!(!run(&user, &node, &["put", "k", "other.jpg"], 0).1.contains("warning"));
}

#[test]
fn keys_are_copied_and_moved_inside_the_cluster() {
    let (user, node) = (User::new("copy"), Fake::start());
    for name in ["a/1", "a/sea/2", "large"] {
        node.insert(name.as_bytes(), &content(name));
    }

    run(&user, &node, &["cp", "large", "b/"], 0);
    assert_eq!(node.value(b"b/large").unwrap(), content("large"));
    assert!(!take_calls(&node).contains(&"download"), "no byte of it leaves the cluster");
    run(&user, &node, &["mv", "large", "small"], 0);

    let (_, stderr) = run(&user, &node, &["copy", "a/", "c"], 0);
    assert_eq!(stderr, "copied 2 keys from a/ to c/\n");
    assert_eq!(keys(&node), ["a/1", "a/sea/2", "b/large", "c/1", "c/sea/2", "small"]);
    run(&user, &node, &["move", "a/", "d/"], 0);
    assert_eq!(keys(&node), ["b/large", "c/1", "c/sea/2", "d/1", "d/sea/2", "small"]);

    let (_, stderr) = run(&user, &node, &["copy", "d", "e"], 1);
    assert!(stderr.contains("there is no key d; d/ means the keys below it"), "{stderr}");
    run(&user, &node, &["copy", "d/", "d/e/"], 2);

    // With a `d/e/e/`, some keys of `d/e/` would replace others that are still to be moved.
    let before = keys(&node);
    run(&user, &node, &["move", "d/e/", "d/"], 2);
    assert_eq!(keys(&node), before);
    run(&user, &node, &["copy", "small", "small"], 2);

    // The source changes before it is copied, so the new value is copied.
    // The source, the target and the buckets are looked up first.
    node.order([Order::Obey, Order::Obey, Order::Obey, not_executed(Reason::Changed)]);
    take_calls(&node);
    run(&user, &node, &["move", "small", "end"], 0);
    node.assert_call_count("copy", 2);
    assert_eq!(node.value(b"end").unwrap(), content("large"));
}

#[test]
fn delete_keeps_renamed_files_that_are_too_old() {
    let (user, node) = (User::new("sync-renamed"), Fake::start());
    fill_bucket(&user, &node);
    expect(user.shell(&node.addr, "mv dir/old dir/new; mv dir/new/2 dir/new/two; rm dir/gone"), 0);

    let sync = ["sync", "dir", "x", "--delete", "--yes"];
    let output = user.run(&[&sync[..], &["--addr", &node.addr]].concat());
    assert_eq!(keys(&node), ["x/keep", "x/old/1", "x/old/2"]);
    let (_, stderr) = expect(output, 7);
    assert!(stderr.contains("skipped 2 old files") && stderr.contains("2 keys not deleted"), "{stderr}");

    run(&user, &node, &[&sync[..], &["--evict-newer"]].concat(), 0);
    assert_eq!(keys(&node), ["x/keep", "x/new/1", "x/new/two"]);
}

#[test]
fn delete_keeps_renamed_files_whose_upload_fails() {
    let (user, node) = (User::new("sync-rejected"), Fake::start());
    create_files(&user, &["dir/a", "dir/keep"]);
    let prefix = "k".repeat(4_090);
    run(&user, &node, &["sync", "dir", &prefix], 0);
    fs::rename(user.home.join("dir/a"), user.home.join("dir/too-long-for-a-key")).unwrap();
    let (_, stderr) = run(&user, &node, &["sync", "dir", &prefix, "--delete"], 5);
    assert_eq!(keys(&node).len(), 2);
    assert!(stderr.contains("1 key not deleted"), "{stderr}");
}

#[test]
fn a_download_names_a_disk_that_is_not_mounted() {
    let user = User::new("download-unmounted");
    let node = Fake::start();
    let unshare = "unshare --map-root-user --mount";
    if !user.shell(&node.addr, &format!("{unshare} test -f /etc/fstab")).status.success() {
        return crate::common::report_skipped("there can be no private /etc/fstab here");
    }

    node.insert(b"x/1", b"v");
    expect(user.shell(&node.addr, "mkdir usb; echo LABEL=usb $PWD/usb ext4 nofail 0 2 > fstab"), 0);

    for (source, code) in [("x/", 7), ("x/1", 0)] {
        let script = format!("mount --bind fstab /etc/fstab; rusty-kv download {source} usb");
        let line = format!("export -f rusty-kv; {unshare} bash -ec '{script}'");
        let (_, stderr) = expect(user.shell(&node.addr, &line), code);
        assert!(stderr.contains("is not mounted"), "{stderr}");
    }
}

//! Tests which backups are kept, and what `backup` and `restore` report, on a fake node.

use std::{fs, sync::Arc};

use proto::v1::{self, Reason};
use serde_json::{Value, json};
use tokio::sync::Barrier;

use crate::common::fake::{Fake, not_executed};
use crate::common::{User, expect, object};

/// Runs a command on the backup directory `b`, and asserts its exit code. Returns stdout and stderr.
#[track_caller]
pub fn run(user: &User, node: &Fake, words: &[&str], code: i32) -> (Vec<u8>, String) {
    expect(user.run(&[words, &["b", "--addr", &node.addr]].concat()), code)
}

/// Returns an array with this field of each backup that `backup --list` shows.
pub fn listed(user: &User, field: &str) -> Value {
    let (stdout, _) = expect(user.run(&["backup", "--list", "b", "-o", "json"]), 0);
    let lines = String::from_utf8(stdout).unwrap();
    lines.lines().map(|line| object(line.into())[field].clone()).collect()
}

fn delete(node: &Fake, key: &str) {
    node.state.data.lock().unwrap().remove(key.as_bytes()).unwrap();
}

#[test]
fn backup_and_verify_count_the_same_files() {
    let (user, node) = (User::new("count"), Fake::start());
    node.insert(b"small", b"value");
    node.insert(b"picture", &vec![7; 100_000]);
    assert!(run(&user, &node, &["backup"], 0).1.contains("new: 2 files ("));
    let (_, said) = run(&user, &node, &["backup", "--verify"], 0);
    assert!(said.contains("1 backup with 2 files ("), "{said}");
}

#[test]
fn keep_is_remembered() {
    let (user, node) = (User::new("keep"), Fake::start());
    (0..8).for_each(|_| drop(run(&user, &node, &["backup"], 0)));
    assert_eq!(listed(&user, "number"), json!([2, 3, 4, 5, 6, 7, 8]));

    run(&user, &node, &["backup", "--keep", "9"], 0);
    run(&user, &node, &["backup"], 0);
    let (_, said) = run(&user, &node, &["backup"], 0);
    assert!(said.contains("deleted backup 2 from"), "{said}");
    assert_eq!(listed(&user, "number"), json!([3, 4, 5, 6, 7, 8, 9, 10, 11]));

    // A damaged policy, and then none at all.
    let policy = user.home.join("b/retention.json");
    fs::write(&policy, "").unwrap();
    assert!(run(&user, &node, &["-q", "backup"], 0).1.contains("retention.json"));
    run(&user, &node, &["backup", "--verify"], 6);
    fs::remove_file(&policy).unwrap();
    fs::remove_file(user.home.join("b/retention-copy.json")).unwrap();
    assert!(run(&user, &node, &["-q", "backup"], 0).1.contains("--keep N"));
    let made = object(run(&user, &node, &["backup", "--keep", "2", "-o", "json"], 0).0);
    assert_eq!(made["pruned"], json!([3, 4, 5, 6, 7, 8, 9, 10, 11, 12]));
}

#[test]
fn backup_before_a_loss_is_protected() {
    let (user, node) = (User::new("protected"), Fake::start());
    node.insert(b"cams/a", b"picture");
    run(&user, &node, &["backup", "--keep", "1"], 0);

    delete(&node, "cams/a");
    for night in 0..4 {
        let (_, said) = run(&user, &node, &["-q", "backup"], 0);
        assert!(said.contains("`rusty-kv backup b --release 1`"), "{said}");
        node.insert(&[night], b"new");
    }
    assert_eq!((listed(&user, "number"), listed(&user, "protected")), (json!([1, 5]), json!([true, false])));

    run(&user, &node, &["restore", "--number", "1"], 0);
    assert_eq!(node.value(b"cams/a").unwrap(), b"picture");

    run(&user, &node, &["backup", "--release", "5"], 2);
    assert_eq!(run(&user, &node, &["-q", "backup", "--release", "1"], 0).1, "");
    assert_eq!(listed(&user, "number"), json!([6]));
}

#[test]
fn few_backups_are_protected_for_each_folder() {
    let (user, node) = (User::new("folders"), Fake::start());
    let write_notes =
        |night: u8| (0..20).for_each(|note| node.insert(format!("notes/{note}").as_bytes(), &[night]));
    node.insert(b"photos/a", b"picture");
    write_notes(1);
    run(&user, &node, &["backup", "--keep", "1"], 0);

    for night in 2..=6 {
        write_notes(night);
        if night == 4 {
            delete(&node, "photos/a");
        }
        let (_, said) = run(&user, &node, &["-q", "backup"], 0);
        assert!(said.contains("notes/ had other contents in 20 of 20 files"), "{said}");
        assert_eq!(said.contains("photos/ shrank from 1 file"), night >= 4, "{said}");
    }
    assert_eq!(listed(&user, "number"), json!([1, 3, 5, 6]));

    run(&user, &node, &["backup", "--release", "1", "--release", "3", "--release", "5"], 0);
    assert_eq!(listed(&user, "number"), json!([7]));
}

#[test]
fn backup_before_encryption_under_new_names_is_protected() {
    let (user, node) = (User::new("locked"), Fake::start());
    let night = |suffix: &str, contents: u8| {
        node.state.data.lock().unwrap().clear();
        for photo in 0..20 {
            node.insert(format!("photos/{photo}.{suffix}").as_bytes(), &[photo, contents]);
        }
        run(&user, &node, &["-q", "backup", "--keep", "1"], 0).1
    };

    night("JPG", 0);
    assert_eq!(night("jpg", 0), "", "a rename is no loss");
    let said = night("jpg.locked", 1);
    assert!(said.contains("photos/ had lost 20 of 20 files"), "{said}");
    assert_eq!(listed(&user, "number"), json!([2, 3]));
}

#[test]
fn list_shows_the_versions_of_a_key() {
    let (user, node) = (User::new("versions"), Fake::start());
    let large = vec![7; 100_000];
    run(&user, &node, &["backup"], 0);
    for value in [&b"small"[..], &large] {
        node.insert(b"a/file", value);
        run(&user, &node, &["backup"], 0);
    }
    run(&user, &node, &["backup", "--prefix", "b/"], 0);

    let versions = |field: &str| -> Value {
        let (stdout, _) = expect(user.run(&["backup", "--list", "b", "a/file", "-o", "json"]), 0);
        String::from_utf8(stdout).unwrap().lines().map(|line| object(line.into())[field].clone()).collect()
    };
    let hash = |value: &[u8]| blake3::hash(value).to_hex().to_string();
    assert_eq!(versions("hash"), json!([null, hash(b"small"), hash(&large)]));
    let (table, _) = expect(user.run(&["backup", "--list", "b", "a/file"]), 0);
    assert!(String::from_utf8(table).unwrap().contains(&hash(&large)[..8]));

    fs::remove_dir_all(user.home.join("b/images")).unwrap();
    assert_eq!(versions("state"), json!(["absent", "saved", "damaged"]));
    expect(user.run(&["backup", "--list", "b", "a/fil"]), 1);
}

#[test]
fn a_verb_is_no_new_directory() {
    let (user, node) = (User::new("verb"), Fake::start());
    let backup =
        |words: &[&str], code| expect(user.run(&[&["--addr", &node.addr, "backup"], words].concat()), code).1;

    for verb in ["list", "ls", "verify", "restore", "status", "create", "help"] {
        assert!(backup(&[verb], 2).contains(&format!("./{verb}")));
        assert!(!user.home.join(verb).exists());
    }
    assert!(backup(&["list", "usb"], 2).contains("`rusty-kv backup --list usb`"));
    backup(&["usb", "photos/"], 2);

    for dir in ["./list", "list", "backup", "camera"] {
        backup(&[dir], 0);
    }
    assert_eq!(fs::read_dir(user.home.join("list/moments")).unwrap().count(), 2);
}

#[test]
fn dry_run_of_a_restore_writes_nothing() {
    let (user, node) = (User::new("dry"), Fake::start());
    for key in ["changed", "deleted", "same"] {
        node.insert(key.as_bytes(), b"old");
    }
    run(&user, &node, &["backup"], 0);
    node.insert(b"changed", b"new");
    delete(&node, "deleted");

    let (listed, said) = run(&user, &node, &["restore", "--dry-run"], 1);
    assert_eq!(listed, b"would restore deleted\n");
    assert!(said.contains("would be restored; 1 unchanged; 1 kept"), "{said}");

    let (listed, _) = run(&user, &node, &["restore", "--dry-run", "--overwrite"], 0);
    assert_eq!(listed, b"would replace changed\nwould restore deleted\n");
    assert_eq!((node.value(b"changed").unwrap(), node.value(b"deleted")), (b"new".to_vec(), None));
}

#[test]
fn keys_with_the_same_value_share_one_download() {
    let (user, node) = (User::new("twins"), Fake::start());
    (0..40).for_each(|key| node.insert(&[b'a', key], &vec![key % 3; 70_000]));
    let made = object(run(&user, &node, &["backup", "-o", "json"], 0).0);
    assert_eq!(made["new_bytes"].as_u64().unwrap() / 70_000, 3, "{made}");
}

#[test]
fn too_large_value_is_named_and_the_rest_is_saved() {
    let (user, node) = (User::new("large"), Fake::start());
    node.insert(b"small", b"old");
    run(&user, &node, &["backup", "--keep", "1"], 0);
    node.insert(b"small", b"new");
    for key in ["video", "video copy"] {
        node.insert(key.as_bytes(), &vec![7; 600_000]);
    }

    for _ in 0..2 {
        // The limit on the file size causes the same error as FAT32 gives at 4 GiB.
        let output = user.shell(&node.addr, "trap '' XFSZ; ulimit -f 300; rusty-kv -o json backup b");
        let (stdout, said) = expect(output, 7);
        assert!(said.contains("video is not saved"), "{said}");
        let made = object(stdout);
        assert_eq!(
            (&made["result"], &made["missing"]),
            (&json!("incomplete"), &json!(["video", "video copy"]))
        );
    }

    assert_eq!(
        (listed(&user, "number"), listed(&user, "state")),
        (json!([1, 3]), json!(["complete", "incomplete"]))
    );
    assert_eq!(node.calls().iter().filter(|call| **call == "complete_backup").count(), 1);

    let format = |file: std::io::Result<fs::DirEntry>| {
        object(fs::read(file.unwrap().path()).unwrap())["format"].as_u64()
    };
    let mut formats: Vec<_> = fs::read_dir(user.home.join("b/moments")).unwrap().map(format).collect();
    formats.sort();
    assert_eq!(formats, [Some(1), Some(2)], "earlier versions read only format 1");
    assert!(run(&user, &node, &["backup", "--verify"], 0).1.contains("backup 3 is incomplete"));

    delete(&node, "small");
    let (_, said) = run(&user, &node, &["restore"], 6);
    assert!(said.contains("video was not restored: the backup could not save it"), "{said}");
    assert_eq!(node.value(b"small").unwrap(), b"new");
    run(&user, &node, &["backup"], 0);
    assert_eq!(listed(&user, "number"), json!([4]));
}

#[test]
fn restore_points_to_older_backups() {
    let (user, node) = (User::new("older"), Fake::start());
    for key in ["cams/a", "cams/b", "cams/c", "x", "y", "z"] {
        node.insert(key.as_bytes(), b"v");
    }
    for key in ["cams/a", "cams/b", "cams/c"] {
        run(&user, &node, &["backup"], 0);
        delete(&node, key);
    }
    run(&user, &node, &["backup"], 0);
    run(&user, &node, &["backup"], 0);

    let (_, said) = run(&user, &node, &["-q", "restore", "--prefix", "cams/"], 1);
    for hint in ["1 key that backup 5 lacks: `rusty-kv restore b --number 3 --prefix cams/`", "3 keys that"] {
        assert!(said.contains(hint), "{said}");
    }
    assert_eq!(object(run(&user, &node, &["restore", "-o", "json"], 0).0)["older"], json!([3, 1]));
    assert!(!run(&user, &node, &["restore", "--prefix", "x"], 0).1.contains("--number"));
}

#[test]
fn revoked_keys_stay_revoked() {
    let (user, old, new) = (User::new("revoked"), Fake::start(), Fake::start());
    new.state.identity.lock().unwrap().cluster_id = vec![0xcd; 16].into();
    let key =
        |id: &str| v1::AccessKey { id: id.into(), role: v1::AccessRole::Read.into(), ..Default::default() };
    let ids = |node: &Fake| -> Vec<String> {
        node.state.objects.lock().unwrap().keys.iter().map(|key| key.id.clone()).collect()
    };

    old.state.objects.lock().unwrap().keys = vec![key("RKGOOD"), key("RKSTOLEN")];
    run(&user, &old, &["backup"], 0);
    old.state.objects.lock().unwrap().keys.pop();
    let (_, said) = run(&user, &old, &["restore", "--access-keys"], 0);
    assert!(!said.contains("valid again"), "RKGOOD was never missing: {said}");
    assert!(said.contains("RKSTOLEN was revoked") && !ids(&old).contains(&"RKSTOLEN".into()), "{said}");

    // On new boards, only the newer backup knows of the revocation.
    run(&user, &old, &["backup"], 0);
    let (_, said) = run(&user, &new, &["restore", "--access-keys", "--number", "1"], 0);
    assert_eq!(ids(&new), ["RKGOOD"]);
    assert!(said.contains("are unknown: see `rusty-kv key list`"), "{said}");

    expect(user.shell(&old.addr, "truncate --size 9 */moments/000002-*"), 0);
    let (_, said) = run(&user, &new, &["restore", "--number", "1"], 0);
    assert!(said.contains("backup 2 cannot be read"), "{said}");
}

#[test]
fn old_backup_restores_the_newest_secret() {
    let (user, old, new) = (User::new("rotated"), Fake::start(), Fake::start());
    new.state.identity.lock().unwrap().cluster_id = vec![0xcd; 16].into();
    let key = v1::AccessKey { id: "RK1".into(), role: v1::AccessRole::Read.into(), ..Default::default() };
    old.state.objects.lock().unwrap().keys = vec![key];
    for secret in ["stolen", "stolen too", "current"] {
        old.state.objects.lock().unwrap().secret = secret.into();
        run(&user, &old, &["backup"], 0);
    }

    run(&user, &new, &["restore", "--access-keys", "--number", "1"], 0);
    assert_eq!(new.state.objects.lock().unwrap().secret, "current");
}

#[test]
fn a_key_with_an_unknown_role_is_not_restored() {
    let (user, old, new) = (User::new("role"), Fake::start(), Fake::start());
    new.state.identity.lock().unwrap().cluster_id = vec![0xcd; 16].into();
    let key = |id: &str, role| v1::AccessKey { id: id.into(), role, ..Default::default() };
    old.state.objects.lock().unwrap().keys =
        vec![key("RKLATER", 99), key("RKREAD", v1::AccessRole::Read.into())];
    run(&user, &old, &["backup"], 0);

    let (_, said) = run(&user, &new, &["restore", "--access-keys"], 0);
    assert!(said.contains("RKLATER has an unknown role"), "{said}");
    let restored = new.state.objects.lock().unwrap().keys.clone();
    assert!(matches!(&restored[..], [only] if only.id == "RKREAD"), "{restored:?}");
}

#[test]
fn download_outlasts_its_snapshot() {
    let (user, node) = (User::new("outlasts"), Fake::start());
    node.insert(b"video", &vec![7; 600_000]);
    node.state.objects.lock().unwrap().snapshot_end = Some(Arc::new(Barrier::new(2)));

    let (_, said) = run(&user, &node, &["backup"], 0);
    assert!(said.contains("retrying with a newer snapshot"), "{said}");
    assert_eq!(node.state.objects.lock().unwrap().backup_downloads, 1);
}

#[test]
fn damaged_node_is_avoided() {
    let (user, damaged, intact) = (User::new("avoided"), Fake::start(), Fake::start());
    damaged.order((0..50).map(|_| not_executed(Reason::Unreadable)));
    intact.insert(b"key", b"v");
    let both = format!("{},{}", damaged.addr, intact.addr);
    let (stdout, _) = expect(user.run(&["backup", "b", "-o", "json", "--addr", &both]), 0);
    assert_eq!(object(stdout)["keys"], 1);
    assert_eq!(damaged.calls().iter().filter(|call| **call == "read_keys").count(), 1);

    let (_, said) = run(&user, &damaged, &["backup"], 3);
    assert!(said.contains("giving up after 7 attempts") && said.contains("REASON_UNREADABLE"), "{said}");
}

#[test]
fn restore_to_a_folder_writes_only_intact_files_and_keeps_others() {
    let user = User::new("export");
    let node = Fake::start();
    let large = vec![7; 600_000];
    let damaged = vec![8; 100_000];
    node.insert(b"a/large", &large);
    node.insert(b"damaged", &damaged);
    for key in ["a/small", "c/../../escaped", "c/file", "c/file/below", "b/retention.json"] {
        node.insert(key.as_bytes(), b"small");
    }
    run(&user, &node, &["backup"], 0);
    drop(node);

    let hash = blake3::hash(&damaged).to_hex();
    fs::write(user.home.join(format!("b/images/{}/{hash}", &hash[..2])), vec![9; damaged.len()]).unwrap();
    let export =
        |words: &[&str], code| expect(user.run(&[&["restore", "b", "--to"], words].concat()), code).1;
    let read = |path: &str| fs::read(user.home.join(path)).unwrap();

    let said = export(&["out"], 6);
    assert!(said.contains("damaged is not written") && said.contains("3 failed"), "{said}");
    assert_eq!(read("out/a/large"), large);
    assert_eq!(fs::read_dir(user.home.join("out")).unwrap().count(), 3);
    assert!(!user.home.join("escaped").exists());

    fs::write(user.home.join("out/a/small"), "newer").unwrap();
    assert!(export(&["out", "--prefix", "a/"], 1).contains("1 unchanged; 1 kept"));
    user.terminal("127.0.0.1:1", "restore b --to out --overwrite", "n\n", 1);
    assert_eq!(read("out/a/small"), b"newer");
    export(&["out", "--prefix", "a/", "--overwrite"], 0);
    assert_eq!(read("out/a/small"), b"small");

    export(&["b/new"], 2);
    export(&[".", "--prefix", "b/", "--overwrite"], 7);
    assert_ne!(read("b/retention.json"), b"small");
}

#[test]
fn overwrite_asks_on_a_terminal_and_names_the_folders() {
    let user = User::new("question");
    let node = Fake::start();
    let write = |value: &[u8]| {
        node.insert(b"photos/rome-edited/1", value);
        (0..12).for_each(|file| node.insert(format!("photos/rome/{file}").as_bytes(), value));
    };
    let restore =
        |words: &str, typed| user.terminal(&node.addr, &format!("restore b --overwrite {words}"), typed, 0);

    write(b"old");
    run(&user, &node, &["backup"], 0);
    assert!(!restore("", "").contains("continue?"), "nothing differs");

    write(b"new");
    let said = user.terminal(&node.addr, "restore b --overwrite --prefix photos/ro", "n\n", 1);
    assert!(
        said.contains("photos/rome-edited/ (1 file)") && said.contains("photos/rome/ (12 files)"),
        "{said}"
    );
    assert_eq!(node.value(b"photos/rome/1").unwrap(), b"new");

    assert!(restore("--prefix photos/rome/", "y\n").contains("and 2 more"));
    assert_eq!(node.value(b"photos/rome/1").unwrap(), b"old");

    assert!(!restore("--yes", "").contains("continue?"));
    assert_eq!(node.value(b"photos/rome-edited/1").unwrap(), b"old");
}

#[test]
fn overwrite_replaces_only_the_named_key_and_folder() {
    let user = User::new("named");
    let node = Fake::start();
    let keys = ["photos/ann", "photos/ann.jpg", "photos/ann/1", "photos/anna/1"];
    let write = |value: &[u8]| keys.iter().for_each(|key| node.insert(key.as_bytes(), value));
    let restored = || keys.map(|key| node.value(key.as_bytes()).unwrap() == b"old"[..]);
    write(b"old");
    run(&user, &node, &["backup"], 0);

    write(b"new");
    let (listed, _) =
        run(&user, &node, &["restore", "--overwrite", "--prefix", "photos/ann", "--dry-run"], 1);
    let listed = String::from_utf8(listed).unwrap();
    assert!(
        listed.contains("would replace photos/ann/1") && !listed.contains("replace photos/anna"),
        "{listed}"
    );
    let (_, said) = run(&user, &node, &["restore", "--overwrite", "--prefix", "photos/ann"], 1);
    assert!(said.contains("2 kept with a different value: --overwrite replaces only"), "{said}");
    assert_eq!(restored(), [true, false, true, false]);

    run(&user, &node, &["restore", "--overwrite", "--prefix", "photos/an"], 0);
    assert_eq!(restored(), [true; 4]);
}

#[test]
fn a_damaged_backup_is_not_offered() {
    let user = User::new("offered");
    let node = Fake::start();
    run(&user, &node, &["backup"], 0);
    run(&user, &node, &["backup"], 0);
    let entries = fs::read_dir(user.home.join("b/moments")).unwrap();
    let mut manifests: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    manifests.sort();

    for advice in ["--number: 1\n", "no readable backup"] {
        fs::write(manifests.pop().unwrap(), "").unwrap();
        let (_, said) = run(&user, &node, &["restore"], 6);
        assert!(said.contains(advice), "{said}");
    }
}

//! Tests the selection of keys by age, and the retention rules of buckets.

use serde_json::{Value, json};

use crate::common::fake::Fake;
use crate::common::{User, expect};
use proto::v1::{BucketRules, BucketUsage, WallTime, WhenFull};

const DAY_MS: u64 = 86_400_000;

/// Runs a command against `node`, and asserts its exit code. Returns stdout and stderr.
fn run(user: &User, node: &Fake, words: &[&str], code: i32) -> (String, String) {
    let (stdout, stderr) = expect(user.run(&[words, &["--addr", &node.addr]].concat()), code);
    (String::from_utf8(stdout).unwrap(), stderr)
}

/// Inserts `cams/0` to `cams/9`, each just over that many days old, and `cams/odd`, written by an unset
/// clock.
fn insert_ten_days(node: &Fake) {
    let now = *node.state.clock.lock().unwrap();
    for day in 0..10 {
        let key = format!("cams/{day}");
        node.insert(key.as_bytes(), b"12345");
        let written = WallTime { ms: now.ms - day * DAY_MS - 1, certain: true };
        node.state.written.lock().unwrap().insert(key.into_bytes(), written);
    }
    node.insert(b"cams/odd", b"12345");
    node.state.written.lock().unwrap().insert(b"cams/odd".to_vec(), WallTime { ms: 7, certain: false });
}

#[test]
fn keys_are_listed_and_deleted_by_their_age() {
    let (user, node) = (User::new("ages"), Fake::start());
    insert_ten_days(&node);

    let (stdout, stderr) = run(&user, &node, &["list", "--older-than", "7d"], 0);
    assert_eq!(stdout, "cams/7\ncams/8\ncams/9\n");
    assert!(stderr.starts_with("1 key was left out"), "{stderr}");
    let (stdout, _) =
        run(&user, &node, &["list", "--newer-than", "3d", "--older-than", "1d", "--limit", "1"], 0);
    assert_eq!(stdout, "cams/1\n");
    let (stdout, _) = run(&user, &node, &["list", "cams/0", "-o", "json"], 0);
    let listed: Value = serde_json::from_str(&stdout).unwrap();
    assert_eq!(listed["time"], "2026-12-31T23:59:58Z");

    let delete = ["delete", "--prefix", "cams/", "--older-than", "7d", "--yes"];
    run(&user, &node, &delete, 0);
    assert_eq!(node.state.data.lock().unwrap().len(), 8);
    run(&user, &node, &delete, 0);
    assert_eq!(node.state.data.lock().unwrap().len(), 8);
}

#[test]
fn unsynchronized_clock_lists_but_deletes_only_if_trusted() {
    let (user, node) = (User::new("ages-uncertain"), Fake::start());
    insert_ten_days(&node);
    node.state.clock.lock().unwrap().certain = false;
    node.state.written.lock().unwrap().values_mut().for_each(|written| written.certain = false);

    assert_eq!(run(&user, &node, &["list", "--newer-than", "2d"], 0).0, "cams/0\ncams/1\n");
    let (stdout, _) = run(&user, &node, &["list", "--newer-than", "1d", "-o", "json"], 0);
    assert_eq!(serde_json::from_str::<Value>(&stdout).unwrap().get("time"), None);

    let delete = ["delete", "--prefix", "cams/", "--yes", "--older-than", "7d", "--trust-clock"];
    let (_, stderr) = run(&user, &node, &delete[..6], 0);
    assert!(stderr.contains("3 keys were left out") && stderr.contains("--trust-clock"), "{stderr}");
    run(&user, &node, &[&delete[..4], &delete[6..]].concat(), 2);
    assert_eq!(node.state.data.lock().unwrap().len(), 11);

    run(&user, &node, &delete, 0);
    assert_eq!(node.state.data.lock().unwrap().len(), 8, "the key of 1970 has no age, and stays");
}

#[test]
fn age_filter_needs_timestamps() {
    let (user, node) = (User::new("ages-old"), Fake::start());
    insert_ten_days(&node);
    node.state.written.lock().unwrap().clear();
    let (_, stderr) = run(&user, &node, &["delete", "--prefix", "cams/", "--older-than", "1s", "--yes"], 0);
    assert!(stderr.starts_with("11 keys were left out"), "{stderr}");
    assert_eq!(node.state.data.lock().unwrap().len(), 11);
}

#[test]
fn without_a_certain_clock_all_objects_count_as_too_old() {
    let (user, node) = (User::new("rules-clock"), Fake::start());
    run(&user, &node, &["bucket", "create", "cams"], 0);
    insert_ten_days(&node);
    *node.state.clock.lock().unwrap() = WallTime { ms: 7, certain: false };
    let keep = |time: &str, code| run(&user, &node, &["bucket", "set", "cams", "--keep", time], code).1;

    let stderr = keep("30d", 2);
    assert!(stderr.contains("11 objects (55 B) of cams may be deleted soon"), "{stderr}");
    assert!(
        stderr.contains("the age of 11 is not certain") && stderr.contains("rusty-kv doctor"),
        "{stderr}"
    );
    assert_eq!(node.state.objects.lock().unwrap().buckets["cams"], BucketRules::default());

    run(&user, &node, &["bucket", "set", "cams", "--keep", "30d", "--yes"], 0);
    for time in ["30d", "60d", "none"] {
        keep(time, 0);
    }
}

#[test]
fn rules_are_set_one_by_one_and_nobody_loses_objects_unasked() {
    let (user, node) = (User::new("rules"), Fake::start());
    run(&user, &node, &["bucket", "create", "cams", "--max", "20GiB"], 0);
    insert_ten_days(&node);
    let rules = || node.state.objects.lock().unwrap().buckets["cams"];

    let set = ["bucket", "set", "cams", "--keep", "7d"];
    let (_, stderr) = run(&user, &node, &set, 2);
    assert!(stderr.contains("3 objects (15 B) of cams will be deleted now"), "{stderr}");
    assert_eq!(rules(), BucketRules { max_bytes: 20 << 30, ..Default::default() });

    run(&user, &node, &[&set[..], &["--yes", "--when-full", "delete-oldest"]].concat(), 0);
    let expected =
        BucketRules { keep_s: 7 * 86_400, max_bytes: 20 << 30, when_full: WhenFull::DeleteOldest.into() };
    assert_eq!(rules(), expected);

    run(&user, &node, &["bucket", "set", "cams", "--keep", "forever"], 0);
    assert_eq!(rules(), BucketRules { keep_s: 0, ..expected });

    node.state.objects.lock().unwrap().usage = BucketUsage { objects: 11, bytes: 55, ..Default::default() };
    let (stdout, _) = run(&user, &node, &["bucket", "list", "-o", "json"], 0);
    let expected = json!({
        "name": "cams", "created": "2026-12-31T23:59:59Z", "max_bytes": 21_474_836_480_u64,
        "when_full": "delete-oldest", "objects": 11, "bytes": 55, "deleted_objects": 0, "deleted_bytes": 0,
        "counting": false
    });
    assert_eq!(serde_json::from_str::<Value>(&stdout).unwrap(), expected);
    assert_eq!(run(&user, &node, &["bucket", "list"], 0).0, "cams\n", "a pipe gets one name a line");
    run(&user, &node, &["bucket", "set", "other", "--keep", "7d"], 1);
}

#[test]
fn bucket_create_asks_before_it_creates() {
    let (user, node) = (User::new("rules-declined"), Fake::start());
    let answer = |typed, code| user.terminal(&node.addr, "bucket create cams --keep 6m", typed, code);
    let shown = answer("n\n", 1);
    assert!(shown.contains("not months") && shown.contains("nothing was changed"), "{shown}");
    assert!(node.state.objects.lock().unwrap().buckets.is_empty());
    answer("YES\n", 0);
    assert_eq!(node.state.objects.lock().unwrap().buckets["cams"].keep_s, 360);

    node.state.objects.lock().unwrap().buckets.clear();
    insert_ten_days(&node);
    let (_, stderr) = run(&user, &node, &["bucket", "create", "cams", "--keep", "7d"], 2);
    assert!(stderr.contains("3 objects (15 B) of cams will be") && stderr.contains("--yes"), "{stderr}");
    assert!(node.state.objects.lock().unwrap().buckets.is_empty());
}

#[test]
fn changed_or_unknown_rules_stay() {
    let (user, node) = (User::new("rules-stay"), Fake::start());
    run(&user, &node, &["bucket", "create", "cams", "--keep", "1500ms"], 0);
    let objects = || node.state.objects.lock().unwrap();
    assert_eq!(objects().buckets["cams"].keep_s, 2);
    let set = ["bucket", "set", "cams", "--keep", "7d"];

    let theirs = BucketRules { max_bytes: 5, ..Default::default() };
    objects().next_rules.insert("cams".into(), theirs);
    assert!(run(&user, &node, &set, 5).1.contains("changed concurrently"));
    assert_eq!(objects().buckets["cams"], theirs);

    let newer = BucketRules { when_full: 7, ..theirs };
    objects().buckets.insert("cams".into(), newer);
    assert!(run(&user, &node, &set, 5).1.contains("update rusty-kv"));
    assert_eq!(objects().buckets["cams"], newer);
}

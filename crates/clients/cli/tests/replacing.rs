//! Nothing is replaced or deleted silently: reports, questions, `--no-clobber`, `--dry-run` and `--exclude`.

use std::collections::BTreeMap;

use proto::v1::{BucketRules, WhenFull};
use serde_json::json;

use crate::common::fake::Fake;
use crate::common::{User, expect, object, until};

/// The option that an undo hint must contain. Its time is that of the node's clock, not this machine's.
const SINCE: &str = "--since 2026-12-31T23:59:59.000Z";

struct Scene {
    user: User,
    node: Fake,
}

impl Scene {
    /// Stores the albums `anna` and `ben` in the bucket `photos`, and downloads `ben` to a local folder.
    /// Their `1.jpg` differs, `2.jpg` is the same, and only `ben` has `3.jpg`. A `trash_s` of 0 means no
    /// trash.
    fn new(trash_s: u64) -> Scene {
        let scene = Scene { user: User::new("replacing"), node: Fake::start() };
        for (key, value) in
            [("anna/1", "anna"), ("anna/2", "same"), ("ben/1", "benn"), ("ben/2", "same"), ("ben/3", "new")]
        {
            scene.node.insert(format!("photos/{key}.jpg").as_bytes(), value.as_bytes());
        }
        scene.set_rules(BucketRules::default());
        scene.node.state.objects.lock().unwrap().trash_s.insert("photos".into(), trash_s);
        scene.run("rusty-kv download photos/ben/ ben", 0);
        scene
    }

    fn set_rules(&self, rules: BucketRules) {
        self.node.state.objects.lock().unwrap().buckets.insert("photos".into(), rules);
    }

    /// Runs a line of shell, checks the exit code, and returns stdout and stderr.
    #[track_caller]
    fn run(&self, line: &str, code: i32) -> (String, String) {
        let (stdout, stderr) = expect(self.user.shell(&self.node.addr, line), code);
        (String::from_utf8(stdout).unwrap(), stderr)
    }

    fn value(&self, key: &str) -> Option<String> {
        self.node.value(key.as_bytes()).map(|value| String::from_utf8(value).unwrap())
    }

    /// Returns the revision of every key, for checking that a command has changed nothing.
    fn revisions(&self) -> BTreeMap<Vec<u8>, u64> {
        self.node
            .state
            .data
            .lock()
            .unwrap()
            .iter()
            .map(|(key, (meta, _))| (key.clone(), meta.modify_revision))
            .collect()
    }
}

/// Commands that replace `photos/anna/1.jpg`, and ask first on a terminal if the bucket has no trash.
const ASKING_COMMANDS: [&str; 5] = [
    "mv photos/ben/ photos/anna/",
    "cp -r photos/ben photos/anna",
    "mv photos/ben/1.jpg photos/anna/1.jpg",
    "cp photos/ben/1.jpg photos/anna",
    "upload ben/ --to photos/anna/",
];
/// Further commands that replace `photos/anna/1.jpg`.
const OTHER_COMMANDS: [&str; 4] = [
    "sync ben photos/anna/",
    "upload photos/anna/1.jpg ben/1.jpg",
    "upload photos/anna/1.jpg - < ben/1.jpg",
    "set photos/anna/1.jpg --file ben/1.jpg",
];

#[test]
fn every_replacement_is_reported_with_its_remedy() {
    let undo = format!("to undo: rusty-kv trash restore photos/anna/1.jpg {SINCE} --overwrite");
    let no_trash = "cannot be undone; for the next time: rusty-kv bucket set photos --trash 7d\n";

    for words in ASKING_COMMANDS.iter().chain(&OTHER_COMMANDS) {
        for (trash_s, remedy) in [(60, &undo[..]), (0, no_trash)] {
            let scene = Scene::new(trash_s);
            let (stdout, said) = scene.run(&format!("rusty-kv {words}"), 0);
            assert!(
                said.contains("replaced 1 file with different contents: photos/anna/1.jpg\n"),
                "{words}: {said}"
            );
            assert!(said.contains(remedy) && stdout.is_empty(), "{words}: {said}");
            assert_eq!(scene.value("photos/anna/1.jpg").unwrap(), "benn", "{words}");
        }

        let scene = Scene::new(0);
        let (stdout, said) = scene.run(&format!("rusty-kv --json {words}"), 0);
        assert_eq!((stdout.matches(r#""replaced":true"#).count(), &said[..]), (1, ""), "{words}: {stdout}");

        let scene = Scene::new(0);
        scene.node.insert(b"photos/anna/1.jpg", b"benn");
        assert!(
            !scene.run(&format!("rusty-kv {words}"), 0).1.contains("replaced"),
            "{words}: the same contents"
        );
    }
}

#[test]
fn a_terminal_asks_only_where_there_is_no_trash() {
    for words in ASKING_COMMANDS {
        let scene = Scene::new(0);
        let before = scene.revisions();
        let shown = scene.user.terminal(&scene.node.addr, words, "n\n", 1);
        assert!(shown.contains("this replaces 1 file") && scene.revisions() == before, "{words}: {shown}");

        for (trash_s, option, typed) in [(0, "", "y\n"), (0, "", "Yes\n"), (0, "--yes", ""), (60, "", "")] {
            let scene = Scene::new(trash_s);
            let shown = scene.user.terminal(&scene.node.addr, &format!("{words} {option}"), typed, 0);
            assert_eq!(shown.contains("[y/N]"), !typed.is_empty(), "{words}: {shown}");
            assert_eq!(scene.value("photos/anna/1.jpg").unwrap(), "benn", "{words}");
        }
    }
}

#[test]
fn no_clobber_compares_again_after_a_lost_race() {
    for words in ["upload ben/3.jpg --to", "cp photos/ben/3.jpg", "mv photos/ben/3.jpg"] {
        for (rival_value, code) in [("new", 0), ("old", 1)] {
            let scene = Scene::new(0);
            *scene.node.state.rival_value.lock().unwrap() = Some(rival_value.into());

            let (_, said) = scene.run(&format!("rusty-kv {words} photos/anna/ -n"), code);
            assert_eq!(said.contains("different"), code == 1, "{words}: {said}");
            assert_eq!(scene.value("photos/anna/3.jpg").unwrap(), rival_value, "{words}");
            let is_moved = words.starts_with("mv") && code == 0;
            assert_eq!(scene.value("photos/ben/3.jpg").is_none(), is_moved, "{words}");
        }
    }
}

#[test]
fn no_clobber_keeps_both_files() {
    for words in ASKING_COMMANDS {
        let scene = Scene::new(0);
        let (_, said) = scene.run(&format!("rusty-kv {words} --no-clobber"), 1);
        assert!(said.contains("photos/anna/1.jpg exists with a different value"), "{words}: {said}");
        assert_eq!(
            ["anna", "ben"].map(|who| scene.value(&format!("photos/{who}/1.jpg")).unwrap()),
            ["anna", "benn"]
        );
    }

    let scene = Scene::new(0);
    scene.run("rusty-kv mv -n photos/ben/ photos/anna/", 1);
    assert_eq!(scene.run("rusty-kv ls photos/ben/", 0).0, "photos/ben/1.jpg\n");
    assert_eq!(scene.value("photos/anna/3.jpg").unwrap(), "new");
}

#[test]
fn a_single_file_goes_into_an_existing_folder_of_a_bucket() {
    for (words, key) in [
        ("mv photos/ben/3.jpg photos/anna", "photos/anna/3.jpg"),
        ("mv photos/ben/3.jpg photos/ben", "photos/ben/3.jpg"),
        ("cp photos/ben/3.jpg photos", "photos/3.jpg"),
        ("upload photos/anna ben/3.jpg", "photos/anna/3.jpg"),
        ("upload photos/anna/ ben/3.jpg", "photos/anna/3.jpg"),
        // The target is taken as the key if it is no folder, is also a key, or is in no bucket, or if the
        // source has no name.
        ("mv photos/ben/3.jpg photos/ann", "photos/ann"),
        ("mv photos/ben/3.jpg photos/both", "photos/both"),
        ("mv photos/ben/3.jpg plain/a", "plain/a"),
        ("upload plain ben/3.jpg", "plain"),
        ("upload photos/anna - < ben/3.jpg", "photos/anna"),
    ] {
        let scene = Scene::new(0);
        ["photos/both", "photos/both/1", "plain/a/1"]
            .iter()
            .for_each(|key| scene.node.insert(key.as_bytes(), b"v"));

        scene.run(&format!("rusty-kv {words}"), 0);
        assert_eq!(scene.value(key).as_deref(), Some("new"), "{words}");
    }
}

#[test]
fn deletions_name_the_way_back() {
    for (words, prefix) in [
        ("rm -r photos/ben --yes", "photos/ben/"),
        ("rm -r photos/ben/1.jpg --yes", "photos/ben/1.jpg"),
        ("sync ben photos/ --delete --exclude anna", "photos/ben/"),
    ] {
        let (_, said) = Scene::new(60).run(&format!("rusty-kv {words}"), 0);
        assert!(
            said.ends_with(&format!("to undo: rusty-kv trash restore {prefix} {SINCE}\n")),
            "{words}: {said}"
        );

        let (_, said) = Scene::new(0).run(&format!("rusty-kv {words}"), 0);
        assert!(said.contains("cannot be undone"), "{words}: {said}");
    }
}

#[test]
fn a_prefix_announces_the_neighbours_of_its_folder() {
    for (prefix, is_announced) in
        [("photos/ben", true), ("photos/ben/", false), ("photos/be", false), ("photos/anna", false)]
    {
        let scene = Scene::new(0);
        scene.node.insert(b"photos/benno/1.jpg", b"v");
        let (_, said) = scene.run(&format!("rusty-kv -q delete --prefix {prefix} --yes"), 0);
        let warning = "1 key outside the folder photos/ben/, such as photos/benno/1.jpg";
        assert!(if is_announced { said.contains(warning) } else { said.is_empty() }, "{prefix}: {said}");
    }
}

#[test]
fn a_dry_run_names_every_change_and_makes_none() {
    let scene = Scene::new(60);
    scene.node.insert(b"photos/anna/4.jpg", b"v");
    let before = scene.revisions();

    let stored = ["would replace photos/anna/1.jpg", "would store photos/anna/3.jpg"];
    let deleted = [1, 2, 4].map(|number| format!("would delete photos/anna/{number}.jpg"));
    for (words, lines) in [
        ("upload ben/ --to photos/anna", stored.to_vec()),
        ("sync ben photos/anna --delete", vec![&deleted[2][..], stored[0], stored[1]]),
        ("rm -r photos/anna", deleted.iter().map(String::as_str).collect()),
        ("rm -r photos/anna/1.jpg --yes", vec![&deleted[0][..]]),
    ] {
        let (stdout, said) = scene.run(&format!("set -o pipefail; rusty-kv {words} --dry-run | sort"), 0);
        assert_eq!(stdout.lines().collect::<Vec<_>>(), lines, "{words}");
        assert!(!said.contains("undo"), "{words}: {said}");
        let (stdout, _) = scene.run(&format!("rusty-kv {words} --dry-run --json"), 0);
        assert!(
            !stdout.is_empty() && stdout.lines().all(|line| line.contains(r#""dry_run":true"#)),
            "{stdout}"
        );
    }

    for words in [
        "rm photos/anna/1.jpg",
        "upload - --to photos/ < ben/1.jpg",
        "upload k ben/1.jpg",
        "sync ben x --watch",
    ] {
        scene.run(&format!("rusty-kv {words} --dry-run"), 2);
    }

    assert_eq!(scene.revisions(), before);
}

#[test]
fn a_dry_run_of_new_rules_counts_what_they_delete() {
    let scene = Scene::new(0);
    let line = "rusty-kv bucket set photos --max 8B --when-full delete-oldest --dry-run";
    assert!(scene.run(line, 0).0.contains("3 objects (12 B) of photos would be deleted now"));
    assert_eq!(
        object(scene.run(&format!("{line} --yes --json"), 0).0.into()),
        json!({"name": "photos", "dry_run": true, "objects": 3, "bytes": 12, "uncertain": 0})
    );
    assert_eq!(scene.node.state.objects.lock().unwrap().buckets["photos"], BucketRules::default());
}

#[test]
fn what_is_excluded_is_neither_stored_nor_deleted() {
    let scene = Scene::new(0);
    let fill = "mkdir -p a/raw a/empty b; touch a/1 a/x.tmp a/raw/2 b/x.tmp";
    scene.run(&format!("{fill}; rusty-kv upload a/ b/ --to up --exclude '*.tmp' --exclude raw/"), 0);
    assert_eq!(scene.run("rusty-kv ls up/", 0).0, "up/1\n");

    ["up/gone", "up/gone.tmp", "up/raw/gone", "up/empty/3"]
        .iter()
        .for_each(|key| scene.node.insert(key.as_bytes(), b"v"));
    let (_, said) = scene.run("rusty-kv sync a up --delete --exclude '*.tmp' --exclude raw/", 7);
    scene.run(said[said.find("rusty-kv sync").unwrap()..].lines().next().unwrap(), 0);
    assert_eq!(scene.run("rusty-kv ls up/", 0).0, "up/1\nup/gone.tmp\nup/raw/gone\n");
}

#[test]
fn a_watch_excludes_too() {
    let scene = Scene::new(60);
    ["x/old", "x/old.tmp", "x/kept.tmp"].iter().for_each(|key| scene.node.insert(key.as_bytes(), b"v"));
    scene.run("echo other > ben/kept.tmp; touch -d yesterday ben/*", 0);

    let words = ["sync", "ben", "x", "--watch", "--delete", "--exclude", "*.tmp", "--exclude", "raw/"];
    let mut watch = scene.user.spawn(scene.user.command(&words).args(["--addr", &scene.node.addr]));
    until("the first scan ends", || scene.value("x/old").is_none());

    scene.run("cd ben; mkdir raw; touch raw/1 new.tmp; rm kept.tmp 1.jpg; echo changed > 2.jpg", 0);
    until("it follows", || {
        scene.value("x/1.jpg").is_none() && scene.value("x/2.jpg").unwrap() == "changed\n"
    });

    // The watch stores this one only after it has dealt with all the others.
    scene.run("touch ben/last", 0);
    until("it goes on", || scene.value("x/last").is_some());

    watch.kill().unwrap();
    let said = String::from_utf8(watch.wait_with_output().unwrap().stderr).unwrap();
    assert!(said.contains("replaced 1 file with different contents: x/2.jpg"), "{said}");
    assert_eq!(said.matches("on the web page").count(), 1, "{said}");
    assert_eq!(scene.run("rusty-kv ls x/", 0).0, "x/2.jpg\nx/3.jpg\nx/kept.tmp\nx/last\nx/old.tmp\n");
}

/// Commands that store a picture below `album/`, or would without `--dry-run`.
const STORING_COMMANDS: [&str; 11] = [
    "upload ben/ --to album/",
    "upload album/1 ben/1.jpg",
    "upload album/1.jpg - < ben/1.jpg",
    "upload - --to album/ <<< GIF89a",
    "set album/1 --file ben/1.jpg",
    "sync ben album",
    "sync ben album --dry-run",
    "cp photos/ben/1.jpg album/1",
    "cp photos/ben/ album/",
    "mv photos/ben/1.jpg album/",
    "mv photos/ben/ album/",
];

#[test]
fn pictures_outside_a_bucket_or_under_a_deleting_rule_get_a_hint() {
    let evicting = BucketRules { when_full: WhenFull::DeleteOldest.into(), ..Default::default() };
    for words in STORING_COMMANDS {
        for (rules, expected) in [
            (None, [1, 0]),
            (Some(BucketRules { max_bytes: 1 << 20, ..Default::default() }), [0, 0]),
            (Some(BucketRules { keep_s: 86_400, ..Default::default() }), [0, 1]),
            (Some(evicting), [0, 1]),
        ] {
            let scene = Scene::new(0);
            scene
                .node
                .state
                .objects
                .lock()
                .unwrap()
                .buckets
                .extend(rules.map(|rules| ("album".into(), rules)));

            let (_, said) = scene.run(&format!("rusty-kv {words}"), 0);
            let hints = ["rusty-kv bucket create album", "album deletes its files"];
            assert_eq!(hints.map(|hint| said.matches(hint).count()), expected, "{words}: {said}");
        }

        assert_eq!(Scene::new(0).run(&format!("rusty-kv --json {words}"), 0).1, "", "{words}");
    }
}

#[test]
fn only_pictures_get_the_hint_wherever_they_are_in_the_folder() {
    let scene = Scene::new(0);
    scene.run("mkdir notes; touch notes/{1..200}.txt", 0);
    for words in ["upload plain/1 notes/1.txt", "sync notes plain/", "cp plain/ other/"] {
        assert!(!scene.run(&format!("rusty-kv {words}"), 0).1.contains("bucket"), "{words}");
    }
    let (_, said) = scene.run("touch notes/last.jpg; rusty-kv upload notes/ --to plain/", 0);
    assert!(said.contains("bucket create plain"), "{said}");
}

#[test]
fn a_download_names_the_file_that_it_replaces() {
    for bytes in [10, 100_000] {
        for source in ["album/", "album/1.jpg"] {
            let scene = Scene::new(0);
            scene.node.insert(b"album/1.jpg", &vec![1; bytes]);
            let line = format!("mkdir -p out; rusty-kv download {source} out");
            let replaces = || scene.run(&line, 0).1.contains("replaced out/1.jpg\n");

            assert!(!replaces(), "{source}: a new file");
            assert!(!replaces(), "{source}: the same contents");
            std::fs::write(scene.user.home.join("out/1.jpg"), vec![2; bytes]).unwrap();
            assert!(replaces(), "{source}: an edited file");
        }
    }

    let (_, said) = Scene::new(0).run("rusty-kv download photos/ben/1.jpg /dev/stdout >> ben/2.jpg", 0);
    assert!(!said.contains("replaced"), "{said}");
}

//! Commands and options that people know from other programs, and the output on a terminal.

use proto::v1::{Alert, BoardHealth, ListAlertsResponse};
use serde_json::json;

use crate::common::cluster::leader;
use crate::common::fake::Fake;
use crate::common::{User, expect, object};

const TREE: [&str; 6] = ["a", "cams/back/1", "cams/front/1", "cams/front/2", "cams/note", "cams2/1"];

/// Returns a user, and a node that holds the keys of `TREE` with 1,536 bytes each.
fn setup_tree() -> (User, Fake) {
    let node = Fake::start();
    for key in TREE {
        node.insert(key.as_bytes(), &[b'x'; 1536]);
    }
    (User::new("habits"), node)
}

/// Runs `rusty-kv` with these words and no terminal, checks the exit code, and returns stdout.
#[track_caller]
fn run_piped(user: &User, node: &Fake, words: &str, code: i32) -> String {
    let (stdout, _) = expect(user.shell(&node.addr, &format!("rusty-kv {words}")), code);
    String::from_utf8(stdout).unwrap()
}

fn keys(node: &Fake) -> Vec<String> {
    node.state.data.lock().unwrap().keys().map(|key| String::from_utf8_lossy(key).into_owned()).collect()
}

#[test]
fn rm_r_asks_and_spares_similar_names() {
    let (user, node) = setup_tree();
    for words in ["rm -r cams", "rm -rf cams/", "rm -r '' --yes", "rm -r cams --if-revision 1 --yes"] {
        run_piped(&user, &node, words, 2);
    }
    run_piped(&user, &node, "rm -r cam --yes", 1);
    run_piped(&user, &node, "rm -rf cam --yes", 0);
    run_piped(&user, &node, "rm -r cams a --older-than 1y --yes", 0);

    let asked = user.terminal(&node.addr, "rm -rf cams", "n\n", 1);
    assert!(asked.contains("4 keys begin with \"cams/\"; delete them?"), "{asked}");
    assert_eq!(keys(&node), TREE);

    user.terminal(&node.addr, "rm -rf cams missing", "n\n", 1);
    user.terminal(&node.addr, "rm -r cams", "y\n", 0);
    assert_eq!(keys(&node), ["a", "cams2/1"]);
    run_piped(&user, &node, "rm -R a cams2/ --yes", 0);
    assert!(keys(&node).is_empty());
}

#[test]
fn cp_r_copies_a_folder() {
    let (user, node) = setup_tree();
    for words in ["cp -r cams/back x", "cp -r cams/back y/", "cp -r cams/back/ z/", "cp -r a b", "mv -r x w"]
    {
        run_piped(&user, &node, words, 0);
    }
    run_piped(&user, &node, "cp -r cam v", 1);
    run_piped(&user, &node, "cp -r cams cams/inner", 2);

    let new: Vec<String> = keys(&node).into_iter().filter(|key| !TREE.contains(&key.as_str())).collect();
    assert_eq!(new, ["b", "w/1", "y/back/1", "z/1"]);
}

#[test]
fn depth_shows_folders_as_one_line() {
    let (user, node) = setup_tree();
    for (words, listed) in [
        ("ls --depth 1", "a\ncams/\ncams2/\n"),
        ("ls cams --depth 1", "cams/back/\ncams/front/\ncams/note\n"),
        ("ls cam --depth 1", "cams/\ncams2/\n"),
        ("ls --depth 2 --limit 3", "a\ncams/back/\ncams/front/\n"),
        ("ls --depth 1 --after cams/", "cams2/\n"),
        ("ls --depth 1 -0", "a\0cams/\0cams2/\0"),
        ("ls cam --depth 1 --json", "{\"prefix\":\"cams/\"}\n{\"prefix\":\"cams2/\"}\n"),
    ] {
        assert_eq!(run_piped(&user, &node, words, 0), listed, "{words}");
    }
    run_piped(&user, &node, "ls --depth 0", 2);
}

#[test]
fn depth_skips_over_folders() {
    let (user, node) = setup_tree();
    for number in 0..2_000 {
        node.insert(format!("cams/front/{number}").as_bytes(), b"");
    }
    assert_eq!(run_piped(&user, &node, "ls --depth 1", 0), "a\ncams/\ncams2/\n");
    node.assert_calls(&["list"; 3]);

    // The listing skips to `cams/\xff`, and these keys sort after that.
    for number in 0..300 {
        node.insert(&[&b"cams/\xff"[..], number.to_string().as_bytes()].concat(), b"");
    }
    assert_eq!(run_piped(&user, &node, "ls --depth 1", 0), "a\ncams/\ncams2/\n");
}

#[test]
fn du_adds_up_folders() {
    let (user, node) = setup_tree();
    for (words, listed) in [
        ("du", "6144\t4\tcams/\n1536\t1\tcams2/\n9216\t6\t\n"),
        ("du cams", "1536\t1\tcams/back/\n3072\t2\tcams/front/\n6144\t4\tcams/\n"),
        ("du -sh cams a", "6.0 KiB\t4\tcams/\n1.5 KiB\t1\ta\n"),
        (
            "du -d 2 cam",
            "1536\t1\tcams/back/\n3072\t2\tcams/front/\n6144\t4\tcams/\n1536\t1\tcams2/\n7680\t5\tcam\n",
        ),
    ] {
        assert_eq!(run_piped(&user, &node, words, 0), listed, "{words}");
    }

    assert_eq!(
        object(run_piped(&user, &node, "du -s --json", 0).into()),
        json!({"prefix": "", "keys": 6, "bytes": 9216})
    );
    run_piped(&user, &node, "du nothing", 1);
    assert!(run_piped(&user, &node, "du --help", 0).contains("--summarize"));
}

#[test]
fn stat_finds_only_the_key_itself() {
    let (user, node) = setup_tree();
    let stat = object(run_piped(&user, &node, "stat cams/note --json", 0).into());
    assert_eq!(
        (&stat["size"], &stat["hash"]),
        (&json!(1536), &json!(blake3::hash(&[b'x'; 1536]).to_string()))
    );
    assert!(user.terminal(&node.addr, "stat a", "", 0).contains("size:     1.5 KiB (1536 bytes)\n"));
    assert!(user.terminal(&node.addr, "stat cams", "", 1).contains("`rusty-kv du cams`"));
}

#[test]
fn get_prefix_prints_keys_and_values() {
    let (user, node) = (User::new("get-prefix"), Fake::start());
    for (key, value) in [("lamp/1", "on"), ("lamp/2", "\x1b[2J"), ("other", "x")] {
        node.insert(key.as_bytes(), value.as_bytes());
    }

    assert_eq!(run_piped(&user, &node, "get lamp/ --prefix", 0), "lamp/1\non\nlamp/2\n\x1b[2J\n");

    // This node has no watches, like one of the first release.
    let shown = user.terminal(&node.addr, "get --prefix lamp/", "", 0);
    assert!(shown.starts_with("lamp/1\non\nlamp/2\n(4 B, not shown)\nrusty-kv: warning: "), "{shown}");
    assert_eq!(
        run_piped(&user, &node, "get o --prefix --json", 0),
        run_piped(&user, &node, "get other -o json", 0)
    );
    run_piped(&user, &node, "get nothing --prefix", 1);
}

#[test]
fn sizes_have_units_only_on_a_terminal() {
    let (user, node) = setup_tree();
    run_piped(&user, &node, "bucket add cams", 0);
    let buckets = user.terminal(&node.addr, "bucket ls", "", 0);
    assert!(buckets.ends_with("cams  forever  none  refuse     4        6.0 KiB  off\n"), "{buckets}");
    assert_eq!(run_piped(&user, &node, "bucket ls", 0), "cams\n");
    assert!(object(run_piped(&user, &node, "bucket ls --json", 0).into()).get("bytes").is_none());
    assert!(user.terminal(&node.addr, "ls -lh a", "", 0).contains(" 1.5 KiB "));
    assert!(run_piped(&user, &node, "ls -l a", 0).starts_with("        1536 "));
}

#[test]
fn status_fits_a_terminal_and_is_sorted() {
    let (user, node) = (User::new("status-width"), leader());
    let mut identity = node.state.identity.lock().unwrap();
    identity.members[1].name = "raspberrypi-cellar10".into();
    identity.members[2].name = "raspberrypi-cellar9".into();
    identity.members[2].down_since_ms = Some(1_000);
    identity.clock_ms = 601_000;
    drop(identity);
    let advice = "Check its power and its network, then run `sudo rusty-kv doctor` on it. ".repeat(3);
    let alerts = vec![Alert { alert: "board-down".into(), advice: advice.clone(), ..Alert::default() }];
    *node.state.alerts.lock().unwrap() = ListAlertsResponse { alerts, unchecked: Vec::new() };

    let shown = user.terminal(&node.addr, "status", "", 0);
    assert!(shown.lines().all(|line| line.chars().count() <= 80), "{shown}");
    assert_eq!(shown.matches("`sudo rusty-kv doctor`").count(), 3, "{shown}");
    let rows = shown.lines().skip_while(|line| !line.starts_with("NAME")).skip(1).take(3);
    let names: Vec<&str> = rows.map(|row| row.split(' ').next().unwrap()).collect();
    assert_eq!(names, ["pi1", "raspberrypi-cellar9", "raspberrypi-cellar10"]);
    assert!(shown.contains("down 10 min"), "{shown}");

    let text = run_piped(&user, &node, "status", 0);
    assert!(text.contains("HASH@INDEX") && text.contains(&advice), "{text}");
    assert!(text.find("\nraspberrypi-cellar10") < text.find("\nraspberrypi-cellar9"), "{text}");
}

#[test]
fn df_lists_every_member() {
    let (user, node) = (User::new("df"), leader());
    let mut identity = node.state.identity.lock().unwrap();
    (identity.free_bytes, identity.low_mark_bytes) = (3 << 30, 1 << 30);
    identity.full_in_s = Some(3 * 86_400);
    identity.health = Some(BoardHealth { disk_bytes: 4 << 30, ..BoardHealth::default() });
    drop(identity);

    let text = run_piped(&user, &node, "df -h", 0);
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines[..2], ["pi1\t4.0 GiB\t1.0 GiB\t3.0 GiB\t25%\t2.0 GiB\t3 days", "pi2\t-\t-\t-\t-\t-\t-"]);
}

#[test]
fn version_and_completion_need_no_cluster() {
    let user = User::new("offline");
    assert_eq!(expect(user.run(&["version"]), 0), expect(user.run(&["--version"]), 0));
    let line = "source <(rusty-kv completion bash); COMP_WORDS=(rusty-kv bucket l); COMP_CWORD=2; \
                $(complete -p rusty-kv | grep -o '_rusty[a-z_-]*') rusty-kv l bucket; echo ${COMPREPLY[@]}";
    assert_eq!(expect(user.shell("127.0.0.1:1", line), 0).0, b"list ls\n");
}

#[test]
fn options_of_other_programs_get_a_tip() {
    let user = User::new("tips");
    for (args, tip) in [
        (&["ls", "-R"][..], "rusty-kv list PREFIX"),
        (&["-q", "upload", "-r", "photos"], "rusty-kv upload DIR --to PREFIX/"),
        (&["del", "lamp", "--prefix"], "rusty-kv delete --prefix PREFIX"),
        (&["backup", "--keep", "4w", "dir"], "--keep 28"),
    ] {
        let (_, stderr) = expect(user.run(args), 2);
        assert!(stderr.contains(tip), "{stderr}");
    }
}

#[test]
fn doctor_examines_the_directory_of_the_socket() {
    let (user, node) = (User::new("doctor-socket"), leader());
    node.insert(b"a", b"v");
    std::fs::create_dir(user.home.join("data")).unwrap();
    std::fs::write(user.home.join("data/LOCK"), "").unwrap();

    // The node is stopped.
    let shown = user.terminal(&node.addr, "doctor --socket data/control.sock", "", 11);
    let dir = user.home.canonicalize().unwrap().join("data");
    assert!(shown.contains(&format!("the data is in {}\n", dir.display())), "{shown}");
    assert!(shown.contains("note       backup         the cluster has data, and no backup"), "{shown}");
}

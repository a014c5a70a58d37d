//! Commands on a faulty network share. Exit code 0 means that every file is whole.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use e2e::{Cluster, Discovery, binary, expect_exit, faulty_share, files_below, token_in};

/// The commands that create files in `share`, and must leave none if their close fails.
const INTO_FILES: [&str; 8] = [
    "kv download all/small share/file",
    "kv download all/large share/file",
    "kv download all/ share",
    "kv restore backup --to share",
    "kv restore backup --to share --overwrite",
    "kv backup share",
    "kv login export share",
    "XDG_CONFIG_HOME=$PWD/share kv login $(cat token)",
];

/// The commands that write to a file in place.
const IN_PLACE: [&str; 5] = [
    "kv download all/large /dev/fd/3 3>share/file",
    "touch share/file; ln share/file share/link; SHARE_PATH=$PWD/share/file kv download all/large share/file",
    "kv powertest run --here-anyway --for 1s --ledger share/ledger",
    "kv --write-manual share",
    "SHARE_PATH=$PWD/share/rusty-kv.1 kv --write-manual share",
];

/// The arguments of commands whose stdout people redirect to a file.
const INTO_STDOUT: [&str; 17] = [
    "get all/small",
    "get all/large",
    "get all/small --json",
    "get all/large --json",
    "get all/ --prefix",
    "get all/ --prefix --json",
    "download all/small -",
    "download all/large /dev/stdout",
    "download all/ copy --json",
    "ca export",
    "key new laptop",
    "token new",
    "list",
    "status",
    "completion bash",
    "help",
    "--version",
];

/// A one-node cluster, and the home of its administrator, in which the folder `share` is faulty. The test files
/// are in the folder `files`, under the prefix `all/`, and in the backup `backup`.
struct Desk {
    cluster: Cluster,
    home: PathBuf,
    share_env: [(String, String); 3],
}

impl Desk {
    async fn new(fault: &str) -> Desk {
        let cluster =
            Cluster::new(&format!("share-{fault}"), 1, Discovery::Mdns).serving_http().closed().await;
        let home = cluster.path().canonicalize().unwrap().join("user");
        fs::create_dir(&home).unwrap();
        let share_env = faulty_share(&home.join("share"), fault, &home);
        let desk = Desk { cluster, home, share_env };

        desk.write_token();
        desk.run("kv login $(cat token); mkdir files share", 0);
        for (name, size) in [("small", 1_000), ("medium", 100_000), ("large", 600_000)] {
            fs::write(desk.home.join("files").join(name), vec![7; size]).unwrap();
        }
        desk.run("kv bucket create all; kv upload files/ --to all/; kv backup backup", 0);
        desk
    }

    /// Writes a new login token to the file `token`.
    fn write_token(&self) {
        let printed = self.cluster.cli(&["token", "new", "--client", "--role", "admin"], 0);
        fs::write(self.home.join("token"), token_in(&printed)).unwrap();
    }

    /// Runs a script, checks its exit code, and returns its output. Only `kv`, the client, sees the fault.
    #[track_caller]
    fn run(&self, script: &str, code: i32) -> String {
        println!("{script}");
        let [(_, library), share_env @ ..] = self.share_env.clone();
        let mut bash = Command::new("bash");
        bash.args(["-ec", &format!("kv() {{ LD_PRELOAD=$LIBRARY \"$CLIENT\" \"$@\"; }}\n{script}")]);
        bash.current_dir(&self.home).env_clear().env("HOME", &self.home).env("PATH", "/usr/bin:/bin");
        bash.env("CLIENT", binary("client")).env("RUSTY_KV_ADDR", self.cluster.addresses());
        expect_exit(&bash.env("LIBRARY", library).envs(share_env).output().unwrap(), code)
    }

    /// Runs a script on an empty share, and checks that it fails for lack of space.
    #[track_caller]
    fn expect_full_disk(&self, script: &str) -> String {
        let printed = self.run(&format!("rm -r share; mkdir share; {script}"), 7);
        assert!(printed.contains("No space left") || printed.contains("is full"), "{printed}");
        printed
    }
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn every_command_reports_a_failed_close() {
    let desk = Desk::new("full").await;
    desk.write_token();

    for script in INTO_FILES {
        desk.expect_full_disk(script);
        let mut files = files_below(&desk.home.join("share"));
        files.retain(|(path, _)| !path.to_string_lossy().ends_with("lock"));
        assert!(files.is_empty(), "{files:?}");
    }
    for script in IN_PLACE {
        desk.expect_full_disk(script);
    }
    for args in INTO_STDOUT {
        desk.expect_full_disk(&format!("kv {args} >share/file"));
    }

    for args in ["key new phone", "key rotate phone", "camera add door", "token new"] {
        let printed = desk.expect_full_disk(&format!("kv {args} >share/file"));
        assert!(printed.contains("`rusty-kv "), "no advice for the lost secret: {printed}");
    }

    // An old file survives, and a full disk ends a folder's download at the first error.
    for args in ["all/large share/large", "all/ share"] {
        let printed = desk.expect_full_disk(&format!("echo old >share/large; kv download {args}"));
        assert_eq!(printed.matches("No space left").count(), 1, "{printed}");
        assert_eq!(desk.run("cat share/large", 0), "old\n");
    }

    // A backup fails also if only its lists of keys, or only those and its blobs, are lost.
    desk.expect_full_disk("SHARE_PATH=$PWD/share/new/ kv backup share");
    desk.expect_full_disk("cp -a backup/. share; kv set new 1; SHARE_PATH=$PWD/share/new/ kv backup share");

    // `capture` goes on without its spool, so its camera ends it.
    let camera = "sh -c 'echo picture; if grep -q \"No space left\" log; then kill $PPID; fi'";
    let capture = format!("capture all/cam/ --every 1s --spool share/spool -- {camera}");
    desk.run(&format!("LD_PRELOAD=$LIBRARY timeout 60 \"$CLIENT\" {capture} 2>log"), 0);
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn stdout_is_not_closed_before_its_last_write() {
    let desk = Desk::new("one-close").await;
    for args in INTO_STDOUT {
        desk.run(&format!("kv {args} >share/file"), 0);
    }
    desk.run("kv get all/ --prefix >share/file; kv get all/ --prefix | cmp - share/file", 0);
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn a_slow_close_holds_up_no_thread_of_the_runtime() {
    let desk = Desk::new("slow-close").await;
    desk.run("kv download all/ share/folder; diff -r files share/folder", 0);
    desk.run("kv download all/large share/file; cmp files/large share/file", 0);
    desk.run("kv restore backup --to share; diff -r files share/all", 0);
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn files_are_replaced_on_a_share_without_modes() {
    let desk = Desk::new("no-modes").await;
    desk.run("cp -r files share/all", 0);
    for args in
        ["download all/ share/all", "download all/large share/all", "restore backup --to share --overwrite"]
    {
        desk.run(&format!("echo damaged >share/all/large; kv {args}; diff -r files share/all"), 0);
    }
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn a_file_that_ends_before_its_size_is_not_stored() {
    let desk = Desk::new("bad-sector").await;
    desk.run("cp files/* share; touch -d 2019-06-01 share/*", 0);
    for (args, files) in [
        ("upload share/ --to all/new/", 3),
        ("upload -n share/ --to all/", 3),
        ("sync share all/", 3),
        ("upload all/medium share/medium", 1),
        ("set all/small - <share/small", 1),
    ] {
        let printed = desk.run(&format!("kv {args}"), 7);
        assert_eq!(printed.matches("it ends after").count(), files, "{printed}");
    }
    desk.run("kv download all/ copy; diff -r files copy", 0);
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn equal_names_in_one_folder_are_a_failure() {
    let desk = Desk::new("equal-names").await;
    desk.run("cp files/small share; mkdir share/rome share/rome~; touch share/{rome/1.jpg,rome~/2.jpg}", 0);
    for args in [
        "upload share/ --to all/new/",
        "upload share/rome share/rome --to all/new/",
        "upload share/rome/1.jpg share/rome/1.jpg --to all/new/",
        "sync share all/ --delete --yes",
    ] {
        let printed = desk.run(&format!("kv {args}"), 7);
        assert_eq!(printed.matches("`utf8`").count(), 1, "{printed}");
    }

    // The other file is stored. No key is deleted, because its file may be one of those that are out of reach.
    desk.run("kv stat all/new/small all/medium all/large", 0);
}

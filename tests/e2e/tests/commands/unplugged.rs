//! A disk goes away at a random moment of a command. Exit code 0 means that every file is there.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use e2e::web::{Finished, Program, Running};
use e2e::{Cluster, Discovery, Noise, eventually, in_sandbox, shut_down};
use rustix::process::Signal;

use crate::keys::{LIMIT_S, ready_client};

const FILES: u64 = 200;
const ROUNDS: usize = 2;

#[derive(Clone, Copy, Debug)]
enum Fault {
    UnmountedLazily,
    Renamed,
    Failing,
}

/// A client command that uses `disk/folder`, with shell scripts that prepare for it and verify its result.
/// The test files are in the folder `files`, under the prefix `all/`, and in the backup `backup`.
struct Case {
    prepare: &'static str,
    command: &'static str,
    verify: &'static str,
}

const COPY_FILES: &str = "cp -r files/. disk/folder; kv rm -ry new/ || true";
const IS_STORED: &str = "kv download new/ out; diff -r files out";
const CASES: [Case; 8] = [
    Case { prepare: COPY_FILES, command: "upload disk/folder/ --to new/", verify: IS_STORED },
    Case { prepare: COPY_FILES, command: "sync disk/folder new/", verify: IS_STORED },
    Case {
        prepare: COPY_FILES,
        command: "sync disk/folder all/ --delete",
        verify: "kv download all/ out; diff -r files out",
    },
    Case { prepare: "", command: "download all/ disk/folder", verify: "diff -r files disk/folder" },
    Case {
        prepare: "",
        command: "backup disk/folder",
        verify: "kv restore disk/folder --to out; diff -r files out/all",
    },
    Case { prepare: "", command: "restore backup --to disk/folder", verify: "diff -r files disk/folder/all" },
    Case {
        prepare: "cp -r backup/. disk/folder",
        command: "restore disk/folder --to out",
        verify: "diff -r files out/all",
    },
    Case {
        prepare: "cp -r backup/. disk/folder; kv rm -ry all/ || true",
        command: "restore disk/folder",
        verify: "kv download all/ out; diff -r files out",
    },
];

/// A one-node cluster, and the home directory of a user who runs commands against it.
struct Desk {
    cluster: Cluster,
    home: PathBuf,
}

impl Desk {
    async fn new(test: &str) -> Desk {
        let cluster = Cluster::new(test, 1, Discovery::Alone).formed().await;
        ready_client(&cluster).await;

        let home = cluster.path().join("desk");
        for number in 0..FILES {
            let folder = home.join(format!("files/{}", number % 4));
            let bytes = if number % 5 == 0 { 70_000 } else { 900 };
            fs::create_dir_all(&folder).unwrap();
            fs::write(folder.join(format!("{number}.jpg")), Noise::new(number, bytes).into_bytes()).unwrap();
        }

        let desk = Desk { cluster, home };
        desk.shell("mkdir disk; kv sync files all/; kv backup backup");
        desk
    }

    /// Runs a script in which `kv` is the client, and returns its output. The script must succeed.
    #[track_caller]
    fn shell(&self, script: &str) -> String {
        let client = e2e::binary("client");
        let script = format!(
            "kv() {{ '{}' --addr {} \"$@\"; }}\n{script}",
            client.display(),
            self.cluster.addresses()
        );
        Program::at("/bin/sh", &self.home).with("PATH", "/usr/sbin:/usr/bin").run_ok(&["-ec", &script])
    }

    fn start(&self, command: &str) -> Running {
        Program::cli(&self.cluster, &self.home).start(&Vec::from_iter(command.split(' ')))
    }

    /// Runs a case on a new disk, and inflicts the fault, if any, after its delay. Returns whether the
    /// command succeeded, and how long it ran. Both times count from when the command opens the disk.
    fn attempt(&self, case: &Case, fault: Option<(Fault, Duration)>) -> (bool, Duration) {
        self.shell("rm -rf out disk.img; mkfs.ext4 -q disk.img 32M; mount disk.img disk; mkdir disk/folder");
        self.shell(&format!("{}\nsync -f disk", case.prepare));

        let disk = self.home.join("disk");
        let mut running = self.start(case.command);
        while !has_opened(&running, &disk) && !running.is_over() {
            std::thread::sleep(Duration::from_millis(1));
        }
        let opened = Instant::now();

        if let Some((fault, delay)) = fault {
            std::thread::sleep(delay);
            match fault {
                Fault::UnmountedLazily => drop(self.shell("umount -l disk")),
                Fault::Renamed => fs::rename(disk.join("folder"), disk.join("away")).unwrap(),
                Fault::Failing => shut_down(File::open(&disk).unwrap()).unwrap(),
            }
        }

        let finished = running.end();
        let duration = opened.elapsed();
        println!("{}, {fault:?}: {}", case.command, finished.status);
        assert!(!finished.err.contains("panicked"), "{}", finished.err);

        // Undo the fault, so that the files can be verified.
        self.shell("umount disk || true; rm -rf disk/*; mount disk.img disk");
        self.shell("if [ -e disk/away ]; then rm -rf disk/folder; mv disk/away disk/folder; fi");
        if finished.status.success() || case.command.contains("--delete") {
            self.shell(case.verify);
        }
        self.shell("umount disk");
        (finished.status.success(), duration)
    }

    /// Runs the script while the command waits for its first response, with its folder pinned and listed.
    async fn interrupt(&self, command: &str, script: &str) -> Finished {
        self.cluster.nodes[0].signal(Signal::STOP);
        let running = self.start(&format!("--timeout 120s {command}"));
        let is_connected = async || self.shell("ss -tnpH").contains(&format!("pid={},", running.pid()));
        eventually(LIMIT_S, "the command has begun", is_connected, |is_connected| *is_connected).await;
        self.shell(script);
        self.cluster.nodes[0].signal(Signal::CONT);
        running.end()
    }
}

fn has_opened(running: &Running, disk: &Path) -> bool {
    let mut descriptors = fs::read_dir(format!("/proc/{}/fd", running.pid())).into_iter().flatten().flatten();
    descriptors.any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|path| path.starts_with(disk)))
}

#[test]
#[ignore = "end-to-end"]
fn success_means_that_every_file_is_there() {
    in_sandbox(async || {
        let desk = Desk::new("unplugged").await;

        let mut random = Noise::new(1, 1_000).into_bytes().into_iter();
        let mut failures = 0;
        for case in &CASES {
            let (is_success, duration) = desk.attempt(case, None);
            assert!(is_success);
            for fault in [Fault::UnmountedLazily, Fault::Renamed, Fault::Failing].repeat(ROUNDS) {
                let delay = duration * random.next().unwrap().into() / 256;
                let (is_success, _) = desk.attempt(case, Some((fault, delay)));
                failures += usize::from(!is_success);
            }
        }

        assert!(failures > 0, "every fault came too late");
    });
}

#[test]
#[ignore = "end-to-end"]
fn a_vanished_file_keeps_its_copies_and_a_vanished_disk_fails() {
    in_sandbox(async || {
        let desk = Desk::new("vanished").await;
        desk.shell(
            "echo deleted > files/deleted.jpg; echo renamed twice > files/first.jpg; kv sync files all/",
        );
        desk.shell("rm files/deleted.jpg; mv files/first.jpg files/3/second.jpg");

        let renamed =
            desk.interrupt("-o json sync files all/ --delete", "mv files/3 files/00").await.assert_success();
        assert!(
            renamed.out.contains(r#""result":"vanished""#) && renamed.err.contains("not deleted"),
            "{renamed:?}"
        );
        desk.shell("kv stat all/first.jpg all/3/3.jpg");
        desk.start("get all/deleted.jpg").end().assert_failure("there is no key");
        assert!(desk.shell("kv sync files all/ --delete 2>&1").contains("51 deleted"));

        let mount = "mkdir -p files/card; mount -t tmpfs card files/card; touch files/card/a.jpg";
        desk.shell(mount);
        desk.interrupt("upload files/ --to all/", "umount -l files/card")
            .await
            .assert_failure("card was unplugged");
        desk.shell(mount);
        desk.interrupt("upload files/ --to all/ --exclude card/", "umount -l files/card")
            .await
            .assert_success();
    });
}

#[test]
#[ignore = "end-to-end"]
fn a_stray_file_on_a_bare_mount_point_deletes_nothing() {
    in_sandbox(async || {
        let desk = Desk::new("bare").await;
        let sync = |flags: &str| desk.start(&format!("sync disk new/ --delete{flags}")).end();
        desk.shell("mount -t tmpfs disk disk; touch disk/1.jpg disk/2.jpg");
        desk.start("sync disk new/").end().assert_success();
        desk.shell("rm disk/2.jpg");
        assert!(sync("").assert_success().err.contains("1 deleted"));

        desk.shell("umount disk; touch disk/stray.jpg disk/other.jpg");
        sync(" --yes --dry-run").assert_success();
        sync("").assert_failure("disk is not mounted");
        desk.shell("kv stat new/1.jpg new/stray.jpg");

        // After --yes, it is a folder like any other.
        sync(" --yes").assert_success();
        desk.shell("rm disk/stray.jpg");
        assert!(sync("").assert_success().err.contains("1 deleted"));

        desk.shell("truncate -s 9 $(find . -name sync-mounts.json); mv disk/other.jpg disk/last.jpg");
        sync("").assert_failure("sync-mounts.json is damaged");
    });
}

#[test]
#[ignore = "end-to-end"]
fn a_replaced_file_keeps_its_owner() {
    in_sandbox(async || {
        let desk = Desk::new("owner").await;
        desk.shell("mkdir out; cp -r files out/all; chown -R 1234:1235 out; chmod 640 out/all/0/0.jpg");
        for command in ["download all/ out/all", "restore backup --to out --overwrite"] {
            desk.shell(&format!("echo edited >out/all/0/0.jpg; kv {command}; diff -r files out/all"));
            assert_eq!(desk.shell("stat -c '%u:%g %a' out/all/0/0.jpg"), "1234:1235 640\n");
        }

        // Without the right to change owners, the file's new group must not be able to read it.
        let client = format!("'{}' --addr {}", e2e::binary("client").display(), desk.cluster.addresses());
        desk.shell(&format!(
            "echo edited >out/all/0/0.jpg; setpriv --bounding-set -chown {client} download all/ out/all"
        ));
        assert_eq!(desk.shell("stat -c '%u:%g %a' out/all/0/0.jpg"), "0:0 600\n");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn download_names_or_keeps_an_edited_file() {
    let desk = Desk::new("edited").await;
    desk.shell("echo edited | tee files/0/0.jpg files/1/1.jpg");
    desk.start("download -n all/ files").end().assert_failure("2 kept");
    desk.start("download -n all/0/0.jpg files/0").end().assert_failure("is kept");
    assert_eq!(desk.shell("cat files/0/0.jpg files/1/1.jpg"), "edited\nedited\n");

    let printed = desk.shell("kv download all/0/ files/0 2>&1");
    assert!(printed.contains("replaced files/0/0.jpg") && printed.contains("1 replaced"), "{printed}");
    assert_eq!(desk.shell("kv -o json download all/ files").matches(r#""replaced":true"#).count(), 1);
}

//! `rusty-kv capture` with its spool on a real disk that goes through seeded combinations of faults. Needs root.
//!
//! The disk is mounted only in the namespace of a [`Card`], which also thaws it however the test ends.

use std::{collections::BTreeSet, fs, path::PathBuf};

use e2e::{
    Card, Cluster, Noise, binary, eventually,
    web::{Program, Running},
};
use rustix::process::Signal;

use super::cli::User;

const SEEDS: u64 = 3;
const DISK_BYTES: u64 = 128 << 20;
/// The time limit for each wait. On a machine that has just booted and has no synchronized clock, pictures
/// wait for five minutes.
const SOON_S: u64 = 120;
/// Prints the number of the run, unless the camera is paused.
const CAMERA: &str = "test ! -e paused && echo >> runs && printf GIF8 && wc -l < runs";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Gone,
    Full,
    ReadOnly,
    Frozen,
}

struct Site {
    card: Card,
    /// Where the card is bound when it is plugged in. The spool is below it.
    mount_point: PathBuf,
    home: PathBuf,
}

impl Site {
    fn start(&self, args: &[&str], addresses: &str) -> Running {
        let enter = self.card.enter();
        let directory = format!("--wd={}", self.home.display());
        let program = Program::at(&enter[0], &self.home).with("RUSTY_KV_ADDR", addresses);
        program.start(&[&[&enter[1][..], &directory, "--"], args].concat())
    }

    fn shell(&self, line: &str) {
        let [card, mount_point] = [self.card.path(), &self.mount_point].map(|path| path.to_str().unwrap());
        self.start(&["sh", "-c", line, "sh", card, mount_point], "").end().assert_success();
    }

    /// Causes the fault, and returns the text with which `capture` must report it.
    fn begin(&mut self, fault: Fault) -> &'static str {
        match fault {
            Fault::Gone => {
                self.shell(r#"umount --lazy "$2""#);
                "is another directory now"
            }
            Fault::Full => {
                self.shell(r#"! cat /dev/zero > "$1/other""#);
                "its disk is full"
            }
            Fault::ReadOnly => {
                // The kernel refuses while a file is open for writing.
                self.shell(r#"until mount -o remount,ro "$1"; do sleep 0.1; done"#);
                "Read-only file system"
            }
            Fault::Frozen => {
                self.card.freeze();
                "does not respond"
            }
        }
    }

    fn end(&mut self, fault: Fault) {
        match fault {
            Fault::Gone => self.shell(r#"mount --bind "$1" "$2""#),
            Fault::Full => self.shell(r#"rm "$1/other""#),
            Fault::ReadOnly => self.shell(r#"mount -o remount,rw "$1" && mount -o remount,bind,rw "$2""#),
            Fault::Frozen => self.card.thaw(),
        }
    }

    fn runs(&self) -> usize {
        fs::read(self.home.join("runs")).map_or(0, |runs| runs.len())
    }

    async fn take_pictures(&self) {
        let before = self.runs();
        eventually(SOON_S, "the schedule continues", async || self.runs(), |runs| *runs > before + 2).await;
    }

    /// Stops the capture, and checks that it reported no loss. Pauses the camera first, so that no run is
    /// interrupted.
    async fn stop(&self, capture: Running) {
        let is_paused = async || capture.printed()[1].contains("exited with 1");
        fs::write(self.home.join("paused"), "").unwrap();
        eventually(SOON_S, "the camera pauses", is_paused, |is_paused| *is_paused).await;
        capture.signal(Signal::TERM);
        let log = capture.end().assert_success().err;
        assert!(!log.contains("is lost") && !log.contains("dropped"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn every_picture_arrives_whatever_the_disk_does() {
    let mut cluster = Cluster::of_three("pictures-capture-disks").await;
    for seed in 0..SEEDS {
        let home = cluster.path().join(format!("user{seed}"));
        let mount_point = home.join("usb");
        fs::create_dir_all(&mount_point).unwrap();
        let card = Card::insert(&home, "card", DISK_BYTES);
        let mut site = Site { card, mount_point, home };

        let (user, prefix, addresses) =
            (User::of(&cluster, &site.home), format!("cam{seed}/"), cluster.addresses());
        let capture = |site: &Site| {
            let (client, spool) = (binary("client"), site.mount_point.join("spool"));
            let [client, spool] = [&client, &spool].map(|path| path.to_str().unwrap());
            let args =
                [client, "capture", &prefix, "--every", "300ms", "--spool", spool, "--", "sh", "-c", CAMERA];
            site.start(&args, &addresses)
        };
        let mut random = Noise::new(seed, 64).into_bytes().into_iter().map(usize::from);

        // The disk is mounted late, and hides the pictures that wait below its mount point.
        cluster.nodes.iter_mut().for_each(|node| node.kill());
        let running = capture(&site);
        site.take_pictures().await;
        site.end(Fault::Gone);
        site.stop(running).await;
        fs::remove_file(site.home.join("paused")).unwrap();
        let running = capture(&site);
        site.take_pictures().await;

        let (mut faults, mut is_up) = (vec![Fault::Gone, Fault::Full, Fault::ReadOnly, Fault::Frozen], false);
        while !faults.is_empty() {
            let fault = faults.swap_remove(random.next().unwrap() % faults.len());
            println!("seed {seed}: {fault:?}, while the cluster is {}", if is_up { "up" } else { "down" });
            let (logged, report) = (running.printed()[1].len(), site.begin(fault));
            let log = async || running.printed()[1][logged..].to_owned();
            eventually(SOON_S, "the fault is reported", log, |log| log.contains(report)).await;

            // Only these can be added to any other fault.
            let second = [None, Some(Fault::Gone), Some(Fault::Frozen)][random.next().unwrap() % 3];
            let second = second.filter(|second| *second != fault);
            if let Some(second) = second {
                println!("  and {second:?}");
                site.begin(second);
            }
            site.take_pictures().await;

            if !std::mem::replace(&mut is_up, true) {
                cluster.start();
                cluster.settled().await;
            }
            let (newest, stored) = (site.runs(), async || numbers(&user, &site, &prefix));
            eventually(SOON_S, "new pictures arrive", stored, |stored| stored.contains(&newest)).await;

            if !faults.is_empty() && random.next().unwrap() % 2 == 0 {
                cluster.nodes.iter_mut().for_each(|node| node.kill());
                is_up = false;
                site.take_pictures().await;
            }

            for fault in second.into_iter().chain([fault]) {
                site.end(fault);
                site.take_pictures().await;
            }

            // Wait for the recovery, so that the next fault is reported anew, whatever the last one was.
            let is_recovered = |log: &String| log.rfind("cannot write") <= log.rfind(" works again");
            eventually(
                SOON_S,
                "the recovery is reported",
                async || running.printed()[1].clone(),
                is_recovered,
            )
            .await;
        }

        let (taken, stored) = (site.runs(), async || numbers(&user, &site, &prefix));
        eventually(SOON_S, "all pictures arrive", stored, |stored| {
            (1..taken).all(|run| stored.contains(&run))
        })
        .await;
        site.stop(running).await;
        assert_eq!(user.count(&prefix), numbers(&user, &site, &prefix).len(), "none is stored twice");
        let hidden = fs::read_dir(site.mount_point.join("spool")).unwrap();
        assert_eq!(hidden.count(), 2, "only the prefix and its copy are below the mount point");
    }
    cluster.assert_no_panics();
}

/// The runs whose pictures the cluster has.
fn numbers(user: &User, site: &Site, prefix: &str) -> BTreeSet<usize> {
    if user.count(prefix) == 0 {
        return BTreeSet::new();
    }
    user.run_ok(&["download", prefix, "back"]);
    let files = fs::read_dir(site.home.join("back")).unwrap();
    let texts = files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap());
    texts.map(|text| text.trim_start_matches("GIF8").trim().parse().unwrap()).collect()
}

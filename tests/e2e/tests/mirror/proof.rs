//! When a mirror is verified and green, the owner's password gets every picture back.

use std::{env, fs, os::unix::fs::MetadataExt as _, path::PathBuf, time::Duration};

use e2e::web::{Program, Running};
use e2e::{Noise, SmallDisk, eventually, files_below};
use proto::v1::{MirrorProof, ProveMirrorRequest};

use super::{Home, LIMIT_S, assert_prints, ready_client, stop};

const PASSWORD: &str = "swordfish";
const REFUSAL: &str = "does not find the mirror's copy";
const DAY_MS: u64 = 86_400_000;
/// How many times `store_next` looks for the new picture at the remotes, at five looks a second.
const LOOKS_MAX: usize = 30;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Emptied,
    Exchanged,
    OtherPassword,
    OtherFolder,
    /// The mirror has rested for days, and the remote has expired everything.
    Expired,
}

const FAULTS: [Fault; 5] =
    [Fault::Emptied, Fault::Exchanged, Fault::OtherPassword, Fault::OtherFolder, Fault::Expired];

impl Home {
    fn place(&self, name: &str) -> PathBuf {
        self.cluster.path().join("places").join(name)
    }

    fn configure(&self, rclone: &Program, place: &str, password: &str) {
        let remote = format!("remote={}", self.place(place).display());
        rclone.run_ok(&["config", "create", "secret", "crypt", &remote, &format!("password={password}")]);
    }

    fn exchange_disks(&self) {
        for (from, to) in [("real", "moving"), ("spare", "real"), ("moving", "spare")] {
            fs::create_dir_all(self.place(from)).unwrap();
            fs::rename(self.place(from), self.place(to)).unwrap();
        }
    }

    async fn change_proof(&self, change: impl FnOnce(&mut MirrorProof)) {
        self.try_change_proof(change).await.unwrap();
    }

    async fn try_change_proof(&self, change: impl FnOnce(&mut MirrorProof)) -> Result<(), client::Error> {
        let client = ready_client(&self.cluster).await;
        let stored = client.list_mirrors().await?.remove(0);
        let mut proof = stored.proof.clone().unwrap();
        change(&mut proof);
        let request = ProveMirrorRequest {
            name: "away".into(),
            fingerprint: stored.settings.unwrap().fingerprint,
            expected: stored.proof,
            proof: Some(proof),
            position: None,
        };
        client.prove_mirror(request).await
    }

    async fn inflict(&mut self, fault: Fault) {
        match fault {
            Fault::Emptied | Fault::Expired => {
                fs::remove_dir_all(self.place("real")).unwrap();
                fs::create_dir(self.place("real")).unwrap();
            }
            Fault::Exchanged => self.exchange_disks(),
            Fault::OtherPassword => self.configure(&self.rclone, "real", "swordfisch"),
            Fault::OtherFolder => self.configure(&self.rclone, "elsewhere", PASSWORD),
        }
        if matches!(fault, Fault::Expired) {
            self.change_proof(|proof| proof.marked_ms -= 2 * DAY_MS).await;
        }
    }

    /// Starts the mirror, and waits until it has missed its copy or has caught up.
    async fn checked_mirror(&self, to: &str) -> Running {
        let mirror = self.mirror(to, &[]);
        let look = async || (mirror.printed().concat(), self.is_caught_up().await);
        eventually(LIMIT_S, "the mirror has checked", look, |(printed, is_caught_up)| {
            printed.contains(REFUSAL) || printed.contains("sends the files now") && *is_caught_up
        })
        .await;
        mirror
    }

    async fn assert_verified(&self) {
        eventually(
            LIMIT_S,
            "it is verified",
            async || self.status(),
            |status| status["verified_ms"].is_u64(),
        )
        .await;
    }

    /// Stores another picture, and gives a running mirror the time to send it, to whichever folder.
    async fn store_next(&mut self) {
        let before = files_below(&self.place("")).len();
        self.store(&format!("{}.jpg", self.stored.len()), [900, 90_000][self.stored.len() % 2]);
        for _ in 0..LOOKS_MAX {
            if files_below(&self.place("")).len() > before || self.status()["worker"].is_null() {
                break;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Asserts that the owner can fetch all pictures right now, with a separate rclone configuration. The
    /// first `expired` pictures may be gone.
    fn assert_owner_gets_all(&self, expired: usize) {
        let folder = self.cluster.path().join("back");
        let owner = self
            .rclone
            .clone()
            .with("RCLONE_CONFIG", self.cluster.path().join("owner.conf").to_str().unwrap());
        self.configure(&owner, "real", PASSWORD);
        let _absent_at_first = fs::remove_dir_all(&folder);
        owner.run(&[
            "copy",
            "--retries=1",
            "--exclude=/.rusty-kv-mirror**",
            "secret:",
            folder.to_str().unwrap(),
        ]);

        let found: Vec<_> =
            files_below(&folder).iter().map(|(path, _)| blake3::hash(&fs::read(path).unwrap())).collect();
        for file in &self.stored[expired..] {
            assert!(found.contains(&file.hash.into()), "{} is lost", file.name);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn verified_mirror_has_every_picture_whatever_goes_wrong() {
    let mut home = Home::new("mirror-seeded", 1).await;
    let seed = env::var("RUSTY_KV_TEST_MIRROR_SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut random = Noise::new(seed, 100).into_bytes().into_iter().map(usize::from);
    let mut below = |end: usize| random.next().unwrap() % end;
    // Each fault occurs once. Two occur a second time, and are undone before the mirror's next check.
    let mut steps = FAULTS.map(|fault| (fault, false)).to_vec();
    steps.extend([(Fault::Exchanged, true), (Fault::OtherPassword, true)]);

    home.configure(&home.rclone, "real", PASSWORD);
    home.store_next().await;
    let mut mirror = home.checked_mirror("secret:").await;
    home.assert_verified().await;

    let mut expired = 0;
    while !steps.is_empty() {
        let (first, passes) = steps.swap_remove(below(steps.len()));
        let second = (!passes && below(2) == 0).then(|| FAULTS[below(FAULTS.len())]);
        println!("seed {seed}: {first:?}, {second:?}, passes: {passes}");
        for fault in [first].into_iter().chain(second) {
            home.inflict(fault).await;
            if matches!(fault, Fault::Expired) {
                expired = home.stored.len();
            }
        }
        home.store_next().await;

        match first {
            Fault::Exchanged if passes => home.exchange_disks(),
            Fault::OtherPassword if passes => home.configure(&home.rclone, "real", PASSWORD),
            _ => {}
        }

        stop(mirror);
        mirror = home.checked_mirror("secret:").await;
        if !home.status()["verified_ms"].is_u64() {
            assert!(!passes, "a fault that has passed needs no repair");
            stop(mirror);
            home.configure(&home.rclone, "real", PASSWORD);
            home.cli.run_ok(&["mirror", "check", "away", "--send"]);
            mirror = home.checked_mirror("secret:").await;
            home.assert_verified().await;
        }
        home.assert_owner_gets_all(expired);
    }

    // Damage to an encrypted file shows as an error of rclone, not as another hash.
    let files = files_below(&home.place("real"));
    for (path, _) in files.iter().filter(|(path, _)| path.parent() == Some(&home.place("real"))) {
        let mut bytes = fs::read(path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(path, bytes).unwrap();
    }
    home.cli.run_ok(&["mirror", "check", "away", "--send"]);
    home.assert_owner_gets_all(0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn damage_and_loss_raise_an_alert_until_the_copy_is_filled() {
    let mut home = Home::new("mirror-damage", 1).await;
    let remote = home.place("real");
    fs::create_dir_all(&remote).unwrap();
    let to = &format!("{}\r", remote.display());
    stop(home.checked_mirror(to).await);
    assert_eq!(home.status()["never_matched"], true);
    assert!(String::from_utf8(home.cluster.command(&["doctor"]).stdout).unwrap().contains("never matched"));

    for name in ["Caf\u{e9}/a.jpg", "Cafe\u{301}/b.jpg", "old.jpg", "new.jpg"] {
        home.store(name, 100);
    }
    let mirror = home.checked_mirror(to).await;
    home.assert_verified().await;
    stop(mirror);
    home.cli.run_ok(&["mirror", "check", "away"]);

    let too_many = vec!["pi".into(); rules::MIRROR_STRAY_BOARDS_MAX + 1];
    home.try_change_proof(|proof| proof.stray_boards = too_many).await.unwrap_err();

    // A position of 0.4.0 has no proof.
    fs::remove_file(remote.join("old.jpg")).unwrap();
    home.change_proof(|proof| *proof = MirrorProof::default()).await;
    let mirror = home.checked_mirror(to).await;
    home.assert_verified().await;
    stop(mirror);

    fs::write(remote.join("new.jpg"), [0; 100]).unwrap();
    home.change_proof(|proof| proof.read_back_ms -= DAY_MS).await;
    let mirror = home.checked_mirror(to).await;
    home.assert_alert("mirror-broken", true).await;
    home.cli.run(&["mirror", "check", "away"]).assert_failure("2 missing");
    home.cli.run_ok(&["mirror", "check", "away", "--send"]);
    home.assert_arrives(to.trim_end()).await;
    home.assert_alert("mirror-broken", false).await;
    stop(mirror);

    home.inflict(Fault::Expired).await;
    let mirror = home.checked_mirror(to).await;
    assert!(mirror.printed().concat().contains(REFUSAL), "a mistyped password looks the same");
    stop(mirror);
    assert_eq!(files_below(&remote).len(), 0);
    home.assert_alert("mirror-broken", true).await;
    home.cli.run_ok(&["mirror", "check", "away", "--send"]);
    assert!(remote.join("old.jpg").exists());
    home.assert_alert("mirror-broken", false).await;

    home.inflict(Fault::Emptied).await;
    assert_prints(&home.mirror(to, &[]), REFUSAL).await;
    home.assert_alert("mirror-broken", true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn copy_with_the_marker_but_without_recent_files_is_not_verified() {
    let mut home = Home::new("mirror-outdated", 1).await;
    let remote = home.place("real");
    fs::create_dir_all(&remote).unwrap();
    let to = remote.to_str().unwrap();
    let assert_noticed = |home: &Home, by: &str| {
        assert!(home.status()["verified_ms"].is_null(), "{by} has missed the loss");
        home.cli.run_ok(&["mirror", "check", "away", "--send"]);
        assert!(home.status()["verified_ms"].is_u64());
    };

    home.store("old.jpg", 100);
    let mirror = home.checked_mirror(to).await;
    home.assert_verified().await;

    fs::remove_file(remote.join("old.jpg")).unwrap();
    home.store("new.jpg", 100);
    eventually(LIMIT_S, "it is sent", async || remote.join("new.jpg").exists(), |exists| *exists).await;
    stop(mirror);
    assert_noticed(&home, "the next save");

    fs::remove_file(remote.join("new.jpg")).unwrap();
    stop(home.checked_mirror(to).await);
    assert_noticed(&home, "the takeover");

    fs::remove_file(remote.join("old.jpg")).unwrap();
    home.cli.run(&["mirror", "check", "away"]).assert_failure("1 missing");
    assert_noticed(&home, "the comparison");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn mistyped_password_sends_on_changes_nothing_and_hands_over() {
    let mut home = Home::new("mirror-stray", 1).await;
    home.configure(&home.rclone, "real", PASSWORD);
    home.store_next().await;
    stop(home.checked_mirror("secret:").await);
    let client = ready_client(&home.cluster).await;
    let recorded = async || {
        let stored = client.list_mirrors().await.unwrap().remove(0);
        (stored.position, stored.proof.map(|proof| (proof.copy_id, proof.marked_ms)))
    };
    let before = recorded().await;

    let typo = home.rclone.clone().with("RCLONE_CONFIG", "typo.conf");
    home.configure(&typo, "real", "swordfisch");
    let cli = home.cli.clone().with("RCLONE_CONFIG", "typo.conf");
    let stray = cli.start(&["mirror", "cams", "--to", "secret:", "--name", "away"]);
    home.store("new.jpg", 90_000);
    let listed = async || typo.run(&["lsf", "--files-only", "secret:"]).out;
    eventually(LIMIT_S, "only the new picture is sent", listed, |names| names == "new.jpg\n").await;
    home.assert_alert("mirror-broken", true).await;
    assert_eq!(recorded().await, before);

    stop(home.checked_mirror("secret:").await);
    home.assert_owner_gets_all(0);
    stop(stray);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn emptied_disk_is_adopted_unfilled_and_its_mount_point_stays_bare() {
    let mut home = Home::new("mirror-adopt", 1).await;
    let disk = SmallDisk::mount(home.cluster.path(), "disk", 32 << 20);
    let remote = disk.path().to_owned();
    let to = remote.to_str().unwrap();

    home.store("old.jpg", 100);
    home.store("last.jpg", 90_000);
    let mirror = home.checked_mirror(to).await;
    home.assert_verified().await;
    stop(mirror);
    files_below(&remote).iter().for_each(|(path, _)| fs::remove_file(path).unwrap());

    let mirror = home.checked_mirror(to).await;
    home.assert_alert("mirror-broken", true).await;
    assert!(home.cli.run(&["mirror", "adopt", "away"]).assert_success().err.contains("Test the password"));
    assert_prints(&mirror, "sends the files now").await;
    home.stored.remove(0);
    home.store("new.jpg", 100);
    assert_eq!(home.assert_arrives(to).await, ["last.jpg", "new.jpg"]);
    home.assert_caught_up().await;
    home.assert_alert("mirror-broken", false).await;
    assert!(home.status()["verified_ms"].is_null(), "the copy lacks a file");

    drop(disk);
    fs::create_dir_all(&remote).unwrap();
    home.store("later.jpg", 100);
    assert_prints(&mirror, "seems not to be mounted").await;
    stop(mirror);
    // A new process takes an empty folder for a bare mount point only on the root file system.
    if fs::metadata(&remote).unwrap().dev() == fs::metadata("/").unwrap().dev() {
        assert_prints(&home.mirror(to, &[]), "seems not to be mounted").await;
    }
    assert_eq!(files_below(&remote).len(), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn mistyped_password_is_not_adopted_while_another_board_finds_the_copy() {
    let mut home = Home::new("mirror-typo", 1).await;
    home.configure(&home.rclone, "real", PASSWORD);
    home.store("1.jpg", 100);
    stop(home.checked_mirror("secret:").await);

    // All processes here have one host name, so the test takes the lock for the other board.
    let client = ready_client(&home.cluster).await;
    let lease = Duration::from_secs(60);
    let answer = client.queue_for_lock("mirror/away", "pi7", lease).unwrap().acquire(lease).await;
    let Ok(client::Answer::Taken(lock)) = answer else { panic!("the lock is still held") };
    let commands = [&["mirror", "adopt", "away", "--yes"], &["mirror", "check", "away", "--send"]];
    for command in commands {
        home.cli.run_ok(command);
    }

    home.inflict(Fault::OtherPassword).await;
    let files = files_below(&home.place("real")).len();
    for command in commands {
        home.cli.run(command).assert_failure("stop the mirror on pi7");
    }
    assert_eq!(files_below(&home.place("real")).len(), files);

    lock.release().await.unwrap();
    home.cli.run_ok(commands[0]);
    home.assert_arrives("secret:").await;
}

//! Damages each kind of file in a backup directory, and runs `backup`, `backup --verify` and `restore`.

use std::{fs, path::Path};

use backup::repository::{OpenMode, Repository};
use proto::v1;
use serde_json::json;

use crate::backup::{listed, run};
use crate::common::fake::Fake;
use crate::common::{User, expect, object};

/// The picture that only the protected backup has.
static LOST_PICTURE: [u8; 70_000] = [1; 70_000];
/// The picture that the cluster still has.
static LIVE_PICTURE: [u8; 70_000] = [2; 70_000];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Damage {
    Missing,
    Empty,
    Zeros,
    OneBit,
}

impl Damage {
    fn apply(self, file: &Path) {
        let mut bytes = fs::read(file).unwrap();
        match self {
            Damage::Missing => return fs::remove_file(file).unwrap(),
            Damage::Empty => bytes.clear(),
            Damage::Zeros => bytes.fill(0),
            Damage::OneBit => {
                // Another digit leaves the file well-formed. In the policy, it lowers `keep`.
                let start = bytes.windows(6).position(|window| window == b"\"keep\"").unwrap_or(0);
                let digit = bytes[start..].iter().position(u8::is_ascii_digit).unwrap_or(0);
                bytes[start + digit] ^= 1;
            }
        }
        fs::write(file, bytes).unwrap();
    }
}

/// A node, and a user whose directory `b` keeps three backups. It has 3, 4 and 5, and the protected backup 1.
/// Only the policy knows of that protection: backup 2 showed the loss, and has expired.
struct Site {
    user: User,
    node: Fake,
}

impl Site {
    fn new() -> Site {
        let site = Site { user: User::new("damage"), node: Fake::start() };
        // Ten files in each folder raise the alert together, but are too few for a loss once they are replaced.
        let fill = |month: &str| {
            for file in 0..20 {
                let key = format!("cam{}/{month}-{file}", file % 2);
                site.node.insert(key.as_bytes(), key.as_bytes());
            }
        };

        fill("may");
        site.node.insert(b"cam0/lost", &LOST_PICTURE);
        site.run("backup --keep 3", 0);
        site.node.state.data.lock().unwrap().clear();
        site.run("backup", 0);

        fill("june");
        site.node.insert(b"cam0/live", &LIVE_PICTURE);
        for _ in 3..=5 {
            site.run("backup", 0);
        }
        assert_eq!(listed(&site.user, "number"), json!([1, 3, 4, 5]));
        site
    }

    /// Runs a command on the directory, checks its exit code, and returns stderr.
    #[track_caller]
    fn run(&self, words: &str, code: i32) -> String {
        run(&self.user, &self.node, &Vec::from_iter(words.split(' ')), code).1
    }

    #[track_caller]
    fn shell(&self, line: &str) -> String {
        String::from_utf8(expect(self.user.shell(&self.node.addr, line), 0).0).unwrap()
    }

    /// Damages the files that the shell's `pattern` names in each way, and calls `check` after each. The
    /// directory is reset in between.
    fn each_damage(&self, pattern: &str, check: impl Fn(Damage)) {
        self.shell("cp -a b intact");
        for damage in [Damage::Missing, Damage::Empty, Damage::Zeros, Damage::OneBit] {
            println!("{pattern}: {damage:?}");
            for file in self.shell(&format!("ls {pattern}")).lines() {
                damage.apply(&self.user.home.join(file));
            }
            check(damage);
            self.shell("rm -rf b out; cp -a intact b");
        }
        self.shell("rm -r intact");
    }

    /// Checks the last backup's report: whether it raises `backup-damaged`, and which `backup-protected`.
    #[track_caller]
    fn assert_alerts(&self, is_damaged: bool, protected: &[u64]) {
        let report = self.node.state.objects.lock().unwrap().backup_report.take().expect("no report");
        let numbers: Vec<u64> = report.backups.iter().map(|backup| backup.number).collect();
        assert_eq!((report.damaged_files > 0, &numbers[..]), (is_damaged, protected));
    }

    /// Checks that the newest backup can be restored, and that the lost picture is still on the disk.
    #[track_caller]
    fn assert_pictures_are_safe(&self) {
        self.shell("rm -rf out");
        self.run("restore --to out", 0);
        assert!(fs::read(self.user.home.join("out/cam0/live")).unwrap() == LIVE_PICTURE);
        assert!(self.user.home.join(blob(&LOST_PICTURE)).exists());
    }

    /// Checks that `--verify` and `backup` name the command with these options, and that `backup` saves,
    /// deletes nothing and raises both alerts.
    #[track_caller]
    fn assert_waits_for(&self, options: &str) {
        let files = self.shell("echo b/moments/* b/keys/*/* b/images/*/*");
        for (command, code) in [("backup --verify", 6), ("backup", 0), ("backup --verify", 6)] {
            let said = self.run(command, code);
            assert!(said.contains(&format!("`rusty-kv backup b {options}`")), "{said}");
        }
        self.shell(&format!("ls b/moments/000006-* {files}"));
        self.assert_alerts(true, &[1]);
    }

    #[track_caller]
    fn assert_undamaged(&self) {
        self.run("backup --verify", 0);
        self.run("backup", 0);
        self.assert_alerts(false, &[1]);
    }
}

fn blob(contents: &[u8]) -> String {
    let hash = blake3::hash(contents).to_hex();
    format!("b/images/{}/{hash}", &hash[..2])
}

#[test]
fn a_damaged_policy_ends_no_protection() {
    let site = Site::new();
    for (pattern, advice) in [("b/retention.json", "--keep 3"), ("b/retention*.json", "--keep N")] {
        site.each_damage(pattern, |_| {
            site.assert_pictures_are_safe();
            site.assert_waits_for(advice);

            site.run("backup --keep 2", 0);
            site.assert_alerts(false, &[1]);
            assert_eq!(listed(&site.user, "number"), json!([1, 6, 7]));
            site.run("backup --verify", 0);
        });
    }
}

#[test]
fn a_lost_policy_lowers_the_keep_of_no_prefix() {
    let site = Site::new();
    site.run("backup --prefix cam0/ --keep 9", 0);
    site.shell("rm b/retention*.json");
    site.run("backup --keep 1", 0);
    assert!(site.run("backup --prefix cam0/", 0).contains("--prefix cam0/ --keep N"));
    assert_eq!(listed(&site.user, "number"), json!([1, 6, 7, 8]));
}

#[test]
fn a_damaged_manifest_stops_pruning_until_it_is_released() {
    let site = Site::new();
    for number in [1, 4, 5] {
        site.each_damage(&format!("b/moments/00000{number}-*"), |damage| {
            let (code, text) = match (number, damage) {
                (5, Damage::Missing) => (0, "is gone"),
                (5, _) => (6, "backup 5 cannot be used"),
                _ => (0, "backup 5 from"),
            };
            assert!(site.run("restore --to out", code).contains(text));
            site.assert_waits_for(&format!("--release {number}"));

            site.run("backup --keep 1", 0);
            site.assert_alerts(true, &[1]);
            site.assert_pictures_are_safe();

            site.run(&format!("backup --release {number}"), 0);
            site.assert_alerts(false, if number == 1 { &[] } else { &[1] });
            assert_eq!(site.user.home.join(blob(&LOST_PICTURE)).exists(), number != 1);
            site.run("backup --verify", 0);
        });
    }
}

#[test]
fn damaged_keys_and_values_are_saved_again() {
    let site = Site::new();
    for pattern in [&blob(&LIVE_PICTURE), "$(grep -rl cam0/live b/keys)"] {
        site.each_damage(pattern, |_| {
            site.run("restore --to out", 6);
            site.run("backup --verify", 6);
            site.run("backup", 0);
            site.assert_alerts(true, &[1]);
            site.assert_pictures_are_safe();
            site.assert_undamaged();
        });
    }
}

#[test]
fn damaged_keys_of_a_protected_backup_cost_none_of_its_values() {
    let site = Site::new();
    site.each_damage("$(grep -rl cam0/lost b/keys)", |_| {
        site.run("backup", 0);
        site.assert_alerts(true, &[1]);
        site.run("backup --verify", 6);
        site.run("restore --to out --number 1", 6);
        site.assert_pictures_are_safe();
    });
}

#[test]
fn damage_to_a_file_that_no_backup_needs_stops_nothing() {
    let site = Site::new();
    let authority = trust::Authority::make([7; 16], "home", trust::UnixSecs(1_800_000_000)).unwrap();
    let saved = v1::SavedAuthority {
        certificate: authority.cert_der().to_vec().into(),
        key: authority.key_der().to_vec().into(),
        ..Default::default()
    };
    // Not in `b` itself, whose lock a process that another test starts meanwhile could inherit.
    let repository = Repository::open(&site.user.home.join("other"), OpenMode::Write).unwrap();
    backup::authority::write(&repository, &saved).unwrap();
    site.shell(&format!("mv other/authorities b; cp {} b/new", blob(&LIVE_PICTURE)));

    for pattern in ["b/retention-copy.json", "b/authorities/*", "b/new/*"] {
        site.each_damage(pattern, |damage| {
            let is_reported = damage != Damage::Missing && pattern != "b/new/*";
            site.run("backup --verify", if is_reported { 6 } else { 0 });
            assert!(site.run("backup", 0).contains("deleted backup 3"));
            site.assert_alerts(is_reported, &[1]);
            site.assert_pictures_are_safe();
        });
    }
}

#[test]
fn a_damaged_record_of_damage_still_raises_the_alert() {
    let site = Site::new();
    Damage::OneBit.apply(&site.user.home.join(blob(&LIVE_PICTURE)));
    site.run("backup --verify", 6);

    site.each_damage("b/damaged", |damage| {
        // A successful `--verify` leaves no record either, so only the next one can tell.
        if damage == Damage::Missing {
            site.run("backup --verify", 6);
        }
        site.run("backup", 0);
        site.assert_alerts(true, &[1]);
        site.assert_pictures_are_safe();
        site.assert_undamaged();
    });
}

#[test]
fn manifests_that_the_user_may_delete_are_not_missed() {
    let site = Site::new();
    for (number, command, code) in [(4, "backup --verify", 6), (6, "backup", 0)] {
        site.shell(&format!("truncate --size 9 b/moments/00000{number}-*"));
        site.run(command, code);
        site.shell(&format!("rm b/moments/00000{number}-*"));
        site.assert_undamaged();
    }

    let other = Fake::start();
    other.state.identity.lock().unwrap().cluster_id = vec![0xcd; 16].into();
    run(&site.user, &other, &["backup"], 0);
    site.shell("rm b/moments/000009-*");
    site.assert_undamaged();
    assert!(!site.shell("ls -A b").contains("dismissed"));
}

#[test]
fn manifests_that_an_older_version_has_pruned_are_not_missed() {
    let site = Site::new();
    // Such a version writes the policy without the fields that it does not know.
    let file = site.user.home.join("b/retention.json");
    let mut policy = object(fs::read(&file).unwrap());
    policy.as_object_mut().unwrap().retain(|field, _| field != "hash" && field != "inventory");
    fs::write(file, policy.to_string()).unwrap();

    site.shell("rm b/moments/000003-*");
    site.assert_undamaged();
}

#[test]
fn protections_outlast_the_policy_of_an_older_version() {
    let site = Site::new();
    let write_policy = |protected: &[&str]| {
        let policy = json!({"keep": 3, "protected": protected, "released": []});
        fs::write(site.user.home.join("b/retention.json"), policy.to_string()).unwrap();
    };

    // That version has replaced a lost file.
    write_policy(&[]);
    site.assert_undamaged();

    write_policy(&[site.shell("cd b/moments; ls 000001-*").trim()]);
    site.shell("rm b/moments/000001-* b/retention-copy.json");
    site.run("backup --verify", 6);
    site.run("backup", 0);
    site.assert_pictures_are_safe();
}

#[test]
fn restore_says_that_the_only_backup_is_gone() {
    let site = Site::new();
    site.shell("rm b/moments/*");
    assert!(site.run("restore", 7).contains("backup 5 is gone"));
}

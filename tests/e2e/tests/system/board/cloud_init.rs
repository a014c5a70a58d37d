//! Blank cards with the file of `token new --cloud-init`, which Debian's cloud-init reads.

use std::fs;

use e2e::containers::{Board, Debian, GIVEN, Testbed};
use e2e::{eventually, token_in};

use super::{LIMIT_S, install};

const FIRST_BOOT: &str = "rusty-kv-first-boot";
/// Like the file of Raspberry Pi Imager, to which ours is appended. Containers share this machine's clock and
/// disk, so a file says whether the clock is synchronized, and the disk must not count as nearly full.
const IMAGER: &str = r#"#cloud-config
hostname: raspberrypi
manage_etc_hosts: true
package_update: true
runcmd:
- touch /etc/imager-was-here
bootcmd:
- mkdir -p /etc/rusty-kv/conf.d
- echo 'storage.low_mark_mib = 64' >/etc/rusty-kv/conf.d/disk.toml
- printf '#!/bin/sh\ncat /srv/given/synchronized\n' >/usr/local/bin/timedatectl
- chmod +x /usr/local/bin/timedatectl
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn blank_card_joins_once() {
    let testbed = Testbed::set_up("cloud-init", Debian::TrixieWithCloudInit);
    testbed.publish();
    let first = flash(&testbed, "pi1", "#cloud-config\n{}\n");
    first.booted().await;
    first.exec(&["mkdir", "-p", "/etc/rusty-kv/conf.d"], 0);
    first.write("/etc/rusty-kv/conf.d/name.toml", b"cluster.name = 'attic'\n");
    install(&first);
    first.exec(&["rusty-kv", "cluster", "create"], 0);

    let new =
        |options: &[&str]| first.run(&[&["rusty-kv", "token", "new", "--cloud-init"], options].concat());
    let tokens = || first.exec(&["rusty-kv", "token", "show"], 0).lines().count();
    let before = tokens();
    assert_eq!(new(&["--repo", "http://pi1/without-key"]).status.code(), Some(2));
    assert_eq!(tokens(), before, "a refused command makes no token");

    let command = format!("rusty-kv token new --cloud-init --repo file://{GIVEN}/apt >/dev/full");
    let error = first.exec(&["sh", "-c", &command], 7);
    first.exec(&["sh", "-c", error.split('`').nth(1).expect("it says how to revoke the token")], 0);
    assert_eq!(tokens(), before);

    first.exec(&["systemd-run", "python3", "-m", "http.server", "--directory", GIVEN, "8000"], 0);
    let (url, key) = (format!("http://{}:8000/apt", first.address()), format!("{GIVEN}/apt/rusty-kv.asc"));
    let made = new(&["--repo", &url, "--repo-key", &key, "--hostname", "pi2"]);
    let (user_data, hints) =
        (String::from_utf8(made.stdout).unwrap(), String::from_utf8(made.stderr).unwrap());
    assert!(made.status.success() && hints.contains("lies on the card until it expires"), "{hints}");
    first.write("/srv/user-data", user_data.as_bytes());
    first.exec(&["cloud-init", "schema", "--config-file", "/srv/user-data"], 0);

    let (clock, repository) = (testbed.given().join("synchronized"), testbed.given().join("apt"));
    let away = repository.with_extension("away");
    fs::write(&clock, "no\n").unwrap();
    fs::rename(&repository, &away).unwrap();

    let card = [IMAGER, &user_data].concat();
    let second = flash(&testbed, "card2", &card);
    logged(&second, "waiting for the clock").await;
    // Exit code 1 is a failed step, such as `package_update` on our repository, which is not there yet.
    let steps = second.run(&["cloud-init", "status", "--wait", "--long"]);
    assert_ne!(steps.status.code(), Some(1), "{}", String::from_utf8_lossy(&steps.stdout));
    second.booted().await;
    second.exec(&["test", "-e", "/etc/imager-was-here"], 0);
    // Checked before the power cut, because Docker resets the name at each start.
    assert_eq!(second.exec(&["hostname"], 0), "pi2\n");
    assert!(!log(&second).contains(&url), "apt has not waited: {}", log(&second));

    fs::write(&clock, "yes\n").unwrap();
    logged(&second, "Failed with result").await;
    assert!(log(&second).contains(&url), "{}", log(&second));

    // What a power cut during the installation leaves behind.
    let package = "rusty-kv_*_$(dpkg --print-architecture).deb";
    let unpack = format!("dpkg --unpack {GIVEN}/apt.away/pool/main/r/rusty-kv/{package}");
    second.exec(&["systemctl", "stop", FIRST_BOOT], 0);
    second.exec(&["sh", "-c", &unpack], 0);
    second.cut_power();
    fs::rename(&away, &repository).unwrap();
    second.restore_power();

    logged(&second, "belongs to cluster \"attic\" now").await;
    ended(&second, "inactive", &token_in(&user_data)).await;
    assert_eq!(second.property("rusty-kv-reconnect", "UnitFileState"), "enabled");
    let members = async || first.exec(&["rusty-kv", "member", "list"], 0);
    eventually(LIMIT_S, "it is a voter", members, |list| list.matches("  voter").count() == 2).await;

    let third = flash(&testbed, "card3", &card);
    logged(&third, "will not try again").await;
    assert!(log(&third).contains("this token is used up"), "{}", log(&third));
    ended(&third, "failed", &token_in(&user_data)).await;
    let members = first.exec(&["rusty-kv", "member", "list"], 0);
    assert_eq!(members.matches(":50051").count(), 2, "{members}");
}

/// Starts a board with this file on its boot partition.
fn flash<'a>(testbed: &'a Testbed, name: &str, user_data: &str) -> Board<'a> {
    let partition = testbed.given().join(name);
    fs::create_dir(&partition).unwrap();
    fs::write(partition.join("meta-data"), "dsmode: local\ninstance-id: flashed\n").unwrap();
    fs::write(partition.join("user-data"), user_data).unwrap();
    testbed.board(name)
}

fn log(board: &Board) -> String {
    String::from_utf8_lossy(&board.run(&["journalctl", "--output=cat", "--unit", FIRST_BOOT]).stdout).into()
}

async fn logged(board: &Board<'_>, text: &str) {
    eventually(LIMIT_S, text, async || log(board), |log| log.contains(text)).await;
}

/// Waits until the first-boot service has ended for good, and checks that only cloud-init's private copies of
/// the file still have the token.
async fn ended(board: &Board<'_>, state: &str, token: &str) {
    let current = async || board.property(FIRST_BOOT, "ActiveState");
    eventually(LIMIT_S, "the service ends", current, |current| current == state).await;

    board.exec(&["test", "-e", &format!("/var/lib/cloud/scripts/per-boot/{FIRST_BOOT}")], 1);
    let files = board.exec(&["grep", "-rlF", "--devices=skip", "-e", token, "/etc", "/var", "/run"], 0);
    for file in files.lines() {
        assert!(file.starts_with("/var/lib/cloud/") || file.starts_with("/run/cloud-init/"), "{file}");
        board.exec(&["runuser", "--user", "pi", "--", "test", "-r", file], 1);
    }
    assert!(!board.exec(&["journalctl"], 0).contains(token));
}

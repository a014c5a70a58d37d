//! The programs from an archive and from `cargo install` run the README's example: as an ordinary user, on a
//! Debian 12 that has only the essential packages and apt, and no access to the checkout.

use std::fs;
use std::path::Path;
use std::process::Command;

use e2e::containers::{Debian, GIVEN, Testbed};
use e2e::{copy_dir, dist_dir, eventually, expect_exit, release_dir, target_dir, token_in};
use serde_json::Value;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const ARCH: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
const PHOTO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../photo/astronaut.png");
/// The commands of SECURITY.md.
const VERIFY: &str = "gpg --dearmor < rusty-kv.asc > rusty-kv.gpg
    gpgv --keyring ./rusty-kv.gpg SHA256SUMS.asc SHA256SUMS
    sha256sum --check --ignore-missing SHA256SUMS";
/// The command of docs/installing.md.
const START: &str = "rusty-kvd --http 0.0.0.0:50080 --heartbeat-ms 200 --election-ms 1000-2000";

#[tokio::test]
#[ignore = "end-to-end"]
async fn archive_runs_the_example() {
    let testbed = Testbed::set_up("archive", Debian::MinimalBookworm);
    let name = format!("rusty-kv-{VERSION}-linux-{ARCH}");
    let archive = format!("{name}.tar.gz");
    let download = |file: &str| fs::copy(dist_dir().join(file), testbed.given().join(file)).expect(file);
    download(&archive);
    let page = format!("{name}/share/doc/rusty-kv-cli/docs/recovery.md");
    on_this_machine(&testbed.given(), &format!("tar --list --file {archive} {page}"));

    // Only a release is signed.
    if release_dir().is_some() {
        for file in ["rusty-kv.asc", "SHA256SUMS", "SHA256SUMS.asc"] {
            download(file);
        }
        let verified = on_this_machine(&testbed.given(), VERIFY);
        assert!(verified.contains(&format!("{archive}: OK")), "{verified}");
    }

    run_example(&testbed, &format!("tar xzf {GIVEN}/{archive}"), &name).await;
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn cargo_install_runs_the_example() {
    let testbed = Testbed::set_up("cargo-install", Debian::MinimalBookworm);
    let programs = target_dir().join("install/dest/bin");
    assert!(programs.is_dir(), "{} is missing; `cargo xtask test install` makes it", programs.display());
    copy_dir(&programs, &testbed.given().join("bin"));
    run_example(&testbed, &format!("ln -s {GIVEN}/bin bin"), "bin").await;
}

/// On each machine, the command `install` must put both programs into `folder` in the home directory.
async fn run_example(testbed: &Testbed, install: &str, folder: &str) {
    fs::copy(PHOTO, testbed.given().join("beach.jpg")).unwrap();
    let machines = ["pi1", "pi2", "pi3", "pc"].map(|name| testbed.board(name));
    for machine in &machines {
        machine.shell(&format!("{install}; echo 'PATH=$HOME/{folder}:$PATH' >>.profile"));
    }
    let [boards @ .., pc] = &machines;
    assert_eq!(
        pc.shell("rusty-kv --version; rusty-kvd --version"),
        format!("rusty-kv {VERSION}\nrusty-kvd {VERSION}\n")
    );

    for board in boards {
        board.shell(&format!("setsid {START} >log 2>&1 &"));
        let log = async || board.shell("cat log || true");
        eventually(20, "the node waits for a cluster", log, |log| log.contains("cluster create")).await;
    }

    let [first, others @ ..] = boards;
    let token = token_in(&first.shell("rusty-kv cluster create"));
    others.iter().for_each(|board| drop(board.shell(&format!("rusty-kv cluster join {token}"))));
    let status = async || first.shell("rusty-kv status");
    eventually(30, "three voters", status, |status| status.contains("healthy (can lose 1)")).await;
    let token = token_in(&first.shell("rusty-kv token new --client --name pc"));

    pc.shell(&format!(
        "rusty-kv login {token}
         rusty-kv bucket create holiday
         mkdir photos; cp {GIVEN}/beach.jpg .; cp beach.jpg photos/dune.jpg
         rusty-kv upload holiday/beach ./beach.jpg
         rusty-kv download holiday/beach copy.jpg
         cmp beach.jpg copy.jpg
         rusty-kv upload photos/ --to holiday/"
    ));
    assert_eq!(pc.shell("rusty-kv list"), "holiday/beach\nholiday/dune.jpg\n");

    first.shell("rusty-kv camera add front");
    assert!(first.shell("rusty-kv camera list").contains("front"));
    assert!(first.shell("rusty-kv page").contains(":50080/#pass="));

    let key: Value = serde_json::from_str(&first.shell("rusty-kv --quiet -o json key new laptop")).unwrap();
    let (id, secret) = (key["id"].as_str().unwrap(), key["secret"].as_str().unwrap());
    fs::write(testbed.given().join("ca.pem"), pc.shell("rusty-kv --quiet ca export")).unwrap();
    // The machines have no curl.
    let url = format!("https://{}:50080/holiday/beach", others[0].address());
    let curl = format!("curl -fsS --noproxy '*' --cacert ca.pem -u {id}:{secret} -o copy.jpg {url}");
    on_this_machine(&testbed.given(), &format!("{curl}; cmp beach.jpg copy.jpg"));
}

/// Runs a script that must succeed, with `dir` as its working and home directory.
#[track_caller]
fn on_this_machine(dir: &Path, script: &str) -> String {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(dir).env_clear().env("HOME", dir);
    expect_exit(&shell.envs(std::env::var_os("PATH").map(|path| ("PATH", path))).output().unwrap(), 0)
}

//! Every bucket without a deletion rule holds albums, whatever its name.

use std::fs;

use e2e::eventually;

use super::{Home, LIMIT_S, assert_prints, stop};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn album_is_never_without_a_copy_in_silence() {
    let home = Home::new("mirror-albums", 1).await;
    let remote = home.empty_folder();
    let command = ["mirror", "holiday/", "--to", remote.to_str().unwrap(), "--name", "away"];
    let doctor = async || String::from_utf8(home.cluster.command(&["doctor", "--json"]).stdout).unwrap();

    let waiting = home.cli.start(&command);
    assert_prints(&waiting, "waits for it").await;
    home.cluster.cli(&["set", "holiday/1.jpg", "picture"], 0);
    waiting.end().assert_failure("bucket create holiday");
    home.cli.run(&command).assert_failure("bucket create holiday");
    home.cluster.cli(&["set", "a b/1.jpg", "picture"], 0);
    home.cli.run(&[&["mirror", "a b/"], &command[2..]].concat()).assert_failure("bucket create 'a b'");

    home.cluster.cli(&["bucket", "create", "holiday"], 0);
    eventually(LIMIT_S, "doctor names it", doctor, |text| text.contains("no mirror of holiday/,")).await;
    let mirror = home.cli.start(&command);
    home.assert_caught_up().await;
    assert!(!doctor().await.contains("no mirror"));
    stop(mirror);

    fs::remove_dir_all(&remote).unwrap();
    fs::create_dir(&remote).unwrap();
    home.cli.run_ok(&["mirror", "adopt", "away"]);
    home.assert_alert("mirror-broken", true).await;
    home.cli.run_ok(&["mirror", "check", "away", "--send"]);
    home.assert_alert("mirror-broken", false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn empty_bucket_is_no_fault_but_an_empty_folder_may_be_mistyped() {
    let home = Home::new("mirror-empty", 1).await;
    let remote = home.empty_folder();
    home.cluster.cli(&["bucket", "create", "holiday"], 0);
    for (prefix, is_named) in [("holiday/", false), ("holiday/rmoe/", true)] {
        let mirror = home.cli.start(&["mirror", prefix, "--to", remote.to_str().unwrap(), "--name", "away"]);
        assert_prints(&mirror, "sends the files now").await;
        assert_eq!(mirror.printed().concat().contains("no file is in"), is_named);
        assert_eq!(home.status()["never_matched"] == true, is_named);
        stop(mirror);
    }
}

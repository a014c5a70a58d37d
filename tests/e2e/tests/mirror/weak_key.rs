//! A mirror sends nothing with an encryption key that anybody has.

use e2e::files_below;

use super::{Home, assert_prints, stop};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn weak_key_sends_nothing_and_raises_an_alert_until_it_is_replaced() {
    let mut home = Home::new("mirror-weak", 1).await;
    let remote = home.empty_folder();
    // Without `--obscure`, nothing is left of 22 letters.
    let folder = format!("remote={}", remote.display());
    home.rclone.run_ok(&["config", "create", "secret", "crypt", &folder, "password=Xk3mP9qLw2Vt7Rz5Bn8CdF"]);
    home.store("a.jpg", 100);

    let mirror = home.mirror("secret:", &[]);
    assert_prints(&mirror, "no file is sent").await;
    home.assert_alert("mirror-broken", true).await;
    home.cli.run(&["mirror", "check", "away", "--send"]).assert_failure("weak key");
    home.cli.run(&["mirror", "adopt", "away"]).assert_failure("weak key");
    stop(mirror);
    home.cli.run_ok(&["mirror", "check", "away"]);
    home.assert_alert("replace-a-weak-key", true).await;
    assert_eq!(files_below(&remote).len(), 0);

    home.encrypt(remote.to_str().unwrap());
    let _mirror = home.mirror("secret:", &[]);
    assert_eq!(home.assert_arrives("secret:").await, ["a.jpg"]);
    home.assert_alert("mirror-broken", false).await;
}

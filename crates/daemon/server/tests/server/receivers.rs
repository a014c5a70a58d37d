//! Receivers of notifications on a running cluster, and the manual's recipe for pictures.

use std::process::Command;

use node::access::security::caller::{Caller, ProvenIdentity};
use replica::state::{ReceiverFormat, ReceiverSettings};
use storage::testing::Scratch;
use store::Error;
use trust::{Grant, Role};

use crate::cluster::{Cluster, retry};

#[tokio::test]
async fn only_administrators_see_and_change_receivers() {
    let cluster = Cluster::start().await;
    // With a delay of an hour, nothing is sent during the test.
    let settings =
        ReceiverSettings { url: "http://127.0.0.1:1/".into(), format: ReceiverFormat::Json, after_s: 3_600 };
    let (leader, followers) = cluster.roles().await;
    let (added, _) =
        retry(async || cluster.admin(followers[0]).add_receiver(settings.clone()).await).await.unwrap();

    let grant = Grant { role: Role::Write, prefix: "".into() };
    let user = cluster
        .store(leader)
        .handle(Caller { remote: None, proven: ProvenIdentity::Client { id: 1, grant } });
    assert!(matches!(user.receivers().await, Err(Error::Denied(_))));
    assert!(matches!(user.add_receiver(settings).await, Err(Error::Denied(_))));
    assert!(matches!(user.remove_receiver(added.id).await, Err(Error::Denied(_))));
    assert_eq!(retry(async || cluster.admin(followers[1]).receivers().await).await.unwrap(), [added]);
}

#[test]
fn picture_recipe_stays_within_the_limits_of_ntfy() {
    let manual = include_str!("../../../../../docs/notifications.md");
    let recipe = manual.split_once("# send-picture\n").unwrap().1.split_once("```").unwrap().0;
    let home = Scratch::create();
    let request = |bytes: u32| {
        let script =
            format!("rusty-kv() {{ head -c {bytes} /dev/zero; }}\ncurl() {{ echo \"$@\"; }}\n{recipe}");
        let mut bash = Command::new("bash");
        bash.args(["-c", &script])
            .env("HOME", &*home)
            .env("RUSTY_KV_TYPE", "put")
            .env("RUSTY_KV_KEY", "1.jpg");
        String::from_utf8(bash.output().unwrap().stdout).unwrap()
    };

    assert!(request(2_000_000).contains(" -T "));
    assert_eq!(request(1), "", "during the pause");

    let aged = Command::new("touch").args(["-d", "21 minutes ago"]).arg(home.join(".picture-sent")).status();
    assert!(aged.unwrap().success());
    assert!(request(2_000_001).contains("1.jpg is too large"));
}

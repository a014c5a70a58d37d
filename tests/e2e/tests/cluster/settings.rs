//! The cluster and its backups keep the settings that cameras rely on, such as the shared name. No test here
//! takes or probes an address.

use e2e::{Cluster, Discovery, client, eventually, expect_exit, output_text, token_in};

const LIMIT_S: u64 = 90;
const COMMAND: &str = " cluster set --shared-name cams";

/// Waits until the cluster has recorded the locally configured values of exactly this many boards.
async fn remembers(cluster: &Cluster, boards: usize) {
    let remembered = async || cluster.leader_status().await.shared.unwrap().settings.unwrap().remembered;
    eventually(LIMIT_S, "own values are recorded", remembered, |all| all.len() == boards).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "end-to-end"]
async fn own_value_outlives_its_board_and_is_not_restored() {
    let mut cluster = Cluster::new("settings-remembered", 3, Discovery::Mdns);
    for node in &mut cluster.nodes[1..] {
        node.args.push("--shared-name=cams".into());
    }
    let mut cluster = cluster.formed().await;
    remembers(&cluster, 2).await;

    let shown = cluster.cli(&["cluster", "set", "--router-id", "off"], 0);
    assert!(shown.contains("cams.local (only in the boards' files)"), "{shown}");
    assert!(shown.find(COMMAND).unwrap() < shown.find("overrides").unwrap(), "{shown}");
    assert!(!cluster.cli(&["cluster", "set", "--shared-name", "off"], 0).contains(COMMAND));
    remembers(&cluster, 2).await;

    cluster.nodes[1].kill();
    cluster.nodes[1].args.pop();
    cluster.nodes[1].start();
    remembers(&cluster, 1).await;

    cluster.nodes[2].kill();
    cluster.settled().await;
    cluster.cli(&["member", "remove", &cluster.nodes[2].name, "--yes"], 0);
    let alerts = async || output_text(&cluster.command(&["alerts"]));
    eventually(LIMIT_S, "an alert has the command", alerts, |text| text.contains(COMMAND)).await;

    let backup = cluster.path().join("backup").to_string_lossy().into_owned();
    cluster.cli(&["set", "key", "value"], 0);
    cluster.cli(&["backup", &backup], 0);
    cluster.cli(&["cluster", "set", "--shared-name", "off"], 0);
    eventually(LIMIT_S, "the alert ends", alerts, |text| !text.contains(COMMAND)).await;

    assert!(cluster.cli(&["restore", &backup], 0).contains(COMMAND));
    assert!(cluster.cli(&["cluster", "set"], 0).contains("shared name     off"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "end-to-end"]
async fn only_an_admin_changes_them() {
    let cluster = Cluster::closed_of_three("settings-roles").await;
    cluster.cli(&["cluster", "set", "--router-id", "7"], 0);
    let token = token_in(&cluster.cli(&["token", "new", "--client", "--role", "write"], 0));
    let home = cluster.path().join("writer");
    std::fs::create_dir(&home).unwrap();
    let writer = |args: &[&str]| client(&home, &[&["--addr", &cluster.addresses()], args].concat());
    expect_exit(&writer(&["login", &token]), 0);
    assert!(output_text(&writer(&["cluster", "set", "--router-id", "8"])).contains("needs the role admin"));
    assert!(expect_exit(&writer(&["cluster", "set"]), 0).contains("router id       7"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "end-to-end"]
async fn new_board_gets_them_with_a_snapshot() {
    let mut cluster = Cluster::new("settings-snapshot", 2, Discovery::Alone);
    cluster.start();
    cluster.wait_pending(1).await;

    cluster.cli(&["cluster", "set", "--shared-name", "cams.local"], 0);
    cluster.cli(&["compact", "--node", &cluster.nodes[0].name], 0);
    cluster.cli(&["member", "add", &cluster.nodes[1].name], 0);
    cluster.nodes[1].logged("a snapshot is installed", LIMIT_S).await;
    let status = cluster.statuses().await.remove(1).unwrap();
    assert_eq!(status.shared.unwrap().name, "cams");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "end-to-end"]
async fn change_without_a_quorum_is_not_executed() {
    let mut cluster = Cluster::new("settings-no-quorum", 3, Discovery::Peers).formed().await;
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let shown = async || output_text(&cluster.command(&["cluster", "set"]));
    eventually(LIMIT_S, "there is no leader", shown, |text| text.contains("may be out of date")).await;
    let args = ["--addr", &cluster.addresses(), "--timeout", "3s", "cluster", "set", "--ftp", "off"];
    expect_exit(&client(cluster.path(), &args), 3);
}

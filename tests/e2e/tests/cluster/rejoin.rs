//! `cluster join` takes over the old boards after a recovery, with their large files, and only when that is confirmed.

use e2e::{Cluster, Discovery, Node, Noise, eventually, expect_exit, token_in};
use proto::v1::{LeaveClusterRequest, trust_client::TrustClient};
use rustix::process::Signal;

const LIMIT_S: u64 = 60;
const PICTURE_BYTES: u64 = 200_000;

fn run(node: &Node, args: &[&str], code: i32) -> String {
    expect_exit(&node.local_cli(&[&["--timeout", "60s"], args].concat()), code)
}

async fn until_it_succeeds(node: &Node, args: &[&str]) {
    let attempt = async || node.local_cli(args);
    eventually(LIMIT_S, &args.join(" "), attempt, |output| output.status.success()).await;
}

/// Stores a picture through this board, and returns its hash.
fn store(cluster: &Cluster, board: usize, key: &str, seed: u64) -> [u8; 32] {
    let file = cluster.path().join("picture");
    std::fs::write(&file, Noise::new(seed, PICTURE_BYTES).into_bytes()).unwrap();
    run(&cluster.nodes[board], &["upload", key, file.to_str().unwrap()], 0);
    Noise::new(seed, PICTURE_BYTES).hash()
}

/// Does what `cluster join --yes NAME` does before it is interrupted: it confirms, but does not join.
async fn leave(node: &Node, token: &str, address: String, name: &str) {
    let mut trust = TrustClient::new(client::admission::local(&node.socket()).await.unwrap());
    let request = LeaveClusterRequest { token: token.into(), addresses: vec![address], ..Default::default() };
    let preview = trust.leave_cluster(request.clone()).await.unwrap().into_inner();

    let [own_id, target_id] = [preview.own, preview.target].map(|cluster| cluster.unwrap().cluster_id);
    let confirmed = |name: &str, confirmed_target_id| LeaveClusterRequest {
        confirmed_name: name.into(),
        confirmed_target_id,
        ..request.clone()
    };
    trust.leave_cluster(confirmed("another", target_id.clone())).await.unwrap_err();
    trust.leave_cluster(confirmed(name, own_id)).await.unwrap_err();
    trust.leave_cluster(confirmed(name, target_id)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn old_boards_join_the_recovered_cluster() {
    // The old boards would not survive an election.
    let mut cluster = Cluster::new("rejoin", 3, Discovery::Mdns).with_slow_timing().closed().await;
    let name = cluster.name().to_owned();
    let lacked = store(&cluster, 0, "lacked", 1);
    cluster.converged().await;
    cluster.blobs_replicated(LIMIT_S).await;

    // The survivor lacks a picture. The other two go on as a second cluster, and store another.
    let survivor = &mut cluster.nodes[0];
    survivor.stop(Signal::TERM);
    std::fs::remove_file(survivor.blob_file(&lacked)).unwrap();
    let data = survivor.data_dir().display().to_string();
    survivor.start_with(
        &["--data-dir", &data, "--cluster", &name, "--recover-accept-loss", &name].map(String::from),
    );
    assert!(survivor.wait_for_end(LIMIT_S).success());
    survivor.start();
    until_it_succeeds(&cluster.nodes[0], &["wait", "--ready"]).await;
    until_it_succeeds(&cluster.nodes[1], &["wait", "--ready"]).await;
    store(&cluster, 1, "only-old", 2);

    let [recovered, first, second] = &cluster.nodes[..] else { panic!("there are three boards") };
    let token = token_in(&run(recovered, &["token", "new"], 0));
    let address = recovered.address();
    let join = ["--addr", &address, "cluster", "join", &token];

    // Nothing happens in the wrong direction, with a token that no leader accepts, or without the name.
    let old_token = token_in(&run(first, &["token", "new"], 0));
    let backwards = ["--addr", &first.address(), "cluster", "join", &old_token, "--yes", &name];
    assert!(run(recovered, &backwards, 5).contains("only voter"));
    let revoked = token_in(&run(recovered, &["token", "new"], 0));
    let id = hex::encode(revoked.parse::<trust::Token>().unwrap().id);
    run(recovered, &["token", "revoke", &id], 0);
    let refused = run(first, &["--addr", &address, "cluster", "join", &revoked, "--yes", &name], 5);
    assert!(refused.contains("must accept the token"), "{refused}");
    let preview = run(first, &join, 5);
    for part in ["with 2 keys", "with 1 key and", &second.name, "erased", "backup --stale", "--yes"] {
        assert!(preview.contains(part), "{part}: {preview}");
    }
    run(first, &[&join[..], &["--yes", "another"]].concat(), 2);
    assert!(cluster.nodes.iter().all(|node| node.set_aside() == 0));
    run(first, &["stat", "only-old"], 0);

    run(first, &[&join[..], &["--yes", &name]].concat(), 0);
    assert!(run(first, &join, 0).contains("already"));

    // The second board is interrupted after it has left, and loses its power too. Its data can still be recovered.
    leave(second, &token, address.clone(), &name).await;
    cluster.nodes[2].kill();
    cluster.nodes[2].start();
    cluster.nodes[2].logged("has left its cluster", LIMIT_S).await;
    cluster.nodes[2].stop(Signal::TERM);
    let data = cluster.nodes[2].data_dir().display().to_string();
    cluster.nodes[2].start_with(&["--data-dir", &data, "--describe-data"].map(String::from));
    assert!(cluster.nodes[2].wait_for_end(LIMIT_S).success());
    assert!(cluster.nodes[2].log_text().contains("are taken back"), "{}", cluster.nodes[2].log_text());
    cluster.nodes[2].start();
    until_it_succeeds(&cluster.nodes[2], &join).await;

    let members = async || run(&cluster.nodes[0], &["member", "list"], 0);
    eventually(LIMIT_S, "all three vote", members, |list| list.matches(" voter").count() == 3).await;
    let has_picture = async || cluster.nodes[0].blob_file(&lacked).exists();
    eventually(LIMIT_S, "the survivor has the picture that it lacked", has_picture, |has| *has).await;
    assert_eq!(run(&cluster.nodes[2], &["list"], 0), "lacked\n");
    assert!(cluster.nodes.iter().all(|node| node.count_logged("the disk has lost data") == 0));
    cluster.assert_no_panics();
}

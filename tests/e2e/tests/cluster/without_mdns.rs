//! Members that do not know each other's address, in a network without mDNS. They learn it from a third, so that
//! they can go on without that one.

use e2e::{Cluster, Discovery, eventually, free_ports, token_in};

const LIMIT_S: u64 = 30;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn two_boards_with_new_addresses_outlive_the_third() {
    let mut cluster = Cluster::closed_of_three("without-mdns-moved").await;
    for node in &cluster.nodes[1..] {
        let saved = async || std::fs::read_to_string(node.data_dir().join("peers.toml")).unwrap_or_default();
        let first = cluster.nodes[0].address();
        eventually(LIMIT_S, "the first node's address is saved", saved, |text| text.contains(&first)).await;
    }

    cluster.set("RUSTY_KV_NETWORK_MDNS", "false");
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    [cluster.nodes[1].port, cluster.nodes[2].port] = free_ports();
    cluster.start();

    outlive_the_first(cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn two_boards_that_join_at_once_outlive_the_first() {
    let mut cluster = Cluster::new("without-mdns-join", 3, Discovery::Mdns);
    // The nodes form no cluster by themselves.
    let args = ["--cluster", cluster.name()].map(String::from);
    for node in &mut cluster.nodes {
        node.args = args.to_vec();
    }
    cluster.set("RUSTY_KV_NETWORK_MDNS", "false");
    cluster.start();

    let token = token_in(&run_on(&cluster, 0, &["cluster", "create"]).await);
    let join = ["cluster", "join", &token, "--addr", &cluster.nodes[0].address()];
    for node in &cluster.nodes[1..] {
        eventually(LIMIT_S, "the node is up", async || node.socket().exists(), |is_up| *is_up).await;
    }
    let outputs = std::thread::scope(|scope| {
        let joins =
            [1, 2].map(|index| &cluster.nodes[index]).map(|node| scope.spawn(|| node.local_cli(&join)));
        joins.map(|join| join.join().unwrap())
    });
    // A join is refused while another membership change is in progress.
    for (index, _) in (1..).zip(outputs).filter(|(_, output)| !output.status.success()) {
        run_on(&cluster, index, &join).await;
    }

    outlive_the_first(cluster).await;
}

/// Waits until the second and the third node have found each other, kills the first, and writes.
async fn outlive_the_first(mut cluster: Cluster) {
    for (node, other) in [(1, 2), (2, 1)] {
        let stream_up = format!("address={}", cluster.nodes[other].address());
        let has_stream = async || {
            let log = cluster.nodes[node].log_text();
            log.lines().any(|line| line.contains("stream to a peer is up") && line.ends_with(&stream_up))
        };
        eventually(LIMIT_S, "the two have found each other", has_stream, |has_stream| *has_stream).await;
    }
    run_on(&cluster, 0, &["wait", "--healthy"]).await;

    cluster.nodes[0].kill();
    run_on(&cluster, 1, &["set", "key", "value"]).await;
    assert_eq!(run_on(&cluster, 2, &["get", "key"]).await.trim(), "value");
    cluster.assert_no_panics();
}

/// Repeats a command on a node's board until it succeeds, and returns its output.
async fn run_on(cluster: &Cluster, index: usize, args: &[&str]) -> String {
    let run = async || cluster.nodes[index].local_cli(args);
    let output = eventually(LIMIT_S, args[0], run, |output| output.status.success()).await;
    String::from_utf8(output.stdout).unwrap()
}

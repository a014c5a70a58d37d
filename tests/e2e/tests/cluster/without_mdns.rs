//! Members that do not know each other's address, in a network without mDNS. They learn it from a third, so that
//! they can go on without that one.

use std::net::TcpListener;

use e2e::{Cluster, Discovery, eventually, free_ports, token_in};

use super::fake_peer::FakePeer;

const LIMIT_S: u64 = 30;
/// The number of addresses that a node takes from one answer.
const NAMED_ADDRESSES_MAX: usize = 64;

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
    cluster.wait_until_up(1).await;
    cluster.wait_until_up(2).await;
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn addresses_beyond_the_limit_of_an_answer_are_ignored() {
    let mut cluster = Cluster::of_three("without-mdns-limit").await;
    let leader = cluster.settled().await;
    let follower = cluster.followers(leader)[0];

    let listeners: [_; NAMED_ADDRESSES_MAX + 1] = std::array::from_fn(|_| {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        listener
    });
    let mut peer = FakePeer::instead_of(&mut cluster, follower).await;
    peer.member_addresses = listeners.iter().map(|named| named.local_addr().unwrap().to_string()).collect();
    let _serving = peer.serve(&cluster.nodes[follower].address());

    // The stand-in is silent, so the search goes on. By its second round, the first has reached every address.
    let (beyond, within) = listeners.split_last().unwrap();
    for listener in within.iter().chain(within) {
        let is_probed = async || listener.accept().is_ok();
        eventually(LIMIT_S, "a named address is probed", is_probed, |is_probed| *is_probed).await;
    }
    assert!(beyond.accept().is_err());
    cluster.assert_no_panics();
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

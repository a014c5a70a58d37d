//! Large requests wait for their turn at the node's memory budget, without delaying other requests.

use std::time::Duration;

use client::Source;
use e2e::http2::{DATA, END_HEADERS, HEADERS, Http2Connection, PING, frame, headers};
use e2e::{Cluster, Discovery, Noise, SlowSync, is_overloaded, large_transactions, within};
use tokio::time::timeout;

/// The size of a burst. Together, these transactions exceed the bytes that a leader leaves uncommitted, and
/// fill the queues of two connections.
const TRANSACTIONS: usize = 32;
/// A flush of the database takes about 40 syncs, and writes wait for it. That must stay below their timeout.
const SYNC_MS: u64 = 150;
const STALLED_BYTES: u32 = 1 << 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_burst_of_transactions_waits_for_a_slow_disk() {
    let mut cluster = Cluster::new("large-burst", 1, Discovery::Alone).with_slow_timing();
    let slow = SlowSync::new(cluster.path(), SYNC_MS);
    cluster.nodes[0].env.extend(slow.env());
    let cluster = cluster.formed().await;
    let address = cluster.nodes[0].address();

    slow.begin();
    let errors = within(120, "all are answered", large_transactions(&address, TRANSACTIONS, 2)).await;
    assert!(errors.is_empty(), "{errors:?}");

    // The same burst does not fit into the queue of a single connection.
    let errors = within(120, "all are answered", large_transactions(&address, TRANSACTIONS, 1)).await;
    assert!(!errors.is_empty() && errors.iter().all(is_overloaded), "{errors:?}");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stalled_transactions_block_neither_cameras_nor_peers() {
    let cluster = Cluster::new("large-stalled", 3, Discovery::Peers).with_slow_timing().formed().await;
    let leader = cluster.settled().await;
    let address = cluster.nodes[leader].address();

    let _first = stall(&address).await;
    let errors = within(15, "one client cannot take all turns", large_transactions(&address, 1, 1)).await;
    assert!(errors.is_empty(), "{errors:?}");

    let second = stall(&address).await;
    cluster.kv(leader).set(b"small", vec![7; 64 << 10]).await.expect("a small picture needs no turn");
    let mut waiting = Box::pin(large_transactions(&address, 1, 1));
    assert!(timeout(Duration::from_secs(2), &mut waiting).await.is_err(), "all turns are taken");
    let client = cluster.client(Duration::from_secs(10)).await;
    let picture = Source::Bytes(Noise::new(2, 1 << 20).into_bytes());
    client.put(b"picture", picture, None, &mut |_, _| {}).await.expect("a large picture needs no turn");

    drop(second);
    let errors = within(15, "a closed connection frees its turns", waiting).await;
    assert!(errors.is_empty(), "{errors:?}");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn many_refusals_do_not_end_the_connection() {
    let cluster = Cluster::new("large-refused", 1, Discovery::Alone).with_slow_timing().formed().await;
    let address = cluster.nodes[0].address();
    let errors = within(300, "all are answered", large_transactions(&address, 250, 1)).await;
    assert!(!errors.is_empty(), "the queue never filled");
    // Refused requests must not use up the memory that uploads need. That would cause a different error.
    let failure = errors.iter().find(|error| !error.message().contains("too many large requests"));
    assert!(failure.is_none(), "{failure:?}");
}

/// Opens a connection that begins many transactions, and sends only their length prefixes.
async fn stall(address: &str) -> Http2Connection {
    let mut frames = Http2Connection::open(address).await.unwrap();
    let head = headers("/rustykv.v1.Keys/Transact", None);
    let prefix = [&[0][..], &STALLED_BYTES.to_be_bytes()].concat();
    for stream in (1..).step_by(2).take(TRANSACTIONS) {
        frames
            .send(&[frame(HEADERS, END_HEADERS, stream, &head), frame(DATA, 0, stream, &prefix)])
            .await
            .unwrap();
    }

    frames.send(&[frame(PING, 0, 0, b"12345678")]).await.unwrap();
    frames.next_of(&[PING]).await.expect("the node has read them");
    frames
}

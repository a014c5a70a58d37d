//! Keys with a time to live: none expires early, and all nodes delete each at the same log index, whatever
//! happens to the boards meanwhile.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::watch::{Cause, Watched, What};
use client::{Client, Kind, Source, Transacted, Value};
use e2e::{Cluster, Discovery, eventually, within};
use rustix::process::Signal;

use super::{LIMIT_S, TIMEOUT, ready_client, restart_leader};

/// The maximum delay of an expiry while there is a leader. Most of it allows for a busy machine.
const LATE: Duration = Duration::from_secs(5);
/// The delay that a restart of all boards and an election may add to an expiry.
const LOST_MAX: Duration = Duration::from_secs(90);
const IDLE: Duration = Duration::from_secs(8);
const STATUS_LAG_MAX: Duration = Duration::from_millis(500);

/// Writes a key with a time to live. Returns the key, the time just before the write, and the time to live.
async fn set(client: &Client, key: &str, seconds: u64) -> (String, Instant, Duration) {
    // The earliest time at which the key can have been written.
    let (begun, ttl) = (Instant::now(), Duration::from_secs(seconds));
    let done = client.put_for(key.as_bytes(), Source::Bytes(Bytes::from_static(b"1")), None, ttl).await;
    assert!(matches!(done, Ok(Transacted::Done { .. })), "{done:?}");
    (key.into(), begun, ttl)
}

/// Watches until `keys` keys have expired. Returns the revision at which each expired, and when that was
/// seen.
async fn ends(client: Client, begin: u64, keys: usize) -> BTreeMap<String, (u64, Instant)> {
    let mut watch = client.watch(b"short/", Some(begin));
    let mut ends = BTreeMap::new();
    while ends.len() < keys {
        let changes = match watch.next().await {
            Ok(Watched::Changes(changes)) => changes,
            Err(error) if error.kind == Kind::NotExecuted => continue,
            other => panic!("{other:?}"),
        };
        for change in changes.into_iter().filter(|change| !matches!(change.what, What::Put { .. })) {
            assert_eq!(change.what, What::Deleted(Cause::Expired));
            let key = String::from_utf8(change.key.into()).expect("it is text");
            ends.insert(key, (change.revision, Instant::now()));
        }
    }
    ends
}

async fn is_there(client: &Client, key: &str) -> bool {
    client.get(key.as_bytes()).await.expect("the cluster is there").is_some()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn keys_never_expire_early() {
    const KEYS: usize = 24;
    let mut cluster = Cluster::of_three("expiry").await;
    let client = ready_client(&cluster).await;
    let Some(Value::Inline(first, _)) = client.get(b"first").await.unwrap() else { panic!("just written") };
    let mut watchers = Vec::new();
    for node in 0..3 {
        let client = cluster.client_at_node(node, TIMEOUT).await;
        watchers.push(tokio::spawn(ends(client, first.modify_revision, KEYS)));
    }

    let mut written = Vec::new();
    for number in 0..KEYS {
        written.push(set(&client, &format!("short/{number}"), 1 + number as u64 % 12).await);
        tokio::time::sleep(Duration::from_millis(300)).await;
        if number == KEYS / 2 {
            restart_leader(&mut cluster).await;
        }
    }

    let mut seen = Vec::new();
    for watcher in watchers {
        seen.push(within(LIMIT_S, "a watcher sees all keys end", watcher).await.unwrap());
    }

    let mut latest = Duration::ZERO;
    for (key, begun, ttl) in &written {
        let ends: Vec<(u64, Instant)> = seen.iter().map(|ends| ends[key]).collect();
        assert!(ends.iter().all(|(revision, _)| *revision == ends[0].0), "{key} ended at {ends:?}");
        let age = ends.iter().map(|(_, seen)| *seen).min().expect("three have seen it") - *begun;
        assert!(age >= *ttl, "{key} ended after {age:?} instead of {ttl:?}");
        latest = latest.max(age - *ttl);
    }
    println!("the last key ended {latest:?} after its time, with an election in between");

    // The time during which all boards are off is unknown, so it does not count.
    let (key, begun, ttl) = set(&client, "short/restart", 20).await;
    let permanent = set(&client, "short/permanent", 20).await.0;
    client.set(permanent.as_bytes(), "2", None).await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;

    for node in &mut cluster.nodes {
        assert!(node.stop(Signal::TERM).status.success(), "{} did not end well", node.name);
    }
    tokio::time::sleep(Duration::from_secs(20)).await;
    cluster.start();
    cluster.settled().await;

    assert!(is_there(&client, &key).await, "it ended while all boards were off");
    while is_there(&client, &key).await {
        assert!(begun.elapsed() < ttl + LOST_MAX, "it does not end");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    println!("with a restart of all boards, a key ended {:?} after its time", begun.elapsed() - ttl);

    // Without a change of leader, a key expires at most `LATE` after its time.
    let (key, begun, ttl) = set(&client, "short/last", 4).await;
    while is_there(&client, &key).await {
        assert!(begun.elapsed() < ttl + LATE, "it ends too late");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let age = begun.elapsed();
    println!("under one leader, a key ended {:?} after its time", age - ttl);
    assert!(age >= ttl, "{age:?}");
    assert!(is_there(&client, &permanent).await, "a value without a time to live replaced it");
    cluster.converged().await;

    // An idle cluster writes nothing to its log. Repeat the check if the term has changed: a busy machine may
    // cause an election, and a new leader writes an entry.
    let last = || async {
        let leader = cluster.leader_status().await;
        (leader.term, leader.last_index)
    };
    loop {
        // The status is that of the latest tick, which may be older than the entry that ended the key.
        tokio::time::sleep(STATUS_LAG_MAX).await;
        let before = last().await;
        tokio::time::sleep(IDLE).await;
        let after = last().await;
        if after.0 == before.0 {
            assert_eq!(after.1, before.1, "an idle cluster writes to its log");
            break;
        }
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cli_sets_and_copies_ttl() {
    let cluster = Cluster::new("expiry-commands", 1, Discovery::Alone).formed().await;
    let client = ready_client(&cluster).await;
    cluster.cli(&["bucket", "create", "cams"], 0);

    let large = cluster.path().join("large");
    std::fs::write(&large, vec![7; 65_537]).unwrap();
    let refused = cluster.cli(&["set", "a", "--file", large.to_str().unwrap(), "--ttl", "3s"], 5);
    assert!(refused.contains("with a time to live, it must have at most 64 KiB"), "{refused}");
    assert!(cluster.cli(&["set", "a", "1", "--ttl", "30"], 2).contains("unit"));

    let output = cluster.cli(&["-o", "json", "set", "a", "1", "--ttl", "10s", "--if-absent"], 0);
    assert!(output.contains(r#""key":"a","result":"done","create_revision":"#), "{output}");
    let output = cluster.cli(&["set", "a", "2", "--ttl", "10s", "--if-absent"], 1);
    assert!(output.contains("a is left as it is: the key has revision"), "{output}");

    cluster.cli(&["copy", "a", "b"], 0);
    cluster.cli(&["copy", "a", "cams/c"], 0);
    cluster.cli(&["set", "kept", "1", "--ttl", "10s"], 0);
    cluster.cli(&["set", "kept", "2"], 0);

    let copies = ["a", "b", "cams/c"];
    for key in copies {
        assert!(is_there(&client, key).await, "{key} is gone early");
    }
    for key in copies {
        eventually(LIMIT_S, "it ends", || is_there(&client, key), |there| !there).await;
    }
    assert!(is_there(&client, "kept").await);
    cluster.assert_no_panics();
}

//! A time to live works at a follower, and begins when a leader accepts the write.

use std::time::{Duration, Instant};

use e2e::{Cluster, Discovery, Kv, eventually, within};
use proto::v1::{self, WriteResult};
use rustix::process::Signal;
use tokio::time::sleep;

use super::transact;

/// Long enough that a busy machine can still copy the key.
const TTL: Duration = Duration::from_secs(4);
/// Keeps the expiry clock running throughout a test.
const LONG_TTL_S: u64 = 600;

/// Returns the earliest time at which the key was seen to be gone.
async fn expiry_of(kv: &Kv, key: &str) -> Instant {
    let read = || kv.get(key.as_bytes());
    eventually(20, "the key expires", read, |value| matches!(value, Ok(None))).await.unwrap();
    Instant::now()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn key_and_its_copies_expire() {
    let cluster = Cluster::new("relay-ttl", 3, Discovery::Peers).with_slow_timing().formed().await;
    cluster.bucket("docs").await;
    let follower = cluster.kv(cluster.followers(cluster.settled().await)[0]);
    transact(&follower, "lasting", LONG_TTL_S).await.unwrap();

    let begun = Instant::now();
    let revision = transact(&follower, "source", TTL.as_secs()).await.unwrap();
    // A copy into a bucket is another kind of log entry.
    for to in ["copy", "docs/copy"] {
        let copy = v1::CopyRequest { from: "source".into(), revision, to: to.into(), ..Default::default() };
        assert_eq!(follower.service().copy(copy).await.unwrap().into_inner().result(), WriteResult::Done);
    }

    let lifetime = async |key| expiry_of(&follower, key).await - begun;
    let lifetimes: [Duration; 3] =
        tokio::join!(lifetime("source"), lifetime("copy"), lifetime("docs/copy")).into();
    assert!(lifetimes.iter().all(|lifetime| *lifetime >= TTL), "{lifetimes:?}");
    assert!(follower.get(b"lasting").await.unwrap().is_some());
    cluster.converged().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn waiting_for_a_leader_does_not_shorten_a_time_to_live() {
    let cluster = Cluster::of_three("relay-late-ttl").await;
    cluster.cli(&["set", "lasting", "1", "--ttl", &format!("{LONG_TTL_S}s")], 0);
    let index = cluster.followers(cluster.settled().await)[0];
    let follower = cluster.kv(index);

    // Suspend the other nodes. Unlike a restart, this lets their expiry clocks run on.
    let signal_others =
        |signal| cluster.followers(index).into_iter().for_each(|other| cluster.nodes[other].signal(signal));
    signal_others(Signal::STOP);
    let leader_id = async || follower.status().await.ok().map(|status| status.leader_id);
    eventually(20, "it has no leader", leader_id, |id| *id == Some(0)).await;

    let resume = async {
        sleep(TTL + Duration::from_secs(1)).await;
        let resumed = Instant::now();
        signal_others(Signal::CONT);
        resumed
    };
    let write = within(20, "the write ends", transact(&follower, "late", TTL.as_secs()));
    let (written, resumed) = tokio::join!(write, resume);
    written.unwrap();

    let lifetime = expiry_of(&follower, "late").await - resumed;
    assert!(lifetime >= TTL, "{lifetime:?}");
}

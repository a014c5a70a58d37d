//! Without a quorum, each call on a stream fails with its true outcome, and the stream goes on afterwards.

use e2e::Cluster;
use e2e::calls::{Calls, get, set};
use proto::v1::call_response::Answer;
use proto::v1::{Outcome, Reason};
use rustix::process::Signal;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn calls_without_quorum() {
    let cluster = Cluster::of_three("bad-confirm").await;
    let leader = cluster.settled().await;
    let kv = cluster.kv(leader);
    kv.set(b"key", "value").await.unwrap();
    let mut calls = Calls::open(&kv).await.unwrap();
    calls.send(0, Some(get(b"key"))).await.unwrap();
    calls.next().await.unwrap().1.unwrap();

    let signal_followers =
        |signal| cluster.followers(leader).iter().for_each(|index| cluster.nodes[*index].signal(signal));
    signal_followers(Signal::STOP);

    calls.send(1, Some(set(b"key", "other"))).await.unwrap();
    calls.send(2, Some(get(b"key"))).await.unwrap();
    // The read times out first.
    let (tag, answer) = calls.next().await.unwrap();
    let failure = answer.expect_err("there is no quorum");
    assert_eq!((tag, failure.outcome), (2, Outcome::NotExecuted), "{}", failure.message);
    let (tag, answer) = calls.next().await.unwrap();
    let failure = answer.expect_err("there is no quorum");
    assert_eq!(
        (tag, failure.outcome, failure.reason),
        (1, Outcome::Unknown, Reason::TimedOut),
        "{}",
        failure.message
    );

    // The late replies are discarded, and the stream continues.
    signal_followers(Signal::CONT);
    cluster.settled().await;
    calls.send(3, Some(get(b"key"))).await.unwrap();
    let (tag, answer) = calls.next().await.unwrap();
    let Ok(Answer::Get(found)) = answer else { panic!("{answer:?}") };
    assert!(tag == 3 && (found.value == "value" || found.value == "other"), "{found:?}");
    cluster.converged().await;
    cluster.assert_no_panics();
}

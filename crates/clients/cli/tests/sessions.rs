//! Each write takes effect once, however often it is sent, and the client never claims more than is known.
//!
//! The tests compare the *stamps* that a node receives with the writes: (session id, index at which the
//! session was opened, serial number). A retry must repeat its stamp.

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use crate::common::fake::{Fake, Order, expired, not_executed, redirect, refusal};
use crate::common::timing::{growing_timeouts, open_connections};
use crate::common::until;
use client::{Client, Condition, Deleted, Kind, Options, Reason, Source, Targets, Written, parse_peers};
use proto::v1::Outcome;

const TIMEOUT: Duration = Duration::from_secs(60);

async fn client(nodes: &[&Fake], timeout: Duration) -> Client {
    let addresses: Vec<&str> = nodes.iter().map(|node| node.addr.as_str()).collect();
    let options = Options { timeout, ..Options::default() };
    Client::connect(Targets::Given(parse_peers(&addresses.join(",")).unwrap()), options).await.unwrap()
}

/// Returns an order to answer that the outcome of a write is unknown.
fn in_doubt() -> Order {
    Order::Answer(refusal(Outcome::Unknown, Reason::TimedOut, ""))
}

/// Returns the revision of a write, and panics unless the write was done.
#[track_caller]
fn revision(written: Result<Written, client::Error>) -> u64 {
    let Ok(Written::Done(meta)) = written else { panic!("{written:?}") };
    meta.modify_revision
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_whose_answer_is_lost_takes_effect_once_and_is_answered_as_the_first_time() {
    let node = Fake::start();
    let client = client(&[&node], TIMEOUT).await;

    node.order([Order::LoseAnswer, Order::LoseAnswer]);
    assert_eq!(revision(client.set(b"k", "v", Some(Condition::Absent)).await), 1, "the key was absent");
    node.order([Order::LoseAnswer]);
    assert_eq!(client.delete(b"k", None).await.unwrap(), Deleted::Done, "there was such a key");

    let stamps = node.stamps();
    let set = stamps[0];
    let delete = (set.0, set.1, 2);
    node.assert_attempts(&stamps, &[set, set, set, delete, delete]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_whose_answer_is_lost_takes_effect_once() {
    let node = Fake::start();
    let client = client(&[&node], TIMEOUT).await;
    node.order([Order::LoseAnswer]);
    let source = Source::Bytes(vec![7; 1_000_000].into());
    assert_eq!(revision(client.put(b"k", source, Some(Condition::Absent), &mut |_, _| {}).await), 1);
    let stamps = node.stamps();
    node.assert_attempts(&stamps, &[stamps[0]; 2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_one_after_the_other_share_a_session_with_rising_numbers() {
    let node = Fake::start();
    node.state.identity.lock().unwrap().applied_index = 42;
    let client = client(&[&node], TIMEOUT).await;

    for _ in 0..2 {
        client.set(b"k", "v", None).await.unwrap();
        client.delete(b"k", None).await.unwrap();
    }
    client.put(b"k", Source::Bytes(vec![7; 100_000].into()), None, &mut |_, _| {}).await.unwrap();

    let stamps = node.stamps();
    let session = stamps[0].0;
    node.assert_attempts(&stamps, &[1, 2, 3, 4, 5].map(|serial| (session, 42, serial)));
}

/// Runs on one thread, so that no write can finish within its first poll.
#[tokio::test]
async fn writes_at_the_same_time_have_different_sessions_and_one_given_up_keeps_its_own() {
    let node = Fake::start();
    let client = client(&[&node], TIMEOUT).await;

    // The first write hangs, and is given up at the end of the block.
    node.order([Order::Hang]);
    {
        let mut slow = pin!(client.set(b"slow", "v", None));
        let hangs = async {
            while node.stamps().is_empty() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            _ = &mut slow => panic!("it hangs"),
            () = hangs => {}
        }
        client.set(b"k", "v", None).await.unwrap();
    }

    client.set(b"k", "w", None).await.unwrap();
    let mut meanwhile = pin!(client.set(b"k", "x", None));
    let first_poll = std::future::poll_fn(|cx| std::task::Poll::Ready(meanwhile.as_mut().poll(cx))).await;
    assert!(first_poll.is_pending());
    client.set(b"k", "y", None).await.unwrap();
    meanwhile.await.unwrap();

    let stamps = node.distinct_stamps();
    let (slow, quick) = (stamps[0].0, stamps[1].0);
    assert_ne!(slow, quick);
    assert_eq!((stamps[2].0, stamps[2].2), (quick, 2));
    assert!(stamps[1..].iter().all(|stamp| stamp.0 != slow), "what became of its write is not known");
    assert_ne!(stamps[3].0, stamps[4].0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_session_is_replaced() {
    let node = Fake::start();
    let client = client(&[&node], TIMEOUT).await;
    client.set(b"k", "v", None).await.unwrap();

    node.order([not_executed(Reason::NoLeader), expired(50)]);
    client.set(b"k", "w", None).await.unwrap();
    client.set(b"k", "x", None).await.unwrap();
    assert_eq!(node.value(b"k").unwrap(), b"x");

    let stamps = node.stamps();
    let (old, new) = (stamps[0].0, node.distinct_stamps()[2].0);
    assert_ne!(old, new);
    node.assert_attempts(&stamps, &[(old, 0, 1), (old, 0, 2), (old, 0, 2), (new, 50, 1), (new, 50, 2)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_session_leaves_outcome_unknown() {
    let node = Fake::start();
    let client = client(&[&node], TIMEOUT).await;
    for doubt in [Order::LoseAnswer, in_doubt()] {
        node.order([doubt, expired(50)]);
        let before = node.stamps().len();
        assert_eq!(client.set(b"k", "v", None).await.unwrap_err().kind, Kind::Unknown);
        assert_eq!(node.stamps().len() - before, 2, "a new session might write it twice");
    }

    client.set(b"k", "w", None).await.unwrap();
    let stamps = node.stamps();
    assert!(
        stamps[..4].iter().all(|stamp| stamp.0 != stamps[4].0),
        "sessions in doubt are not used again: {stamps:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_an_attempt_in_doubt_no_refusal_makes_it_not_executed() {
    for refused in [Reason::NoLeader, Reason::NoRoom] {
        for timeout in growing_timeouts(Duration::from_secs(3)) {
            let node = Fake::start();
            let client = client(&[&node], timeout).await;
            node.order([in_doubt()]);
            node.order((0..1_000).map(|_| not_executed(refused)));
            let error = client.set(b"k", "v", None).await.unwrap_err();

            if node.stamps().len() > 2 {
                assert_eq!(error.kind, Kind::Unknown, "{refused:?}");
                assert_eq!(node.distinct_stamps().len(), 1);
                break;
            }
        }
    }

    let node = Fake::start();
    let client = client(&[&node], TIMEOUT).await;
    node.order([in_doubt(), Order::Answer(refusal(Outcome::Rejected, Reason::Malformed, ""))]);
    assert_eq!(client.set(b"k", "v", None).await.unwrap_err().kind, Kind::Unknown);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_refused_before_it_is_done_leaves_no_doubt() {
    let (node, leader) = (Fake::start(), Fake::start());
    let client = client(&[&node], TIMEOUT).await;
    node.order([not_executed(Reason::Overloaded), redirect(&leader)]);
    leader.order([not_executed(Reason::LeaderChanged)]);
    client.set(b"k", "v", None).await.unwrap();
    let (at_node, at_leader) = (node.stamps(), leader.stamps());
    assert!(at_node.iter().chain(&at_leader).all(|stamp| *stamp == at_node[0]), "{at_node:?} {at_leader:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_cut_off_does_not_keep_a_write_until_the_deadline() {
    let (cut_off, new) = (Fake::start(), Fake::start());
    let client = client(&[&cut_off, &new], TIMEOUT).await;
    open_connections(&client, 2).await;
    cut_off.order([Order::Hang]);
    let begun = std::time::Instant::now();
    client.set(b"k", "v", None).await.unwrap();
    assert!(begun.elapsed() < TIMEOUT / 2);
    assert_eq!(new.value(b"k").unwrap(), b"v");
    assert_eq!(cut_off.distinct_stamps(), new.distinct_stamps());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_in_doubt_is_never_put_to_another_cluster() {
    for timeout in growing_timeouts(Duration::from_secs(3)) {
        let (mut node, foreign) = (Fake::start(), Fake::start());
        foreign.state.identity.lock().unwrap().cluster_id = vec![0xcd; 16].into();
        let client = client(&[&node, &foreign], timeout).await;

        node.order((0..100).map(|_| Order::Hang));
        let write = tokio::spawn(async move { client.set(b"k", "v", None).await });
        until("the write arrives or ends", || !node.calls().is_empty() || write.is_finished());
        node.kill();

        if !node.calls().is_empty() {
            assert_eq!(write.await.unwrap().unwrap_err().kind, Kind::Unknown);
            assert!(foreign.stamps().is_empty());
            break;
        }
    }
}

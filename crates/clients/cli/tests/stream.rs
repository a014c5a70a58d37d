//! The library's stream of calls against a node that misbehaves: each caller gets its own answer or a
//! truthful error.

use std::pin::pin;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use crate::common::fake::{Fake, Order};
use crate::common::timing::{growing_timeouts, open_connections};
use client::{Client, Deleted, Kind, Options, Targets, Value, Written, parse_peers};
use prost::bytes::Bytes;
use tokio::task::JoinSet;

const TIMEOUT: Duration = Duration::from_secs(60);

async fn client(nodes: &[&Fake], options: Options) -> Client {
    let addresses: Vec<&str> = nodes.iter().map(|node| node.addr.as_str()).collect();
    Client::connect(Targets::Given(parse_peers(&addresses.join(",")).unwrap()), options).await.unwrap()
}

fn options(timeout: Duration) -> Options {
    Options { timeout, ..Options::default() }
}

/// Returns the bytes of a small value, and panics if the value is missing or needs a download.
#[track_caller]
fn inline_bytes(value: Option<Value>) -> Vec<u8> {
    let Some(Value::Inline(_, bytes)) = value else { panic!("{value:?}") };
    bytes.to_vec()
}

/// Polls until `condition` holds. Panics with `what` after about a minute.
async fn eventually(what: &str, condition: impl Fn() -> bool) {
    for _ in 0..6_000 {
        if condition() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("{what}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_clones_share_one_stream_and_each_call_gets_its_own_answer() {
    let node = Fake::start();
    let client = client(&[&node], options(TIMEOUT)).await;

    let mut calls = JoinSet::new();
    for number in 0..500_u32 {
        let client = client.clone();
        calls.spawn(async move {
            let key = number.to_be_bytes();
            let Written::Done(meta) = client.set(&key, number.to_string(), None).await.unwrap() else {
                panic!("no condition")
            };
            assert_eq!(meta.size, number.to_string().len() as u64);
            assert_eq!(inline_bytes(client.get(&key).await.unwrap()), number.to_string().into_bytes());
        });
    }
    calls.join_all().await;

    node.assert_streams_opened(1);
    assert_eq!(node.distinct_stamps().len(), 500);
    let call_count = node.calls().len();
    assert!((1_000..=1_000 + 500 * node.retries_max()).contains(&call_count), "{call_count} calls");

    drop(client);
    eventually("the stream ends with its last client", || {
        node.state.streams_open.load(Ordering::Relaxed) == 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_take_turns_among_connections() {
    let node = Fake::start();
    let client = client(&[&node], Options { connections: 3, ..options(TIMEOUT) }).await;
    for number in 0..30_u32 {
        client.set(&number.to_be_bytes(), "v", None).await.unwrap();
    }
    node.assert_streams_opened(3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn answers_may_come_in_any_order() {
    let node = Fake::start();
    let client = client(&[&node], options(TIMEOUT)).await;
    for key in [b"a", b"b", b"c"] {
        node.insert(key, key);
    }

    node.order([Order::HoldBack, Order::HoldBack, Order::Obey]);
    let (mut a, mut b) = (pin!(client.get(b"a")), pin!(client.get(b"b")));
    let early = async {
        tokio::select! {
            early = &mut a => Some(early),
            early = &mut b => Some(early),
            () = async { while node.calls().len() < 2 { tokio::task::yield_now().await } } => None,
        }
    };
    assert!(early.await.is_none(), "both are held back");

    assert_eq!(inline_bytes(client.get(b"c").await.unwrap()), b"c");
    assert_eq!(
        (inline_bytes(a.await.unwrap()), inline_bytes(b.await.unwrap())),
        (b"a".to_vec(), b"b".to_vec())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_that_is_never_answered_holds_nobody_up() {
    let node = Fake::start();
    let client = client(&[&node], options(TIMEOUT)).await;

    node.order([Order::Hang]);
    let (slow, clone) = (client.clone(), client.clone());
    let slow = tokio::spawn(async move { slow.set(b"slow", "v", None).await });
    node.wait_until_it_hangs();

    for number in 0..1_000_u32 {
        clone.set(&number.to_be_bytes(), "v", None).await.unwrap();
    }
    slow.abort();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_caller_that_does_not_take_its_answer_holds_nobody_up() {
    let node = Fake::start();
    let client = client(&[&node], options(TIMEOUT)).await;
    client.set(b"k", "v", None).await.unwrap();

    // Start a call, and then leave its future unpolled. On a busy machine the answer may arrive within the
    // first poll; in that case, try again.
    let idle = loop {
        let mut idle = Box::pin(client.get(b"k"));
        let begun = std::future::poll_fn(|cx| Poll::Ready(idle.as_mut().poll(cx).is_pending())).await;
        if begun {
            break idle;
        }
    };

    for number in 0..2_000_u32 {
        client.set(&number.to_be_bytes(), "v", None).await.unwrap();
    }
    assert_eq!(inline_bytes(idle.await.unwrap()), b"v");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn when_a_stream_ends_its_calls_go_elsewhere() {
    let (node, other) = (Fake::start(), Fake::start());
    node.insert(b"k", b"here");
    other.insert(b"k", b"there");
    let client = client(&[&node, &other], options(TIMEOUT)).await;
    open_connections(&client, 2).await;

    node.order([Order::Hang, Order::Hang, Order::EndStream]);
    let (writer, reader) = (client.clone(), client.clone());
    let write = tokio::spawn(async move { writer.set(b"w", "v", None).await });
    node.wait_until_it_hangs();
    let read = tokio::spawn(async move { reader.get(b"k").await });
    node.wait_until_it_hangs();

    assert_eq!(client.delete(b"other", None).await.unwrap(), Deleted::Absent);
    assert!(matches!(write.await.unwrap().unwrap(), Written::Done(_)));
    assert_eq!(inline_bytes(read.await.unwrap().unwrap()), b"there");

    node.assert_calls(&["set", "get", "delete"]);
    for call in ["set", "get", "delete"] {
        other.assert_call_count(call, 1);
    }
    let first = node.distinct_stamps();
    assert!(first.len() == 1 && other.stamps().contains(&first[0]), "under its own number");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_answer_with_an_unknown_tag_ends_the_stream() {
    let node = Fake::start();
    let client = client(&[&node], options(TIMEOUT)).await;
    node.order([Order::WrongTag]);
    client.set(b"k", "v", None).await.unwrap();
    node.assert_streams_opened(2);
    node.order([Order::WrongTag]);
    assert_eq!(inline_bytes(client.get(b"k").await.unwrap()), b"v", "a read is put again");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_answer_to_a_cancelled_call_is_ignored() {
    let node = Fake::start();
    let client = client(&[&node], options(TIMEOUT)).await;

    node.order([Order::HoldBack, Order::Obey, Order::Obey]);
    tokio::select! {
        _ = client.set(b"gone", "v", None) => panic!("it is held back"),
        () = async { while node.calls().is_empty() { tokio::task::yield_now().await } } => {}
    }

    client.set(b"k", "v", None).await.unwrap();
    client.set(b"k", "w", None).await.unwrap();
    node.assert_streams_opened(1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_flow_control_holds_back_are_not_executed() {
    let value = Bytes::from(vec![7; 60_000]);
    for timeout in growing_timeouts(Duration::from_secs(4)) {
        let node = Fake::start();
        let mut client = client(&[&node], options(TIMEOUT)).await;
        client.set(b"k", "v", None).await.unwrap();
        client.options.timeout = timeout;
        let calls_before = node.calls().len();

        // The node does not read the streams of new connections either.
        node.order((0..2_000).map(|_| Order::StopReading));
        let mut calls = JoinSet::new();
        // Far more than flow control lets through, and more than the calls that may be in flight.
        for number in 0..2_000_u32 {
            let client = client.clone();
            let value = value.clone();
            calls
                .spawn(async move { client.set(&number.to_be_bytes(), value, None).await.unwrap_err().kind });
        }

        let kinds = calls.join_all().await;
        let unknown = kinds.iter().filter(|kind| **kind == Kind::Unknown).count();
        let not_executed = kinds.iter().filter(|kind| **kind == Kind::NotExecuted).count();
        assert_eq!(unknown + not_executed, 2_000);
        if node.calls().len() > calls_before {
            assert!(
                unknown > 0 && not_executed > 976,
                "{unknown} may have been executed, {not_executed} never left"
            );
            break;
        }
    }
}

//! The library over links that are slow or go silent, and with sources that are slow.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use client::{Client, Kind, Options, Sink, Source, Targets, parse_peers};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::common::fake::{Fake, Order, not_executed};
use crate::common::timing::{growing_timeouts, open_connections};

const LONG: Duration = Duration::from_secs(60);
/// A time limit that the tests outlast on purpose.
const SHORT: Duration = Duration::from_secs(4);

/// A proxy in front of a node.
struct Link {
    addr: String,
    /// The number of connections so far, and how many of the first ones pass no more bytes.
    connections: AtomicUsize,
    cut: AtomicUsize,
    bytes: AtomicUsize,
}

impl Link {
    /// Starts a link on which each connection is silent for `delay`, and then pauses after each 4 KiB.
    async fn to(node: &Fake, delay: Duration, pause: Duration) -> Arc<Link> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let link = Arc::new(Link { addr, connections: 0.into(), cut: 0.into(), bytes: 0.into() });

        let node_addr = node.addr.clone();
        let shared = link.clone();
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let number = shared.connections.fetch_add(1, Ordering::Relaxed);
                let Ok(far) = TcpStream::connect(&node_addr).await else { return };
                let (from_near, to_near) = near.into_split();
                let (from_far, to_far) = far.into_split();
                let link = shared.clone();
                tokio::spawn(async move {
                    sleep(delay).await;
                    tokio::join!(
                        link.pass(number, pause, from_near, to_far),
                        link.pass(number, pause, from_far, to_near)
                    );
                });
            }
        });
        link
    }

    async fn fast(node: &Fake) -> Arc<Link> {
        Link::to(node, Duration::ZERO, Duration::ZERO).await
    }

    async fn pass(&self, number: usize, pause: Duration, mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
        let mut buffer = [0; 4_096];
        while let Ok(len @ 1..) = from.read(&mut buffer).await {
            if number < self.cut.load(Ordering::Relaxed) {
                return std::future::pending().await;
            }
            self.bytes.fetch_add(len, Ordering::Relaxed);
            if to.write_all(&buffer[..len]).await.is_err() {
                return;
            }
            sleep(pause).await;
        }
    }

    fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }
}

/// Connects with a long time limit, and then sets both limits to `time`.
async fn connect(addresses: &[&str], time: Duration) -> Client {
    let targets = Targets::Given(parse_peers(&addresses.join(",")).unwrap());
    let mut client = Client::connect(targets, Options { timeout: LONG, ..Options::default() }).await.unwrap();
    client.list_buckets().await.unwrap();
    client.options = Options { timeout: time, stall: time, ..Options::default() };
    client
}

fn large() -> Source {
    Source::Bytes(vec![7; 300_000].into())
}

#[tokio::test]
async fn a_slow_dial_goes_on_beside_fresh_ones() {
    let node = Fake::start();
    let link = Link::to(&node, Duration::from_secs(3), Duration::ZERO).await;
    connect(&[&link.addr], LONG).await;
    assert!(link.connections() > 1);
}

#[tokio::test]
async fn a_silent_address_comes_last() {
    let node = Fake::start();
    let dead = Link::to(&node, 10 * LONG, Duration::ZERO).await;
    let client = connect(&[&dead.addr, &node.addr], LONG).await;
    assert_eq!(client.addresses()[0].to_string(), node.addr);
}

#[tokio::test]
async fn an_idle_connection_sends_nothing() {
    let node = Fake::start();
    let link = Link::fast(&node).await;
    let client = connect(&[&link.addr], LONG).await;

    // On a busy machine, the client may have begun a second dial, whose bytes must not count.
    sleep(Duration::from_millis(100)).await;
    if link.connections() > 1 {
        sleep(SHORT).await;
    }

    let bytes_before = link.bytes.load(Ordering::Relaxed);
    sleep(Duration::from_secs(6)).await;
    assert!(link.bytes.load(Ordering::Relaxed) - bytes_before < 300, "at most a late ping");
    drop(client);
}

#[tokio::test]
async fn a_silent_connection_is_replaced_even_if_its_callers_cancel() {
    let node = Fake::start();
    let link = Link::fast(&node).await;
    let client = connect(&[&link.addr], LONG).await;

    link.cut.store(link.connections(), Ordering::Relaxed);
    client.put(b"k", large(), None, &mut |_, _| {}).await.unwrap();

    link.cut.store(link.connections(), Ordering::Relaxed);
    let impatient = async { while timeout(Duration::from_millis(300), client.get(b"k")).await.is_err() {} };
    timeout(LONG, impatient).await.unwrap();
}

#[tokio::test]
async fn a_write_leaves_for_a_newer_leader_with_its_session() {
    let (old, new) = (Fake::start(), Fake::start());
    let elect = |node: &Fake, term| {
        let mut identity = node.state.identity.lock().unwrap();
        identity.term = term;
        identity.leader_id = identity.node_id;
    };
    elect(&old, 1);
    let client = connect(&[&old.addr, &new.addr], 10 * LONG).await;
    open_connections(&client, 2).await;

    // The old leader answers pings, so nothing else ends this attempt before the stall time.
    old.order([Order::HangAtEnd]);
    let election = async {
        while old.stamps().is_empty() {
            sleep(Duration::from_millis(10)).await;
        }
        elect(&new, 2);
        open_connections(&client, 2).await;
    };
    let upload = async { client.put(b"k", large(), None, &mut |_, _| {}).await.unwrap() };
    timeout(LONG, async { tokio::join!(upload, election) }).await.unwrap();
    assert_eq!(old.stamps()[0], new.stamps()[0]);
}

#[tokio::test]
async fn only_the_calls_of_a_transfer_outlast_their_limit_while_bytes_move() {
    let node = Fake::start();
    node.insert(b"k", &[7; 60_000]);
    let get_many = async |is_transfer: bool| {
        let link = Link::to(&node, Duration::ZERO, Duration::from_millis(40)).await;
        let client = connect(&[&link.addr], SHORT).await;
        let clients = vec![if is_transfer { client.for_transfer() } else { client }; 10];
        let gets: JoinSet<_> =
            clients.into_iter().map(|client| async move { client.get(b"k").await }).collect();
        gets.join_all().await.iter().all(Result::is_ok)
    };
    assert_eq!(tokio::join!(get_many(true), get_many(false)), (true, false));
}

#[tokio::test]
async fn a_stuck_upload_times_out_beside_downloads_that_move() {
    for time in growing_timeouts(SHORT) {
        let node = Fake::start();
        node.insert(b"other", &[7; 1_000_000]);
        let client = connect(&[&node.addr], time).await;
        let mut downloader = client.clone();
        downloader.options = Options { timeout: LONG, stall: LONG, ..Options::default() };
        node.order([Order::HangAtEnd]);

        let downloads = async {
            loop {
                sleep(Duration::from_millis(100)).await;
                if !node.stamps().is_empty() {
                    let mut sink = Sink::stream("nowhere", tokio::io::sink());
                    downloader.download(b"other", &mut sink, &mut |_, _| {}).await.unwrap();
                }
            }
        };
        let upload = async { client.put(b"k", large(), None, &mut |_, _| {}).await };
        let error = tokio::select! {
            result = timeout(time + LONG, upload) => result.unwrap().unwrap_err(),
            never = downloads => never,
        };

        if node.calls().contains(&"download") {
            assert_eq!(error.kind, Kind::Unknown);
            break;
        }
    }
}

#[tokio::test]
async fn a_slow_source_stops_the_clock_and_its_ended_upload_is_repeated() {
    let node = Fake::start();
    let client = connect(&[&node.addr], SHORT).await;
    node.order([not_executed(client::Reason::TooSlow)]);

    let (mut writer, reader) = tokio::io::duplex(1 << 20);
    tokio::spawn(async move {
        writer.write_all(&[7; 100_000]).await.unwrap();
        sleep(SHORT).await;
        writer.write_all(&[7; 100_000]).await.unwrap();
    });
    client.put(b"k", Source::Pipe("phone".into(), Box::new(reader)), None, &mut |_, _| {}).await.unwrap();
    assert_eq!(node.value(b"k").unwrap(), [7; 200_000]);
}

#[tokio::test]
async fn a_pause_of_this_process_is_no_stall() {
    let node = Fake::start();
    let client = connect(&[&node.addr], SHORT).await;
    // The test has one thread, so this stops the connection too.
    let mut pause = SHORT;
    let mut block = |_, _| std::thread::sleep(std::mem::take(&mut pause));
    node.order([Order::LoseAnswer]);
    client.put(b"k", large(), None, &mut block).await.unwrap();
}

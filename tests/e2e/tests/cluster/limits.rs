//! Every limit at its boundary, on real nodes: the highest permitted value is accepted, one more is refused
//! as documented, and a refused client holds no permit that others need.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::Source;
use e2e::attack::{Forger, Wire};
use e2e::calls::{Calls, set};
use e2e::http2::{
    ACK, CONTINUATION, DATA, END_HEADERS, END_STREAM, ENHANCE_YOUR_CALM, FLOW_CONTROL_ERROR,
    FRAME_SIZE_ERROR, Frame, GOAWAY, HEADERS, Http2Connection, PING, PROTOCOL_ERROR, REFUSED_STREAM,
    RST_STREAM, SETTINGS, WINDOW_UPDATE, deaf, frame, headers,
};
use e2e::{Cluster, Discovery, Failure, Kv, Noise, SlowSync, TlsClient, call_raw, eventually, within};
use prost::Message;
use proto::v1::upload_request::{End, Header, Part};
use proto::v1::{CallRequest, DownloadRequest, ListRequest, Reason, UploadRequest};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Code;

const KIB: usize = 1 << 10;
const HEADER_LIST_BYTES: usize = 16 * KIB;
const FRAME_BYTES: usize = 16 * KIB;
const FRAME_MAX_BYTES: usize = 64 * KIB;
/// How many streams a client may cancel before the node has accepted them.
const RESETS: u32 = 20;
/// How many streams the node resets for protocol errors before it ends the connection.
const ERROR_RESETS: u32 = 128;
const STREAM_WINDOW_BYTES: usize = 256 * KIB;
const STREAMS: u32 = 4;
const CONNECTIONS: usize = 16;
const UPLOADS: usize = 2;
const DOWNLOADS: u32 = 24;
const LISTS: u32 = 64;
const WAITING_WRITES_BYTES: usize = KIB * KIB;
const NODE_CONNECTIONS: usize = 64;
const NODE_HANDSHAKES: usize = 64;
/// Shorter than the time after which silent callers are disconnected.
const AT_ONCE: Duration = Duration::from_secs(4);
const NO_SUCH_METHOD: &str = "/rustykv.v1.Kv/Dance";
const CALLS: &str = "/rustykv.v1.Kv/Calls";
const SYNC_MS: u64 = 2_000;
const WRITE_BYTES: usize = 60 * KIB;

/// A cluster of one node with low limits. It is not started.
fn small(test: &str, streams: u32) -> Cluster {
    let mut cluster = Cluster::new(test, 1, Discovery::Alone);
    cluster.nodes[0].config = format!(
        "[limits]\nmax_streams_per_connection = {streams}\nmax_connections = {CONNECTIONS}\nmax_uploads = \
         {UPLOADS}\n"
    );
    cluster
}

async fn up(mut cluster: Cluster) -> Cluster {
    cluster.start();
    cluster.settled().await;
    cluster
}

/// Returns the HEADERS frame that begins a gRPC call.
fn call(stream: u32, path: &str) -> Frame {
    frame(HEADERS, END_HEADERS, stream, &headers(path, None))
}

/// Fills the stream's window. Data that the node reads before it answers makes space in the window again.
/// Returns the number of bytes sent.
async fn fill(frames: &mut Http2Connection, stream: u32) -> usize {
    let (mut window, mut sent) = (STREAM_WINDOW_BYTES, 0);
    while window > 0 {
        for bytes in (0..window).step_by(FRAME_BYTES).map(|start| FRAME_BYTES.min(window - start)) {
            frames.send(&[frame(DATA, 0, stream, &vec![0; bytes])]).await.unwrap();
        }
        (sent, window) = (sent + window, 0);

        tokio::time::sleep(Duration::from_millis(100)).await;
        frames.send(&[frame(PING, 0, 0, b"12345678")]).await.unwrap();
        loop {
            let frame = frames
                .next_of(&[WINDOW_UPDATE, PING, RST_STREAM, GOAWAY])
                .await
                .expect("the connection lasts");
            match frame.kind {
                PING => break,
                WINDOW_UPDATE if frame.stream == stream => window += frame.reason() as usize,
                WINDOW_UPDATE => {}
                _ => panic!("{sent} bytes are too many: {frame:?}"),
            }
        }
    }
    sent
}

/// The first frame of the answer on a stream.
async fn answer(frames: &mut Http2Connection, stream: u32) -> Frame {
    loop {
        let frame = frames.next_of(&[HEADERS, RST_STREAM, GOAWAY]).await.expect("the connection lasts");
        if frame.stream == stream || frame.kind == GOAWAY {
            return frame;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn http2_limits() {
    let cluster = up(small("limits-http", STREAMS)).await;
    let address = cluster.nodes[0].address();

    // Total size of the headers: a request below the limit is processed. At the limit only that request is
    // refused, and the connection continues.
    let mut frames = Http2Connection::open(&address).await.unwrap();
    for (stream, bytes, accepted) in
        [(1, HEADER_LIST_BYTES - 1, true), (3, HEADER_LIST_BYTES, false), (5, HEADER_LIST_BYTES - 1, true)]
    {
        let block = headers(NO_SUCH_METHOD, Some(bytes));
        let (first, rest) = block.split_at(FRAME_BYTES.min(block.len()) - 1);
        frames
            .send(&[frame(HEADERS, 0, stream, first), frame(CONTINUATION, END_HEADERS, stream, rest)])
            .await
            .unwrap();
        let answer = answer(&mut frames, stream).await;
        assert_eq!(answer.is_ok(), accepted, "{bytes} bytes: {answer:?}");
    }

    // Headers that never end.
    let mut frames = Http2Connection::open(&address).await.unwrap();
    let endless: Vec<Frame> =
        (0..64).map(|number| frame(if number == 0 { HEADERS } else { CONTINUATION }, 0, 1, &[])).collect();
    frames.send(&endless).await.unwrap();
    let ended = frames.next_of(&[GOAWAY]).await.expect("the node sends a reason");
    assert_eq!(ended.reason(), ENHANCE_YOUR_CALM);
    assert_eq!(frames.next_of(&[HEADERS]).await, None);

    // Streams of one connection: an additional one is refused until another has ended.
    let mut frames = Http2Connection::open(&address).await.unwrap();
    let settings = frames.next_of(&[SETTINGS]).await.unwrap();
    assert!(
        settings.payload.chunks(6).any(|setting| setting == [0, 3, 0, 0, 0, STREAMS as u8]),
        "{settings:?}"
    );
    frames.send(&[frame(SETTINGS, ACK, 0, &[])]).await.unwrap();
    for number in 0..=STREAMS {
        let stream = 2 * number + 1;
        frames.send(&[call(stream, CALLS)]).await.unwrap();
        let answer = answer(&mut frames, stream).await;
        assert_eq!(answer.is_ok(), number < STREAMS, "{answer:?}");
        assert!(answer.is_ok() || answer.reason() == REFUSED_STREAM);
    }

    let after = 2 * STREAMS + 3;
    frames.send(&[frame(RST_STREAM, 0, 1, &[0, 0, 0, 8]), call(after, CALLS)]).await.unwrap();
    let again = answer(&mut frames, after).await;
    assert!(again.is_ok(), "{again:?}");

    // The size of a frame.
    frames.send(&[frame(DATA, 0, after, &[0; FRAME_MAX_BYTES])]).await.unwrap();
    frames.send(&[frame(PING, 0, 0, b"12345678")]).await.unwrap();
    assert!(
        frames.next_of(&[PING, GOAWAY]).await.is_some_and(|frame| frame.kind == PING && frame.flags == ACK)
    );
    frames.send(&[frame(DATA, 0, after, &[0; FRAME_MAX_BYTES + 1])]).await.unwrap();
    assert_eq!(frames.next_of(&[GOAWAY]).await.unwrap().reason(), FRAME_SIZE_ERROR);

    // Streams that are opened and cancelled at once.
    for (count, calm) in [(RESETS, true), (RESETS + 1, false)] {
        let mut frames = Http2Connection::open(&address).await.unwrap();
        let burst: Vec<Frame> = (0..count)
            .flat_map(|number| {
                [call(2 * number + 1, NO_SUCH_METHOD), frame(RST_STREAM, 0, 2 * number + 1, &[0, 0, 0, 8])]
            })
            .chain([frame(PING, 0, 0, b"12345678")])
            .collect();
        frames.send(&burst).await.unwrap();
        let answer = frames.next_of(&[PING, GOAWAY]).await.expect("an answer");
        assert_eq!(answer.kind == PING, calm, "{count} resets: {answer:?}");
        assert!(calm || answer.reason() == ENHANCE_YOUR_CALM);
    }

    // Streams that violate the protocol, here by a second header block that does not end the stream.
    let mut frames = Http2Connection::open(&address).await.unwrap();
    for number in 0..=ERROR_RESETS {
        let stream = 2 * number + 1;
        frames.send(&[call(stream, CALLS), call(stream, CALLS)]).await.unwrap();
        let ended = frames.next_of(&[RST_STREAM, GOAWAY]).await.expect("the node sends a reason");
        let expected =
            if number < ERROR_RESETS { (RST_STREAM, PROTOCOL_ERROR) } else { (GOAWAY, ENHANCE_YOUR_CALM) };
        assert_eq!((ended.kind, ended.reason()), expected, "stream {stream}");
    }

    // Incoming data: the node stops reading from a client that accepts no answers, so that the stream's
    // window fills up.
    let mut frames = Http2Connection::open(&address).await.unwrap();
    frames.next_of(&[WINDOW_UPDATE]).await.expect("the connection's window is larger than the first one");
    // The stream's window has the announced size once the settings are acknowledged.
    frames.send(&[frame(SETTINGS, ACK, 0, &[]), deaf(), call(1, CALLS)]).await.unwrap();
    let sent = fill(&mut frames, 1).await;
    assert!(
        (STREAM_WINDOW_BYTES..=STREAM_WINDOW_BYTES + 4 * FRAME_BYTES).contains(&sent),
        "a stream took {sent} bytes"
    );
    frames.send(&[frame(DATA, 0, 1, &[0])]).await.unwrap();
    let refused = frames.next_of(&[RST_STREAM, GOAWAY]).await.expect("the node sends a reason");
    assert_eq!(
        (refused.kind, refused.reason()),
        (RST_STREAM, FLOW_CONTROL_ERROR),
        "a byte more than the window holds"
    );

    let kv = cluster.kv(0);
    kv.set(b"key", "value").await.expect("all others are served as before");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn message_and_connection_limits() {
    let mut cluster = small("limits-messages", STREAMS);
    let slow = SlowSync::new(cluster.path(), SYNC_MS);
    cluster.nodes[0].env.extend(slow.env());
    let cluster = up(cluster).await;
    let node = &cluster.nodes[0];
    let kv = cluster.kv(0);

    // A message of exactly the limit is read, whatever the answer is. With one more byte it is not.
    for (path, bytes) in [
        ("/rustykv.v1.Kv/Set", 512 * KIB),
        ("/rustykv.v1.Kv/Calls", 512 * KIB),
        ("/rustykv.v1.Trust/Admit", 16 * KIB),
        ("/rustykv.v1.Admin/Status", 64 * KIB),
        ("/rustykv.v1.Raft/Identify", 8 * KIB * KIB),
    ] {
        let read = call_raw(kv.channel(), path, unknown_field(bytes)).await;
        assert!(
            read.as_ref().map_or_else(|error| error.code(), |_| Code::Ok) != Code::OutOfRange,
            "{path}: {read:?}"
        );
        let refused = call_raw(kv.channel(), path, unknown_field(bytes + 1)).await.expect_err(path);
        assert_eq!(refused.code(), Code::OutOfRange, "{path}: {refused:?}");
    }

    // Connections: an additional one is closed at once, and a slot is free again when another ends. The
    // channel above uses one of them.
    let mut held = Vec::new();
    for _ in 1..CONNECTIONS {
        let mut frames = Http2Connection::open(&node.address()).await.unwrap();
        assert!(frames.next_of(&[SETTINGS]).await.is_some());
        held.push(frames);
    }
    let mut beyond = TcpStream::connect(node.address()).await.unwrap();
    let closed = timeout(AT_ONCE, beyond.read(&mut [0; 1])).await.expect("it is closed at once");
    assert!(!matches!(closed, Ok(1..)), "{closed:?}");
    kv.set(b"key", "value").await.expect("established connections are still served");

    held.pop();
    let again = async || match Http2Connection::open(&node.address()).await {
        Ok(mut frames) => frames.next_of(&[SETTINGS]).await.is_some(),
        Err(_) => false,
    };
    eventually(5, "a slot is free again", again, |is_in| *is_in).await;
    drop(held);

    // Writes of one stream that wait for their commit. The node continues to read the stream when some of
    // them are done.
    slow.begin();
    let mut calls = Calls::open(&kv).await.unwrap();
    let (requests, taken) = (calls.requests.clone(), Arc::new(AtomicUsize::new(0)));
    let count = taken.clone();
    let sender = tokio::spawn(async move {
        for tag in 0..u64::MAX {
            requests.send(CallRequest { tag, call: Some(set(b"key", vec![0; WRITE_BYTES])) }).await.unwrap();
            count.fetch_add(WRITE_BYTES, Ordering::Relaxed);
        }
    });

    tokio::time::sleep(Duration::from_millis(SYNC_MS / 2)).await;
    let waiting = taken.load(Ordering::Relaxed);
    // In addition to the limit, this includes the write that exceeds it, the data in the stream's window, and
    // the data that the client has buffered.
    let most = WAITING_WRITES_BYTES + STREAM_WINDOW_BYTES + 6 * WRITE_BYTES;
    assert!(
        (WAITING_WRITES_BYTES..most).contains(&waiting),
        "{waiting} bytes were taken while none could be committed"
    );

    calls.next().await.unwrap().1.expect("a slow disk is no fault");
    eventually(10, "it is read on", async || taken.load(Ordering::Relaxed), |now| *now > most).await;
    sender.abort();
    cluster.assert_no_panics();
}

/// Nodes of a closed cluster have reserved connections that no user can take, but only a limited number.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn peer_connection_limits() {
    let cluster = Cluster::closed_of_three("limits-nodes").await;
    let address = cluster.nodes[0].address();

    // The credentials belong to another member, which uses some of these slots itself.
    let tls = TlsClient::with_credentials(&Forger::stolen(cluster.nodes[1].data_dir())).unwrap();
    let enter = async || {
        let mut wire = Wire::open(&tls, &address).await.ok()?;
        within(10, "the node answers or closes the connection", wire.readable()).await;
        tokio::time::sleep(Duration::from_millis(20)).await;
        (!wire.is_ended().await).then_some(wire)
    };

    let mut held = Vec::new();
    while let Some(wire) = enter().await {
        held.push(wire);
        assert!(held.len() <= NODE_CONNECTIONS, "one more came in");
    }
    assert!(held.len() > NODE_CONNECTIONS - 8, "only {} came in", held.len());
    cluster.kv(1).status().await.expect("clients do not use the slots of peers");

    held.pop();
    eventually(5, "a slot is free again", async || enter().await.is_some(), |is_in| *is_in).await;
    drop(held);

    // Handshakes that are never completed, from the same address as the other nodes.
    let mut silent = Vec::new();
    for _ in 0..NODE_HANDSHAKES {
        silent.push(TcpStream::connect(&address).await.unwrap());
    }
    // An additional handshake replaces the oldest one.
    let _beyond = TcpStream::connect(&address).await.unwrap();
    let closed = timeout(AT_ONCE, silent.remove(0).read(&mut [0; 1])).await.expect("it is closed at once");
    assert!(!matches!(closed, Ok(1..)), "{closed:?}");

    let all_end = async {
        for socket in &mut silent {
            let _reset = socket.read_to_end(&mut Vec::new()).await;
        }
    };
    ends_within(all_end, 3..9, "a handshake without a word").await;
    cluster.kv(0).set(b"key", "value").await.expect("a slot is free again");
    cluster.assert_no_panics();
}

/// A message that contains only an unknown field.
fn unknown_field(bytes: usize) -> Bytes {
    // Field number 1000 with type bytes, then the length in four bytes of seven bits each.
    let mut message = vec![0xc2, 0x3e];
    let length = bytes - message.len() - 4;
    message.extend((0..4).map(|byte| (length >> (7 * byte)) as u8 & 0x7f | if byte < 3 { 0x80 } else { 0 }));
    message.resize(bytes, 0);
    message.into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stalled_clients_time_out() {
    let cluster = up(small("limits-slow", 2 * LISTS)).await;
    let address = cluster.nodes[0].address();
    let kv = cluster.kv(0);
    let large = Noise::new(3, 8 << 20).into_bytes();
    let client = cluster.client(Duration::from_secs(30)).await;
    client.put(b"large", Source::Bytes(large), None, &mut |_, _| {}).await.expect("a large value is stored");

    // The keys are so long that a list of them needs several messages.
    let mut calls = Calls::open(&kv).await.unwrap();
    for number in 0..300 {
        calls.send(number, Some(set(format!("{number:04000}").as_bytes(), "x"))).await.unwrap();
    }
    for _ in 0..300 {
        calls.next().await.unwrap().1.expect("it is stored");
    }
    drop(calls);

    long_answers(
        &address,
        "/rustykv.v1.Kv/Download",
        &DownloadRequest { key: "large".into(), ..Default::default() },
        DOWNLOADS,
    )
    .await;
    long_answers(&address, "/rustykv.v1.Kv/List", &ListRequest::default(), LISTS).await;
    eventually(5, "their permits are released", async || kv.digest(b"large").await.is_ok(), |free| *free)
        .await;

    let silent = async {
        let mut socket = TcpStream::connect(&address).await.unwrap();
        ends_within(socket.read_to_end(&mut Vec::new()), 4..9, "a caller who says nothing").await;
    };

    // The incomplete header is not a complete frame, so the client cannot answer a ping either.
    let endless_header = async {
        let mut frames = Http2Connection::open(&address).await.unwrap();
        frames.next_of(&[SETTINGS]).await.unwrap();
        frames
            .send(&[frame(SETTINGS, ACK, 0, &[]), frame(HEADERS, 0, 1, &headers(NO_SUCH_METHOD, None))])
            .await
            .unwrap();
        ends_within(last_frame(&mut frames), 10..29, "a header without an end").await;
    };

    let dead = async {
        let mut frames = Http2Connection::open(&address).await.unwrap();
        ends_within(last_frame(&mut frames), 10..29, "a caller who answers no ping").await;
    };

    let quiet = async {
        let mut frames = Http2Connection::open(&address).await.unwrap();
        let begun = Instant::now();
        while begun.elapsed() < Duration::from_secs(31) {
            let next = tokio::time::timeout(Duration::from_secs(1), frames.next_of(&[PING])).await;
            if let Ok(ping) = next {
                let ping = ping.expect("who answers pings and asks nothing may stay");
                frames.send(&[Frame { flags: ACK, ..ping }]).await.unwrap();
            }
        }
    };

    let uploads = async {
        let mut slow =
            [(b"trickle" as &[u8], upload(&kv, b"trickle").await), (b"camera", upload(&kv, b"camera").await)];
        let third = Kv::new(&address);
        let refused = within(10, "all upload permits are taken", async {
            loop {
                if let Err(refused) = small_upload(&third).await {
                    return refused;
                }
                // The third upload may have started first and taken the permit of one of the others.
                for (key, begun) in &mut slow {
                    if begun.1.is_finished() {
                        *begun = upload(&kv, key).await;
                    }
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        })
        .await;

        let [(_, (trickling, trickle)), (_, (filming, camera))] = slow;
        let begun = Instant::now();
        assert_eq!(refused.reason, Reason::Overloaded, "{}", refused.message);

        let sent = tokio::spawn(async move {
            let mut picture = Vec::new();
            while begun.elapsed() < Duration::from_secs(70) {
                tokio::time::sleep(Duration::from_millis(500)).await;
                let _gone = trickling.send(part(Part::Chunk(vec![7; 10].into()))).await;
                picture.extend([1; 1_500]);
                filming
                    .send(part(Part::Chunk(vec![1; 1_500].into())))
                    .await
                    .expect("a slow upload is still read");
            }
            let hash = blake3::hash(&picture).as_bytes().to_vec().into();
            filming.send(part(Part::End(End { hash }))).await.unwrap();
            picture.len()
        });

        let given_up =
            within(90, "the trickling upload ends", trickle).await.unwrap().expect_err("it was too slow");
        let after = begun.elapsed().as_secs();
        assert_eq!(given_up.reason, Reason::TooSlow, "{}", given_up.message);
        assert!((50..70).contains(&after), "{after} s");
        small_upload(&third).await.expect("its permit is released");
        assert!(kv.get(b"trickle").await.unwrap().is_none());

        within(60, "the slow upload ends", camera).await.unwrap().expect("the slow upload succeeds");
        assert_eq!(
            kv.digest(b"camera").await.unwrap().map(|(size, _)| size),
            Some(sent.await.unwrap() as u64)
        );
    };

    let unread = async {
        let lazy = Kv::new(&address);
        let answer =
            lazy.service().download(DownloadRequest { key: "large".into(), ..Default::default() }).await;
        let mut answer = answer.unwrap().into_inner();
        tokio::time::sleep(Duration::from_secs(33)).await;
        let failure: Failure = loop {
            match answer.message().await {
                Ok(Some(_)) => {}
                Ok(None) => panic!("a truncated download looks complete"),
                Err(status) => break status.into(),
            }
        };
        assert_eq!(failure.reason, Reason::TooSlow, "{}", failure.message);
    };

    tokio::join!(silent, endless_header, dead, quiet, uploads, unread);
    cluster.assert_no_panics();
}

/// Checks that exactly `limit` unread responses of this method may be in progress, and that another call is
/// accepted when one of them ends.
async fn long_answers(address: &str, path: &str, request: &impl Message, limit: u32) {
    let mut frames = Http2Connection::open(address).await.unwrap();
    frames.send(&[deaf()]).await.unwrap();
    let message =
        [&[0][..], &(request.encoded_len() as u32).to_be_bytes(), &request.encode_to_vec()].concat();
    let is_taken = async |frames: &mut Http2Connection, number: u32| {
        let stream = 2 * number + 1;
        frames.send(&[call(stream, path), frame(DATA, END_STREAM, stream, &message)]).await.unwrap();
        // A refusal consists only of the first headers.
        answer(frames, stream).await.flags & END_STREAM == 0
    };

    for number in 0..=limit {
        assert_eq!(is_taken(&mut frames, number).await, number < limit, "{path} number {number}");
    }

    frames.send(&[frame(RST_STREAM, 0, 1, &[0, 0, 0, 8])]).await.unwrap();
    let mut number = limit;
    let again = async {
        while !is_taken(&mut frames, number + 1).await {
            number += 1;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    within(5, "a slot is free again", again).await;
}

/// Reads all frames until the connection ends.
async fn last_frame(frames: &mut Http2Connection) {
    while frames.next().await.is_some() {}
}

/// Checks that `end` takes at least `seconds.start`, and at most twice `seconds.end`.
async fn ends_within<T>(end: impl Future<Output = T>, seconds: std::ops::Range<u64>, what: &str) {
    let begun = Instant::now();
    timeout(Duration::from_secs(2 * seconds.end), end).await.unwrap_or_else(|_| panic!("{what}: no end"));
    assert!(begun.elapsed().as_secs() >= seconds.start, "{what}: ended after {:?}", begun.elapsed());
}

fn part(part: Part) -> UploadRequest {
    UploadRequest { part: Some(part) }
}

type Parts = mpsc::Sender<UploadRequest>;

/// Begins an upload. Returns a sender for further parts, and the task that yields the result.
async fn upload(kv: &Kv, key: &[u8]) -> (Parts, tokio::task::JoinHandle<Result<(), Failure>>) {
    let (parts, stream) = mpsc::channel(1);
    parts
        .send(part(Part::Header(Header { key: Bytes::copy_from_slice(key), ..Default::default() })))
        .await
        .unwrap();
    let mut service = kv.service();
    let ended =
        tokio::spawn(async move { Ok(service.upload(ReceiverStream::new(stream)).await.map(|_| ())?) });
    (parts, ended)
}

async fn small_upload(kv: &Kv) -> Result<(), Failure> {
    let hash = blake3::hash(b"x").as_bytes().to_vec().into();
    let parts = [
        Part::Header(Header { key: "third".into(), ..Default::default() }),
        Part::Chunk("x".into()),
        Part::End(End { hash }),
    ];
    kv.service().upload(tokio_stream::iter(parts.map(part))).await?;
    Ok(())
}
